"""Renders Secret `ovnkube-node-bootstrap`, with which ovnkube authenticates to the tenant.

It is derived from the DPUs' kubeconfig and is the same for all DPUs. It has two kubeconfigs, so that running pods keep
theirs while the tenant switches node identity on or off:

- `kubeconfig` requests a certificate under node identity. The start script replaces its placeholder with the DPU's
  tenant node.
- `config` is used directly without node identity.

The token is in a separate file, which client-go reloads, so renewing it restarts nothing. ovnkube reads the others only
at its start, so a change of them rolls the pods. The Secret keeps its name then, so that a DPU which is already cut off
need not wait for the rollout (scripts/tenant-access.sh).

If the DPUs get certificates, the Secret has no credential, and the kubeconfig `anonymous` in place of `config`. That
change restarts nothing either.
"""

import base64
import json
import re
from typing import NamedTuple

from dpu_operator.model.clusters import InfraCluster
from dpu_operator.model.fields import map_at, text_at
from dpu_operator.model.kinds import SECRET, Obj
from dpu_operator.model.objects import CREDENTIAL_ANNOTATION, GENERATION_ANNOTATION, Ref
from dpu_operator.model.planned import Problem
from dpu_operator.model.reasons import Reason
from dpu_operator.plan.objects import meta, stamp
from dpu_shared.errors import UserError
from dpu_shared.kubeconfig import current_context, read_document

BOOTSTRAP = "ovnkube-node-bootstrap"
MOUNT = "/tenant-bootstrap"
"""The Secret's mount path in the ovnkube containers with node identity."""
DIRECT_MOUNT = "/tenant-kubeconfig"
"""Its mount path without node identity."""
PLACEHOLDER = "@TENANT_K8S_NODE@"
"""Occurs once in the kubeconfig. The start script replaces it with the tenant node's name."""
GROUPS = ("system:nodes", "system:authenticated")
"""The groups that the tenant's CSR approver requires of user `system:node:<node>` (ovnkube's pkg/csrapprover)."""

# The values of CREDENTIAL_ANNOTATION.
CERTIFICATE = "certificate"
TOKEN = "token"  # noqa: S105 - the name of a kind of credential

TENANT_ID_FILE = "tenant-id"
"""Lets a DPU recognize a certificate of another tenant. It is absent if the ID is unknown."""
_ANONYMOUS = "anonymous"
_IDENTITY_FILES = ("kubeconfig", "server", "ca.crt")
_NAME = re.compile(rf"{BOOTSTRAP}(?:-([1-9][0-9]{{0,17}}))?")


class Parts(NamedTuple):
    """The fields of a kubeconfig's current context. PEM data is still base64-encoded."""

    server: str
    ca: str
    token: str
    certificate: str
    key: str
    options: dict[str, str]
    """The cluster's settings that ovnkube does not support together with a node certificate."""


def node_user(tenant_node: str) -> str:
    """Return the user name of a node's kubelet."""
    return f"system:node:{tenant_node}"


def bootstrap_ref(namespace: str, generation: int = 0) -> Ref:
    return Ref(SECRET, namespace, f"{BOOTSTRAP}-{generation}" if generation else BOOTSTRAP)


def existing_refs(infra: InfraCluster) -> frozenset[Ref]:
    """Return the Secrets of all generations. The earlier ones have revoked tokens, and old pods still mount them."""
    return frozenset(ref for ref in infra.live if ref.kind == SECRET and _NAME.fullmatch(ref.name))


def current_generation(infra: InfraCluster) -> int:
    """Return the number in the Secret's name. It never falls, even if the annotation is lost.

    A watch is authorized only at its start (k8s.io/apiserver, pkg/endpoints/handlers/get.go), so a DPU that was shut
    out can still receive whatever is written under an earlier name.
    """
    names = (f"{BOOTSTRAP}-{_annotation(infra, GENERATION_ANNOTATION)}", *(ref.name for ref in existing_refs(infra)))
    return max((int(found[1] or 0) for name in names if (found := _NAME.fullmatch(name))), default=0)


def current_ref(infra: InfraCluster) -> Ref:
    return bootstrap_ref(infra.namespace, current_generation(infra))


def uses_certificates(infra: InfraCluster) -> bool:
    """Return whether the token is withheld from the DPUs. Neither a lost annotation nor a typo releases it."""
    if chosen := _annotation(infra, CREDENTIAL_ANNOTATION):
        return chosen != TOKEN
    return _ANONYMOUS in map_at(infra.live.get(current_ref(infra)), "data")


def has_returned_to_token(infra: InfraCluster) -> bool:
    """Return whether the DPUs get the token, but pods from before that choice may still mount a Secret without it."""
    if uses_certificates(infra):
        return False
    return any(_ANONYMOUS in map_at(infra.live[ref], "data") for ref in existing_refs(infra))


def _annotation(infra: InfraCluster, key: str) -> str:
    return text_at(infra.live.get(Ref(SECRET, infra.namespace, infra.spec.dpus_secret)), "metadata", "annotations", key)


