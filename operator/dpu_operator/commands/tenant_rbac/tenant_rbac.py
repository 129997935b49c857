"""The entry point of `dpu-operator tenant-rbac`: determine the tenant's release and nodes, and print the objects."""

import asyncio
from collections.abc import Collection
from pathlib import Path

from dpu_operator.commands.common.access import infra_access
from dpu_operator.commands.files.resource_file import load_config
from dpu_operator.commands.files.yaml_text import as_yaml
from dpu_operator.commands.tenant_rbac import rbac_objects
from dpu_operator.commands.tenant_rbac.options import RbacOptions
from dpu_operator.commands.tenant_rbac.rbac_objects import NodeRole, Purpose
from dpu_operator.kube.access import Access
from dpu_operator.kube.client import Cluster
from dpu_operator.kube.user_errors import user_errors
from dpu_operator.model.clusters import UNSEEN_TENANT, TenantKey
from dpu_operator.model.fields import name_of, text_at
from dpu_operator.model.kinds import Obj
from dpu_operator.model.objects import NODE_NAME, SRIOV_NAMESPACE, ref_of
from dpu_operator.model.prose import listed
from dpu_operator.model.spec import ResourceSpec
from dpu_operator.observe import snapshot
from dpu_operator.observe.once import find
from dpu_operator.observe.scope import REQUIRED
from dpu_operator.plan.compose import OPTIONAL_OBJECTS
from dpu_operator.plan.delivery import pool_state
from dpu_operator.plan.nodes.overrides import TENANT_NODE_VARIABLE, override_variables
from dpu_operator.plan.ovnkube.tenant_copies import required
from dpu_operator.plan.pool_mapping import map_pool
from dpu_operator.plan.tenant import node_identity as identity
from dpu_operator.plan.tenant.topology import SUPPORT, Topology, minor_of
from dpu_shared import console
from dpu_shared.errors import UserError

_POLICIES_SINCE = (4, 17)
"""The first release with ValidatingAdmissionPolicies (Kubernetes 1.30)."""


def main(options: RbacOptions) -> int:
    """Print the objects. Return 3 if the DPUs' account has no permissions because no tenant node is known."""
    config = load_config(Path(options.filename))
    nodes = set(options.node or ())
    for name in nodes:
        if not NODE_NAME.fullmatch(name):
            raise UserError(
                f"{name[:60]!r} is not a valid node name.", "Use a name from `kubectl get nodes` in the tenant."
            )
    claimed: set[str] = set()
    if options.infra_kubeconfig or options.infra_context:
        access = infra_access(options)
        config, confirmed, claimed = asyncio.run(_from_infra(access, config))
        nodes |= confirmed
    release = options.release or text_at(config, "status", "tenantVersion")
    purpose = build_purpose(
        config,
        release,
        nodes,
        node_identity=options.node_identity == "on",
        card_macs=options.card_macs,
        maintenance=options.maintenance,
        token_renewal=options.renewal == "on",
    )
    objects = rbac_objects.objects(purpose)
    if options.output == "json":
        console.show_json({"apiVersion": "v1", "kind": "List", "items": objects})
    else:
        console.show_document("".join(map(as_yaml, objects)))
    if purpose.node_role is None and (unconfirmed := sorted(claimed - nodes)):
        console.warn(
            f"DPUs are also mapped to {listed(unconfirmed, len(unconfirmed))}, but a DPU can make that claim itself. "
            "Add --node for each that is a DPU's host. Never name a control plane node."
        )
    if purpose.node_role is None and not nodes:
        console.warn(
            "No tenant node is known, so the account for the DPUs has no permissions yet. Name the DPUs' hosts with "
            "--node.",
        )
        return 3
    return 0


def build_purpose(
    config: Obj,
    release: str,
    nodes: Collection[str],
    *,
    node_identity: bool = True,
    card_macs: bool = False,
    maintenance: bool = False,
    token_renewal: bool = True,
) -> Purpose:
    """Return the inputs for the accounts' roles in a tenant of this OpenShift release, by default a current one.

    Raises:
        UserError: the release can't be read.

    """
    minor = minor_of(release) if release else None
    if release and minor is None:
        raise UserError(
            f"The release of the tenant can't be read ({release[:60]!r}).", "Write it as 4.20 or 4.20.3 with --release."
        )
    if minor is not None and minor < SUPPORT[0].first:
        raise UserError(
            f"No DPU can join a tenant of release {release}.", "Write the whole release with --release, such as 4.20."
        )
    if minor is not None and minor < identity.FIRST_RELEASE:
        topology = Topology.CENTRAL
        role = NodeRole.WHOLE
    else:
        topology = Topology.SINGLE_ZONE if minor == identity.FIRST_RELEASE else Topology.INTERCONNECT
        role = NodeRole.LIMITED
    return Purpose(
        keys=watched(topology),
        tenant_namespace=ResourceSpec.of(config).tenant_namespace,
        node_role=None if node_identity and role is NodeRole.LIMITED else role,
        nodes=sorted(nodes),
        sriov_namespace=SRIOV_NAMESPACE if card_macs else "",
        maintenance=maintenance,
        taints=ResourceSpec.of(config).maintenance.taint_hosts,
        has_policies=minor is None or minor >= _POLICIES_SINCE,
        token_renewal=token_renewal,
    )


def watched(topology: Topology) -> tuple[TenantKey, ...]:
    """Return every object that the operator may watch in a tenant of this topology, including after upgrades."""
    keys = (*REQUIRED, *required(topology), *OPTIONAL_OBJECTS[topology], TenantKey.INFRASTRUCTURE)
    if topology is not Topology.INTERCONNECT:
        proof = (TenantKey.MASTER_DAEMON_SET, TenantKey.DB_SERVICE)
        keys += (*proof, *(key for each in Topology for key in OPTIONAL_OBJECTS[each]))
    return tuple(dict.fromkeys(keys))


async def _from_infra(access: Access, config: Obj) -> tuple[Obj, set[str], set[str]]:
    """Return the resource with its live status, the confirmed hosts, and all hosts that its DPUs are mapped to.

    A host is confirmed if the tenant has handed it over, or if ConfigMap env-overrides names it. No DPU can do either.

    Raises:
        UserError: the cluster is unreachable or rejects a request.

    """
    with user_errors(access, "read nodes, machineconfigpools and the resource's namespace"):
        async with Cluster(access) as cluster:
            live = await find(cluster, ref_of(config))
            infra = await snapshot.infra_for_mapping(cluster, config)
    if live and "status" in live:
        config = {**config, "status": live["status"]}
    mapping = map_pool(infra, UNSEEN_TENANT)
    members = pool_state.members(infra.pool.object, infra.nodes)
    named = {override_variables(infra.env_overrides.object, name_of(dpu)).get(TENANT_NODE_VARIABLE) for dpu in members}
    served = {assignment.tenant_node for assignment in mapping.current.values()}
    claimed = set(mapping.tenant_nodes.values())
    return config, served | (claimed & named), claimed
