"""From a DPU's node to its host in the tenant: each link of the chain rests upon those before it.

So where several are broken, the first one is the cause, and the one to mend.
"""

import datetime as dt
import enum
import re
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, replace

from dpu_operator.commands.status.plan.releases import releases
from dpu_operator.commands.status.plan.trouble import Trouble, reason_of, troubles
from dpu_operator.kinds import Obj
from dpu_operator.model.clusters import InfraCluster, LinkState, TenantCluster, Visibility
from dpu_operator.model.fields import condition, dig, is_ready, list_at, moment, name_of, text_at
from dpu_operator.model.shell import quoted
from dpu_operator.plan.conditions import host_drain_proceeds, host_pods_connected
from dpu_operator.plan.conditions.hosts_configured import HOST_REMEDIES, host_state
from dpu_operator.plan.delivery import pool_state
from dpu_operator.plan.maintenance import without_function
from dpu_operator.plan.maintenance.cases import held_for
from dpu_operator.plan.nodes.mapping import NodeMapping, map_nodes
from dpu_operator.plan.nodes.variables import assignments, node_env_ref
from dpu_operator.plan.ovnkube.image import daemon_set_ref
from dpu_operator.plan.pods import serving, waiting
from dpu_operator.plan.pods.waiting import Wait
from dpu_operator.plan.tenant.topology import Topology
from dpu_operator.reasons import Course, Reason, known_reason
from dpu_shared.host_config import HostConfig


class ChainState(enum.Enum):
    """Whether a link holds."""

    OK = "ok"
    BROKEN = "broken"
    UNKNOWN = "unknown"


@dataclass(frozen=True, slots=True)
class ChainLink:
    """One link: `what` says how it is, `remedy` what to do where it is broken, `reason` the same in one word."""

    name: str
    state: ChainState
    what: str
    reason: str = ""
    remedy: str = ""
    moves: bool = False
    """Whether it is broken for a while only, as during an update. A remedy is for when it lasts then."""


@dataclass(frozen=True, slots=True)
class Chain:
    """A DPU of one OVNKubeConfig (`<namespace>/<name>`), and its links, the first cause first."""

    tenant: str
    dpu: str
    host: str
    release: str
    """What runs on it, which may be older than what its DaemonSet has."""
    links: tuple[ChainLink, ...]
    troubles: tuple[Trouble, ...] = ()
    """Of the whole tenant."""

    @property
    def broken(self) -> ChainLink | None:
        """The first link that does not hold; what moves by itself only where there is no other."""
        found = [link for link in self.links if link.state is ChainState.BROKEN]
        return next((link for link in found if not link.moves), next(iter(found), None))

    @property
    def cause(self) -> ChainLink | None:
        """Why the DPU does not serve its host as it should: what keeps the whole tenant from working comes first."""
        trouble = next((trouble for trouble in self.troubles if not trouble.of_single_dpus), None)
        if trouble is None:
            return self.broken
        shared = ChainLink("tenant", ChainState.BROKEN, trouble.message, trouble.reason, moves=trouble.moves)
        return shared if trouble.comes_first else self.broken or shared

    def link(self, name: str) -> ChainLink:
        """The link of that name."""
        return next(link for link in self.links if link.name == name)


@dataclass(frozen=True, slots=True)
class Tenant:
    """One OVNKubeConfig (`<namespace>/<name>`): what is wrong with it as a whole, and its DPUs."""

    name: str
    troubles: tuple[Trouble, ...]
    dpus: tuple[Chain, ...]
    hosts: frozenset[str]
    """All nodes of the tenant cluster."""


def names(infra: InfraCluster) -> Iterator[tuple[str, str, str]]:
    """The names of a resource, its DPUs and their hosts, by what the DPUs were last told."""
    for dpu, told in assignments(infra.live.get(node_env_ref(infra.namespace))).items():
        yield infra.owner, dpu, told.tenant_node


def tenant_of(infra: InfraCluster, tenant: TenantCluster) -> Tenant:
    """How one resource and its DPUs are."""
    found = troubles(infra)
    return Tenant(infra.owner, found, _chains(infra, tenant, found), frozenset(map(name_of, tenant.nodes)))


def chains(infra: InfraCluster, tenant: TenantCluster) -> tuple[Chain, ...]:
    """The chain of each DPU of one resource, by the DPU's name."""
    return tenant_of(infra, tenant).dpus


