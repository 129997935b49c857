"""Tests for querying ovs-vswitchd's flows over a real socket, and for which flows are counted."""

import json
import socket
import threading
import tracemalloc
from contextlib import contextmanager

import pytest

from dpu_agent.dpu import datapath
from dpu_agent.dpu.abandonable import any_running
from dpu_agent.dpu.datapath import KEPT, VswitchdDatapath
from dpu_agent.machine import MachineError
from dpu_agent.model.observation import Flows
from dpu_shared.card_report import FlowCounts, HostFlows
from tests.wire.scripted_server import TIMEOUT
from tools.programs.waiting import eventually

FLOWS = """\
ufid:1, recirc_id(0),in_port(bond0),eth(dst=02:00:00:00:00:01),eth_type(0x0800), packets:9, bytes:9, used:0.1s, \
offloaded:yes, dp:tc, actions:c1pf0hpf
ufid:2, recirc_id(0),in_port(c1pf0hpf),eth(),eth_type(0x0800), packets:9, bytes:9, used:0.1s, \
dp:ovs, actions:push_vlan(vid=7,pcp=0),bond0
ufid:3, recirc_id(0),in_port(c1pf0vf0),eth(),eth_type(0x0800), packets:9, bytes:9, used:0.1s, \
offloaded:yes, dp:tc, actions:c1pf0vf1
ufid:4, recirc_id(0),in_port(c1pf0vf0),eth(),eth_type(0x0800), packets:9, bytes:9, used:0.1s, \
dp:tc, actions:set(tunnel(tun_id=0x1,dst=192.0.2.1)),genev_sys_6081
"""  # fmt: skip


def connect(folder, **options):
    return VswitchdDatapath(folder, timeout=TIMEOUT, **options)


@contextmanager
def vswitchd(folder, response):
    """Serve a fake ovs-vswitchd control socket, and yield the list of requests that it receives."""
    requests = []
    (folder / "ovs-vswitchd.pid").write_text("812\n")
    with socket.socket(socket.AF_UNIX) as server:
        server.bind(str(folder / "ovs-vswitchd.812.ctl"))
        server.listen()

        def serve():
            while True:
                try:
                    link, _ = server.accept()
                except OSError:
                    return
                with link:
                    requests.append(json.loads(link.recv(1 << 16)))
                    for start in range(0, len(response), 100):
                        link.sendall(response[start : start + 100])

        thread = threading.Thread(target=serve, daemon=True)
        thread.start()
        try:
            yield requests
        finally:
            server.shutdown(socket.SHUT_RDWR)
            thread.join(TIMEOUT)


def result(text):
    return json.dumps({"id": 0, "result": text, "error": None}).encode()


def test_only_uplink_and_tunnel_flows_are_counted(tmp_path):
    with vswitchd(tmp_path, result(FLOWS)) as requests:
        assert connect(tmp_path).flows("bond0") == Flows(total=3, offloaded=1, on_wire=1)
        assert connect(tmp_path).flows("p0") == Flows(total=1, offloaded=0)
    assert {(each["method"], *each["params"]) for each in requests} == {("dpctl/dump-flows", "--more", "--names")}


def test_directions_leave_out_the_dpus_own_flows(tmp_path):
    own = "in_port(br-ex),eth(), offloaded:yes, dp:tc, actions:bond0\nin_port(bond0),eth(), dp:ovs, actions:br-ex\n"
    with vswitchd(tmp_path, result(FLOWS + own)):
        found = connect(tmp_path).recount("bond0", "br-ex")
    assert found == Flows(5, 2, on_wire=2, of_host=HostFlows(inbound=FlowCounts(1, 1), outbound=FlowCounts(2, 0)))


def test_empty_datapath_has_no_flows(tmp_path):
    with vswitchd(tmp_path, result("")):
        assert connect(tmp_path).flows("p0") == Flows(0, 0)


@pytest.mark.exhaustive
def test_dump_is_counted_without_being_kept(tmp_path):
    with vswitchd(tmp_path, result(FLOWS * 4000)):
        tracemalloc.start()
        try:
            assert connect(tmp_path).recount("bond0", "br-ex").total == 12000
            assert tracemalloc.get_traced_memory()[1] < len(FLOWS) * 4000 / 3
        finally:
            tracemalloc.stop()


def test_response_is_cached_for_a_while(tmp_path):
    now = [0.0]
    with vswitchd(tmp_path, result(FLOWS)) as requests:
        part = connect(tmp_path, clock=lambda: now[0])
        assert part.flows("bond0") == part.flows("bond0")
        assert len(requests) == 1
        now[0] += KEPT
        part.flows("bond0")
        assert len(requests) == 2
        part.recount("bond0", "br-ex")
        assert len(requests) == 3


