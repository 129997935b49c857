"""The facts about a host in the tenant: whether it is Ready, in a hand-over, or without a DPU."""

import dataclasses
import datetime as dt
from collections.abc import Collection, Iterable
from typing import NamedTuple

from dpu_operator.model.clusters import InfraCluster, LinkState, TenantCluster, Visibility
from dpu_operator.model.fields import (
    condition,
    dig,
    full_name,
    is_cordoned,
    is_ready,
    labels_of,
    name_of,
    parse_time,
    text_at,
)
from dpu_operator.model.health import Fact, State, Subject, transient
from dpu_operator.model.kinds import Obj
from dpu_operator.model.objects import TENANT_NODE_ANNOTATION
from dpu_operator.model.reasons import Reason
from dpu_operator.model.shell import quoted
from dpu_operator.plan.cluster_identity import recorded_id, tenant_id
from dpu_operator.plan.delivery.pool_state import machine_state, quotable
from dpu_operator.plan.maintenance.taints import describe_foreign_taint, is_tainted_by_hand
from dpu_operator.plan.nodes.host_label import (
    FAILED_CHECKS,
    FAILURE,
    MOVED_BY,
    POOL_LABEL,
    PROGRESS,
    HostProgress,
    dpu_host_label,
    hosts_command,
    is_for_hosts,
    supports_hosts_command,
)
from dpu_operator.plan.nodes.mapping import NodeMapping
from dpu_operator.plan.pods import serving, underlay
from dpu_operator.plan.pods.waiting import GRACE_PERIOD, UnreadyDpu

HAND_OVER_TIMEOUT = dt.timedelta(minutes=30)
"""How long a host may be NotReady during a hand-over or take-back. A server's firmware alone can take ten minutes."""
WITHOUT_DPU_LIMIT = 1000
"""The most hosts without a DPU that are reported. A tenant must not be able to make the status too large to write."""
_NAME_LIMIT = 253


