"""The kubelet's own access to its API server, which the agent borrows to write on its Node.

The kubelet renews its certificate while it runs, and switches a symlink to the new one; so all of this is read again
for each use, which is once a minute. Every path that a kubeconfig or a symlink holds is a path on the machine, and the
agent sees the machine's files under a folder of its own.
"""

import base64
import re
import ssl
from dataclasses import dataclass, field
from pathlib import Path, PurePosixPath

from dpu_agent.paths import below, regular_file
from dpu_agent.report.certificate import common_name
from dpu_agent.report.https import HEADER_TEXT, Server, server_at
from dpu_shared.errors import UserError
from dpu_shared.kubeconfig import Mapping, current_context, read_document, text_of
from dpu_shared.tls import client_context, load_pair

KUBECONFIGS = ("/var/lib/kubelet/kubeconfig", "/etc/kubernetes/kubelet.conf")
"""Where a kubelet writes it once it has joined (its `--kubeconfig`): that of OpenShift, and that of kubeadm."""
SIZE_LIMIT = 1024 * 1024
"""Bytes of any file that is read here."""
_NODE_USER = re.compile(r"system:node:([a-z0-9](?:[-a-z0-9.]{0,251}[a-z0-9])?)")
_SEE_KUBELET = "The kubelet writes it when it joins the cluster; see journalctl -u kubelet if this lasts."
_AS_KUBELET_WRITES = (
    "Let the kubelet write it anew; the agent takes a server, its CA, and a client certificate or a token."
)


class KubeletError(UserError):
    """The kubelet's access cannot be used, for now or as it is."""


@dataclass(frozen=True, slots=True)
class Credentials:
    """How to reach the API server as this Node."""

    server: Server
    node: str
    """The name of the Node that they are for."""
    token: str = field(repr=False)


def read(root: Path, kubeconfig: str = "") -> Credentials:
    """The kubelet's access as it is now.

    Args:
        root: the folder under which the machine's file system is seen.
        kubeconfig: its path on the machine; by default the first of KUBECONFIGS that is there.

    Raises:
        KubeletError: it is not there yet, cannot be read, or wants what is not done here (a program to run, an
            unverified server). Nothing of keys or tokens is in the exception or behind it.

    """
    path = kubeconfig or _usual(root)
    try:
        return _credentials(_Files(root, PurePosixPath(path).parent), _read(root, path, "The kubelet's kubeconfig"))
    except KubeletError:
        raise
    except UserError as error:  # of the reader, which knows kubeconfigs and no kubelet
        message = error.message.replace("The kubeconfig", "The kubelet's kubeconfig", 1)
    raise KubeletError(message, _AS_KUBELET_WRITES)


def _credentials(files: "_Files", raw: bytes) -> Credentials:
    context = current_context(read_document(raw))
    cluster, user = context.cluster, context.user
    _refuse(cluster, user)
    certificate = files.content(user, "client-certificate")
    key = files.content(user, "client-key")
    token = _token(files, user) if not certificate else ""
    if not certificate and not token:
        raise KubeletError("The kubelet's kubeconfig holds no client certificate and no token.", _AS_KUBELET_WRITES)
    tls = _tls(files.content(cluster, "certificate-authority"), certificate, key)
    server = server_at(text_of(cluster, "server"), tls, text_of(cluster, "tls-server-name"))
    if server is None:
        raise KubeletError("The kubelet's kubeconfig has a server that is no plain https URL.", _AS_KUBELET_WRITES)
    return Credentials(server, _node(certificate, context.user_name), token)


def _usual(root: Path) -> str:
    return next((path for path in KUBECONFIGS if _there(root, path)), KUBECONFIGS[0])


def _there(root: Path, path: str) -> bool:
    try:
        return below(root, path).exists()
    except OSError:
        return True  # what is wrong with it is told when it is read


