"""Reads the kubelet's credentials, which the agent uses to annotate its Node.

The kubelet rotates its certificate by switching a symlink, so the files are read again for each use, about once a
minute. Paths in the kubeconfig and in symlinks are paths on the machine, and are resolved below the machine's root.
"""

import base64
import re
import ssl
from dataclasses import dataclass, field
from pathlib import Path, PurePosixPath

from dpu_agent.paths import below, regular_file
from dpu_agent.report.https import HEADER_TEXT, Server, parse_server
from dpu_shared.errors import UserError
from dpu_shared.kubeconfig import Mapping, current_context, read_document, text_of
from dpu_shared.tls import client_context, load_pair

KUBECONFIGS = (
    "/var/lib/kubelet/kubeconfig",
    "/etc/kubernetes/kubelet.conf",
    "/var/lib/rancher/k3s/agent/kubelet.kubeconfig",
    "/var/lib/rancher/rke2/agent/kubelet.kubeconfig",
)
"""The kubelet's `--kubeconfig` on OpenShift, kubeadm, k3s and RKE2. It exists once the node has joined its cluster."""
SIZE_LIMIT = 1024 * 1024
"""Maximum size in bytes of any file read here."""
_NODE_USER = re.compile(r"system:node:([a-z0-9](?:[-a-z0-9.]{0,251}[a-z0-9])?)")
_SEE_KUBELET = "The kubelet writes it when it joins the cluster; see journalctl -u kubelet if this persists."
_AS_KUBELET_WRITES = (
    "Let the kubelet regenerate it; the agent supports a server, its CA, and a client certificate or a token."
)


class KubeletError(UserError):
    """The kubelet's credentials are missing or unusable."""


@dataclass(frozen=True, slots=True)
class Credentials:
    """How to reach the API server as this Node."""

    server: Server
    node: str
    """The name of the Node that the credentials belong to."""
    token: str = field(repr=False)


def read(root: Path, kubeconfig: str = "") -> Credentials:
    """Read the kubelet's current credentials.

    Args:
        root: where the machine's file system is mounted.
        kubeconfig: its path on the machine. Defaults to the first of KUBECONFIGS that exists.

    Raises:
        KubeletError: the kubeconfig is missing, is unreadable, or uses an unsupported feature such as an exec plugin or
            an unverified server. Neither the exception nor its cause contains keys or tokens.

    """
    path = kubeconfig or _default_kubeconfig(root)
    try:
        return _credentials(_Files(root, PurePosixPath(path).parent), _read(root, path, "The kubelet's kubeconfig"))
    except KubeletError:
        raise
    except UserError as error:  # from the generic parser, whose messages do not mention the kubelet
        message = error.message.replace("The kubeconfig", "The kubelet's kubeconfig", 1)
    raise KubeletError(message, _AS_KUBELET_WRITES)


def _credentials(files: "_Files", raw: bytes) -> Credentials:
    context = current_context(read_document(raw))
    cluster = context.cluster
    user = context.user
    _reject_unsupported(cluster, user)
    certificate = files.content(user, "client-certificate")
    key = files.content(user, "client-key")
    token = _token(files, user) if not certificate else ""
    if not certificate and not token:
        raise KubeletError("The kubelet's kubeconfig has neither a client certificate nor a token.", _AS_KUBELET_WRITES)
    tls = _tls(files.content(cluster, "certificate-authority"), certificate, key)
    server = parse_server(text_of(cluster, "server"), tls, text_of(cluster, "tls-server-name"))
    if server is None:
        raise KubeletError(
            "The server in the kubelet's kubeconfig is not of the form https://host:port.", _AS_KUBELET_WRITES
        )
    return Credentials(server, _node(certificate, context.user_name), token)


def _default_kubeconfig(root: Path) -> str:
    for path in KUBECONFIGS:
        if _exists(root, path):
            return path
    raise KubeletError(
        f"The kubelet's kubeconfig does not exist yet ({KUBECONFIGS[0]}).",
        f"Set spec.kubeletKubeConfig if its path is not that of OpenShift, kubeadm, k3s or RKE2. {_SEE_KUBELET}",
    )


def _exists(root: Path, path: str) -> bool:
    try:
        return below(root, path).exists()
    except OSError:
        return True  # reading it will report the error


