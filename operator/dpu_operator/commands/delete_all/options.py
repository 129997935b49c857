"""The typed options of `dpu-operator delete-all`."""

from dataclasses import dataclass

from dpu_operator.commands.common.options import InfraOptions


@dataclass(frozen=True, kw_only=True)
class DeleteOptions(InfraOptions):
    """The options of `delete-all`."""

    operator: str | None
    yes: bool
