"""The typed options of `dpu-operator gather`."""

import datetime as dt
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from typing import Self

from dpu_operator.commands.common.options import InfraOptions, TenantOptions


@dataclass(frozen=True, kw_only=True)
class GatherOptions(InfraOptions, TenantOptions):
    """The options of `gather`."""

    dest: str | None
    tenant: str | None
    since: dt.timedelta | None
    since_time: dt.datetime | None
    dpu: Sequence[str]
    max_dpus: int
    log_mib: int
    hide_names: bool

    def conflicts(self) -> Iterator[str]:
        yield from ()  # the tenant's administrator is optional

    def with_environment(self, environment: Mapping[str, str]) -> Self:  # noqa: ARG002
        """Ignore the variables, which would make a plain `gather` fail as soon as there are several tenants."""
        return self
