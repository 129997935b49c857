"""Compares `spec.hosts` with the tenant's Nodes, and finds the hosts that the operator has yet to move.

It needs only what the operator watches anyway, so a tenant whose hosts have all moved costs no further request.
"""

import enum
from dataclasses import dataclass, replace

from dpu_operator.hosts.plan import hand_over
from dpu_operator.hosts.plan.mapped import serving_dpus
from dpu_operator.hosts.plan.settings import HostsSettings
from dpu_operator.hosts.plan.state import ServingDpu, network_label
from dpu_operator.model.clusters import InfraCluster, TenantCluster
from dpu_operator.model.fields import labels_of, map_at, name_of
from dpu_operator.model.kinds import Obj
from dpu_operator.model.prose import natural
from dpu_operator.model.reasons import Reason
from dpu_operator.model.shell import quoted
from dpu_operator.plan.nodes.host_label import (
    EVICTED,
    FAILED_CHECKS,
    MOVED_BY,
    POOL_LABEL,
    PROGRESS,
    HostProgress,
    hosts_command,
    is_in_transition,
)


class Direction(enum.StrEnum):
    """The values of `action` in `status.hosts`."""

    HAND_OVER = "HandOver"
    TAKE_BACK = "TakeBack"

    @property
    def verb(self) -> str:
        return "hand-over" if self is Direction.HAND_OVER else "take-back"


@dataclass(frozen=True, slots=True)
class Move:
    """A host that is not where `spec.hosts` wants it."""

    host: str
    direction: Direction
    under_way: bool = False
    """Whether the operator has begun to move it. It may then have no network, and is finished in any case."""
    failed_verification: bool = False
    held: Reason | None = None
    """Why the operator does not start it. `message` has the details."""
    message: str = ""


@dataclass(frozen=True, slots=True)
class Survey:
    """The hosts that `spec.hosts` concerns."""

    done: int = 0
    moves: tuple[Move, ...] = ()
    """Those under way first, then by name."""


@dataclass(frozen=True, slots=True)
class Rules:
    """Decides where each Node should be."""

    settings: HostsSettings
    owner: str
    """The OVNKubeConfig's `namespace/name`."""
    label: str
    """The key of the label by which the tenant leaves a node's network to its DPU."""

    def direction(self, node: Obj) -> Direction | None:
        """Return where a Node has yet to be moved. Only `takeBack` begins a take-back."""
        marks = labels_of(node).keys() & {self.label, POOL_LABEL}
        if name_of(node) in self.settings.take_back:
            return Direction.TAKE_BACK if marks or is_in_transition(node) or self.is_under_way(node) else None
        if self.is_under_way(node):
            return _recorded_direction(node)
        is_handed_over = len(marks) == 2 and _notes(node).get(PROGRESS) in (None, HostProgress.HANDED_OVER)
        return Direction.HAND_OVER if self.settings.selects(node) and not is_handed_over else None

    def is_under_way(self, node: Obj) -> bool:
        """Return whether the operator is moving a host, or waits for the workloads that it has evicted from it."""
        return self._is_ours(node) and (is_in_transition(node) or bool(_notes(node).get(EVICTED)))

    def belongs_to_others(self, node: Obj) -> str:
        """Return a message if moving this host would work against a command or another resource."""
        name, mover = name_of(node), _notes(node).get(MOVED_BY, "A command")
        if self._is_ours(node):
            return ""
        if is_in_transition(node):
            again = hosts_command(_recorded_direction(node).verb, name)
            return f"{mover} is moving {name}. If that was interrupted, run {again}."
        if _notes(node).get(PROGRESS) == HostProgress.TAKEN_BACK and name not in self.settings.take_back:
            forget = f"`kubectl annotate node {quoted(name)} {PROGRESS}-`"
            return f"{mover} has taken {name} back. To have it handed over again, run {forget} in the tenant."
        return ""

    def permits(self, node: Obj, direction: Direction) -> bool:
        """Return whether the operator may start or continue a transition, given the Node as it is now."""
        has_arrived = self._is_ours(node) and PROGRESS in _notes(node) and _recorded_direction(node) is direction
        wanted = self.direction(node)
        return (wanted is direction and not self.belongs_to_others(node)) or (wanted is None and has_arrived)

    def _is_ours(self, node: Obj) -> bool:
        return _notes(node).get(MOVED_BY) == self.owner


def rules_of(infra: InfraCluster, tenant: TenantCluster) -> Rules:
    return Rules(HostsSettings.from_spec(infra.spec), infra.owner, network_label(tenant)[0])


def survey(infra: InfraCluster, tenant: TenantCluster) -> Survey:
    """Return the hosts that are done, and those that have yet to move."""
    rules = rules_of(infra, tenant)
    settings, done, moves = rules.settings, 0, []
    for node in tenant.nodes:
        if direction := rules.direction(node):
            others = rules.belongs_to_others(node)
            held, failed = Reason.MOVED_BY_COMMAND if others else None, FAILED_CHECKS in _notes(node)
            moves.append(Move(name_of(node), direction, rules.is_under_way(node), failed, held, others))
        elif name_of(node) in settings.take_back or settings.selects(node):
            done += 1
    if any(map(_needs_dpu, moves)):
        dpus = serving_dpus(infra, tenant)
        moves = [_with_dpu(move, dpus.get(move.host)) if _needs_dpu(move) else move for move in moves]
    for name in (settings.names | settings.take_back) - set(map(name_of, tenant.nodes)):
        direction = Direction.TAKE_BACK if name in settings.take_back else Direction.HAND_OVER
        moves.append(Move(name, direction, held=Reason.HOST_AWAITS_DPU, message=f"The tenant has no node {name}."))
    return Survey(done, tuple(sorted(moves, key=lambda move: (not move.under_way, natural(move.host)))))


def _needs_dpu(move: Move) -> bool:
    return move.direction is Direction.HAND_OVER and not (move.under_way or move.held)


def _with_dpu(move: Move, dpu: ServingDpu | None) -> Move:
    """Hold a host back until its DPU is ready. It may be selected long before its card is installed."""
    if dpu is None:
        return replace(move, held=Reason.HOST_AWAITS_DPU, message=f"No DPU is mapped to {move.host}.")
    problem = hand_over.dpu_problem(dpu)
    return replace(move, held=Reason.HOST_AWAITS_DPU, message=problem.message) if problem else move


def _notes(node: Obj) -> Obj:
    return map_at(node, "metadata", "annotations")


def _recorded_direction(node: Obj) -> Direction:
    back = _notes(node).get(PROGRESS) in (HostProgress.TAKING_BACK, HostProgress.TAKEN_BACK)
    return Direction.TAKE_BACK if back else Direction.HAND_OVER
