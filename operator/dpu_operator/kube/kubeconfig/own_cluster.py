"""Access to the cluster in which the operator runs as a pod."""

import os
from pathlib import Path

from dpu_operator.kube.access import Access
from dpu_operator.kube.kubeconfig import certificates
from dpu_shared.errors import UserError

SERVICE_ACCOUNT_FOLDER = Path("/var/run/secrets/kubernetes.io/serviceaccount")
"""Where the kubelet mounts the token, CA and namespace of the pod's ServiceAccount."""


def in_a_pod() -> bool:
    return "KUBERNETES_SERVICE_HOST" in os.environ


def pod_access(*, folder: Path = SERVICE_ACCOUNT_FOLDER) -> Access:
    """Return access through the ServiceAccount of this pod.

    Raises:
        UserError: this process does not run in a pod, or no ServiceAccount is mounted.

    """
    host = os.environ.get("KUBERNETES_SERVICE_HOST", "")
    port = os.environ.get("KUBERNETES_SERVICE_PORT", "")
    if not host or not port:
        raise UserError(
            "There is no kubeconfig, and this command does not run in a pod.",
            "Name the kubeconfig with --infra-kubeconfig or in KUBECONFIG.",
        )
    try:
        ca = (folder / "ca.crt").read_bytes()
    except OSError as error:
        raise UserError(
            f"The pod's account can't be used: {folder / 'ca.crt'} can't be read ({error.strerror}).",
            "Give the pod a ServiceAccount whose token is mounted, or name a kubeconfig.",
        ) from None
    bracketed = f"[{host}]" if ":" in host else host
    return Access(
        server=f"https://{bracketed}:{port}",
        ca_pem=certificates.ca_bundle(ca),
        token_file=str(folder / "token"),
        trusted=True,
    )


def pod_namespace(*, folder: Path = SERVICE_ACCOUNT_FOLDER) -> str:
    return (folder / "namespace").read_text(encoding="utf-8").strip()
