"""Collects the unmodified objects of both clusters that a support case needs."""

import asyncio
from collections.abc import Iterable, Sequence
from dataclasses import dataclass, field

from dpu_operator.commands.gather.plan.layout import machine_configs
from dpu_operator.commands.gather.plan.missing import Group, Missing
from dpu_operator.hosts.plan.names import DEVICE_PLUGIN_REF, SINGLE
from dpu_operator.kube.client import ApiError, Cluster, ClusterError
from dpu_operator.kube.leader import PLACE
from dpu_operator.model.clusters import TenantCluster, TenantKey
from dpu_operator.model.fields import name_of, text_at
from dpu_operator.model.kinds import (
    CLUSTER_OPERATOR,
    CLUSTER_SERVICE_VERSION,
    CLUSTER_VERSION,
    CONFIG_MAP,
    CONFIG_NETWORK,
    CONTENT_SOURCES,
    DAEMON_SET,
    DEPLOYMENT,
    DIGEST_MIRRORS,
    DISRUPTION_BUDGET,
    ENDPOINTS,
    EVENT,
    IMAGE_CONFIG,
    INFRASTRUCTURE,
    LEASE,
    MACHINE_CONFIG,
    MACHINE_CONFIG_POOL,
    MACHINE_CONFIGURATION,
    NAMESPACE,
    NODE,
    NODE_MAINTENANCE,
    OPERATOR_CONDITION,
    OPERATOR_NETWORK,
    OVN_KUBE_CONFIG,
    POD,
    PROXY,
    REPLICA_SET,
    RESOURCE_DEFINITION,
    ROLE,
    ROLE_BINDING,
    SECRET,
    SERVICE,
    SERVICE_ACCOUNT,
    SRIOV_NODE_STATE,
    SRIOV_POLICY,
    TAG_MIRRORS,
    Kind,
    Obj,
)
from dpu_operator.model.objects import SRIOV_NAMESPACE, Ref
from dpu_operator.model.spec import ResourceSpec
from dpu_operator.observe.scope import INFRA_OVN_NAMESPACE, REQUIRED

AT_ONCE = 16
"""Maximum concurrent requests to one cluster, so its API server is not overloaded."""
_OF_CLUSTER = (
    *(NODE, OVN_KUBE_CONFIG, MACHINE_CONFIG_POOL, MACHINE_CONFIGURATION, CLUSTER_VERSION, CLUSTER_OPERATOR),
    *(INFRASTRUCTURE, CONFIG_NETWORK, OPERATOR_NETWORK, IMAGE_CONFIG, PROXY),
    *(DIGEST_MIRRORS, TAG_MIRRORS, CONTENT_SOURCES),
)
_OF_NAMESPACE = (
    *(CONFIG_MAP, SECRET, SERVICE_ACCOUNT, POD, EVENT, DAEMON_SET, DEPLOYMENT, REPLICA_SET, DISRUPTION_BUDGET),
    *(LEASE, ROLE, ROLE_BINDING),
)
_OF_OPERATOR = (*_OF_NAMESPACE, CLUSTER_SERVICE_VERSION, OPERATOR_CONDITION)
OF_TENANT = (CONFIG_MAP, DAEMON_SET, DEPLOYMENT, POD, EVENT, SERVICE, ENDPOINTS, LEASE)
OF_TENANT_CLUSTER = (CLUSTER_OPERATOR, CONFIG_NETWORK, SRIOV_NODE_STATE, NODE_MAINTENANCE)
"""Kinds to try across the whole tenant. The operator's account usually may not read all of them."""
_DEFINED = (OVN_KUBE_CONFIG, MACHINE_CONFIG_POOL, MACHINE_CONFIG)
"""Custom resources whose CRDs are included, because tools that read the archive need them."""
_NODE_EVENTS = "default"


@dataclass(slots=True)
class Collected:
    """The objects of one cluster, and the requests that failed."""

    where: str
    """The cluster's name in messages."""
    objects: dict[Ref, Obj] = field(default_factory=dict)
    missing: list[Missing] = field(default_factory=list)
    version: str = ""

    def of(self, kind: Kind, namespace: str | None = None) -> list[Obj]:
        """Return the objects of a kind, optionally from one namespace only."""
        return [obj for ref, obj in self.objects.items() if ref.kind == kind and namespace in (None, ref.namespace)]


