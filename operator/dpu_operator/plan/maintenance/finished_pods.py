"""Finds the finished pods that are in the way of new ones, and optionally deletes those that the kubelet has rejected.

At each start, ovnkube on the DPU connects every pod that has connection details, and waits for a finished one forever
(`watchPodsDPU` in ovn-kubernetes' pkg/node/base_node_network_controller_dpu.go). It also keeps a port for as long as
its pod exists (`checkForStaleOVSPodInterfaces` in pkg/controllermanager/node_controller_manager.go).

An eviction deletes a finished pod whatever its disruption budget (`canIgnorePDB` in Kubernetes'
pkg/registry/core/pod/storage/eviction.go), so the permissions for drains are enough.
"""

import dataclasses
from collections.abc import Container

from dpu_operator.model.clusters import InfraCluster, TenantCluster
from dpu_operator.model.kinds import POD
from dpu_operator.model.objects import Ref
from dpu_operator.model.planned import Evict, HostWork
from dpu_operator.model.pod_waits import FinishedPod
from dpu_operator.plan.maintenance.reboots import EVICT

_AT_ONCE = 250
"""Evictions in one plan. The next plan's taints and drains wait for them."""
_WHY = "The kubelet has rejected it, and it still holds a virtual function."


def by_host(tenant: TenantCluster) -> dict[str, list[FinishedPod]]:
    """Return the pods that should be deleted. One with only a status left matters only if new pods are stuck."""
    troubled = {pod.host for pod in tenant.stuck_pods or ()}
    found: dict[str, list[FinishedPod]] = {}
    for pod in tenant.finished_pods or ():
        if pod.claims_function or pod.host in troubled:
            found.setdefault(pod.host, []).append(pod)
    return found


def with_evictions(
    work: HostWork | None, infra: InfraCluster, tenant: TenantCluster, hosts: Container[str]
) -> HostWork | None:
    """Add the evictions of the disposable pods on these hosts, if `recreatePods` is enabled."""
    own = (pod for host, pods in by_host(tenant).items() if host in hosts for pod in pods)
    disposable = [pod for pod in own if pod.is_disposable]
    if not (disposable and infra.spec.maintenance.recreate_pods):
        return work
    work = dataclasses.replace(work or HostWork(), needs_permissions=True)
    missing = tenant.drain_permissions.missing
    if missing is None or EVICT in missing:
        return work
    steps = (Evict(Ref(POD, pod.namespace, pod.name), pod.uid, _WHY, is_polled=True) for pod in disposable[:_AT_ONCE])
    return dataclasses.replace(work, steps=(*work.steps, *steps))
