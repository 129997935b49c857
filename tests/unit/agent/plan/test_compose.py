"""Each step is planned only if it is needed, with its reason and its disruption level."""

from dataclasses import replace

import pytest

from dpu_agent.model.decision import Stage
from dpu_agent.model.observation import (
    OWNER,
    Bridge,
    EarlyFailure,
    EarlyStage,
    EswitchMode,
    Interface,
    OvsPort,
    Rules,
)
from dpu_agent.model.steps import (
    AddPort,
    InstallRules,
    MovePort,
    RecreatePort,
    ReleaseNetdev,
    RemovePort,
    RestartVswitchd,
    SetLink,
    SetOffload,
    SetSwitchdev,
    TriggerUdev,
)
from dpu_agent.plan.compose import plan
from dpu_agent.plan.verdict import verdict
from dpu_shared.host_config import Mode, Offload
from dpu_shared.steps import Disruption
from tests.unit.agent.example_machines import (
    BLUEFIELD,
    F0,
    F1,
    MACS,
    VSWITCHD,
    actions,
    configured,
    early_boot,
    first_boot,
    foreign_port,
    healthy,
    held,
    host_vf_port,
    in_datapath,
    internal,
    legacy,
    legacy_in_use,
    netdev,
    ofed_names,
    one_port,
    our_port,
    patch,
    portless,
    ports_of,
    renamed,
    unseen,
    untold,
    uplink_on,
    with_bridge,
    with_function,
    with_netdev,
    with_ovs,
    with_port,
    with_running_host,
    without_port,
)
from tests.unit.agent.machine_model import after


def step_of(found, kind):
    (step,) = [step for step in (*found.steps, *found.held) if isinstance(step.action, kind)]
    assert step.why.endswith(".")
    assert not step.why.endswith("..")
    assert step.why[0].isupper() or step.why.startswith("hw-offload")
    return step


@pytest.mark.parametrize("world", [healthy(), ofed_names(), untold(), one_port()])
@pytest.mark.parametrize("stage", list(Stage))
def test_a_healthy_dpu_needs_nothing(world, stage):
    found = plan(world, stage)
    assert (found.problems, found.steps, found.held) == ((), (), ())


def test_a_plan_names_the_hosts_mac_addresses():
    assert plan(healthy()).host_pf_macs == tuple(MACS.values())
    assert plan(first_boot()).host_pf_macs == ()


def test_a_fresh_dpu_at_boot_gets_both_eswitches_in_order():
    found = plan(early_boot(), Stage.EARLY)
    assert actions(found) == [SetSwitchdev(F0), SetSwitchdev(F1)]
    assert [(step.disruption, step.at_boot) for step in found.steps] == [(Disruption.NONE, True)] * 2


def test_rules_are_installed_before_switchdev_mode():
    found = plan(replace(early_boot(), rules=Rules.ABSENT), Stage.EARLY)
    assert [step.name for step in found.steps] == ["InstallRules", "SetSwitchdev", "SetSwitchdev"]


def bridged(port):
    """Return a world with this port on br-ex instead of ours."""
    return with_port(portless(), "br-ex", port)


STALE = our_port("pf0hpf", -1, "No such device")
SEVERAL = replace(our_port("bond7"), interfaces=(Interface("x", "", -1), Interface("y", "", -1)))
AMONG = replace(our_port("bond7"), interfaces=(Interface("x", "", 8), Interface("c1pf0hpf", "", 9)))
LATE = host_vf_port(1, 0, "eth7")
WAN = Bridge("br-wan", ports=(internal("br-wan"), uplink_on("p1")))
FORMER = with_bridge(healthy(), "br-ex", ports=(internal("br-ex"), uplink_on("p1"), our_port("c1pf0hpf")))
ADD, UP = AddPort("br-ex", "c1pf0hpf"), SetLink("c1pf0hpf")


def without_vf():
    world = with_function(without_port(healthy(), "br-int", "c1pf0vf0"), F0, ports=healthy().functions[0].ports[:2])
    return replace(world, netdevs=tuple(one for one in world.netdevs if one.name != "c1pf0vf0"))


def with_late_vf():
    world = with_function(healthy(), F1, ports=(*healthy().functions[1].ports, LATE))
    return replace(world, netdevs=(*world.netdevs, netdev("eth7", 20, F1, "c1pf1vf0", up=False)))


def claimed_twice():
    world = with_netdev(healthy(), "c1pf0hpf", unmanaged=False)
    again = [replace(f, ports=(*f.ports, *(replace(p, index=p.index + 99) for p in f.ports))) for f in world.functions]
    return replace(world, functions=tuple(again))


