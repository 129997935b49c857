"""The switch watcher's decisions, over several passes. `tests/ovn/test_switch_changes.py` has the real switch."""

import ast

import pytest

from dpu_operator.plan.objects import scripts
from dpu_operator.switch_watcher.model import (
    RELEASED,
    ClearHostTag,
    ClearLocalnetTag,
    DeleteReleasedPort,
    GatewayBridge,
    Netdev,
    PinHostMac,
    PluggedPort,
    ReleasePort,
    RetryWaitingPods,
    StaticMac,
    SwitchState,
    WatcherMemory,
    WatcherOptions,
)
from dpu_operator.switch_watcher.plan import CONFIRMATIONS, add_restart, describe_repetition, plan_pass

OPTIONS = WatcherOptions("br-ex", has_gateway_vlan=False, tenant_node="host-0", has_own_zone=True)
BRIDGE = GatewayBridge("br-ex", "uuid", "own", "pf0hpf", 60000, "host", None, "192.0.2.1", ())
WEB = PluggedPort("shop_web", is_open=True, is_installed=True, sandbox="one", pod_uid="uid")
UP = Netdev(11, 1400, is_up=True)
DOWN = UP._replace(is_up=False)
NO_PODS = {"k8s-host-0": ""}
HEALTHY = SwitchState(
    has_started=True,
    has_card=True,
    has_virtual_functions=True,
    bridge=BRIDGE,
    external_ids={"ovn-bridge-mappings": "physnet:br-ex", "system-id": "chassis"},
    ports={"vf1": WEB},
    netdevs={"vf1": UP},
    functions={"vf1": "c1pf0vf1", "other": "c1pf0vf1"},
    logical_ports=NO_PODS | {"shop_web": "uid"},
)
RETRY = RetryWaitingPods("host-0")
MARKED = {"vf1": WEB._replace(iface_id=RELEASED)}


class Watcher:
    def __init__(self, options=OPTIONS):
        self._options = options
        self.memory = WatcherMemory()
        self.steps = []
        self.has_restarted = False

    def see(self, passes=CONFIRMATIONS, **changes):
        """Plan on a switch with these changes, and return why the container is not ready afterwards."""
        for _ in range(passes):
            plan = plan_pass(self._options, self.memory, HEALTHY._replace(**changes))
            self.memory = plan.memory
            self.steps += plan.steps
            self.has_restarted |= plan.must_restart
        return plan.problem


@pytest.fixture
def watcher():
    running = Watcher()
    assert running.see() == ""
    running.steps.clear()
    return running


DAMAGE = {
    "has changed from 60000 to 9": {"bridge": BRIDGE._replace(host_number=9)},
    "UUID of the bridge": {"bridge": BRIDGE._replace(uuid="new")},
    "MAC address": {"bridge": BRIDGE._replace(host_mac="new")},
    "default gateway": {"bridge": BRIDGE._replace(next_hop="192.0.2.2")},
    "VLAN tag": {"bridge": BRIDGE._replace(host_tag=7)},
    "hw-offload": {"hw_offload": "true"},
    "chassis ID": {"external_ids": {"ovn-bridge-mappings": "physnet:br-ex"}},
    "bridge mapping": {"external_ids": {"system-id": "chassis"}},
    "removed from br-int": {"ports": {}},
    "is down": {"netdevs": {"vf1": DOWN}},
    "vf1 is down": {"netdevs": {"vf1": DOWN}, "logical_ports": None},
    "smaller MTU": {"netdevs": {"vf1": UP._replace(mtu=1280)}},
    "can't be opened": {"ports": {"vf1": WEB._replace(is_open=False)}},
    "recreated vf1": {"netdevs": {"vf1": DOWN._replace(ifindex=12)}},
    "The driver has recreated": {"netdevs": {"vf1": DOWN._replace(ifindex=12)}, "ports": {}},
    "now has the name other": {"netdevs": {"other": UP}},
}
ORDINARY = {
    "another bridge mapping": {"external_ids": HEALTHY.external_ids | {"ovn-bridge-mappings": "a:b,physnet:br-ex"}},
    "unknown facts": {"bridge": BRIDGE._replace(host_mac="", next_hop="")},
    "a larger MTU": {"netdevs": {"vf1": UP._replace(mtu=9000)}},
    "a sandbox ends": {"ports": {}, "netdevs": {"vf1": DOWN}},
    "ovnkube's cleanup": {"ports": {}, "logical_ports": NO_PODS},
    "its cleanup after a pod of the same name": {"ports": {}, "logical_ports": NO_PODS | {"shop_web": "next"}},
    "its cleanup with central OVN": {"ports": {}, "logical_ports": None},
    "a pod moves to another function": {"ports": {"vf2": WEB._replace(sandbox="two")}},
    "the next pod has a smaller MTU": {
        "ports": {"vf1": WEB._replace(sandbox="two")},
        "netdevs": {"vf1": UP._replace(mtu=1300)},
    },
    "the host is down": {"netdevs": {}, "has_virtual_functions": False},
}


