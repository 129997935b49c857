"""Computes what `add-tenant` checks and writes in each cluster."""

from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field, replace

from dpu_operator.commands.add_tenant import revocation, siblings
from dpu_operator.commands.add_tenant.admission import Admission, Consent, decide
from dpu_operator.commands.check.plan import new_tenant, prerequisites
from dpu_operator.commands.tenant_rbac import rbac_objects
from dpu_operator.commands.tenant_rbac.tenant_rbac import build_purpose
from dpu_operator.hosts.model import HostSide
from dpu_operator.hosts.plan.discovery import find_hosts
from dpu_operator.model.checks import CheckLine, CheckResult
from dpu_operator.model.clusters import InfraCluster, TenantCluster
from dpu_operator.model.fields import name_of, text_at
from dpu_operator.model.kinds import NAMESPACE, OVN_KUBE_CONFIG, ROLE_BINDING, Obj
from dpu_operator.model.objects import DPUS_ACCOUNT, OPERATOR_ACCOUNT
from dpu_operator.model.spec import ResourceSpec
from dpu_operator.observe.snapshot import OPERATOR, Installed
from dpu_operator.plan import cluster_identity
from dpu_operator.plan.field_owners import LEFT_OVER, STATED
from dpu_operator.plan.tenant import node_identity
from dpu_operator.plan.tenant.dpu_role import withdrawn_hosts
from dpu_operator.plan.tenant.topology import detect
from dpu_shared.errors import UserError

_NEEDED_FOR_A_NEW_TENANT = ("pool", "DPUs", "operator", "resource", "release")
_STATED_METADATA = ("name", "namespace", "labels", "annotations")
"""A file that `kubectl get` has written also has fields that must not be applied, such as the resourceVersion."""
_PRIVILEGED = {f"pod-security.kubernetes.io/{mode}": "privileged" for mode in ("enforce", "audit", "warn")}


@dataclass(frozen=True, slots=True)
class Clusters:
    """What was read from both clusters."""

    infra: InfraCluster
    installed: Installed
    tenant: TenantCluster
    resource: Obj | None = None
    """The OVNKubeConfig, if it exists already."""
    dpu_role: Obj | None = None
    """The ClusterRole of the DPUs' account in the tenant, if it exists already."""
    served_by_others: Mapping[str, str] = field(default_factory=dict)
    """Host → the other resource whose DPU serves it."""
    siblings: tuple[InfraCluster, ...] = ()
    """The tenant's other resources, each with its Secrets."""
    side: HostSide | None = None
    """What the tenant has for hosts. It is read only for --grant-consent."""

    @property
    def uses_identity(self) -> bool:
        return node_identity.find(self.tenant, detect(self.tenant)).webhook is not node_identity.Webhook.OFF

    @property
    def replaced_id(self) -> str:
        """The recorded ID of the tenant if this is a rebuilt one, otherwise ''."""
        recorded = cluster_identity.recorded_id(self.infra.config)
        return recorded if recorded != cluster_identity.tenant_id(self.tenant) else ""


@dataclass(frozen=True, slots=True)
class Setup:
    """The objects for both clusters, in the order in which they are applied."""

    admission: Admission
    """The tenant nodes that the DPUs may act for. Empty without node identity, where the account is not limited."""
    warnings: tuple[str, ...]
    node_identity: bool
    in_tenant: tuple[Obj, ...]
    in_infra: tuple[Obj, ...]
    """The namespace and the binding. The Secrets follow them, and then `resource`."""
    resource: Obj


def accounts(stated: Obj) -> dict[str, str]:
    """Return the tenant's account for each Secret of the resource.

    Raises:
        UserError: the resource names no namespace, or not two different Secrets.

    """
    spec = ResourceSpec.of(stated)
    if not text_at(stated, "metadata", "namespace"):
        raise UserError("The OVNKubeConfig has no metadata.namespace.", "Give each tenant a namespace of its own.")
    if spec.dpus_secret == spec.kube_config_file:
        raise UserError(
            "The operator and the DPUs get different accounts, but the OVNKubeConfig names only one Secret.",
            f"Add `nodeKubeConfigFile: {spec.kube_config_file}-dpus` to its spec.",
        )
    return {spec.kube_config_file: OPERATOR_ACCOUNT, spec.node_kube_config_file: DPUS_ACCOUNT}


def checks(clusters: Clusters) -> list[CheckLine]:
    """Return the results of the prerequisite checks, except those for objects that this command creates."""
    lines = prerequisites.infra_lines(clusters.infra, clusters.installed)
    lines += prerequisites.tenant_lines(clusters.infra, clusters.tenant)
    if clusters.side:
        lines.append(new_tenant.support_line(clusters.side))
    return [line for line in lines if line.name not in new_tenant.FIXED_BY_ADD_TENANT]


