"""All objects that should exist in the resource's namespace, in the order in which they are applied."""

from dataclasses import dataclass, field

from dpu_operator.model.clusters import Evaluated, InfraCluster, TenantCluster, TenantKey, Visibility
from dpu_operator.model.fields import dig, map_at, name_of, text_at
from dpu_operator.model.kinds import CONFIG_MAP, ROLE_BINDING, SERVICE_ACCOUNT, Obj
from dpu_operator.model.objects import Ref
from dpu_operator.model.planned import Problem
from dpu_operator.model.reasons import Reason
from dpu_operator.plan.nodes.host_label import dpu_host_label
from dpu_operator.plan.nodes.labels import mislabelled, unlabelled
from dpu_operator.plan.nodes.mapping import NodeMapping
from dpu_operator.plan.nodes.variables import TenantNetwork, gateway_mode, node_env, node_env_ref
from dpu_operator.plan.objects import content_hash
from dpu_operator.plan.ovnkube.bootstrap_kubeconfig import (
    TENANT_ID_FILE,
    bootstrap_ref,
    bootstrap_secret,
    current_ref,
    startup_files,
    uses_certificates,
)
from dpu_operator.plan.ovnkube.daemonset import DPU_CONF, daemon_set, db_addresses, dpu_conf_map
from dpu_operator.plan.ovnkube.image import ImageChoice, daemon_set_ref
from dpu_operator.plan.ovnkube.script_map import scripts_map, scripts_name
from dpu_operator.plan.ovnkube.service_account import (
    ROLE_BINDING_NAME,
    SERVICE_ACCOUNT_NAME,
    role_binding,
    service_account,
)
from dpu_operator.plan.ovnkube.settings import DpuSettings, dpu_conf
from dpu_operator.plan.ovnkube.tenant_copies import copy_objects, copy_ref, kept_copies
from dpu_operator.plan.tenant.node_identity import Identity, IdentityMethod
from dpu_operator.plan.tenant.node_identity import find as find_identity
from dpu_operator.plan.tenant.start_script import ovnkube_env, tenant_flags
from dpu_operator.plan.tenant.topology import Detection, Topology
from dpu_shared.errors import UserError


@dataclass(frozen=True, slots=True)
class Desired:
    """The objects that should exist in the resource's namespace.

    `objects` are in the order in which they are applied, with the DaemonSet last. `keep` are objects whose correct
    content is currently unknown, so they must be left unchanged. `problems` explain why something is kept, missing or
    unused. `omitted` are tenant settings that do not apply to a DPU, which is not a problem. `identity` is how ovnkube
    on the DPUs authenticates. `notes` are informational messages.
    """

    objects: tuple[Obj, ...] = ()
    problems: tuple[Problem, ...] = ()
    keep: frozenset[Ref] = frozenset()
    omitted: tuple[str, ...] = ()
    identity: Identity = field(default_factory=Identity)
    notes: tuple[str, ...] = ()
    node_remarks: tuple[str, ...] = ()
    """Informational messages about the variables of individual DPUs."""


@dataclass(slots=True)
class _Draft:
    """The fields of `Desired` while they are collected."""

    objects: list[Obj]
    problems: list[Problem]
    keep: set[Ref]
    omitted: tuple[str, ...] = ()
    notes: tuple[str, ...] = ()
    node_remarks: tuple[str, ...] = ()

    def leave_unchanged(self, ref: Ref, why: Problem | None = None) -> None:
        """Keep the live object. One problem can hold back several objects, but is reported once."""
        self.keep.add(ref)
        if why and why not in self.problems:
            self.problems.append(why)


def possible_objects(namespace: str) -> frozenset[Ref]:
    """Return every object that the operator may own in the namespace, in any topology."""
    copied = (TenantKey.OVNKUBE_CONFIG, TenantKey.ROOT_CA, TenantKey.OVN_CA, TenantKey.OVN_CERT)
    return frozenset(copy_ref(key, namespace) for key in copied) | {
        Ref(SERVICE_ACCOUNT, namespace, SERVICE_ACCOUNT_NAME),
        Ref(ROLE_BINDING, namespace, ROLE_BINDING_NAME),
        Ref(CONFIG_MAP, namespace, DPU_CONF),
        Ref(CONFIG_MAP, namespace, scripts_name()),
        node_env_ref(namespace),
        bootstrap_ref(namespace),
        daemon_set_ref(namespace),
    }


