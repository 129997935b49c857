"""The fast path for copies: the newest version wins, writes to one object are serialized, and failures are survived."""

import asyncio
import logging
from typing import Any, cast

import pytest

from dpu_operator.apply.copy_sync import Copier
from dpu_operator.kube.errors import ApiError, Unreachable
from dpu_operator.kube.throttle import Throttle
from dpu_operator.model.kinds import CONFIG_MAP, SECRET
from dpu_operator.model.objects import Ref
from dpu_operator.model.planned import Apply
from tests.unit.operator.api_server import ApiServer
from tests.unit.operator.example_world import NAMESPACE

A, B = Ref(CONFIG_MAP, NAMESPACE, "a"), Ref(CONFIG_MAP, NAMESPACE, "b")
CERT = Ref(SECRET, NAMESPACE, "ovn-cert")


class Copying:
    """A copier whose writes a test can block."""

    def __init__(self):
        self.server = ApiServer()
        self.wrote = []
        self.copier = Copier(cast("Any", self.server), Throttle(), wrote=lambda ref, obj: self.wrote.append((ref, obj)))
        self.made = []
        self.holds = {}
        self.waiting = []
        self.server.gate = self._gate

    async def _gate(self, ref):
        if hold := self.holds.get(ref):
            self.waiting.append(ref)
            await hold.wait()

    def hold(self, ref):
        return self.holds.setdefault(ref, asyncio.Event())

    def offer(self, ref, value):
        def make():
            self.made.append(value)
            meta = {"name": ref.name, "namespace": ref.namespace}
            obj = {"apiVersion": "v1", "kind": ref.kind.kind, "metadata": meta, "data": {"v": value}}
            return Apply(ref, obj, "The tenant's object has changed.", replaces=True)

        self.copier.offer(ref, make)

    def values(self, ref):
        return [body["data"]["v"] for _, r, body in self.server.writes if r == ref]

    async def settled(self):
        """Let all runnable tasks proceed."""
        for _ in range(50):
            await asyncio.sleep(0)


async def test_offer_is_written_at_once_and_reported():
    c = Copying()
    c.offer(A, "1")
    await c.settled()
    assert c.values(A) == ["1"]
    assert [(ref, (obj or {})["data"]) for ref, obj in c.wrote] == [(A, {"v": "1"})]


async def test_superseded_offers_are_never_built():
    c = Copying()
    hold = c.hold(A)
    c.offer(A, "1")
    await c.settled()
    for value in "2345":
        c.offer(A, value)
    hold.set()
    await c.settled()
    assert c.values(A) == ["1", "5"]
    assert c.made == ["1", "5"]
    assert c.server.objects[A]["data"] == {"v": "5"}


async def test_writes_are_serialized_per_object():
    c = Copying()
    hold = c.hold(A)
    for value in "123":
        c.offer(A, value)
        await c.settled()
        c.offer(B, value)
        await c.settled()
    assert c.waiting == [A], "the second write of A waits for the first"
    assert c.values(B) == ["1", "2", "3"]
    hold.set()
    await c.settled()
    assert c.values(A) == ["1", "3"]


@pytest.mark.parametrize("error", [ApiError(500, "InternalError", "no"), Unreachable("timed out", sent=True)])
async def test_copier_survives_a_failed_write(error):
    c = Copying()
    hold = c.hold(A)
    c.server.refuse = lambda _verb, ref: error if ref == A else None
    c.offer(A, "1")
    await c.settled()
    c.offer(A, "2")
    hold.set()
    await c.settled()
    assert c.made == ["1", "2"], "the update that arrived in the meantime is still attempted"
    assert c.wrote == []
    c.server.refuse = lambda _verb, _ref: None
    c.offer(A, "3")
    await c.settled()
    assert c.server.objects[A]["data"] == {"v": "3"}


async def test_secret_failure_is_logged_at_debug_without_content(caplog):
    caplog.set_level(logging.DEBUG, logger="dpu_operator")
    c = Copying()
    c.server.refuse = lambda _verb, _ref: ApiError(422, "Invalid", "tls.key: m4rk3r")
    c.offer(CERT, "m4rk3r")
    await c.settled()
    assert [record.levelname for record in caplog.records] == ["DEBUG"]
    assert "m4rk3r" not in caplog.text


async def test_close_cancels_queued_and_running_writes():
    c = Copying()
    c.hold(A)
    c.offer(A, "1")
    await c.settled()
    c.offer(A, "2")
    async with asyncio.timeout(60):
        await c.copier.close()
    await c.settled()
    assert c.server.writes == []
    assert c.made == ["1"]


async def test_nothing_is_written_after_closing():
    """A watch may deliver one more event during shutdown."""
    c = Copying()
    await c.copier.close()
    c.offer(A, "1")
    await c.settled()
    assert c.server.writes == []
    await c.copier.close()
