"""Tests for the agent's Node report against a misbehaving API server, over real TLS."""

import asyncio
import contextlib
import dataclasses
import datetime as dt
import itertools
import json
import re
import ssl
import time
from pathlib import Path

import pytest
import pytest_asyncio
from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec

from dpu_agent.report import kubelet
from dpu_agent.report.https import REPLY_LIMIT
from dpu_agent.report.node_patch import NodePatcher, PatchError
from dpu_agent.report.node_reporter import NodeReporter, WriteIntervals
from dpu_shared import node_report
from dpu_shared.node_report import NodeReport, State
from tests.unit.exhaustive_cases import exhaustive_except
from tests.wire.client_settings import TOKEN
from tests.wire.scripted_server import TIMEOUT, Server, hang, refusing
from tools.lab.cluster.kubeconfig import Access
from tools.lab.cluster.pki import Pair
from tools.lab.kubelet import KubeletFiles
from tools.programs.waiting import until

NODE = "dpu-1"
READY = NodeReport(
    State.READY, "All is as configured.", "c0ffee", "boot-2", version="0.1.0", host_pf_macs=("aa:bb:cc:dd:ee:ff",)
)
QUICK = WriteIntervals(heartbeat=3600, spacing=0.05, first_delay=0.02, longest_delay=0.1, local_delay=0.05)


class Nodes(Server):
    """An API server that stores the annotations of one Node."""

    def __init__(self, context):
        super().__init__(context)
        self.annotations = {}

    async def echo(self, exchange):
        self.annotations |= json.loads(exchange.request.body)["metadata"]["annotations"]
        await exchange.respond(200, {"metadata": {"name": NODE, "annotations": self.annotations}})

    @property
    def state(self):
        return self.annotations.get(node_report.STATE, "")


@pytest_asyncio.fixture
async def server(server_context):
    async with Nodes(server_context).running() as made:
        yield made


@pytest.fixture
def files(server, certificates, tmp_path):
    made = KubeletFiles(tmp_path / "dpu")
    url = f"https://127.0.0.1:{server.port}"
    made.join(Access(url, certificates.authority.cert, certificates.authority.node(NODE)))
    return made


@contextlib.asynccontextmanager
async def running(files, wake=None, *, timeout=TIMEOUT, **pacing):
    made = NodeReporter(files.root, pacing=dataclasses.replace(QUICK, **pacing), timeout=timeout)
    task = asyncio.create_task(made.run(wake))
    try:
        yield made
    finally:
        task.cancel()
        await asyncio.wait([task])


@pytest_asyncio.fixture
async def reporter(files):
    """A running NodeReporter."""
    async with running(files) as made:
        yield made


async def sent(files, report=READY, *, timeout=60):
    """Send the report in a single patch."""
    await asyncio.to_thread(NodePatcher(timeout=timeout).send, kubelet.read(files.root), report.to_annotations())


async def refusal(files, *, timeout=60):
    with pytest.raises(PatchError) as caught:
        await sent(files, timeout=timeout)
    assert caught.value.message.endswith(".")
    assert caught.value.hint.endswith(".")
    return caught.value


async def test_report_is_one_merge_patch_of_own_node(server, files):
    await sent(files)
    (request,) = server.requests
    assert (request.method, request.path, request.query) == (
        "PATCH", "/api/v1/nodes/dpu-1", {"fieldManager": "dpu-agent"},
    )  # fmt: skip
    assert request.headers["content-type"] == "application/merge-patch+json"
    assert json.loads(request.body) == {"metadata": {"annotations": READY.to_annotations()}}


async def test_token_is_sent_but_redacted_in_errors(server, files, certificates):
    cluster = json.loads(files.kubeconfig.read_text())["clusters"][0]["cluster"]
    files.write(cluster, {"token": TOKEN}, f"system:node:{NODE}")
    server.on_other.append(refusing(403, "Forbidden", f"your token {TOKEN} may not"))
    error = await refusal(files)
    assert server.requests[0].headers["authorization"] == f"Bearer {TOKEN}"
    assert "your token … may not" in error.message
    assert TOKEN not in repr(error)


