"""Builds the input of a plan from the objects of both clusters, whether watches, lists or a folder provided them."""

import datetime as dt
from collections import defaultdict
from collections.abc import Callable
from typing import NamedTuple

from dpu_operator.model.clusters import Credential, InfraCluster, Seen, TenantCluster, TenantKey, TenantLink, Visibility
from dpu_operator.model.fields import labels_of, name_of, text_at
from dpu_operator.model.kinds import (
    CONFIG_MAP,
    DAEMON_SET,
    MACHINE_CONFIG,
    MACHINE_CONFIG_POOL,
    MACHINE_CONFIGURATION,
    NAMESPACE,
    NODE,
    POD,
    SRIOV_NODE_STATE,
    Kind,
    Obj,
)
from dpu_operator.model.objects import DPU_LABEL, SRIOV_NAMESPACE, Ref
from dpu_operator.model.spec import ResourceSpec
from dpu_operator.observe import scope
from dpu_operator.observe.bluefield_cards import card_macs
from dpu_operator.plan.conditions.deletion_protected import POLICIES, POLICY_SELECTOR
from dpu_operator.plan.delivery import pool_state
from dpu_operator.plan.delivery.machineconfig import machine_config_name
from dpu_operator.plan.node_index import Nodes, indexed
from dpu_operator.plan.nodes.overrides import ENV_OVERRIDES
from dpu_operator.registry.access.mirrors import build_mirrors


class Listing(NamedTuple):
    """The objects of one list request. The visibility PRESENT means that the list is complete."""

    objects: tuple[Obj, ...] = ()
    visibility: Visibility = Visibility.UNSEEN

    def one(self, name: str) -> Seen:
        """Return the object with this name, or why it is not available."""
        obj = next((obj for obj in self.objects if name_of(obj) == name), None)
        if obj is not None:
            return Seen(Visibility.PRESENT, obj)
        return Seen(Visibility.ABSENT if self.visibility is Visibility.PRESENT else self.visibility)

    def reduced(self, keep: Callable[[Obj], Obj]) -> "Listing":
        """Return a listing in which `keep` has reduced each object to the needed fields."""
        return Listing(tuple(map(keep, self.objects)), self.visibility)


Source = defaultdict[Ref, Listing]
"""The listings of a cluster. The name in a key is that of an object, a label selector, or empty for all objects.

Anything that was not requested is UNSEEN.
"""


