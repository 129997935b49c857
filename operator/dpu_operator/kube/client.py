"""A thin Kubernetes client on plain dicts. Each verb is one request, with no cache.

A tenant's change reaches its copy through one watch event and one `apply`, so any overhead here delays every copy.
In the operator, retries are left to callers that know what a failure means: `listwatch`, and the reconciler. For
commands, see `retries`.
"""

import asyncio
import datetime as dt
import json
import weakref
from collections.abc import Awaitable, Callable
from contextlib import closing
from http import HTTPStatus
from typing import Self
from urllib.parse import quote

import aiohttp
from multidict import CIMultiDict
from yarl import URL

from dpu_operator.kube import budget as budgets
from dpu_operator.kube import paths
from dpu_operator.kube.access import Access
from dpu_operator.kube.budget import Meter, TenantBudget
from dpu_operator.kube.errors import ApiError, ClusterError, Unreachable
from dpu_operator.kube.responses import (
    KEY_SET,
    Parser,
    Response,
    Stream,
    failed,
    list_parts,
    parse_retry_after,
    to_object,
    without_managed_fields,
)
from dpu_operator.kube.retries import send_logged_in, send_with_retries
from dpu_operator.kube.server_clock import ServerClock
from dpu_operator.kube.token import BearerToken
from dpu_operator.kube.transport import HTTP_ERRORS, Transport, describe_error, read_body
from dpu_operator.model.fields import list_at, text_at
from dpu_operator.model.kinds import SELF_SUBJECT_ACCESS_REVIEW, SUBJECT_ACCESS_REVIEW, Kind, Obj
from dpu_operator.model.objects import FIELD_MANAGER, Ref

__all__ = ["ApiError", "Cluster", "ClusterError", "Unreachable"]

JSON = "application/json"
_JSON_OR_ANY = f"{JSON}, */*"
"""For requests that may be passed on to a kubelet, which responds with HTTP 406 unless any type is accepted."""
APPLY_PATCH = "application/apply-patch+yaml"  # JSON is YAML
MERGE_PATCH = "application/merge-patch+json"
STRATEGIC_PATCH = "application/strategic-merge-patch+json"
USER_AGENT = FIELD_MANAGER

PAGE = 500
"""Objects in one page of a list."""
PAGE_LIMIT = 300
"""Pages of one list. A tenant with full pages exceeds its budget of objects first, which is the clearer error."""
_CACHED = "resourceVersion=0"
_CACHED_IN_PAGES = "resourceVersion=1&resourceVersionMatch=NotOlderThan"
"""Requests a cached list in pages. With resourceVersion=0, an API server would ignore the page size."""

Objects = list[Obj]  # inside of Cluster, `list` is the verb

_encode = json.JSONEncoder(separators=(",", ":"), ensure_ascii=False).encode


