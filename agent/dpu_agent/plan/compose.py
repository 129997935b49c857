"""Computes the steps that a machine needs, as a pure function of its observation.

A power failure can interrupt a plan after any step. The next plan, made from a new observation, continues from there.
"""

from collections.abc import Iterable, Iterator
from dataclasses import replace

from dpu_agent.model.decision import Blocks, DpuPlan, DpuProblem, Stage
from dpu_agent.model.observation import EarlyStage, EswitchMode, Observation, Ovs, PciFunction, Rules
from dpu_agent.model.reasons import Reason
from dpu_agent.model.steps import (
    Action,
    InstallRules,
    RestartVswitchd,
    SetOffload,
    SetSwitchdev,
    Step,
    TriggerUdev,
)
from dpu_agent.plan.bridge import bridge_state
from dpu_agent.plan.bridge_steps import bridge_steps
from dpu_agent.plan.dependencies import with_dependencies
from dpu_agent.plan.host_network import is_host_connected
from dpu_agent.plan.host_port_service import host_port_service_steps
from dpu_agent.plan.known_uplink import known_host_pf_macs
from dpu_agent.plan.offline_host import describe_host_port, is_host_offline
from dpu_agent.plan.ports import (
    Representor,
    are_netdevs_unread,
    describe_user,
    expected_names,
    function_netdevs,
    functions,
    has_acceptable_name,
    host_pfs,
    in_use,
    netdev,
    port_number,
    representors,
    rules_apply,
    uplink_names,
)
from dpu_agent.plan.preconditions import problems
from dpu_agent.plan.underlay import underlay_report
from dpu_shared.host_config import HostConfig, Mode, Offload
from dpu_shared.node_report import State
from dpu_shared.steps import Disruption

_MAX_REBOOTS = 2
"""After this many reboots that did not help, the agent stops recommending another."""
_SETTABLE = (EswitchMode.LEGACY, EswitchMode.NONE)


def plan(observation: Observation, stage: Stage = Stage.LATE) -> DpuPlan:
    """Return the plan for an observed machine.

    Args:
        observation: the machine's state.
        stage: the boot stage. The early stage plans only eswitches and udev rules.

    """
    config = observation.configuration.current or observation.configuration.last_good
    if config is not None:
        observation = _excuse_early_stage(observation, config.bridge)
    found = problems(observation, config, stage)
    macs = known_host_pf_macs(observation)
    blocked = {problem.blocks for problem in found}
    if config is None or Blocks.ALL in blocked:
        return DpuPlan(config, found, host_pf_macs=macs)
    # Install the rules first, so that the representors created by switchdev mode are named as they appear.
    needed = [*_rules(observation), *_eswitches(observation, config, stage), *_names(observation, stage)]
    if stage is Stage.LATE and observation.ovs is not None:
        needed += _offload(observation.ovs, config)
        needed += _restart(observation.ovs, changed=any(isinstance(step.action, SetOffload) for step in needed))
        if Blocks.BRIDGE not in blocked:
            needed += bridge_steps(observation, config)
            needed += host_port_service_steps(observation, config)
    once = with_dependencies(_deduplicate(needed), observation, config.bridge)
    steps, held = _split_held(once, config, observation)
    if stage is Stage.EARLY:
        return DpuPlan(config, found, steps, held, macs)
    steps, pending = _defer_disruptive(steps, observation)
    found = (*found, *pending, *_failed_at_boot(observation, held))
    return DpuPlan(
        config,
        found,
        steps,
        held,
        macs,
        *_mtus(observation, config.bridge),
        _if_drained(once, observation, config),
        is_host_connected(observation, config.bridge, found),
        _uplink_port(observation, config.bridge),
        underlay=underlay_report(observation, config.bridge),
        host_offline=is_host_offline(observation),
    )


