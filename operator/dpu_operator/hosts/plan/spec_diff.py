"""Compares `spec.hosts` with the tenant's Nodes, and finds where each host stands.

It needs only what the operator watches anyway, and nothing from its memory. So an edit, a restart or a lost status
changes no result.
"""

import datetime as dt
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field, replace

from dpu_operator.hosts.plan import hand_over
from dpu_operator.hosts.plan.discovery import serving_dpus
from dpu_operator.hosts.plan.host_state import ServingDpu, has_own_network, is_handed_over, network_label
from dpu_operator.hosts.plan.schedule import Direction, Move, recorded_direction, recorded_time
from dpu_operator.model.clusters import InfraCluster, TenantCluster
from dpu_operator.model.fields import (
    annotations_of,
    dig,
    is_cordoned,
    is_ready,
    labels_of,
    list_at,
    map_at,
    name_of,
    text_at,
)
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
    left_over = _left_over(infra.config, settings)
    if left_over:
        settings = replace(settings, paused=True)
    label = network_label(tenant)

    moves = []
    done = {}
    warnings = {}
    for node in tenant.nodes:
        name = name_of(node)
        notes = annotations_of(node)
        is_ours = notes.get(MOVED_BY) == infra.owner
        wanted = _wanted_direction(node, settings)
        # A move that has begun comes before the spec, which may no longer select the host.
        if is_ours and (begun := _continue_move(node, wanted, settings, infra)):
            moves.append(begun)
        elif wanted is None:
            continue
        elif _has_arrived(node, wanted, settings, label):
            done[name] = wanted
        else:
            moves.append(_not_started(node, wanted, settings, infra, label[0]))
            continue  # its warnings are those of an earlier move
        if is_ours:
            warnings[name] = text_at(notes, WARNINGS).splitlines()

    moves = _hold_for_dpus(moves, infra, tenant, dpus)
    moves += _missing_hosts(settings, tenant)
    moves.sort(key=lambda move: (not move.under_way, natural(move.host)))
    return SpecDiff(settings, tuple(moves), done, warnings, left_over)


def _wanted_direction(node: Obj, settings: HostsSettings) -> Direction | None:
    if name_of(node) in settings.take_back:  # it overrides the selector
        return Direction.TAKE_BACK
    return Direction.HAND_OVER if settings.selects(node) else None


def _continue_move(node: Obj, wanted: Direction | None, settings: HostsSettings, infra: InfraCluster) -> Move | None:
    """Return the move that the operator has begun, or None if it is finished. Only a take-back reverses a move."""
    recorded = recorded_direction(node)
    direction = Direction.TAKE_BACK if wanted is Direction.TAKE_BACK else recorded
    # A host that has arrived is under way until the workloads that it has lost run again.
    awaits_pods = direction is recorded and annotations_of(node).get(EVICTED)
    if not (is_in_transition(node) or awaits_pods):
        return None
    return Move(name_of(node), direction, under_way=True, failure=_failure(node, direction, settings, infra))


def _has_arrived(node: Obj, direction: Direction, settings: HostsSettings, label: tuple[str, str]) -> bool:
    if direction is Direction.TAKE_BACK:
        return has_own_network(node, label)
    # Release 0.2.0 uncordoned a host before its verification.
    needs_verification = settings.verify and UNVERIFIED in annotations_of(node)
    return is_handed_over(node, label) and not needs_verification


def _missing_hosts(settings: HostsSettings, tenant: TenantCluster) -> Iterator[Move]:
    for name in settings.named - set(map(name_of, tenant.nodes)):
        direction = Direction.TAKE_BACK if name in settings.take_back else Direction.HAND_OVER
        message = f"The tenant has no node {name}."
        yield Move(name, direction, held=Reason.HOST_AWAITS_DPU, message=message, exists=False)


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
    """Return the move of a host that this resource has not begun."""
    name = name_of(node)
    notes = annotations_of(node)
    hands_over = direction is Direction.HAND_OVER
    running_config = machine_state(node)[0]
    lacks_switch = hands_over and is_for_hosts(running_config)
    move = Move(name, direction, reboots=not lacks_switch)
    mover = notes.get(MOVED_BY, "A command")

    if is_in_transition(node):
        if recorded_direction(node) is direction and _is_abandoned(node, settings, infra.now):
            return replace(move, under_way=True)
        again = hosts_command(recorded_direction(node).verb, name)
        return move.hold(Reason.MOVED_BY_COMMAND, f"{mover} is moving {name}. If that was interrupted, run {again}.")

    is_taken_back_by_other = notes.get(PROGRESS) == HostProgress.TAKEN_BACK and mover != infra.owner
    if hands_over and is_taken_back_by_other:
        forget = f"`kubectl annotate node {quoted(name)} {PROGRESS}-`"
        message = f"{mover} has taken {name} back. To have it handed over again, run {forget} in the tenant."
        return move.hold(Reason.MOVED_BY_COMMAND, message)
    if hands_over and settings.problem:
        return move.hold(Reason.HOSTS_INVALID, settings.problem)

    is_in_service = labels_of(node).keys() >= {label, POOL_LABEL} and is_ready(node)
    if lacks_switch and not is_in_service:
        # It has joined in the hosts' pool, or has lost its labels. Without Open vSwitch it has no network, and outside
        # that pool the machine-config-operator is about to reboot it as a worker. So not even a cordon holds it back.
        return replace(move, under_way=True, has_joined=True)
    if claim := _describe_claim(node, direction):
        return move.hold(Reason.HOST_CORDONED, claim)
    return move


def _is_abandoned(node: Obj, settings: HostsSettings, now: dt.datetime) -> bool:
    """Return whether a command has left a host under way. One that still runs takes it again, which renews the time."""
    if MOVED_BY in annotations_of(node):
        return False
    since = recorded_time(node)
    return since is None or (now - since).total_seconds() > settings.timeout


def _describe_claim(node: Obj, direction: Direction) -> str:
    """Return how an administrator or another controller has reserved a host, or an empty string."""
    name = name_of(node)
    # A host that is drained for its DPU may need the take-back, because that DPU never returns.
    is_drained_for_dpu = annotations_of(node).get(CORDONED_BEFORE) == "false"
    ignores_cordon = is_drained_for_dpu and direction is Direction.TAKE_BACK
    if is_cordoned(node) and not ignores_cordon:
        return f"{name} is cordoned. Its {direction.verb} starts when it is uncordoned."
    for taint in list_at(node, "spec", "taints"):
        if dig(taint, "key") in _CLAIMS:
            return f"Another controller has tainted {name} with {taint['key']}."
    return ""


def _hold_for_dpus(
    moves: list[Move], infra: InfraCluster, tenant: TenantCluster, dpus: Mapping[str, ServingDpu] | None
) -> list[Move]:
    """Hold each new host back until its DPU is ready. It may be selected long before its card is installed."""
    if not any(map(_is_new_hand_over, moves)):
        return moves  # finding each host's DPU is the slowest part
    if dpus is None:
        dpus = serving_dpus(infra, tenant)
    return [_hold_for_dpu(move, dpus.get(move.host)) if _is_new_hand_over(move) else move for move in moves]


def _is_new_hand_over(move: Move) -> bool:
    return move.direction is Direction.HAND_OVER and (move.waits or move.has_joined)


def _hold_for_dpu(move: Move, dpu: ServingDpu | None) -> Move:
    if dpu is None:
        return move.hold(Reason.HOST_AWAITS_DPU, f"No DPU is mapped to {move.host}.")
    if problem := hand_over.dpu_problem(dpu):
        return move.hold(Reason.HOST_AWAITS_DPU, problem.message)
    return move
