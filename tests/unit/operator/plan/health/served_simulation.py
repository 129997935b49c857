"""Serves a simulation's objects from API servers, so that the commands read them with their own code."""

import asyncio
from unittest import mock

from dpu_operator.commands.status import fleet_reader
from dpu_operator.commands.status.plan.tenant import observe
from dpu_operator.kube.errors import ApiError, Unreachable
from dpu_operator.kube.leader import PLACE
from dpu_operator.model.clusters import LinkState
from dpu_operator.model.kinds import LEASE, MACHINE_CONFIG, MACHINE_CONFIG_POOL
from dpu_operator.observe import snapshot
from tests.unit.operator.api_server import ApiServer
from tests.unit.operator.example_world import TENANT_NAMESPACE
from tests.unit.operator.operator_stage import kubeconfig, kubeconfig_secret
from tests.unit.operator.plan.partial.fleet_events import merged


def read_by_commands(infra, tenant):
    """Return what `status`, `explain` and `gather` make of both clusters, and the snapshot of `check`."""
    server, of_tenant = _infra_server(infra), _tenant_server(tenant)
    server.now = of_tenant.now = lambda: infra.now

    async def read():
        (both,) = await fleet_reader.observe(server)
        return observe(*both), await snapshot.infra_cluster(server, infra.config)

    with mock.patch.object(fleet_reader, "Cluster", return_value=of_tenant):
        return asyncio.run(read())


def _typed(kind, objects, **metadata):
    return [merged({"apiVersion": "v1", "kind": kind, "metadata": metadata}, obj) for obj in objects]


def _infra_server(infra):
    lease = {
        "apiVersion": PLACE.kind.api_version,
        "kind": "Lease",
        "metadata": {"name": PLACE.name, "namespace": PLACE.namespace},
        "spec": {"holderIdentity": "operators/pod/1", "renewTime": infra.now.isoformat()},
    }
    overrides = filter(None, [infra.env_overrides.object])
    server = ApiServer([
        infra.config, infra.pool.object, lease, *infra.live.values(), *infra.nodes,
        kubeconfig_secret(kubeconfig("https://tenant.example:6443")),
        *_typed("Pod", infra.pods, namespace=infra.namespace, labels={"app": "ovnkube-node"}),
        *_typed("ConfigMap", overrides, namespace=infra.namespace, name="env-overrides"),
    ])  # fmt: skip
    if infra.delivery != MACHINE_CONFIG:
        server.refuse = lambda _, ref: ApiError(404, "NotFound", "") if ref.kind == MACHINE_CONFIG_POOL else None
    return server


def _tenant_server(tenant):
    starting = (merged(pod, {"status": {"phase": "Pending"}}) for pod in tenant.starting_pods)
    named = (seen.object for seen in tenant.objects.values() if seen.object)
    typed = {"apiVersion": LEASE.api_version, "kind": LEASE.kind}
    leases = (
        typed | lease | {"metadata": {"name": f"ovn-dpu-{host}", "namespace": TENANT_NAMESPACE}}
        for host, lease in tenant.leases.objects.items()
    )
    server = ApiServer([*named, *leases, *tenant.nodes, *_typed("Pod", starting)])
    if tenant.link.state is not LinkState.UP:
        server.cut(Unreachable(tenant.link.message, sent=False))
    return server