class _Reader:
    """Lists objects with limited concurrency, and records failures."""

    def __init__(self, cluster: Cluster, where: str) -> None:
        self._cluster = cluster
        self._slots = asyncio.Semaphore(AT_ONCE)
        self.found = Collected(where)

    async def list(
        self, kind: Kind, namespace: str | None = None, name: str | None = None, *, optional: bool = False
    ) -> bool:
        """Collect all objects of a kind, or the named one. Return whether they could be read."""
        async with self._slots:
            try:
                objects, _ = await self._cluster.list(kind, namespace, name=name)
            except ClusterError as error:
                absent = isinstance(error, ApiError) and error.status == 404  # no such type in this cluster
                refused = isinstance(error, ApiError) and error.status == 403
                if not absent and not (refused and optional):
                    what = f"{kind.kind} {name}" if name else kind.plural
                    space = f" of {namespace}" if namespace else ""
                    why = "may not be read" if refused else f"could not be read: {error}"
                    subject = f"{self.found.where}: {what}{space}"
                    self.found.missing.append(Missing(f"{subject} {why}.", Group.OBJECTS, subject))
                return absent
        self.found.objects |= {Ref(kind, obj["metadata"].get("namespace"), name_of(obj)): obj for obj in objects}
        return True

    async def lists(self, kinds: Iterable[Kind], namespace: str | None = None, *, optional: bool = False) -> None:
        await asyncio.gather(*(self.list(kind, namespace, optional=optional) for kind in kinds))

    async def version(self) -> None:
        """Record the API server's version."""
        self.found.version = str((await self._cluster.version()).get("gitVersion", ""))


async def collect_infra(cluster: Cluster, *, configs: Sequence[Obj], operator: str) -> Collected:
    """Collect the objects of the infra cluster.

    Args:
        cluster: the infra API server.
        configs: the OVNKubeConfigs to collect data for.
        operator: the operator's own namespace.

    Raises:
        ClusterError: the cluster is unreachable.

    """
    reader = _Reader(cluster, "infra")
    spaces = sorted({text_at(config, "metadata", "namespace") for config in configs} - {operator})
    await reader.version()
    await asyncio.gather(
        reader.lists(_OF_CLUSTER),
        *(reader.list(RESOURCE_DEFINITION, name=f"{kind.plural}.{kind.group}") for kind in _DEFINED),
        reader.lists(_OF_OPERATOR, operator),
        reader.list(PLACE.kind, PLACE.namespace, PLACE.name),
        reader.list(DAEMON_SET, INFRA_OVN_NAMESPACE, "ovnkube-node"),
        reader.list(EVENT, _NODE_EVENTS),
        *(reader.list(NAMESPACE, name=space) for space in (operator, *spaces)),
        *(reader.lists(_OF_NAMESPACE, space) for space in spaces),
    )
    pools = {ResourceSpec.of(config).pool_name for config in configs}
    named: set[str] = set()
    for pool in reader.found.of(MACHINE_CONFIG_POOL):
        if name_of(pool) in pools:
            named |= machine_configs(pool, reader.found.of(NODE))
    await asyncio.gather(*(reader.list(MACHINE_CONFIG, name=name) for name in sorted(named)))
    return reader.found


async def collect_tenant(cluster: Cluster, *, where: str, namespace: str, known: TenantCluster) -> Collected:
    """Collect the objects of a tenant that the operator's account may read.

    Args:
        cluster: the tenant's API server, accessed with the operator's account.
        where: the name of the tenant's OVNKubeConfig, for messages.
        namespace: its OVN-Kubernetes namespace.
        known: the objects read earlier. They include the Leases, which the account may get but not list.

    Raises:
        ClusterError: the cluster is unreachable.

    """
    reader = _Reader(cluster, where)
    await reader.version()

    async def all_or_named(kind: Kind) -> None:
        """List all objects of a kind. If that is forbidden, list the ones that the operator needs by name."""
        if not await reader.list(kind, namespace, optional=True):
            await asyncio.gather(*(named(key) for key in TenantKey if key.kind == kind))

    async def named(key: TenantKey) -> None:
        ref = key.ref(namespace)
        await reader.list(ref.kind, ref.namespace, ref.name, optional=key not in REQUIRED)

    await asyncio.gather(
        reader.list(NODE),
        reader.list(NAMESPACE, name=namespace, optional=True),
        reader.list(EVENT, _NODE_EVENTS, optional=True),
        reader.lists(OF_TENANT_CLUSTER, optional=True),
        *(all_or_named(kind) for kind in OF_TENANT),
        *(named(key) for key in TenantKey if key.kind not in OF_TENANT),
    )
    leases = {Ref(LEASE, namespace, name_of(lease)): lease for lease in known.leases.objects.values()}
    reader.found.objects = {**leases, **reader.found.objects}
    return reader.found


async def collect_hosts(cluster: Cluster, *, where: str) -> Collected:
    """Collect what `dpu-operator hosts` creates in a tenant, and the state of the components that act on it.

    The operator's account may not read these, so `cluster` has the kubeconfig of the tenant's administrator. Rendered
    MachineConfigs are left out, because they contain the tenant's pull secret.

    Raises:
        ClusterError: the cluster is unreachable.

    """
    reader = _Reader(cluster, where)
    await reader.version()
    await asyncio.gather(
        reader.lists((NODE, MACHINE_CONFIG_POOL)),
        reader.lists((SRIOV_POLICY, SRIOV_NODE_STATE, POD, EVENT), SRIOV_NAMESPACE),
        *(reader.list(ref.kind, ref.namespace, ref.name) for ref in (*SINGLE, DEVICE_PLUGIN_REF)),
    )
    return reader.found