def _chains(infra: InfraCluster, tenant: TenantCluster, found: tuple[Trouble, ...]) -> tuple[Chain, ...]:
    members = pool_state.members(infra.pool.object, infra.nodes)
    current = assignments(infra.live.get(node_env_ref(infra.namespace)))
    mapping = map_nodes(members, tenant=tenant, env_overrides=infra.env_overrides, current=current)
    said = {text_at(c, "type"): c for c in reversed(list_at(infra.config, "status", "conditions"))}
    view = _View(
        infra,
        tenant,
        mapping,
        said,
        {kind: reason_of(condition) for kind, condition in said.items()},
        HostConfig.from_spec(infra.spec.get("hostConfig") or {}).config_hash(),
        pods={text_at(pod, "spec", "nodeName"): pod for pod in infra.pods},
        waits={wait.dpu: wait for wait in _waits(infra, tenant, mapping)},
        hosts={name_of(node): node for node in tenant.nodes},
        troubles=found,
        without_function=without_function.without_function(tenant, infra.now),
        releases=releases(infra),
    )
    return tuple(_chain(view, node) for node in members)


def _waits(infra: InfraCluster, tenant: TenantCluster, mapping: NodeMapping) -> tuple[Wait, ...]:
    """What the DPUs wait for that do not serve yet."""
    daemon_set = infra.live.get(daemon_set_ref(infra.namespace))
    if serving.notes_of(daemon_set) is None:  # while DPUs are changed, those that are ready are judged, too
        infra = replace(infra, pods=tuple(pod for pod in infra.pods if not _is_settled(pod)))
    return waiting.waits(infra, tenant, daemon_set=daemon_set, mapped=mapping.tenant_nodes, topology=_topology(infra))


def _is_settled(pod: Obj) -> bool:
    """Whether a pod is ready, stays, and has never ended: of most there is nothing more to find out."""
    ended = any(dig(container, "restartCount") for container in list_at(pod, "status", "containerStatuses"))
    return not ended and is_ready(pod) and not text_at(pod, "metadata", "deletionTimestamp")


def _topology(infra: InfraCluster) -> Topology | None:
    """As the operator found it."""
    said = text_at(infra.config, "status", "topology")
    return next((topology for topology in Topology if topology.value == said), None)


@dataclass(frozen=True, slots=True)
class _View:
    infra: InfraCluster
    tenant: TenantCluster
    mapping: NodeMapping
    said: Mapping[str, Obj]
    """The conditions of the resource by their types, as the operator has written them."""
    reasons: Mapping[str, Reason]
    """Theirs. They are the same for each DPU, and to find one among all there are takes its time."""
    config_hash: str
    pods: Mapping[str, Obj]
    waits: Mapping[str, Wait]
    hosts: Mapping[str, Obj]
    troubles: tuple[Trouble, ...]
    releases: Mapping[str, str]
    without_function: Mapping[str, Sequence[Obj]]
    """Host → its pods that wait for a network."""


def _chain(view: _View, node: Obj) -> Chain:
    name = name_of(node)
    entry = view.mapping.entries.get(name)
    host = entry.tenant_node if entry else ""
    links = (
        _node(node, view.infra.now),
        _mapped(view, name, host),
        _configuration(view, node),
        _agent(view, node),
        _ovnkube(view, name),
        _lease(view, host),
        _host(view, host),
        *_drain(view, node, host),
        *_host_pods(view, name, host),
    )
    moving = {link.name for link in links if link.moves}
    if moving:
        links = tuple(replace(link, moves=True) if moving & _AFTER.get(link.reason, set()) else link for link in links)
    return Chain(view.infra.owner, name, host, view.releases.get(name, ""), links, view.troubles)


_AFTER = {
    Reason.NOT_REPORTED: {"node", "configuration"},
    "LeaseEnded": {"node", "ovnkube"},
    "HostNotReady": {"node", "ovnkube"},
}
"""What is so while one of these links is broken, and passes with it: a DPU that reboots takes its host's network along."""


def _node(node: Obj, now: dt.datetime) -> ChainLink:
    name = name_of(node)
    if is_ready(node):
        return ChainLink("node", ChainState.OK, f"Node {name} is Ready.")
    ready = condition(node, "Ready")
    since = moment(text_at(ready, "lastTransitionTime"))
    look = f"See whether the DPU runs, and `kubectl describe node {quoted(name)}`."
    return ChainLink(
        "node",
        ChainState.BROKEN,
        f"Node {name} is not Ready: {pool_state.phrase(text_at(ready, 'message'))}.",
        Reason.DPU_AWAY,
        look,
        moves=since is not None and now - since < waiting.PATIENCE,
    )


