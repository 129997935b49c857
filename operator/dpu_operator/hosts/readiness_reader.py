"""Reads what the checks before a hand-over need in addition to the state of the host. It changes nothing."""

import dataclasses
import datetime as dt

from dpu_operator.hosts.model import Inventory, Readiness
from dpu_operator.hosts.plan.host_state import HostState
from dpu_operator.kube.client import ApiError, Cluster, ClusterError
from dpu_operator.kube.leader import PLACE
from dpu_operator.model.clusters import InfraCluster, RequiredPermissions, Visibility
from dpu_operator.model.fields import name_of
from dpu_operator.model.kinds import NAMESPACE, NETWORK_ATTACHMENT, NETWORK_STATE, NODE, SECRET
from dpu_operator.model.objects import Ref
from dpu_operator.observe import credentials, networks, once, snapshot
from dpu_operator.observe.watches import dpu_permissions
from dpu_operator.plan.pods.symptoms import DPU_HOST_ADDR
from dpu_operator.plan.tenant import node_identity
from dpu_operator.plan.tenant.topology import detect


async def observe(
    infra_api: Cluster, tenant_api: Cluster, infra: InfraCluster, host: HostState, inventory: Inventory
) -> tuple[InfraCluster, Readiness]:
    """Return `infra` with the permissions of the DPUs' kubeconfig for this host, and the other facts.

    `infra.operator_running` is set only if the caller is the operator. It may not impersonate ovnkube.
    """
    identity = node_identity.find(host.side.tenant, detect(host.side.tenant))
    needed = RequiredPermissions(
        impersonate=identity.method is node_identity.IdentityMethod.BOOTSTRAP, nodes=(host.name,)
    )
    infra, access_error = await _with_permissions(infra_api, infra, needed)
    tries_webhook = identity.note and not infra.operator_running
    network_state = await once.seen(tenant_api, Ref(NETWORK_STATE, None, host.name))
    return infra, Readiness(
        operator_running=infra.operator_running or await _operator_runs(infra_api, infra.now),
        access_error=access_error,
        webhook_denial=await _webhook_denial(tenant_api, host.name) if tries_webhook else None,
        network_state=network_state.object,
        network_state_forbidden=network_state.visibility is Visibility.FORBIDDEN,
        tenant=dataclasses.replace(
            host.side.tenant,
            networks=networks.ovn_networks(inventory.all(NETWORK_ATTACHMENT)),
            multicast_namespaces=tuple(map(name_of, filter(networks.has_multicast, inventory.all(NAMESPACE)))),
        ),
    )


async def _operator_runs(infra_api: Cluster, now: dt.datetime) -> bool | None:
    lease = await once.seen(infra_api, PLACE)
    return None if lease.visibility is Visibility.FORBIDDEN else snapshot.holder(lease.object, now) is not None


async def _with_permissions(
    infra_api: Cluster, infra: InfraCluster, needed: RequiredPermissions
) -> tuple[InfraCluster, str]:
    """Query the tenant with the DPUs' kubeconfig. Its server may be reachable only from the DPUs' network."""
    name = infra.spec.dpus_secret
    secret = await once.seen(infra_api, Ref(SECRET, infra.namespace, name))
    if secret.visibility is Visibility.FORBIDDEN:
        return infra, f"This account may not read Secret {infra.namespace}/{name}."
    reading = credentials.read(secret, name=name, namespace=infra.namespace)
    infra = dataclasses.replace(infra, node_credential=reading.credential)
    if reading.access is None:
        return infra, ""
    try:
        return dataclasses.replace(
            infra, dpu_permissions=await dpu_permissions.read(reading.access.with_retries(), needed)
        ), ""
    except ClusterError as error:
        return infra, f"Its server {reading.access.host} does not respond: {error}."


async def _webhook_denial(tenant_api: Cluster, host: str) -> str | None:
    """Send the write that ovnkube will send on the host, as a dry run.

    The webhook of ovn-kubernetes 1.1 does not know the annotation, but OpenShift 4.20 may have the fix (1aa673495).
    """
    as_ovnkube = dataclasses.replace(
        tenant_api.access, as_user=f"system:ovn-node:{host}", as_groups=("system:ovn-nodes",)
    )
    patch = {"metadata": {"annotations": {DPU_HOST_ADDR: "{}"}}}
    try:
        async with Cluster(as_ovnkube) as api:
            await api.merge_patch(Ref(NODE, None, host), patch, subresource="status", dry_run=True)
    except ApiError as error:
        return error.message if "denied the request" in error.message else None
    return ""
