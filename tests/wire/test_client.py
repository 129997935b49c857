"""The requests that the client sends, and how it handles valid and invalid responses."""

import asyncio
import contextlib
import dataclasses
import datetime as dt
import json
import socket

import pytest
from hypothesis import given
from hypothesis import strategies as st

from dpu_operator.kube import client as client_module
from dpu_operator.kube.access import Access
from dpu_operator.kube.client import Cluster
from dpu_operator.kube.errors import ApiError, Unreachable
from dpu_operator.kube.responses import Lines
from dpu_operator.kube.transport import Transport
from dpu_operator.model.kinds import CONFIG_MAP, DAEMON_SET, NODE, SECRET
from dpu_operator.model.objects import Ref
from tests.wire.client_settings import SHORT_TIMEOUT, TOKEN
from tests.wire.scripted_server import config_map, hang, refusing, responding

pytestmark = pytest.mark.usefixtures("virtual_time")

HERE = Ref(CONFIG_MAP, "tenant", "ovn-ca")


async def cut(exchange):
    exchange.cut()


# --- requests ---------------------------------------------------------------------------------------------------


async def test_apply_is_server_side_with_our_field_manager(server, cluster):
    obj = config_map("ovn-ca", 1, text="ü")
    assert await cluster.apply(HERE, obj) == obj
    (request,) = server.requests
    assert (request.method, request.path) == ("PATCH", "/api/v1/namespaces/tenant/configmaps/ovn-ca")
    assert request.query == {"fieldManager": "dpu-network-operator", "fieldValidation": "Ignore", "force": "true"}
    assert request.headers["content-type"] == "application/apply-patch+yaml"
    assert request.headers["accept"] == "application/json"
    assert request.headers["authorization"] == f"Bearer {TOKEN}"
    assert request.headers["user-agent"] == "dpu-network-operator"
    assert json.loads(request.body) == obj


async def test_time_is_the_servers(server, cluster):
    server.on_other.append(responding(200, {}, Date="Wed, 20 May 2020 12:00:00 GMT"))
    await cluster.apply(HERE, {})
    assert f"{cluster.now():%Y-%m-%d %H:%M %Z}" == "2020-05-20 12:00 UTC"


@pytest.mark.parametrize("date", ["", "soon", "Fri, 31 Dec 9999 23:59:59 GMT", "Wed, 20 May 2020 12:00:00 -0000"])
async def test_time_is_local_without_a_valid_date(server, cluster, date):
    server.on_other.append(responding(200, {}, Date=date))
    await cluster.apply(HERE, {})
    assert dt.datetime.now(dt.UTC) - cluster.now() < dt.timedelta(minutes=1)


async def test_apply_without_force_reports_conflicts(server, cluster):
    server.on_other.append(refusing(409, "Conflict", "Apply failed with 1 conflict"))
    with pytest.raises(ApiError) as caught:
        await cluster.apply(HERE, {}, force=False)
    assert caught.value.conflict
    assert "force" not in server.requests[0].query


async def test_a_status_is_applied_as_a_subresource(server, cluster):
    await cluster.apply(Ref(DAEMON_SET, "tenant", "x"), {}, subresource="status")
    assert server.requests[0].path == "/apis/apps/v1/namespaces/tenant/daemonsets/x/status"


async def test_merge_patch_request(server, cluster):
    await cluster.merge_patch(
        Ref(NODE, None, "dpu-1"), {"metadata": {"annotations": {"a": None}}}, subresource="status"
    )
    (request,) = server.requests
    assert (request.method, request.path) == ("PATCH", "/api/v1/nodes/dpu-1/status")
    assert request.headers["content-type"] == "application/merge-patch+json"
    assert json.loads(request.body) == {"metadata": {"annotations": {"a": None}}}


async def test_create_posts_to_the_collection(server, cluster):
    await cluster.create(SECRET, "tenant", {"kind": "Secret"})
    assert (server.requests[0].method, server.requests[0].path) == ("POST", "/api/v1/namespaces/tenant/secrets")


async def test_a_deletion_is_guarded_by_the_uid(server, cluster):
    await cluster.delete(HERE, uid="u-1")
    await cluster.delete(HERE)
    guarded, plain = (json.loads(request.body) for request in server.requests)
    assert guarded["preconditions"] == {"uid": "u-1"}
    assert "preconditions" not in plain
    assert server.requests[0].method == "DELETE"


