"""Runs the steps of a plan in order, and verifies each one by observing the machine again."""

import errno
from collections.abc import Callable, Collection
from contextlib import suppress
from typing import NamedTuple, Protocol, assert_never

from dpu_agent.machine import Machine, MachineError
from dpu_agent.model.decision import Blocks, DpuPlan, DpuProblem, Failure, Outcome
from dpu_agent.model.observation import EswitchMode, Observation, Rules
from dpu_agent.model.reasons import Reason
from dpu_agent.model.steps import (
    Action,
    AddPort,
    InstallHostPortService,
    InstallRules,
    KeepPortNumber,
    MovePort,
    NameUplink,
    PurgeFlows,
    ReattachBond,
    RecordHostMac,
    RecreatePort,
    ReleaseNetdev,
    RemovePort,
    RestartVswitchd,
    SetLink,
    SetOffload,
    SetSwitchdev,
    Step,
    TriggerUdev,
)
from dpu_agent.plan.ports import are_netdevs_unread, find_unseen
from dpu_shared.steps import Disruption

_TIMEOUT = 5.0
"""Seconds to wait for a step to take effect. udev and ovs-vswitchd react asynchronously."""
_RESTART_TIMEOUT = 15.0
"""The same for a restart of ovs-vswitchd, which has to reopen every port."""
_RENAME_SECONDS = 0.5
"""How long udev gets for new representors before the first attempt to verify a mode change."""
_FIRST_PAUSE = 0.05
_LONGEST_PAUSE = 0.5
_PORT_STEPS = (AddPort, MovePort, RecreatePort, RemovePort, NameUplink, ReleaseNetdev, KeepPortNumber, RecordHostMac)
_BRIDGE_STEPS = (SetLink, InstallHostPortService, PurgeFlows, ReattachBond, *_PORT_STEPS)
_OVS_STEPS = (SetOffload, RestartVswitchd, PurgeFlows, *_PORT_STEPS)


class Observer(Protocol):
    """Gets a call at the start and the end of each step."""

    def started(self, step: Step) -> None: ...
    def done(self, step: Step) -> None: ...
    def failed(self, failure: Failure) -> None: ...


class _Check(NamedTuple):
    """The result of verifying a step. If the step is not done, the message explains why."""

    done: bool
    message: str = ""
    hint: str = ""


def execute(
    plan: DpuPlan,
    machine: Machine,
    observe: Callable[[], Observation],
    *,
    replan: Callable[[Observation], DpuPlan],
    clock: Callable[[], float],
    wait: Callable[[float], bool],
    observer: Observer,
    postponed: Collection[Action] = (),
) -> Outcome:
    """Run the plan's steps, verifying each one by planning again from a new observation.

    Execution stops at the first failure. It also stops, without a failure, if the new plan differs from the remaining
    steps, for example because a representor appeared or the configuration changed. In both cases the caller plans
    again, and continues with the steps that do not depend on a failed one.

    Args:
        plan: the steps to run.
        machine: the machine to change.
        observe: returns a new observation.
        replan: the planner for the same stage as `plan`.
        clock: returns monotonic seconds.
        wait: sleeps for the given seconds, and returns True if the agent is stopping and must start no further step.
        observer: is notified of progress.
        postponed: needed steps that the caller has left out of `plan`, because they or their dependencies failed.

    """
    done: list[Step] = []
    for number, step in enumerate(plan.steps):
        if number and wait(0):
            break
        observer.started(step)
        failure, fresh = _run_step(step, plan, machine, observe, replan=replan, clock=clock, wait=wait)
        if failure:
            observer.failed(failure)
            return Outcome(done=tuple(done), failure=failure)
        if fresh is None:
            break
        observer.done(step)
        done.append(step)
        if not _matches_remaining(fresh, plan.steps[number + 1 :], postponed):
            break
    return Outcome(done=tuple(done))


