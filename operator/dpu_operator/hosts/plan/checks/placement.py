"""Checks that every workload has somewhere to go, and that its PodDisruptionBudget lets it leave."""

from collections import Counter, defaultdict
from collections.abc import Collection, Iterable, Iterator, Sequence

from dpu_operator.hosts.model import Inventory
from dpu_operator.hosts.plan import workloads
from dpu_operator.hosts.plan.checks import budgets
from dpu_operator.hosts.plan.checks.result import Finding, check, failed, unread, warning
from dpu_operator.hosts.plan.host_state import HostState
from dpu_operator.hosts.plan.observation import Observation
from dpu_operator.hosts.plan.placement.forecast import INPUTS, Harm, Risk, forecast
from dpu_operator.model.checks import CheckLine
from dpu_operator.model.fields import is_ready, list_at, text_at
from dpu_operator.model.kinds import DISRUPTION_BUDGET, Obj
from dpu_operator.model.prose import counted, listed
from dpu_operator.model.shell import quoted
from dpu_operator.plan.maintenance.pods import is_static
from dpu_operator.plan.nodes import spare_nodes
from dpu_operator.plan.nodes.host_label import hosts_command

EVERY_WORKLOAD = "all"
_PATCHABLE = ("deployment", "statefulset", "daemonset", "cronjob")
"""The kinds that `hosts workload` accepts."""
_ADD_WORKER = "Add a worker without a DPU on which it can run."


def is_accepted(workload: str, accepted: Collection[str]) -> bool:
    """Return whether the values of `--allow-stranded` cover a workload."""
    return workload in accepted or EVERY_WORKLOAD in accepted


def is_part_of_openshift(workload: str) -> bool:
    """Return whether OpenShift manages a workload, whose name starts with its namespace.

    Its operator would undo `hosts workload`. If it lost a replica, its budget would block the tenant's next upgrade.
    """
    return workload.startswith("openshift-")


def remedy_for_pending(host: HostState, names: Collection[str]) -> str:
    """Return what to do about these workloads, whose evicted pods have stayed Pending."""
    again = "" if host.by_operator else " and run this again"
    if any(map(is_part_of_openshift, names)):
        return f"Add a worker without a DPU{again}."
    return f"Fix the cause{again}, or add {_option_for(host, names)}."


def _option_for(host: HostState, names: Iterable[str]) -> str:
    """Return what to add in order to accept the outage of these workloads."""
    if host.by_operator:
        return f"{', '.join(names)} to spec.hosts.allowStranded"
    return f"--allow-stranded {' '.join(map(quoted, names))}"


class Placement:
    """The checks of workloads for hosts that move together. The forecast is made once for all of them."""

    def __init__(
        self, seen: Observation, hosts: Collection[str], inventory: Inventory, accepted: Collection[str]
    ) -> None:
        self.hosts = hosts
        self.inventory = inventory
        self._seen = seen
        self._accepted = accepted
        self._risks = forecast(seen, hosts, inventory)
        self._spare = spare_nodes.in_tenant(seen.side.tenant, hosts)

    def checks(self, host: HostState) -> list[CheckLine]:
        # Missing input must not block a take-back, which may be the only way to repair the host.
        severity = failed if self._seen.infra else warning
        pods = workloads.workload_pods(host)
        places = unread(self.inventory, INPUTS, severity) or [*self._places(host), *_unknown_ties(pods)]
        lost = [
            each.pod
            for each in self._risks
            if each.pod and (each.harm is not Harm.INTERRUPTED or each.host == host.name)
        ]
        blocked = unread(self.inventory, [DISRUPTION_BUDGET], severity) or budgets.findings(pods, lost, self.inventory)
        return [
            *check("workloads", places, "Each has a node on which it can run afterwards."),
            *check("budgets", blocked, "No PodDisruptionBudget blocks the evictions."),
        ]

    def other_nodes(self, host: HostState) -> Iterator[Finding]:
        """Check that the tenant keeps enough nodes for its own pods once these hosts are handed over."""
        if problem := spare_nodes.shortage("tenant", self._spare, host.side.infrastructure):
            severity = warning if EVERY_WORKLOAD in self._accepted else failed
            yield severity(problem.message)

    def _places(self, host: HostState) -> Iterator[Finding]:
        groups = defaultdict(list)
        for risk in self._risks:
            if risk.host == host.name:
                groups[risk.workload, risk.harm].append(risk)
        for (workload, harm), risks in groups.items():
            message = _describe(risks)
            option = _option_for(host, [workload])
            # In a take-back, a workload that is down or scaled to zero has nothing to lose.
            works = is_ready(host.node) and (
                _kind(workload) == "cronjob" or any(is_ready(each.pod or {}) for each in risks)
            )
            at_stake = (self._seen.infra or works) and not is_accepted(workload, self._accepted)
            breaks_tenant = self._seen.infra and is_part_of_openshift(workload)
            if at_stake and breaks_tenant and harm in (Harm.STRANDED, Harm.REDUCED):
                yield failed(message)
            elif at_stake and harm is Harm.STRANDED:
                yield failed(f"{message} To go on regardless, add {option}.")
            elif at_stake and harm is Harm.REDUCED:
                yield warning(f"{message} If pods stay Pending, no further host starts, unless you add {option}.")
            else:
                yield warning(message)


