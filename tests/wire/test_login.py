"""A command renews its credential and respects Retry-After. The operator does neither in its client."""

import asyncio
import dataclasses
import json
import os
import ssl
from contextlib import aclosing

import pytest

from dpu_operator.kube import login, retries
from dpu_operator.kube.client import ApiError, Cluster
from dpu_operator.kube.kubeconfig.admin_access import admin_access
from dpu_operator.kube.user_errors import user_errors
from dpu_operator.model.kinds import POD
from dpu_operator.model.objects import Ref
from dpu_shared.errors import UserError
from tests.unit.operator.hostile_kubeconfigs import jwt
from tests.wire.admin_kubeconfigs import EXEC_VERSION, ID_TOKEN, environment, oidc, write
from tests.wire.scripted_server import TIMEOUT, refusing

__all__ = ["environment", "write"]

REJECT = refusing(401, "Unauthorized")
A_POD = Ref(POD, "shop", "a")
PAST, FUTURE = "2020-01-01T00:00:00Z", "2999-01-01T00:00:00Z"


class Plugin:
    """An exec plugin that prints a file, and counts its runs."""

    def __init__(self, folder):
        self.output, self._log = folder / "credential", folder / "runs"
        script = f"echo >>{self._log}; cat {self.output}"
        self.user = {"exec": {"apiVersion": EXEC_VERSION, "command": "sh", "args": ["-c", script]}}
        self.returns(token="old")

    def returns(self, **status):
        self.output.write_text(json.dumps({"apiVersion": EXEC_VERSION, "kind": "ExecCredential", "status": status}))

    @property
    def runs(self):
        return len(self._log.read_text())


@pytest.fixture
def plugin(tmp_path):
    return Plugin(tmp_path)


@pytest.fixture
def delays(monkeypatch):
    slept = []

    async def sleep(seconds):
        slept.append(seconds)

    monkeypatch.setattr(retries, "sleep", sleep)
    return slept


def connect(access):
    return Cluster(access, request_timeout=TIMEOUT, connect_timeout=TIMEOUT)


def tokens(server):
    return [request.headers.get("authorization", "").removeprefix("Bearer ") for request in server.requests]


def busy(code=429, seconds="2"):
    return refusing(code, "Busy", headers={"Retry-After": seconds} if seconds else None)


async def send(access, server, verb, *responses):
    """Send a request that gets these responses and then succeeds."""
    {"watch": server.on_watch, "create": server.on_other, "evict": server.on_other}.get(verb, server.on_list).extend(
        responses
    )
    async with connect(access) as cluster:
        match verb:
            case "get":
                await cluster.get(A_POD)
            case "create":
                await cluster.create(POD, "shop", {"kind": "Pod"})
            case "evict":
                await cluster.evict(A_POD, uid="1")
            case "watch":
                async with aclosing(await cluster.watch(POD, resource_version="1", timeout_seconds=9)):
                    pass
            case "exec":
                with pytest.raises(ApiError, match="HTTP 200"):  # the server has no WebSockets
                    await cluster.socket(A_POD, "exec", "", protocols=())


@pytest.mark.parametrize("verb", ["get", "create", "evict", "watch", "exec"])
async def test_plugin_runs_again_after_401(server, write, plugin, verb):
    access = admin_access(write(plugin.user))
    plugin.returns(token="new")
    await send(access, server, verb, REJECT)
    await send(dataclasses.replace(access, as_user="ann"), server, verb)
    assert (tokens(server), plugin.runs) == (["old", "new", "new"], 2)
    assert server.requests[-1].headers["impersonate-user"] == "ann"


@pytest.mark.parametrize(("expires", "sent"), [(PAST, "new"), (FUTURE, "old")])
async def test_plugin_runs_again_on_expiry(server, write, plugin, expires, sent):
    plugin.returns(token="old", expirationTimestamp=expires)
    access = admin_access(write(plugin.user))
    plugin.returns(token="new")
    await send(access, server, "get")
    assert tokens(server) == [sent]


async def test_concurrent_requests_share_one_renewal(server, write, plugin):
    async def only_new(exchange):
        await (server.listing if exchange.request.headers["authorization"] == "Bearer new" else REJECT)(exchange)

    access = admin_access(write(plugin.user))
    plugin.returns(token="new")
    await asyncio.gather(*(send(access, server, "get", only_new, only_new) for _ in range(8)))
    assert plugin.runs == 2


@pytest.mark.parametrize(
    ("code", "token", "sent"), [(401, "new", ["old", "new"]), (401, "old", ["old"]), (403, "new", ["old"])]
)
async def test_lasting_rejection_reaches_the_caller(server, write, plugin, *, code, token, sent):
    access = admin_access(write(plugin.user))
    plugin.returns(token=token)
    with pytest.raises(ApiError, match=f"HTTP {code}"):
        await send(access, server, "get", *[refusing(code, "No")] * 2)
    assert tokens(server) == sent


async def test_new_certificate_gets_a_new_connection(server, write, plugin, certificates, tmp_path):
    server.context = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH, cadata=certificates.authority.cert)
    server.context.load_cert_chain(*certificates.server.write(tmp_path, "server"))
    server.context.verify_mode = ssl.CERT_REQUIRED

    async def only_renewed(exchange):
        await (server.listing if "renewed" in str(exchange.client_certificate["subject"]) else REJECT)(exchange)

    old, new = certificates.client, certificates.authority.client("renewed")
    plugin.returns(clientCertificateData=old.cert, clientKeyData=old.key)
    access = admin_access(write(plugin.user))
    plugin.returns(clientCertificateData=new.cert, clientKeyData=new.key)
    await send(access, server, "get", only_renewed, only_renewed)
    assert [request.connection for request in server.requests] == [1, 2]


