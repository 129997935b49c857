"""The typed options of `dpu-operator check`."""

from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from typing import Self

from dpu_operator.commands.common.options import InfraOptions, TenantOptions


@dataclass(frozen=True, kw_only=True)
class CheckOptions(InfraOptions, TenantOptions):
    """The options of `check`."""

    filename: str | None
    tenant_namespace: str
    upgrade_to: str | None
    output: str

    def with_environment(self, environment: Mapping[str, str]) -> Self:
        """The variables name the administrator's kubeconfig, which is not the one to test without -f."""
        return TenantOptions.with_environment(self, environment) if self.filename else self

    def conflicts(self) -> Iterator[str]:
        if not (self.filename or self.tenant_kubeconfig):
            yield "one of the arguments -f/--filename --tenant-kubeconfig is required"
        if self.tenant_context and not self.filename:
            yield "--tenant-context needs -f: without it, the kubeconfig's current context is tested"
        if self.filename and self.tenant_kubeconfig == "-":
            yield "with -f, --tenant-kubeconfig needs the name of a file"
        if self.upgrade_to and not self.filename:
            yield "--upgrade-to needs -f, which names the OVNKubeConfig of that tenant"
