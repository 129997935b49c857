"""Tests for an ovsdb-server that is down, hangs, is replaced, converted or killed, or sends invalid responses."""

import contextlib
import json
import os
import resource
import socket
import subprocess
import sys
import threading
import time
from collections.abc import Callable
from pathlib import Path
from types import SimpleNamespace
from unittest import mock

import ovs.json
import pytest

from dpu_agent.dpu.ovsdb import connection
from dpu_agent.dpu.ovsdb import worker as ovsdb_worker
from dpu_agent.dpu.ovsdb.database import OvsDatabase, remote
from dpu_agent.machine import MachineError
from tests.wire.ovs_relay import CutError, relay
from tools.programs import processes
from tools.programs.ovs_server import TIMEOUT, ovs_server
from tools.programs.waiting import eventually

pytestmark = pytest.mark.exhaustive

ROOT = Path(__file__).parents[2]
IMPATIENCE = 0.3
"""The timeout of a call, in seconds, in tests where the server does not respond."""


@pytest.fixture
def server(tmp_path):
    with ovs_server(tmp_path) as made:
        made.vsctl("add-br", "br-ex")
        yield made


@pytest.fixture
def connect():
    """Return a factory for database clients, which are closed after the test."""
    made = []

    def to(at, timeout=TIMEOUT):
        made.append(OvsDatabase(at, timeout=timeout))
        return made[-1]

    yield to
    for database in made:
        database.close()
    eventually(lambda: not threads(), "the workers to exit")  # `close` waits only as long as a call does


@pytest.fixture
def between(server, tmp_path):
    with relay(tmp_path / "relay.sock", server.socket) as made:
        yield made


@contextlib.contextmanager
def impatient(database):
    """Shorten the timeout only for calls that must fail, so that no healthy call has to beat it."""
    with mock.patch.object(database, "_timeout", IMPATIENCE):
        yield


@contextlib.contextmanager
def timing_out_after(database, condition):
    """Like `impatient`, but the timeout starts only when the request has made `condition` true."""
    submit = database._worker.submit

    def submit_and_wait(request):
        submit(request)
        eventually(condition, "the request to be sent")

    with impatient(database), mock.patch.object(database._worker, "submit", submit_and_wait):
        yield


class Events:
    """A watch callback that records its events."""

    def __init__(self):
        self.count = 0
        self.names = set()
        self._come = threading.Event()

    def __call__(self, name):
        self.names.add(name)
        self.count += 1
        self._come.set()

    def forget(self):
        self._come.clear()

    def wait(self):
        return self._come.wait(TIMEOUT)


def threads():
    return [thread.name for thread in threading.enumerate() if thread.name == "ovsdb"]


Connect = Callable[..., OvsDatabase]


def test_missing_server_is_reported_immediately(tmp_path, connect):
    database = connect(f"unix:{tmp_path}/none.sock")
    for call in (database.read, lambda: database.add_port("br-ex", "pf0hpf")):
        with pytest.raises(MachineError) as raised:
            call()
        assert raised.value.message == f"ovsdb-server is not running: {tmp_path}/none.sock: No such file or directory."
        assert raised.value.hint.startswith("Start Open vSwitch")


def test_permission_denied_has_its_own_error():
    with pytest.raises(MachineError, match="Cannot connect to ovsdb-server at /x: Permission denied") as raised:
        connection._SchemaRequest("unix:/x", print)._check(13)
    assert "label=disable" in raised.value.hint


def test_full_listen_queue_is_reported_immediately(tmp_path, connect):
    """The kernel's listen queue fills up when a server hangs for a long time."""
    path = str(tmp_path / "full.sock")
    with socket.socket(socket.AF_UNIX) as listener, contextlib.ExitStack() as waiting:
        listener.bind(path)
        listener.listen(0)
        code = 0
        while code == 0:
            client = waiting.enter_context(socket.socket(socket.AF_UNIX))
            client.settimeout(0)
            code = client.connect_ex(path)
        with pytest.raises(MachineError, match="ovsdb-server is not responding: it accepts no more connections"):
            connect(f"unix:{path}").read()


def test_read_is_not_served_from_cache_while_down(server, connect):
    database = connect(server.remote)
    assert database.read().bridges
    server.kill()
    for _ in range(3):
        with pytest.raises(MachineError, match=r"ovsdb-server is not running|connection to ovsdb-server was lost"):
            database.read()


