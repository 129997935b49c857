"""The facts about `spec.hosts`: why each host has not moved yet, from the operator's `status.hosts`.

Only a failure changes the state of a health record. A host that has not started is as healthy as it was before.
"""

from collections.abc import Sequence

from dpu_operator.hosts.plan.schedule import Direction
from dpu_operator.hosts.plan.status_report import MOVING
from dpu_operator.model.clusters import InfraCluster, TenantCluster
from dpu_operator.model.fields import dig, list_at, name_of, text_at
from dpu_operator.model.health import Fact, Health, State, Subject
from dpu_operator.model.kinds import Obj
from dpu_operator.model.objects import TENANT_NODE_ANNOTATION
from dpu_operator.model.prose import listed
from dpu_operator.model.reasons import Reason
from dpu_operator.model.shell import quoted
from dpu_operator.plan.nodes.mapping import NodeMapping

FAILURES = (Reason.HOST_MOVE_FAILED, Reason.VERIFICATION_FAILED)
_SUBJECTS = list(Subject)


def is_held(fact: Fact) -> bool:
    """Return whether a fact is about a host that `spec.hosts` wants moved, and that lacks more than its turn."""
    return fact.state is State.WAITING and fact.reason not in (*MOVING.values(), Reason.NOT_SELECTED)


class RolloutFacts:
    """The hosts of one resource's `spec.hosts`."""

    def __init__(
        self, infra: InfraCluster, tenant: TenantCluster, records: Sequence[Health], mapping: NodeMapping
    ) -> None:
        self._rejected_dpus = {host: dpu for dpu, host in mapping.rejected.items()}
        self._is_used = infra.spec.has_hosts
        self._settings = infra.spec.hosts
        self._nodes = {name_of(node): node for node in tenant.nodes}
        self._with_dpu = [record.host for record in records if record.dpu and record.host in self._nodes]
        # Failures come last, and replace their entries in `pending`, which have no reason in earlier releases.
        entries = [
            *list_at(infra.config, "status", "hosts", "pending"),
            *(
                each | {"reason": Reason.HOST_MOVE_FAILED}
                for each in list_at(infra.config, "status", "hosts", "failures")
            ),
        ]
        self.pending = {text_at(each, "name"): self._pending_fact(each) for each in entries}
        """By name, the fact of each host that has yet to move. The status lists a limited number."""

    def add_fact(self, record: Health) -> Health:
        """Return the record with the fact about its host's place in `spec.hosts`, if there is one."""
        fact = self.pending.get(record.host) or self._unselected_fact(record)
        if fact is None or any(each.reason == Reason.VERIFICATION_FAILED for each in record.facts):
            return record  # the fact about a failed verification has the same cause
        facts = sorted((*record.facts, fact), key=lambda each: _SUBJECTS.index(each.subject))
        return record._replace(facts=tuple(facts))

    def _pending_fact(self, entry: Obj) -> Fact:
        host = text_at(entry, "name")
        detail = text_at(entry, "message")
        direction = Direction.TAKE_BACK if text_at(entry, "action") == Direction.TAKE_BACK else Direction.HAND_OVER
        reason = text_at(entry, "reason") or MOVING[direction]
        subject = f"The {direction.verb} of {host}"
        if reason == Reason.HOST_MOVE_FAILED:
            remedy = f"Fix the cause. To try again, set spec.hosts.attempt to {self._settings.attempt + 1}."
            return Fact(Subject.ROLLOUT, State.UNHEALTHY, f"{subject} has failed. {detail}", reason, remedy)
        if reason == Reason.HOST_BLOCKED:
            return Fact(Subject.ROLLOUT, State.UNHEALTHY, f"{subject} is blocked. {detail}", reason, optional=True)
        if reason == MOVING[direction] and detail:
            return Fact(Subject.ROLLOUT, State.CHANGING, f"{host}: {detail}", reason, optional=True)
        if reason == MOVING[direction]:
            return Fact(Subject.ROLLOUT, State.WAITING, f"{subject} is queued.", reason, optional=True)
        # The operator's message about a cordon is complete.
        message = detail if reason == Reason.HOST_CORDONED else f"{subject} does not start. {detail}".strip()
        return Fact(Subject.ROLLOUT, State.WAITING, message, reason, self._remedy(host, reason), optional=True)

    def _remedy(self, host: str, reason: str) -> str:
        """Return what to do, unless the operator's message has that already."""
        match reason:
            case Reason.HOST_NOT_FOUND if host in self._rejected_dpus:
                # `init` writes a name to both places.
                dpu = self._rejected_dpus[host]
                command = f"kubectl annotate node {quoted(dpu)} --overwrite {TENANT_NODE_ANNOTATION}=HOST"
                return f"Let that node join, or correct the name in spec.hosts and with `{command}`."
            case Reason.HOST_NOT_FOUND:
                remedy = "Correct the name in spec.hosts, or let that node join the tenant."
                others = [name for name in self._with_dpu if not self._is_listed(name)]
                return f"{remedy} Hosts with a DPU that are not selected: {listed(others)}." if others else remedy
            case Reason.HOST_CORDONED if dig(self._nodes.get(host), "spec", "unschedulable"):
                return f"If no work on it is in progress, run `kubectl uncordon {quoted(host)}` in the tenant."
            case Reason.HOST_AWAITS_DPU if host not in self._with_dpu:
                command = f"kubectl annotate node <DPU> {TENANT_NODE_ANNOTATION}={quoted(host)}"
                return f"Add its DPU to the pool and run `{command}`, or remove the host from spec.hosts."
            case Reason.HOSTS_PAUSED:
                return "Remove spec.hosts.paused to start it."
            case Reason.HOST_CHECK_FAILED:
                return "The operator checks again within two minutes."
        return ""

    def _is_listed(self, host: str) -> bool:
        return host in self._settings.take_back or self._settings.selects(self._nodes[host])

    def _unselected_fact(self, record: Health) -> Fact | None:
        host = record.host
        if not (self._is_used and record.awaits_hand_over and host in self._nodes):
            return None
        if host in self._settings.take_back:
            message = f"spec.hosts.takeBack lists {host}."
            remedy = "To hand it over, remove it from that list."
        elif self._is_listed(host):
            return None
        else:
            message = f"spec.hosts does not select {host}."
            remedy = "To hand it over, add it to spec.hosts.names."
        if missing := [name for name, fact in self.pending.items() if fact.reason == Reason.HOST_NOT_FOUND]:
            message += f" The tenant has no node {listed(missing)}, which spec.hosts names."
        return Fact(Subject.ROLLOUT, State.WAITING, message, Reason.NOT_SELECTED, remedy, optional=True)
