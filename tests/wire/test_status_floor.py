"""The bench's floor for `status` does all of the recorded work."""

import asyncio

import pytest

from tests.wire.scripted_server import refusing, responding
from tools.bench.status_floor import Recording, replay


def recording(access, paths):
    requests = [(path, 200) for path in paths]
    return Recording(host=access.host, ca=access.ca_pem, pair="", token=access.token, requests=requests)


async def test_each_request_is_sent_once(server, access):
    paths = [f"/api/{number:02}" for number in range(20)]
    server.on_list.extend(responding(200, {}) for _ in paths)
    await asyncio.to_thread(replay, recording(access, paths[:15]), recording(access, paths[15:]))
    assert sorted(request.path for request in server.requests) == paths


async def test_denied_request_is_an_error(server, access):
    server.on_list.append(refusing(403, "Forbidden"))
    with pytest.raises(RuntimeError, match="returned 403, but 200"):
        await asyncio.to_thread(replay, recording(access, ["/api"]))