@pytest.mark.parametrize(
    ("code", "expected"),
    [
        (401, ("does not accept the kubelet's credential (HTTP 401: the cause)", "oc get csr")),
        (403, ("forbids the agent to annotate the Node dpu-1 (HTTP 403: the cause)", "Node authorizer")),
        (404, ("has no Node dpu-1 (HTTP 404: the cause)", "restart the kubelet")),
        (409, ("does not accept the annotations of the Node dpu-1 (HTTP 409: the cause)", "will retry")),
        (422, ("does not accept the annotations of the Node dpu-1 (HTTP 422: the cause)", "will retry")),
        (429, ("is overloaded (HTTP 429: the cause)", "will retry")),
        (500, ("does not accept the annotations of the Node dpu-1 (HTTP 500: the cause)", "will retry")),
        (503, ("does not accept the annotations of the Node dpu-1 (HTTP 503: the cause)", "will retry")),
    ],
)
async def test_http_error_has_a_hint_and_is_retried(server, files, reporter, code, expected):
    server.on_other.extend([refusing(code, "Reason", "the cause."), refusing(code, "Reason", "the cause.")])
    error = await refusal(files)
    assert expected[0] in error.message
    assert expected[1] in error.hint
    reporter.submit(READY)
    await until(lambda: server.state == "Ready")
    assert len(server.requests) == 3


async def test_retry_after_header_is_parsed(server, files):
    for header, seconds in (
        ("7", 7.0),
        ("Tue, 24 Nov 2026 10:00:00 GMT", 0.0),
        ("-1", 0.0),
        ("nan", 0.0),
        ("inf", 0.0),
    ):
        server.on_other.append(refusing(429, "TooManyRequests", headers={"Retry-After": header}))
        assert (await refusal(files)).retry_after == seconds


async def test_reporter_honours_retry_after(server, reporter):
    server.on_other.append(refusing(429, "TooManyRequests", headers={"Retry-After": "0.3"}))
    began = time.monotonic()
    reporter.submit(READY)
    await until(lambda: server.state == "Ready")
    assert time.monotonic() - began >= 0.3  # without Retry-After, the next attempt is due after 0.02 s
    assert len(server.requests) == 2


async def test_a_redirect_is_not_followed(server, files):
    target = f"https://127.0.0.1:{server.port}/elsewhere"
    server.on_other.append(refusing(307, "Redirect", headers={"Location": target}))
    assert "responded with a redirect (HTTP 307), which the agent does not follow" in (await refusal(files)).message
    assert len(server.requests) == 1


async def html_page(exchange):
    await exchange.respond(200, b"<html>maintenance</html>", content_type="text/html")


async def another_node(exchange):
    await exchange.respond(200, {"metadata": {"name": "dpu-2", "annotations": READY.to_annotations()}})


async def unchanged(exchange):
    await exchange.respond(200, {"metadata": {"name": NODE, "annotations": {"a": "b"}}})


async def odd(exchange):
    await exchange.respond(200, {"metadata": {"name": NODE, "annotations": {node_report.STATE: [{}]}}})


async def deep(exchange):
    await exchange.respond(200, b"[" * 500_000)


async def cut_off(exchange):
    await exchange.raw(b'HTTP/1.1 200 OK\r\nContent-Length: 1000\r\n\r\n{"metadata"')
    exchange.cut()


async def no_http(exchange):
    await exchange.raw(b"SSH-2.0-OpenSSH_9.9\r\n" * 50)
    exchange.cut()


async def gone(exchange):
    exchange.cut()


async def huge(exchange):
    await exchange.respond(200, b" " * (REPLY_LIMIT + 1))


async def endless(exchange):
    await exchange.start_stream()
    while True:
        await exchange.chunk(b" " * 65536)
        await asyncio.sleep(0)  # a write does not always yield to the event loop


