"""The stable part of a plan: which DPU serves which host, and the objects for its pod.

Computing it requires all DPUs. It does not depend on their health or on the time, so reports and drains leave it
unchanged. The exceptions are `remapping` and `mtu_held`, during which every plan is a full one.
"""

import dataclasses
from dataclasses import dataclass

from dpu_operator.model.clusters import InfraCluster, RequiredPermissions, TenantCluster
from dpu_operator.model.fields import text_at
from dpu_operator.model.image_references import LookupNeeded
from dpu_operator.model.kinds import Obj
from dpu_operator.model.planned import Condition, NodeNote
from dpu_operator.plan import dependent_hosts
from dpu_operator.plan.cluster_identity import tenant_id
from dpu_operator.plan.conditions import system_pods_placed, tenant_credentials_valid
from dpu_operator.plan.delivery import pool_state
from dpu_operator.plan.diff import is_ours
from dpu_operator.plan.features.evaluate import Features, evaluate
from dpu_operator.plan.features.usage import Facts
from dpu_operator.plan.health import hosts
from dpu_operator.plan.nodes import spare_nodes
from dpu_operator.plan.nodes.events import node_notes
from dpu_operator.plan.nodes.host_label import has_hosts
from dpu_operator.plan.nodes.mac_addresses import reported
from dpu_operator.plan.nodes.mapping import NodeMapping
from dpu_operator.plan.ovnkube.image import ImageChoice, choose, daemon_set_ref, lookups_for
from dpu_operator.plan.ovnkube.namespace_objects import Desired, desired_objects
from dpu_operator.plan.pods import pace, rollout, underlay
from dpu_operator.plan.pool_mapping import map_pool
from dpu_operator.plan.tenant.topology import Detection, detect


@dataclass(frozen=True, slots=True, kw_only=True)
class Layout:
    """One resource's mapping of DPUs to hosts, its image and its desired objects, which partial plans reuse."""

    detection: Detection
    features: Features
    following: rollout.Following
    image: ImageChoice
    wanted: Desired
    """The desired objects, with the DaemonSet's default update strategy, which a rollout may override."""
    mapping: NodeMapping
    hosts_without_dpu: tuple[str, ...]
    dependent_hosts: tuple[str, ...] | None
    remapping: bool
    """Whether a DPU's new tenant node is unwritten, or a pod still serves the old one. Only then do pods matter."""
    mtu_held: bool
    """Whether a raised MTU is held back. Only then do the agents' reports matter."""
    node_notes: tuple[NodeNote, ...]
    required_permissions: RequiredPermissions | None
    lookups_needed: tuple[LookupNeeded, ...]
    has_hosts: bool
    wants_card_macs: bool
    system_pods: Condition
    wants_tenant_topology: bool
    """Whether the tenant has a single node for its own pods. Only then does its topology matter."""


def build_layout(infra: InfraCluster, tenant: TenantCluster) -> Layout:
    """Compute the mapping, the image and the objects. Read only what `partial.layout_inputs` compares."""
    members = pool_state.members(infra.pool.object, infra.nodes)
    detection = detect(tenant, last_known=text_at(infra.config, "status", "topology"))
    mapping = map_pool(infra, tenant)
    following = rollout.follow(tenant, detection, rollout.running_release(operand(infra)))
    lookups = lookups_for(infra)
    image = choose(infra, tenant, dataclasses.replace(detection, version=following.release), members, lookups)
    at_once = rollout.max_unavailable(infra.pool.object, pool_state.size(infra))[0]
    wanted = desired_objects(
        infra, tenant, detection, mapping, members, image, at_once=at_once, tenant_id=tenant_id(tenant)
    )
    features = evaluate(Facts(tenant, members, mapping.tenant_nodes, infra.env_overrides.object), detection.minor)
    mtu_hold = underlay.mtu_hold(infra, tenant, members) if operand(infra) and detection.supported else None
    if mtu_hold:
        wanted = dataclasses.replace(wanted, problems=(*wanted.problems, mtu_hold))
    hold = following.hold or mtu_hold or (features.hold if operand(infra) else None)
    without_dpu = tuple(hosts.without_dpu(infra, tenant, mapping.claimed))
    spare = spare_nodes.in_tenant(tenant, mapping.tenant_nodes.values())
    return Layout(
        detection=detection,
        features=features,
        following=following,
        image=image,
        wanted=pace.unless_held(wanted, hold, infra.namespace),
        mapping=mapping,
        hosts_without_dpu=without_dpu,
        dependent_hosts=dependent_hosts.find(infra, tenant, mapping, without_dpu),
        remapping=bool(mapping.changing) or mapping.assignments != mapping.current,
        mtu_held=mtu_hold is not None,
        node_notes=node_notes(members, mapping, mapping.current),
        required_permissions=tenant_credentials_valid.required_permissions(wanted.identity.method, mapping, tenant),
        lookups_needed=lookups.needed if detection.supported else (),
        has_hosts=has_hosts(tenant),
        wants_card_macs=any(reported(node) for node in members),
        system_pods=system_pods_placed.condition(infra, tenant, spare),
        wants_tenant_topology=len(spare) == 1,
    )


def operand(infra: InfraCluster) -> Obj | None:
    """Return the live DaemonSet ovnkube-node if it is ours."""
    live = infra.live.get(daemon_set_ref(infra.namespace))
    return live if live is not None and is_ours(live, infra.owner) else None