def desired_objects(  # noqa: PLR0917 - the results of the other planning modules
    infra: InfraCluster,
    tenant: TenantCluster,
    detection: Detection,
    mapping: NodeMapping,
    members: Evaluated[Obj],
    image: ImageChoice,
    *,
    at_once: int = 1,
    tenant_id: str = "",
) -> Desired:
    """Return the objects that should exist for a tenant.

    Args:
        infra: the infra cluster.
        tenant: the tenant cluster.
        detection: what the tenant runs; while it is unknown or unsupported, everything stays as it is.
        mapping: the tenant node of each DPU.
        members: the pool's Nodes.
        image: the image to run.
        at_once: how many DPUs a rollout may update at the same time.
        tenant_id: the tenant's ID, if it is known.

    """
    if detection.topology is None or detection.problem:
        return Desired(
            keep=possible_objects(infra.namespace),
            problems=(detection.problem,) if detection.problem else (),
        )
    topology = detection.topology
    copies, problems = copy_objects(infra, tenant, topology)
    draft = _Draft(
        objects=[service_account(infra), role_binding(infra), *copies],
        problems=problems,
        keep=set(kept_copies(infra.namespace, tenant, topology)),
    )

    # If the old image keeps running because there is no new one, it needs the settings of its own release.
    running_release = image.version if image.source == "running" else ""
    settings = _settings(infra, tenant, running_release or detection.version, topology)
    conf = _add_settings(draft, infra, settings)
    draft.objects.append(scripts_map(infra))

    host_label = text_at(dpu_host_label(tenant), "key")
    network = TenantNetwork(topology, gateway_mode(conf), tenant.nodes, host_label)
    _add_variables(draft, infra, mapping, network)

    identity = find_identity(tenant, detection)
    bootstrap = _bootstrap(infra, identity, tenant_id)
    if isinstance(bootstrap, Problem):
        draft.leave_unchanged(current_ref(infra), bootstrap)
        draft.leave_unchanged(daemon_set_ref(infra.namespace))
    else:
        draft.objects.append(bootstrap)
        # The DaemonSet comes last, because its pods mount the other objects and carry their hashes.
        operand = _operand(
            infra,
            tenant,
            topology=topology,
            settings=settings,
            image=image,
            objects=draft.objects,
            method=identity.method,
            at_once=at_once,
        )
        if isinstance(operand, Problem):
            draft.leave_unchanged(daemon_set_ref(infra.namespace), operand)
        else:
            draft.objects.append(operand)

    draft.problems += [*mislabelled(infra.pool.object, infra.nodes), *unlabelled(members)]
    if detection.note:
        draft.notes += (detection.note,)
    return Desired(
        objects=tuple(draft.objects),
        problems=tuple(draft.problems),
        keep=frozenset(draft.keep),
        omitted=draft.omitted,
        identity=identity,
        notes=draft.notes,
        node_remarks=draft.node_remarks,
    )


def _add_settings(draft: _Draft, infra: InfraCluster, settings: DpuSettings | Problem | None) -> str:
    """Add the DPUs' ovnkube.conf, or keep the live one. Return the text that the pods will have."""
    if isinstance(settings, DpuSettings):
        draft.objects.append(dpu_conf_map(infra, settings))
        draft.omitted = settings.omitted
        draft.notes = settings.notes
        return settings.conf
    ref = Ref(CONFIG_MAP, infra.namespace, DPU_CONF)
    draft.leave_unchanged(ref, settings)
    return text_at(infra.live.get(ref), "data", "ovnkube.conf")


def _add_variables(draft: _Draft, infra: InfraCluster, mapping: NodeMapping, network: TenantNetwork) -> None:
    if mapping.unknown or mapping.bindings.problem:
        draft.leave_unchanged(node_env_ref(infra.namespace))  # the condition NodesMapped has the reason
        return
    variables = node_env(infra, mapping, network, binds=uses_certificates(infra))
    draft.objects.append(variables.config_map)
    draft.problems += variables.problems
    draft.node_remarks = tuple(variables.remarks)


def _bootstrap(infra: InfraCluster, identity: Identity, tenant_id: str) -> Obj | Problem:
    """Return the Secret with the DPUs' kubeconfig, or why it can't be written now."""
    if identity.problem:
        return identity.problem
    node_identity = identity.method is IdentityMethod.BOOTSTRAP
    secret = bootstrap_secret(infra, node_identity=node_identity, tenant_id=tenant_id)
    if isinstance(secret, Problem):
        return secret
    if infra.node_credential_unverified:
        return _unless_changed(infra, secret)
    return secret


def _unless_changed(infra: InfraCluster, bootstrap: Obj) -> Obj | Problem:
    """Return the Secret if the DPUs have it already. Another one must wait until its cluster is known."""
    delivered = map_at(infra.live.get(current_ref(infra)), "data")
    ignored = {TENANT_ID_FILE: ""}  # it does not come from the DPUs' kubeconfig
    if bootstrap["data"] | ignored == delivered | ignored:
        return bootstrap
    return Problem(
        Reason.TENANT_NOT_READ,
        f"The DPUs get the kubeconfig in Secret {infra.spec.dpus_secret} when it has been compared with the tenant.",
        "Wait for the tenant's API server to respond.",
    )


