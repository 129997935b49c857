"""What the commands show about one OVNKubeConfig: its own problems, and the health records of its DPUs and hosts."""

import dataclasses
import re
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field
from typing import Any

from dpu_operator.commands.status.plan import rollout
from dpu_operator.commands.status.plan.releases import releases
from dpu_operator.commands.status.plan.trouble import Trouble, independent_troubles, troubles, unread
from dpu_operator.hosts.plan import status_report
from dpu_operator.model.clusters import InfraCluster, LinkState, TenantCluster
from dpu_operator.model.fields import dig, is_ready, list_at, map_at, name_of, text_at
from dpu_operator.model.health import Fact, Health, State, Subject
from dpu_operator.model.kinds import Obj
from dpu_operator.model.planned import Condition, Truth
from dpu_operator.model.reasons import Reason
from dpu_operator.plan.conditions import host_drain_proceeds, host_pods_connected
from dpu_operator.plan.delivery import pool_state
from dpu_operator.plan.health import capacity, findings, records, service
from dpu_operator.plan.health.capacity import Capacity
from dpu_operator.plan.health.causes import independent
from dpu_operator.plan.health.hosts import Hosts
from dpu_operator.plan.node_index import indexed
from dpu_operator.plan.nodes.mapping import NodeMapping
from dpu_operator.plan.ovnkube.image import daemon_set_ref
from dpu_operator.plan.pods import serving, underlay, waiting
from dpu_operator.plan.pool_mapping import map_pool
from dpu_operator.plan.tenant.topology import Topology
from dpu_shared import firmware
from dpu_shared.card_report import Settings


@dataclass(frozen=True, slots=True)
class TenantStatus:
    """One OVNKubeConfig, named `<namespace>/<name>`."""

    name: str
    troubles: tuple[Trouble, ...]
    records: tuple[Health, ...]
    releases: Mapping[str, str] = field(default_factory=dict)
    """The release that each DPU runs, which may be older than that of the DaemonSet."""
    nodes: Mapping[str, bool] = field(default_factory=dict)
    """Whether each node of the tenant cluster is Ready."""
    functions: Mapping[str, Capacity] = field(default_factory=dict)
    """The virtual functions of each DPU's host, if that depends on it."""
    settings: Mapping[str, Settings] = field(default_factory=dict)
    """The firmware settings that each DPU has reported in this boot. They are no part of its health."""
    pending: Mapping[str, Fact] = field(default_factory=dict)
    """By name, the hosts that `spec.hosts` has yet to move, even if they have no DPU or do not exist."""
    config: Obj = field(default_factory=dict)
    """The OVNKubeConfig itself."""
    read_error: str = ""
    """Why this command could not read the tenant cluster."""
    rejected_hosts: Mapping[str, str] = field(default_factory=dict)
    """By DPU, the host that it is mapped to but can't serve, such as one that does not exist."""
    ignores_hosts: bool = False
    """Whether the verdict and the summary are only about the DPUs' configuration."""

    @property
    def dpus(self) -> list[Health]:
        return [record for record in self.records if record.dpu]

    def causes(self, record: Health) -> list[Fact | Trouble]:
        """Return the independent reasons why a DPU does not serve its host. Those of the whole tenant come first."""
        shared = [trouble for trouble in self.troubles if not trouble.of_single_dpus]
        if any(fact.reason in rollout.FAILURES for fact in record.facts):
            shared = [trouble for trouble in shared if trouble.reason not in rollout.FAILURES]
        if record.cause and record.cause.reason == Reason.HOST_NOT_READY:
            # The rollout waits for this host, or is busy with others. Either would hide the host's own remedy.
            shared = [trouble for trouble in shared if trouble.condition != status_report.TYPE]
        first = independent_troubles(shared) if shared and shared[0].comes_first else []
        if shared and record.state not in (State.UNHEALTHY, State.CHANGING):
            return [*(first or shared[:1])]
        own = independent(record)
        return [*first, *(fact for fact in own if all(fact.reason != trouble.reason for trouble in first))]


def observe(infra: InfraCluster, tenant: TenantCluster) -> TenantStatus:
    """Evaluate the health records from a command's own observation, and from what the operator has published."""
    members = pool_state.members(infra.pool.object, infra.nodes)
    mapping = map_pool(infra, tenant)
    waits = Hosts(tenant, mapping, infra.now).excuse(_waits(infra, tenant, mapping))
    conditions = [Condition.from_status(each) for each in infra.conditions]
    published = map_at(infra.config, "status", "findings")
    known = findings.read(published) if published else findings.Findings(common=tuple(_unpublished(conditions)))
    known = dataclasses.replace(known, current=infra.operator_running is True)
    services = service.evaluate(infra, tenant, mapping.dpus, known.hosts_without_dpu)
    health = records.evaluate(
        infra, tenant, mapping=mapping, waits=waits, conditions=conditions, findings=known, services=services
    )
    nodes = {name_of(node): is_ready(node) for node in tenant.nodes}
    functions = capacity.by_dpu(infra, tenant, mapping.tenant_nodes)
    reports = {name_of(node): underlay.report_of(node) for node in members}
    settings = {dpu: each.card.settings for dpu, each in reports.items() if each and each.card and each.card.settings}
    hosts = rollout.RolloutFacts(infra, tenant, health, mapping)
    return TenantStatus(
        infra.owner,
        troubles=(*unread(infra), *troubles(infra)),
        records=tuple(map(hosts.add_fact, health)),
        releases=releases(infra),
        nodes=nodes,
        functions=functions,
        settings=settings,
        pending=hosts.pending,
        config=infra.config,
        read_error="" if tenant.link.state is LinkState.UP else tenant.link.message,
        rejected_hosts=mapping.rejected,
    )


