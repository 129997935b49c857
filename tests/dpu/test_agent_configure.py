"""The agent configures a DPU in an early and a late stage, idempotently, and within the allowed disruption."""

import pytest

from dpu_agent.model.observation import OFFLOAD_MARK
from dpu_shared.host_config import Mode, Offload
from dpu_shared.steps import Disruption
from tools.programs.waiting import eventually
from tools.virtual_dpu import dpu
from tools.virtual_dpu.qemu.vm import FUNCTIONS

RULES = "InstallRules"
SWITCHDEV = [f"SetSwitchdev {function}" for function in FUNCTIONS]
OFFLOAD, RESTART = "SetOffload True", "RestartVswitchd"
PORT = ["NameUplink br-ex p0", "SetLink c1pf0hpf True", "AddPort br-ex c1pf0hpf", dpu.RECORD_MAC, dpu.INSTALL_SERVICE]


@pytest.fixture
def vm(shared_dpu_vm):
    """An unconfigured DPU: the card is in legacy mode and Open vSwitch has no bridge."""
    shared_dpu_vm.insert_card()
    # Earlier tests may have left offload active in ovs-vswitchd, so the bridge may have offloaded flows.
    shared_dpu_vm.knob(0, "busy_with_flows", 0)
    yield shared_dpu_vm
    dpu.as_new(shared_dpu_vm)


def before_ovs(vm):
    """Stop Open vSwitch, as it would be early in the boot."""
    vm.sh("systemctl stop ovs-vswitchd ovsdb-server")


def ovs_up(vm):
    vm.sh("systemctl start ovsdb-server ovs-vswitchd")


def vswitchd(vm):
    """Return the PID of ovs-vswitchd."""
    return vm.read("/run/openvswitch/ovs-vswitchd.pid").strip()


def state(vm):
    """Return the state that a dry run must not change: the card, netdevs, udev and agent files, and OVSDB."""
    database = (
        dpu.database(vm)
        if vm.run("pidof ovsdb-server").ok
        else vm.sh("sha256sum $(readlink -f /etc/openvswitch/conf.db)")
    )
    return database + vm.sh(
        "ip -o link; ip -4 -o address; ip route; devlink port; "
        "for knob in /sys/kernel/debug/virtual_bluefield/*/sets; do cat $knob; done; "
        "find /etc /run/udev/rules.d /run/dpu-agent /var/lib -xdev -not -path '*/openvswitch/*' -not -path "
        "'*/libuuid/*' -printf '%p %T@ %s\\n' 2>/dev/null | sort; "
        "cat /run/udev/data/n*; cat /run/openvswitch/ovs-vswitchd.pid 2>/dev/null || true"
    )


def test_two_stages_enable_hardware_offload(vm):
    vm.wire_side()
    vm.host_side()
    dpu.configure(vm)
    before_ovs(vm)
    before = state(vm)
    check_unseen_parts_are_reported(vm)
    assert state(vm) == before
    vm.sh("ip address replace 10.0.2.15/24 dev oob_net0")
    early = vm.run("dpu-agent apply --stage early")
    assert early.rc == 0
    assert [line for line in early.stdout.splitlines() if line.startswith("- ")] == [
        "- install the udev rules for representors …",
        *(f"- put the eswitch of {function} into switchdev mode …" for function in FUNCTIONS),
    ]
    assert early.stdout.splitlines()[-1] == dpu.EARLY_DONE
    assert dpu.modes(vm) == ["switchdev", "switchdev"]
    ovs_up(vm)
    vm.bridge()
    sets_hw_offload_live_and_waits_for_a_restart(vm)
    restarts_once_where_that_is_allowed(vm)
    assert dpu.ports(vm) == ["c1pf0hpf", "p0"]
    tags = vm.sh("ovs-vsctl get port c1pf0hpf external_ids:owner other_config:transient").split()
    assert tags == ["dpu-agent", '"true"']
    dpu.pings(vm)
    assert "offloaded:yes, dp:tc" in vm.sh("ovs-appctl dpctl/dump-flows -m type=offloaded")
    assert int(vm.knob_value(0, "flows")) > 0
    assert dpu.sets(vm) == [1, 1]
    assert vm.run("dpu-agent status").rc == 0


@pytest.mark.parametrize("bus", ["auxiliary", "pci"])
def test_host_is_connected_with_either_devlink_layout(vm, bus, tmp_path):
    vm.remove_card()
    vm.insert_card(auxiliary=int(bus == "auxiliary"))
    vm.wire_side()
    vm.host_side()
    dpu.configure(vm, offload=Offload.DISABLED)
    assert dpu.apply(vm, "--stage early").rc == 0
    vm.bridge()
    assert vm.sh("devlink port show p0").startswith(f"{bus}/")
    assert dpu.elsewhere(dpu.command(vm, "observe -o json").stdout, tmp_path).steps == PORT
    assert dpu.configured(vm).done == PORT
    dpu.pings(vm)


