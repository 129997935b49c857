"""The spec of an OVNKubeConfig as typed data.

Code that decides by a field reads it here. Only code that validates, copies or compares a whole spec uses the dict.
The CRD has each field's description and its rules.
"""

import datetime as dt
from dataclasses import dataclass
from functools import cached_property
from typing import Self

from dpu_operator.model.fields import list_at, map_at, text_at
from dpu_operator.model.hosts_settings import HostsSettings
from dpu_operator.model.kinds import Obj
from dpu_shared.host_config import HostConfig

DEFAULT_TENANT_NAMESPACE = "openshift-ovn-kubernetes"


@dataclass(frozen=True, slots=True)
class MaintenanceSettings:
    """The fields of `spec.maintenance`. The defaults are the CRD's."""

    drain_hosts: bool = False
    max_unavailable: int = 1
    recreate_pods: bool = False
    taint_hosts: bool = False
    evict_after: dt.timedelta | None = None
    max_evicted_hosts: int = 1

    @classmethod
    def parse(cls, maintenance: Obj) -> Self:
        default = cls()
        seconds = maintenance.get("evictAfterSeconds")
        return cls(
            drain_hosts=maintenance.get("drainHosts") == "Enabled",
            max_unavailable=maintenance.get("maxUnavailable") or default.max_unavailable,
            recreate_pods=maintenance.get("recreatePods") == "Enabled",
            taint_hosts=maintenance.get("taintHosts") == "Enabled",
            evict_after=dt.timedelta(seconds=seconds) if seconds else None,
            max_evicted_hosts=maintenance.get("maxEvictedHosts") or default.max_evicted_hosts,
        )


@dataclass(frozen=True, kw_only=True)
class ResourceSpec:
    """The fields of `spec`. An optional string that is not set is empty."""

    pool_name: str
    kube_config_file: str
    """The name of the Secret with the operator's kubeconfig for the tenant."""
    node_kube_config_file: str
    """The name of the Secret with the DPUs' kubeconfig, if they have their own."""
    tenant_namespace: str
    ovnkube_image: str
    allowed_image_repositories: tuple[str, ...]
    kubelet_kube_config: str
    deletion_protection: bool
    maintenance: MaintenanceSettings
    has_hosts: bool
    """Whether `spec.hosts` is present. Even an empty one makes the operator responsible for moving hosts."""
    hosts: HostsSettings
    _host_config: Obj

    @classmethod
    def of(cls, config: Obj | None) -> Self:
        """Parse the spec of a resource that the CRD's schema has accepted. Without a resource, nothing is set."""
        spec = map_at(config, "spec")
        has_hosts = "hosts" in spec
        return cls(
            pool_name=text_at(spec, "poolName"),
            kube_config_file=text_at(spec, "kubeConfigFile"),
            node_kube_config_file=text_at(spec, "nodeKubeConfigFile"),
            tenant_namespace=text_at(spec, "tenantNamespace") or DEFAULT_TENANT_NAMESPACE,
            ovnkube_image=text_at(spec, "ovnKubeImage"),
            allowed_image_repositories=tuple(list_at(spec, "allowedImageRepositories")),
            kubelet_kube_config=text_at(spec, "kubeletKubeConfig"),
            deletion_protection=spec.get("deletionProtection") == "Enabled",
            maintenance=MaintenanceSettings.parse(map_at(spec, "maintenance")),
            has_hosts=has_hosts,
            hosts=HostsSettings.parse(map_at(spec, "hosts")) if has_hosts else HostsSettings(verify=None),
            _host_config=map_at(spec, "hostConfig"),
        )

    @cached_property
    def host_config(self) -> HostConfig:
        """Parsed on first use, because it rejects the fields of a newer CRD. That must not affect other resources."""
        return HostConfig.from_spec(self._host_config)

    @property
    def dpus_secret(self) -> str:
        """The name of the Secret whose kubeconfig the DPUs use."""
        return self.node_kube_config_file or self.kube_config_file

    @property
    def secrets(self) -> tuple[str, str]:
        """The values of both fields that name a Secret, the operator's first."""
        return self.kube_config_file, self.node_kube_config_file