@pytest.mark.parametrize("message", DAMAGE)
def test_confirmed_change_restarts_ovnkube(watcher, message):
    assert watcher.see(CONFIRMATIONS - 1, **DAMAGE[message]) == ""
    assert not watcher.has_restarted
    assert message in watcher.see(1, **DAMAGE[message])
    assert watcher.has_restarted


@pytest.mark.parametrize("work", ORDINARY)
def test_ordinary_work_restarts_nothing(watcher, work):
    assert watcher.see(3 * CONFIRMATIONS, **ORDINARY[work]) == ""
    assert not watcher.has_restarted
    assert watcher.steps == []


def test_different_findings_do_not_confirm_each_other(watcher):
    ports = {f"vf{number}": WEB._replace(sandbox=str(number)) for number in range(2 * CONFIRMATIONS)}
    netdevs = dict.fromkeys(ports, UP)
    watcher.see(ports=ports, netdevs=netdevs)
    for name in ports:
        watcher.see(1, ports=ports, netdevs=netdevs | {name: DOWN})
    assert not watcher.has_restarted


def test_mtu_from_before_ovnkube_set_it_is_not_recorded(watcher):
    ports = {"vf1": WEB._replace(sandbox="two")}
    watcher.see(1, ports=ports, netdevs={"vf1": UP._replace(mtu=1500)})
    assert watcher.see(ports=ports) == ""


def test_what_ovnkube_writes_during_its_start_is_no_change():
    watcher = Watcher()
    assert "not finished starting" in watcher.see(has_started=False, external_ids={})
    assert watcher.see() == ""


def test_ovnkube_may_lower_the_mtu_during_its_start():
    watcher = Watcher()
    watcher.see(has_started=False, netdevs={"vf1": UP._replace(mtu=9000)})
    assert watcher.see() == ""


@pytest.mark.parametrize("has_started", [False, True])
def test_management_port_must_be_renamed_by_the_end_of_the_start(has_started):
    watcher = Watcher()
    ports = {"ovn-k8s-mp0": PluggedPort("k8s-host-0", is_open=False, original_name="vf0")}
    watcher.see(3 * CONFIRMATIONS, has_started=has_started, ports=ports, netdevs={"vf0": DOWN})
    assert watcher.has_restarted is has_started


def test_restart_waits_for_the_host(watcher):
    assert "hw-offload" in watcher.see(hw_offload="true", has_virtual_functions=False)
    assert not watcher.has_restarted
    watcher.see(1, hw_offload="true")
    assert watcher.has_restarted


@pytest.mark.parametrize("missing", [{"bridge": None}, {"has_virtual_functions": False}])
def test_start_waits_for_the_host(missing):
    watcher = Watcher()
    assert watcher.see(has_started=False, **missing).startswith("Waiting for the host")
    assert not watcher.memory.may_start
    watcher.see(1, has_started=False)
    assert watcher.memory.may_start


def test_port_of_a_finished_pod_is_released_and_deleted(watcher):
    watcher.see(CONFIRMATIONS - 1, logical_ports=NO_PODS)
    assert watcher.steps == []
    watcher.see(1, logical_ports=NO_PODS)
    watcher.see(1, logical_ports=NO_PODS, ports=MARKED)
    watcher.see(logical_ports=NO_PODS, ports={})
    assert watcher.steps == [ReleasePort("vf1", WEB), DeleteReleasedPort("vf1"), RETRY]
    assert not watcher.has_restarted


