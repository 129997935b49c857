"""What the commands show about one OVNKubeConfig: its own problems, and the health records of its DPUs and hosts."""

import dataclasses
import re
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field
from typing import Any

from dpu_operator.commands.status.plan.releases import releases
from dpu_operator.commands.status.plan.trouble import Trouble, troubles
from dpu_operator.kinds import Obj
from dpu_operator.model.clusters import InfraCluster, TenantCluster
from dpu_operator.model.fields import dig, is_ready, list_at, map_at, name_of, text_at
from dpu_operator.model.health import Fact, Health, State, Subject
from dpu_operator.model.planned import Condition, Truth
from dpu_operator.plan.conditions import host_drain_proceeds, host_pods_connected
from dpu_operator.plan.delivery import pool_state
from dpu_operator.plan.health import findings, records
from dpu_operator.plan.health.hosts import Hosts
from dpu_operator.plan.node_index import indexed
from dpu_operator.plan.nodes.mapping import NodeMapping, map_nodes
from dpu_operator.plan.nodes.variables import assignments, node_env_ref
from dpu_operator.plan.ovnkube.image import daemon_set_ref
from dpu_operator.plan.pods import serving, waiting
from dpu_operator.plan.tenant.topology import Topology
from dpu_operator.reasons import Reason


@dataclass(frozen=True, slots=True)
class Tenant:
    """One OVNKubeConfig, named `<namespace>/<name>`."""

    name: str
    troubles: tuple[Trouble, ...]
    records: tuple[Health, ...]
    releases: Mapping[str, str] = field(default_factory=dict)
    """The release that each DPU runs, which may be older than that of the DaemonSet."""
    nodes: frozenset[str] = frozenset()
    """The names of all nodes in the tenant cluster."""

    @property
    def dpus(self) -> list[Health]:
        return [record for record in self.records if record.dpu]

    def first_cause(self, record: Health) -> Fact | Trouble | None:
        """Return why a DPU does not serve its host. A problem that keeps the whole tenant from working comes first."""
        shared = next((trouble for trouble in self.troubles if not trouble.of_single_dpus), None)
        own = record.cause
        at_fault = own is not None and own.state in (State.UNHEALTHY, State.CHANGING)
        return shared if shared and (shared.comes_first or not at_fault) else own


def observe(infra: InfraCluster, tenant: TenantCluster) -> Tenant:
    """Evaluate the health records from a command's own observation, and from what the operator has published."""
    members = pool_state.members(infra.pool.object, infra.nodes)
    current = assignments(infra.live.get(node_env_ref(infra.namespace)))
    mapping = map_nodes(members, tenant=tenant, env_overrides=infra.env_overrides, current=current)
    waits = Hosts(tenant, mapping, infra.now).excuse(_waits(infra, tenant, mapping))
    conditions = [Condition.from_status(each) for each in infra.conditions]
    published = map_at(infra.config, "status", "findings")
    known = findings.read(published) if published else findings.Findings(common=tuple(_unpublished(conditions)))
    health = records.evaluate(infra, tenant, mapping=mapping, waits=waits, conditions=conditions, findings=known)
    return Tenant(infra.owner, troubles(infra), health, releases(infra), frozenset(map(name_of, tenant.nodes)))


def known_names(infra: InfraCluster) -> Iterator[tuple[str, str, str]]:
    """Return the names of the resource, each DPU and its host, as far as they are known without reading the tenant."""
    for dpu, assignment in assignments(infra.live.get(node_env_ref(infra.namespace))).items():
        yield infra.owner, dpu, assignment.tenant_node


def _unpublished(conditions: list[Condition]) -> Iterator[Fact]:
    """Derive facts about drains and pods from the conditions, for an older operator without `status.findings`."""
    subjects = {host_drain_proceeds.TYPE: Subject.DRAIN, host_pods_connected.TYPE: Subject.PODS}
    for each in conditions:
        if each.type in subjects:
            fine = each.status is Truth.TRUE and each.reason in (Reason.NO_DRAIN, Reason.CONNECTED)
            yield Fact(subjects[each.type], State.HEALTHY if fine else State.UNKNOWN, each.message, each.reason)


def _waits(infra: InfraCluster, tenant: TenantCluster, mapping: NodeMapping) -> tuple[waiting.Wait, ...]:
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


def as_data(tenant: Tenant, record: Health, *, with_cause: bool = False) -> dict[str, Any]:
    """Return a record as `status`, `explain` and `gather` print it in JSON."""
    cause = record.cause
    data = {
        "tenant": tenant.name,
        "dpu": record.dpu,
        "host": record.host,
        "release": tenant.releases.get(record.dpu, ""),
        "health": str(record.state),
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
        first = tenant.first_cause(record)
        data["cause"] = _details(first) if first else None
    return data


def _details(fact: Fact | Trouble) -> dict[str, Any]:
    return {
        "health": str(fact.state),
        "reason": str(fact.reason),
        "message": fact.message,
        "remedy": fact.remedy if isinstance(fact, Fact) else "",
        "moves": fact.state is State.CHANGING,
    }


def in_words(reason: str) -> str:
    """Return a reason as words: `WaitingForHost` becomes "waiting for host"."""
    parts = re.findall(r"[A-Z]+(?![a-z])|[A-Z][a-z]+", str(reason).replace("OvnKube", "Ovnkube").replace("Dpu", "DPU"))
    return " ".join(part if part.isupper() else part.lower() for part in parts)