async def endless_headers(exchange):
    await exchange.raw(b"HTTP/1.1 200 OK\r\n")
    while True:
        await exchange.raw(b"X-More: of the same\r\n" * 1000)
        await asyncio.sleep(0)


async def not_yet(exchange):
    while True:
        await exchange.raw(b"HTTP/1.1 100 Continue\r\n\r\n")
        await asyncio.sleep(0)


async def trickle(exchange):
    await exchange.raw(b"HTTP/1.1 200 OK\r\nX: ")
    while True:
        await exchange.raw(b"x")
        await asyncio.sleep(0.05)


def choose_timeout(behaviour):
    """Return a short timeout only if the response never ends. Otherwise it could hide the expected error."""
    return 0.4 if behaviour in (hang, trickle, not_yet) else TIMEOUT


GARBAGE = {
    "words": (html_page, "is not the patched Node"),
    "another node": (another_node, "is not the patched Node"),
    "an unchanged node": (unchanged, "is not the patched Node"),
    "odd annotations": (odd, "is not the patched Node"),
    "deep JSON": (deep, "is not the patched Node"),
    "half a response": (cut_off, ""),
    "not valid HTTP": (no_http, "its response is not valid HTTP"),
    "nothing": (gone, ""),
    "a huge response": (huge, "larger than 1 MiB"),
    "an endless response": (endless, "larger than 1 MiB"),
    "endless headers": (endless_headers, "its response is not valid HTTP"),
    "endless 100 Continue": (
        not_yet,
        "did not respond in time|its response is not valid HTTP",
    ),  # newer Python releases limit the number of 100 responses
    "a byte now and then": (trickle, "did not respond in time"),
    "silence": (hang, "did not respond in time"),
}


@pytest.mark.parametrize(
    ("behaviour", "message"),
    exhaustive_except(GARBAGE.values(), *(case for case in GARBAGE.values() if case[0] not in (not_yet, trickle))),
    ids=GARBAGE,
)
async def test_invalid_response_is_logged_and_retried(server, files, behaviour, message, caplog):
    server.on_other.extend([behaviour, behaviour])
    async with running(files, timeout=choose_timeout(behaviour)) as reporter:
        reporter.submit(READY)
        await until(lambda: server.state == "Ready")
        await until(lambda: not reporter.status.failures)
    assert re.search(rf"to the Node: The API server.*({message}).*\. .*\.$", caplog.messages[0])


async def test_hang_before_tls_times_out(files, certificates):
    opened = []
    silent = await asyncio.start_server(lambda _, writer: opened.append(writer), "127.0.0.1", 0)
    async with silent:
        url = f"https://127.0.0.1:{silent.sockets[0].getsockname()[1]}"
        files.join(Access(url, certificates.authority.cert, certificates.authority.node(NODE)))
        assert "did not respond in time" in (await refusal(files, timeout=0.4)).message
        await until(lambda: opened)
        for writer in opened:
            writer.close()


async def test_refused_connection_names_the_server(files, server):
    await server.stop()
    error = await refusal(files)
    assert f"The API server 127.0.0.1:{server.port} cannot be used: Connection refused." in error.message
    assert not error.retry_soon


def served_from(authority, begin, end):
    """Return a serving certificate that is valid from now + `begin` to now + `end`."""
    issuer = x509.load_pem_x509_certificate(authority.cert.encode())
    signer = serialization.load_pem_private_key(authority.key.encode(), None)
    assert isinstance(signer, ec.EllipticCurvePrivateKey)
    made, now = x509.load_pem_x509_certificate(authority.server().cert.encode()), dt.datetime.now(dt.UTC)
    key = ec.generate_private_key(ec.SECP256R1())
    builder = x509.CertificateBuilder(
        issuer.subject, made.subject, key.public_key(), x509.random_serial_number(), now + begin, now + end,
        list(made.extensions),
    )  # fmt: skip
    pem = key.private_bytes(serialization.Encoding.PEM, serialization.PrivateFormat.PKCS8, serialization.NoEncryption())
    certificate = builder.sign(signer, hashes.SHA256())
    return Pair(certificate.public_bytes(serialization.Encoding.PEM).decode(), pem.decode())