def _run_step(
    step: Step,
    before: DpuPlan,
    machine: Machine,
    observe: Callable[[], Observation],
    *,
    replan: Callable[[Observation], DpuPlan],
    clock: Callable[[], float],
    wait: Callable[[float], bool],
) -> tuple[Failure | None, DpuPlan | None]:
    """Run one step. Return its failure or the new plan, or neither if the agent stopped before verifying it."""
    try:
        perform(step.action, machine)
    except MachineError as error:
        # The change may have succeeded even though its response was lost, so check the actual state.
        observation = observe()
        after = replan(observation)
        if not error.terminal and _verify(step, before, observation, after).done:
            return None, after
        return Failure(step, error.message, error.hint, terminal=error.terminal), None
    end = clock() + (_RESTART_TIMEOUT if isinstance(step.action, RestartVswitchd) else _TIMEOUT)
    pause = _FIRST_PAUSE
    while True:
        observation = observe()
        after = replan(observation)
        check = _verify(step, before, observation, after)
        if check.done:
            return None, after
        if clock() >= end:
            return Failure(step, check.message, check.hint), None
        if wait(pause):
            return None, None
        pause = min(pause * 2, _LONGEST_PAUSE)


def perform(action: Action, machine: Machine) -> None:
    """Make one change, without retrying or verifying it.

    Raises:
        MachineError: the change was rejected or timed out. It may have taken effect anyway.

    """
    match action:
        case SetSwitchdev():
            # The kernel gives a representor the name that the uplink had before udev renamed it. If an uplink event
            # under that name were still queued, udev would read the representor's attributes and give the uplink the
            # wrong name.
            machine.udev.settle()
            _set_switchdev(action, machine)
            # An observation during udev's renaming would have to be repeated, and its reads from /sys spin while the
            # RTNL lock is held (net/core/net-sysfs.c, `restart_syscall`). The verification reports a slow udev.
            with suppress(MachineError):
                machine.udev.settle(_RENAME_SECONDS)
        case InstallRules():
            machine.udev.install_rules()
        case TriggerUdev():
            machine.udev.trigger(action.netdev)
        case SetOffload():
            machine.ovsdb.set_offload(enabled=action.enabled, under=machine.sysfs.vswitchd())
        case RestartVswitchd():
            machine.services.restart_vswitchd()
        case ReleaseNetdev():
            machine.datapath.release(action.netdev)
        case PurgeFlows():
            machine.datapath.purge()
        case ReattachBond():
            _reattach_bond(action, machine)
        case SetLink():
            machine.links.set_link(action.netdev, up=action.up, mtu=action.mtu)
        case AddPort():
            machine.ovsdb.add_port(action.bridge, action.netdev)
        case MovePort():
            machine.ovsdb.move_port(action.source, action.bridge, action.netdev)
        case RecreatePort():
            machine.ovsdb.recreate_port(action.bridge, action.netdev)
        case RemovePort():
            machine.ovsdb.remove_port(action.bridge, action.port)
        case NameUplink():
            machine.ovsdb.set_uplink(action.bridge, action.uplink)
        case KeepPortNumber():
            machine.ovsdb.keep_port_number(action.bridge, action.netdev, action.ofport)
        case RecordHostMac():
            machine.ovsdb.record_host_mac(action.bridge, action.mac)
        case InstallHostPortService():
            machine.services.install_host_port_service(action.settings)
        case _:
            assert_never(action)


def _set_switchdev(action: SetSwitchdev, machine: Machine) -> None:
    """Change the mode, without the uplink's offloaded rules if they block that.

    mlx5 offloads rules in legacy mode too, and refuses a change while it has any (en_tc.c, `mlx5e_configure_flower`;
    eswitch.c, `mlx5_esw_try_lock`). Under traffic, Open vSwitch always has some. Stopping it would cut the DPU off if
    the agent died meanwhile; without a qdisc, it only falls back to the kernel datapath.
    """
    try:
        machine.devlink.set_switchdev(action.function)
    except MachineError as error:
        if error.errno != errno.EBUSY or not action.uplink:
            raise
        with machine.links.without_ingress_qdisc(action.uplink) as removed:
            if not removed:
                raise
            machine.devlink.set_switchdev(action.function)