def _excuse_early_stage(observation: Observation, bridge: str) -> Observation:
    """Forget the early stage's failures if the uplink has moved to a function that it took for unused.

    It gave that function only a few seconds. The next boot waits for it, so a reboot may well help.
    """
    early = observation.early
    if early is None or not early.uplink:
        return observation
    uplink = bridge_state(observation, bridge).uplink
    moved = uplink is not None and any(one.address not in early.uplink for one in uplink.functions)
    return replace(observation, early=EarlyStage()) if moved else observation


def _uplink_port(observation: Observation, bridge: str) -> int | None:
    """Return the number of the port whose host PF belongs in the bridge. It is known in legacy mode too."""
    uplink = bridge_state(observation, bridge).uplink
    return port_number(observation, uplink.functions[0]) if uplink else None


def _mtus(observation: Observation, bridge: str) -> tuple[int | None, int | None]:
    """Return the MTUs of the bridge's uplink and of the bridge."""
    uplink = bridge_state(observation, bridge).uplink
    itself = netdev(observation, bridge)
    return uplink.netdev.mtu if uplink and uplink.netdev else None, itself.mtu if itself else None


def _waits(step: Step, config: HostConfig, observation: Observation) -> bool:
    """Return whether the configuration holds the step back. `maxDisruption` protects only a host that is in use."""
    if config.mode is Mode.REPORT_ONLY:
        return True
    if not step.disruption.exceeds(config.max_disruption):
        return False
    return not (observation.host_drained or is_host_offline(observation))


def _deduplicate(needed: Iterable[Step]) -> tuple[Step, ...]:
    """Remove duplicate steps, which occur if two ports claim the same netdev."""
    first: dict[Action, Step] = {}
    for step in needed:
        first.setdefault(step.action, step)
    return tuple(first.values())


def _split_held(
    steps: tuple[Step, ...], config: HostConfig, observation: Observation
) -> tuple[tuple[Step, ...], tuple[Step, ...]]:
    """Split the steps into those to run and those to hold back.

    If one eswitch is held, all are: with only one PF in switchdev mode, the other's driver times out (Go operator,
    217331f).
    """
    waiting = {step.action for step in steps if _waits(step, config, observation)}
    eswitches_wait = any(isinstance(action, SetSwitchdev) for action in waiting)
    held = tuple(
        step for step in steps if step.action in waiting or (eswitches_wait and isinstance(step.action, SetSwitchdev))
    )
    return tuple(step for step in steps if step not in held), held


def _if_drained(needed: tuple[Step, ...], observation: Observation, config: HostConfig) -> tuple[Step, ...]:
    """Return the steps that would run on a drained host, or nothing if draining would not help.

    The result must not depend on whether the host is already drained, or it would be uncordoned between steps.
    """
    if config.mode is Mode.REPORT_ONLY or observation.network_setup or is_host_offline(observation):
        return ()
    early = observation.early or EarlyStage()
    eswitches = {step.action.function for step in needed if isinstance(step.action, SetSwitchdev)}
    # A mode change that failed or hung in this boot would do so again.
    hopeless = {SetSwitchdev(one) for one in ({each.function for each in early.failures} if early.ended else eswitches)}
    possible = [step for step in needed if step.action not in hopeless and not step.blocked_by(hopeless)]
    return needed if any(step.disruption.exceeds(config.max_disruption) for step in possible) else ()


def _defer_disruptive(
    steps: tuple[Step, ...], observation: Observation
) -> tuple[tuple[Step, ...], tuple[DpuProblem, ...]]:
    """Defer disruptive steps while a service builds the bridges. It would roll back if it lost Open vSwitch."""
    disruptive = {type(step.action) for step in steps if step.disruption is not Disruption.NONE}
    if not observation.network_setup or not disruptive:
        return steps, ()
    what = "; ".join(step.action.what for step in steps if type(step.action) in disruptive)
    problem = DpuProblem(
        Reason.NETWORK_PENDING,
        f"{observation.network_setup} is building the bridges, so these disruptive steps are deferred: {what}.",
        "Wait for it to finish. After a failure it may keep retrying for a long time; "
        f"see `journalctl -u {observation.network_setup}`.",
        State.PROGRESSING,
        Blocks.NOTHING,
    )
    return tuple(step for step in steps if type(step.action) not in disruptive), (problem,)


