"""Compares `spec.hosts` with the tenant's Nodes, and finds where each host stands.

It needs only what the operator watches anyway, and nothing from its memory. So an edit, a restart or a lost status
changes no result.
"""

from collections.abc import Mapping
from dataclasses import dataclass, field, replace

from dpu_operator.hosts.plan import hand_over
from dpu_operator.hosts.plan.discovery import serving_dpus
from dpu_operator.hosts.plan.host_state import ServingDpu, has_own_network, is_handed_over, network_label
from dpu_operator.hosts.plan.schedule import Direction, Move, recorded_direction, recorded_time
from dpu_operator.model.clusters import InfraCluster, TenantCluster
from dpu_operator.model.fields import annotations_of, dig, is_ready, labels_of, list_at, map_at, name_of, text_at
from dpu_operator.model.hosts_settings import HostsSettings
from dpu_operator.model.kinds import Obj
from dpu_operator.model.prose import natural
from dpu_operator.model.reasons import Reason
from dpu_operator.model.shell import quoted
from dpu_operator.plan import field_owners
from dpu_operator.plan.delivery.pool_state import machine_state
from dpu_operator.plan.maintenance.steps import CORDONED_BEFORE
from dpu_operator.plan.nodes.host_label import (
    ATTEMPT,
    EVICTED,
    FAILURE,
    MOVED_BY,
    POOL_LABEL,
    PROGRESS,
    UNVERIFIED,
    WARNINGS,
    HostProgress,
    hosts_command,
    is_for_hosts,
    is_in_transition,
)

_CLAIMS = ("medik8s.io/drain", "medik8s.io/remediation", "node.kubernetes.io/out-of-service",
           "ToBeDeletedByClusterAutoscaler")  # fmt: skip
"""The taints by which other controllers mark a node that they maintain, fence or delete."""


@dataclass(frozen=True, slots=True)
class SpecDiff:
    """The hosts that `spec.hosts` concerns."""

    settings: HostsSettings
    moves: tuple[Move, ...] = ()
    """Those under way first, then by name."""
    done: Mapping[str, Direction] = field(default_factory=dict)
    warnings: Mapping[str, list[str]] = field(default_factory=dict)
    """What the operator has recorded on each host that it has moved or is moving."""
    left_over: tuple[str, ...] = ()
    """The fields of `spec.hosts` that are in force although Git has removed them. They pause it."""

    @property
    def served(self) -> list[str]:
        return [host for host, direction in self.done.items() if direction is Direction.HAND_OVER]


def diff_spec(infra: InfraCluster, tenant: TenantCluster, dpus: Mapping[str, ServingDpu] | None = None) -> SpecDiff:
    """Return the hosts that are done, and those that have yet to move. Pass each host's DPU if that is known."""
    settings = infra.spec.hosts
    label = network_label(tenant)
    if left_over := _left_over(infra.config, settings):
        settings = replace(settings, paused=True)
    moves = []
    done = {}
    warnings = {}
    for node in tenant.nodes:
        name = name_of(node)
        notes = annotations_of(node)
        is_ours = notes.get(MOVED_BY) == infra.owner
        is_listed = name in settings.take_back
        direction = Direction.TAKE_BACK if is_listed else Direction.HAND_OVER
        # A host that has arrived is under way until the workloads that it has lost run again.
        awaits_pods = notes.get(EVICTED) and (not is_listed or recorded_direction(node) is direction)
        if is_ours and (is_in_transition(node) or awaits_pods):
            direction = direction if is_listed else recorded_direction(node)
            moves.append(Move(name, direction, under_way=True, failure=_failure(node, direction, settings, infra)))
        elif not (is_listed or settings.selects(node)):
            continue
        # Release 0.2.0 uncordoned a host before its verification.
        elif (
            has_own_network(node, label)
            if is_listed
            else is_handed_over(node, label) and not (settings.verify and UNVERIFIED in notes)
        ):
            done[name] = direction
        else:
            moves.append(_not_started(node, direction, settings, infra, label[0]))
            continue
        if is_ours:
            warnings[name] = text_at(notes, WARNINGS).splitlines()
    if new := {
        move.host for move in moves if move.direction is Direction.HAND_OVER and (move.waits or move.has_joined)
    }:
        moves = _with_dpus(moves, new, serving_dpus(infra, tenant) if dpus is None else dpus)
    for name in settings.named - set(map(name_of, tenant.nodes)):
        direction = Direction.TAKE_BACK if name in settings.take_back else Direction.HAND_OVER
        message = f"The tenant has no node {name}."
        moves.append(Move(name, direction, held=Reason.HOST_AWAITS_DPU, message=message, exists=False))
    moves.sort(key=lambda move: (not move.under_way, natural(move.host)))
    return SpecDiff(settings, tuple(moves), done, warnings, left_over)


