"""Tests for observing a machine: what is read, what is recorded as unreadable, and that nothing is changed."""

import dataclasses
import errno
import json
import subprocess
import sys
from pathlib import Path

import pytest

from dpu_agent import machine as protocols
from dpu_agent.dpu import real
from dpu_agent.machine import Machine, MachineError
from dpu_agent.model.observation import (
    Bridge,
    BridgeBuilder,
    Configuration,
    EarlyFailure,
    EarlyStage,
    EswitchMode,
    Flavour,
    Flows,
    Interface,
    IpNetwork,
    Netdev,
    Observation,
    Ovs,
    OvsPort,
    PciFunction,
    Platform,
    Port,
    Rules,
    Unseen,
)
from dpu_agent.observe import observe
from dpu_shared.host_config import HostConfig

PF0, PF1 = "0000:03:00.0", "0000:03:00.1"
PORTS = (Port(262143, Flavour.PHYSICAL, "p0", number=0), Port(196608, Flavour.PCI_PF, "c1pf0hpf", pf=0))
NETDEVS = (
    Netdev("lo", 1),
    Netdev("p0", 3, function=PF0),
    Netdev("c1pf0hpf", 9, function=PF0, phys_port_name="c1pf0"),
    Netdev("veth1", 12),
)
CONFIGURATION = Configuration(current=HostConfig())
EARLY = EarlyStage(failures=(EarlyFailure(PF0, "It is busy.", "Wait."),))
PLATFORM = Platform("aarch64", "BlueField-2", acpi_bluefield=True, root_port_vendor="15b3")


class Part:
    """A fake machine interface that records queries, fails those listed in `failing`, and forbids all changes."""

    def __init__(self):
        self.queries = []
        self.failing = {}

    def record(self, query):
        self.queries.append(query)
        if query.partition(" ")[0] in self.failing:
            raise self.failing[query.partition(" ")[0]]
        if query in self.failing:
            raise self.failing[query]

    def _forbidden(self, *_, **__):
        raise AssertionError("an observation must not change anything")

    set_switchdev = set_offload = add_port = move_port = recreate_port = remove_port = set_uplink = _forbidden
    install_rules = trigger = set_link = restart_vswitchd = _forbidden

    def early_stage_pending(self):
        raise AssertionError("an observation must not wait")

    def watch(self, wake):
        raise AssertionError("an observation must not start anything")

    def close(self): ...


class Devlink(Part):
    limit_waits = Part._forbidden

    def mode(self, function):
        self.record(f"mode {function}")
        return EswitchMode.SWITCHDEV

    def ports(self, function):
        self.record(f"ports {function}")
        return PORTS if function == PF0 else ()


class Ovsdb(Part):
    def read(self):
        self.record("read")
        return Ovs(hw_offload="true")


class Sysfs(Part):
    def boot_id(self):
        self.record("boot_id")
        return "boot"

    def platform(self):
        self.record("platform")
        return PLATFORM

    def functions(self):
        self.record("functions")
        return ((PF0, "a2d6", "mlx5_core"), (PF1, "a2d6", ""))

    def netdevs(self):
        self.record("netdevs")
        return NETDEVS

    def vswitchd(self):
        self.record("vswitchd")
        return "boot/812/10432"

    def early(self):
        self.record("early")
        return EARLY

    def infiniband(self, function):
        self.record(f"infiniband {function}")
        return function == PF1

    def has_own_vfs(self, function):
        return False

    def host_pf_pages(self, function):
        return 0

    def lag(self, function):
        self.record(f"lag {function}")
        return "switchdev"

    def management_links(self, _functions):
        return ("oob_net0",)

    def network_setup(self):
        self.record("network_setup")
        return ""

    def reboots_asked(self):
        self.record("reboots_asked")
        return 0

    def other_managers(self):
        self.record("other_managers")
        return ("another agent (/somewhere)",)


class Udev(Part):
    untouched: tuple[str, ...] = ()
    """Netdevs that udev has not handled yet."""

    def rules(self):
        self.record("rules")
        return Rules.PRESENT

    def unmanaged(self, netdev):
        self.record(f"unmanaged {netdev}")
        return netdev == "c1pf0hpf"

    def awaits(self, netdev):
        self.record(f"awaits {netdev}")
        return netdev in self.untouched

    def settle(self):
        raise AssertionError("an observation must not wait")