# fmt: off
STEPS = {
    "a fresh DPU in service: its eswitches wait": (
        legacy_in_use(), [InstallRules(), SetOffload(enabled=True)],
        [SetSwitchdev(F0), SetSwitchdev(F1), RestartVswitchd()]),
    "two eswitches, one of them in use: both wait": (
        with_function(legacy(legacy(healthy(), F0), F1), F0, host_pf_pages=1), [],
        [SetSwitchdev(F0), SetSwitchdev(F1)]),
    "an eswitch does not wait for a step of another kind": (
        with_ovs(legacy(healthy(), F1), offload_set_under=VSWITCHD), [SetSwitchdev(F1)], [RestartVswitchd()]),
    "rules that are not there": (replace(healthy(), rules=Rules.ABSENT), [InstallRules()], []),
    "a netdev that two ports claim, once": (claimed_twice(), [TriggerUdev("c1pf0hpf")], []),
    "not an uplink of another name": (renamed(healthy(), "p0", "enp3s0f0np0"), [], []),
    "not a netdev if udev could not be queried": (
        unseen(with_netdev(healthy(), "c1pf0hpf", unmanaged=False), "udev"), [], []),
    "not a VF that the host has not made": (without_vf(), [], []),
    "a VF that came later": (with_late_vf(), [TriggerUdev("eth7")], []),
    "no restart where an earlier ovs-vswitchd saw the setting": (
        with_ovs(healthy(), offload_set_under="7c0ffee0/7/11"), [], []),
    "no restart of an ovs-vswitchd that does not run": (
        with_ovs(healthy(), vswitchd="", hw_offload="", offload_set_under=""), [SetOffload(enabled=True)], []),
    "a restart after the setting and before the port": (
        configured(with_ovs(portless(), hw_offload=""), max_disruption=Disruption.OVS_RESTART),
        [SetOffload(enabled=True), RestartVswitchd(), ADD], []),
    "not the other port's representor, nor a VF that is down": (
        with_netdev(with_netdev(healthy(), "c1pf0vf0", up=False), "p1", mtu=9000), [], []),
    "no MTU of an uplink whose netdev is not seen": (
        replace(healthy(), netdevs=tuple(one for one in healthy().netdevs if one.name != "p0")), [], []),
    "the link before the port": (with_netdev(portless(), "c1pf0hpf", up=False), [UP, ADD], []),
    "a port on a bridge whose datapath is the kernel's by name": (
        with_bridge(portless(), "br-ex", datapath_type="system"), [ADD], []),
    "a port with a custom name": (
        with_port(renamed(portless(), "c1pf0hpf", "host0"), "br-ex", our_port("c1pf0hpf", -1, "No such device")),
        [RemovePort("br-ex", "c1pf0hpf"), AddPort("br-ex", "host0")], []),
    "our stale port on another bridge": (with_port(healthy(), "br-int", STALE), [RemovePort("br-int", "pf0hpf")], []),
    "a stale port of two interfaces, once": (with_port(healthy(), "br-ex", SEVERAL), [RemovePort("br-ex", "bond7")],
        []),
    "not a port that holds the host PF among others": (bridged(AMONG), [], []),
    "the host PF of a former uplink": (
        with_netdev(FORMER, "c1pf1hpf", up=True), [RemovePort("br-ex", "c1pf0hpf"), AddPort("br-ex", "c1pf1hpf")], []),
    "only the configured bridge": (
        configured(with_ovs(healthy(), bridges=(WAN,)), bridge="br-wan"),
        [SetLink("c1pf1hpf"), AddPort("br-wan", "c1pf1hpf")], []),
}
# fmt: on


@pytest.mark.parametrize(("world", "done", "waiting"), STEPS.values(), ids=STEPS)
def test_steps_are_split_into_due_and_held(world, done, waiting):
    found = plan(world)
    assert (actions(found), held(found)) == (done, waiting)


# The eswitch.


@pytest.mark.parametrize(
    ("mode", "text"), [(EswitchMode.LEGACY, "in legacy mode"), (EswitchMode.NONE, "has no mode yet")]
)
def test_function_is_put_into_switchdev_mode(mode, text):
    world = with_function(early_boot(), F1, mode=mode)
    found = plan(with_function(world, F0, mode=EswitchMode.SWITCHDEV), Stage.EARLY)
    assert actions(found) == [SetSwitchdev(F1)]
    assert text in step_of(found, SetSwitchdev).why


