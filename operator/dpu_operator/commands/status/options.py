"""The typed options of `dpu-operator status` and `explain`."""

from collections.abc import Iterator
from dataclasses import dataclass

from dpu_operator.commands.common.options import InfraOptions


@dataclass(frozen=True, kw_only=True)
class StatusOptions(InfraOptions):
    """The options of `status`."""

    tenant: str | None = None
    unwell: bool = False
    watch: bool = False
    wait: bool = False
    goal: str | None = None
    """What to wait for: `dpus`, or else everything."""
    timeout: int | None = None
    """Seconds. None and 0 mean no limit."""
    output: str = "text"

    def conflicts(self) -> Iterator[str]:
        if self.timeout is not None and not self.wait:
            yield "--timeout is for --wait"
        if self.goal and not self.wait:
            yield "--for needs --wait"


@dataclass(frozen=True, kw_only=True)
class ExplainOptions(InfraOptions):
    """The options of `explain`."""

    node: str
    tenant: str | None
    output: str