@pytest.mark.parametrize(
    "case",
    [
        (1, 2, "is not valid yet according to this DPU's clock (20"),
        (-2, -1, "is no longer valid according to this DPU's clock"),
    ],
    ids=["a clock in the past", "a clock in the future"],
)
async def test_wrong_clock_is_reported_until_it_is_set(
    server, files, reporter, certificates, case
) :  # fmt: skip
    """Setting the clock is simulated by giving the server a valid certificate."""
    begin, end, message = case
    odd_one = served_from(certificates.authority, dt.timedelta(days=begin), dt.timedelta(days=end))
    server.context.load_cert_chain(*odd_one.write(files.root, "odd"))
    try:
        error = await refusal(files)
        assert message in error.message
        assert "chronyc tracking" in error.hint
        assert error.retry_soon
        reporter.submit(READY)
        await until(lambda: reporter.status.failures > 2)
        assert server.requests == []
    finally:
        server.context.load_cert_chain(*certificates.server.write(files.root, "good"))
    await until(lambda: server.state == "Ready")


async def test_server_with_another_ca_gets_no_request(server, files, certificates):
    files.join(Access(f"https://127.0.0.1:{server.port}", certificates.other.cert, certificates.other.node(NODE)))
    assert "is not trusted: " in (await refusal(files)).message
    assert server.requests == []


async def test_server_with_another_name_gets_no_request(server, files, certificates):
    access = Access(f"https://127.0.0.1:{server.port}", certificates.authority.cert, certificates.authority.node(NODE))
    files.join(access, **{"tls-server-name": "api.example.com"})
    assert "not valid for 'api.example.com'" in (await refusal(files)).message
    assert server.requests == []
    files.join(access, **{"tls-server-name": "localhost"})
    await sent(files)
    assert server.state == "Ready"


async def test_reporter_waits_for_the_kubelet_to_join(server, files, reporter):
    away = files.kubeconfig.rename(files.root / "away")
    reporter.submit(READY)
    await until(lambda: reporter.status.failures > 3)
    assert "does not exist yet (/var/lib/kubelet/kubeconfig)" in reporter.status.error
    assert server.accepted == 0
    away.rename(files.kubeconfig)
    await until(lambda: server.state == "Ready")
    await until(lambda: reporter.status.error == "")


async def test_renewed_certificate_is_used_for_the_next_write(server, server_context, files, reporter, certificates):
    """This applies both after a 401 and without one."""
    seen = []

    async def note(exchange):
        peer = exchange._writer.get_extra_info("ssl_object").getpeercert()
        seen.append(str(peer["serialNumber"]))
        await (exchange.status(401, "Unauthorized", "no") if len(seen) == 1 else server.echo(exchange))

    server_context.verify_mode = ssl.CERT_REQUIRED
    server_context.load_verify_locations(cadata=certificates.authority.cert)
    try:
        server.on_other.extend([note] * 10)
        reporter.submit(READY)
        await until(lambda: seen)
        files.renew(certificates.authority.node(NODE))
        await until(lambda: server.state == "Ready")
        files.renew(certificates.authority.node(NODE))
        count = len(seen)
        reporter.submit(dataclasses.replace(READY, state=State.BLOCKED))
        await until(lambda: server.state == "Blocked")
        assert seen[-1] not in seen[:count]
        assert seen[0] != seen[count - 1]
    finally:
        server_context.verify_mode = ssl.CERT_NONE


async def test_invalid_unicode_is_replaced_and_sent(server, files):
    """Strings from the kernel or the card may contain any byte."""
    await sent(files, dataclasses.replace(READY, message=b"caf\xe9".decode("utf-8", "surrogateescape") + ' "<é>"\n'))
    assert server.annotations[node_report.MESSAGE] == 'caf? "<é>"\n'