class Hosts:
    """The tenant's nodes, and the DPU mapping that refers to them."""

    def __init__(self, tenant: TenantCluster, mapping: NodeMapping, now: dt.datetime) -> None:
        self._tenant = tenant
        self._mapping = mapping
        self._now = now
        self._nodes = {name_of(node): node for node in tenant.nodes}
        self._label = text_at(dpu_host_label(tenant), "key")
        self._supports_hosts_command = supports_hosts_command(tenant)

    def name(self, dpu: str) -> str:
        """Return the name of the DPU's host, also before its hand-over; or an empty string."""
        if entry := self._mapping.entries.get(dpu):
            return entry.tenant_node
        problem = self._mapping.problems.get(dpu)
        return self._mapping.rejected.get(dpu, "") if problem and problem.reason in _RIGHT_HOST else ""

    def node(self, host: str) -> Obj:
        """Return the host's Node, or an empty object if it is not known to exist now."""
        return self._nodes.get(host, {}) if self._tenant.link.state is LinkState.UP else {}

    def needs_host_ovnkube(self, host: str) -> bool:
        """Return whether ovnkube-node-dpu-host should be ready on the host, even if it was labelled by hand."""
        node = self.node(host)
        return bool(node) and self._label in labels_of(node) and not self.transition(host)

    def awaits_hand_over(self, dpu: str) -> bool:
        """Return whether the DPU's only mapping problem is that its host has not been handed over."""
        problem = self._mapping.problems.get(dpu)
        return problem is not None and problem.reason is Reason.TENANT_NODE_NOT_LABELLED

    def will_be_emptied(self, dpu: str) -> bool:
        """Return whether the DPU's host awaits or undergoes a hand-over by `dpu-operator hosts`, which empties it."""
        host = self.name(dpu)
        can_start = self.awaits_hand_over(dpu) and not _is_silent(self.node(host))
        pending = can_start or self.transition(host) == "hand-over"
        return pending and self._supports_hosts_command

    def excuse(self, waits: Iterable[UnreadyDpu]) -> tuple[UnreadyDpu, ...]:
        """Mark the unready DPUs whose host is not handed over yet as waiting instead of failing, and sort them last."""
        own = []
        excused = []
        for wait in waits:
            in_transition = wait.reason is not Reason.OVN_KUBE_FAILING and self.transition(wait.host)
            if not (in_transition or self.awaits_hand_over(wait.dpu)):
                own.append(wait)
                continue
            what = f"ovnkube waits for the hand-over of {self.name(wait.dpu)}"
            reason = Reason.WAITING_FOR_HAND_OVER
            remedy = "It starts when that is complete"
            excused.append(dataclasses.replace(wait, reason=reason, what=what, remedy=remedy, late=False))
        return (*own, *sorted(excused, key=lambda wait: wait.dpu))

    def fact(self, host: str, dpu: Obj) -> Fact:
        """Return the state of a host in the tenant. `dpu` is its DPU's Node, or empty if it has none."""
        node = self._nodes.get(host)
        link = self._tenant.link
        if link.state is not LinkState.UP or node is None:
            why = link.message or (f"node {host} was not found in the tenant." if host else "no host is known.")
            return Fact(Subject.HOST, State.UNKNOWN, f"The state of the host is unknown: {why}", Reason.HOST_NOT_KNOWN)
        if failure := failed_verification(node):
            return failure
        if direction := self.transition(host):
            return self._in_transition(node, direction)
        if self._label not in labels_of(node):
            return _not_handed_over(node, dpu)
        if serving.is_not_ready(node):
            message = f"Node {host} is not Ready in the tenant."
            fact = Fact(Subject.HOST, State.UNHEALTHY, message, Reason.HOST_NOT_READY, _not_ready_remedy(node, dpu))
            return transient(fact, ready_deadline(node, GRACE_PERIOD), self._now)
        if is_tainted_by_hand(node):
            return Fact(Subject.HOST, State.HEALTHY, describe_foreign_taint(node), Reason.HOST_TAINTED, warning=True)
        if is_cordoned(node):
            return Fact(Subject.HOST, State.HEALTHY, f"Node {host} is Ready in the tenant, and cordoned.", "Cordoned")
        return Fact(Subject.HOST, State.HEALTHY, f"Node {host} is Ready in the tenant.")

    def transition(self, host: str) -> str:
        """Return `hand-over` or `take-back` if the host is half way through one, otherwise an empty string."""
        node = self._nodes.get(host, {})
        progress = text_at(node, "metadata", "annotations", PROGRESS)
        labels = labels_of(node) if node else {}
        if progress == HostProgress.TAKING_BACK:
            return "take-back"
        # Earlier releases left no annotation. A node in the hosts' pool has no Open vSwitch of its own.
        unfinished = progress == HostProgress.HANDING_OVER or (POOL_LABEL in labels and self._label not in labels)
        return "hand-over" if unfinished else ""

    def _in_transition(self, node: Obj, direction: str) -> Fact:
        host = name_of(node)
        is_down = serving.is_not_ready(node)
        message = f"Node {host} is half way through its {direction}{', and has no network' if is_down else ''}."
        remedy = f"Unless it is still running, run {hosts_command(direction, host)} again."
        if mover := text_at(node, "metadata", "annotations", MOVED_BY):
            remedy = f"HostsRolledOut of OVNKubeConfig {quotable(mover)} shows what the operator waits for."
        fact = Fact(Subject.HOST, State.UNHEALTHY, message, Reason.HAND_OVER_INCOMPLETE, remedy)
        if is_down:
            return transient(fact, ready_deadline(node, HAND_OVER_TIMEOUT), self._now)
        return fact._replace(state=State.CHANGING)


_RIGHT_HOST = (Reason.TENANT_NODE_NOT_LABELLED, Reason.TENANT_NODE_NEEDED, Reason.TENANT_NODE_LABEL_VALUE)
"""Mapping problems that concern the host's label, and leave no doubt about which host it is."""


def _not_handed_over(node: Obj, dpu: Obj) -> Fact:
    """Return the fact for a host without the label. A Node that was deleted and registered again has lost it."""
    host = name_of(node)
    if is_for_hosts(machine_state(node)[0]):
        message = f"Node {host} runs without Open vSwitch, but is not labelled as a DPU's host, so it has no network."
        commands = f"{hosts_command('prepare')}, and then {hosts_command('hand-over', host)}"
        remedy = f"Select it in spec.hosts, or run {commands}."
        return Fact(Subject.HOST, State.UNHEALTHY, message, Reason.HAND_OVER_INCOMPLETE, remedy)
    taken_back = "was taken back, and " * (
        text_at(node, "metadata", "annotations", PROGRESS) == HostProgress.TAKEN_BACK
    )
    if serving.is_not_ready(node):
        message = f"Node {host} {taken_back}runs its own ovnkube, but is not Ready."
        return Fact(Subject.HOST, State.UNKNOWN, message, Reason.HOST_NOT_READY, _not_ready_remedy(node, dpu))
    message = f"Node {host} {taken_back}has its own network."
    return Fact(Subject.HOST, State.WAITING, message, Reason.WAITING_FOR_HAND_OVER)


