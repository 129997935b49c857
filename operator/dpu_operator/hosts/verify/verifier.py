"""Verifies one host."""

import dataclasses
from collections.abc import Mapping

from dpu_operator.hosts.plan.discovery import find_hosts
from dpu_operator.hosts.verify import diagnosis, offload, probe_objects, traffic
from dpu_operator.hosts.verify.diagnosis import Flows
from dpu_operator.kube.client import Cluster
from dpu_operator.kube.user_errors import user_errors
from dpu_operator.model.checks import CheckLine
from dpu_operator.model.clusters import InfraCluster, TenantCluster
from dpu_operator.model.fields import name_of
from dpu_operator.model.kinds import POD
from dpu_operator.model.objects import Ref
from dpu_shared.host_config import Offload

PERMISSIONS = "create namespaces, Services and pods"


@dataclasses.dataclass(frozen=True, slots=True)
class Verifier:
    """Verifies hosts, given a connection to each cluster and what was read from it."""

    infra_client: Cluster | None
    """None skips the offload check, which runs a command on the DPU."""
    tenant_client: Cluster
    infra: InfraCluster
    tenant: TenantCluster
    timeout: float = probe_objects.START_SECONDS
    labels: Mapping[str, str] = dataclasses.field(default_factory=dict)

    async def verify(self, host: str) -> list[CheckLine]:
        """Send the traffic, and return one line per check.

        Raises:
            UserError: the tenant lacks a suitable node, is unreachable, or rejects a request.

        """
        layout = dataclasses.replace(probe_objects.choose(self.tenant, host), labels=self.labels)
        with user_errors(self.tenant_client.access, PERMISSIONS, which="tenant"):
            async with traffic.temporary_namespace(self.tenant_client, layout) as space:
                found = await traffic.send(self.tenant_client, space, layout, timeout=self.timeout)
                lines = list(diagnosis.traffic_lines(layout, found))
                if found.problem or host not in layout.served or self.infra_client is None:
                    return lines
                return [
                    *lines,
                    await self._offload(self.infra_client, host, Ref(POD, space, probe_objects.HOST_SERVER)),
                ]

    async def _offload(self, infra: Cluster, host: str, server: Ref) -> CheckLine:
        enabled = self.infra.spec.host_config.hardware_offload is Offload.ENABLED
        dpu = next((name_of(each.dpu) for each in find_hosts(self.infra, self.tenant)[0] if each.name == host), "")
        flows = Flows(problem=f"No DPU of this OVNKubeConfig is mapped to {host}.")
        if enabled and dpu:
            pod = await self.tenant_client.get(server)
            flows = await offload.count(infra, self.infra.namespace, dpu, pod)
        return diagnosis.offload_line(flows, enabled=enabled)