def _settings(
    infra: InfraCluster, tenant: TenantCluster, release: str, topology: Topology
) -> DpuSettings | Problem | None:
    """Derive the settings. Return None if the tenant's ovnkube.conf is missing, which `copy_objects` reports."""
    text = dig(tenant.object(TenantKey.OVNKUBE_CONFIG), "data", "ovnkube.conf")
    if not isinstance(text, str):
        return None
    annotations = map_at(tenant.object(TenantKey.NODE_DAEMON_SET), "metadata", "annotations")
    try:
        return dpu_conf(
            text,
            topology=topology,
            version=release,
            operator_network=tenant.object(TenantKey.OPERATOR_NETWORK),
            daemonset_annotations=annotations,
            bridge=infra.spec.host_config.bridge,
            node_env=ovnkube_env(
                tenant.object(TenantKey.DPU_HOST_DAEMON_SET) or tenant.object(TenantKey.NODE_DAEMON_SET)
            ),
            script=tenant_flags(tenant),
        )
    except UserError as error:
        return Problem(Reason.TENANT_SETTINGS_MALFORMED, error.message, error.hint)


def _operand(
    infra: InfraCluster,
    tenant: TenantCluster,
    *,
    topology: Topology,
    settings: DpuSettings | Problem | None,
    image: ImageChoice,
    objects: list[Obj],
    method: IdentityMethod,
    at_once: int,
) -> Obj | Problem:
    """Return the DaemonSet, or a problem if anything that its pods mount or need is unknown."""
    made = {(obj["kind"], name_of(obj)): obj for obj in objects}
    inputs = _inputs(topology)
    mounted = (*inputs.values(), *(() if topology is Topology.INTERCONNECT else (("Secret", "ovn-cert"),)))
    absent = [name for kind, name in mounted if (kind, name) not in made]
    if isinstance(settings, Problem):
        return settings
    if settings is None or absent:
        return Problem(
            Reason.TENANT_OBJECTS_INCOMPLETE,
            f"DaemonSet ovnkube-node is left as it is, because {', '.join(absent)} can't be written now.",
            "See the condition TenantObjectsSynced.",
        )
    if image.image is None:
        return Problem(Reason.NO_IMAGE, image.what, image.hint)
    selector = dig(infra.pool.object, "spec", "nodeSelector")
    if not isinstance(selector, dict):
        return Problem(
            Reason.POOL_NOT_USABLE,
            "The pool's nodeSelector is not known, so ovnkube-node can't be placed.",
            "Check that the MachineConfigPool of spec.poolName exists and has a spec.nodeSelector.",
        )
    addresses: tuple[str, ...] = ()
    if topology is not Topology.INTERCONNECT:
        addresses = db_addresses(tenant)
        if tenant.nodes_visibility is not Visibility.PRESENT or not addresses:
            return Problem(
                Reason.NO_DATABASE_ADDRESSES,
                "The addresses of the tenant's OVN databases are not known, since none of its masters can be read.",
                "Apply the output of `dpu-operator tenant-rbac` to the tenant, or grant the kubeconfig's account "
                "list and watch on nodes.",
            )
    hashes = {key: content_hash(made[place].get("data")) for key, place in inputs.items()}
    secret = made["Secret", current_ref(infra).name]
    hashes["kubeconfig"] = content_hash(startup_files(secret, node_identity=method is IdentityMethod.BOOTSTRAP))
    try:
        return daemon_set(
            infra,
            topology=topology,
            image=image,
            pool_selector=selector,
            settings=settings,
            hashes=hashes,
            db_addresses=addresses,
            method=method,
            max_unavailable=at_once,
        )
    except UserError as error:
        return Problem(Reason.POOL_NOT_USABLE, error.message, error.hint)


def _inputs(topology: Topology) -> dict[str, tuple[str, str]]:
    """Return the objects that must roll the pods when they change.

    This excludes `ovn-cert`, which OVN reloads when it is renewed every few months (or every two hours, with
    ShortCertRotation). It also excludes the DPUs' variables, which the start scripts watch, and the bootstrap Secret,
    of which only some files count.
    """
    inputs = {
        "conf": ("ConfigMap", DPU_CONF),
        "scripts": ("ConfigMap", scripts_name()),
        "tenant-ca": ("ConfigMap", "tenant-cluster-ca.crt"),
    }
    if topology is not Topology.INTERCONNECT:
        inputs["ovn-ca"] = ("ConfigMap", "ovn-ca")
    return inputs