def test_unreadable_eswitch_does_not_stop_the_other_at_boot():
    world = with_function(early_boot(), F1, mode=EswitchMode.UNKNOWN)
    assert actions(plan(world, Stage.EARLY)) == [SetSwitchdev(F0)]


def test_idle_eswitch_change_is_not_disruptive():
    step = step_of(plan(legacy(healthy(), F1)), SetSwitchdev)
    assert (step.action, step.disruption, step.at_boot) == (SetSwitchdev(F1), Disruption.NONE, True)


def test_mode_change_is_disruptive_for_uplink_on_a_bridge():
    step = step_of(plan(legacy(healthy(), F0)), SetSwitchdev)
    assert (step.disruption, step.at_boot) == (Disruption.LINK_FLAP, True)
    assert "p0 is on the bridge br-ex" in step.why


def test_mode_change_is_disruptive_for_uplink_with_host_traffic():
    world = with_netdev(legacy(healthy(), F1), "p1", carries_host=True)
    step = step_of(plan(world), SetSwitchdev)
    assert (step.disruption, step.at_boot) == (Disruption.LINK_FLAP, True)
    assert "p1" in step.why


def test_early_stage_does_not_recommend_a_reboot():
    world = with_netdev(with_running_host(early_boot()), "enp3s0f0np0", carries_host=True, up=True)
    found = plan(world, Stage.EARLY)
    assert held(found) == [SetSwitchdev(F0), SetSwitchdev(F1)]
    assert [(step.disruption, step.at_boot) for step in found.held] == [
        (Disruption.LINK_FLAP, False),
        (Disruption.NONE, True),
    ]


def test_up_links_count_as_in_use_if_ovsdb_is_down():
    world = replace(legacy(healthy(), F1), ovs=None)
    assert step_of(plan(world), SetSwitchdev).disruption is Disruption.LINK_FLAP
    assert step_of(plan(world, Stage.EARLY), SetSwitchdev).disruption is Disruption.NONE
    down = with_netdev(world, "p1", up=False)
    assert step_of(plan(down), SetSwitchdev).disruption is Disruption.NONE


def test_up_links_count_as_in_use_if_routes_are_unreadable():
    world = legacy(healthy(), F1)
    assert step_of(plan(unseen(world, "links")), SetSwitchdev).disruption is Disruption.LINK_FLAP
    for what in ("devlink", "udev", F0):
        assert step_of(plan(unseen(world, what)), SetSwitchdev).disruption is Disruption.NONE


def test_a_netdev_that_only_devlink_ties_to_the_function_counts():
    world = with_netdev(legacy(healthy(), F1), "p1", carries_host=True, function="")
    assert step_of(plan(world), SetSwitchdev).disruption is Disruption.LINK_FLAP


def test_a_netdev_that_only_sysfs_ties_to_the_function_counts():
    world = with_function(with_netdev(legacy(healthy(), F1), "p1", carries_host=True), F1, ports=())
    assert step_of(plan(world), SetSwitchdev).disruption is Disruption.LINK_FLAP


def test_eswitches_are_held_together():
    world = with_function(legacy(legacy(healthy(), F0), F1), F0, host_pf_pages=1)
    assert held(plan(world)) == [SetSwitchdev(F0), SetSwitchdev(F1)]
    allowed = configured(world, max_disruption=Disruption.LINK_FLAP)
    assert actions(plan(allowed))[:2] == [SetSwitchdev(F0), SetSwitchdev(F1)]


def test_idle_function_step_mentions_no_traffic():
    idle = "It is in legacy mode, so the host has no port on it."
    assert step_of(plan(legacy(healthy(), F1)), SetSwitchdev).why == idle
    assert step_of(plan(legacy(healthy(), F0)), SetSwitchdev).why == idle[:-1] + "; its p0 is on the bridge br-ex."


# udev.


@pytest.mark.parametrize("rules", [Rules.EDITED, Rules.UNKNOWN])
def test_foreign_rules_are_neither_written_nor_applied(rules):
    world = with_netdev(replace(healthy(), rules=rules), "c1pf0hpf", unmanaged=False)
    assert plan(world).steps == ()


@pytest.mark.parametrize("name", ["c1pf0hpf", "c1pf1hpf", "c1pf0vf0"])
@pytest.mark.parametrize("stage", list(Stage))
def test_managed_representor_is_made_unmanaged(name, stage):
    found = plan(with_netdev(healthy(), name, unmanaged=False), stage)
    assert actions(found) == [TriggerUdev(name)]
    assert "NetworkManager" in step_of(found, TriggerUdev).why


