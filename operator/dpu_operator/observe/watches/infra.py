"""The watches in the infra cluster that all resources share."""

from collections.abc import Callable, Sequence

from dpu_operator.kube.client import Cluster
from dpu_operator.kube.link import LinkGate
from dpu_operator.model.fields import map_at, name_of, text_at
from dpu_operator.model.kinds import (
    API_SERVER,
    DAEMON_SET,
    MACHINE_CONFIG,
    MACHINE_CONFIG_POOL,
    NAMESPACE,
    NODE,
    Kind,
    Obj,
)
from dpu_operator.model.objects import DPU_LABEL, Ref
from dpu_operator.observe.clusters import Listing, Source
from dpu_operator.observe.scope import (
    INFRA_OVN_NAMESPACE,
    INFRASTRUCTURE_REF,
    MIRROR_KINDS,
    POD_NETWORK_USERS,
    infra_node,
    namespace,
    placed_pod,
    same_node,
)
from dpu_operator.observe.watches.group import WatchGroup
from dpu_operator.observe.watches.pools import MachineConfigPools
from dpu_operator.observe.watches.running import RunningConfigurations
from dpu_operator.plan.conditions.deletion_protected import POLICY_KINDS, POLICY_SELECTOR
from dpu_operator.plan.delivery import pool_state
from dpu_operator.plan.node_index import Nodes
from dpu_operator.plan.partial.layout_inputs import is_routine

LISTS_AT_ONCE = 3
"""Concurrent initial lists in infra. This many connections are usually open already."""


class InfraWatches:
    """Watches Nodes, namespaces, pools, the deletion policies, and infra's own ovnkube-node and pods.

    Args:
        cluster: the API server.
        on_nodes: called with a changed Node's old and new labels, or with nothing if several Nodes may have changed.
        on_pool: called with the name of a changed MachineConfigPool.
        on_namespace: called with the name of a changed namespace.
        on_mirrors: called when a mirror set changes.
        on_change: called when anything else changes.
        delivery: the kind that installs the agent. Pools are watched only if it is MachineConfig.

    """

    def __init__(
        self,
        cluster: Cluster,
        *,
        on_change: Callable[[], None],
        on_nodes: Callable[[Sequence[Obj]], None],
        on_pool: Callable[[str], None],
        on_namespace: Callable[[str], None],
        on_mirrors: Callable[[], None],
        delivery: Kind = MACHINE_CONFIG,
    ) -> None:
        self.link = LinkGate(server=cluster.access.host, lists_at_once=LISTS_AT_ONCE)
        # A DPU's report or drain must not wait until hundreds of the tenants' watches are open.
        self.watches = WatchGroup(cluster, self.link, at_once=True)
        self._on_nodes = on_nodes
        self._labels: dict[str, Obj] = {}
        self._indexed = Nodes()
        self._indexed_from: tuple[Obj, ...] = ()
        self.watches.add(Ref(DAEMON_SET, INFRA_OVN_NAMESPACE, "ovnkube-node"), on_change=lambda _: on_change())
        # Not added first, because it is the longest list, and all others wait for the response to the first.
        self.nodes = self.watches.add(
            Ref(NODE, None, ""), keep=infra_node, same=same_node, routine=is_routine, on_change=self._node_changed
        )
        self._since_indexed = self.nodes.journal()
        self.watches.add(
            Ref(NAMESPACE, None, ""),
            keep=namespace,
            on_change=lambda space: on_namespace(name_of(space)) if space else on_change(),
        )
        for kind in POLICY_KINDS:
            self.watches.add(
                Ref(kind, None, ""), labels=POLICY_SELECTOR, optional=True, on_change=lambda _: on_change()
            )
        self._running = RunningConfigurations(self._nodes_now, self.nodes.journal)
        self.pools: MachineConfigPools | None = None
        if delivery == MACHINE_CONFIG:  # on OpenShift
            self.pools = MachineConfigPools(self.watches, on_change=on_change, on_pool=on_pool)
            self.watches.add(Ref(API_SERVER, None, "cluster"), on_change=lambda _: None)
            for kind in MIRROR_KINDS:
                self.watches.add(Ref(kind, None, ""), optional=True, on_change=lambda _: on_mirrors())
            self.watches.add(INFRASTRUCTURE_REF, on_change=lambda _: on_change())
            for ref, fields in POD_NETWORK_USERS.items():
                self.watches.add(ref, fields=fields, keep=placed_pod, on_change=self._pod_changed)

    def _pod_changed(self, pod: Obj | None) -> None:
        """Treat a pod on a DPU as a change of that DPU. No plan depends on the pods of other nodes."""
        if pod is None:
            self._on_nodes(())
            return
        labels = self._labels.get(text_at(pod, "spec", "nodeName"), {})
        if DPU_LABEL in labels:
            self._on_nodes((labels,))

    def _node_changed(self, node: Obj | None) -> None:
        if node is None:
            self._labels = {name_of(each): map_at(each, "metadata", "labels") for each in self.nodes}
            self._on_nodes(())
            return
        name = name_of(node)
        after = map_at(node, "metadata", "labels")
        before = self._labels.pop(name, after)
        if self.nodes.get(name).object is not None:
            self._labels[name] = after
        self._on_nodes((before, after))

    def _nodes_now(self) -> Nodes:
        if (nodes := self.nodes.objects) is not self._indexed_from:
            self._indexed = self._indexed.updated(nodes, self._since_indexed.changes)
            self._indexed_from = nodes
            self._since_indexed = self.nodes.journal()
        return self._indexed

    def found(self) -> Source:
        """Return the current objects. The Nodes come with an index that all resources share."""
        return self.watches.found() | {Ref(NODE, None, ""): Listing(self._nodes_now(), self.nodes.visibility)}

    def tls_profile(self) -> Obj:
        """Return the cluster's TLS security profile, or {} if it has none."""
        return map_at(self.watches.get(Ref(API_SERVER, None, "cluster")).object, "spec", "tlsSecurityProfile")

    def is_dpu(self, labels: Obj, pool_name: str) -> bool:
        """Whether a node with these labels is one of the DPUs that `spec.poolName` names."""
        of_role = None if self.pools else pool_state.of_role(pool_name)
        pool = of_role or self.watches.get(Ref(MACHINE_CONFIG_POOL, None, pool_name)).object
        return pool_state.selects(map_at(pool, "spec", "nodeSelector"), labels)

    async def machine_configs(self, pool_name: str) -> dict[Ref, Listing]:
        """Return our MachineConfig and the pool's rendered ones, or {} without a machine-config-operator."""
        return await self.pools.observe(pool_name, self._running.of) if self.pools else {}

    def wrote(self, ref: Ref, obj: Obj | None) -> None:
        """Record the result of our own write to a MachineConfig."""
        if self.pools:
            self.pools.machine_configs.wrote(ref, obj)

    @property
    def settled(self) -> bool:
        return self.watches.settled

    async def close(self) -> None:
        await self.watches.close()
        if self.pools:
            await self.pools.close()
