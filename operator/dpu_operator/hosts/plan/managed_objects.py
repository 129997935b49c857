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


def plan(seen: Observation, diff: SpecDiff) -> ManagedObjects:
    """Plan for the hosts that are handed over, those on their way there, and those that may start."""
    incoming = [move for move in diff.moves if move.direction is Direction.HAND_OVER]
    waiting = {move.host for move in incoming if move.waits}
    # A host that has joined is cordoned before it is prepared, or it could get pods before its verification.
    begun = {move.host for move in incoming if move.under_way and not move.has_joined}
    maintained = begun.union(diff.served)
    drift = [change for change in missing(seen.plan, (), seen.side) if not is_writable(change.ref)]

    hosts = maintained & seen.dpus.keys()
    is_halted = diff.settings.paused or is_stopped(incoming, Direction.HAND_OVER)
    if not (is_halted or drift):
        # A host with an obstacle has no port in the plan, and is left to its checks.
        hosts |= waiting.intersection(name for name, _ in seen.plan.ports)
    writes = (*_taints(seen, diff.served), *_preparation(seen, hosts, drift))

    findings = _findings_by_host(seen, maintained, drift)
    findings[""] = _lines(map(warning, seen.plan.notes)) if waiting else []
    return ManagedObjects(writes, findings)


def _preparation(seen: Observation, hosts: set[str], drift: Iterable[NeededChange]) -> Iterator[NeededChange]:
    # Admit first: a prepared host that the DPUs may not act for is reported as a fault.
    yield from _admission(seen.side.live.get(impersonation.ROLE_REF), hosts)
    # A policy must not come before the administrator's settings, or the SR-IOV operator would write the firmware.
    lacks_settings = any(change.ref == SRIOV_CONFIG_REF for change in drift)
    if hosts and not lacks_settings:
        yield from (change for change in missing(seen.plan, hosts, seen.side) if is_writable(change.ref))


def _findings_by_host(seen: Observation, hosts: set[str], drift: Iterable[NeededChange]) -> dict[str, list[CheckLine]]:
    side = seen.side
    shared = [failed(describe(change, side)) for change in drift]
    shared += inheritance.kubelet_configs(side, WORKER_POOL)
    shared += map(warning, recommended(side, by_operator=True))
    obstacles = [each for each in seen.plan.obstacles if each.node or not seen.plan.objects]
    findings = {}
    for host in hosts:
        own = [warning(each.message) for each in obstacles if each.node in ("", host)]
        findings[host] = _lines([*shared, *own])
    return findings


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
