"""Reads both clusters once, for a command: the same data that the operator gets from its watches."""

import datetime as dt
from collections import defaultdict
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, replace

from dpu_operator.kube.client import ApiError, Cluster
from dpu_operator.kube.concurrency import AT_ONCE, map_concurrently
from dpu_operator.kube.leader import PLACE, Process, Times
from dpu_operator.model.clusters import (
    Credential,
    InfraCluster,
    LinkState,
    TenantCluster,
    TenantKey,
    TenantLink,
    Visibility,
)
from dpu_operator.model.fields import list_at, text_at
from dpu_operator.model.kinds import (
    CONFIG_MAP,
    DAEMON_SET,
    MACHINE_CONFIG,
    MACHINE_CONFIG_POOL,
    NAMESPACE,
    NODE,
    OVN_KUBE_CONFIG,
    POD,
    SRIOV_NODE_STATE,
    Kind,
    Obj,
)
from dpu_operator.model.objects import NODE_ENV, SRIOV_NAMESPACE, Ref
from dpu_operator.model.spec import ResourceSpec
from dpu_operator.observe import clusters
from dpu_operator.observe.bluefield_cards import card_state
from dpu_operator.observe.clusters import Listing, Source
from dpu_operator.observe.once import find, listed, seen
from dpu_operator.observe.registries import PULL_SECRET
from dpu_operator.observe.related_images import related_images
from dpu_operator.observe.scope import (
    INFRA_OVN_NAMESPACE,
    INFRASTRUCTURE_REF,
    MIRROR_KINDS,
    OPERAND_SELECTOR,
    POD_NETWORK_USERS,
    WRITTEN_KINDS,
    infra_node,
    placed_pod,
    tenant_node,
)
from dpu_operator.plan import cluster_identity
from dpu_operator.plan.node_index import indexed
from dpu_operator.plan.nodes.overrides import ENV_OVERRIDES
from dpu_shared.errors import UserError

OPERATOR = "dpu-network-operator"
"""The operator's default namespace, and the name of its ServiceAccount."""
CONFIGS = Ref(OVN_KUBE_CONFIG, None, "")
_NODES = Ref(NODE, None, "")


@dataclass(frozen=True, slots=True)
class Installed:
    """The state of the operator's installation in the infra cluster, and whether the resource is accepted."""

    lease: Visibility = Visibility.UNSEEN
    holder: str = ""
    """A description of the current leader, or '' if there is none."""
    namespace: str = OPERATOR
    """The namespace of the operator's ServiceAccount."""
    may_not_read: tuple[str, ...] | None = None
    """The resources that the operator may not list in the OVNKubeConfig's namespace, or None if unknown."""
    may_pull: bool | None = None
    """Whether the operator may read the cluster's pull secret, or None if unknown."""
    refusal: str | None = None
    """Why the API server rejects the resource: '' if it accepts it, None if that could not be checked."""
    images: Mapping[str, str] = field(default_factory=dict)
    """The operator's configured images, as in `InfraCluster.images`. Empty if they could not be read."""


async def _list_all(cluster: Cluster, *requested: Ref, at_once: int = AT_ONCE) -> Source:
    listings = await map_concurrently(lambda each: listed(cluster, each), requested, at_once)
    return defaultdict(Listing, zip(requested, listings, strict=True))


async def infra_cluster(cluster: Cluster, config: Obj) -> InfraCluster:
    """Read the infra cluster's objects that determine the prerequisites and what the DPUs already run."""
    return await infra_of_resource(cluster, await cluster_wide(cluster), config, now=cluster.now())


async def infra_for_checks(cluster: Cluster, config: Obj) -> InfraCluster:
    """Like `infra_cluster`, but also read where the cluster's own pods run, and how many nodes they need."""
    source = await cluster_wide(cluster)
    if delivery(source) == MACHINE_CONFIG:
        source[INFRASTRUCTURE_REF] = await listed(cluster, INFRASTRUCTURE_REF)
        for ref, fields in POD_NETWORK_USERS.items():
            pods = await listed(cluster, ref, fields=fields)
            source[ref] = pods.reduced(placed_pod)
    return await infra_of_resource(cluster, source, config, now=cluster.now())


