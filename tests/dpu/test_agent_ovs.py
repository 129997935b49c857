"""The running agent restores its port without help, whatever removes the port or stops Open vSwitch."""

import json
import time
from contextlib import contextmanager

import pytest

from dpu_agent.loop.daemon import LoopTiming
from dpu_agent.model.observation import HOST_MAC_KEY, OFFLOAD_MARK, OWNER
from dpu_agent.model.port_number import HOST_OFPORT_KEY
from dpu_shared.steps import Disruption
from tools.programs.waiting import eventually
from tools.virtual_dpu.dpu import (
    SOON,
    configure,
    database,
    get,
    host_reaches_wire,
    metric,
    nudge,
    pings,
    ports,
    ready,
    resync,
    short,
    status,
)
from tools.virtual_dpu.qemu.vm import FUNCTIONS, HOST_ADDRESS, KNOBS

PORT = "c1pf0hpf"
RESTARTS = 'dpu_agent_steps_done_total{step="RestartVswitchd"}'
PURGES = 'dpu_agent_steps_done_total{step="PurgeFlows"}'
LINK_EVENTS = 'dpu_agent_events_total{source="links"}'
VSWITCHD_EVENTS = 'dpu_agent_events_total{source="vswitchd"}'
BRIDGE_KEYS = ("bridge-uplink", HOST_OFPORT_KEY, HOST_MAC_KEY)
MEASURED = {
    "cur_cfg", "next_cfg", "statistics", "status", "rstp_status", "rstp_statistics", "link_resets", "link_state",
    "link_speed",
    "duplex", "admin_state", "mac_in_use", "ifindex", "ofport", "mtu", "error", "system_type", "system_version",
    "iface_types",
    "datapath_types", "datapath_id", "datapath_version", "ovs_version", "db_version", "dpdk_version",
    "dpdk_initialized",
    "datapaths", "_version",
}  # fmt: skip
"""The status columns, which only ovs-vswitchd writes."""


@pytest.fixture(scope="module")
def agent(running_dpu_vm):
    """A configured DPU with a running agent, and with OVN's configuration in the same Open vSwitch."""
    configure(running_dpu_vm, disruption=Disruption.OVS_RESTART)
    neighbours(running_dpu_vm)
    yield running_dpu_vm
    configure(running_dpu_vm, disruption=Disruption.LINK_FLAP)


@pytest.fixture
def vm(agent):
    """Assert that the DPU is Ready before and after the test, and that rows not owned by the agent are unchanged."""
    ready(agent)
    before = others(agent)
    yield agent
    ready(agent)
    assert others(agent) == before


def neighbours(vm):
    """Add OVN's configuration: its keys, its own bridge, and a pair of patch ports."""
    vm.sh("""ovs-vsctl set open_vswitch . external_ids:ovn-encap-ip=172.31.0.10 other_config:vlan-limit=0 \
        -- add-br br-int -- set bridge br-int fail_mode=secure external_ids:ovn=yes \
        -- add-port br-int patch-to-ex -- set interface patch-to-ex type=patch options:peer=patch-to-int \
        -- add-port br-ex patch-to-int -- set interface patch-to-int type=patch options:peer=patch-to-ex \
        -- set port patch-to-int external_ids:owner=ovn""")


def others(vm):
    """Return all OVSDB configuration except the agent's own rows and keys, by table and UUID."""
    tables = {}
    for line in vm.sh("ovsdb-client --format=json dump").splitlines():
        table = json.loads(line)
        tables[table["caption"]] = [dict(zip(table["headings"], row, strict=True)) for row in table["data"]]
    ours = [row for row in tables["Port table"] if ["owner", OWNER] in row["external_ids"][1]]
    hidden = {row["_uuid"][1] for row in ours} | {each for row in ours for each in named(row["interfaces"])}
    for row in tables["Bridge table"]:
        row["ports"] = sorted(set(named(row["ports"])) - hidden)
        row["external_ids"] = [pair for pair in row["external_ids"][1] if pair[0] not in BRIDGE_KEYS]
    for row in tables["Open_vSwitch table"]:
        row["external_ids"] = [pair for pair in row["external_ids"][1] if pair[0] != OFFLOAD_MARK]
    return {
        f"{caption} {row['_uuid'][1]}": {column: cell for column, cell in row.items() if column not in MEASURED}
        for caption, rows in tables.items()
        for row in rows
        if row["_uuid"][1] not in hidden
    }


def named(cell):
    """Return the UUIDs in a cell. A single UUID is not wrapped in a set (RFC 7047, 5.1)."""
    return [cell[1]] if cell[0] == "uuid" else [each[1] for each in cell[1]]


def works(vm):
    """Wait until ovs-vswitchd has opened the port on br-ex."""
    vm.sh(f"ovs-vsctl wait-until interface {PORT} 'ofport>=1'")
    assert vm.sh(f"ovs-vsctl port-to-br {PORT}").strip() == "br-ex"


