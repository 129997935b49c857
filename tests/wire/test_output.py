"""Reading logs and running commands through an API server, including failures."""

import pytest

from dpu_operator.kube import output
from dpu_operator.kube.errors import ApiError, Unreachable
from dpu_operator.kube.output import OutputLimits
from dpu_operator.model.kinds import POD
from dpu_operator.model.objects import Ref
from tests.wire.client_settings import TOKEN
from tests.wire.scripted_server import refusing

HERE = Ref(POD, "tenant", "ovnkube-node-a")
LINES = b"".join(b"line %d\n" % number for number in range(1000))


async def lines(exchange):
    await exchange.respond(200, LINES, content_type="text/plain")


async def lines_and_no_end(exchange):
    await exchange.start_stream()
    await exchange.chunk(LINES)
    exchange.cut()


async def test_long_log_keeps_its_last_whole_lines(server, cluster):
    server.on_list.append(lines)
    log = await output.container_log(
        cluster, HERE, "nbdb", OutputLimits(since="2026-12-21T00:00:00Z", limit=100), previous=True
    )
    assert log.startswith(b"line 9")
    assert log.endswith(b"line 999\n")
    assert 90 < len(log) <= 100
    (request,) = server.requests
    assert request.path == "/api/v1/namespaces/tenant/pods/ovnkube-node-a/log"
    wanted = {"container": "nbdb", "timestamps": "true", "tailLines": "1", "sinceTime": "2026-12-21T00:00:00Z"}
    assert request.query == wanted | {"previous": "true"}


async def test_a_short_log_is_kept_whole(server, cluster):
    server.on_list.append(lines)
    assert await output.container_log(cluster, HERE, "nbdb", OutputLimits(limit=len(LINES))) == LINES


async def test_interrupted_log_is_kept_unless_it_is_empty(server, cluster):
    server.on_list.append(lines_and_no_end)
    assert await output.container_log(cluster, HERE, "nbdb", OutputLimits()) == LINES
    server.hang_up = True
    with pytest.raises(Unreachable):
        await output.container_log(cluster, HERE, "nbdb", OutputLimits())


def accepts_any_type(request):
    """A kubelet's routes declare no media type, so only this one matches (kubernetes, pkg/kubelet/server/server.go)."""
    return "*/*" in request.headers["accept"]


async def kubelet(exchange):
    """Imitates OpenShift's kubelet, including its errors and its response for a unit without a journal."""
    query = exchange.request.query
    units = [query[name] for name in ("unit", "query") if name in query]
    if not accepts_any_type(exchange.request) or ("since" in query and "sinceTime" in query):
        await exchange.respond(406, b"refused", content_type="text/plain")
    elif units == ["dpu-agent"]:
        await lines(exchange)
    else:
        message = f"\noptions present and query resolved to log files for {units}\ntry without specifying options\n"
        await exchange.respond(200, message.encode(), content_type="text/plain")


@pytest.mark.parametrize("since", ["", "2026-12-21T00:00:00Z"])
async def test_unit_log_is_read_from_openshifts_kubelet(server, cluster, since):
    server.on_list += [kubelet, kubelet]
    assert await output.unit_log(cluster, "dpu-0", "dpu-agent", OutputLimits(since=since)) == LINES
    assert await output.unit_log(cluster, "dpu-0", "dpu-agent-boot", OutputLimits(since=since)) == b""
    assert {request.path for request in server.requests} == {"/api/v1/nodes/dpu-0/proxy/logs/journal"}


async def test_command_accepts_the_response_of_a_kubelet(server, cluster):
    """From Kubernetes 1.36 on, the API server passes the WebSocket's headers on to it."""
    server.on_list.append(refusing(403, "Forbidden"))
    with pytest.raises(ApiError):
        await output.run(cluster, HERE, "nbdb", ("true",), OutputLimits())
    assert accepts_any_type(server.requests[0])


async def test_rejected_command_omits_the_credential(server, cluster):
    server.on_list.append(refusing(403, "Forbidden", "no pods/exec for you"))
    with pytest.raises(ApiError) as caught:
        await output.run(cluster, HERE, "nbdb", ("bash", "-c", "echo a b"), OutputLimits())
    assert caught.value.status == 403
    assert caught.value.__context__ is None
    assert TOKEN not in repr(caught.value)
    assert server.requests[0].path == "/api/v1/namespaces/tenant/pods/ovnkube-node-a/exec"