def _mapped(view: _View, name: str, host: str) -> ChainLink:
    if problem := view.mapping.problems.get(name):
        return ChainLink("mapping", ChainState.BROKEN, problem.what, problem.reason, problem.hint)
    if not host:
        remedy = f"Run `kubectl annotate node {quoted(name)} dpu.openshift.io/tenant-node=<tenant node>`."
        return ChainLink("mapping", ChainState.BROKEN, f"{name} has no tenant node.", Reason.NOT_MAPPED, remedy)
    sure = not view.mapping.unknown
    what = f"{name} sits in the tenant's node {host}" + ("." if sure else ", if that exists.")
    return ChainLink("mapping", ChainState.OK if sure else ChainState.UNKNOWN, what)


_OF_OTHERS = (Reason.UPDATING, Reason.POOL_PAUSED, Reason.NODE_DEGRADED, Reason.MACHINES_LEFT_OUT)
"""Why the pool's configuration is not applied, where a machine may be done with it all the same."""


def _configuration(view: _View, node: Obj) -> ChainLink:
    """Whether the DPU runs the pool's configuration, and the operator's part of it is what it should be."""
    pool, name, kind = view.infra.pool.object, name_of(node), "configuration"
    applied = view.said.get("MachineConfigApplied", {})
    if trouble := pool_state.trouble(node):
        return ChainLink(kind, ChainState.BROKEN, trouble, Reason.NODE_DEGRADED, pool_state.SEE_DAEMON)
    done = pool is not None and pool_state.runs(node, pool_state.target(pool))
    reason = view.reasons.get("MachineConfigApplied", Reason.NOT_OBSERVED_YET)
    if text_at(applied, "status") == "False" and not (done and reason in _OF_OTHERS):
        root = next((trouble for trouble in view.troubles if not trouble.of_single_dpus), None)
        if reason is Reason.WAITING_FOR_TENANT and root:
            return ChainLink(kind, ChainState.BROKEN, root.message, root.reason, moves=root.moves)
        return ChainLink(
            kind, ChainState.BROKEN, applied["message"], applied["reason"], moves=reason.course is Course.PASSES
        )
    if not applied:
        return ChainLink(kind, ChainState.UNKNOWN, "The operator has not said yet whether it is applied.")
    return ChainLink(kind, ChainState.OK, f"{name} runs its pool's configuration.")


def _agent(view: _View, node: Obj) -> ChainLink:
    reason, words = host_state(node, view.config_hash)
    name = name_of(node)
    if reason is Reason.READY:
        return ChainLink("agent", ChainState.OK, f"The agent on {name} says that the DPU is as configured.", reason)
    what, remedy = f"{name}: {words}.", HOST_REMEDIES[reason]
    if reason.course is Course.PASSES:
        return ChainLink("agent", ChainState.BROKEN, f"{what} {remedy}", reason, moves=True)
    return ChainLink("agent", ChainState.BROKEN, what, reason, remedy)


def _ovnkube(view: _View, name: str) -> ChainLink:
    pod = view.pods.get(name)
    if view.infra.pods_visibility is not Visibility.PRESENT:
        return ChainLink("ovnkube", ChainState.UNKNOWN, "The pods may not be read.")
    if pod is None:
        said = view.said.get("OvnKubeReady", {})
        moves = view.reasons.get("OvnKubeReady", Reason.NOT_OBSERVED_YET).course is Course.PASSES
        look = "" if moves else f"See `kubectl describe ds -n {quoted(view.infra.namespace)} ovnkube-node`."
        what = f"{name} has no pod of ovnkube-node. {text_at(said, 'message')}".strip()
        return ChainLink("ovnkube", ChainState.BROKEN, what, "NoPod", look, moves=moves)
    if wait := view.waits.get(name):
        what = f"On {name} {wait.what}."
        late = any(known_reason(each.reason).course is Course.SLOW and not each.moves for each in view.troubles)
        return ChainLink(
            "ovnkube", ChainState.BROKEN, what, wait.reason, f"{wait.remedy}.", moves=not (wait.blocks or late)
        )
    if not is_ready(pod):
        remedy = f"See `kubectl describe pod -n {quoted(view.infra.namespace)} {quoted(name_of(pod))}`."
        return ChainLink(
            "ovnkube", ChainState.BROKEN, f"Pod {name_of(pod)} is not ready.", Reason.OVN_KUBE_NOT_READY, remedy
        )
    return ChainLink("ovnkube", ChainState.OK, f"Pod {name_of(pod)} is ready.")