class Links(Part):
    used = frozenset()

    def carrying(self):
        self.record("carrying")
        return self.used

    def lent(self, netdev):
        self.record(f"lent {netdev}")
        return netdev == "p0"

    def ip_network(self):
        self.record("ip_network")
        return IpNetwork()

    def ingress_blocks(self):
        self.record("ingress_blocks")
        return {3: 4}


class Services(Part):
    silent = True
    install_host_port_service = Part._forbidden

    def host_port_settings(self):
        return ""

    def bridge_builder(self):
        if self.silent:
            raise MachineError("systemd does not respond.", "Wait.")
        self.record("bridge_builder")
        return BridgeBuilder("nmstate.service")


class Datapath(Part):
    def ping(self):
        if "ping" in self.failing:
            raise self.failing["ping"]

    def dead_flows(self, _ports):
        return 0

    def flows(self, uplink):
        self.record(f"flows {uplink}")
        return Flows(7, 2)


class Scene:
    """A machine made of these fakes."""

    def __init__(self):
        self.devlink, self.ovsdb, self.sysfs = Devlink(), Ovsdb(), Sysfs()
        self.udev, self.links, self.services = Udev(), Links(), Services()
        self.datapath = Datapath()

    @property
    def machine(self):
        parts = (self.devlink, self.ovsdb, self.sysfs, self.udev, self.links, self.services, self.datapath)
        return Machine(*parts, card=None)  # an observation never reads the telemetry

    def observe(self, *, at_boot=False):
        return observe(self.machine, CONFIGURATION, at_boot=at_boot)


def wrong(message, code=None):
    return MachineError(message, "Wait.", errno=code)


def seen_by_udev(netdev):
    return dataclasses.replace(netdev, unmanaged=netdev.name == "c1pf0hpf")


WHOLE = Observation(
    host_port_settings="",
    boot_id="boot",
    platform=PLATFORM,
    functions=(
        PciFunction(PF0, "a2d6", "mlx5_core", EswitchMode.SWITCHDEV, PORTS),
        PciFunction(PF1, "a2d6", "", EswitchMode.SWITCHDEV),
    ),
    netdevs=tuple(seen_by_udev(each) for each in NETDEVS),
    ovs=Ovs(hw_offload="true", vswitchd="boot/812/10432"),
    rules=Rules.PRESENT,
    configuration=CONFIGURATION,
    early=EARLY,
    other_managers=("another agent (/somewhere)",),
)


def test_healthy_machine_is_fully_observed():
    assert Scene().observe() == WHOLE


@pytest.mark.parametrize(
    ("part", "query", "what", "lost"),
    [
        ("sysfs", "boot_id", "sysfs", {"boot_id": ""}),
        ("sysfs", "platform", "sysfs", {"platform": Platform()}),
        ("sysfs", "functions", "sysfs", {"functions": ()}),
        ("sysfs", "netdevs", "sysfs", {"netdevs": ()}),
        ("sysfs", "early", "sysfs", {"early": None}),
        ("sysfs", "other_managers", "sysfs", {"other_managers": ()}),
        ("sysfs", "vswitchd", "sysfs", {"ovs": Ovs(hw_offload="true")}),
        ("ovsdb", "read", "ovsdb", {"ovs": None}),
        ("udev", "rules", "udev", {"rules": Rules.UNKNOWN}),
        (
            "udev",
            "unmanaged",
            "udev",
            {"netdevs": tuple(dataclasses.replace(each, unmanaged=False) for each in WHOLE.netdevs)},
        ),
        (
            "devlink",
            f"ports {PF0}",
            PF0,
            {"functions": (PciFunction(PF0, "a2d6", "mlx5_core", EswitchMode.SWITCHDEV), WHOLE.functions[1])},
        ),
        (
            "devlink",
            f"mode {PF1}",
            PF1,
            {"functions": (WHOLE.functions[0], PciFunction(PF1, "a2d6", ""))},
        ),
    ],
)
def test_errors_are_recorded_and_the_rest_is_observed(part, query, what, lost):
    scene = Scene()
    getattr(scene, part).failing[query] = wrong("It is broken.")
    expected = dataclasses.replace(WHOLE, unseen=(Unseen(what, "It is broken.", "Wait."),), **lost)
    assert scene.observe() == expected


