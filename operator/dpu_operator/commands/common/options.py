"""The typed values that commands receive. Each command adds its own fields, named like its options."""

from collections.abc import Iterator, Mapping
from dataclasses import dataclass, replace
from typing import Self


@dataclass(frozen=True, kw_only=True)
class Options:
    """The options of one command."""

    def conflicts(self) -> Iterator[str]:
        """Yield a message for each combination of options that is not valid."""
        yield from ()

    def with_environment(self, environment: Mapping[str, str]) -> Self:  # noqa: ARG002 - subclasses use it
        """Return the options with their defaults from environment variables."""
        return self


@dataclass(frozen=True, kw_only=True)
class InfraOptions(Options):
    """How to reach the infra cluster. None selects what kubectl would use."""

    infra_kubeconfig: str | None = None
    infra_context: str | None = None


@dataclass(frozen=True, kw_only=True)
class TenantOptions(Options):
    """How to reach a tenant as its administrator. The current context is never assumed to be a tenant."""

    tenant_kubeconfig: str | None = None
    tenant_context: str | None = None

    @property
    def names_tenant(self) -> bool:
        return bool(self.tenant_kubeconfig or self.tenant_context)

    def conflicts(self) -> Iterator[str]:
        if not self.names_tenant:
            yield (
                "the following arguments are required: --tenant-kubeconfig or --tenant-context "
                "(or set DPU_TENANT_KUBECONFIG or DPU_TENANT_CONTEXT)"
            )

    def with_environment(self, environment: Mapping[str, str]) -> Self:
        if self.tenant_kubeconfig:
            return self  # the variable's context belongs to another file, and may name another cluster in this one
        return replace(
            self,
            tenant_kubeconfig=environment.get("DPU_TENANT_KUBECONFIG") or None,
            tenant_context=self.tenant_context or environment.get("DPU_TENANT_CONTEXT") or None,
        )


@dataclass(frozen=True, kw_only=True)
class ResourceOptions(InfraOptions, TenantOptions):
    """Both clusters, and an OVNKubeConfig: the one in `filename`, or else the one in infra that `tenant` selects."""

    filename: str | None = None
    tenant: str | None = None

    def conflicts(self) -> Iterator[str]:
        yield from super().conflicts()
        if self.filename and self.tenant:
            yield "-f and --tenant both select the OVNKubeConfig: use one of them"


STDIN_IS_TAKEN = "the OVNKubeConfig takes up standard input, so you can't confirm: add --yes, or name a file"