@pytest.mark.parametrize(("delay", "runs"), [(0, 3), (3600, 2)])
async def test_failed_plugin_is_named_and_runs_again_later(server, write, plugin, monkeypatch, *, delay, runs):
    monkeypatch.setattr(login, "FAILURE_DELAY", delay)
    access = admin_access(write(plugin.user))
    plugin.output.unlink()
    for _ in range(2):
        with pytest.raises(UserError, match=r"HTTP 401.*The credential plugin sh failed"), user_errors(access, ""):
            await send(access, server, "get", REJECT)
    assert plugin.runs == runs


async def test_waiting_plugin_does_not_block_the_command(server, write, plugin, monkeypatch):
    monkeypatch.setattr(login, "RENEWAL_TIMEOUT", 0)
    access = admin_access(write(plugin.user))
    plugin.output.unlink()
    os.mkfifo(plugin.output)
    for _ in range(2):
        with pytest.raises(UserError, match="renewal has not finished"), user_errors(access, ""):
            await send(access, server, "get", REJECT)
    plugin.returns(token="new")
    await server.until(lambda: not access.login.problem)
    await send(access, server, "get")
    assert (tokens(server)[-1], plugin.runs) == ("new", 2)


@pytest.mark.parametrize("replace", [str, os.mkfifo], ids=["deleted", "pipe"])
async def test_plugin_needs_no_kubeconfig_to_run_again(server, write, plugin, tmp_path, replace):
    access = admin_access(write(plugin.user))
    (tmp_path / "config").unlink()
    replace(tmp_path / "config")
    plugin.returns(token="new")
    await send(access, server, "get", REJECT)


@pytest.mark.parametrize("context", ["config", "renamed"])
async def test_new_login_is_read_from_the_kubeconfig(server, write, tmp_path, context):
    access = admin_access(write({"token": "old"}))
    write({"token": "new"}, name=context)
    (tmp_path / context).rename(tmp_path / "config")
    await send(access, server, "get", REJECT)
    assert (tokens(server), server.accepted) == (["old", "new"], 1)


async def test_switched_context_is_not_followed(server, write, tmp_path):
    access = admin_access(f"{tmp_path / 'other'}:{write({'token': 'old'})}")
    write({"token": "other"}, name="other")
    write({"token": "new"})
    await send(access, server, "get", REJECT)
    assert tokens(server) == ["old", "new"]


async def test_token_of_another_server_is_never_sent(server, write):
    access = admin_access(write({"token": "old"}))
    write({"token": "new"}, {"server": f"https://127.0.0.1:{server.port}/other"})
    with pytest.raises(ApiError, match="HTTP 401"):
        await send(access, server, "get", REJECT)
    assert tokens(server) == ["old"]


async def test_rotated_refresh_token_is_kept(server, write, tmp_path):
    issuer = f"https://127.0.0.1:{server.port}"

    def reply(**body):
        return lambda exchange: exchange.respond(200, body)

    server.on_list.extend([reply(token_endpoint=issuer), REJECT, reply(token_endpoint=issuer)])
    server.on_other.extend(
        reply(access_token="a", id_token=each, refresh_token="second") for each in (jwt({"exp": 2}), ID_TOKEN)
    )
    config = {"id-token": jwt({"exp": 1}), "refresh-token": "first", "idp-issuer-url": issuer}
    path = write(oidc(**config, **{"idp-certificate-authority": str(tmp_path / "ca.crt")}))
    await send(await asyncio.to_thread(admin_access, path), server, "get")
    assert b"refresh_token=second" in server.requests[-2].body
    assert tokens(server)[-1] == ID_TOKEN


@pytest.mark.parametrize("verb", ["get", "create", "watch", "exec"])
async def test_retry_after_is_respected(server, write, delays, verb):
    await send(admin_access(write({"token": "t"})), server, verb, busy(), busy(503, "7"), busy(429, "0"))
    assert delays == [2, 7, 0]


@pytest.mark.parametrize(
    ("verb", "response", "expected"),
    [
        pytest.param("get", busy(), [2] * 10, id="ten retries"),
        pytest.param("get", busy(seconds="150"), [150] * 2, id="total delay"),
        pytest.param("get", busy(seconds=""), [], id="no header"),
        pytest.param("get", busy(409), [], id="other status"),
        pytest.param("evict", busy(), [], id="eviction"),
    ],
)
async def test_retries_are_limited(server, write, delays, *, verb, response, expected):
    with pytest.raises(ApiError, match="Busy"):
        await send(admin_access(write({"token": "t"})), server, verb, *[response] * 11)
    assert (delays, len(server.requests)) == (expected, len(expected) + 1)


async def test_tenant_cannot_stall_a_command(server, access, delays):
    with pytest.raises(ApiError):
        await send(access.with_retries(), server, "get", busy(seconds="10"), busy())
    assert delays == [10]


async def test_operator_gets_a_429_at_once(server, write):
    with pytest.raises(ApiError):
        await send(admin_access(write({"token": "t"}), lasting=True), server, "get", busy())