async def infra_for_mapping(cluster: Cluster, config: Obj) -> InfraCluster:
    """Read only what determines each DPU's host. A missing permission raises an ApiError."""
    space = config["metadata"]["namespace"]
    pool_ref = Ref(MACHINE_CONFIG_POOL, None, ResourceSpec.of(config).pool_name)
    pool = await find(cluster, pool_ref)
    nodes, _ = await cluster.list(NODE)
    config_maps = [await find(cluster, Ref(CONFIG_MAP, space, name)) for name in (ENV_OVERRIDES, NODE_ENV)]

    source: Source = defaultdict(Listing)
    source[pool_ref] = Listing((pool,) if pool else (), Visibility.PRESENT)
    source[_NODES] = Listing(tuple(nodes), Visibility.PRESENT)
    source[Ref(CONFIG_MAP, space, "")] = Listing(tuple(filter(None, config_maps)), Visibility.PRESENT)
    # Clusters other than OpenShift have no MachineConfigPools.
    kind = MACHINE_CONFIG if pool else DAEMON_SET
    return clusters.infra_cluster(source, config, others=(), delivery=kind, now=cluster.now())


async def cluster_wide(cluster: Cluster) -> Source:
    """Read the objects of the infra cluster that all OVNKubeConfigs share."""
    source = await _list_all(
        cluster,
        _NODES,
        CONFIGS,
        Ref(MACHINE_CONFIG_POOL, None, ""),
        Ref(DAEMON_SET, INFRA_OVN_NAMESPACE, "ovnkube-node"),
        PLACE,
        *(Ref(kind, None, "") for kind in MIRROR_KINDS),
    )
    nodes = source[_NODES]
    source[_NODES] = Listing(indexed(map(infra_node, nodes.objects)), nodes.visibility)  # one index for all resources
    return source


async def infra_of_resource(
    cluster: Cluster,
    shared: Source,
    config: Obj,
    *,
    now: dt.datetime,
    pods: Listing | None = None,
    at_once: int = AT_ONCE,
) -> InfraCluster:
    """Add a resource's own objects to the result of `cluster_wide`. Its DPUs' pods are large, and so are optional."""
    space = config["metadata"]["namespace"]
    source = shared | await _list_all(
        cluster, Ref(CONFIG_MAP, space, ""), Ref(DAEMON_SET, space, ""), Ref(NAMESPACE, None, space), at_once=at_once
    )
    if pods is not None:
        source[Ref(POD, space, OPERAND_SELECTOR)] = pods
    config, others = _with_live_state(config, source[CONFIGS].objects, now)
    infra = clusters.infra_cluster(source, config, others=others, delivery=delivery(source), now=now)
    lease = clusters.one(source, PLACE)
    return replace(infra, operator_running=bool(holder(lease.object, now)) if lease.settled else None)


def delivery(source: Source) -> Kind:
    """Infer the delivery method. A cluster without MachineConfigPools supports only DaemonSets."""
    unserved = source[Ref(MACHINE_CONFIG_POOL, None, "")].visibility is Visibility.UNSERVED
    return DAEMON_SET if unserved else MACHINE_CONFIG


def _with_live_state(config: Obj, configs: Sequence[Obj], now: dt.datetime) -> tuple[Obj, tuple[Obj, ...]]:
    """Return the resource with its live creation time and status, and all other resources.

    The creation time decides conflicts. A resource that does not exist yet is the newest, and has no status.
    """
    place = (config["metadata"]["namespace"], config["metadata"]["name"])
    there = {(each["metadata"]["namespace"], each["metadata"]["name"]): each for each in configs}
    live = there.pop(place, None)
    age = live["metadata"] if live else {"creationTimestamp": now.strftime("%Y-%m-%dT%H:%M:%SZ"), "uid": ""}
    meta = {**config["metadata"], "creationTimestamp": age["creationTimestamp"], "uid": age["uid"]}
    status = {"status": live["status"]} if live and "status" in live else {}
    return {**{k: v for k, v in config.items() if k != "status"}, "metadata": meta, **status}, tuple(there.values())


async def installed(cluster: Cluster, config: Obj) -> Installed:
    """Read the state of the operator's installation, and validate a resource that may not exist yet."""
    lease = await seen(cluster, PLACE)
    process = holder(lease.object, cluster.now())
    namespace = process.namespace if process and process.namespace else OPERATOR
    user = f"system:serviceaccount:{namespace}:{OPERATOR}"
    space = config["metadata"]["namespace"]
    may_not_read = await _denied_resources(cluster, user, "list", *(Ref(kind, space, "") for kind in WRITTEN_KINDS))
    may_not_pull = await _denied_resources(cluster, user, "get", PULL_SECRET)
    return Installed(
        lease=lease.visibility,
        holder=str(process or ""),
        namespace=namespace,
        may_not_read=may_not_read,
        may_pull=None if may_not_pull is None else not may_not_pull,
        refusal=await _dry_run_error(cluster, config),
        images=await operator_images(cluster, process) if process and process.namespace else {},
    )