def test_server_exit_is_reported_as_lost_connection(server):
    link = connection.OvsdbConnection(server.remote)
    eventually(lambda: link.run() or link.ready)
    server.kill()
    with pytest.raises(MachineError, match="connection to ovsdb-server was lost"):
        next(link.sync())
    link.close()


def test_read_after_a_restart_is_current(server, connect):
    database = connect(server.remote)
    for number in range(5):
        database.read()
        server.restart()
        server.vsctl("set", "Open_vSwitch", ".", f"other_config:hw-offload={number}")
        assert database.read().hw_offload == str(number)


def test_replaced_database_is_read_again(server, connect):
    database = connect(server.remote)
    database.add_port("br-ex", "pf0hpf")
    server.kill()
    server.create()
    server.start()
    assert database.read().bridges == ()
    server.vsctl("init", "--", "add-br", "br-ex", "--", "add-port", "br-ex", "p7")
    assert [port.name for port in database.read().bridges[0].ports] == ["br-ex", "p7"]


def test_hanging_server_times_out(server, connect):
    warm, cold = connect(server.remote), connect(server.remote)
    eventually(lambda: reads(warm))
    with server.hung():
        for database in (warm, cold, warm, cold):
            with impatient(database), pytest.raises(MachineError, match="ovsdb-server is not responding") as raised:
                database.read()
            assert "systemctl status ovsdb-server" in raised.value.hint
    eventually(lambda: reads(warm) and reads(cold))


def test_slow_loading_is_not_a_timeout(server, connect, monkeypatch):
    """Simulates a slow core: the first messages take about nine reads, and so longer than the timeout."""
    feed, now = ovs.json.Parser.feed, mock.Mock(return_value=0.0)
    # Only parsing advances the clock, so a stall of the machine does not look like a silent server.
    for module in ("connection", "database"):
        monkeypatch.setattr(f"dpu_agent.dpu.ovsdb.{module}.time", SimpleNamespace(monotonic=now))

    def slow_feed(parser, text):
        seconds = len(text) / 80_000
        now.return_value += seconds
        time.sleep(seconds)
        return feed(parser, text)

    monkeypatch.setattr(ovs.json.Parser, "feed", slow_feed)
    assert connect(server.remote, IMPATIENCE).read().bridges
    assert now() > IMPATIENCE


def reads(database):
    try:
        database.read()
    except MachineError:
        return False
    return True


def test_change_that_timed_out_unsent_is_never_sent(server, connect):
    database = connect(server.remote)
    eventually(lambda: reads(database))
    with server.hung(), impatient(database), pytest.raises(MachineError) as raised:
        database.add_port("br-ex", "pf0hpf")
    assert "may or may not have succeeded" not in raised.value.message
    eventually(lambda: reads(database))
    assert server.ports("br-ex") == []


def test_late_response_leaves_the_outcome_unknown(server, between, connect):
    """Here the change does succeed, as a later read shows."""
    sent, late = threading.Event(), threading.Event()
    between.before(b'"insert"', lambda: (sent.set(), late.wait(TIMEOUT)))
    database = connect(between.remote)
    eventually(lambda: reads(database))
    with timing_out_after(database, sent.is_set), pytest.raises(MachineError) as raised:
        database.add_port("br-ex", "pf0hpf")
    late.set()
    assert raised.value.message.endswith(", so the request to add pf0hpf to br-ex may or may not have succeeded.")
    assert raised.value.hint.startswith("Run `dpu-agent observe`")
    eventually(lambda: reads(database))
    assert server.ports("br-ex") == ["pf0hpf"]
    before = server.commits()
    database.add_port("br-ex", "pf0hpf")
    assert server.commits() == before


@pytest.mark.parametrize("done", [True, False])
def test_kill_before_response_leaves_outcome_unknown(server, between, connect, *, done):
    def on_request(data):
        if b'"insert"' not in data:
            return data
        if done:
            other.add_port("br-ex", "pf0hpf")
        server.kill()
        raise CutError

    other = connect(server.remote)
    database = connect(between.remote)
    database.read()
    between.on_request = on_request
    with pytest.raises(
        MachineError, match="was lost, so the request to add pf0hpf to br-ex may or may not have succeeded"
    ):
        database.add_port("br-ex", "pf0hpf")
    server.start()
    between.on_request = bytes
    # The relay may still cut a connection that it accepted while the server was down.
    seen = eventually(database.read, "the database to be readable", retry=(MachineError,))
    assert ("pf0hpf" in [port.name for port in seen.bridges[0].ports]) is done
    database.add_port("br-ex", "pf0hpf")
    assert server.ports("br-ex") == ["pf0hpf"]


