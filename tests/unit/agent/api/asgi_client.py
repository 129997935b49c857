"""Calls an ASGI application without a server."""

import asyncio
import json
from dataclasses import dataclass


@dataclass(frozen=True)
class Response:
    status_code: int
    headers: dict[str, str]
    text: str

    def json(self):
        return json.loads(self.text)


class Client:
    """Calls the application as a server would."""

    def __init__(self, app):
        self._app = app

    def get(self, path):
        return self.request("GET", path)

    def request(self, method, path):
        scope = {
            "type": "http", "asgi": {"version": "3.0"}, "http_version": "1.1", "method": method, "scheme": "http",
            "path": path, "raw_path": path.encode(), "root_path": "", "query_string": b"", "headers": [],
            "server": ("127.0.0.1", 9917), "client": ("127.0.0.1", 1),
        }  # fmt: skip
        sent = []

        async def receive():
            return {"type": "http.request", "body": b"", "more_body": False}

        async def send(message):
            sent.append(message)

        asyncio.run(self._app(scope, receive, send))
        start, *body = sent
        headers = {name.decode(): value.decode() for name, value in start["headers"]}
        return Response(start["status"], headers, b"".join(one.get("body", b"") for one in body).decode())
