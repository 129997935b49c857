"""Computes the health records of one OVNKubeConfig."""

from collections.abc import Iterable, Iterator, Mapping, Sequence

from dpu_operator.model.clusters import InfraCluster, LinkState, TenantCluster, TenantKey, Visibility
from dpu_operator.model.course import Course
from dpu_operator.model.fields import condition, is_ready, name_of, text_at
from dpu_operator.model.health import Fact, Health, State, Subject, state_of, transient
from dpu_operator.model.kinds import MACHINE_CONFIG, Obj
from dpu_operator.model.planned import Condition, Truth
from dpu_operator.model.reasons import Reason
from dpu_operator.model.service import DpuService, Evidence, HostService, Services
from dpu_operator.model.shell import quoted
from dpu_operator.plan.delivery import pool_stall, pool_state
from dpu_operator.plan.health import dpu_service, evidence, host_pods, service
from dpu_operator.plan.health import mapping as mapping_facts
from dpu_operator.plan.health.findings import Findings
from dpu_operator.plan.health.host_ovnkube import HostOvnKubes
from dpu_operator.plan.health.hosts import Hosts, ready_deadline, without_dpu_fact
from dpu_operator.plan.nodes.mapping import NodeMapping
from dpu_operator.plan.ovnkube.image import daemon_set_ref
from dpu_operator.plan.pods import serving
from dpu_operator.plan.pods.waiting import GRACE_PERIOD, UnreadyDpu
from dpu_operator.plan.reports import (
    HOST_REMEDIES,
    REPORT_MAX_AGE,
    host_state,
    is_recent,
    report_on,
    waits_for_empty_host,
)

_POOL_IN_PROGRESS = (
    Reason.UPDATING, Reason.POOL_PAUSED, Reason.POOL_STALLED, Reason.NODE_DEGRADED, Reason.MACHINES_LEFT_OUT
)  # fmt: skip
"""Reasons of MachineConfigApplied with which some DPUs may already run the configuration."""
_CONSEQUENCES: Mapping[str, tuple[Subject, ...]] = {
    Reason.NOT_REPORTED: (Subject.NODE, Subject.CONFIGURATION),
    Reason.WAITING_FOR_AGENT: (Subject.CONFIGURATION,),
    Reason.DPU_AWAY: (Subject.NODE,),
    Reason.LEASE_ENDED: (Subject.NODE, Subject.OVNKUBE),
    Reason.HOST_OVNKUBE_NOT_READY: (Subject.NODE, Subject.OVNKUBE),
    Reason.HOST_NOT_READY: (Subject.NODE, Subject.OVNKUBE),
}
"""Reasons that are expected while one of these subjects is changing, like a host that is down during a DPU's reboot."""


def evaluate(
    infra: InfraCluster,
    tenant: TenantCluster,
    *,
    mapping: NodeMapping,
    waits: Sequence[UnreadyDpu],
    conditions: Iterable[Condition],
    findings: Findings,
    services: Services,
) -> tuple[Health, ...]:
    """Return a record for each DPU of the pool, by name, and then one for each host without a DPU.

    Args:
        infra: the infra cluster.
        tenant: the tenant cluster.
        mapping: the host of each DPU.
        waits: why each unready ovnkube-node pod is not ready, with pending hand-overs already marked as such.
        conditions: those about the whole pool, MachineConfigApplied and OvnKubeReady. Others are ignored.
        findings: the facts that only the running operator can determine.
        services: what each host can do.

    """
    by_type = {each.type: each for each in conditions}
    evaluator = _Evaluator(
        infra, tenant, mapping=mapping, waits=waits, conditions=by_type, findings=findings, services=services
    )
    dpus = map(evaluator.record, pool_state.members(infra.pool.object, infra.nodes))
    return (*dpus, *map(evaluator.without_dpu, findings.hosts_without_dpu))