def bootstrap_secret(infra: InfraCluster, *, node_identity: bool = True, tenant_id: str = "") -> Obj | Problem:
    """Return the Secret, or the problem that prevents it. A problem never quotes the kubeconfig's content."""
    name = infra.spec.dpus_secret
    where = f"Secret {infra.namespace}/{name}"
    if infra.node_credential.problem:
        # Never parse a kubeconfig that was rejected: it may be malicious.
        credential = infra.node_credential
        return Problem(Reason.NODE_KUBECONFIG_UNUSABLE, credential.problem, credential.hint)
    secret = infra.live.get(Ref(SECRET, infra.namespace, name))
    parts = _parts(text_at(secret, "data", "config")) if secret is not None else None
    if parts is None:
        return Problem(
            Reason.NODE_KUBECONFIG_UNUSABLE,
            f"The kubeconfig in {where} can't be read, and that of the DPUs' pods is derived from it.",
            "Put the tenant's kubeconfig there, under the key `config`.",
        )
    if node_identity and not parts.ca:
        return Problem(
            Reason.KUBECONFIG_UNSUITED,
            f"The kubeconfig in {where} has no certificate-authority-data, which the DPUs' ovnkube needs.",
            "Add it: `kubectl config set-cluster <name> --embed-certs --certificate-authority=<file with the "
            "server's CA>`.",
        )
    if node_identity and parts.options:
        return Problem(
            Reason.KUBECONFIG_UNSUITED,
            f"The kubeconfig in {where} has {min(parts.options)}, which ovnkube does not support together with a "
            "node certificate.",
            "Set spec.nodeKubeConfigFile to a kubeconfig that reaches the tenant's API server without it.",
        )
    if uses_certificates(infra) and not node_identity:
        return Problem(
            Reason.KUBECONFIG_UNSUITED,
            f"The token in {where} is withheld from the DPUs, but the tenant has no node identity to give them "
            "certificates.",
            "Turn node identity on again, or run `dpu-operator add-tenant` to give them the token.",
        )
    metadata = meta(infra, current_ref(infra).name)
    data = _public_data(parts) if uses_certificates(infra) else _data(parts)
    if tenant_id:
        data[TENANT_ID_FILE] = _encoded(tenant_id)
    return stamp({"apiVersion": "v1", "kind": "Secret", "metadata": metadata, "type": "Opaque", "data": data})


def startup_files(secret: Obj, *, node_identity: bool) -> dict[str, str]:
    """Return the Secret's files that ovnkube reads only at its start."""
    names = _IDENTITY_FILES if node_identity else ("config",)
    return {name: secret["data"][name] for name in names}


def _public_data(parts: Parts) -> dict[str, str]:
    public = {key: value for key, value in _data(parts).items() if key in _IDENTITY_FILES}
    # ovnkube renews its certificate only if it has a bootstrap kubeconfig.
    anonymous = _document(_ANONYMOUS, {"server": parts.server, "certificate-authority": f"{MOUNT}/ca.crt"}, {})
    return public | {_ANONYMOUS: _encoded(json.dumps(anonymous, indent=1))}


def _data(parts: Parts) -> dict[str, str]:
    identity = {"token": _encoded(parts.token)} if parts.token else {"tls.crt": parts.certificate, "tls.key": parts.key}
    data = {"config": _encoded(json.dumps(_direct_kubeconfig(parts), indent=1)), **identity}
    if not parts.ca or parts.options:
        return data
    config = json.dumps(kubeconfig(parts.server, by_token=bool(parts.token)), indent=1)
    return {"kubeconfig": _encoded(config), "server": _encoded(parts.server), "ca.crt": parts.ca, **data}


def _direct_kubeconfig(parts: Parts) -> Obj:
    authority = {"certificate-authority-data": parts.ca} if parts.ca else {}
    pair = {"client-certificate-data": parts.certificate, "client-key-data": parts.key}
    user = {"tokenFile": f"{DIRECT_MOUNT}/token"} if parts.token else pair
    return _document("dpus", {"server": parts.server, **authority, **parts.options}, user)


def kubeconfig(server: str, *, by_token: bool) -> Obj:
    """Return the bootstrap kubeconfig, with the placeholder. It refers to credential files and contains no secrets."""
    files = ("token",) if by_token else ("tls.crt", "tls.key")
    fields = ("tokenFile",) if by_token else ("client-certificate", "client-key")
    user: Obj = {field: f"{MOUNT}/{file}" for field, file in zip(fields, files, strict=True)}
    user |= {"as": node_user(PLACEHOLDER), "as-groups": list(GROUPS)}
    return _document("bootstrap", {"server": server, "certificate-authority": f"{MOUNT}/ca.crt"}, user)


def _document(name: str, cluster: Obj, user: Obj) -> Obj:
    return {
        "apiVersion": "v1",
        "kind": "Config",
        "clusters": [{"name": "tenant", "cluster": cluster}],
        "users": [{"name": name, "user": user}],
        "contexts": [{"name": name, "context": {"cluster": "tenant", "user": name}}],
        "current-context": name,
    }


def _parts(encoded: str) -> Parts | None:
    """Parse the current context of an already vetted kubeconfig. Return None if it is invalid or incomplete."""
    try:
        context = current_context(read_document(base64.b64decode(encoded, validate=True)))
        parts = Parts(
            server=text_at(context.cluster, "server").rstrip("/"),
            ca=_pem(text_at(context.cluster, "certificate-authority-data")),
            token=text_at(context.user, "token").strip(),
            certificate=_pem(text_at(context.user, "client-certificate-data")),
            key=_pem(text_at(context.user, "client-key-data")),
            options={key: text for key in ("proxy-url", "tls-server-name") if (text := text_at(context.cluster, key))},
        )
    except (ValueError, UserError):
        return None
    whole = parts.server and (parts.token or (parts.certificate and parts.key))
    return parts if whole and PLACEHOLDER not in parts.server else None


def _pem(data: str) -> str:
    """Normalize base64 as the API server does. Otherwise the Secret would always appear out of date."""
    return base64.b64encode(base64.b64decode("".join(data.split()), validate=True)).decode()


def _encoded(text: str) -> str:
    return base64.b64encode(text.encode()).decode()
