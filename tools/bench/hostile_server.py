"""The API server of a tenant that misbehaves, as a process on loopback.

It serves the objects of the lab's tenant. The first segment of a request's path selects the behaviour.
"""

import asyncio
import contextlib
import itertools
import json
import ssl
import sys
import tempfile
from collections.abc import Iterator
from typing import Any

from aiohttp import web

BEHAVIOURS = {
    "large-nodes": "4,000 Nodes with an annotation of 250 kB",
    "dense": "57 MiB of `{}` in one response",
    "many-nodes": "50,000 Nodes",
    "events": "2,000 Nodes whose labels change continuously",
    "copies": "a ConfigMap of 900 kB that changes 20 times a second",
    "gateways": "a Node with 3,000 gateway addresses and next hops",
}
_NODE_COUNTS = {"large-nodes": 4000, "many-nodes": 50_000, "events": 2000, "gateways": 1}
_GATEWAY = "k8s.ovn.org/l3-gateway-config"
_ANNOTATIONS = {
    "large-nodes": {_GATEWAY: "x" * 250_000},
    "gateways": {
        _GATEWAY: json.dumps({"default": {"ip-addresses": ["192.0.2.7"] * 3000, "next-hops": ["192.0.2.1"] * 3000}})
    },
}

Object = dict[str, Any]


class HostileServer:
    """Serves lists and watches of these objects, given by plural."""

    def __init__(self, objects: dict[str, list[Object]]) -> None:
        self._objects = objects

    async def handle(self, request: web.BaseRequest) -> web.StreamResponse:
        """Handle one request."""
        behaviour, *_, plural = request.path.strip("/").split("/")
        name = request.query.get("fieldSelector", "").partition("metadata.name=")[2]
        if request.method != "GET":
            return web.json_response({"status": {"allowed": True}})
        if "watch" in request.query:
            return await self._watch(request, behaviour, plural, name)
        items = [each for each in self._objects.get(plural, []) if name in ("", each["metadata"]["name"])]
        following = ""
        if plural == "nodes" and behaviour == "dense":
            return web.Response(body=b'{"items":[' + b"{}," * 19_900_000 + b"{}]}", content_type="application/json")
        if plural == "nodes":
            start = int(request.query.get("continue", 0))
            count = _NODE_COUNTS.get(behaviour, 0)
            end = min(count, start + int(request.query["limit"]))
            items = [*([] if start else items), *(_node(behaviour, number, 1) for number in range(start, end))]
            following = str(end) if end < count else ""
        metadata = {"resourceVersion": "1", "continue": following}
        return web.json_response({"kind": "List", "metadata": metadata, "items": items})

    async def _watch(self, request: web.BaseRequest, behaviour: str, plural: str, name: str) -> web.StreamResponse:
        response = web.StreamResponse(headers={"Content-Type": "application/json"})
        await response.prepare(request)
        with contextlib.suppress(ConnectionError):
            for pause, item in self._changes(behaviour, plural, name):
                await response.write(json.dumps({"type": "MODIFIED", "object": item}).encode() + b"\n")
                await asyncio.sleep(pause)
            await asyncio.Event().wait()
        return response

    def _changes(self, behaviour: str, plural: str, name: str) -> Iterator[tuple[float, Object]]:
        versions = itertools.count(1_000_000)
        if (behaviour, plural) == ("events", "nodes"):
            yield from ((0, _node(behaviour, version % 2000, version)) for version in versions)
        if (behaviour, name) == ("copies", "ovnkube-config"):
            (source,) = (each for each in self._objects[plural] if each["metadata"]["name"] == name)
            for version in versions:
                metadata = source["metadata"] | {"resourceVersion": str(version)}
                yield 0.05, source | {"metadata": metadata, "data": source["data"] | {"large": f"{version:<900000}"}}


def _node(behaviour: str, number: int, version: int) -> Object:
    metadata = {"name": f"node-{number}", "resourceVersion": str(version), "labels": {"version": str(version)}}
    return {"metadata": metadata | {"annotations": _ANNOTATIONS.get(behaviour, {})}}


async def _serve(config: Object) -> None:
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    with tempfile.NamedTemporaryFile("w") as pair:
        pair.write(config["pair"])
        pair.flush()
        context.load_cert_chain(pair.name)
    runner = web.ServerRunner(web.Server(HostileServer(config["objects"]).handle, handler_cancellation=True))
    await runner.setup()
    await web.TCPSite(runner, "127.0.0.1", config["port"], ssl_context=context).start()
    print("ready", flush=True)
    await asyncio.to_thread(sys.stdin.read)


if __name__ == "__main__":
    asyncio.run(_serve(json.loads(sys.stdin.readline())))
