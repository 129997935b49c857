"""Plans what the operator keeps in place for the hosts of `spec.hosts`, and finds the drift that it may not repair."""

from collections.abc import Collection, Iterable, Iterator, Mapping
from dataclasses import dataclass

from dpu_operator.hosts.plan import impersonation, steps
from dpu_operator.hosts.plan.changes import NeededChange
from dpu_operator.hosts.plan.checks import inheritance
from dpu_operator.hosts.plan.checks.result import Finding, failed, warning
from dpu_operator.hosts.plan.drift import describe, is_writable, missing, recommended
from dpu_operator.hosts.plan.host_state import is_tainted
from dpu_operator.hosts.plan.machine_config import WORKER_POOL
from dpu_operator.hosts.plan.names import SRIOV_CONFIG_REF
from dpu_operator.hosts.plan.observation import Observation
from dpu_operator.hosts.plan.schedule import Direction, is_stopped
from dpu_operator.hosts.plan.spec_diff import SpecDiff
from dpu_operator.model.checks import CheckLine
from dpu_operator.model.fields import text_at
from dpu_operator.model.kinds import NODE, Obj
from dpu_operator.model.objects import Ref
from dpu_operator.model.prose import listed
from dpu_operator.plan.tenant.dpu_role import withdrawn_hosts


@dataclass(frozen=True, slots=True)
class ManagedObjects:
    """The writes in their order, and the findings by host."""

    writes: tuple[NeededChange, ...]
    drift: Mapping[str, list[CheckLine]]


def plan(seen: Observation, found: SpecDiff) -> ManagedObjects:
    """Plan for the hosts that are handed over, those on their way there, and those that may start."""
    side = seen.side
    served = found.served
    incoming = [move for move in found.moves if move.direction is Direction.HAND_OVER]
    # A host that has joined is cordoned before it is prepared, or it could get pods before its verification.
    kept = {*served, *(move.host for move in incoming if move.under_way and not move.has_joined)}
    waiting = {move.host for move in incoming if move.waits}
    starting = set() if found.settings.paused or is_stopped(incoming, Direction.HAND_OVER) else waiting
    drift = [each for each in missing(seen.plan, (), side) if not is_writable(each.ref)]
    # A host with an obstacle is left to its checks.
    hosts = (kept & seen.dpus.keys()) | {name for name, _ in seen.plan.ports if name in starting and not drift}
    # Admit first: a prepared host that the DPUs may not act for is reported as a fault.
    writes = [*_taints(seen, served), *_admission(side.live.get(impersonation.ROLE_REF), hosts)]
    # A policy must not come before the administrator's settings, or the SR-IOV operator would write the firmware.
    if hosts and all(each.ref != SRIOV_CONFIG_REF for each in drift):
        writes += [each for each in missing(seen.plan, hosts, side) if is_writable(each.ref)]
    shared = [*(failed(describe(each, side)) for each in drift), *inheritance.kubelet_configs(side, WORKER_POOL)]
    shared += map(warning, recommended(side, by_operator=True))
    obstacles = [each for each in seen.plan.obstacles if each.node or not seen.plan.objects]
    lines = {
        host: _lines([*shared, *(warning(each.message) for each in obstacles if each.node in ("", host))])
        for host in kept
    }
    return ManagedObjects(tuple(writes), lines | {"": _lines(map(warning, seen.plan.notes if waiting else ()))})


def _lines(findings: Iterable[Finding]) -> list[CheckLine]:
    return [CheckLine("preparation", each.result, each.message) for each in findings]


def _taints(seen: Observation, served: Collection[str]) -> Iterator[NeededChange]:
    for name in (name for name in served if not is_tainted(seen.nodes[name])):
        patch = steps.taint_patch(seen.host(name))
        yield NeededChange(Ref(NODE, None, name), patch, ("its taint is restored",), patch=patch)


def _admission(role: Obj | None, hosts: set[str]) -> Iterator[NeededChange]:
    """Let the DPUs act for the hosts, except withdrawn ones. There is no role without node identity."""
    admitted = set(impersonation.admitted_hosts(role))
    if role is not None and (new := sorted(hosts - admitted - withdrawn_hosts(role))):
        unchanged = {"resourceVersion": text_at(role, "metadata", "resourceVersion")}
        patch = {"metadata": unchanged, "rules": impersonation.impersonation_rules(admitted.union(new))}
        yield NeededChange(
            impersonation.ROLE_REF, patch, (f"the DPUs may act for {listed(new, len(new))}",), patch=patch
        )
