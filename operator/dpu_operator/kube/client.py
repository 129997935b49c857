"""One cluster's API: a few verbs on plain dicts, each one request, with no retries and no cache.

Why so thin: between a tenant's change and its copy stand one watch event and one `apply`, and whatever a general client
adds to these is felt in every copy. Retrying is the business of those who know what a failure means (`listwatch`, and
the reconciler that reads back before it decides).
"""

import asyncio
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

from dpu_operator.kinds import SELF_SUBJECT_ACCESS_REVIEW, SUBJECT_ACCESS_REVIEW, Kind, Obj
from dpu_operator.kube import budget as budgets
from dpu_operator.kube import paths
from dpu_operator.kube.access import Access
from dpu_operator.kube.answers import Answer, failed, list_parts, stripped, to_object
from dpu_operator.kube.budget import Meter, TenantBudget
from dpu_operator.kube.errors import ApiError, ClusterError, Unreachable
from dpu_operator.kube.stream import Stream
from dpu_operator.kube.token import BearerToken
from dpu_operator.kube.transport import HTTP_ERRORS, Transport, explained, read_body
from dpu_operator.model.objects import FIELD_MANAGER, Ref

__all__ = ["ApiError", "Cluster", "ClusterError", "Unreachable"]

JSON = "application/json"
APPLY_PATCH = "application/apply-patch+yaml"  # JSON is YAML
MERGE_PATCH = "application/merge-patch+json"
USER_AGENT = FIELD_MANAGER

PAGE = 500
"""Objects in one page of a list."""
PAGE_LIMIT = 300
"""Pages of one list. A tenant with full pages exceeds its budget of objects first, which is the clearer error."""
_CACHED = "resourceVersion=0"
_CACHED_IN_PAGES = "resourceVersion=1&resourceVersionMatch=NotOlderThan"
"""Any version will do for both. For version 0 an API server sends all objects in one answer, whatever the limit."""

Objects = list[Obj]  # inside of Cluster, `list` is the verb

_encode = json.JSONEncoder(separators=(",", ":"), ensure_ascii=False).encode


