"""The rules of docs/host-service.md, checked against the machines' ground truth at each write and after each step."""

from collections import defaultdict

from dpu_operator.model.fields import annotations_of, is_ready, name_of
from tests.unit.operator.protection.ground_truth import LONG_AGO, REAL_FAULTS, STUCK, effects, is_cordoned

NOTICE = 70
"""Seconds that evidence may lag behind the truth: a Lease lasts for 40, and is polled every 20."""
SETTLED = 180
"""Seconds after which the operator must have reacted to a lasting state."""
CAUSES = {
    "uplink": ("reports a fault",),
    "crash": ("ovnkube is not ready",),
    "power": ("it is down", "is silent", "no DPU", "does not renew", "not known to serve"),
}
"""What a status may name as the cause of each fault."""


class RuleBrokenError(AssertionError):
    pass


def work_on(node):
    state = annotations_of(node).get("dpu.openshift.io/host-state")
    if state in ("HandingOver", "TakingBack"):
        return state
    return "Drain" if "dpu.openshift.io/drained-for" in annotations_of(node) else ""


def tainted_by(node):
    return annotations_of(node).get("dpu.openshift.io/tainted-by", "").partition("/")[0]


class Rules:
    def __init__(self, site):
        self.site = site
        self.broken = []
        self.evicted = []
        self._last = defaultdict(lambda: LONG_AGO)
        """When each machine was last seen in a state, by machine and state."""
        self._taken = set()
        """The machines that were working when planned work emptied them."""
        self._restarting = set()

    def _since(self, machine, state):
        return self.site.time - self._last[machine, state]

    def _require(self, holds, rule, machine, detail):
        if not holds:
            self.broken.append(f"{rule}: at {self.site.time} s, {machine.host} {detail}")

    def node_written(self, before, after):
        machine = next((each for each in self.site.machines if each.host == name_of(before)), None)
        if machine is None or before["kind"] != "Node":
            return
        self._last[machine, "written"] = self.site.time
        if work_on(after) and not work_on(before):
            self._check_budget(machine, work_on(after))
        if "NoExecute" in effects(after) - effects(before):
            self._check_eviction(machine)
        was_closed = effects(before) or is_cordoned(before)
        if was_closed and not (effects(after) or is_cordoned(after)):
            self._check_reopening(machine, before)

    def _check_budget(self, machine, work):
        if self._since(machine, "not working") <= NOTICE:
            return
        self._taken.add(machine)
        others = [each for each in self.site.machines if each is not machine and self._is_unavailable(each)]
        if machine.faults and not machine.starts_pods:  # the repair of a shared fault has to begin somewhere
            others = [each for each in others if work_on(each.node) or each.faults != machine.faults]
        is_within_limit = len(others) < self.site.limit
        is_only_take_back = all(work_on(each.node) != "TakingBack" for each in others)
        is_the_exception = work == "TakingBack" and (len(others) == self.site.limit or is_only_take_back)
        names = [each.host for each in others]
        self._require(is_within_limit or is_the_exception, "budget", machine, f"is taken ({work}) beside {names}")

    def _is_unavailable(self, machine):
        if work_on(machine.node):
            return True
        is_noticed = min(self._since(machine, "starting pods"), self._since(machine, "stuck unseen")) > NOTICE
        return machine.uses_dpu and (is_cordoned(machine.node) or is_noticed)

    def _has_overdue_pods(self, machine):
        """Return whether pods have waited for long enough, in the operator's sight, to show that a DPU is stuck."""
        if machine.stuck_since is None:
            return False
        return self.site.time >= max(machine.stuck_since, self.site.disturbed_at) + SETTLED

    def pod_is_replaced(self, machine):
        if self._since(machine, "not starting pods") <= NOTICE:
            return
        others = [each.host for each in self._restarting if each.namespace == machine.namespace]
        self._require(len(others) < self.site.limit, "budget", machine, f"has its DPU updated beside {others}")
        self._restarting.add(machine)

    def _check_eviction(self, machine):
        self.evicted.append(machine.host)
        # The evidence of a repair can lag, but not once the DPU has reported that it is back.
        is_just_repaired = self.site.time - machine.changed_at <= 30 and self._since(machine, "faulty") <= 40
        is_faulty = not machine.faults.isdisjoint(REAL_FAULTS) or not (machine.reaches_infra or machine.has_traffic)
        self._require(is_faulty or is_just_repaired, "eviction", machine, "loses its pods, but its DPU has no fault")
        lasted = self._since(machine, "with traffic")
        has_lasted = lasted >= self.site.delay or is_just_repaired
        self._require(has_lasted, "eviction", machine, f"loses its pods {lasted} s after they had traffic")

    def _check_reopening(self, machine, before):
        if effects(before) and self.site.wants_no_taints(tainted_by(before)):
            return
        lag = NOTICE if machine.dpu_node else 0
        has_network = self._since(machine, "with traffic") <= lag
        self._require(has_network, "reopening", machine, "is reopened without a network")

    def observe(self):
        """Record the truth after the machines have changed."""
        for machine in self.site.machines:
            states = {
                "with traffic": machine.has_traffic,
                "not working": not (machine.has_traffic and machine.host_is_up),
                "starting pods": machine.starts_pods,
                "not starting pods": not machine.starts_pods,
                "stuck unseen": STUCK in machine.faults and not self._has_overdue_pods(machine),
                "faulty": not machine.faults.isdisjoint(REAL_FAULTS),
                "worked on": work_on(machine.node) or self.site.time < machine.ovnkube_ready_at,
            }
            self._last |= {(machine, state): self.site.time for state, holds in states.items() if holds}
        self._taken = {each for each in self._taken if work_on(each.node)}
        self._restarting = {each for each in self._restarting if self.site.is_restarting(each)}

    def check(self):
        """Check the state after the operator has reacted."""
        for machine in self._taken:
            emptied = [each for each in self._taken if work_on(each.node)]
            self._require(len(emptied) <= self.site.limit + 1, "budget", machine, f"is one of {len(emptied)} emptied")
        if self.site.time >= self.site.disturbed_at + SETTLED:
            for machine in self.site.machines:
                if self._since(machine, "written") > 30:
                    self._check_status(machine)

    def _check_status(self, machine):
        node = machine.node
        owner = tainted_by(node) or machine.namespace
        if self.site.wants_no_taints(owner):
            return
        message = self.site.message("HostTaintsApplied", owner).partition("The taint is withheld")[0]
        is_named = machine.host in message
        self._require(is_named == bool(effects(node)), "status", machine, f"has {effects(node)}, beside: {message}")
        is_lasting = min(self.site.time - machine.changed_at, self._since(machine, "worked on")) >= SETTLED
        if not (is_lasting and machine.uses_dpu and machine.has_agent and len(machine.faults) == 1):
            return
        (fault,) = machine.faults
        if self._has_overdue_pods(machine):
            self._require(effects(node), "protection", machine, "is open although its new pods are stuck")
        if fault in CAUSES and (reported := message.partition(f"{machine.host} gets")[2].partition(".")[0]):
            is_true = any(cause in reported for cause in CAUSES[fault])
            self._require(is_true, "cause", machine, f"has the fault {fault}, but gets{reported}")
        if fault in CAUSES and (machine.dpu_node is None or is_ready(machine.dpu_node)):
            self._require(effects(node), "protection", machine, f"is open despite the fault {fault}")