class Cluster:
    """A client for one cluster and one identity. Close it, or use `async with`.

    Every method may raise `ApiError` (the server returned an error) or `Unreachable` (there was no usable response).
    Neither contains the credential. Objects are returned without `metadata.managedFields`.

    Args:
        access: the server and identity.
        request_timeout: seconds for a request and its whole response; for a watch, until it starts.
        connect_timeout: seconds for a new connection, including TLS.
        permit: awaited before each write, without a timeout.
        budget: limits what is read from an untrusted cluster.
        manager: the field manager for writes.

    """

    def __init__(
        self,
        access: Access,
        *,
        request_timeout: float = 10.0,
        connect_timeout: float | None = None,
        permit: Callable[[], Awaitable[None]] | None = None,
        budget: TenantBudget | None = None,
        manager: str = FIELD_MANAGER,
    ) -> None:
        self.access = access
        self.budget = budget
        self._permit = permit
        self._manager = manager
        self.request_timeout = request_timeout
        self.connect_timeout = min(5.0, request_timeout / 2) if connect_timeout is None else connect_timeout
        self._transport = Transport(access)
        self._token = BearerToken(access)
        self._clock = ServerClock()
        self._closed = False
        self._watched: weakref.WeakSet[aiohttp.ClientResponse] = weakref.WeakSet()
        self._timeout = aiohttp.ClientTimeout(total=request_timeout, connect=self.connect_timeout)
        self._watch_timeout = aiohttp.ClientTimeout(connect=self.connect_timeout)

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, *_: object) -> None:
        await self.close()

    def __repr__(self) -> str:
        return f"Cluster({self.access!r})"

    def now(self) -> dt.datetime:
        """Return the time on the API server. Before its first response, that is the local time."""
        return self._clock.now()

    async def close(self) -> None:
        """Close all connections. Open watches and all later requests fail."""
        self._closed = True
        for response in self._watched:
            # Closing aiohttp's session does not wake a task that is reading a response.
            response.content.set_exception(aiohttp.ClientConnectionError("the client was closed"))
        await self._transport.close()

    async def get(self, ref: Ref, *, managed_fields: bool = False) -> Obj:
        """Return the object, with its managedFields if they are wanted. Raise `ApiError` 404 if it does not exist."""
        url = self._url(paths.path(ref.kind, ref.namespace, ref.name), "")
        obj = await send_with_retries(self.access, lambda: self._call_once("GET", url, None, JSON))
        return obj if managed_fields else without_managed_fields(obj)

    async def list(
        self,
        kind: Kind,
        namespace: str | None = None,
        *,
        name: str | None = None,
        label_selector: str | None = None,
        on_node: str | None = None,
        fields: str | None = None,
        limit: int | None = None,
        page: int | None = None,
        cached: bool = False,
        keep: Callable[[Obj], Obj] = lambda obj: obj,
        parse: Parser = json.loads,
    ) -> tuple[Objects, str]:
        """Return the objects, with `apiVersion` and `kind` filled in, and the list's resourceVersion.

        Args:
            kind: what to list.
            namespace: None for all namespaces, or for a cluster-scoped kind.
            name: only the object of this name, which works with an RBAC rule that has `resourceNames`.
            label_selector: a Kubernetes label selector.
            on_node: only the pods of this node.
            fields: a further Kubernetes field selector.
            limit: stop after the page that reaches this many objects.
            page: the objects in one response, for small ones. The default suits any kind.
            cached: accept slightly stale data from the server's cache. A consistent read takes up to 100 ms longer.
            keep: reduces an object to the needed fields, so that at most one page is held in full.
            parse: parses a page, and may leave out fields of its objects.

        """
        path = paths.path(kind, namespace, None)
        page_size = page or (min(limit or PAGE, budgets.PAGE) if self.budget else limit or PAGE)
        selection = paths.selection(name, label_selector, on_node, fields) + f"limit={page_size}"
        query = _cached(selection, name) if cached else selection
        typed = {"apiVersion": kind.api_version, "kind": kind.kind}
        items: Objects = []
        with closing(Meter(self.budget, path)) as meter:
            for _ in range(PAGE_LIMIT):
                metadata, found = list_parts(await self._call("GET", path, query, parse=parse))
                found = [keep(typed | without_managed_fields(item)) for item in found]
                meter.add_page(found)
                items += found
                continue_token = metadata.get("continue")
                if not continue_token or (limit and len(items) >= limit):
                    return items, str(metadata.get("resourceVersion", ""))
                query = f"{selection}&continue={quote(str(continue_token), safe='')}"
        raise Unreachable("the server's list has too many pages", sent=True)

    async def apply(
        self, ref: Ref, obj: Obj, *, force: bool = True, subresource: str | None = None, dry_run: bool = False
    ) -> Obj:
        """Server-side apply with our field manager, and return the result. The server rejects unknown fields.

        Args:
            ref: the object to write.
            obj: the desired fields, with apiVersion, kind and metadata.name.
            force: take over fields from other managers. Without it, a conflict raises `ApiError` 409.
            subresource: for example `status`.
            dry_run: only check that the server would accept it.

        """
        # Apply always rejects unknown fields. Validation would only parse the body again to find duplicate keys, which
        # a dict can't have.
        query = f"fieldManager={self._manager}&fieldValidation=Ignore" + ("&force=true" if force else "")
        query += "&dryRun=All" if dry_run else ""
        path = paths.path(ref.kind, ref.namespace, ref.name, subresource)
        return await self._call("PATCH", path, query, body=obj, content_type=APPLY_PATCH)

    async def merge_patch(
        self, ref: Ref, body: Obj, *, subresource: str | None = None, strategic: bool = False, dry_run: bool = False
    ) -> Obj:
        """JSON merge patch (RFC 7386): null removes a field. Returns the object afterwards.

        A `strategic` one merges some lists of built-in types by a key, such as containers by their names.
        """
        path = paths.path(ref.kind, ref.namespace, ref.name, subresource)
        query = f"fieldManager={self._manager}" + ("&dryRun=All" if dry_run else "")
        return await self._call(
            "PATCH", path, query, body=body, content_type=STRATEGIC_PATCH if strategic else MERGE_PATCH
        )

    async def create(self, kind: Kind, namespace: str | None, obj: Obj) -> Obj:
        """Create the object. Raise `ApiError` 409 if it exists."""
        return await self._call("POST", paths.path(kind, namespace, None), f"fieldManager={self._manager}", body=obj)

    async def delete(
        self, ref: Ref, *, uid: str | None = None, version: str | None = None, at_once: bool = False
    ) -> None:
        """Delete the object, and its dependents in the background.

        `uid` and `version` are preconditions: if the live object differs, `ApiError` 409 is raised. With `at_once`, a
        pod is removed without waiting for its kubelet.
        """
        body: Obj = {"apiVersion": "v1", "kind": "DeleteOptions", "propagationPolicy": "Background"}
        if at_once:
            body["gracePeriodSeconds"] = 0
        if uid is not None:
            body["preconditions"] = {"uid": uid} | ({"resourceVersion": version} if version else {})
        await self._call("DELETE", paths.path(ref.kind, ref.namespace, ref.name), body=body)

    async def evict(self, pod: Ref, *, uid: str) -> None:
        """Evict a pod. Raise `ApiError` 429 if its PodDisruptionBudget does not allow that now."""
        body: Obj = {
            "apiVersion": "policy/v1",
            "kind": "Eviction",
            "metadata": {"name": pod.name, "namespace": pod.namespace},
            "deleteOptions": {"preconditions": {"uid": uid}},
        }
        url = self._url(paths.path(pod.kind, pod.namespace, pod.name, "eviction"), "")
        # That 429 can have a Retry-After too, but the drain must report the budget and continue with other pods.
        await send_logged_in(self.access, lambda: self._call_once("POST", url, body, JSON))

    async def create_token(self, account: Ref, *, seconds: int) -> tuple[str, str]:
        """Return a new token of a ServiceAccount, and when it expires. The server may shorten its lifetime."""
        body = {
            "apiVersion": "authentication.k8s.io/v1",
            "kind": "TokenRequest",
            "spec": {"expirationSeconds": seconds},
        }
        response = await self._call(
            "POST", paths.path(account.kind, account.namespace, account.name, "token"), body=body
        )
        return text_at(response, "status", "token"), text_at(response, "status", "expirationTimestamp")

    async def signing_keys(self) -> frozenset[str]:
        """Return the IDs of the keys with which the server verifies the tokens of ServiceAccounts."""
        keys = list_at(await self._call("GET", "/openid/v1/jwks", content_type=KEY_SET), "keys")
        return frozenset(text_at(key, "kid") for key in keys)

    async def review_access(self, verb: str, ref: Ref, *, subresource: str = "", user: str = "") -> bool:
        """Return whether `user` (default: this client) may use the verb on the object. An empty name means any."""
        attributes = {
            "verb": verb,
            "group": ref.kind.group,
            "resource": ref.kind.plural,
            "namespace": ref.namespace or "",
            "name": ref.name,
            **({"subresource": subresource} if subresource else {}),
        }
        kind, subject = (SUBJECT_ACCESS_REVIEW, {"user": user}) if user else (SELF_SUBJECT_ACCESS_REVIEW, {})
        review = {
            "apiVersion": kind.api_version,
            "kind": kind.kind,
            "spec": {"resourceAttributes": attributes, **subject},
        }
        status = (await self._call("POST", paths.path(kind, None, None), body=review)).get("status")
        return isinstance(status, dict) and status.get("allowed") is True

    async def version(self) -> Obj:
        return await self._call("GET", "/version")

    async def watch(
        self,
        kind: Kind,
        namespace: str | None = None,
        *,
        name: str | None = None,
        label_selector: str | None = None,
        on_node: str | None = None,
        fields: str | None = None,
        resource_version: str,
        timeout_seconds: int,
    ) -> Stream:
        """Start a watch, and return once the server has accepted it. Close the stream with `contextlib.aclosing`.

        The stream yields the changes since the resourceVersion as (`ADDED` | `MODIFIED` | `DELETED` | `BOOKMARK`,
        object). It ends normally when the server closes it after `timeout_seconds`. An ERROR event raises `ApiError`.
        The caller must detect a silent stream.
        """
        query = (
            paths.selection(name, label_selector, on_node, fields)
            + f"watch=true&allowWatchBookmarks=true&timeoutSeconds={timeout_seconds}"
            + f"&resourceVersion={quote(resource_version, safe='')}"
        )
        path = paths.path(kind, namespace, None)
        response = await self._open(path, query, accept=JSON)
        self._watched.add(response)
        return Stream(
            response,
            self._explained,
            secret=self._token.value,
            meter=Meter(self.budget, f"{path}/{name}" if name else path),
        )

    async def output(self, ref: Ref, subresource: str, query: str) -> aiohttp.ClientResponse:
        """Open a streaming response that is not an object, such as a log. The caller must close it."""
        path = f"{paths.path(ref.kind, ref.namespace, ref.name)}/{subresource}"
        return await self._open(path, query, accept=_JSON_OR_ANY)

    async def socket(
        self, ref: Ref, subresource: str, query: str, *, protocols: tuple[str, ...]
    ) -> aiohttp.ClientWebSocketResponse:
        """Open a WebSocket to a subresource such as `exec`. The caller must close it."""
        url = self._url(f"{paths.path(ref.kind, ref.namespace, ref.name)}/{subresource}", query)
        return await send_with_retries(self.access, lambda: self._socket_once(url, protocols))

    async def _socket_once(self, url: URL, protocols: tuple[str, ...]) -> aiohttp.ClientWebSocketResponse:
        headers = self._headers(_JSON_OR_ANY)
        try:
            async with asyncio.timeout(self.request_timeout):
                try:
                    return await self._connect_websocket(url, headers, protocols)
                except aiohttp.WSServerHandshakeError as error:
                    if error.status != 401 or not self._token.renewed(headers.get("Authorization", "")):
                        raise
                return await self._connect_websocket(url, self._headers(_JSON_OR_ANY), protocols)
        except aiohttp.WSServerHandshakeError as error:  # it does not keep the response body
            failure: ClusterError = ApiError(
                error.status,
                HTTPStatus(error.status).phrase,
                "the server rejected the request",
                retry_after=parse_retry_after(error.headers or {}),
            )
        except HTTP_ERRORS as error:
            failure = self._explained(error)
        raise failure

    async def _connect_websocket(
        self, url: URL, headers: CIMultiDict[str], protocols: tuple[str, ...]
    ) -> aiohttp.ClientWebSocketResponse:
        return await self._transport.session.ws_connect(
            url,
            protocols=protocols,
            ssl=self.access.tls_context(),
            headers=headers,
            proxy=self.access.proxy_url or None,
            server_hostname=self.access.tls_server_name or None,
        )

    async def _call(
        self,
        method: str,
        path: str,
        query: str = "",
        *,
        body: Obj | None = None,
        content_type: str = JSON,
        parse: Parser = json.loads,
    ) -> Obj:
        url = self._url(path, query)
        obj = await send_with_retries(self.access, lambda: self._call_once(method, url, body, content_type, parse))
        return without_managed_fields(obj)

    async def _call_once(
        self, method: str, url: URL, body: Obj | None, content_type: str, parse: Parser = json.loads
    ) -> Obj:
        data = None if body is None else _encode(body).encode()
        if self._permit is not None and method != "GET":
            await self._permit()
        complete = await self._exchange(method, url, data, content_type)
        return to_object(complete, secret=self._token.value, parse=parse)

    async def _exchange(self, method: str, url: URL, data: bytes | None, content_type: str) -> Response:
        try:
            async with await self._request(method, url, data, content_type, self._timeout) as response:
                return await self._read(response)
        except HTTP_ERRORS as error:
            failure = self._explained(error)
        # Raised outside the except block, so that aiohttp's error does not become its context.
        raise failure

    async def _read(self, response: aiohttp.ClientResponse) -> Response:
        with closing(Meter(self.budget, response.url.path)) as meter:
            body = await read_body(response.content, meter)
        return Response(response.status, response.reason or "", response.headers, body)

    async def _open(self, path: str, query: str, *, accept: str) -> aiohttp.ClientResponse:
        return await send_with_retries(self.access, lambda: self._open_once(self._url(path, query), accept))

    async def _open_once(self, url: URL, accept: str) -> aiohttp.ClientResponse:
        try:
            async with asyncio.timeout(self.request_timeout):
                response = await self._request("GET", url, None, accept, self._watch_timeout)
                if response.status == 200:
                    return response
                async with response:
                    complete = await self._read(response)
        except HTTP_ERRORS as error:
            failure: ClusterError = self._explained(error)
        else:
            failure = failed(complete, secret=self._token.value)
        raise failure

    async def _request(
        self, method: str, url: URL, data: bytes | None, content_type: str, timeout: aiohttp.ClientTimeout
    ) -> aiohttp.ClientResponse:
        """Send a request. After a 401, repeat it once if the token has been rotated."""
        if self._closed:
            raise Unreachable("the client was closed")
        response, sent = await self._send(method, url, data, content_type, timeout)
        if response.status == 401 and self._token.renewed(sent):
            response.close()
            response, _ = await self._send(method, url, data, content_type, timeout)
        return response

    async def _send(
        self, method: str, url: URL, data: bytes | None, content_type: str, timeout: aiohttp.ClientTimeout
    ) -> tuple[aiohttp.ClientResponse, str]:
        """Return the response, and the Authorization header that was sent.

        `content_type` is that of `data`, or that of the response if there is none.
        """
        headers = self._headers()
        if data is not None:
            headers["Content-Type"] = content_type
        elif content_type != JSON:
            headers["Accept"] = content_type
        response = await self._transport.session.request(
            method,
            url,
            data=data,
            headers=headers,
            timeout=timeout,
            allow_redirects=False,
            ssl=self.access.tls_context(),
            proxy=self.access.proxy_url or None,
            server_hostname=self.access.tls_server_name or None,
        )
        self._clock.note(response.headers.get("Date", ""))
        return response, headers.get("Authorization", "")

    def _headers(self, accept: str = JSON) -> CIMultiDict[str]:
        headers = CIMultiDict({"Accept": accept, "Accept-Encoding": "identity", "User-Agent": USER_AGENT})
        headers.update(self._token.header())
        headers.extend(self.access.impersonation_headers)
        return headers

    def _url(self, path: str, query: str) -> URL:
        return URL(f"{self.access.server}{path}?{query}" if query else self.access.server + path, encoded=True)

    def _explained(self, error: BaseException) -> Unreachable:
        return describe_error(error, timeout=self.request_timeout, connect_timeout=self.connect_timeout)


def _cached(selection: str, name: str | None) -> str:
    return f"{selection}&{_CACHED if name else _CACHED_IN_PAGES}"