def _is_silent(node: Obj) -> bool:
    return text_at(condition(node, "Ready"), "status") == "Unknown"


def _not_ready_remedy(node: Obj, dpu: Obj) -> str:
    """Return what to do about a host that is not Ready. One that does not report at all may have lost its port."""
    if not _is_silent(node):
        return f"Run `kubectl describe node {quoted(name_of(node))}` in the tenant, and check the host's kubelet."
    report = underlay.report_of(dpu) if is_ready(dpu) else None
    if report and report.can_serve:
        # The timeout is FW_PRE_INIT_TIMEOUT in Linux's mlx5/core/lib/tout.c.
        return (
            "Its DPU connects it, so check its console. If it has no port on the card, reboot the host: "
            "at boot, its driver waits only two minutes for the DPU."
        )
    return "It has no port on the card until the agent on its DPU has connected it, so check the DPU first."


def failed_verification(node: Obj) -> Fact | None:
    """Return the fact for a host whose hand-over has stopped at its verification, or None."""
    host = name_of(node)
    checks = text_at(node, "metadata", "annotations", FAILED_CHECKS)
    if not checks or text_at(node, "metadata", "annotations", PROGRESS) != HostProgress.HANDING_OVER:
        return None
    message = f"Node {host} failed its verification ({quotable(checks)})."
    if cause := text_at(node, "metadata", "annotations", FAILURE):
        message += f" {quotable(cause)}."
    remedy = f"Run {hosts_command('hand-over', host)}, which repeats it and shows the cause."
    if mover := text_at(node, "metadata", "annotations", MOVED_BY):
        remedy = f"Fix the cause, and then increase spec.hosts.attempt of {quotable(mover)}."
    return Fact(Subject.HOST, State.UNHEALTHY, message, Reason.VERIFICATION_FAILED, remedy)


def ready_deadline(obj: Obj | None, grace_period: dt.timedelta) -> dt.datetime | None:
    """Return the end of a grace period that began when the Ready condition of a Node or pod last changed."""
    since = parse_time(text_at(condition(obj, "Ready"), "lastTransitionTime"))
    return since + grace_period if since else None


def without_dpu(infra: InfraCluster, tenant: TenantCluster, claimed: Collection[str]) -> list[str]:
    """Return the nodes that leave their network to a DPU, although no resource has one for them.

    `claimed` are the hosts of this resource. The result is empty while those of any resource are unknown.
    """
    are_nodes_known = {infra.nodes_visibility, tenant.nodes_visibility} == {Visibility.PRESENT}
    if not are_nodes_known or infra.pool.object is None or awaits_sibling(infra, tenant):
        return []
    labels = {text_at(dpu_host_label(tenant), "key"), POOL_LABEL}
    labelled = {name_of(node) for node in tenant.nodes if labels & labels_of(node).keys()}
    found = labelled.difference(claimed, *infra.claimed_by_others.values())
    return [name[:_NAME_LIMIT] for name in sorted(found)[:WITHOUT_DPU_LIMIT]]


def awaits_sibling(infra: InfraCluster, tenant: TenantCluster) -> bool:
    """Return whether another resource may have DPUs in this tenant, and has not shared which hosts they serve."""
    own = tenant_id(tenant) or recorded_id(infra.config)
    unknown = (other for other in infra.others if full_name(other) not in (infra.siblings or {}))
    return any(
        other.tenant_id == own if own and other.tenant_id else other.server in ("", tenant.link.server)
        for other in map(mapped_in_tenant, unknown)
        if other.dpus
    )


class Mapped(NamedTuple):
    """A resource's tenant, and how many DPUs it has mapped there."""

    tenant_id: str
    server: str
    dpus: int


def mapped_in_tenant(config: Obj) -> Mapped:
    server = text_at(config, "status", "tenantServer")
    dpus = dig(config, "status", "dpus", "mapped") or 0
    return Mapped(recorded_id(config), server, dpus)


def without_dpu_fact(host: str) -> Fact:
    message = f"No DPU serves the tenant's node {host}, so its pods get no network."
    remedy = (
        f"Add its DPU to the pool and run `kubectl annotate node <DPU> {TENANT_NODE_ANNOTATION}={quoted(host)}`, "
        f"or give it its own network: {hosts_command('take-back', host)}."
    )
    return Fact(Subject.MAPPING, State.UNHEALTHY, message, Reason.HOST_WITHOUT_DPU, remedy)