def sets_hw_offload_live_and_waits_for_a_restart(vm):
    first = vswitchd(vm)
    vm.sh("ip link set c1pf1hpf up")  # the host may have traffic on its other port
    # Open vSwitch has just started, and on a busy machine the first attempt to reach its database may time out.
    late = dpu.apply(vm, "--retry-for 30")
    assert (late.rc, late.done, late.held) == (2, [OFFLOAD, *PORT], [RESTART])
    assert late.document["state"] == "RebootRequired"
    assert "Reboot the DPU, or set spec.hostConfig.maxDisruption to OVSRestart." in late.document["message"]
    assert len(late.document["hostPfMacs"]) == 2
    assert vm.sh("ovs-vsctl get open_vswitch . other_config:hw-offload").strip() == '"true"'
    again = dpu.apply(vm)
    assert (again.rc, again.done, again.held) == (2, [], [RESTART])
    assert vswitchd(vm) == first


def restarts_once_where_that_is_allowed(vm):
    first, database = vswitchd(vm), vm.read("/run/openvswitch/ovsdb-server.pid")
    dpu.configure(vm, disruption=Disruption.OVS_RESTART)
    assert dpu.configured(vm).done == [RESTART]
    second = vswitchd(vm)
    assert second != first
    assert vm.read("/run/openvswitch/ovsdb-server.pid") == database, "units that depend on Open vSwitch keep running"
    for _ in range(2):
        assert dpu.configured(vm).done == []
    assert vswitchd(vm) == second


def check_unseen_parts_are_reported(vm):
    """Check a dry run while Open vSwitch and the management network are down."""
    vm.sh("ip link set oob_net0 down")
    result = dpu.dry_run(vm)
    assert (result.rc, result.steps) == (2, [RULES, *SWITCHDEV])
    assert [unseen["what"] for unseen in result.document["unseen"]] == ["ovsdb"]
    assert result.reasons == ["OvsUnavailable"]
    text = vm.run("dpu-agent apply --dry-run")
    assert text.rc == 2
    assert "ovsdb-server is not running: /run/openvswitch/db.sock: No such file or directory." in text.stdout
    assert "systemctl start openvswitch" in text.stdout
    assert text.stderr == ""
    vm.sh("ip link set oob_net0 up")


def test_waits_for_bridge_and_restarts_idempotently(vm):
    dpu.configure(vm, offload=Offload.DISABLED)
    dpu.quick_start(vm)
    dpu.status(vm, lambda s: s["reason"] == "BridgeAbsent" and not s["steps"], "the agent to wait for the bridge")
    assert dpu.modes(vm) == ["switchdev", "switchdev"]
    result = dpu.get(vm, "/readyz")
    assert result.code == 503
    assert "Open vSwitch has no bridge br-ex" in result.body
    vm.bridge()
    dpu.ready(vm)
    assert dpu.get(vm, "/readyz").code == 200
    assert dpu.ports(vm) == ["c1pf0hpf", "p0"]
    rows, sets = dpu.database(vm), dpu.sets(vm)
    vm.sh(f"kill -KILL $(cat {dpu.PID})")
    eventually(lambda: dpu.get(vm, "/livez").code == 0, "its end", timeout=dpu.SOON)
    dpu.quick_start(vm)
    dpu.ready(vm)
    assert "dpu_agent_steps_done_total{" not in dpu.get(vm, "/metrics").body
    assert (dpu.database(vm), dpu.sets(vm)) == (rows, sets)


def test_dry_run_lists_steps_and_changes_nothing(vm, tmp_path):
    bare = dpu.command(vm, "apply --dry-run")
    assert bare.rc == 2, "no configuration, so the steps are those for the defaults"
    assert "ConfigMissing: There is no configuration file" in bare.stdout
    dpu.configure(vm, disruption=Disruption.LINK_FLAP)
    vm.bridge()
    before = state(vm)
    result = dpu.dry_run(vm)
    assert result.rc == 2
    assert result.steps == [RULES, *SWITCHDEV, OFFLOAD, RESTART]
    disruptions = [step["disruption"] for step in result.document["steps"]]
    assert disruptions == ["None", "LinkFlap", "None", "None", "OVSRestart"]
    assert all(step["why"].endswith(".") for step in result.document["steps"])
    text = dpu.command(vm, "apply --dry-run")
    assert text.rc == 2
    places = [text.stdout.index(step["what"]) for step in result.document["steps"]]
    assert places == sorted(places)
    assert dpu.dry_run(vm, "--stage early").steps == [RULES, *SWITCHDEV]
    assert vm.run("dpu-agent observe -o json >/run/dpu.json").rc == 0
    assert state(vm) == before
    replayed = dpu.run_json(vm, "plan --from /run/dpu.json")
    assert (replayed.rc, replayed.document) == (2, result.document)
    assert dpu.elsewhere(vm.read("/run/dpu.json"), tmp_path) == dpu.CommandResult(2, result.document, "")