def test_early_stage_reads_ovsdb_only_if_it_forwards(monkeypatch):
    scene = Scene()
    assert scene.observe(at_boot=True) == dataclasses.replace(WHOLE, ovs=None, host_port_settings=None), (
        "nothing is reported as unseen"
    )
    assert scene.ovsdb.queries == []
    scene.sysfs.failing["netdevs"] = wrong("It is broken.")
    assert scene.observe(at_boot=True).ovs == WHOLE.ovs
    monkeypatch.setattr(Sysfs, "netdevs", lambda _: (*NETDEVS, Netdev("ovs-system", 20)))
    assert scene.observe(at_boot=True).ovs == WHOLE.ovs


def test_missing_devlink_is_queried_and_reported_once():
    scene = Scene()
    scene.devlink.failing["mode"] = wrong("This kernel has no devlink.", errno.ENOENT)
    world = scene.observe()
    assert world.unseen == (Unseen("devlink", "This kernel has no devlink.", "Wait."),)
    assert [each.mode for each in world.functions] == [EswitchMode.UNKNOWN] * 2
    assert scene.devlink.queries == [f"mode {PF0}"]


def test_unresponsive_function_is_queried_once():
    """Each query without a response costs seconds."""
    scene = Scene()
    scene.devlink.failing["mode"] = wrong("The kernel did not respond.")
    assert [each.what for each in scene.observe().unseen] == [PF0, PF1]
    assert scene.devlink.queries == [f"mode {PF0}", f"mode {PF1}"]


def test_udev_is_queried_only_for_card_netdevs_until_it_fails():
    scene = Scene()
    scene.observe()
    assert scene.udev.queries == ["unmanaged p0", "awaits p0", "unmanaged c1pf0hpf", "rules"]
    scene = Scene()
    scene.udev.failing["unmanaged"] = wrong("udev's database does not exist.")
    scene.observe()
    assert scene.udev.queries == ["unmanaged p0", "rules"]


def test_netdev_pending_in_udev_is_marked():
    scene = Scene()
    scene.udev.untouched = ("p0", "c1pf0hpf")
    awaiting = {each.name: each.awaits_udev for each in scene.observe().netdevs}
    assert awaiting["p0"]
    assert not awaiting["c1pf0hpf"], "it has the mark of the rules"


def test_observation_succeeds_if_everything_fails():
    scene = Scene()
    for part in (scene.devlink, scene.ovsdb, scene.sysfs, scene.udev, scene.links):
        for query in ("boot_id", "platform", "functions", "netdevs", "early", "other_managers", "read", "rules"):
            part.failing[query] = wrong(f"No {query}.")
    world = scene.observe()
    assert dataclasses.replace(world, unseen=()) == Observation(configuration=CONFIGURATION, host_port_settings="")
    assert {each.what for each in world.unseen} == {"sysfs", "ovsdb", "udev"}


def test_internal_error_is_not_an_observation_error():
    scene = Scene()
    scene.ovsdb.failing["read"] = ZeroDivisionError("a defect")
    with pytest.raises(ZeroDivisionError):
        scene.observe()


def test_real_machine_is_observed_quickly_and_unchanged():
    """On any machine, observing does not fail, and what cannot be read is listed in `unseen`."""
    machine = real.machine(real.default_root())
    try:
        world = observe(machine, CONFIGURATION)
    finally:
        machine.ovsdb.close()
    assert world.boot_id == Path("/proc/sys/kernel/random/boot_id").read_text().strip()
    assert "lo" in [each.name for each in world.netdevs]
    assert world.configuration == CONFIGURATION
    assert all(each.message.endswith(".") and each.hint.endswith(".") for each in world.unseen)


def test_real_parts_implement_the_protocols():
    machine = real.machine(Path("/"))
    for part in dataclasses.fields(machine):
        protocol = getattr(protocols, part.name.capitalize())
        assert public(protocol) <= public(type(getattr(machine, part.name)))


def public(kind):
    return {name for name in vars(kind) if not name.startswith("_")}


MODULES = """
import json, sys
{}
print(json.dumps(sorted(sys.modules)))
"""


def imported(statement):
    command = [sys.executable, "-c", MODULES.format(statement)]
    done = subprocess.run(command, capture_output=True, text=True, timeout=60, check=True)
    return set(json.loads(done.stdout))


@pytest.mark.parametrize(
    "statement", ["import dpu_agent.observe", "import dpu_agent.output.replay", "import dpu_agent.dpu.real"]
)
def test_planning_from_a_file_imports_no_library_of_the_machine(statement):
    heavy = {"pyroute2", "ovs", "pyudev", "asyncio", "ctypes", "subprocess", "socket"}
    assert {name.partition(".")[0] for name in imported(statement)} & heavy == set()