def _failed_at_boot(observation: Observation, held: Iterable[Step]) -> Iterator[DpuProblem]:
    """Yield the reasons why this boot did not make the held changes, in which case another reboot would not help."""
    early = observation.early
    boots = observation.reboots_asked
    config = observation.configuration
    waiting = [step.action.function for step in held if isinstance(step.action, SetSwitchdev)]
    if not waiting or not config.at_boot or (config.current and config.current.mode is Mode.REPORT_ONLY):
        return
    if early is None:
        if boots >= _MAX_REBOOTS:
            yield DpuProblem(
                Reason.EARLY_STAGE_FAILED,
                f"{boots} reboots have not helped, since the agent's early stage does not run at boot.",
                "See `systemctl status dpu-agent-boot.service`.",
                State.DEGRADED,
                Blocks.NOTHING,
            )
        return
    for undone in early.undone:
        message = f"At boot, the agent could not configure the eswitches. {undone.message}"
        yield DpuProblem(Reason.EARLY_STAGE_FAILED, message, undone.hint, State.DEGRADED, Blocks.NOTHING)
    if boots >= _MAX_REBOOTS and early.ended and not early.failures and not early.undone:
        yield DpuProblem(
            Reason.EARLY_STAGE_FAILED,
            f"{boots} reboots have not helped: "
            "something reverts the eswitches to legacy mode after the agent sets them at boot.",
            "Find it with `devlink monitor` (likely mlnx_bf_configure or openibd.service), "
            "and stop it from changing the mode.",
            State.DEGRADED,
            Blocks.NOTHING,
        )
    for failure in early.failures:
        if failure.function in waiting:
            message = (
                f"At boot, the eswitch of {failure.function} could not be put into switchdev mode: {failure.message}"
            )
            yield DpuProblem(Reason.EARLY_STAGE_FAILED, message, failure.hint, State.DEGRADED, Blocks.NOTHING)
    if not early.ended:
        yield DpuProblem(
            Reason.EARLY_STAGE_FAILED,
            "At boot, the agent's early stage did not finish, and the eswitches are not in switchdev mode.",
            "See `journalctl -b -u dpu-agent-boot.service` and `journalctl -k -g mlx5_core`.",
            State.DEGRADED,
            Blocks.NOTHING,
        )


def _rules(observation: Observation) -> Iterator[Step]:
    if observation.rules is Rules.ABSENT:
        yield Step(InstallRules(), "The rules that name representors and hide them from NetworkManager are missing.")


def _eswitches(observation: Observation, config: HostConfig, stage: Stage) -> Iterator[Step]:
    """Plan the mode changes. A function that cannot be read stops the others only if its own change might be held."""
    found = functions(observation)
    unknown = [one for one in found if one.mode is EswitchMode.UNKNOWN and not host_pfs(observation, one)]
    if any(_waits(_switchdev(observation, one, stage), config, observation) for one in unknown):
        return  # see `_split_held`
    yield from (_switchdev(observation, function, stage) for function in found if function.mode in _SETTABLE)


def _switchdev(observation: Observation, function: PciFunction, stage: Stage) -> Step:
    now = "It has no mode yet" if function.mode is EswitchMode.NONE else "It is in legacy mode"
    host_port = describe_host_port(function)
    effect = "in which the card's flows can't be offloaded" if host_port else "so the host has no port on it"
    used = _describe_traffic(observation, function, stage)
    if host_port and stage is Stage.LATE:  # in the early stage, the DPU's boot has just interrupted the host anyway
        used = host_port
    return Step(
        SetSwitchdev(function.address, uplink=_bridged_port(observation, function)),
        f"{now}, {effect}{f'; {used}' if used else ''}.",
        Disruption.LINK_FLAP if used else Disruption.NONE,
        at_boot=_next_boot_helps(observation, stage, function.address) or not used,
    )


