"""The entry point of `dpu-operator verify`, and the verification of one host."""

import asyncio
import dataclasses
import datetime as dt
import signal
import sys
from collections.abc import Mapping

from dpu_operator.commands.common import snapshot
from dpu_operator.commands.common.access import infra_access, tenant_access
from dpu_operator.commands.common.infra_cluster import user_errors
from dpu_operator.commands.hosts import resource
from dpu_operator.commands.hosts.plan.mapped import find_hosts
from dpu_operator.commands.hosts.verify import diagnosis, offload, plan, traffic
from dpu_operator.commands.hosts.verify.diagnosis import Flows, Line, Outcome
from dpu_operator.commands.hosts.verify.options import VerifyOptions
from dpu_operator.kinds import POD, Obj
from dpu_operator.kube.access import Access
from dpu_operator.kube.client import Cluster
from dpu_operator.model.clusters import InfraCluster, TenantCluster
from dpu_operator.model.fields import name_of
from dpu_operator.model.objects import Ref
from dpu_shared import console
from dpu_shared.host_config import HostConfig, Offload

_PERMISSIONS = "create namespaces, Services and pods"


@dataclasses.dataclass(frozen=True, slots=True)
class Verifier:
    """Verifies hosts, given a connection to each cluster and what was read from it."""

    infra_client: Cluster
    tenant_client: Cluster
    infra: InfraCluster
    tenant: TenantCluster
    timeout: float = plan.START_SECONDS
    labels: Mapping[str, str] = dataclasses.field(default_factory=dict)

    async def verify(self, host: str) -> list[Line]:
        """Send the traffic, and return one line per check.

        Raises:
            UserError: the tenant lacks a suitable node, is unreachable, or rejects a request.

        """
        layout = dataclasses.replace(plan.choose(self.tenant, host), labels=self.labels)
        with user_errors(self.tenant_client.access, _PERMISSIONS, which="tenant"):
            async with traffic.temporary_namespace(self.tenant_client, layout) as space:
                found = await traffic.send(self.tenant_client, space, layout, timeout=self.timeout)
                lines = list(diagnosis.traffic_lines(layout, found))
                if found.problem or host not in layout.served:
                    return lines
                return [*lines, await self._offload(host, Ref(POD, space, plan.HOST_SERVER))]

    async def _offload(self, host: str, server: Ref) -> Line:
        enabled = HostConfig.from_spec(self.infra.spec["hostConfig"]).hardware_offload is Offload.ENABLED
        dpu = next((name_of(each.dpu) for each in find_hosts(self.infra, self.tenant)[0] if each.name == host), "")
        flows = Flows(problem=f"No DPU of this OVNKubeConfig is mapped to {host}.")
        if enabled and dpu:
            pod = await self.tenant_client.get(server)
            flows = await offload.count(self.infra_client, self.infra.namespace, dpu, pod)
        return diagnosis.offload_line(flows, enabled=enabled)


def has_passed(lines: list[Line]) -> bool:
    return all(line.outcome is not Outcome.FAILED for line in lines)


def main(options: VerifyOptions) -> int:
    """Verify each host in turn. Return 3 if a check has failed."""
    tenant = tenant_access(options)
    config, infra = resource.find(options, tenant), infra_access(options)
    try:
        results = asyncio.run(_verify_all(infra, tenant, config, options))
    except asyncio.CancelledError:
        return 128 + signal.SIGTERM
    passed = all(map(has_passed, results.values()))
    if options.output == "json":
        hosts = [
            {"name": host, "ok": has_passed(lines), "checks": [dataclasses.asdict(line) for line in lines]}
            for host, lines in results.items()
        ]
        console.show_json({"ok": passed, "hosts": hosts})
    return 0 if passed else 3


async def _verify_all(infra: Access, tenant: Access, config: Obj, options: VerifyOptions) -> dict[str, list[Line]]:
    if task := asyncio.current_task():
        # Like Ctrl-C, SIGTERM cancels this task, which then deletes the temporary namespace.
        asyncio.get_running_loop().add_signal_handler(signal.SIGTERM, task.cancel)
    results = {}
    async with Cluster(infra) as infra_client, Cluster(tenant) as tenant_client:
        verifier = await _read_clusters(infra_client, tenant_client, config, options)
        for host in options.hosts:
            plan.choose(verifier.tenant, host)  # reject a misspelled name before any pod is created
        for host in dict.fromkeys(options.hosts):
            if sys.stderr.isatty():
                console.warn(f"Sending traffic from pods on {host} …")
            results[host] = await verifier.verify(host)
            if options.output == "text":
                console.show(*(f"{each.outcome:<8} {host}  {each.check:<11} {each.message}" for each in results[host]))
    return results


async def _read_clusters(
    infra_client: Cluster, tenant_client: Cluster, config: Obj, options: VerifyOptions
) -> Verifier:
    with user_errors(infra_client.access, "list nodes and ovnkubeconfigs"):
        infra = await snapshot.infra_cluster(infra_client, config, now=dt.datetime.now(dt.UTC))
    with user_errors(tenant_client.access, _PERMISSIONS, which="tenant"):
        namespace = config["spec"]["tenantNamespace"]
        tenant = await snapshot.tenant_cluster(tenant_client, namespace=namespace, card_macs=True)
    snapshot.require_tenant(tenant, infra)
    return Verifier(
        infra_client, tenant_client, infra, tenant, options.timeout or plan.START_SECONDS, dict(options.label)
    )