def test_starting_ovnkube_gets_time_to_see_the_release(watcher):
    watcher.see(CONFIRMATIONS - 1, has_started=False, logical_ports=NO_PODS, ports=MARKED)
    assert watcher.steps == []
    watcher.see(1, has_started=False, logical_ports=NO_PODS, ports=MARKED)
    assert watcher.steps == [DeleteReleasedPort("vf1")]


def test_pods_are_retried_once_ovnkube_has_started():
    watcher = Watcher()
    watcher.see(has_started=False, logical_ports=NO_PODS, ports=MARKED)
    watcher.see(has_started=False, logical_ports=NO_PODS, ports={})
    assert RETRY not in watcher.steps
    watcher.see(logical_ports=NO_PODS, ports={})
    assert watcher.steps.count(RETRY) == 1


def test_pods_are_retried_after_ovnkubes_own_cleanup(watcher):
    watcher.see(1, logical_ports=NO_PODS)
    watcher.see(logical_ports=NO_PODS, ports={})
    assert watcher.steps == [RETRY]


def test_interrupted_release_is_finished_before_the_next_start():
    watcher = Watcher()
    watcher.see(1, has_started=False, ports=MARKED)
    assert watcher.steps == [DeleteReleasedPort("vf1")]


@pytest.mark.parametrize(
    ("state", "is_released"),
    [
        ({"logical_ports": None}, False),
        ({"logical_ports": {}}, False),
        ({"logical_ports": NO_PODS, "ports": {"vf1": WEB._replace(sandbox="")}}, False),
        ({"ports": {"vf1": WEB._replace(is_installed=False)}}, False),
        ({"logical_ports": NO_PODS, "has_started": False}, False),
        ({"logical_ports": NO_PODS, "has_started": False, "ports": {"vf1": WEB._replace(is_installed=False)}}, True),
    ],
    ids=["unread database", "empty database", "management port", "flows are late", "new database", "hanging start"],
)
def test_release_needs_evidence(watcher, state, is_released):
    watcher.see(**state)
    assert bool(watcher.steps) is is_released


@pytest.mark.parametrize("is_reconnected", [False, True])
def test_mistaken_release_is_repaired(watcher, is_reconnected):
    watcher.see(logical_ports=NO_PODS)
    watcher.see(logical_ports=NO_PODS, ports={}, netdevs={"vf1": DOWN})
    if is_reconnected:
        watcher.see(1)
    watcher.see(ports={}, netdevs={"vf1": DOWN})
    assert watcher.has_restarted is not is_reconnected


@pytest.mark.parametrize("has_vlan", [False, True])
def test_tags_are_removed_without_a_gateway_vlan(has_vlan):
    watcher = Watcher(OPTIONS._replace(has_gateway_vlan=has_vlan))
    watcher.see(bridge=BRIDGE._replace(host_tag=7))
    removals = [] if has_vlan else [ClearHostTag("pf0hpf"), ClearLocalnetTag("br-ex_host-0")]
    assert watcher.steps == [*removals, RETRY]


def test_host_mac_is_moved_and_restored(watcher):
    pinned = StaticMac("60000", "0", "host")
    own = StaticMac("LOCAL", "0", "own")
    for entries in ((own,), (own, pinned._replace(port="LOCAL")), (own, pinned), ()):
        watcher.see(1, bridge=BRIDGE._replace(static_macs=entries))
    assert watcher.steps == 2 * [PinHostMac("br-ex", "pf0hpf", pinned)]


@pytest.mark.parametrize(("earlier", "is_reported"), [([4000], False), ([100, 4000], False), ([2000, 4000], True)])
def test_third_restart_within_an_hour_is_reported(earlier, is_reported):
    assert bool(describe_repetition(add_restart(earlier, 5000), "A change.")) is is_reported


@pytest.mark.parametrize("name", [name for name in scripts() if name.endswith(".py")])
def test_module_suits_python_3_6(name):
    tree = ast.parse(scripts()[name], feature_version=(3, 6))
    subscripted = {ast.unparse(node.value) for node in ast.walk(tree) if isinstance(node, ast.Subscript)}
    assert not subscripted & {"dict", "list", "set", "tuple"}
    assert "| None" not in scripts()[name]
