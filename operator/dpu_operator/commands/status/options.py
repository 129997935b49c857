"""The typed options of `dpu-operator status` and `explain`."""

from dataclasses import dataclass

from dpu_operator.commands.common.options import InfraOptions


@dataclass(frozen=True, kw_only=True)
class StatusOptions(InfraOptions):
    """The options of `status`."""

    tenant: str | None = None
    unwell: bool = False
    watch: bool = False
    output: str = "text"


@dataclass(frozen=True, kw_only=True)
class ExplainOptions(InfraOptions):
    """The options of `explain`."""

    node: str
    tenant: str | None
    output: str
