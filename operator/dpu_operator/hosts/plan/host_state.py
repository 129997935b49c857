"""The observed state of one host and of its DPU."""

from dataclasses import dataclass

from dpu_operator.hosts.model import HostSide
from dpu_operator.hosts.plan.names import OFFLOAD_REF
from dpu_operator.hosts.plan.tenant_objects import RESOURCE_KEY, management_functions, offload
from dpu_operator.model.clusters import InfraCluster, TenantCluster
from dpu_operator.model.fields import condition, dig, is_cordoned, labels_of, list_at, map_at, name_of, text_at
from dpu_operator.model.kinds import Obj
from dpu_operator.model.objects import HOST_LABEL
from dpu_operator.plan.delivery import pool_state
from dpu_operator.plan.maintenance.cases import is_held
from dpu_operator.plan.maintenance.pods import controller_of
from dpu_operator.plan.maintenance.steps import CORDONED_BEFORE
from dpu_operator.plan.nodes.host_label import (
    EVICTED,
    POOL_LABEL,
    PROGRESS,
    UNVERIFIED,
    HostProgress,
    as_label,
    dpu_host_label,
    is_for_hosts,
    is_in_transition,
)
from dpu_operator.plan.pods.symptoms import MGMT_PORT

KEEP_CORDON = "dpu.openshift.io/keep-cordon"
"""Node annotation during a transition: an administrator had cordoned the host, so it stays cordoned afterwards."""
MACHINE = "machine.openshift.io/machine"
"""Node annotation: `namespace/name` of its Machine, if OpenShift's Machine API manages the host."""
OWN_CHASSIS_ID = "dpu.openshift.io/own-chassis-id"
"""Node annotation: the chassis ID of the host's own Open vSwitch, recorded at the start of a hand-over."""
REMOVED_CHASSIS_ID = "dpu.openshift.io/removed-chassis-id"
"""Node annotation during a take-back: the chassis ID that the take-back removed from the Node."""

TAINT = {"key": HOST_LABEL, "effect": "NoSchedule"}
"""Keeps off pods without a virtual function, which would get no network on a host."""

FULL_OVNKUBE = "ovnkube-node"
"""The tenant's DaemonSet for nodes with their own network."""


@dataclass(frozen=True, slots=True)
class HostState:
    """A host's complete Node, its pods, and the tenant around it."""

    node: Obj
    pods: tuple[Obj, ...]
    side: HostSide
    other_nodes: tuple[Obj, ...] = ()
    """The tenant's other Nodes, with the annotations and conditions that the machine-config-operator reads."""
    current_config: Obj | None = None
    """The rendered MachineConfig that the host runs."""
    hosts_config: Obj | None = None
    """The rendered MachineConfig of the hosts' pool."""
    by_operator: bool = False
    """Whether the operator moves it for `spec.hosts`. That changes some remedies, and makes some failures waits."""

    @property
    def name(self) -> str:
        return name_of(self.node)

    @property
    def labels(self) -> Obj:
        return labels_of(self.node)

    @property
    def annotations(self) -> Obj:
        return map_at(self.node, "metadata", "annotations")

    @property
    def progress(self) -> str:
        """A `Progress` value. It is empty if no command has changed the host, or only an earlier release has."""
        return text_at(self.annotations, PROGRESS)

    @property
    def evicted(self) -> set[str]:
        return set(text_at(self.annotations, EVICTED).split(",")) - {""}

    @property
    def is_unverified(self) -> bool:
        return UNVERIFIED in self.annotations

    @property
    def cordoned(self) -> bool:
        return is_cordoned(self.node)

    @property
    def cordoned_by_administrator(self) -> bool:
        if is_in_transition(self.node):
            return KEEP_CORDON in self.annotations
        if is_held(self.node):
            return self.cordoned and self.annotations.get(CORDONED_BEFORE) != "false"
        return self.cordoned and not pool_state.is_draining(self.node)

    @property
    def tainted(self) -> bool:
        return is_tainted(self.node)

    @property
    def is_handed_over(self) -> bool:
        return is_handed_over(self.node, self.network_label)

    @property
    def has_own_network(self) -> bool:
        return has_own_network(self.node, self.network_label)

    @property
    def in_pool(self) -> bool:
        """Whether the host is labelled for the pool that switches off Open vSwitch."""
        return POOL_LABEL in self.labels

    @property
    def network_label(self) -> tuple[str, str]:
        return network_label(self.side.tenant)

    @property
    def uses_dpu(self) -> bool:
        """Whether the tenant's network operator leaves the host's network to its DPU."""
        key, value = self.network_label
        return self.labels.get(key) == value

    @property
    def switch_is_off(self) -> bool:
        """Whether the host runs a configuration without Open vSwitch."""
        return is_for_hosts(pool_state.machine_state(self.node)[0])

    @property
    def has_left_own_network(self) -> bool:
        """Whether the host runs without Open vSwitch, or its daemon has been sent a configuration without it."""
        return has_left_own_network(self.node)

    @property
    def kubelet_is_silent(self) -> bool:
        """Whether the kubelet has stopped reporting. One that only lacks a pod network reports Ready=False."""
        return text_at(condition(self.node, "Ready"), "status") == "Unknown"

    @property
    def cards(self) -> Obj | None:
        """The host's SriovNetworkNodeState."""
        return next((state for state in self.side.cards if name_of(state) == self.name), None)

    @property
    def management_resource(self) -> str:
        """The resource name of the virtual function that connects the host itself to the pod network."""
        return text_at(offload(self.side.live.get(OFFLOAD_REF)), "data", RESOURCE_KEY)

    @property
    def management_functions(self) -> int:
        """The number of such functions that the host's ovnkube requests."""
        return management_functions(self.side.live.get(OFFLOAD_REF))

    def offers(self, resource: str, count: int = 1) -> bool:
        """Return whether the kubelet reports at least this many of a resource as allocatable."""
        offered = str(map_at(self.node, "status", "allocatable").get(resource, "0"))
        return offered.isdecimal() and int(offered) >= count

    def pool(self, name: str) -> Obj:
        """Return the tenant's MachineConfigPool with this name, or an empty object."""
        return next((pool for pool in self.side.pools if name_of(pool) == name), {})

    def pod_of(self, app: str) -> Obj | None:
        """Return the host's pod of the DaemonSet with this `app` label."""
        return next((pod for pod in self.pods if labels_of(pod).get("app") == app and daemon_set_of(pod)), None)