def _kind(workload: str) -> str:
    return workload.split("/")[1]


def _describe(risks: Sequence[Risk]) -> str:
    """Describe the risks of one kind for one workload, with the remedy."""
    first = risks[0]
    pods = [each.pod for each in risks if each.pod]
    subject = first.workload + (f" ({workloads.list_pods(pods)})" if pods else "")
    if first.harm is Harm.INTERRUPTED:
        return f"{subject} has no node while {first.host} reboots, and is down until that host is back."
    if first.harm is Harm.MISPLACED:
        misplaced = f"New pods of {subject} may be scheduled to {first.host}, and get no network there."
        if is_part_of_openshift(first.workload):
            return f"{misplaced} Keep it on workers without a DPU, by the settings of its operator."
        own = "" if first.replica.works_on_hosts else " Or keep it off hosts with a node affinity."
        return f"{misplaced} {_prepare(first)}{own}"
    causes = [f"{why} rules out {counted(count, 'node')}" for why, count in Counter(first.obstacles.values()).items()]
    effect = "would have no node to run on" if first.harm is Harm.STRANDED else "would lose replicas"
    return f"{subject} {effect}: {listed(causes, 5)}. {_remedy(first)}"


def _remedy(risk: Risk) -> str:
    if is_static(risk.replica.pod):
        return "Give this static pod the host's network, or remove its manifest from the host."
    if is_part_of_openshift(risk.workload) and risk.replica.works_on_workers:
        return _ADD_WORKER
    if text_at(risk.replica.pod, "spec", "nodeName"):
        return "Remove the nodeName from its template, or replace it by a node selector."
    if not risk.replica.works_on_workers:
        undo = hosts_command(f"workload {quoted(risk.workload)} --undo")
        directly = f"with {undo}" if _kind(risk.workload) in _PATCHABLE else "from its pods' resources"
        how = f"by its namespace's label, or {directly}"
        return f"Make room on a host that a DPU serves, or remove its virtual function: {how}."
    return f"{_prepare(risk)} Or make room for it on a worker without a DPU."


def _prepare(risk: Risk) -> str:
    if _kind(risk.workload) in _PATCHABLE:
        return f"{hosts_command(f'workload {quoted(risk.workload)}')} prepares it for hosts."
    return "Prepare its pods for hosts, as docs/workloads.md describes."


def _unknown_ties(pods: Sequence[Obj]) -> Iterator[Finding]:
    """Name the pods that may depend on their node in a way that the forecast does not cover."""
    for is_tied, tie in (
        (_writes_host_path, "write to a hostPath volume, whose data stays on the host"),
        (_claims_devices, "claim devices, which this check does not evaluate"),
        (_has_own_scheduler, "use another scheduler, whose rules this check does not know"),
    ):
        if found := list(filter(is_tied, pods)):
            yield warning(f"Make sure that {workloads.list_pods(found)} can run on another node. Such pods {tie}.")


def _claims_devices(pod: Obj) -> bool:
    return bool(list_at(pod, "spec", "resourceClaims"))


def _has_own_scheduler(pod: Obj) -> bool:
    return text_at(pod, "spec", "schedulerName") not in ("", "default-scheduler")


def _writes_host_path(pod: Obj) -> bool:
    volumes = {each["name"] for each in list_at(pod, "spec", "volumes") if "hostPath" in each}
    mounts = (mount for each in list_at(pod, "spec", "containers") for mount in list_at(each, "volumeMounts"))
    return any(mount["name"] in volumes and not mount.get("readOnly") for mount in mounts)