async def test_impersonation_headers_are_sent_only_if_set(server, access):
    acting = dataclasses.replace(access, as_user="system:node:a", as_groups=("system:nodes", "system:authenticated"))
    for who in (access, acting):
        server.on_other.append(responding(201, {"status": {"allowed": True}}))
        async with Cluster(who) as cluster:
            assert await cluster.review_access("patch", Ref(NODE, None, ""), subresource="status")
    plain, acted = server.requests
    assert json.loads(plain.body)["spec"]["resourceAttributes"]["subresource"] == "status"
    assert not [name for name in plain.headers if name.startswith("impersonate")]
    assert acted.headers["impersonate-user"] == "system:node:a"
    assert acted.headers["impersonate-group"] == "system:nodes, system:authenticated"
    assert acted.headers["authorization"] == plain.headers["authorization"]


async def test_access_review_names_the_object(server, cluster):
    server.on_other.append(responding(201, {"status": {"allowed": True}}))
    server.on_other.append(responding(201, {"status": {"allowed": "yes"}}))
    server.on_other.append(responding(201, {}))
    allowed = [await cluster.review_access("watch", Ref(DAEMON_SET, "tenant", "ovnkube-node")) for _ in range(3)]
    assert allowed == [True, False, False]
    assert server.requests[0].path == "/apis/authorization.k8s.io/v1/selfsubjectaccessreviews"
    assert json.loads(server.requests[0].body)["spec"]["resourceAttributes"] == {
        "verb": "watch",
        "group": "apps",
        "resource": "daemonsets",
        "namespace": "tenant",
        "name": "ovnkube-node",
    }


async def test_version_request(server, cluster):
    server.on_list.append(responding(200, {"gitVersion": "v1.33.1"}))
    assert await cluster.version() == {"gitVersion": "v1.33.1"}
    assert server.requests[0].path == "/version"


async def test_list_follows_all_pages(server, cluster):
    first = {
        "kind": "XList",
        "metadata": {"resourceVersion": "7", "continue": "a/b+c=&limit=1"},
        "items": [{"metadata": {"name": "a"}}],
    }
    second = {"kind": "XList", "metadata": {"resourceVersion": "7"}, "items": [{"metadata": {"name": "b"}}]}
    server.on_list.extend([responding(200, first), responding(200, second)])
    items, version = await cluster.list(CONFIG_MAP, "tenant", label_selector="a in (b),c!=d", cached=True)
    assert ([item["metadata"]["name"] for item in items], version) == (["a", "b"], "7")
    assert [request.query.get("continue") for request in server.requests] == [None, "a/b+c=&limit=1"]
    assert {request.query["labelSelector"] for request in server.requests} == {"a in (b),c!=d"}
    assert {request.query["limit"] for request in server.requests} == {"500"}
    assert not server.requests[1].query.keys() & {"resourceVersion", "resourceVersionMatch"}, "refused with `continue`"


async def test_list_stops_at_the_limit(server, cluster):
    pages = (
        {"kind": "XList", "metadata": {"continue": "x"}, "items": items}
        for items in ([], [{"metadata": {"name": "a"}}])
    )
    server.on_list.extend(responding(200, page) for page in pages)
    items, _ = await cluster.list(CONFIG_MAP, limit=1)
    assert (len(items), len(server.requests)) == (1, 2)


async def test_each_page_is_reduced_before_the_next_request(server, cluster):
    server.items = [{"metadata": {"name": "a"}}]
    server.on_list.append(responding(200, {"kind": "XList", "metadata": {"continue": "x"}, "items": server.items}))
    items, _ = await cluster.list(CONFIG_MAP, keep=lambda _: {"after": len(server.requests)})
    assert items == [{"after": 1}, {"after": 2}]


async def test_cluster_wide_list_has_no_namespace_in_path(server, cluster):
    await cluster.list(DAEMON_SET)
    assert server.requests[0].path == "/apis/apps/v1/daemonsets"


async def test_list_can_select_cordoned_nodes(server, cluster):
    await cluster.list(NODE, fields="spec.unschedulable=true")
    await cluster.list(NODE)
    assert [request.query.get("fieldSelector") for request in server.requests] == ["spec.unschedulable=true", None]