def _reattach_bond(action: ReattachBond, machine: Machine) -> None:
    """Make ovs-vswitchd add the bond's qdisc. With one that the agent added, it would still not use tc for the bond.

    It sets up tc only for a port that joins the datapath (lib/dpif.c, `dpif_port_add`). If a port disappears from
    there, it adds it again at once, with the same OpenFlow number (vswitchd/bridge.c,
    `bridge_delete_or_reconfigure_ports` and `iface_pick_ofport`). The database, where the port may be NetworkManager's,
    does not change, and the uplink returns even if the agent crashes.
    """
    machine.links.flush_block(action.block)
    machine.datapath.release(action.netdev)
    # ovs-vswitchd has recorded its skipped modifications as done, so a revalidation would not correct those flows.
    machine.datapath.purge()


def _verify(step: Step, before: DpuPlan, observation: Observation, after: DpuPlan) -> _Check:
    """Check that the new plan lacks the step because it is done, and not because it is blocked or can't be observed."""
    for again in (*after.steps, *after.held):
        if again.action == step.action:
            return _Check(
                done=False,
                message=f"The request to {step.action.what} was accepted, but had no effect: {again.why}",
                hint="Check the kernel log (`journalctl -k`) and the Open vSwitch log for what reverted it.",
            )
    known = {problem.reason for problem in before.problems}
    for problem in after.problems:
        if problem.reason not in known and _hides_result(problem, step):
            return _Check(done=False, message=problem.message, hint=problem.hint)
    if _is_observed(step.action, observation):
        return _Check(done=True)
    unverified = f"Could not verify the request to {step.action.what}"
    if observation.unseen:
        cause = observation.unseen[0]
        return _Check(done=False, message=f"{unverified}: {cause.message}", hint=cause.hint)
    hint = "Run `dpu-agent observe` to see the machine's current state."
    return _Check(done=False, message=f"{unverified}.", hint=hint)


def _hides_result(problem: DpuProblem, step: Step) -> bool:
    """Return whether, with this problem, the step's absence from a plan does not prove that it succeeded."""
    if problem.blocks is Blocks.ALL:
        return True
    if problem.blocks is Blocks.BRIDGE and isinstance(step.action, _BRIDGE_STEPS):
        return True
    if problem.reason == Reason.UDEV_PENDING:
        # Switchdev mode creates the representors, and they have their final names only after udev processes them.
        return isinstance(step.action, SetSwitchdev)
    if problem.reason == Reason.NETWORK_PENDING:
        return step.disruption is not Disruption.NONE
    return False


def _is_observed(action: Action, observation: Observation) -> bool:
    """Return whether the part of the machine that the action changes could be observed."""
    if isinstance(action, SetSwitchdev):
        modes = [function.mode for function in observation.functions if function.address == action.function]
        return bool(modes) and modes[0] is not EswitchMode.UNKNOWN
    if isinstance(action, InstallRules):
        return observation.rules is not Rules.UNKNOWN
    if isinstance(action, (TriggerUdev, *_BRIDGE_STEPS)) and are_netdevs_unread(observation):
        return False  # none of these steps is planned without netdevs
    if isinstance(action, TriggerUdev):
        return find_unseen(observation, "udev") is None
    if isinstance(action, ReattachBond):
        return any(one.name == action.netdev and one.ingress_block for one in observation.netdevs)
    if isinstance(action, _OVS_STEPS):
        uncounted = isinstance(action, PurgeFlows) and observation.dead_flows is None
        return observation.ovs is not None and not uncounted
    return True


def _matches_remaining(fresh: DpuPlan, rest: tuple[Step, ...], postponed: Collection[Action]) -> bool:
    """Return whether the new plan equals the remaining steps, ignoring their explanations."""
    planned = [(step.action, step.disruption) for step in fresh.steps if step.action not in postponed]
    return planned == [(step.action, step.disruption) for step in rest]