def _lease(view: _View, host: str) -> ChainLink:
    lease = view.tenant.leases.get(host)
    if lease is None:
        none = "This host has no Lease, which is normal before release 4.22."
        seen = view.tenant.link.state is LinkState.UP
        return ChainLink("lease", ChainState.UNKNOWN, none if seen else "The Leases of the tenant can't be read.")
    if serving.lease_sentence(lease, host, view.infra.now):
        what = f"The Lease ovn-dpu-{host} in the tenant is not renewed, so that the host takes no pods."
        return ChainLink("lease", ChainState.BROKEN, what, "LeaseEnded", "See the log of ovnkube on the DPU.")
    return ChainLink("lease", ChainState.OK, f"The Lease ovn-dpu-{host} is renewed.")


def _host(view: _View, host: str) -> ChainLink:
    node = view.hosts.get(host)
    if view.tenant.link.state is not LinkState.UP or node is None:
        why = view.tenant.link.message or (f"the tenant has no node {host}." if host else "no host is known.")
        return ChainLink("host", ChainState.UNKNOWN, f"How the host is in the tenant can't be seen from here: {why}")
    if serving.is_not_ready(node):
        look = f"Run `kubectl describe node {quoted(host)}` in the tenant, and see the host's kubelet."
        return ChainLink("host", ChainState.BROKEN, f"Node {host} is not Ready in the tenant.", "HostNotReady", look)
    cordoned = bool(dig(node, "spec", "unschedulable"))
    what = f"Node {host} is Ready in the tenant{', and cordoned' if cordoned else ''}."
    return ChainLink("host", ChainState.OK, what, "Cordoned" if cordoned else "")


_RETURN = "See that the DPUs of cordoned hosts are back and uncordoned."


def _drain(view: _View, node: Obj, host: str) -> tuple[ChainLink, ...]:
    """Whether the DPU is being drained, and how far that is; nothing where hosts are not drained for their DPUs."""
    proceeds, name = view.said.get(host_drain_proceeds.TYPE), name_of(node)
    if not proceeds:
        return ()
    reason, message = text_at(proceeds, "reason"), text_at(proceeds, "message")
    held, named = held_for(view.hosts.get(host) or {}, view.infra.owner) == name, name in message.split()
    if held and not named:  # the condition tells of one DPU, and that is another
        what = f"The host {host} is cordoned until its DPU {name} serves it again."
        return (ChainLink("drain", ChainState.BROKEN, what, Reason.HOST_DRAINED, _RETURN, moves=True),)
    if held or dig(node, "spec", "unschedulable"):
        if text_at(proceeds, "status") != "True":
            return (ChainLink("drain", ChainState.BROKEN, message, reason),)
        if reason != Reason.NO_DRAIN:
            look = "" if reason == Reason.HOST_DRAINING else _RETURN
            return (
                ChainLink(
                    "drain", ChainState.BROKEN, message, reason if named else Reason.OTHER_HOSTS_AWAY, look, moves=True
                ),
            )
    return (ChainLink("drain", ChainState.OK, f"Nobody drains {name}."),)


def _host_pods(view: _View, name: str, host: str) -> tuple[ChainLink, ...]:
    """Whether pods on the host have a network; nothing where that can't be seen."""
    if waiting := view.without_function.get(host):
        what, way_out = without_function.sentence(host, waiting), without_function.remedy(host)
        return (ChainLink("pods", ChainState.BROKEN, what, Reason.NO_VIRTUAL_FUNCTION, way_out),)
    said = view.said.get(host_pods_connected.TYPE)
    if not said:
        return ()
    reason, message = view.reasons[host_pods_connected.TYPE], text_at(said, "message")
    if text_at(said, "status") != "False" or not (number := host_pods_connected.pods_said(message, host)):
        return (ChainLink("pods", ChainState.OK, f"No pod on {host} has lost its network with a reboot of {name}."),)
    if f"its DPU {name} " in message:  # the condition has all that is known of one host
        return (ChainLink("pods", ChainState.BROKEN, message, reason, moves=reason.course is Course.PASSES),)
    what = f"{number} on {host} lost their network when {name} rebooted, and get one when they are recreated."
    command = (
        f"Run `kubectl get pods --all-namespaces --field-selector "
        f"spec.nodeName={quoted(host)},spec.hostNetwork=false` "
        "in the tenant, and recreate those that started before the reboot."
    )
    return (ChainLink("pods", ChainState.BROKEN, what, reason, command),)


def in_words(reason: str) -> str:
    """A reason as people would say it: `WaitingForHost` is "waiting for host"."""
    parts = re.findall(r"[A-Z]+(?![a-z])|[A-Z][a-z]+", str(reason).replace("OvnKube", "Ovnkube").replace("Dpu", "DPU"))
    return " ".join(part if part.isupper() else part.lower() for part in parts)