async def test_only_newest_report_is_kept_while_server_hangs(server, reporter):
    released = asyncio.Event()

    async def hang_so_long(exchange):
        await released.wait()
        exchange.cut()

    server.on_other.append(hang_so_long)
    reporter.submit(READY)
    await until(lambda: server.requests)
    for index in range(100):
        reporter.submit(dataclasses.replace(READY, state=State.PROGRESSING, message=str(index)))
    released.set()
    await until(lambda: server.state == "Progressing")
    assert server.annotations[node_report.MESSAGE] == "99"
    assert len(server.requests) == 2


async def test_flapping_report_is_rate_limited(server, files):
    async with running(files, spacing=0.1) as reporter:
        began = time.monotonic()
        for index in range(60):
            reporter.submit(dataclasses.replace(READY, state=State.DEGRADED, message=str(index)))
            await asyncio.sleep(0.005)
        await until(lambda: server.state == "Degraded")
        reporter.submit(READY)
        await until(lambda: server.state == "Ready")
    took = time.monotonic() - began
    assert 2 <= len(server.requests) <= took / 0.1 + 1


async def test_heartbeat_is_a_single_patch(server, files):
    arrivals = []

    async def note(exchange):
        arrivals.append(time.monotonic())
        await server.echo(exchange)

    server.on_other.extend([note] * 4)
    async with running(files, heartbeat=0.1) as reporter:
        reporter.submit(READY)
        await until(lambda: len(arrivals) == 4)
    gaps = [after - before for before, after in itertools.pairwise(arrivals)]
    assert min(gaps) > 0.05
    kinds = {(request.method, request.path) for request in server.requests}
    assert kinds == {("PATCH", "/api/v1/nodes/dpu-1")}


class WakeRecorder:
    """Runs a reporter, and records when it wakes the agent's loop."""

    def __init__(self, files):
        self.files = files
        self.woken = []

    @contextlib.asynccontextmanager
    async def running(self, timeout=TIMEOUT):
        async with running(self.files, self.woken.append, timeout=timeout, heartbeat=0.05) as reporter:
            reporter.submit(READY)
            yield reporter


async def test_heartbeat_response_carries_host_drain_state(server, files):
    recorder = WakeRecorder(files)
    async with recorder.running() as reporter:
        await until(lambda: len(server.requests) > 2)
        assert (reporter.host_drained, recorder.woken) == (False, [])
        server.annotations[node_report.HOST_DRAINED] = READY.boot_id
        await until(lambda: recorder.woken == ["node"])
        assert reporter.host_drained
        del server.annotations[node_report.HOST_DRAINED]
        await until(lambda: recorder.woken == ["node"] * 2)
        assert not reporter.host_drained
    assert {request.method for request in server.requests} == {"PATCH"}


@pytest.mark.parametrize("value", ["boot-1", "", "true", None, ["boot-2"], {"boot-2": ""}], ids=repr)
async def test_drain_for_another_or_invalid_boot_is_ignored(server, files, value):
    server.annotations[node_report.HOST_DRAINED] = value
    recorder = WakeRecorder(files)
    async with recorder.running() as reporter:
        await until(lambda: len(server.requests) > 2)
        assert reporter.status.age is not None
        assert not reporter.host_drained
    assert recorder.woken == []


async def test_drain_is_ignored_without_a_boot_id(server, files):
    server.annotations[node_report.HOST_DRAINED] = ""
    recorder = WakeRecorder(files)
    async with recorder.running() as reporter:
        reporter.submit(dataclasses.replace(READY, boot_id=""))
        await until(lambda: server.annotations.get(node_report.BOOT_ID) == "")
        await until(lambda: len(server.requests) > 3)
        assert not reporter.host_drained