def _bridged_port(observation: Observation, function: PciFunction) -> str:
    """Return the function's physical port if a bridge has it, or a bond or VLAN of it. Otherwise return ''."""
    own = [name for name, owner in uplink_names(observation).items() if owner == function]
    bridges = observation.ovs.bridges if observation.ovs else ()
    uplinks = (uplink for bridge in bridges for uplink in bridge_state(observation, bridge.name).uplinks)
    return next((port for uplink in uplinks for port in uplink.ports if port in own), "")


def _next_boot_helps(observation: Observation, stage: Stage, function: str = "") -> bool:
    """Return whether a reboot would apply a held step. In the early stage, the next boot would be no different."""
    early = observation.early or EarlyStage()
    failed_before = not early.ended or early.undone or any(each.function == function for each in early.failures)
    often = observation.reboots_asked >= _MAX_REBOOTS
    return stage is Stage.LATE and observation.configuration.at_boot and not often and not (function and failed_before)


def _describe_traffic(observation: Observation, function: PciFunction, stage: Stage) -> str:
    """Describe the traffic that a mode change would interrupt, or return an empty string if there is none.

    If that cannot be observed, any netdev that is up counts as in use. The kernel datapath can carry traffic even while
    OVSDB is down.
    """
    harmless = {"devlink", "udev", "ovsdb", "vswitchd", *(one.address for one in observation.functions)}
    blind = any(unseen.what not in harmless for unseen in observation.unseen) or (
        stage is Stage.LATE and observation.ovs is None
    )
    if are_netdevs_unread(observation):
        return "its network interfaces could not be read, and may be in use"
    for one in function_netdevs(observation, function):
        user = describe_user(observation, one)
        if user:
            return user
        if blind and one.up:
            return f"its {one.name} is up, and may be in use"
    return ""


def _names(observation: Observation, stage: Stage) -> Iterator[Step]:
    for representor in representors(observation):
        if not rules_apply(observation, representor):
            continue
        if representor.netdev.awaits_udev:
            continue  # udev is about to process it, which is reported as a problem and needs no step
        if not has_acceptable_name(representor):
            yield _rename(observation, representor, stage)
        elif not representor.netdev.unmanaged:
            yield Step(TriggerUdev(representor.netdev.name), "It is not marked as unmanaged for NetworkManager.")


def _rename(observation: Observation, representor: Representor, stage: Stage) -> Step:
    action = TriggerUdev(representor.netdev.name)
    names = " or ".join(expected_names(representor.port)) or "as the rules require"
    if not in_use(observation, representor.netdev):
        return Step(action, f"It is not named {names}.", Disruption.NONE, at_boot=True)
    why = f"It is not named {names}; it is in use, and renaming it interrupts its traffic."
    return Step(action, why, Disruption.LINK_FLAP, at_boot=_next_boot_helps(observation, stage))


def _offload(ovs: Ovs, config: HostConfig) -> Iterator[Step]:
    wanted = config.hardware_offload is Offload.ENABLED
    if (ovs.hw_offload.lower() == "true") is not wanted:
        now = f"is {ovs.hw_offload!r}" if ovs.hw_offload else "is not set"
        yield Step(SetOffload(enabled=wanted), f"hw-offload {now}, but hardwareOffload is {config.hardware_offload}.")


def _restart(ovs: Ovs, *, changed: bool) -> Iterator[Step]:
    if ovs.vswitchd and (changed or ovs.offload_set_under == ovs.vswitchd):
        why = "It started before hw-offload was changed, and reads that setting only at startup (vswitch.xml)."
        yield Step(RestartVswitchd(), why, Disruption.OVS_RESTART, at_boot=True)