@pytest.mark.parametrize(
    "response", [b"", b'{"id": 0, "result": "half', b'{"id":0,"result":null,"error":"no such command"}', b"[]}"]
)
def test_invalid_response_is_an_error(tmp_path, response):
    with vswitchd(tmp_path, response), pytest.raises(MachineError):
        connect(tmp_path).flows("p0")


def test_missing_vswitchd_is_an_error(tmp_path):
    with pytest.raises(MachineError, match="Cannot query"):
        connect(tmp_path).flows("p0")


def test_frozen_vswitchd_fails_the_ping_until_it_responds(tmp_path, monkeypatch):
    monkeypatch.setattr(datapath, "PING_SECONDS", 0.05)
    (tmp_path / "ovs-vswitchd.pid").write_text("812\n")
    part = connect(tmp_path)
    with socket.socket(socket.AF_UNIX) as server:
        server.bind(str(tmp_path / "ovs-vswitchd.812.ctl"))
        server.listen()
        for _ in range(2):
            with pytest.raises(MachineError, match="ovs-vswitchd has not responded since "):
                part.ping()
        with server.accept()[0] as link:
            assert json.loads(link.recv(1 << 16))["method"] == "version"
            link.sendall(result("3.5.0"))
    eventually(lambda: not any_running(), "the abandoned request to return")
    monkeypatch.setattr(datapath, "PING_SECONDS", 30)
    part.ping()


def test_successful_ping_is_trusted_for_a_while(tmp_path):
    now = [0.0]
    with vswitchd(tmp_path, result("3.5.0")) as requests:
        part = connect(tmp_path, clock=lambda: now[0])
        part.ping()
        part.ping()
        assert len(requests) == 1
        now[0] += datapath.PING_INTERVAL
        part.ping()
        assert len(requests) == 2


@pytest.mark.parametrize(("netdev", "deleted"), [("renamed", [["system@ovs-system", "13"]]), ("rename", [])])
def test_netdev_is_released_by_its_number(tmp_path, netdev, deleted):
    shown = "system@ovs-system:\n  flows: 0\n  port 0: ovs-system (internal)\n  port 3: renamed2\n  port 13: renamed\n"
    with vswitchd(tmp_path, result(shown)) as requests:
        connect(tmp_path).release(netdev)
    assert [each["params"] for each in requests if each["method"] == "dpctl/del-if"] == deleted


@pytest.mark.parametrize(
    ("response", "text"),
    [(b'{"id":0,"error":"no datapath\\n"}', "rejected dpctl/show: no datapath."), (b'{"id"', "did not respond")],
)
def test_failed_release_is_reported(tmp_path, response, text):
    with vswitchd(tmp_path, response), pytest.raises(MachineError, match=text):
        connect(tmp_path).release("renamed")


@pytest.mark.parametrize(
    ("ending", "dead"),
    [
        ("dp:tc, actions:ovs-system", 1),
        ("offloaded:yes, dp:tc, actions:pop_vlan,4294967295,br-ex", 1),
        ("dp:tc, actions:check_pkt_len(size=1514,gt(drop),le(ovs-system))", 1),
        ("dp:tc, actions:drop", 0),
        ("dp:ovs, actions:userspace(pid=4294967295,slow_path(action))", 0),
    ],
)
def test_flow_to_deleted_netdev_is_dead(tmp_path, ending, dead):
    with vswitchd(tmp_path, result(f"{FLOWS}in_port(genev_sys_6081),eth(), {ending}\n")):
        assert connect(tmp_path).dead_flows({"p0": 3}) == dead


def test_dead_flows_are_recounted_only_after_replacement_or_purge(tmp_path):
    now = [0.0]
    part = connect(tmp_path, clock=lambda: now[0])
    with vswitchd(tmp_path, result(FLOWS)) as requests:
        for vfs, dumps in (({}, 1), ({"vf0": 7}, 1), ({}, 1), ({"vf0": 7}, 1), ({}, 1), ({"vf0": 8}, 2)):
            now[0] += KEPT
            assert (part.dead_flows({"p0": 3, **vfs}), len(requests)) == (0, dumps)
        part.purge()
        part.dead_flows({"p0": 3})
    assert [each["method"] for each in requests[2:]] == ["revalidator/purge", "dpctl/dump-flows"]


@pytest.mark.parametrize(("response", "dead"), [(b"", None), (result("eth(), dp:tc, actions:ovs-system\n"), 1)])
def test_failed_or_positive_count_is_repeated_with_backoff(tmp_path, response, dead):
    now = [0]
    part = connect(tmp_path, clock=lambda: now[0])
    with vswitchd(tmp_path, response) as requests:
        for now[0] in range(60):
            assert part.dead_flows({"p0": 3}) == dead
    assert len(requests) == 5