class Cluster:
    """The API of one cluster as one identity. Must be closed; `async with` does.

    Every method may raise `ApiError` (the server said no) or `Unreachable` (there was no usable answer); neither holds
    anything of the credential. Objects come without `metadata.managedFields`.

    Args:
        access: where and as whom.
        request_timeout: seconds for one whole request with its answer; for a watch, until it starts.
        connect_timeout: seconds for the connection with TLS, when a new one is needed.
        permit: awaited before each write, however long it takes.
        budget: limits what is read from an untrusted cluster.
        manager: in whose name fields are written.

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
        self._permit, self._manager = permit, manager
        self.request_timeout = request_timeout
        self.connect_timeout = min(5.0, request_timeout / 2) if connect_timeout is None else connect_timeout
        self._transport = Transport(access)
        self._token = BearerToken(access)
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

    async def close(self) -> None:
        """End all connections; open watches end with an error, and so does every later request."""
        self._closed = True
        for response in self._watched:
            # The end of aiohttp's session does not wake who waits for more of an answer.
            response.content.set_exception(aiohttp.ClientConnectionError("the client was closed"))
        await self._transport.close()

    async def get(self, ref: Ref) -> Obj:
        """The object; `ApiError` with status 404 where there is none."""
        return await self._call("GET", paths.path(ref.kind, ref.namespace, ref.name))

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
        cached: bool = False,
        keep: Callable[[Obj], Obj] = lambda obj: obj,
    ) -> tuple[Objects, str]:
        """All objects of a kind with `apiVersion` and `kind` filled in, and the list's resourceVersion.

        Args:
            kind: what to list.
            namespace: only there; None for all namespaces, or for a cluster-wide kind.
            name: only the one object of this name (an account may be allowed just that).
            label_selector: as Kubernetes spells it.
            on_node: only the pods of this node.
            fields: another selector of fields, as Kubernetes spells it.
            limit: so many objects are enough.
            cached: what the server has at hand will do. It may be a little old, and it comes at once; the newest takes
                up to 100 ms more, for which the server asks etcd and waits for its own cache.
            keep: reduces an object to what is needed, so that no more than one page is held in full.

        """
        path = paths.path(kind, namespace, None)
        page_size = min(limit or PAGE, budgets.PAGE) if self.budget else limit or PAGE
        selection = paths.selection(name, label_selector, on_node) + f"limit={page_size}"
        selection += f"&fieldSelector={quote(fields, safe='')}" if fields else ""
        query = _cached(selection, name) if cached else selection
        typed = {"apiVersion": kind.api_version, "kind": kind.kind}
        items: Objects = []
        with closing(Meter(self.budget, path)) as meter:
            for _ in range(PAGE_LIMIT):
                metadata, page = list_parts(await self._call("GET", path, query))
                page = [keep(typed | stripped(item)) for item in page]
                meter.add_page(page)
                items += page
                following = metadata.get("continue")
                if not following or (limit and len(items) >= limit):
                    return items, str(metadata.get("resourceVersion", ""))
                query = f"{selection}&continue={quote(str(following), safe='')}"
        raise Unreachable("the server's list does not end", sent=True)

    async def apply(
        self, ref: Ref, obj: Obj, *, force: bool = True, subresource: str | None = None, dry_run: bool = False
    ) -> Obj:
        """Server-side apply as our field manager; unknown fields are refused by the server. Returns what it made of it.

        Args:
            ref: the object's place.
            obj: the fields that we want, with apiVersion, kind and metadata.name.
            force: take fields over that somebody else applied; without it that is an `ApiError` 409.
            subresource: `status`, say.
            dry_run: only ask whether the server would take it.

        """
        # An apply with an unknown field is refused in any case. To validate, the server would parse it again, for keys that a dict has once.
        query = f"fieldManager={self._manager}&fieldValidation=Ignore" + ("&force=true" if force else "")
        query += "&dryRun=All" if dry_run else ""
        path = paths.path(ref.kind, ref.namespace, ref.name, subresource)
        return await self._call("PATCH", path, query, body=obj, content_type=APPLY_PATCH)

    async def merge_patch(self, ref: Ref, body: Obj, *, subresource: str | None = None, dry_run: bool = False) -> Obj:
        """JSON merge patch (RFC 7386): null removes a field. Returns the object afterwards."""
        path = paths.path(ref.kind, ref.namespace, ref.name, subresource)
        query = f"fieldManager={self._manager}" + ("&dryRun=All" if dry_run else "")
        return await self._call("PATCH", path, query, body=body, content_type=MERGE_PATCH)

    async def create(self, kind: Kind, namespace: str | None, obj: Obj) -> Obj:
        """Create the object; `ApiError` 409 where there is one of this name."""
        return await self._call("POST", paths.path(kind, namespace, None), f"fieldManager={self._manager}", body=obj)

    async def delete(self, ref: Ref, *, uid: str | None = None, version: str | None = None) -> None:
        """Delete the object with what it owns, in the background.

        With a uid only if it still is the same one, and with a resourceVersion only if nobody has changed it (else 409).
        """
        body: Obj = {"apiVersion": "v1", "kind": "DeleteOptions", "propagationPolicy": "Background"}
        if uid is not None:
            body["preconditions"] = {"uid": uid} | ({"resourceVersion": version} if version else {})
        await self._call("DELETE", paths.path(ref.kind, ref.namespace, ref.name), body=body)

    async def evict(self, pod: Ref, *, uid: str) -> None:
        """End a pod if its PodDisruptionBudget allows it now; `ApiError` 429 where it does not."""
        body: Obj = {
            "apiVersion": "policy/v1",
            "kind": "Eviction",
            "metadata": {"name": pod.name, "namespace": pod.namespace},
            "deleteOptions": {"preconditions": {"uid": uid}},
        }
        await self._call("POST", paths.path(pod.kind, pod.namespace, pod.name, "eviction"), body=body)

    async def review_access(self, verb: str, ref: Ref, *, subresource: str = "", user: str = "") -> bool:
        """Whether this user, or without one our own identity, may do this to this object; an empty name means any."""
        attributes = {
            "verb": verb,
            "group": ref.kind.group,
            "resource": ref.kind.plural,
            "namespace": ref.namespace or "",
            "name": ref.name,
            **({"subresource": subresource} if subresource else {}),
        }
        kind, who = (SUBJECT_ACCESS_REVIEW, {"user": user}) if user else (SELF_SUBJECT_ACCESS_REVIEW, {})
        review = {"apiVersion": kind.api_version, "kind": kind.kind, "spec": {"resourceAttributes": attributes, **who}}
        status = (await self._call("POST", paths.path(kind, None, None), body=review)).get("status")
        return isinstance(status, dict) and status.get("allowed") is True

    async def version(self) -> Obj:
        """The server's version, as `/version` tells it (`gitVersion` and others)."""
        return await self._call("GET", "/version")

    async def watch(
        self,
        kind: Kind,
        namespace: str | None = None,
        *,
        name: str | None = None,
        label_selector: str | None = None,
        on_node: str | None = None,
        resource_version: str,
        timeout_seconds: int,
    ) -> Stream:
        """Start to watch; returns once the server has accepted. The stream must be closed (`contextlib.aclosing`).

        It gives the changes since the resourceVersion: (`ADDED` | `MODIFIED` | `DELETED` | `BOOKMARK`, object), and
        ends without an error when the server ends it in the regular way, which it does after `timeout_seconds`.
        An ERROR event is raised as `ApiError`. Silence is the caller's to judge.
        """
        query = (
            paths.selection(name, label_selector, on_node)
            + f"watch=true&allowWatchBookmarks=true&timeoutSeconds={timeout_seconds}"
            + f"&resourceVersion={quote(resource_version, safe='')}"
        )
        path = paths.path(kind, namespace, None)
        response = await self._open(path, query)
        self._watched.add(response)
        return Stream(
            response,
            self._explained,
            secret=self._token.value,
            meter=Meter(self.budget, f"{path}/{name}" if name else path),
        )

    async def output(self, ref: Ref, subresource: str, query: str) -> aiohttp.ClientResponse:
        """The running answer for what is no object, such as a log. It must be closed."""
        return await self._open(f"{paths.path(ref.kind, ref.namespace, ref.name)}/{subresource}", query)

    async def socket(
        self, ref: Ref, subresource: str, query: str, *, protocols: tuple[str, ...]
    ) -> aiohttp.ClientWebSocketResponse:
        """A WebSocket to something in the cluster, such as a command in a container. It must be closed."""
        url, headers = (
            self._url(f"{paths.path(ref.kind, ref.namespace, ref.name)}/{subresource}", query),
            self._headers(),
        )
        try:
            async with asyncio.timeout(self.request_timeout):
                try:
                    return await self._upgraded(url, headers, protocols)
                except aiohttp.WSServerHandshakeError as error:
                    if error.status != 401 or not self._token.renewed(headers.get("Authorization", "")):
                        raise
                return await self._upgraded(url, self._headers(), protocols)
        except aiohttp.WSServerHandshakeError as error:  # it does not keep what the server said
            refusal: ClusterError = ApiError(error.status, HTTPStatus(error.status).phrase, "the server refuses")
        except HTTP_ERRORS as error:
            refusal = self._explained(error)
        raise refusal

    async def _upgraded(
        self, url: URL, headers: CIMultiDict[str], protocols: tuple[str, ...]
    ) -> aiohttp.ClientWebSocketResponse:
        return await self._transport.session.ws_connect(
            url,
            protocols=protocols,
            headers=headers,
            proxy=self.access.proxy_url or None,
            server_hostname=self.access.tls_server_name or None,
        )

    async def _call(
        self, method: str, path: str, query: str = "", *, body: Obj | None = None, content_type: str = JSON
    ) -> Obj:
        url = self._url(path, query)
        data = None if body is None else _encode(body).encode()
        if self._permit is not None and method != "GET":
            await self._permit()
        answer = await self._exchange(method, url, data, content_type)
        return to_object(answer, secret=self._token.value)

    async def _exchange(self, method: str, url: URL, data: bytes | None, content_type: str) -> Answer:
        try:
            async with await self._request(method, url, data, content_type, self._timeout) as response:
                return await self._read(response)
        except HTTP_ERRORS as error:
            failure = self._explained(error)
        # outside of the except block: inside of it, the error would become the context of ours
        raise failure

    async def _read(self, response: aiohttp.ClientResponse) -> Answer:
        with closing(Meter(self.budget, response.url.path)) as meter:
            body = await read_body(response.content, meter)
        return Answer(response.status, response.reason or "", response.headers, body)

    async def _open(self, path: str, query: str) -> aiohttp.ClientResponse:
        """The running answer of a watch."""
        url = self._url(path, query)
        try:
            async with asyncio.timeout(self.request_timeout):
                response = await self._request("GET", url, None, JSON, self._watch_timeout)
                if response.status == 200:
                    return response
                async with response:
                    answer = await self._read(response)
        except HTTP_ERRORS as error:
            refusal: ClusterError = self._explained(error)
        else:
            refusal = failed(answer, secret=self._token.value)
        raise refusal

    async def _request(
        self, method: str, url: URL, data: bytes | None, content_type: str, timeout: aiohttp.ClientTimeout
    ) -> aiohttp.ClientResponse:
        """The answer; where the token was renewed before the request came, that of a second one."""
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
        """The answer, and the Authorization header that the request had."""
        headers = self._headers()
        if data is not None:
            headers["Content-Type"] = content_type
        response = await self._transport.session.request(
            method,
            url,
            data=data,
            headers=headers,
            timeout=timeout,
            allow_redirects=False,
            proxy=self.access.proxy_url or None,
            server_hostname=self.access.tls_server_name or None,
        )
        return response, headers.get("Authorization", "")

    def _headers(self) -> CIMultiDict[str]:
        headers = CIMultiDict({"Accept": JSON, "Accept-Encoding": "identity", "User-Agent": USER_AGENT})
        headers.update(self._token.header())
        headers.extend(self.access.impersonation_headers)
        return headers

    def _url(self, path: str, query: str) -> URL:
        return URL(f"{self.access.server}{path}?{query}" if query else self.access.server + path, encoded=True)

    def _explained(self, error: BaseException) -> Unreachable:
        return explained(error, timeout=self.request_timeout, connect_timeout=self.connect_timeout)


def _cached(selection: str, name: str | None) -> str:
    return f"{selection}&{_CACHED if name else _CACHED_IN_PAGES}"