async def test_list_items_are_typed_and_have_no_managed_fields(server, cluster):
    server.items = [{"metadata": {"name": "a", "managedFields": [{"manager": "x"}]}, "data": {"kept": "as it is"}}]
    items, _ = await cluster.list(CONFIG_MAP, "tenant")
    assert items == [{"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "a"}, "data": {"kept": "as it is"}}]


async def test_endless_list_is_abandoned(server, cluster, monkeypatch):
    monkeypatch.setattr(client_module, "PAGE_LIMIT", 3)
    server.on_list.extend([responding(200, {"kind": "XList", "metadata": {"continue": "x"}, "items": None})] * 9)
    with pytest.raises(Unreachable, match="too many pages"):
        await cluster.list(CONFIG_MAP)
    assert len(server.requests) == 3


@pytest.mark.parametrize("name", ["../secrets/x", "a/b", "a?b=c", "a#b", "a%2fb", "a b", "ä"])
async def test_names_are_quoted_in_paths(server, cluster, name):
    await cluster.get(Ref(CONFIG_MAP, "tenant", name))
    folder, _, last = server.requests[0].path.rpartition("/")
    assert folder == "/api/v1/namespaces/tenant/configmaps"
    assert "." not in last.replace("..%2F", "") or "%2F" in last


@pytest.mark.parametrize("name", ["", ".", ".."])
async def test_invalid_name_is_not_sent(server, cluster, name):
    for ref in (Ref(CONFIG_MAP, "tenant", name), Ref(CONFIG_MAP, name or "..", "a")):
        with pytest.raises(ValueError, match="not a name"):
            await cluster.delete(ref)
    assert server.requests == []


async def test_requests_share_a_connection(server, cluster):
    for _ in range(5):
        await cluster.version()
    assert server.accepted == 1


# --- error responses ---------------------------------------------------------------------------------------------


async def test_status_message_is_shown_on_one_line(server, cluster):
    server.on_other.append(refusing(422, "Invalid", "spec.a: Required value\n\x1b[31mspec.b: Invalid\t value"))
    with pytest.raises(ApiError) as caught:
        await cluster.create(CONFIG_MAP, "tenant", {})
    assert str(caught.value) == "HTTP 422 Invalid: spec.a: Required value [31mspec.b: Invalid value"


async def test_long_message_is_truncated(server, cluster):
    server.on_other.append(refusing(422, "Invalid", "x" * 100_000))
    with pytest.raises(ApiError) as caught:
        await cluster.create(CONFIG_MAP, "tenant", {})
    assert len(caught.value.message) == 500


@pytest.mark.parametrize(
    ("headers", "details", "seconds"),
    [
        ({"Retry-After": "7"}, {}, 7.0),
        ({"Retry-After": "Wed, 21 Oct 2026 07:28:00 GMT"}, {}, None),
        ({}, {"retryAfterSeconds": 3}, 3.0),
        ({}, {"retryAfterSeconds": "3"}, None),
        ({}, {}, None),
    ],
)
async def test_retry_after_is_read_from_header_or_status(server, cluster, headers, details, seconds):
    server.on_list.append(refusing(429, "TooManyRequests", "later", headers, **details))
    with pytest.raises(ApiError) as caught:
        await cluster.get(HERE)
    assert caught.value.retry_after == seconds


async def test_a_redirect_is_not_followed(server, cluster):
    location = f"https://127.0.0.1:{server.port}/elsewhere"
    for status in (301, 302, 303, 307, 308, 304):
        server.on_list.append(responding(status, b"", Location=location))
        with pytest.raises(Unreachable, match=f"HTTP {status}, and redirects are not followed"):
            await cluster.get(HERE)
    assert {request.path for request in server.requests} == {HERE.kind.path("tenant", "ovn-ca")}


@pytest.mark.parametrize(
    ("body", "content_type"),
    [(b"<html>please log in</html>", "text/html"), (b"{}", "text/plain"), (b"[1]", "application/json"),
     (b"{'a': 1}", "application/json"), (b"\xff\xfe", "application/json"), (b"", "application/json"),
     (b"[" * 100_000, "application/json")],
)  # fmt: skip
async def test_non_kubernetes_response_is_unreachable(server, cluster, body, content_type):
    server.on_list.append(responding(200, body, content_type))
    with pytest.raises(Unreachable, match="not a Kubernetes object"):
        await cluster.get(HERE)


async def test_unrequested_compression_is_not_decoded(server, cluster):
    server.on_list.append(responding(200, b"\x1f\x8b" + b"\0" * 100, **{"Content-Encoding": "gzip"}))
    with pytest.raises(Unreachable, match="not a Kubernetes object"):
        await cluster.get(HERE)
    assert server.requests[0].headers["accept-encoding"] == "identity"


async def test_huge_response_is_abandoned(server, cluster, monkeypatch):
    monkeypatch.setattr("dpu_operator.kube.transport.BODY_LIMIT", 1 << 20)
    server.on_list.append(responding(200, b" " * (8 << 20)))
    with pytest.raises(Unreachable, match="larger than 1 MiB"):
        await cluster.get(HERE)
    assert (await cluster.version())["kind"] == "ConfigMapList"


# --- no response -------------------------------------------------------------------------------------------------


@SHORT_TIMEOUT
async def test_timed_out_write_counts_as_sent(server, cluster):
    server.on_other.append(hang)
    with pytest.raises(Unreachable, match=r"timed out after 0.4 s") as caught:
        await cluster.apply(HERE, {})
    assert caught.value.sent


async def test_truncated_write_counts_as_sent_and_is_not_repeated(server, cluster):
    async def half(exchange):
        await exchange.raw(b"HTTP/1.1 200 OK\r\nContent-Type: application/json\r\nContent-Length: 100\r\n\r\n{")
        exchange.cut()

    for behaviour in (cut, half):
        server.on_other.append(behaviour)
        with pytest.raises(Unreachable) as caught:
            await cluster.apply(HERE, {})
        assert caught.value.sent
    assert len(server.requests) == 2


async def test_refused_connection_counts_as_not_sent(server, cluster):
    await server.stop()
    with pytest.raises(Unreachable, match=r"^connection refused$") as caught:
        await cluster.apply(HERE, {})
    assert not caught.value.sent


async def test_connect_timeout_counts_as_not_sent(access):
    async def silent(_, writer):
        try:
            await asyncio.Event().wait()  # accepted, but no TLS
        finally:
            writer.transport.abort()

    frozen = await asyncio.start_server(silent, "127.0.0.1", 0)
    port = frozen.sockets[0].getsockname()[1]
    elsewhere = Access(server=f"https://127.0.0.1:{port}", ca_pem=access.ca_pem, token=TOKEN)
    async with Cluster(elsewhere, request_timeout=5.0, connect_timeout=0.2) as cluster:
        with pytest.raises(Unreachable, match=r"^no connection within 0.2 s$") as caught:
            await cluster.apply(HERE, {})
    assert not caught.value.sent
    frozen.close()


async def test_non_tls_server_is_reported(access):
    async def plain(reader, writer):
        await reader.read(1)
        writer.write(b"HTTP/1.1 400 Bad Request\r\n\r\n")
        writer.close()

    listener = await asyncio.start_server(plain, "127.0.0.1", 0)
    port = listener.sockets[0].getsockname()[1]
    elsewhere = Access(server=f"https://127.0.0.1:{port}", ca_pem=access.ca_pem, token=TOKEN)
    async with Cluster(elsewhere, request_timeout=2.0) as cluster:
        with pytest.raises(Unreachable, match=r"^TLS failed: (wrong version number|record layer failure)$"):
            await cluster.version()
    listener.close()


async def test_non_http_server_is_reported(server, cluster):
    async def send_garbage(exchange):
        await exchange.raw(b"SSH-2.0-OpenSSH_9.2\r\n\r\n")

    server.on_other.append(send_garbage)
    with pytest.raises(Unreachable, match="is not valid HTTP"):
        await cluster.apply(HERE, {})


async def test_a_cancelled_request_leaves_no_connection(server, cluster):
    server.on_list.append(hang)
    task = asyncio.create_task(cluster.get(HERE))
    await server.until(lambda: len(server.requests) == 1)
    task.cancel()
    with pytest.raises(asyncio.CancelledError):
        await task
    await cluster.version()
    assert server.requests[0].connection != server.requests[1].connection


async def test_an_idle_connection_costs_little_memory(server, cluster):
    stream = await cluster.watch(CONFIG_MAP, "tenant", resource_version="1", timeout_seconds=9)
    async with contextlib.aclosing(stream):
        connection = stream._response.connection
        assert connection is not None
        assert len(connection.transport._ssl_protocol._ssl_buffer) <= 32 * 1024


async def test_tcp_keepalive_detects_a_vanished_peer(access):
    transport = Transport(access)
    made = transport._socket((socket.AF_INET, socket.SOCK_STREAM, 0, "", ("127.0.0.1", 1)))
    with made:
        assert made.getsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE) == 1
        idle = made.getsockopt(socket.IPPROTO_TCP, socket.TCP_KEEPIDLE)
        interval = made.getsockopt(socket.IPPROTO_TCP, socket.TCP_KEEPINTVL)
        limit = made.getsockopt(socket.IPPROTO_TCP, socket.TCP_USER_TIMEOUT)
        assert idle + 2 * interval <= 10
        assert 0 < limit <= 10_000


# --- lines -------------------------------------------------------------------------------------------------------


@given(st.lists(st.binary(max_size=12).filter(lambda line: b"\n" not in line), max_size=6), st.lists(st.integers(1, 9)))
def test_lines_are_independent_of_chunking(lines, sizes):
    stream = b"".join(line + b"\n" for line in lines) + b"rest"
    splitter = Lines()
    found = []
    for size in [*sizes, len(stream)]:
        piece, stream = stream[:size], stream[size:]
        found += splitter.feed(piece)
    assert found == [line for line in lines if line]
    assert splitter.unfinished