def test_an_idle_representor_gets_its_name_at_once():
    world = renamed(healthy(), "c1pf1hpf", "enp3s0f1nc1pf1")
    found = plan(world)
    assert actions(found) == [TriggerUdev("enp3s0f1nc1pf1")]
    assert step_of(found, TriggerUdev).why == "It is not named c1pf1hpf or pf1hpf."
    early = step_of(plan(world, Stage.EARLY), TriggerUdev)
    assert (early.disruption, early.at_boot) == (Disruption.NONE, True)


@pytest.mark.parametrize("stage", list(Stage))
def test_a_representor_in_use_gets_its_name_at_the_next_boot(stage):
    found = plan(renamed(healthy(), "c1pf0vf0", "eth3"), stage)
    step = step_of(found, TriggerUdev)
    assert held(found) == [TriggerUdev("eth3")]
    assert step.why == "It is not named c1pf0vf0 or pf0vf0; it is in use, and renaming it interrupts its traffic."
    assert (step.disruption, step.at_boot) == (Disruption.LINK_FLAP, stage is Stage.LATE)


# hw-offload.


@pytest.mark.parametrize(
    ("text", "wanted", "changed"),
    [
        ("", Offload.ENABLED, True),
        ("false", Offload.ENABLED, True),
        ("true", Offload.ENABLED, False),
        ("TRUE", Offload.ENABLED, False),
        ("", Offload.DISABLED, False),
        ("false", Offload.DISABLED, False),
        ("true", Offload.DISABLED, True),
    ],
)
def test_offload_is_set_if_it_differs(text, wanted, changed):
    found = plan(configured(with_ovs(healthy(), hw_offload=text), hardware_offload=wanted))
    if not changed:
        assert (found.steps, found.held) == ((), ())
        return
    assert actions(found) == [SetOffload(enabled=wanted is Offload.ENABLED)]
    assert held(found) == [RestartVswitchd()]
    assert step_of(found, SetOffload).disruption is Disruption.NONE


def test_step_quotes_current_hw_offload_value():
    assert (
        "hw-offload is not set, but hardwareOffload is Enabled"
        in step_of(plan(with_ovs(healthy(), hw_offload="")), SetOffload).why
    )
    assert (
        "hw-offload is 'no', but hardwareOffload is Enabled"
        in step_of(plan(with_ovs(healthy(), hw_offload="no")), SetOffload).why
    )


def test_offload_set_under_running_vswitchd_needs_restart():
    found = plan(with_ovs(healthy(), offload_set_under=VSWITCHD))
    step = step_of(found, RestartVswitchd)
    assert (step.disruption, step.at_boot) == (Disruption.OVS_RESTART, True)
    assert "vswitch.xml" in step.why
    assert held(found) == [RestartVswitchd()]


# The link.


def test_a_representor_that_is_down_is_brought_up():
    found = plan(with_netdev(healthy(), "c1pf0hpf", up=False))
    assert actions(found) == [SetLink("c1pf0hpf", up=True, mtu=None)]
    assert step_of(found, SetLink).why == "It is down."


@pytest.mark.parametrize(("own", "uplinks", "mtu"), [(1500, 9000, 9000), (9000, 1500, None), (1500, 1500, None)])
def test_mtu_is_raised_to_uplink_and_never_lowered(own, uplinks, mtu):
    found = plan(with_netdev(with_netdev(healthy(), "p0", mtu=uplinks), "c1pf0hpf", mtu=own))
    assert actions(found) == ([SetLink("c1pf0hpf", up=True, mtu=mtu)] if mtu else [])
    assert [step.why for step in found.steps] == ([f"Its MTU {own} is below the {uplinks} of p0."] if mtu else [])


def test_link_state_and_mtu_are_fixed_in_one_step():
    found = plan(with_netdev(with_netdev(healthy(), "p0", mtu=9000), "c1pf0hpf", up=False))
    assert actions(found) == [SetLink("c1pf0hpf", up=True, mtu=9000)]
    assert step_of(found, SetLink).why == "It is down and its MTU 1500 is below the 9000 of p0."


# The port.


def test_a_lost_port_is_added_again():
    found = plan(portless())
    assert actions(found) == [AddPort("br-ex", "c1pf0hpf")]
    step = step_of(found, AddPort)
    assert step.disruption is Disruption.NONE
    assert "p0 is on br-ex" in step.why