@dataclass(frozen=True, slots=True)
class _Files:
    """What a kubeconfig names instead of holding it."""

    root: Path
    folder: PurePosixPath
    """Of the kubeconfig, on the machine; relative paths start here."""

    def content(self, mapping: Mapping, key: str) -> str:
        """The PEM text of `KEY-data`, or else of the file that KEY names; empty where there is neither."""
        data = text_of(mapping, f"{key}-data")
        if data:
            try:
                return base64.b64decode(data, validate=True).decode("ascii")
            except ValueError:
                raise KubeletError(f"The kubelet's {key}-data is not PEM in base64.", _AS_KUBELET_WRITES) from None
        path = text_of(mapping, key)
        return self.named(path, key) if path else ""

    def named(self, path: str, key: str) -> str:
        try:
            return _read(self.root, str(self.folder / path), f"The kubelet's {key}").decode("utf-8")
        except UnicodeDecodeError:
            raise KubeletError(f"The kubelet's {key} is no text ({path}).", _SEE_KUBELET) from None


def _read(root: Path, path: str, what: str) -> bytes:
    """A regular file of the machine."""
    try:
        raw = regular_file(below(root, path), SIZE_LIMIT)
    except FileNotFoundError:
        raise KubeletError(f"{what} is not there yet ({path}).", _SEE_KUBELET) from None
    except (OSError, ValueError) as error:
        why = error.strerror if isinstance(error, OSError) else "no valid path"
        raise KubeletError(f"{what} cannot be read ({path}): {why}.", "Run the agent as root, on the DPU.") from None
    if not raw or len(raw) > SIZE_LIMIT:
        raise KubeletError(f"{what} is no file of 1 byte to 1 MiB ({path}).", _SEE_KUBELET)
    return raw


def _refuse(cluster: Mapping, user: Mapping) -> None:
    """What a kubelet's own kubeconfig never has, and what would not be safe."""
    for key in ("exec", "auth-provider", "username", "password", "as", "as-uid", "as-groups", "as-user-extra"):
        if user.get(key) not in (None, "", [], {}):
            raise KubeletError(f"The kubelet's kubeconfig uses {key}, which is not done here.", _AS_KUBELET_WRITES)
    if cluster.get("insecure-skip-tls-verify") not in (None, False):
        raise KubeletError(
            "The kubelet's kubeconfig turns the check of the server's certificate off.", _AS_KUBELET_WRITES
        )
    if text_of(cluster, "proxy-url"):
        raise KubeletError("The kubelet's kubeconfig uses a proxy (proxy-url), which is not done here.",
                           "Let the kubelet reach the API server's internal address without a proxy.")  # fmt: skip


def _token(files: _Files, user: Mapping) -> str:
    path = text_of(user, "tokenFile")
    token = (files.named(path, "tokenFile") if path else text_of(user, "token")).strip()
    if token and not HEADER_TEXT.fullmatch(token):
        raise KubeletError("The kubelet's token is not one word.", _SEE_KUBELET)
    return token


def _tls(authority: str, certificate: str, key: str) -> ssl.SSLContext:
    """Trusts the cluster's CA only, and shows the client certificate where there is one."""
    if not authority:
        raise KubeletError("The kubelet's kubeconfig names no CA for its API server.", _AS_KUBELET_WRITES)
    try:
        context = client_context(authority)
    except (ssl.SSLError, ValueError):
        raise KubeletError("The CA in the kubelet's kubeconfig is no certificate.", _AS_KUBELET_WRITES) from None
    if certificate:
        try:
            # The kubelet's own file holds both, and is named for both.
            load_pair(context, certificate if key == certificate else f"{certificate}\n{key}\n")
        except (ssl.SSLError, ValueError):
            raise KubeletError(
                "The kubelet's client certificate and key cannot be used, or do not belong together.",
                "Wait a moment if the kubelet is just renewing them; else see journalctl -u kubelet.",
            ) from None
    return context


def _node(certificate: str, user_name: str) -> str:
    names = [user_name]
    if certificate:
        try:
            names.insert(0, common_name(certificate))
        except ValueError:
            raise KubeletError("The kubelet's client certificate cannot be understood.", _SEE_KUBELET) from None
    for name in names:
        found = _NODE_USER.fullmatch(name)
        if found:
            return found.group(1)
    raise KubeletError(
        "The kubelet's credentials do not say which Node they are for: their user is not system:node:NAME.",
        "Let the kubelet join by itself; its own certificate has the Node's name.",
    )
