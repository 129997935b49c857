"""The typed options of `dpu-operator check`."""

from collections.abc import Iterator
from dataclasses import dataclass

from dpu_operator.commands.common.options import InfraOptions


@dataclass(frozen=True, kw_only=True)
class CheckOptions(InfraOptions):
    """The options of `check`."""

    filename: str | None
    tenant_kubeconfig: str | None
    tenant_namespace: str
    upgrade_to: str | None
    output: str

    def conflicts(self) -> Iterator[str]:
        if self.upgrade_to and not self.filename:
            yield "--upgrade-to needs -f, which names the OVNKubeConfig of that tenant"