class _Evaluator:
    """Indexes the observation once, so that each record takes constant time."""

    def __init__(
        self,
        infra: InfraCluster,
        tenant: TenantCluster,
        *,
        mapping: NodeMapping,
        waits: Sequence[UnreadyDpu],
        conditions: Mapping[str, Condition],
        findings: Findings,
        services: Services,
    ) -> None:
        self._services = services
        self._infra = infra
        self._tenant = tenant
        self._mapping = mapping
        self._findings = findings
        self._applied = conditions.get("MachineConfigApplied")
        self._daemon_set = conditions.get("OvnKubeReady")
        self._hosts = Hosts(tenant, mapping, infra.now)
        self._host_ovnkubes = HostOvnKubes(tenant, infra.now)
        self._live_daemon_set = infra.live.get(daemon_set_ref(infra.namespace), {})
        with_label = map(tenant.seen, (TenantKey.NODE_DAEMON_SET, TenantKey.DPU_HOST_DAEMON_SET))
        self._mapping_inputs_read = all(each.settled for each in (infra.env_overrides, *with_label))
        self._waits = {wait.dpu: wait for wait in waits}
        self._pods = {text_at(pod, "spec", "nodeName"): pod for pod in infra.pods}
        self._common = {fact.subject: fact for fact in findings.common}
        self._without_function = host_pods.without_function(tenant, infra.now)
        self._config_hash = infra.spec.host_config.config_hash()
        self._target = pool_state.target(infra.pool.object or {})
        stalled = self._applied is not None and self._applied.reason is Reason.POOL_STALLED
        self._blockers = pool_stall.blockers(infra) if stalled else set()
        self._is_drain_blocked = any(map(_blocks_drain, findings.drains.values()))

    def record(self, node: Obj) -> Health:
        dpu = name_of(node)
        host = self._hosts.name(dpu)
        drain = self._findings.drains.get(dpu) or self._common.get(Subject.DRAIN)
        host_node = self._hosts.node(host)
        host_fact = self._hosts.fact(host, node)
        pod = self._pods.get(dpu)
        facts = (
            self._node(node),
            mapping_facts.evaluate(node, self._mapping, self._findings.mapping.get(dpu)),
            self._configuration(node, drain),
            self._agent(node),
            self._common.get(Subject.KUBECONFIG),
            self._ovnkube(dpu),
            self._lease(dpu, host, node),
            self._host_ovnkubes.fact(host_node, pod) if self._hosts.needs_host_ovnkube(host) else None,
            host_fact,
            drain,
            self._host_pods(dpu, host),
        )
        seen = evidence.Observed(
            now=self._infra.now,
            operator_active=self._findings.current,
            mapping_inputs_read=self._mapping_inputs_read,
            dpu=node,
            daemon_set=self._live_daemon_set,
            pod=pod or {},
            lease_renewed=self._tenant.leases.is_renewed(host),
            host=host_node,
            host_ovnkube_ready=self._host_ovnkubes.is_ready(host),
        )
        own_network = host_fact.reason == Reason.WAITING_FOR_HAND_OVER
        proven = evidence.required(filter(None, facts), seen, own_network=own_network)
        return Health(dpu, host, tuple(_with_consequences(proven)), self._service(host))

    def without_dpu(self, host: str) -> Health:
        return Health("", host, (without_dpu_fact(host), self._hosts.fact(host, {})), self._service(host))

    def _service(self, host: str) -> HostService:
        if self._tenant.link.state is not LinkState.UP:
            return HostService(host, DpuService(Evidence.UNREAD))
        return self._services.get(host) or service.of_ordinary_node(self._hosts.node(host), self._infra.now)

    def _host_pods(self, dpu: str, host: str) -> Fact | None:
        found = self._findings.pods.get(dpu)
        if found and found.reason != Reason.FINISHED_PODS:
            return found
        return self._without_function.get(host) or found or self._common.get(Subject.PODS)

    def _node(self, node: Obj) -> Fact:
        dpu = name_of(node)
        if is_ready(node):
            return Fact(Subject.NODE, State.HEALTHY, f"Node {dpu} is Ready.")
        message = f"Node {dpu} is not Ready: {pool_state.quotable(text_at(condition(node, 'Ready'), 'message'))}."
        remedy = f"Check that the DPU is running, and see `kubectl describe node {quoted(dpu)}`."
        fact = Fact(Subject.NODE, State.UNHEALTHY, message, Reason.DPU_AWAY, remedy)
        return transient(fact, ready_deadline(node, GRACE_PERIOD), self._infra.now)

    def _configuration(self, node: Obj, drain: Fact | None) -> Fact:
        dpu = name_of(node)
        applied = self._applied
        subject = Subject.CONFIGURATION
        if trouble := pool_state.trouble(node):
            # The machine-config-daemon gives up when a drain takes an hour. The drain is the cause then.
            state = State.WAITING if drain and _blocks_drain(drain) else State.UNHEALTHY
            return Fact(subject, state, trouble, Reason.NODE_DEGRADED, pool_state.SEE_DAEMON)
        if applied is None or applied.status is Truth.UNKNOWN:
            message = applied.message if applied else "The operator has not reported on the configuration yet."
            return Fact(subject, State.UNKNOWN, message, applied.reason if applied else Reason.NOT_OBSERVED_YET)
        if dpu in self._blockers:
            return Fact(subject, State.UNHEALTHY, applied.message, applied.reason)
        in_pool = self._infra.delivery == MACHINE_CONFIG and applied.reason in _POOL_IN_PROGRESS
        if applied.status is Truth.TRUE or (in_pool and pool_state.runs(node, self._target)):
            return Fact(subject, State.HEALTHY, f"{dpu} runs its pool's configuration.")
        if applied.reason is Reason.UPDATING and self._is_drain_blocked:
            message = f"{applied.message} A host's drain is blocked, as HostDrainProceeds shows."
            return Fact(subject, State.WAITING, message, applied.reason)
        return _of_whole_pool(subject, applied.message, applied.reason, applied.reason.course)

    def _agent(self, node: Obj) -> Fact:
        dpu = name_of(node)
        reason, message = host_state(node, self._config_hash, self._infra.now)
        if reason is Reason.AGENT_SILENT:
            # No agent reports while its DPU reboots, and it takes a moment to start afterwards.
            deadline = ready_deadline(node, REPORT_MAX_AGE if is_ready(node) else GRACE_PERIOD)
            if deadline and self._infra.now < deadline:
                message = f"{dpu}: {message}. {HOST_REMEDIES[Reason.STALE_REPORT]}"
                return Fact(Subject.AGENT, State.CHANGING, message, Reason.STALE_REPORT, deadline=deadline)
        if reason is Reason.READY and (report := report_on(node)) and report.warning:
            return Fact(Subject.AGENT, State.HEALTHY, f"{dpu}: {message}.", reason, warning=True)
        if reason is Reason.READY:
            return Fact(Subject.AGENT, State.HEALTHY, f"The agent on {dpu} reports that it is configured.", reason)
        if reason is Reason.REBOOT_REQUIRED and waits_for_empty_host(node) and self._hosts.will_be_emptied(dpu):
            message = f"{dpu} has a change that would interrupt the network of {self._hosts.name(dpu)}."
            return Fact(Subject.AGENT, State.WAITING, message, reason, "The host's hand-over applies it.")
        state = State.UNKNOWN if reason is Reason.NOT_REPORTED else state_of(reason)
        if state is State.CHANGING:
            return Fact(Subject.AGENT, state, f"{dpu}: {message}. {HOST_REMEDIES[reason]}", reason)
        return Fact(Subject.AGENT, state, f"{dpu}: {message}.", reason, HOST_REMEDIES[reason])

    def _ovnkube(self, dpu: str) -> Fact:
        pod = self._pods.get(dpu)
        subject = Subject.OVNKUBE
        namespace = self._infra.namespace
        if self._infra.pods_visibility is not Visibility.PRESENT:
            return Fact(subject, State.UNKNOWN, "The pods could not be read.", Reason.NOT_OBSERVED_YET)
        if pod is None:
            why = self._daemon_set if self._daemon_set and self._daemon_set.status is Truth.FALSE else None
            if why and why.reason.course is Course.PLANNED:
                why = None  # that other DPUs wait for a hand-over explains no missing pod
            message = f"{dpu} has no ovnkube-node pod. {why.message if why else ''}".strip()
            fact = _of_whole_pool(subject, message, Reason.NO_POD, why.reason.course if why else Course.SLOW)
            return fact._replace(remedy=f"See `kubectl describe ds -n {quoted(namespace)} ovnkube-node`.")
        wait = self._waits.get(dpu)
        # The fact about the host's pods has the remedy for stuck ones, and their alert needs it as the cause.
        is_stuck = self._service(wait.host).evidence is Evidence.PODS_STUCK if wait else False
        if wait and not (is_stuck and wait.reason is Reason.WAITING_FOR_HOST):
            state = State.UNHEALTHY if wait.blocks else State.CHANGING
            state = State.WAITING if wait.reason is Reason.WAITING_FOR_HAND_OVER else state
            return Fact(subject, state, f"On {dpu} {wait.what}.", wait.reason, f"{wait.remedy}.")
        if not is_ready(pod):  # it has outlived its DaemonSet
            remedy = f"See `kubectl describe pod -n {quoted(namespace)} {quoted(name_of(pod))}`."
            return Fact(subject, State.CHANGING, f"Pod {name_of(pod)} is not ready.", Reason.OVN_KUBE_NOT_READY, remedy)
        return Fact(subject, State.HEALTHY, f"Pod {name_of(pod)} is ready.")

    def _lease(self, dpu: str, host: str, node: Obj) -> Fact:
        # No DPU renews the Lease before the hand-over is complete, or after a take-back.
        unused = self._hosts.awaits_hand_over(dpu) or self._hosts.transition(host)
        leases = self._tenant.leases
        # Without a Lease, only the agent shows this. If the pod is unready, its own fact has the cause.
        relies_on_agent = not unused and is_ready(self._pods.get(dpu, {})) and is_recent(node, self._infra.now)
        if relies_on_agent and (lost := dpu_service.lost_tenant(self._tenant, host, node)):
            message = f"The pod on {dpu} is ready, but {lost[0]}, so new pods on its host get no network."
            return Fact(Subject.LEASE, State.UNHEALTHY, message, Reason.DPU_CANNOT_REACH_TENANT, f"{lost[1]}.")
        if unused or host not in leases.objects:
            message = "No Lease of this host was found. It has none before its hand-over, or with an older ovnkube."
            if self._tenant.link.state is not LinkState.UP:
                message = "The tenant's Leases can't be read."
            return Fact(Subject.LEASE, State.UNKNOWN, message, optional=True)
        if host in leases.expired:
            return self._expired_lease(dpu, host)
        return Fact(Subject.LEASE, State.HEALTHY, f"The Lease ovn-dpu-{host} is renewed.")

    def _expired_lease(self, dpu: str, host: str) -> Fact:
        message = f"The tenant's Lease ovn-dpu-{host} has expired, so new pods on the host get no network."
        fact = Fact(Subject.LEASE, State.UNHEALTHY, message, Reason.LEASE_ENDED, "See ovnkube's log on the DPU.")
        found = self._service(host).evidence
        if found is Evidence.WRONG_CLOCK:
            return fact._replace(
                remedy=f"The clock of {dpu} is behind: `chronyc sources` there lists its time servers."
            )
        if found is Evidence.LEASE_AWAITS_UPDATE:
            is_rolling = self._daemon_set is not None and self._daemon_set.reason.course is Course.TRANSIENT
            return fact._replace(
                state=State.CHANGING if is_rolling else State.UNHEALTHY,
                message=f"{message} {dpu} waits for the update of its ovnkube. Running pods are not affected.",
                remedy="VersionAligned and OvnKubeReady show what the update waits for.",
            )
        return transient(fact, ready_deadline(self._pods.get(dpu), serving.HOST_GRACE_PERIOD), self._infra.now)


def _blocks_drain(drain: Fact) -> bool:
    return drain.state is State.UNHEALTHY and drain.reason != Reason.GATE_MISSING


def _of_whole_pool(subject: Subject, message: str, reason: Reason, course: Course) -> Fact:
    """Return a DPU's fact for a problem of the whole pool. It is never Unhealthy, because a condition reports it."""
    return Fact(
        subject, State.CHANGING if course in (Course.TRANSIENT, Course.SLOW) else State.WAITING, message, reason
    )


def _with_consequences(facts: Iterable[Fact]) -> Iterator[Fact]:
    """Yield the facts, giving one that merely follows from an earlier change, such as a reboot, that change's state."""
    excusable: dict[Subject, State] = {}
    for own in facts:
        causes = (excusable[subject] for subject in _CONSEQUENCES.get(own.reason, ()) if subject in excusable)
        fact = own._replace(state=state, deadline=None) if (state := next(causes, None)) else own
        if fact.state is State.CHANGING or (fact.state is State.WAITING and fact.subject is Subject.CONFIGURATION):
            excusable[fact.subject] = fact.state
        yield fact