def _unpublished(conditions: list[Condition]) -> Iterator[Fact]:
    """Derive facts about drains and pods from the conditions, for an older operator without `status.findings`."""
    subjects = {host_drain_proceeds.TYPE: Subject.DRAIN, host_pods_connected.TYPE: Subject.PODS}
    for each in conditions:
        if each.type in subjects:
            fine = each.status is Truth.TRUE and each.reason in (Reason.NO_DRAIN, Reason.CONNECTED)
            yield Fact(subjects[each.type], State.HEALTHY if fine else State.UNKNOWN, each.message, each.reason)


def _waits(infra: InfraCluster, tenant: TenantCluster, mapping: NodeMapping) -> tuple[waiting.UnreadyDpu, ...]:
    daemon_set = infra.live.get(daemon_set_ref(infra.namespace))
    if serving.notes_of(daemon_set) is None:  # during a rollout, ready pods are evaluated too
        nodes = indexed(infra.nodes)
        unsettled = (pod for pod in infra.pods if not _is_settled(pod, nodes.named(text_at(pod, "spec", "nodeName"))))
        infra = dataclasses.replace(infra, pods=tuple(unsettled))
    topology = next((each for each in Topology if each.value == text_at(infra.config, "status", "topology")), None)
    return waiting.waits(infra, tenant, daemon_set=daemon_set, mapped=mapping.tenant_nodes, topology=topology)


def _is_settled(pod: Obj, node: Obj | None) -> bool:
    restarted = any(dig(container, "restartCount") for container in list_at(pod, "status", "containerStatuses"))
    ready = is_ready(pod) and not waiting.is_stale(pod, node)
    return not restarted and ready and not text_at(pod, "metadata", "deletionTimestamp")


LINK_STATES = {State.HEALTHY: "ok", State.UNKNOWN: "unknown"}
"""The `state` of a fact in the `links` of the JSON output. All other states are shown as `broken`."""


def as_data(tenant: TenantStatus, record: Health, *, with_cause: bool = False) -> dict[str, Any]:
    """Return a record as `status`, `explain` and `gather` print it in JSON."""
    cause = record.cause
    data: dict[str, Any] = {
        "tenant": tenant.name,
        "dpu": record.dpu,
        "host": record.host,
        "release": tenant.releases.get(record.dpu, ""),
        "health": str(record.state),
        "service": str(record.service),
        "evidence": str(record.host_service.evidence),
        "traffic": str(record.host_service.traffic),
        "startsPods": record.host_service.starts_pods,
        "work": str(record.host_service.work or ""),
        "virtualFunctions": tenant.functions.get(record.dpu, Capacity())._asdict(),
        "needsAdministrator": record.needs_administrator,
        "ok": cause is None,
        "moves": record.state is State.CHANGING,
        "wrong": str(cause.reason) if cause else "",
        "links": [
            {"name": str(fact.subject), "state": LINK_STATES.get(fact.state, "broken"), **_details(fact)}
            for fact in record.facts
        ],
    }
    if with_cause:
        causes = [_details(cause) for cause in tenant.causes(record)]
        data |= {"cause": causes[0] if causes else None, "causes": causes}
        found = tenant.settings.get(record.dpu)
        data["firmwareSettings"] = {**found.to_document(), "warnings": firmware.warnings(found)} if found else None
    return data


def _details(fact: Fact | Trouble) -> dict[str, Any]:
    return {
        "health": str(fact.state),
        "reason": str(fact.reason),
        "message": fact.message,
        "remedy": fact.remedy if isinstance(fact, Fact) else "",
        "moves": fact.state is State.CHANGING,
    }


def is_transition(cause: Fact | Trouble) -> bool:
    """Return whether this is a hand-over or take-back that has not taken too long yet."""
    return cause.reason == Reason.HAND_OVER_INCOMPLETE and cause.state is State.CHANGING


def in_words(reason: str) -> str:
    """Return a reason as words: `WaitingForHost` becomes "waiting for host"."""
    parts = re.findall(r"[A-Z]+(?![a-z])|[A-Z][a-z]+", str(reason).replace("OvnKube", "Ovnkube").replace("Dpu", "DPU"))
    return " ".join(part if part.isupper() else part.lower() for part in parts).replace("hand over", "hand-over")