def test_macvlans_are_checked_only_before_a_mode_change(monkeypatch):
    scene = Scene()
    monkeypatch.setattr(
        scene.sysfs, "netdevs", lambda: (Netdev("p0", 3, function=PF0, up=True), Netdev("p1", 4, up=True))
    )
    assert [each.lent for each in scene.observe().netdevs] == [False, False]
    assert "lent p0" not in scene.links.queries
    monkeypatch.setattr(scene.devlink, "mode", lambda _: EswitchMode.LEGACY)
    assert [each.lent for each in scene.observe().netdevs] == [True, False]


@pytest.mark.parametrize(
    ("mode", "name", "needed"),
    [
        (EswitchMode.SWITCHDEV, "c1pf0hpf", False),
        (EswitchMode.SWITCHDEV, "eth0", True),
        (EswitchMode.LEGACY, "c1pf0hpf", True),
        (EswitchMode.NONE, "c1pf0hpf", True),
    ],
)
def test_own_traffic_is_found_before_a_mode_change_or_rename(monkeypatch, mode, name, needed):
    scene = Scene()
    scene.links.used = frozenset({name})
    monkeypatch.setattr(scene.devlink, "mode", lambda _: mode)
    monkeypatch.setattr(scene.devlink, "ports", lambda _: (dataclasses.replace(PORTS[1], netdev=name),))
    monkeypatch.setattr(scene.sysfs, "netdevs", lambda: (dataclasses.replace(NETDEVS[2], name=name),))
    assert [each.carries_host for each in scene.observe().netdevs] == [needed]
    scene.links.failing["carrying"] = wrong("It is broken.")
    assert [each.what for each in scene.observe().unseen] == ["links"] * needed


@pytest.mark.parametrize("up", [True, False])
def test_routes_are_read_at_boot_only_if_a_link_of_the_card_is_up(monkeypatch, up):
    scene = Scene()
    scene.links.used = frozenset({"p0"})
    monkeypatch.setattr(scene.devlink, "mode", lambda _: EswitchMode.LEGACY)
    netdevs = (Netdev("lo", 1, up=True), Netdev("p0", 3, function=PF0, up=up))
    monkeypatch.setattr(scene.sysfs, "netdevs", lambda: netdevs)
    assert [each.carries_host for each in scene.observe(at_boot=True).netdevs] == [False, up]
    assert ("carrying" in scene.links.queries) is up


@pytest.mark.parametrize("mode", [EswitchMode.LEGACY, EswitchMode.NONE])
def test_ports_are_not_listed_at_boot_before_the_mode_change(monkeypatch, mode):
    scene = Scene()
    monkeypatch.setattr(scene.devlink, "mode", lambda _: mode)
    assert scene.observe(at_boot=True).functions[0].ports == ()
    assert scene.observe().functions[0].ports == PORTS


def test_lag_state_is_read_only_for_a_bond(monkeypatch):
    scene = Scene()
    assert [each.lag for each in scene.observe().functions] == ["", ""]
    bonded = (Netdev("p0", 3, function=PF0, upper=("bond0",)), Netdev("bond0", 4, kind="bond"))
    monkeypatch.setattr(scene.sysfs, "netdevs", lambda: bonded)
    assert [each.lag for each in scene.observe().functions] == ["switchdev", ""]
    monkeypatch.setattr(scene.sysfs, "netdevs", lambda: (bonded[0], Netdev("bond0", 4, kind="bridge")))
    assert [each.lag for each in scene.observe().functions] == ["", ""]


def test_tc_blocks_are_read_only_for_a_bond(monkeypatch):
    scene = Scene()
    scene.observe()
    assert "ingress_blocks" not in scene.links.queries
    bonded = (Netdev("p0", 3, function=PF0, upper=("bond0",)), Netdev("bond0", 4, kind="bond"))
    monkeypatch.setattr(scene.sysfs, "netdevs", lambda: bonded)
    assert [each.ingress_block for each in scene.observe().netdevs] == [4, 0]