@dataclass(frozen=True, slots=True)
class _Files:
    """Reads the files that a kubeconfig refers to."""

    root: Path
    folder: PurePosixPath
    """The kubeconfig's directory on the machine, which is the base for relative paths."""

    def content(self, mapping: Mapping, key: str) -> str:
        """Return the PEM from `KEY-data` or else from the file at `KEY`, or an empty string if neither is set."""
        data = text_of(mapping, f"{key}-data")
        if data:
            try:
                return base64.b64decode(data, validate=True).decode("ascii")
            except ValueError:
                raise KubeletError(f"The kubelet's {key}-data is not base64-encoded PEM.", _AS_KUBELET_WRITES) from None
        path = text_of(mapping, key)
        return self.named(path, key) if path else ""

    def named(self, path: str, key: str) -> str:
        try:
            return _read(self.root, str(self.folder / path), f"The kubelet's {key}").decode("utf-8")
        except UnicodeDecodeError:
            raise KubeletError(f"The kubelet's {key} is not UTF-8 text ({path}).", _SEE_KUBELET) from None


def _read(root: Path, path: str, what: str) -> bytes:
    """Read a regular file on the machine."""
    try:
        raw = regular_file(below(root, path), SIZE_LIMIT)
    except FileNotFoundError:
        raise KubeletError(f"{what} does not exist yet ({path}).", _SEE_KUBELET) from None
    except (OSError, ValueError) as error:
        why = error.strerror if isinstance(error, OSError) else "invalid path"
        raise KubeletError(f"{what} cannot be read ({path}): {why}.", "Run the agent as root, on the DPU.") from None
    if not raw or len(raw) > SIZE_LIMIT:
        raise KubeletError(f"{what} is not a regular file of 1 byte to 1 MiB ({path}).", _SEE_KUBELET)
    return raw


def _reject_unsupported(cluster: Mapping, user: Mapping) -> None:
    """Reject settings that are unsafe, or that a kubelet's own kubeconfig never has."""
    for key in ("exec", "auth-provider", "username", "password", "as", "as-uid", "as-groups", "as-user-extra"):
        if user.get(key) not in (None, "", [], {}):
            raise KubeletError(
                f"The kubelet's kubeconfig uses {key}, which the agent does not support.", _AS_KUBELET_WRITES
            )
    if cluster.get("insecure-skip-tls-verify") not in (None, False):
        raise KubeletError(
            "The kubelet's kubeconfig disables verification of the server's certificate.", _AS_KUBELET_WRITES
        )
    if text_of(cluster, "proxy-url"):
        raise KubeletError(
            "The kubelet's kubeconfig uses a proxy (proxy-url), which the agent does not support.",
            "Let the kubelet reach the API server's internal address without a proxy.",
        )


def _token(files: _Files, user: Mapping) -> str:
    path = text_of(user, "tokenFile")
    token = (files.named(path, "tokenFile") if path else text_of(user, "token")).strip()
    if token and not HEADER_TEXT.fullmatch(token):
        raise KubeletError("The kubelet's token contains whitespace or invalid characters.", _SEE_KUBELET)
    return token


def _tls(authority: str, certificate: str, key: str) -> ssl.SSLContext:
    """Return a context that trusts only the cluster's CA, and presents the client certificate if there is one."""
    if not authority:
        raise KubeletError("The kubelet's kubeconfig names no CA for its API server.", _AS_KUBELET_WRITES)
    try:
        context = client_context(authority)
    except (ssl.SSLError, ValueError):
        raise KubeletError(
            "The CA in the kubelet's kubeconfig is not a valid certificate.", _AS_KUBELET_WRITES
        ) from None
    if certificate:
        try:
            # The kubelet keeps certificate and key in one file, which both fields point to.
            load_pair(context, certificate if key == certificate else f"{certificate}\n{key}\n")
        except (ssl.SSLError, ValueError):
            raise KubeletError(
                "The kubelet's client certificate and key cannot be used, or do not match.",
                "Wait a moment if the kubelet is rotating them; otherwise see journalctl -u kubelet.",
            ) from None
    return context


def common_name(pem: str) -> str:
    """Return the subject's common name in the first PEM certificate. If there are several, use the last, as Go does.

    Raises:
        ValueError: there is no valid certificate, or its subject has no common name.

    """
    from cryptography import x509  # noqa: PLC0415 - the service's first steps must not wait for this import

    try:
        names = x509.load_pem_x509_certificate(pem.encode()).subject.get_attributes_for_oid(x509.NameOID.COMMON_NAME)
    except (x509.InvalidVersion, TypeError, KeyError) as error:
        raise ValueError(error) from None
    if not names:
        raise ValueError("no common name")
    return str(names[-1].value)


def _node(certificate: str, user_name: str) -> str:
    names = [user_name]
    if certificate:
        try:
            names.insert(0, common_name(certificate))
        except ValueError:
            raise KubeletError("The kubelet's client certificate cannot be parsed.", _SEE_KUBELET) from None
    for name in names:
        found = _NODE_USER.fullmatch(name)
        if found:
            return found.group(1)
    raise KubeletError(
        "The kubelet's credentials do not identify a Node: their user is not system:node:NAME.",
        "Let the kubelet join by itself; its own certificate has the Node's name.",
    )