def wait_for_reason(vm, reason):
    """Wait for a status with this reason, check that `/readyz` has the same message, and return the status."""
    document = status(vm, lambda document: document["reason"] == reason, f"the reason {reason}")
    response = get(vm, "/readyz")
    assert (response.code, response.body) == (503, f"{document['message']}\n")
    return document


def row(vm):
    return vm.sh(f"ovs-vsctl get port {PORT} _uuid").strip()


def test_deleted_port_is_restored_on_event(vm):
    resync(vm)
    events, began = metric(vm, 'dpu_agent_events_total{source="ovsdb"}'), time.monotonic()
    for _ in range(3):
        vm.sh(f"ovs-vsctl --no-wait del-port br-ex {PORT}")
        works(vm)
    took = time.monotonic() - began
    assert took < LoopTiming().period, "three in less time than the timer takes for one"
    assert metric(vm, 'dpu_agent_events_total{source="ovsdb"}') >= events + 3
    assert vm.sh(f"ovs-vsctl get port {PORT} external_ids:owner other_config:transient").split() == [
        OWNER,
        '"true"',
    ]
    pings(vm)


def test_moving_a_foreign_port_needs_link_flap(vm):
    vm.sh(f"ovs-vsctl del-port br-ex {PORT} -- add-port br-int {PORT}")
    document = status(vm, lambda document: document["state"] == "Blocked", "the agent to be blocked")
    assert document["reason"] == "DisruptionLimit"
    assert [(short(step), step["disruption"]) for step in document["held"]] == [
        (f"MovePort br-int br-ex {PORT}", "LinkFlap")
    ]
    assert get(vm, "/readyz").body == (
        f"More disruptive than maxDisruption allows: move {PORT} from br-int to br-ex. "
        "It was added to br-int outside the agent, and moving it may interrupt traffic. "
        "Set spec.hostConfig.maxDisruption to LinkFlap, or make the change manually at a suitable time.\n"
    )
    resync(vm)
    assert PORT in ports(vm, "br-int")
    configure(vm, disruption=Disruption.LINK_FLAP)
    resync(vm)
    ready(vm)
    works(vm)
    assert ports(vm, "br-int") == ["patch-to-ex"]
    configure(vm, disruption=Disruption.OVS_RESTART)
    resync(vm)


def test_own_port_is_moved_back_immediately(vm):
    vm.sh(
        f"ovs-vsctl --no-wait -- --id=@port get port {PORT} -- remove bridge br-ex ports @port -- "
        "add bridge br-int ports @port"
    )
    eventually(lambda: PORT in ports(vm), "the port on br-ex")
    works(vm)
    assert ports(vm, "br-int") == ["patch-to-ex"]


def test_foreign_port_on_right_bridge_is_kept(vm):
    vm.sh(f"ovs-vsctl del-port br-ex {PORT} -- add-port br-ex {PORT} -- set port {PORT} external_ids:owner=ovn tag=0")
    foreign, contents = row(vm), others(vm)
    resync(vm)
    document = ready(vm)
    assert not document["steps"]
    assert not document["held"]
    assert row(vm) == foreign
    assert others(vm) == contents
    pings(vm)
    vm.sh(f"ovs-vsctl del-port br-ex {PORT}")
    works(vm)


def test_port_reopens_when_representor_returns(vm):
    vm.sh("ip netns del host")
    vm.knob(0, "host_pf", 0)
    document = status(vm, lambda document: document["reason"] == "HostPfAbsent", "the host's PF to be missed")
    assert document["state"] == "Progressing"
    assert "shows no port for the host's PF" in get(vm, "/readyz").body
    vm.sh(f"ovs-vsctl wait-until interface {PORT} 'error!=[]'")
    vm.knob(0, "host_pf", 1)
    ready(vm)
    works(vm)
    vm.host_side()
    pings(vm)


@contextmanager
def inbound_traffic(vm):
    """Keep a tc rule from the uplink to the host in use. Its OpenFlow flow has the port's number, as ovnkube's do."""
    mac = vm.sh("ip netns exec host cat /sys/class/net/hostpf0/address").strip()
    match = f"in_port=p0,dl_dst={mac}"
    # By default, a revalidation deletes flows with few packets, and the rate depends on this machine's load.
    vm.sh(f"""set -e
        ovs-vsctl set open_vswitch . other_config:min-revalidate-pps=1 other_config:max-idle=600000
        ovs-ofctl add-flow br-ex {match},actions=output:{PORT}
        ip -n wire neighbour replace {HOST_ADDRESS} lladdr {mac} dev wire0""")
    vm.service("inbound", f"exec ip netns exec wire ping -q -i 0.1 {HOST_ADDRESS}")
    try:
        eventually(lambda: PORT in vm.sh("tc filter show dev p0 ingress protocol ip"), "a tc rule to the host")
        yield
    finally:
        vm.sh(f"""systemctl stop inbound
            ip -n wire neighbour del {HOST_ADDRESS} dev wire0
            ovs-ofctl del-flows br-ex {match}
            ovs-vsctl remove open_vswitch . other_config min-revalidate-pps max-idle""")