def blockers(clusters: Clusters) -> list[CheckLine]:
    """Return the failed checks that prevent any change. Most apply only to a new tenant, not to a token renewal."""
    needed = ("resource",) if clusters.resource else _NEEDED_FOR_A_NEW_TENANT
    missing = (line for line in checks(clusters) if line.result is CheckResult.MISSING)
    return [line for line in missing if line.name in (*needed, new_tenant.SUPPORT)]


def setup(stated: Obj, clusters: Clusters, consent: Consent, *, token_renewal: bool = True) -> Setup:
    """Return the objects to apply in both clusters. `stated` is the OVNKubeConfig from the file, without defaults."""
    infra = clusters.infra
    tenant = clusters.tenant
    detection = detect(clusters.tenant)
    uses_identity = clusters.uses_identity
    mapped, unmapped = find_hosts(infra, tenant)
    admission = Admission()
    if uses_identity:
        of_siblings = siblings.mapped_hosts(clusters.siblings, tenant).union(clusters.served_by_others)
        admission = decide(infra, tenant, clusters.dpu_role, consent, of_siblings=of_siblings)
    purpose = build_purpose(
        infra.config,
        detection.version,
        admission.hosts,
        node_identity=uses_identity,
        card_macs=bool(tenant.card_macs and unmapped),
        maintenance=_needs_maintenance(infra.config) or _needs_maintenance(clusters.resource),
        token_renewal=token_renewal,
    )
    if clusters.resource and ResourceSpec.of(clusters.resource).maintenance.taint_hosts:
        purpose = replace(purpose, taints=True)
    denied, denials = revocation.deny_renewals(clusters.dpu_role, consent.shut_out, purpose, infra.now)
    purpose = replace(purpose, shut_out=denied)
    if admission.withdrawn or withdrawn_hosts(clusters.dpu_role):
        purpose = replace(purpose, withdrawn=",".join(admission.withdrawn))
    resource = _object(OVN_KUBE_CONFIG.api_version, OVN_KUBE_CONFIG.kind, _stated_metadata(stated), spec=stated["spec"])
    if clusters.replaced_id:
        resource = cluster_identity.accepting(resource, cluster_identity.tenant_id(tenant))
    shared = (
        f"{name_of(host.dpu)} is mapped to {host.name}, which a DPU of {other} serves. Correct one of the mappings."
        for host in mapped
        if (other := clusters.served_by_others.get(host.name))
    )
    return Setup(
        admission=admission,
        warnings=(*admission.warnings, *shared, *denials),
        node_identity=uses_identity,
        in_tenant=tuple(rbac_objects.objects(purpose)),
        in_infra=tuple(_infra_objects(infra.namespace, clusters.installed)),
        resource=resource,
    )


def _stated_metadata(stated: Obj) -> Obj:
    """Leave out what only an exported resource has. The next run would remove it as a field that has left the file."""
    metadata = {key: value for key, value in stated["metadata"].items() if key in _STATED_METADATA}
    if annotations := metadata.get("annotations"):
        metadata["annotations"] = {key: value for key, value in annotations.items() if key not in (STATED, LEFT_OVER)}
    return metadata


def _needs_maintenance(config: Obj | None) -> bool:
    settings = ResourceSpec.of(config).maintenance
    return settings.drain_hosts or settings.recreate_pods


def _infra_objects(namespace: str, installed: Installed) -> Iterator[Obj]:
    if namespace in ("default", "kube-system", installed.namespace):
        raise UserError(
            f"Namespace {namespace} would admit privileged pods, and the operator could read all its Secrets.",
            "Give the tenant a namespace of its own in metadata.namespace.",
        )
    yield _object(NAMESPACE.api_version, NAMESPACE.kind, {"name": namespace, "labels": _PRIVILEGED})
    # A binding that already works may belong to the Helm release.
    if installed.may_not_read != ():
        name = f"{OPERATOR}-tenant"
        yield _object(
            ROLE_BINDING.api_version,
            ROLE_BINDING.kind,
            {"name": name, "namespace": namespace},
            roleRef={"apiGroup": ROLE_BINDING.group, "kind": "ClusterRole", "name": name},
            subjects=[{"kind": "ServiceAccount", "name": OPERATOR, "namespace": installed.namespace}],
        )


def _object(api_version: str, kind: str, metadata: Obj, **fields: object) -> Obj:
    return {"apiVersion": api_version, "kind": kind, "metadata": metadata, **fields}