@dataclass(frozen=True, slots=True)
class ServingDpu:
    """The DPU that is mapped to a host."""

    node: Obj
    infra: InfraCluster

    @property
    def name(self) -> str:
        return name_of(self.node)

    @property
    def pod(self) -> Obj | None:
        """The DPU's ovnkube-node pod."""
        return next((pod for pod in self.infra.pods if text_at(pod, "spec", "nodeName") == self.name), None)


def is_tainted(node: Obj) -> bool:
    return any(dig(taint, "key") == HOST_LABEL for taint in list_at(node, "spec", "taints"))


def has_left_own_network(node: Obj) -> bool:
    return any(map(is_for_hosts, pool_state.machine_state(node)[:2]))


def is_handed_over(node: Obj, label: tuple[str, str]) -> bool:
    """Return whether a Node's hand-over is finished. `label` is the tenant's network label."""
    labels = labels_of(node)
    annotations = map_at(node, "metadata", "annotations")
    moved = (
        POOL_LABEL in labels and labels.get(label[0]) == label[1] and is_for_hosts(pool_state.machine_state(node)[0])
    )
    if PROGRESS in annotations:
        return moved and annotations[PROGRESS] == HostProgress.HANDED_OVER
    # The first release left no annotation. Unlike a host that has just joined, one of its hosts has run ovnkube.
    return moved and is_tainted(node) and MGMT_PORT in annotations


def has_own_network(node: Obj, label: tuple[str, str]) -> bool:
    """Return whether a Node has never been handed over, or its take-back is finished."""
    marked = is_tainted(node) or labels_of(node).keys() & {label[0], POOL_LABEL} or has_left_own_network(node)
    return not marked and not is_in_transition(node)


def daemon_set_of(pod: Obj) -> str:
    """Return the name of the DaemonSet that owns a pod, or an empty string."""
    owner = controller_of(pod)
    return text_at(owner, "name") if owner.get("kind") == "DaemonSet" else ""


def network_label(tenant: TenantCluster) -> tuple[str, str]:
    """Return the key and value of the label by which the tenant's network operator recognizes a host with a DPU."""
    return as_label(dpu_host_label(tenant))


def hosts_using_dpus(tenant: TenantCluster) -> tuple[str, ...]:
    """Return the names of the nodes that have the network label."""
    key, value = network_label(tenant)
    return tuple(name_of(node) for node in tenant.nodes if labels_of(node).get(key) == value)
