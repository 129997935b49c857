"""A stand-in for the approver of ovnkube's certificates (ovn-kubernetes, pkg/csrapprover/approver.go).

It leaves a request pending where the real one denies it. The signer is kube-controller-manager's.
"""

import base64
import contextlib
import threading
from collections.abc import Iterator

from cryptography import x509

from tools.lab.cluster.client import Client, Object, name_of
from tools.lab.cluster.informer import CONNECTION_ERRORS

CSR = "certificates.k8s.io/v1/CertificateSigningRequest"
_APPROVED = {"status": {"conditions": [{"type": "Approved", "status": "True", "reason": "AutoApproved"}]}}


def _is_acceptable(spec: Object) -> bool:
    prefix, _, node = spec["username"].rpartition(":")
    subject = x509.load_pem_x509_csr(base64.b64decode(spec["request"])).subject
    return bool(
        spec["signerName"] == "kubernetes.io/kube-apiserver-client"
        and prefix in ("system:node", "system:ovn-node")
        and set(spec["groups"]) <= {"system:nodes", "system:ovn-nodes", "system:authenticated"}
        and set(spec["usages"]) == {"digital signature", "client auth"}
        and 0 < spec.get("expirationSeconds", 0) <= 365 * 86400
        and subject.rfc4514_string() == f"CN=system:ovn-node:{node},O=system:ovn-nodes"
    )


@contextlib.contextmanager
def approving(tenant: Client) -> Iterator[None]:
    """Approve requests during the block."""
    stopped = threading.Event()

    def run() -> None:
        while not stopped.wait(1):
            with contextlib.suppress(*CONNECTION_ERRORS):
                for each in tenant.list(CSR):
                    if not each["status"] and _is_acceptable(each["spec"]):
                        tenant.patch(CSR, name_of(each), _APPROVED, None, "approval")

    thread = threading.Thread(target=run, name="dpu-lab-approver", daemon=True)
    thread.start()
    try:
        yield
    finally:
        stopped.set()
        thread.join()