def test_read_reconnects_once_after_a_broken_connection(between, connect):
    database = connect(between.remote)
    database.read()
    cuts = [1]

    def on_response(data):
        if cuts and b'"rows"' in data:
            cuts.pop()
            raise CutError
        return data

    between.on_response = on_response
    assert database.read().bridges
    cuts.extend([1, 2])
    with pytest.raises(MachineError, match="The connection to ovsdb-server was lost"):
        database.read()


def test_watch_reports_changes_by_other_clients(server, connect):
    database, events = connect(server.remote), Events()
    database.watch(events)
    database.read()
    for arguments in (("add-port", "br-ex", "p0"), ("del-port", "br-ex", "p0"), ("del-br", "br-ex")):
        events.forget()
        server.vsctl(*arguments)
        assert events.wait()
    assert events.names == {"ovsdb"}


def test_watch_reports_server_loss_and_recovery(server, connect):
    database, events = connect(server.remote), Events()
    watch = database.watch(events)
    assert events.wait()
    database.read()
    for _ in range(2):
        events.forget()
        server.kill()
        assert events.wait()
        events.forget()
        server.start()
        assert events.wait()
        assert database.read().bridges
    assert watch.alive


def test_watch_reports_recovery_after_a_timeout(server, connect):
    database, events = connect(server.remote), Events()
    database.watch(events)
    assert events.wait()
    eventually(lambda: reads(database))
    eventually(lambda: database._worker._steps is None, "the worker to be idle")
    with server.hung(), timing_out_after(database, lambda: database._worker._steps):
        assert not reads(database)
        events.forget()
    assert events.wait()
    assert reads(database)


def test_failed_reconnects_do_not_wake_watchers(server, connect, monkeypatch):
    monkeypatch.setattr(ovsdb_worker, "_LONGEST_DELAY", 0.01)
    monkeypatch.setattr(ovsdb_worker, "_FIRST_DELAY", 0.01)
    attempts = []

    class Counted(connection.OvsdbConnection):
        def __init__(self, at):
            attempts.append(at)
            super().__init__(at)

    monkeypatch.setattr(ovsdb_worker, "OvsdbConnection", Counted)
    database, events = connect(server.remote), Events()
    database.watch(events)
    assert events.wait()
    database.read()
    events.forget()
    server.kill()
    assert events.wait()
    heard = events.count
    attempts.clear()
    eventually(lambda: len(attempts) > 20)
    assert events.count == heard


def test_closing_one_watch_leaves_the_others(server, connect):
    database, first, second = connect(server.remote), Events(), Events()
    watch = database.watch(first)
    database.watch(second)
    database.read()
    watch.close()
    assert not watch.alive
    first.forget()
    second.forget()
    heard = first.count
    server.vsctl("add-port", "br-ex", "p0")
    assert second.wait()
    assert first.count == heard


def test_failing_callback_does_not_affect_others(server, connect, caplog):
    def fail(name):
        raise OSError(name)

    database, events = connect(server.remote), Events()
    database.watch(fail)
    database.watch(events)
    assert events.wait()
    assert database.read().bridges
    assert "A callback for Open vSwitch database changes failed." in caplog.text


def test_unused_columns_do_not_wake_watchers(server, connect):
    database, events = connect(server.remote), Events()
    database.watch(events)
    database.read()
    server.vsctl("set", "Interface", "br-ex", "statistics:rx_bytes=1")  # also increments next_cfg, which is watched
    database.read()  # responses are ordered, so any event has arrived by now
    quiet = events.count
    for column, value in (("mtu_request", 7), ("ofport", 7)):
        transact = ["Open_vSwitch", {"op": "update", "table": "Interface", "where": [], "row": {column: value}}]
        server.run("ovsdb-client", "transact", server.remote, json.dumps(transact))
        database.read()
        assert events.count == quiet + (column == "ofport")