def test_cold_card_connects_its_host_with_default_settings(vm):
    vm.wire_side()
    vm.host_side()
    vm.bridge()
    assert not dpu.host_reaches_wire(vm, seconds=1)
    dpu.configure(vm)
    assert dpu.configured(vm).done == [RULES, *SWITCHDEV, OFFLOAD, RESTART, *PORT]
    dpu.pings(vm)


def test_host_with_traffic_defers_both_mode_changes(vm):
    vm.wire_side()
    vm.host_side()
    vm.bridge()
    vm.knob(0, "legacy_eswitch", 1)
    dpu.configure(vm, offload=Offload.DISABLED, disruption=Disruption.OVS_RESTART)
    result = dpu.apply(vm)
    assert (result.rc, result.held) == (2, SWITCHDEV)
    assert result.document["state"] == "RebootRequired"
    assert "the host's driver is running on it" in result.document["message"]
    assert dpu.sets(vm) == [0, 0]
    assert dpu.host_reaches_wire(vm)
    dpu.configure(vm, offload=Offload.DISABLED, disruption=Disruption.LINK_FLAP)
    assert dpu.configured(vm).done == [*SWITCHDEV, *PORT]
    assert dpu.sets(vm) == [1, 1]


@pytest.mark.parametrize("uplink", ["p0", pytest.param("bond0", marks=pytest.mark.long)])
def test_mode_is_changed_despite_offloaded_rules(vm, uplink):
    """Under a host with traffic, hw-offload is set at once, and the mode is changed only later."""
    vm.knob(0, "legacy_eswitch", 1)
    vm.knob(0, "busy_with_flows", 1)
    vm.wire_side()
    vm.host_side()
    vm.bridge(uplink)
    dpu.configure(vm)
    assert dpu.apply(vm).held == [*SWITCHDEV, RESTART]
    vm.sh("ovs-ofctl add-flow br-ex ip,nw_dst=172.31.0.255,actions=drop")
    vm.service("traffic", "exec ip netns exec wire ping -q -b -i 0.2 172.31.0.255")
    try:
        eventually(lambda: vm.knob_value(0, "flows") != "0", "an offloaded rule", timeout=dpu.SOON)
        assert "busy" in vm.run(f"devlink dev eswitch set pci/{FUNCTIONS[0]} mode switchdev").stderr
        qdisc = vm.sh("tc qdisc show dev p0 ingress")
        # Without the restart that usually follows, nothing else would bring the qdisc back.
        vm.sh(f"ovs-vsctl remove open_vswitch . external_ids {OFFLOAD_MARK}")
        dpu.configure(vm, disruption=Disruption.LINK_FLAP)
        assert dpu.apply(vm).done[:2] == SWITCHDEV
        assert vm.sh("tc qdisc show dev p0 ingress") == qdisc
        dpu.pings(vm)
        eventually(lambda: vm.knob_value(0, "flows") != "0", "offloaded rules again", timeout=dpu.SOON)
    finally:
        vm.run("systemctl stop traffic; ip link del bond0")


def test_report_only_reports_drift_without_changes(vm):
    vm.bridge()
    dpu.configure(vm, mode=Mode.REPORT_ONLY, disruption=Disruption.REBOOT)
    dpu.quick_start(vm)
    before = state(vm)
    document = dpu.status(vm, lambda s: s["reason"] == "ReportOnly", "the drift to be reported")
    assert document["state"] == "Blocked"
    assert [dpu.short(step) for step in document["held"]] == [RULES, *SWITCHDEV, OFFLOAD, RESTART]
    assert all(step["heldBecause"] == "The mode is ReportOnly, so nothing is changed." for step in document["held"])
    result = dpu.get(vm, "/readyz")
    assert result.code == 503
    assert "Changes are needed, but the mode is ReportOnly: install the udev rules for representors;" in result.body
    assert "The host is offline" in result.body
    dpu.stop(vm)
    once = dpu.apply(vm, "--retry-for 0")
    assert (once.rc, once.done) == (2, [])
    assert state(vm) == before
    assert dpu.sets(vm) == [0, 0]
