"""Decides which DPUs get a certificate from the operator, and what the tenant is to sign.

The operator submits a DPU's request as the kubelet of its host. The tenant approves other subjects from a kubelet too,
such as that of Multus, so the request must be exactly what ovnkube itself would send (ovn-kubernetes,
pkg/csrapprover/approver.go).
"""

import base64
import datetime as dt
import warnings
from collections.abc import Iterator

from cryptography import x509
from cryptography.exceptions import UnsupportedAlgorithm
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.hazmat.primitives.serialization import Encoding

from dpu_operator.model.clusters import Evaluated, InfraCluster, LinkState, TenantCluster
from dpu_operator.model.fields import name_of, text_at
from dpu_operator.model.kinds import SIGNING_REQUEST, Obj
from dpu_operator.model.planned import CertificateOrder, Problem
from dpu_operator.model.reasons import Reason
from dpu_operator.plan.nodes.mapping import NodeMapping
from dpu_operator.plan.objects import content_hash
from dpu_operator.plan.ovnkube.bootstrap_kubeconfig import has_returned_to_token
from dpu_shared.errors import UserError
from dpu_shared.node_certificate import ERROR, ISSUED, LIFETIME, REQUEST, SIZE_LIMIT

USER_PREFIX = "system:ovn-node:"
GROUP = "system:ovn-nodes"
SIGNER = "kubernetes.io/kube-apiserver-client"
ERROR_LIMIT = 500
_INVALID = (ValueError, TypeError, UnsupportedAlgorithm, x509.InvalidVersion)


def orders(
    infra: InfraCluster, tenant: TenantCluster, members: Evaluated[Obj], mapping: NodeMapping
) -> Iterator[CertificateOrder]:
    """Yield the open requests of the DPUs whose binding to their host has been stored.

    After a return to the token, a pod needs certificates until the rollout replaces it. That takes no binding: its DPU
    is entitled to the token, which can request the certificate of any admitted host.
    """
    is_verified = infra.node_credential.usable and not infra.node_credential_unverified
    if tenant.link.state is not LinkState.UP or mapping.unknown or not is_verified:
        return
    needs_binding = not has_returned_to_token(infra)
    for node in (node for node in members if _annotation(node, REQUEST)):
        dpu = name_of(node)
        request = _annotation(node, REQUEST)
        host = mapping.tenant_nodes.get(dpu)
        if not host:
            continue
        if needs_binding and not mapping.bindings.permits(dpu, host):
            continue
        if any(host in hosts for hosts in infra.claimed_by_others.values()):
            continue  # either claim may be forged
        if not is_issued(_annotation(node, ISSUED), request, infra.now):
            yield CertificateOrder(dpu, host, request, _annotation(node, ERROR))


def is_issued(certificate: str, request: str, now: dt.datetime) -> bool:
    """Return whether the certificate is for the request's key, and has not expired."""
    if max(len(certificate), len(request)) > SIZE_LIMIT:
        return False
    try:
        found = x509.load_pem_x509_certificate(certificate.encode())
        key = x509.load_pem_x509_csr(request.encode()).public_key()
        return found.public_key() == key and now < found.not_valid_after_utc
    except _INVALID:
        return False


def signing_request(order: CertificateOrder, now: dt.datetime) -> Obj:
    """Return the object for the tenant. Its name changes once an hour, so that retries do not pile up there.

    Raises:
        UserError: the DPU has requested anything but the certificate of its host's ovnkube.

    """
    if not (request := _validated(order)):
        raise UserError(
            f"Its request is not one for {USER_PREFIX}{order.host}.",
            "If this persists, check who has root access to the DPU.",
        )
    return {
        "apiVersion": SIGNING_REQUEST.api_version,
        "kind": SIGNING_REQUEST.kind,
        "metadata": {"name": "dpu-" + content_hash([order.request, f"{now:%F %H}"])},
        "spec": {
            "request": base64.b64encode(request).decode(),
            "signerName": SIGNER,
            "usages": ["digital signature", "client auth"],
            "expirationSeconds": int(LIFETIME.total_seconds()),
        },
    }


def _validated(order: CertificateOrder) -> bytes | None:
    """Return the request, encoded again so that the tenant can't read another PEM block than the one checked here."""
    try:
        request = x509.load_pem_x509_csr(order.request[:SIZE_LIMIT].encode())
        with warnings.catch_warnings(action="ignore"):  # about a common name of more than 64 characters
            is_own = request.subject.rfc4514_string() == f"CN={USER_PREFIX}{order.host},O={GROUP}"
        is_plain = not len(request.attributes) and isinstance(request.public_key(), ec.EllipticCurvePublicKey)
        return request.public_bytes(Encoding.PEM) if is_own and is_plain and request.is_signature_valid else None
    except _INVALID:
        return None


def describe_wait(node: Obj | None) -> Problem | None:
    """Return why a DPU's ovnkube has no certificate, as fragments of a message, or None if it waits for none."""
    if not _annotation(node, REQUEST):
        return None
    if error := _annotation(node, ERROR):
        hint = error[:ERROR_LIMIT].rstrip(".")
    elif _annotation(node, ISSUED):
        hint = "One has been issued. If this persists, check the DPU's clock and the log of dpu-agent"
    else:
        hint = "If this persists, see the resource's other conditions and the operator's log"
    return Problem(Reason.WAITING_FOR_CERTIFICATE, "its ovnkube waits for a certificate", hint)


def _annotation(node: Obj | None, key: str) -> str:
    return text_at(node, "metadata", "annotations", key)