def infra_cluster(
    source: Source, config: Obj, *, others: tuple[Obj, ...], delivery: Kind, now: dt.datetime
) -> InfraCluster:
    """Build a snapshot of the infra cluster for one OVNKubeConfig. The arguments become fields of the result."""
    space = config["metadata"]["namespace"]
    pool_name = ResourceSpec.of(config).pool_name
    nodes = source[Ref(NODE, None, "")]
    pods = source[Ref(POD, space, scope.OPERAND_SELECTOR)]
    written = {kind: source[Ref(kind, space, "")] for kind in scope.WRITTEN_KINDS}
    gates = {kind: source[Ref(kind, space, "")] for kind in scope.GATE_KINDS}
    gate_pods = source[Ref(POD, space, scope.GATE_SELECTOR)]
    live = {Ref(kind, space, name_of(obj)): obj for kind, found in (written | gates).items() for obj in found.objects}
    pool = Seen(Visibility.PRESENT, pool_state.of_role(pool_name))
    ours = Seen(Visibility.ABSENT)
    if delivery == MACHINE_CONFIG:
        ref = Ref(MACHINE_CONFIG, None, machine_config_name(pool_name))
        pool = one(source, Ref(MACHINE_CONFIG_POOL, None, pool_name))
        ours = one(source, ref)
        live |= {ref: ours.object} if ours.object else {}
    target = pool_state.target(pool.object) if pool.object else ""
    read = (found.objects for ref, found in source.items() if ref.kind == MACHINE_CONFIG)
    machine_configs = {name_of(obj): obj for objects in read for obj in objects}
    # A removal needs only the MachineConfig. A namespace that is being deleted may no longer be readable.
    readable = "deletionTimestamp" in config["metadata"] or _complete(*written.values())
    index = indexed(nodes.objects)
    misplaced = _misplaced_pods(source, index)
    return InfraCluster(
        config=config,
        others=others,
        delivery=delivery,
        pool=pool,
        pools=tuple(map(name_of, source[Ref(MACHINE_CONFIG_POOL, None, "")].objects)),
        env_overrides=one(source, Ref(CONFIG_MAP, space, ENV_OVERRIDES)),
        nodes=index,
        nodes_visibility=nodes.visibility,
        rendered=one(source, Ref(MACHINE_CONFIG, None, target)) if target else Seen(),
        configurations=machine_configs,
        disruption_policy=one(source, Ref(MACHINE_CONFIGURATION, None, "cluster")),
        namespace_object=one(source, Ref(NAMESPACE, None, space)),
        deletion_policies={ref: source[Ref(ref.kind, None, POLICY_SELECTOR)].one(ref.name) for ref in POLICIES},
        live=live,
        live_complete=ours.settled and readable,
        unreadable=tuple(kind.plural for kind, (_, seen) in written.items() if seen is Visibility.FORBIDDEN),
        infra_ovnkube=one(source, Ref(DAEMON_SET, scope.INFRA_OVN_NAMESPACE, "ovnkube-node")),
        image_mirrors=_image_mirrors(source),
        pods=pods.objects,
        pods_visibility=pods.visibility,
        misplaced_pods=misplaced.objects,
        misplaced_pods_visibility=misplaced.visibility,
        infrastructure=one(source, scope.INFRASTRUCTURE_REF),
        gate_pods=gate_pods.objects,
        gates_complete=_complete(*gates.values(), gate_pods),
        now=now,
    )


def tenant_cluster(source: Source, *, namespace: str, credential: Credential, link: TenantLink) -> TenantCluster:
    """Build a snapshot of a tenant from the listed objects in `source`. Its OVN-Kubernetes runs in `namespace`."""
    nodes = source[Ref(NODE, None, "")]
    pods = source[Ref(POD, namespace, scope.HOST_OVNKUBE_SELECTOR)]
    return TenantCluster(
        credential=credential,
        link=link,
        objects={key: one(source, key.ref(namespace)) for key in TenantKey},
        nodes=nodes.objects,
        nodes_visibility=nodes.visibility,
        card_macs=card_macs(source[Ref(SRIOV_NODE_STATE, SRIOV_NAMESPACE, "")].objects),
        host_ovnkube_pods=pods.objects if pods.visibility is Visibility.PRESENT else None,
    )


def one(source: Source, ref: Ref) -> Seen:
    """Return an object, whether it was requested by name or listed with all others of its kind."""
    return source[ref if ref in source else Ref(ref.kind, ref.namespace, "")].one(ref.name)


def _misplaced_pods(source: Source, nodes: Nodes) -> Listing:
    """Keep only the pods on DPUs, so that a change of any other pod causes no full plan."""

    def is_on_dpu(pod: Obj) -> bool:
        node = nodes.named(text_at(pod, "spec", "nodeName"))
        return node is not None and DPU_LABEL in labels_of(node)

    listings = [source[ref] for ref in scope.POD_NETWORK_USERS]
    pods = tuple(pod for listing in listings for pod in listing.objects if is_on_dpu(pod))
    incomplete = (each.visibility for each in listings if each.visibility is not Visibility.PRESENT)
    return Listing(pods, next(incomplete, Visibility.PRESENT))


def _image_mirrors(source: Source) -> dict[str, tuple[str, ...]]:
    mirror_sets = (obj for kind in scope.MIRROR_KINDS for obj in source[Ref(kind, None, "")].objects)
    return {name: (*each.digest, *each.tag) for name, each in build_mirrors(mirror_sets).sources.items()}


def _complete(*found: Listing) -> bool:
    return all(each.visibility is Visibility.PRESENT for each in found)