@pytest.mark.parametrize("world", [untold(), ofed_names()])
def test_a_lost_port_is_found_by_identity_and_added_under_its_name(world):
    name = next(port.name for port in ports_of(world, "br-ex") if "hpf" in port.name)
    assert actions(plan(without_port(world, "br-ex", name))) == [AddPort("br-ex", name)]


@pytest.mark.parametrize(
    "port",
    [
        foreign_port(),
        our_port(ofport=1),
        replace(foreign_port(), network_manager=True),
        OvsPort("rep0", (Interface("c1pf0hpf", "system", 5),)),
        # Without `transient` it is briefly stale after a boot and is then recreated. It works now, so it stays.
        replace(our_port(), transient=False),
    ],
)
def test_working_port_is_kept_regardless_of_owner(port):
    world = with_port(portless(), "br-ex", port)
    assert (plan(world).steps, plan(world).held, plan(world).problems) == ((), (), ())


@pytest.mark.parametrize(
    ("ofport", "error"),
    [(-1, "could not open network device c1pf0hpf (No such device)"), (-1, ""), (0, ""), (None, "it is gone.")],
)
def test_broken_own_port_is_recreated(ofport, error):
    found = plan(with_port(healthy(), "br-ex", our_port(ofport=ofport, error=error)))
    assert found.problems == ()
    assert actions(found) == [RecreatePort("br-ex", "c1pf0hpf")]
    assert (error or f"ofport {ofport}") in step_of(found, RecreatePort).why


@pytest.mark.parametrize("port", [our_port, foreign_port])
def test_representor_renamed_in_datapath_is_released(port):
    world = with_port(healthy(), "br-ex", port(ofport=-1, error=in_datapath()))
    found = plan(world)
    assert (actions(found), found.held) == ([ReleaseNetdev("c1pf0hpf")], ())
    assert verdict(plan(after(world, found.steps[0]))).as_configured


def test_renamed_representor_is_released_before_it_is_added_again():
    world = with_netdev(without_port(healthy(), "br-int", "c1pf0vf0"), "c1pf0vf0", upper=("ovs-system",))
    assert plan(world).steps == (), "ovs-vswitchd is still removing the port of a deleted pod"
    world = with_port(world, "br-int", foreign_port("earlier-name", -1, "could not open network device"))
    (step,) = plan(world).steps
    assert (step.action, plan(after(world, step)).steps) == (ReleaseNetdev("c1pf0vf0"), ())


def test_only_representors_are_released():
    world = with_port(healthy(), "br-int", foreign_port("c1pf0vf0", -1, in_datapath("c1pf0vf0")))
    world = with_port(world, "br-int", foreign_port("oob_net0", -1, in_datapath("oob_net0")))
    assert actions(plan(world)) == [ReleaseNetdev("c1pf0vf0")]


def elsewhere(port):
    return with_port(portless(), "br-int", port)


def test_our_port_on_another_bridge_is_moved():
    found = plan(elsewhere(our_port()))
    assert actions(found) == [MovePort("br-int", "br-ex", "c1pf0hpf")]
    assert step_of(found, MovePort).disruption is Disruption.NONE


def test_moving_foreign_port_needs_approval():
    found = plan(elsewhere(foreign_port()))
    step = step_of(found, MovePort)
    assert held(found) == [MovePort("br-int", "br-ex", "c1pf0hpf")]
    assert (step.disruption, step.at_boot) == (Disruption.LINK_FLAP, False)
    allowed = plan(configured(elsewhere(foreign_port()), max_disruption=Disruption.LINK_FLAP))
    assert actions(allowed) == [MovePort("br-int", "br-ex", "c1pf0hpf")]


def test_a_port_under_an_old_name_is_removed_before_the_new_one_is_added():
    world = with_port(portless(), "br-ex", our_port("pf0hpf", -1, "No such device"))
    found = plan(world)
    assert actions(found) == [RemovePort("br-ex", "pf0hpf"), AddPort("br-ex", "c1pf0hpf")]
    assert "now c1pf0hpf" in step_of(found, RemovePort).why


@pytest.mark.parametrize(
    "port",
    [
        replace(uplink_on("p0"), owner=OWNER, network_manager=False),
        replace(internal("br-ex"), owner=OWNER, network_manager=False),
        replace(patch("patch-br-ex-to-br-int"), owner=OWNER),
        replace(foreign_port("veth7"), owner="other"),
        foreign_port("pf0hpf", -1, "No such device"),
        replace(our_port("pf0hpf", -1, "No such device"), network_manager=True),
    ],
)
def test_only_a_stale_port_of_ours_is_removed(port):
    world = with_port(healthy(), "br-ex", port)
    assert port in ports_of(world, "br-ex")
    assert (plan(world).steps, plan(world).held) == ((), ())


