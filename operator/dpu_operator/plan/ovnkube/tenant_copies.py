"""The tenant objects that the DPUs need, copied byte for byte.

The Secret `ovn-ca` is never among them: it holds the key of the CA that signs every OVN certificate of the tenant.
"""

from dpu_operator.model.clusters import InfraCluster, TenantCluster, TenantKey, Visibility
from dpu_operator.model.fields import map_at, text_at
from dpu_operator.model.kinds import SECRET, Obj
from dpu_operator.model.objects import Ref
from dpu_operator.model.planned import Problem
from dpu_operator.model.reasons import Reason
from dpu_operator.plan.objects import owner_meta, stamp
from dpu_operator.plan.tenant.topology import Topology, visibility_problem

SOURCE_ANNOTATION = "dpu.openshift.io/copied-from"
"""On a copy: `<namespace>/<name>` of the tenant object."""

_ALWAYS = (TenantKey.OVNKUBE_CONFIG, TenantKey.ROOT_CA)
_DATABASE_CLIENTS = (TenantKey.OVN_CA, TenantKey.OVN_CERT)
"""The CA and client certificate with which ovnkube-node connects to the central databases on the masters."""

REQUIRED = {
    Topology.CENTRAL: _ALWAYS + _DATABASE_CLIENTS,
    Topology.SINGLE_ZONE: _ALWAYS + _DATABASE_CLIENTS,
    Topology.INTERCONNECT: _ALWAYS,
}

COPIED = _ALWAYS + _DATABASE_CLIENTS
"""Every tenant object that is copied in any topology."""

_COPY_NAMES = {TenantKey.ROOT_CA: "tenant-cluster-ca.crt"}
"""Every namespace already has its own cluster's kube-root-ca.crt, so the tenant's copy needs another name."""


def required(topology: Topology) -> tuple[TenantKey, ...]:
    """Return the tenant objects that must be copied for this topology."""
    return REQUIRED[topology]


def copy_ref(key: TenantKey, namespace: str) -> Ref:
    return Ref(key.kind, namespace, _COPY_NAMES.get(key, key.object_name))


def copy_one(key: TenantKey, tenant_obj: Obj, namespace: str, owner_meta: Obj) -> Obj:
    """Return the copy of one tenant object. It can be applied without a full plan if only that object has changed.

    Args:
        key: which object it is.
        tenant_obj: as the tenant's API server has it; it must have been validated.
        namespace: the namespace of the OVNKubeConfig.
        owner_meta: the labels, annotations and owner reference that mark the copy as that resource's.

    """
    source = f"{text_at(tenant_obj, 'metadata', 'namespace')}/{key.object_name}"
    copy: Obj = {
        "apiVersion": key.kind.api_version,
        "kind": key.kind.kind,
        "metadata": {
            **owner_meta,
            "name": _COPY_NAMES.get(key, key.object_name),
            "namespace": namespace,
            "annotations": {**owner_meta.get("annotations", {}), SOURCE_ANNOTATION: source},
        },
    }
    # Omit empty maps: the API server drops them, so the copy would always appear out of date.
    copy |= {field: tenant_obj[field] for field in ("data", "binaryData") if tenant_obj.get(field)}
    if key.kind == SECRET:
        copy["type"] = tenant_obj.get("type") or "Opaque"
    return stamp(copy)


def malformed(key: TenantKey, tenant_obj: Obj) -> str:
    """Return a phrase that describes what is wrong with a tenant object, or '' if it can be copied."""
    for field in ("data", "binaryData"):
        content = tenant_obj.get(field)
        if content is None:
            continue
        if not isinstance(content, dict) or not all(
            isinstance(k, str) and isinstance(v, str) for k, v in content.items()
        ):
            return f"its {field} is not a map of strings"
    absent = [name for name in _EXPECTED.get(key, ()) if name not in map_at(tenant_obj, "data")]
    return f"it has no {absent[0]}" if absent else ""


_EXPECTED = {
    TenantKey.OVNKUBE_CONFIG: ("ovnkube.conf",),
    TenantKey.ROOT_CA: ("ca.crt",),
    TenantKey.OVN_CA: ("ca-bundle.crt",),
    TenantKey.OVN_CERT: ("tls.crt", "tls.key"),
}
"""The keys that the pods on the DPUs read."""


def copy_problem(key: TenantKey, tenant: TenantCluster) -> Problem | None:
    """Return why this tenant object cannot be copied, or None if it can."""
    seen = tenant.seen(key)
    problem = visibility_problem(key, seen.visibility)
    if problem is not None:
        return problem
    what = f"{key.kind.kind} {key.object_name}"
    if seen.visibility is Visibility.ABSENT or seen.object is None:
        return Problem(
            Reason.TENANT_OBJECT_MISSING,
            f"{what} does not exist in the tenant, and the DPUs need it.",
            "Let the tenant's network operator create it again, or check spec.tenantNamespace.",
        )
    wrong = malformed(key, seen.object)
    if wrong:
        return Problem(
            Reason.TENANT_OBJECT_MALFORMED,
            f"{what} of the tenant can't be used: {wrong}.",
            "Let the tenant's network operator recreate it.",
        )
    return None


def copy_objects(infra: InfraCluster, tenant: TenantCluster, topology: Topology) -> tuple[list[Obj], list[Problem]]:
    """Return the copies that should exist, and a problem for each object that cannot be copied."""
    marks = owner_meta(infra.config)
    copies: list[Obj] = []
    problems: list[Problem] = []
    for key in required(topology):
        problem = copy_problem(key, tenant)
        source = tenant.object(key)
        if problem is not None:
            problems.append(problem)
        elif source is not None:
            copies.append(copy_one(key, source, infra.namespace, marks))
    return copies, problems


def kept_copies(namespace: str, tenant: TenantCluster, topology: Topology) -> frozenset[Ref]:
    """Return the copies to leave unchanged because their original is unreadable or invalid.

    A copy is obsolete only if a complete, successful list shows that the original is gone.
    """
    return frozenset(
        copy_ref(key, namespace)
        for key in required(topology)
        if tenant.seen(key).visibility is not Visibility.ABSENT and copy_problem(key, tenant) is not None
    )
