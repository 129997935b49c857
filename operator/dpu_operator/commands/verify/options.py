"""The typed options of `dpu-operator verify`."""

from collections.abc import Sequence
from dataclasses import dataclass

from dpu_operator.commands.common.options import ResourceOptions


@dataclass(frozen=True, kw_only=True)
class VerifyOptions(ResourceOptions):
    """The options of `verify`."""

    hosts: Sequence[str]
    timeout: int | None
    label: Sequence[tuple[str, str]]
    output: str