def test_flows_are_read_only_if_offload_is_uncertain(monkeypatch):
    """Listing flows costs ovs-vswitchd time, so a healthy DPU skips it."""
    scene = Scene()
    port = OvsPort("bond0.7", (Interface("bond0.7", "system", 1),))
    monkeypatch.setattr(scene.ovsdb, "read", lambda: Ovs((Bridge("br-ex", ports=(port,)),), hw_offload="true"))
    assert scene.observe().flows is None
    links = (Netdev("p0", 3, function=PF0, upper=("bond0",)), Netdev("bond0", 4, kind="bond", upper=("bond0.7",)))
    monkeypatch.setattr(scene.sysfs, "netdevs", lambda: (*links, Netdev("bond0.7", 5, kind="vlan")))
    assert (scene.observe().flows, scene.datapath.queries) == (Flows(7, 2), ["flows bond0.7"])
    scene.datapath.failing["flows"] = MachineError("It does not respond.", "Wait.")
    assert (scene.observe().flows, scene.observe().unseen) == (None, ())


def test_builder_is_queried_only_if_bridge_is_missing(monkeypatch):
    scene = Scene()
    assert (scene.observe().bridge_builder, scene.observe().unseen) == (None, ()), (
        "it is no loss where systemd is silent"
    )
    scene.services.silent = False
    assert scene.observe().bridge_builder == BridgeBuilder("nmstate.service")
    scene.services.queries.clear()
    assert (scene.observe(at_boot=True).bridge_builder, scene.services.queries) == (None, [])
    port = OvsPort("p0", (Interface("p0", "system", 1),))
    monkeypatch.setattr(scene.ovsdb, "read", lambda: Ovs((Bridge("br-ex", ports=(port,)),), hw_offload="true"))
    assert (scene.observe().bridge_builder, scene.services.queries) == (None, [])


def test_link_layer_is_read_for_function_without_eswitch(monkeypatch):
    scene = Scene()
    assert [each.infiniband for each in scene.observe().functions] == [False, False]
    monkeypatch.setattr(scene.devlink, "mode", lambda _: EswitchMode.UNSUPPORTED)
    assert [each.infiniband for each in scene.observe().functions] == [False, True]


def test_unresponsive_vswitchd_is_recorded_except_at_boot():
    scene = Scene()
    scene.datapath.failing["ping"] = wrong("It is frozen.")
    assert scene.observe() == dataclasses.replace(WHOLE, unseen=(Unseen("vswitchd", "It is frozen.", "Wait."),))
    assert scene.observe(at_boot=True).unseen == ()


def test_dead_flows_are_counted_for_the_cards_open_ports(monkeypatch):
    scene, calls = Scene(), []
    numbers = {"bond0": 1, "c1pf0vf0": 2, "c1pf0vf1": -1, "veth0": 3}
    ports = tuple(OvsPort(name, (Interface(name, "", number),)) for name, number in numbers.items())
    vfs = [Netdev(f"c1pf0vf{number}", 10 + number, function=PF0) for number in range(3)]
    monkeypatch.setattr(scene.sysfs, "netdevs", lambda: (Netdev("bond0", 4, kind="bond"), Netdev("veth0", 5), *vfs))
    monkeypatch.setattr(scene.datapath, "dead_flows", lambda ports: calls.append(ports) or 2)
    monkeypatch.setattr(scene.ovsdb, "read", lambda: Ovs((Bridge("br-int", ports=ports),)))
    assert scene.observe().dead_flows == 0, "without offload"
    monkeypatch.setattr(scene.ovsdb, "read", lambda: Ovs((Bridge("br-int", ports=ports),), hw_offload="true"))
    assert (scene.observe().dead_flows, scene.observe(at_boot=True).dead_flows) == (2, 0)
    scene.datapath.failing["ping"] = wrong("It is frozen.")
    assert scene.observe().dead_flows is None
    assert calls == [{"bond0": 4, "c1pf0vf0": 10}]


def test_unread_addresses_are_no_fault_of_the_dpu(monkeypatch):
    scene = Scene()
    port = OvsPort("p0", (Interface("p0", "system", 1),))
    host = OvsPort("c1pf0hpf", (Interface("c1pf0hpf", "system", 2),))
    monkeypatch.setattr(scene.ovsdb, "read", lambda: Ovs((Bridge("br-ex", ports=(port, host)),)))
    assert scene.observe().ip_network == IpNetwork(management_links=("oob_net0",))
    scene.links.failing["ip_network"] = wrong("It timed out.")
    assert scene.observe().ip_network == IpNetwork(error="It timed out.")
    assert scene.observe().unseen == ()