# Held steps.


@pytest.mark.parametrize("limit", list(Disruption))
def test_no_step_is_above_the_limit(limit):
    world = configured(elsewhere_and_fresh(), max_disruption=limit)
    found = plan(world)
    assert not [step for step in found.steps if step.disruption.exceeds(limit)]
    assert {step.name for step in (*found.steps, *found.held)} == {
        "InstallRules",
        "TriggerUdev",
        "SetOffload",
        "RestartVswitchd",
        "MovePort",
    }


def elsewhere_and_fresh():
    world = renamed(elsewhere(foreign_port()), "c1pf0vf0", "eth3")
    return replace(with_ovs(world, hw_offload=""), rules=Rules.ABSENT)


@pytest.mark.parametrize("limit", list(Disruption))
def test_report_only_holds_all_steps(limit):
    world = elsewhere_and_fresh()
    everything = plan(configured(world, max_disruption=Disruption.REBOOT))
    found = plan(configured(world, max_disruption=limit, mode=Mode.REPORT_ONLY))
    assert found.steps == ()
    assert found.held == everything.steps


# Steps on a drained host.


@pytest.mark.parametrize("world", [first_boot(), elsewhere_and_fresh()], ids=["first boot", "elsewhere and fresh"])
@pytest.mark.parametrize("limit", list(Disruption))
def test_drained_host_allows_all_disruption(world, limit):
    allowed, limited = (
        plan(configured(world, max_disruption=Disruption.REBOOT)),
        configured(world, max_disruption=limit),
    )
    found = plan(replace(limited, host_drained=True))
    assert (found.steps, found.held, found.problems) == (allowed.steps, allowed.held, allowed.problems)
    assert verdict(found) == verdict(allowed)


def test_in_report_only_mode_a_drained_host_changes_nothing():
    world = configured(first_boot(), mode=Mode.REPORT_ONLY)
    found = plan(replace(world, host_drained=True))
    assert found == plan(world)
    assert (found.steps, found.if_drained) == ((), ())


@pytest.mark.parametrize("drained", [False, True])
def test_drain_is_needed_until_disruptive_steps_are_done(drained):
    world = replace(legacy_in_use(), host_drained=drained)
    assert plan(world).if_drained == plan(configured(world, max_disruption=Disruption.REBOOT)).steps
    assert plan(configured(world, max_disruption=Disruption.LINK_FLAP)).if_drained == ()
    assert plan(replace(healthy(), host_drained=drained)).if_drained == ()


def test_no_host_is_drained_while_the_bridges_are_built():
    assert plan(replace(first_boot(), network_setup="ovs-configuration.service")).if_drained == ()


REFUSED = EarlyFailure(F0, "Not supported.", "See the kernel's log.")


@pytest.mark.parametrize(
    ("early", "worth_it"),
    [
        (None, True),
        (EarlyStage(), True),
        (EarlyStage(undone=(EarlyFailure("", "It was in use.", "Allow it."),)), True),
        (EarlyStage(failures=(replace(REFUSED, function="0000:05:00.0"),)), True),
        (EarlyStage(failures=(REFUSED,)), False),
        (EarlyStage(ended=False), False),
    ],
    ids=["no early stage", "all done", "in use at boot", "another function failed", "refused at boot", "hung at boot"],
)
def test_no_host_is_drained_for_an_eswitch_that_this_boot_could_not_change(
    early,
    worth_it,
):
    world = with_ovs(
        replace(with_function(legacy(legacy(healthy(), F0), F1), F0, host_pf_pages=1), early=early),
        offload_set_under=VSWITCHD,
    )
    wanted = [step.action for step in plan(world).if_drained]
    assert wanted == ([SetSwitchdev(F0), SetSwitchdev(F1), RestartVswitchd()] if worth_it else [])


def test_nothing_is_ever_put_back_into_legacy_mode():
    world = configured(healthy(), hardware_offload=Offload.DISABLED)
    assert {step.name for step in (*plan(world).steps, *plan(world).held)} == {"SetOffload", "RestartVswitchd"}


def test_product_name_does_not_affect_the_plan():
    world = replace(first_boot(), platform=replace(BLUEFIELD, product_name="BlueField-2 SmartNIC Main Card"))
    assert plan(world) == plan(first_boot())