def _left_over(config: Obj, settings: HostsSettings) -> tuple[str, ...]:
    hosts = map_at(config, "spec", "hosts")
    paths = field_owners.recorded(config, field_owners.LEFT_OVER)
    keys = sorted({path[2] for path in paths if path[:2] == ("spec", "hosts") and len(path) > 2})
    without = {key: HostsSettings.parse(hosts | {key: None}) for key in keys if key in hosts}
    return tuple(f"spec.hosts.{key}" for key, other in without.items() if other != settings)


def _failure(node: Obj, direction: Direction, settings: HostsSettings, infra: InfraCluster) -> str:
    """Return why the present attempt has failed for a host under way, or an empty string."""
    notes = annotations_of(node)
    if recorded_direction(node) is not direction:
        return ""
    if ATTEMPT in notes:
        return text_at(notes, FAILURE) if notes[ATTEMPT] == str(settings.attempt) else ""
    # Release 0.3.0 kept failures only in the status.
    wanted = {"name": name_of(node), "action": direction, "attempt": settings.attempt}
    failures = list_at(infra.config, "status", "hosts", "failures")
    return next((text_at(each, "message") for each in failures if wanted.items() <= each.items()), "")


def _not_started(node: Obj, direction: Direction, settings: HostsSettings, infra: InfraCluster, label: str) -> Move:
    name = name_of(node)
    notes = annotations_of(node)
    hands_over = direction is Direction.HAND_OVER
    move = Move(name, direction, reboots=not (hands_over and is_for_hosts(machine_state(node)[0])))
    mover = notes.get(MOVED_BY, "A command")
    since = recorded_time(node)
    # A command that still runs takes its host again, which renews the time.
    is_abandoned = MOVED_BY not in notes and (since is None or (infra.now - since).total_seconds() > settings.timeout)
    if is_in_transition(node):
        if is_abandoned and recorded_direction(node) is direction:
            return replace(move, under_way=True)
        again = hosts_command(recorded_direction(node).verb, name)
        return move.hold(Reason.MOVED_BY_COMMAND, f"{mover} is moving {name}. If that was interrupted, run {again}.")
    if hands_over and notes.get(PROGRESS) == HostProgress.TAKEN_BACK and mover != infra.owner:
        forget = f"`kubectl annotate node {quoted(name)} {PROGRESS}-`"
        message = f"{mover} has taken {name} back. To have it handed over again, run {forget} in the tenant."
        return move.hold(Reason.MOVED_BY_COMMAND, message)
    if hands_over and settings.problem:
        return move.hold(Reason.HOSTS_INVALID, settings.problem)
    is_in_service = labels_of(node).keys() >= {label, POOL_LABEL} and is_ready(node)
    if not (move.reboots or is_in_service):
        # It has joined in the hosts' pool, or has lost its labels. Without Open vSwitch it has no network, and outside
        # that pool the machine-config-operator is about to reboot it as a worker.
        return replace(move, under_way=True, has_joined=True)
    # A host that is drained for its DPU may need the take-back, because that DPU never returns.
    if dig(node, "spec", "unschedulable") and (hands_over or notes.get(CORDONED_BEFORE) != "false"):
        return move.hold(
            Reason.HOST_CORDONED, f"{name} is cordoned. Its {direction.verb} starts when it is uncordoned."
        )
    if taint := next((each["key"] for each in list_at(node, "spec", "taints") if dig(each, "key") in _CLAIMS), ""):
        return move.hold(Reason.HOST_CORDONED, f"Another controller has tainted {name} with {taint}.")
    return move


def _with_dpus(moves: list[Move], new: set[str], dpus: Mapping[str, ServingDpu]) -> list[Move]:
    """Hold each `new` host back until its DPU is ready. It may be selected long before its card is installed."""
    problems = {host: f"No DPU is mapped to {host}." for host in new - dpus.keys()}
    problems |= {host: each.message for host in new & dpus.keys() if (each := hand_over.dpu_problem(dpus[host]))}
    return [move.hold(Reason.HOST_AWAITS_DPU, problems[move.host]) if move.host in problems else move for move in moves]