def test_flows_to_replaced_representor_are_purged(vm):
    knob, purges = f"{KNOBS}/{FUNCTIONS[0]}/host_pf", metric(vm, PURGES)
    with inbound_traffic(vm):
        # The representor is back before the next revalidation, as it can be if ovs-vswitchd is busy.
        with without(vm, "kill -STOP $(pidof ovs-vswitchd)", "kill -CONT $(pidof ovs-vswitchd)"):
            vm.sh(f"ip netns del host; echo 0 >{knob}; echo 1 >{knob}; udevadm settle")
            assert "to device *" in vm.sh("tc filter show dev p0 ingress")
        vm.host_side()
        assert host_reaches_wire(vm)
        resync(vm)
        assert metric(vm, PURGES) == purges + 1
        eventually(lambda: PORT in vm.sh("tc filter show dev p0 ingress protocol ip"), "a new tc rule to the host")


@contextmanager
def without(vm, stop, start):
    """Disable a part of Open vSwitch for the duration of the block."""
    vm.sh(stop)
    try:
        yield
    finally:
        vm.sh(start)


def test_reports_and_recovers_from_vswitchd_stop(vm):
    # Ignore dependencies: on Debian, the database's unit would stop too.
    alone = "systemctl stop --job-mode=ignore-dependencies ovs-vswitchd"
    events = metric(vm, VSWITCHD_EVENTS)
    with without(vm, alone, "systemctl start ovs-vswitchd openvswitch-switch"):
        assert wait_for_reason(vm, "VswitchdDown")["state"] == "Degraded"
        assert metric(vm, VSWITCHD_EVENTS) == events + 1, "its end woke the agent"
        prefix = "ovs-vswitchd is not running, so the state of its ports is unknown. See "
        assert get(vm, "/readyz").body.startswith(prefix)
        vm.sh(f"ovs-vsctl --no-wait del-port br-ex {PORT}")
    ready(vm)
    works(vm)
    pings(vm)


def test_reports_and_recovers_from_ovsdb_stop(vm):
    restarts = metric(vm, RESTARTS)
    # Use a signal: `systemctl stop` would also stop ovs-vswitchd, which the replaced-database test covers.
    with without(vm, "kill $(pidof ovsdb-server)", "systemctl start ovsdb-server"):
        document = wait_for_reason(vm, "OvsUnavailable")
        assert document["state"] == "Degraded"
        assert document["message"].startswith("ovsdb-server is not running: ")
        assert "`systemctl start openvswitch`" in document["message"]
        assert get(vm, "/livez").code == 200
    ready(vm)
    works(vm)
    pings(vm)
    assert metric(vm, RESTARTS) == restarts, "hw-offload was in force"


def test_hung_ovsdb_is_reported_and_agent_stays_live(vm):
    with without(vm, "kill -STOP $(pidof ovsdb-server)", "kill -CONT $(pidof ovsdb-server)"):
        nudge(vm)
        assert wait_for_reason(vm, "OvsUnavailable")["message"].startswith("ovsdb-server is not responding (waited ")
        alive = get(vm, "/livez")
        assert alive.code == 200
        assert 0 <= float(alive.body.split()[5]) < LoopTiming().period
    ready(vm)
    works(vm)


def test_frozen_vswitchd_is_not_ready(vm):
    with without(vm, "kill -STOP $(pidof ovs-vswitchd)", "kill -CONT $(pidof ovs-vswitchd)"):
        eventually(lambda: nudge(vm) or get(vm, "/readyz").code == 503, "/readyz to fail", timeout=SOON, every=1)
        assert get(vm, "/readyz").body.startswith("ovs-vswitchd has not responded since ")
        assert get(vm, "/livez").code == 200
    ready(vm)


def test_lost_carrier_is_not_ready_and_changes_nothing(vm):
    rows, events = database(vm), metric(vm, LINK_EVENTS)
    with without(vm, f"echo 0 >{KNOBS}/{FUNCTIONS[0]}/carrier", f"echo 1 >{KNOBS}/{FUNCTIONS[0]}/carrier"):
        assert "(p0: no carrier)" in wait_for_reason(vm, "UplinkDown")["message"]
        assert metric(vm, LINK_EVENTS) > events, "the kernel's event woke the agent"
        assert (get(vm, "/readyz").code, get(vm, "/livez").code) == (503, 200)
    ready(vm)
    assert database(vm) == rows


@pytest.mark.long
def test_empty_database_is_reconfigured(agent):
    agent.sh("""systemctl stop ovsdb-server
        mv /etc/openvswitch/conf.db /etc/openvswitch/conf.db.before
        systemctl start openvswitch-switch""")
    # Wait until all steps are done: hw-offload restarts ovs-vswitchd, and Debian's units restart the database too.
    status(agent, lambda document: document["reason"] == "BridgeAbsent" and not document["steps"], "the empty database")
    assert "true" in agent.sh("ovs-vsctl get open_vswitch . other_config:hw-offload")
    agent.bridge()
    neighbours(agent)
    rebuilt = others(agent)
    ready(agent)
    works(agent)
    pings(agent)
    assert others(agent) == rebuilt