async def operator_images(cluster: Cluster, process: Process) -> dict[str, str]:
    """Return the images configured in the operator's pod by short name, or none if the pod cannot be read."""
    pod = (await seen(cluster, Ref(POD, process.namespace, process.host))).object
    variables = [each for container in list_at(pod, "spec", "containers") for each in list_at(container, "env")]
    return related_images({text_at(each, "name"): text_at(each, "value") for each in variables})


def holder(lease: Obj | None, now: dt.datetime) -> Process | None:
    """Return the leader if it renewed its Lease recently. Twice the Lease duration allows for clock skew."""
    try:
        renewed = dt.datetime.fromisoformat(text_at(lease, "spec", "renewTime"))
    except ValueError:
        return None
    name = text_at(lease, "spec", "holderIdentity")
    return Process.named(name) if name and (now - renewed).total_seconds() < 2 * Times().duration else None


async def _denied_resources(cluster: Cluster, user: str, verb: str, *refs: Ref) -> tuple[str, ...] | None:
    """Return the resources on which the user may not use this verb, or None if the access review fails."""
    try:
        allowed = await map_concurrently(lambda ref: cluster.review_access(verb, ref, user=user), refs)
    except ApiError:
        return None
    return tuple(ref.kind.plural for ref, yes in zip(refs, allowed, strict=True) if not yes)


async def _dry_run_error(cluster: Cluster, config: Obj) -> str | None:
    """Apply the resource as a dry run. Return the API server's error, '' on success, or None if it cannot be tried."""
    meta = {key: config["metadata"][key] for key in ("name", "namespace")}
    wanted = {"apiVersion": config["apiVersion"], "kind": config["kind"], "metadata": meta, "spec": config["spec"]}
    try:
        await cluster.apply(Ref(OVN_KUBE_CONFIG, meta["namespace"], meta["name"]), wanted, dry_run=True)
    except ApiError as error:
        return None if error.status == 403 or error.namespace_missing else error.message.rstrip(".")
    return ""


async def tenant_cluster(
    cluster: Cluster,
    *,
    namespace: str,
    card_macs: bool,
    keys: Sequence[TenantKey] = tuple(TenantKey),
    at_once: int = AT_ONCE,
) -> TenantCluster:
    """Read the tenant's objects, as far as its kubeconfig permits.

    Args:
        cluster: its API server.
        namespace: its OVN-Kubernetes namespace.
        card_macs: whether DPUs are matched to hosts by the MAC addresses of their cards.
        keys: the objects to read besides the nodes.
        at_once: how many requests to send at a time. Each needs its own connection.

    """
    nodes = Ref(NODE, None, "")
    cards = Ref(SRIOV_NODE_STATE, SRIOV_NAMESPACE, "")
    requested = [*(key.ref(namespace) for key in keys), nodes, *([cards] if card_macs else [])]
    source = await _list_all(cluster, *requested, at_once=at_once)
    credential = Credential(seen=Visibility.PRESENT)
    source[nodes] = source[nodes].reduced(tenant_node)
    source[cards] = source[cards].reduced(card_state)
    return clusters.tenant_cluster(source, namespace=namespace, credential=credential, link=TenantLink(LinkState.UP))


def require_tenant(tenant: TenantCluster, infra: InfraCluster) -> None:
    """Raise a UserError unless the cluster that was read as the tenant is the resource's tenant."""
    if problem := cluster_identity.infra_itself(tenant, infra):
        raise UserError(problem, "Name the tenant with --tenant-kubeconfig, and infra with --infra-kubeconfig.")
    if problem := cluster_identity.other_tenant(tenant, infra):
        raise UserError(
            problem,
            "Name that tenant with --tenant-kubeconfig. If the tenant was rebuilt, accept the new cluster with "
            "`dpu-operator add-tenant --rebuilt`.",
        )
    if not cluster_identity.is_expected(infra.config, cluster_identity.tenant_id(tenant)):
        raise UserError(
            f"The cluster that you named has no readable ID, so it may not be the tenant of {infra.owner}.",
            "Use the kubeconfig of the tenant's administrator, who may read ClusterVersion version.",
        )