@pytest.mark.parametrize(
    "behaviour", [html_page, deep, huge, gone, hang], ids=["garbage", "deep", "huge", "nothing", "silence"]
)
async def test_invalid_response_leaves_drain_state_unchanged(server, files, behaviour):
    server.annotations[node_report.HOST_DRAINED] = READY.boot_id
    recorder, many = WakeRecorder(files), [behaviour] * 1000
    server.on_other.extend(many)
    async with recorder.running(choose_timeout(behaviour)) as reporter:
        await until(lambda: reporter.status.failures)
        assert not reporter.host_drained
        server.on_other.clear()
        await until(lambda: reporter.host_drained)
        server.on_other.extend(many)
        await until(lambda: reporter.status.failures)
        assert reporter.host_drained, "it was a moment ago"
        server.on_other.clear()
        await until(lambda: not reporter.status.failures)
    assert recorder.woken == ["node"]


async def test_node_with_maximum_annotations_is_read(server, files):
    server.annotations |= {"other.example.com/a": "ä" * 120_000, node_report.HOST_DRAINED: READY.boot_id}
    recorder = WakeRecorder(files)
    async with recorder.running() as reporter:
        await until(lambda: reporter.host_drained)


async def test_report_after_a_lost_response_is_resent(server, reporter):
    """The Node has report A. B is stored too, but its response is lost. A must then be sent again, not skipped."""

    async def take_and_cut(exchange):
        server.annotations |= json.loads(exchange.request.body)["metadata"]["annotations"]
        reporter.submit(READY)
        exchange.cut()

    reporter.submit(READY)
    await until(lambda: server.state == "Ready")
    server.on_other.append(take_and_cut)
    reporter.submit(dataclasses.replace(READY, state=State.DEGRADED))
    await until(lambda: len(server.requests) == 3)
    await until(lambda: server.state == "Ready")


async def cancel(task):
    task.cancel()
    done, _ = await asyncio.wait([task], timeout=TIMEOUT)
    assert done


@pytest.mark.parametrize("behaviour", [hang, trickle, not_yet], ids=["hanging", "trickling", "flooding"])
async def test_cancellation_is_prompt_and_quiet(
    server, files, behaviour,
    caplog
) :  # fmt: skip
    server.on_other.append(behaviour)
    reporter = NodeReporter(files.root, timeout=10 * TIMEOUT)
    task = asyncio.create_task(reporter.run())
    reporter.submit(READY)
    await until(lambda: server.requests)
    await cancel(task)
    assert reporter.status.failures == 0
    assert [record for record in caplog.records if record.name.startswith("dpu_agent")] == []
    await until(lambda: not [each for each in _threads() if each == "node-report"])


def _threads():
    import threading

    return [each.name for each in threading.enumerate()]


async def test_cancellation_during_the_handshake_is_prompt(files, certificates):
    opened = []
    silent = await asyncio.start_server(lambda _, writer: opened.append(writer), "127.0.0.1", 0)
    async with silent:
        url = f"https://127.0.0.1:{silent.sockets[0].getsockname()[1]}"
        files.join(Access(url, certificates.authority.cert, certificates.authority.node(NODE)))
        reporter = NodeReporter(files.root, timeout=10 * TIMEOUT)
        task = asyncio.create_task(reporter.run())
        reporter.submit(READY)
        await until(lambda: opened)
        await cancel(task)
        await until(lambda: "node-report" not in _threads())
        for writer in opened:
            writer.close()


@pytest.mark.exhaustive
async def test_repeated_failures_leak_no_descriptors(server, files):
    def descriptors():
        return len(list(Path("/proc/self/fd").iterdir()))

    patcher, credentials = NodePatcher(timeout=60), kubelet.read(files.root)
    server.hang_up = True

    def fail(times):
        for _ in range(times):
            with pytest.raises(PatchError):
                patcher.send(credentials, READY.to_annotations())

    await asyncio.to_thread(fail, 5)
    before = descriptors()
    await asyncio.to_thread(fail, 50)
    await until(lambda: descriptors() <= before)
