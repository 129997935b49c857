"""A revoked account is detected by watching it, or by a short watch if that is forbidden."""

import asyncio
import base64
import copy
import json

import pytest

from dpu_operator.kube import listwatch
from dpu_operator.kube.access import Access
from dpu_operator.kube.errors import ApiError
from dpu_operator.kube.link import LinkGate
from dpu_operator.kube.listwatch import WATCH_SECONDS, ListWatch
from dpu_operator.model.kinds import ROLE_BINDING, SERVICE_ACCOUNT
from dpu_operator.model.objects import Ref
from dpu_operator.observe.credentials import account_of
from dpu_operator.observe.watches import account
from dpu_operator.observe.watches.account import SHORT, OwnAccount
from dpu_operator.observe.watches.object_store import ObjectStore
from tests.unit.operator.api_server import ApiServer
from tools.programs.waiting import until

ACCOUNT, BINDING = Ref(SERVICE_ACCOUNT, "accounts", "dpu-operator"), Ref(ROLE_BINDING, "ovn", "dpu-operator")
OBJECTS = [
    {
        "apiVersion": ref.kind.api_version,
        "kind": ref.kind.kind,
        "metadata": {"name": ref.name, "namespace": ref.namespace},
    }
    for ref in (ACCOUNT, BINDING)
]


@pytest.fixture(autouse=True)
def short_first_watch_delay(monkeypatch):
    monkeypatch.setattr(listwatch, "FIRST_WATCH_DELAY", 0.01)


def access(sub="system:serviceaccount:accounts:dpu-operator", **bound):
    claims = {"sub": sub, "kubernetes.io": {"namespace": "accounts", "serviceaccount": {}, **bound}}
    body = base64.urlsafe_b64encode(json.dumps(claims).encode()).decode().rstrip("=")
    return Access(server="https://api.tenant.example:6443", ca_pem="", token=f"e30.{body}.c2ln")


@pytest.mark.parametrize(
    "other",
    [
        access("system:admin"),
        access(7),
        access(secret={"name": "dpu-operator-token"}),
        Access(server="https://api", ca_pem="", token="sha256~opaque"),
        Access(server="https://api", ca_pem="", token="a.b.c"),
        Access(server="https://api", ca_pem=""),
    ],
    ids=["a user", "not a string", "a token bound to a Secret", "an opaque token", "not a JWT", "a certificate"],
)
def test_only_unbound_service_account_tokens_are_watched(other):
    assert account_of(access()) == ACCOUNT
    assert account_of(other) is None


@pytest.fixture
async def tenant(monkeypatch):
    monkeypatch.setattr(account, "RECHECK_DELAYS", (0.0, 0.0))
    server, rechecks = ApiServer(OBJECTS), []
    server.access = access()
    own = OwnAccount(server, "ovn", LinkGate(), on_doubt=lambda: rechecks.append(1))
    own.watch()
    yield server, own, rechecks
    await own.close()


async def test_watched_account_allows_long_watches_and_reports_deletion(tenant):
    server, own, rechecks = tenant
    assert own.seconds() == SHORT
    await until(lambda: own.seconds() == WATCH_SECONDS)
    await until(lambda: len(rechecks) == 4)  # two per watched object, from its first list
    await server.delete(ACCOUNT)
    await until(lambda: own.seconds() == SHORT and len(rechecks) > 4)


async def test_forbidden_account_watch_falls_back_to_short_watches(tenant):
    server, own, rechecks = tenant
    server.refuse = lambda verb, ref: ApiError(403, "Forbidden", "no") if ref.kind == ROLE_BINDING else None
    await until(lambda: bool(rechecks))
    assert own.seconds() == SHORT
    assert not own._watches.found()


async def test_renewed_watch_misses_nothing():
    server, requests = ApiServer(OBJECTS), list[str]()
    server.refuse = lambda verb, _: requests.append(verb)
    source = ListWatch(server, ACCOUNT, link=LinkGate())
    store = ObjectStore(source, on_change=lambda _: None)
    running = asyncio.create_task(store.run())
    await until(lambda: source._silence_timeout is not None)
    before = list(requests)
    timeout = source._silence_timeout
    assert timeout is not None
    source.renew()
    while not timeout.expired():  # noqa: ASYNC110 - must catch this exact moment
        await asyncio.sleep(0)
    source.renew()  # a second renewal while the watch is ending
    await until(lambda: requests == [*before, "watch"] and source._silence_timeout is not None)
    server.put(copy.deepcopy(OBJECTS[0]) | {"secrets": [{"name": "new"}]})
    await until(lambda: "secrets" in (store.get(ACCOUNT.name, ACCOUNT.namespace or "").object or {}))
    assert requests.count("list") == before.count("list")
    running.cancel()
    await asyncio.gather(running, return_exceptions=True)
