"""Secret `ovnkube-node-bootstrap`: what ovnkube on a DPU asks for its certificate with, where the tenant has node identity.

It is made from the pods' kubeconfig and is the same for all DPUs: the bootstrap kubeconfig has one cluster, one user
and one context, and a placeholder where the start script writes the DPU's tenant node. It holds nothing secret; token or
key are files beside it, which client-go reads again by itself, so that a renewed token restarts nothing. The start
script watches the others: the server, its CA, and the kubeconfig.
"""

import base64
import json
from typing import NamedTuple

from dpu_operator.kinds import SECRET, Obj
from dpu_operator.model.clusters import InfraCluster
from dpu_operator.model.fields import text_at
from dpu_operator.model.objects import Ref
from dpu_operator.model.planned import Problem
from dpu_operator.plan.objects import meta, stamp
from dpu_operator.reasons import Reason
from dpu_shared.errors import UserError
from dpu_shared.kubeconfig import current_context, read_document

BOOTSTRAP = "ovnkube-node-bootstrap"
MOUNT = "/tenant-bootstrap"
"""Where the containers of ovnkube see the Secret."""
PLACEHOLDER = "@TENANT_K8S_NODE@"
"""In the kubeconfig, once: the start script puts the tenant node's name there."""
GROUPS = ("system:nodes", "system:authenticated")
"""With the user `system:node:<node>` what the tenant's approver of certificates asks for (ovnkube's pkg/csrapprover)."""


class Parts(NamedTuple):
    """What a kubeconfig's current context says. Texts of the kubeconfig, PEM still in base64."""

    server: str
    ca: str
    token: str
    certificate: str
    key: str
    unusable: str
    """The name of a setting that ovnkube can't be told of; '' where there is none."""


def node_user(tenant_node: str) -> str:
    """The user that a kubelet of that node is."""
    return f"system:node:{tenant_node}"


def kubeconfig_name(infra: InfraCluster) -> str:
    """The Secret with the pods' kubeconfig."""
    return text_at(infra.spec, "nodeKubeConfigFile") or text_at(infra.spec, "kubeConfigFile")


def bootstrap_ref(namespace: str) -> Ref:
    """Where the Secret is."""
    return Ref(SECRET, namespace, BOOTSTRAP)


def bootstrap_secret(infra: InfraCluster) -> Obj | Problem:
    """The Secret, or why it can't be made. Nothing of the kubeconfig's content is in a Problem."""
    name = kubeconfig_name(infra)
    where = f"Secret {infra.namespace}/{name}"
    if infra.node_credential.problem:
        # Never parsed: what was refused may be there to do harm.
        credential = infra.node_credential
        return Problem(Reason.NODE_KUBECONFIG_UNUSABLE, credential.problem, credential.hint)
    secret = infra.live.get(Ref(SECRET, infra.namespace, name))
    parts = _parts(text_at(secret, "data", "config")) if secret is not None else None
    if parts is None:
        return Problem(
            Reason.NODE_KUBECONFIG_UNUSABLE,
            f"The kubeconfig in {where} can't be read, and the DPUs' bootstrap kubeconfig is made from it.",
            "Put the tenant's kubeconfig there, under the key `config`.",
        )
    if not parts.ca:
        return Problem(
            Reason.KUBECONFIG_UNSUITED,
            f"The kubeconfig in {where} has no certificate-authority-data, which the DPUs' ovnkube needs.",
            "Add it: `kubectl config set-cluster <name> --embed-certs --certificate-authority=<file with the server's CA>`.",
        )
    if parts.unusable:
        return Problem(
            Reason.KUBECONFIG_UNSUITED,
            f"The kubeconfig in {where} has {parts.unusable}, which ovnkube can't be told beside a certificate of its own.",
            "Give the DPUs, in spec.nodeKubeConfigFile, a kubeconfig without it that leads to the tenant's API server.",
        )
    made: Obj = {"apiVersion": "v1", "kind": "Secret", "metadata": meta(infra, BOOTSTRAP), "type": "Opaque"}
    return stamp(made | {"data": _data(parts)})


def _data(parts: Parts) -> dict[str, str]:
    identity = {"token": _encoded(parts.token)} if parts.token else {"tls.crt": parts.certificate, "tls.key": parts.key}
    config = json.dumps(kubeconfig(parts.server, by_token=bool(parts.token)), indent=1)
    return {"kubeconfig": _encoded(config), "server": _encoded(parts.server), "ca.crt": parts.ca, **identity}


def kubeconfig(server: str, *, by_token: bool) -> Obj:
    """The bootstrap kubeconfig, with the placeholder. It names files, and has nothing secret."""
    files = ("token",) if by_token else ("tls.crt", "tls.key")
    fields = ("tokenFile",) if by_token else ("client-certificate", "client-key")
    user: Obj = {field: f"{MOUNT}/{file}" for field, file in zip(fields, files, strict=True)}
    user |= {"as": node_user(PLACEHOLDER), "as-groups": list(GROUPS)}
    return {
        "apiVersion": "v1",
        "kind": "Config",
        "clusters": [{"name": "tenant", "cluster": {"server": server, "certificate-authority": f"{MOUNT}/ca.crt"}}],
        "users": [{"name": "bootstrap", "user": user}],
        "contexts": [{"name": "bootstrap", "context": {"cluster": "tenant", "user": "bootstrap"}}],
        "current-context": "bootstrap",
    }


def _parts(encoded: str) -> Parts | None:
    """The current context of a kubeconfig that was vetted before; None where it is none."""
    try:
        context = current_context(read_document(base64.b64decode(encoded, validate=True)))
        parts = Parts(
            server=text_at(context.cluster, "server").rstrip("/"),
            ca=_pem(text_at(context.cluster, "certificate-authority-data")),
            token=text_at(context.user, "token").strip(),
            certificate=_pem(text_at(context.user, "client-certificate-data")),
            key=_pem(text_at(context.user, "client-key-data")),
            unusable=next((name for name in ("proxy-url", "tls-server-name") if text_at(context.cluster, name)), ""),
        )
    except (ValueError, UserError):
        return None
    whole = parts.server and (parts.token or (parts.certificate and parts.key))
    return parts if whole and PLACEHOLDER not in parts.server else None


def _pem(data: str) -> str:
    """Base64 as the API server spells it, or the Secret would differ for ever."""
    return base64.b64encode(base64.b64decode("".join(data.split()), validate=True)).decode()


def _encoded(text: str) -> str:
    return base64.b64encode(text.encode()).decode()