def test_burst_of_changes_leaks_no_memory(server, connect):
    database, events = connect(server.remote), Events()
    database.watch(events)

    def burst(changes):
        for number in range(changes // 2):
            database.add_port("br-ex", f"m{number}")
            database.remove_port("br-ex", f"m{number}")

    burst(50)
    before = resident()
    heard = events.count
    burst(200)
    assert resident() - before < 2048
    assert events.count - heard >= 200
    worker = database._worker
    assert worker is not None
    assert worker._link is not None
    assert worker._link.idl._outstanding_txns == {}


def resident():
    """Return this process's resident memory in KiB."""
    return int(Path("/proc/self/statm").read_text().split()[1]) * os.sysconf("SC_PAGE_SIZE") // 1024


def test_close_stops_the_thread_in_every_state(server, tmp_path):
    opened = len(list(Path("/proc/self/fd").iterdir()))
    for at in (server.remote, f"unix:{tmp_path}/none.sock"):
        database = OvsDatabase(at, timeout=TIMEOUT)
        database.watch(Events())
        reads(database)
        database.close()
        database.close()
        with pytest.raises(MachineError, match="was closed"):
            database.read()
    OvsDatabase(server.remote).close()
    with server.hung():
        database = OvsDatabase(server.remote, timeout=TIMEOUT)
        failures = []

        def query():
            try:
                database.read()
            except MachineError as error:
                failures.append(error)

        caller = threading.Thread(target=query)
        caller.start()
        eventually(lambda: len(threads()) == 1)
        database.close()
        caller.join(TIMEOUT)
        assert "was closed" in failures[0].message
    assert threads() == []
    assert len(list(Path("/proc/self/fd").iterdir())) == opened


def test_online_schema_conversion_is_followed(server, connect, tmp_path):
    """An upgrade adds and removes columns this way, without restarting the server."""
    database, events = connect(server.remote), Events()
    database.watch(events)
    database.read()
    schema = json.loads(server.programs.schema.read_text())
    schema["version"] = "99.0.0"
    del schema["tables"]["Interface"]["columns"]["error"]
    del schema["tables"]["Open_vSwitch"]["columns"]["ovs_version"]
    schema["tables"]["Bridge"]["columns"]["brand_new"] = {"type": "string"}
    path = tmp_path / "new.ovsschema"
    path.write_text(json.dumps(schema))
    events.forget()
    server.run("ovsdb-client", "convert", server.remote, str(path))
    assert events.wait()
    database.add_port("br-ex", "pf0hpf")
    world = database.read()
    assert (world.version, [port.name for port in world.bridges[0].ports]) == ("", ["br-ex", "pf0hpf"])


def test_missing_required_column_is_named(server, connect, tmp_path):
    schema = json.loads(server.programs.schema.read_text())
    del schema["tables"]["Port"]["columns"]["other_config"]
    path = tmp_path / "old.ovsschema"
    path.write_text(json.dumps(schema))
    server.kill()
    server.create(path)
    server.start()
    with pytest.raises(MachineError, match=r"The Open vSwitch database is missing Port\.other_config"):
        connect(server.remote).read()


def test_missing_database_is_reported(server, connect):
    database = connect(server.remote)
    database.read()
    server.control("ovsdb-server/remove-db", "Open_vSwitch")
    eventually(lambda: not reads(database))
    with pytest.raises(MachineError, match=r"ovsdb-server returned no schema for Open_vSwitch|rejected a read"):
        database.read()
    server.control("ovsdb-server/add-db", str(server.database))
    eventually(lambda: reads(database))


def test_rejected_change_includes_the_servers_error(server, between, connect):
    between.on_request = lambda data: (
        data.replace(b'"name":"pf0hpf"', b'"name":{"no":7}') if b'"insert"' in data else data
    )
    with pytest.raises(MachineError, match="ovsdb-server refused to add pf0hpf to br-ex: syntax error"):
        connect(between.remote).add_port("br-ex", "pf0hpf")
    assert server.ports("br-ex") == []


SCHEMA = b'"id":"schema"'

LIES = {
    "nothing of JSON": lambda data: b"HTTP/1.1 400 Bad Request\r\n\r\n",
    "no text": lambda data: b"\xff\xfe\x00" * 100,
    "an array": lambda data: b"[]",
    "a schema of nothing": lambda data: b'{"id":"schema","result":{},"error":null}',
    "a schema of another shape": lambda data: b'{"id":"schema","result":{"tables":{"Port":7}},"error":null}',
    "an error": lambda data: b'{"id":"schema","result":null,"error":{"error":"unknown database"}}',
    "depth": lambda data: b'{"id":' + b"[" * 100_000,
    "garbage after the schema": lambda data: data if SCHEMA in data else b"\x00garbage",
    "an array after the schema": lambda data: data if SCHEMA in data else b"[1,2,3]",
    "a message of another shape": lambda data: data if SCHEMA in data else b'{"id":7,"result":7,"error":7,"x":7}',
    "an update of another shape": (
        lambda data: data.replace(b'"initial"', b'"unheard-of"').replace(b'"Bridge":{', b'"Bridge":[],"x":{')
    ),
    "responses of another shape": lambda data: data.replace(b'"rows":[', b'"error":[7],"x":['),
}


@pytest.mark.parametrize("lie", LIES)
def test_invalid_response_is_an_error_until_recovery(between, connect, lie, caplog):
    between.on_response = LIES[lie]
    database = connect(between.remote, 1.0)
    with pytest.raises(MachineError) as raised:
        database.read()
    assert raised.value.message.endswith(".")
    assert raised.value.hint.endswith(".")
    between.on_response = bytes
    seen = eventually(database.read, "the database to be readable", retry=(MachineError,))
    assert [bridge.name for bridge in seen.bridges] == ["br-ex"]
    assert "Traceback" not in caplog.text
    assert len(threads()) == 1


def test_oversized_message_is_rejected(between, connect, monkeypatch):
    monkeypatch.setattr(connection, "MESSAGE_LIMIT", 40_000)
    between.on_response = lambda data: data if SCHEMA in data else b'{"id":"' + b"x" * 100_000
    database = connect(between.remote)
    with pytest.raises(MachineError, match="The connection to ovsdb-server was lost"):
        database.read()
    between.on_response = lambda data: b'{"id":"' + b"x" * 100_000
    with pytest.raises(MachineError, match="the schema is too large"):
        database.read()


def test_size_limit_applies_per_message(server, connect, monkeypatch):
    database = connect(server.remote)
    database.read()  # fetches the schema, which is larger than the later messages
    monkeypatch.setattr(connection, "MESSAGE_LIMIT", 10_000)
    for number in range(60):
        database.set_offload(enabled=bool(number % 2), under=f"{number:0100d}")
    worker = database._worker
    assert worker is not None
    assert worker._link is not None
    assert worker._link._session.rpc.get_received_bytes() > 2 * 10_000


def test_stalled_connection_is_replaced(between, connect, monkeypatch):
    """Only this connection is stuck: the server would respond on a new one."""
    monkeypatch.setattr(connection, "STALL", 0.2)
    database = connect(between.remote, 0.1)
    between.on_response = lambda data: b""
    assert not reads(database)
    eventually(lambda: between.connections > 2)
    between.on_response = bytes
    eventually(lambda: reads(database))


def test_reconnects_back_off(between, connect):
    def on_response(data):
        raise CutError

    between.on_response = on_response
    database, events = connect(between.remote), Events()
    begun = time.monotonic()
    database.watch(events)
    eventually(lambda: between.connections >= 5)
    assert time.monotonic() - begun >= (1 + 2 + 4 + 8) * ovsdb_worker._FIRST_DELAY
    assert events.count == 0


def test_stopped_worker_is_detected_and_restarted(server, connect):
    database, events = connect(server.remote), Events()
    watch = database.watch(events)
    eventually(lambda: watch.alive)
    assert database._worker is not None
    database._worker.stop()
    eventually(lambda: not watch.alive)
    watch.close()
    again = database.watch(events)
    eventually(lambda: again.alive)
    assert database.read().bridges


def test_works_with_over_1024_open_files(server, connect):
    soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (hard, hard))
    opened = [os.open(os.devnull, os.O_RDONLY) for _ in range(1100)]
    try:
        assert connect(server.remote).read().bridges
    finally:
        for descriptor in opened:
            os.close(descriptor)
        resource.setrlimit(resource.RLIMIT_NOFILE, (soft, hard))


def test_ovs_library_prints_nothing_to_the_console(tmp_path):
    code = (
        "import sys; from dpu_agent.dpu.ovsdb.database import OvsDatabase\n"
        "try: OvsDatabase(sys.argv[1]).read()\n"
        "except Exception as error: print(error.message)\n"
    )
    done = subprocess.run(
        processes.tied([sys.executable, "-c", code, f"unix:{tmp_path}/none.sock"]),
        cwd=ROOT, capture_output=True, text=True, check=True, timeout=60,
    )  # fmt: skip
    assert done.stdout.startswith("ovsdb-server is not running")
    assert done.stderr == ""


def test_socket_path_follows_ovs_rundir(monkeypatch):
    monkeypatch.delenv("OVS_RUNDIR", raising=False)
    assert remote() == "unix:/run/openvswitch/db.sock"
    monkeypatch.setenv("OVS_RUNDIR", "/elsewhere")
    assert remote() == "unix:/elsewhere/db.sock"
