"""Sends a merge patch of a Node's annotations, and interprets the API server's response."""

import http.client
import json
import math
import ssl
import urllib.parse
from collections.abc import Mapping
from typing import Any

from dpu_agent.report import https
from dpu_agent.report.kubelet import Credentials
from dpu_shared.errors import UserError

FIELD_MANAGER = "dpu-agent"
TIMEOUT = 20.0
"""Seconds for a whole patch request. An API server can be slow during a leader election."""
_MESSAGE_LIMIT = 300
_METADATA_ONLY = "application/json;as=PartialObjectMetadata;g=meta.k8s.io;v=v1, application/json"
_RETRY_HINT = "The agent will retry; if this persists, check the DPU's network and the API server."


class PatchError(UserError):
    """The patch failed, or its outcome is unknown. It is always safe to retry.

    Args:
        message: what is wrong.
        hint: how to fix it.
        retry_after: the delay in seconds that the server requested.
        retry_soon: whether the cause may clear at any moment, and retrying puts no load on the server.

    """

    def __init__(self, message: str, hint: str, *, retry_after: float = 0, retry_soon: bool = False) -> None:
        super().__init__(message, hint)
        self.retry_after = retry_after
        self.retry_soon = retry_soon


class NodePatcher:
    """Sends patches, one at a time; another thread may `abort` it.

    Args:
        timeout: seconds for a whole patch, excluding DNS resolution, which cannot be interrupted.

    """

    def __init__(self, *, timeout: float = TIMEOUT) -> None:
        self._client = https.ApiClient(timeout=timeout)

    def send(self, credentials: Credentials, annotations: Mapping[str, str]) -> Mapping[str, Any]:
        """Set annotations on the credentials' Node without changing anything else, and return all its annotations.

        Raises:
            PatchError: the patch failed, or could not be confirmed.

        """
        wanted = {key: _storable(value) for key, value in annotations.items()}
        target = f"/api/v1/nodes/{urllib.parse.quote(credentials.node)}?fieldManager={FIELD_MANAGER}"
        headers = {"Accept": _METADATA_ONLY, "Content-Type": "application/merge-patch+json"}
        if credentials.token:
            headers["Authorization"] = f"Bearer {credentials.token}"
        patch = json.dumps({"metadata": {"annotations": wanted}}).encode()
        try:
            response = self._client.request(credentials.server, "PATCH", target, headers, patch)
        except https.FAILURES as error:
            raise _transport_error(credentials, error) from None
        if response.status != http.client.OK:
            raise _status_error(credentials, response)
        metadata = _metadata(response.body)
        actual = metadata.get("annotations")
        if (
            metadata.get("name") != credentials.node
            or not isinstance(actual, dict)
            or any(actual.get(key) != value for key, value in wanted.items())
        ):
            raise PatchError("The API server's response is not the patched Node.", _RETRY_HINT)
        return actual

    def abort(self) -> None:
        """Abort the current patch and reject future ones. Safe to call from any thread."""
        self._client.abort()


def _storable(text: str) -> str:
    """Return the string as the API server will store it, with invalid Unicode replaced by question marks."""
    return text.encode("utf-8", "replace").decode("utf-8")


def _transport_error(credentials: Credentials, error: Exception) -> PatchError:
    if https.is_validity_error(error):
        hint = "See `chronyc tracking` if the clock is wrong; the agent will retry."
    elif isinstance(error, ssl.SSLCertVerificationError):
        hint = "Compare the CA in the kubelet's kubeconfig with the cluster's CA."
    else:
        hint = _RETRY_HINT
    return PatchError(https.describe_error(credentials.server, error), hint, retry_soon=https.is_validity_error(error))


def _status_error(credentials: Credentials, response: https.Response) -> PatchError:
    node = credentials.node
    status = response.status
    message = _status_message(response.body, credentials.token)
    detail = f"HTTP {status}{': ' if message else ''}{message}"
    if 300 <= status < 400:
        return PatchError(
            f"The API server responded with a redirect (HTTP {status}), which the agent does not follow.",
            "Point the kubelet's kubeconfig directly at the API server.",
        )
    hints = {
        401: "The agent reloads it for each attempt; if this persists, see `oc get csr` and `journalctl -u kubelet`.",
        403: "The agent annotates its own Node as the kubelet, whose permissions come from the Node authorizer.",
        404: "The kubelet registers it when it joins; if it was deleted, restart the kubelet.",
    }
    what = {
        401: "The API server does not accept the kubelet's credential",
        403: f"The API server forbids the agent to annotate the Node {node}",
        404: f"The API server has no Node {node}",
        429: "The API server is overloaded",
    }.get(status, f"The API server does not accept the annotations of the Node {node}")
    return PatchError(f"{what} ({detail}).", hints.get(status, _RETRY_HINT), retry_after=_retry_after(response.headers))


def _retry_after(headers: Mapping[str, str]) -> float:
    """Return Retry-After in seconds. The date form is ignored, because the DPU's clock may be wrong."""
    try:
        seconds = float(headers.get("retry-after", "0"))
    except ValueError:
        return 0
    return max(seconds, 0) if math.isfinite(seconds) else 0


def _status_message(body: bytes, token: str) -> str:
    """Return the message of a Status object, shortened to one line and with the token redacted."""
    message = _parsed(body).get("message")
    if not isinstance(message, str):
        return ""
    if token:
        message = message.replace(token, "…")
    message = "".join(each if each.isprintable() else " " for each in message).strip().rstrip(".")
    return message if len(message) <= _MESSAGE_LIMIT else message[: _MESSAGE_LIMIT - 1] + "…"


def _metadata(body: bytes) -> Mapping[str, Any]:
    found = _parsed(body).get("metadata")
    return found if isinstance(found, dict) else {}


def _parsed(body: bytes) -> Mapping[str, Any]:
    try:
        found = json.loads(body)
    except (ValueError, RecursionError):
        return {}
    return found if isinstance(found, dict) else {}
