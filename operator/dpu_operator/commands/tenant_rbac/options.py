"""The typed options of `dpu-operator tenant-rbac`."""

from collections.abc import Sequence
from dataclasses import dataclass

from dpu_operator.commands.common.options import InfraOptions


@dataclass(frozen=True, kw_only=True)
class RbacOptions(InfraOptions):
    """The options of `tenant-rbac`."""

    filename: str
    node: Sequence[str] | None
    release: str | None
    node_identity: str
    card_macs: bool
    maintenance: bool
    renewal: str
    output: str
