"""Maps each DPU to the tenant node of its host.

The annotation on the DPU's Node has priority, then ConfigMap env-overrides, then a match by MAC address. A DPU can
forge the first and the last. So a DPU with certificates is bound to its first host, and only env-overrides moves it.
"""

from collections import defaultdict
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field
from functools import cached_property

from dpu_operator.model.clusters import Evaluated, Seen, TenantCluster, Visibility
from dpu_operator.model.fields import list_at, map_at, name_of, text_at
from dpu_operator.model.kinds import Obj
from dpu_operator.model.objects import NODE_NAME, TENANT_NODE_ANNOTATION
from dpu_operator.model.planned import Problem
from dpu_operator.model.prose import listed
from dpu_operator.model.reasons import Reason
from dpu_operator.model.shell import quoted
from dpu_operator.plan.nodes import mac_addresses
from dpu_operator.plan.nodes.bindings import UNBOUND, Bindings
from dpu_operator.plan.nodes.host_label import HandOver, dpu_host_label
from dpu_operator.plan.nodes.mac_addresses import MacMatch
from dpu_operator.plan.nodes.overrides import (
    ENV_OVERRIDES,
    TENANT_NODE_VARIABLE,
    Misplaced,
    override_variables,
    unreadable,
)

ANNOTATION = "annotation"
MAC_ADDRESS = "mac-address"

LABEL_LIMIT = 317
"""Characters of the key, and of each value, of the label that selects DPU hosts: the longest key in Kubernetes."""
LABEL_VALUE_LIMIT = 50
"""Values that the tenant may accept for that label. Real tenants have at most one."""


@dataclass(frozen=True, slots=True)
class MappedNode:
    """The tenant node of one DPU. `source` is `annotation`, `env-overrides` or `mac-address` (which sets `mac`)."""

    tenant_node: str
    source: str
    mac: str = ""


@dataclass(frozen=True, slots=True)
class Assignment:
    """The tenant node that a DPU's pod should serve. `by_mac` means that it was found by MAC address.

    While a container that was started for another tenant node still runs, `before` is that node and `container` is the
    container's ID. Timestamps would not work, because the DPU has its own clock.
    """

    tenant_node: str
    by_mac: bool = False
    before: str = ""
    container: str = ""


@dataclass(frozen=True)
class NodeMapping:
    """The mapping of a pool. All dictionaries are keyed by the name of the DPU's Node.

    `entries` has the mapped DPUs, and `problems` explains the others. `unknown` is a message while the tenant's nodes
    cannot be read; the entries are then unchecked. `remarks` are warnings about mapped DPUs, and `changing` has those
    whose pod still serves another node. `assignments` is what to write to ovnkube-node-env. `rejected` is the tenant
    node that was named or found for each DPU that cannot serve it. `current` and `bindings` are what
    ovnkube-node-env had when the mapping was made.
    """

    entries: Mapping[str, MappedNode] = field(default_factory=dict)
    problems: Mapping[str, Problem] = field(default_factory=dict)
    unknown: str = ""
    remarks: Mapping[str, str] = field(default_factory=dict)
    changing: Mapping[str, Problem] = field(default_factory=dict)
    assignments: Mapping[str, Assignment] = field(default_factory=dict)
    rejected: Mapping[str, str] = field(default_factory=dict)
    current: Mapping[str, Assignment] = field(default_factory=dict)
    bindings: Bindings = UNBOUND

    @cached_property
    def tenant_nodes(self) -> dict[str, str]:
        """The tenant node of each DPU that has one."""
        return {dpu: entry.tenant_node for dpu, entry in self.entries.items()}

    @cached_property
    def dpus(self) -> dict[str, str]:
        """The DPU of each tenant node, except one whose pod still serves another node."""
        return {host: dpu for dpu, host in self.tenant_nodes.items() if dpu not in self.changing}

    @cached_property
    def claimed(self) -> frozenset[str]:
        """The tenant nodes that DPUs are mapped to, including those that they cannot serve."""
        return frozenset((*self.tenant_nodes.values(), *self.rejected.values()))

    @cached_property
    def remark(self) -> str:
        """The text for the condition: the warnings, then the DPUs that were mapped by MAC address."""
        doubts = list(self.remarks.values())
        more = [f"{len(doubts) - 2} more have a similar warning in their Events."] if len(doubts) > 2 else []
        found = [f"{dpu} in {e.tenant_node}" for dpu, e in self.entries.items() if e.source == MAC_ADDRESS]
        by_mac = [f"Found by the MAC addresses of their hosts' functions: {listed(found)}."] if found else []
        return " ".join(doubts[:2] + more + by_mac)


def map_nodes(
    dpus: Evaluated[Obj],
    *,
    tenant: TenantCluster,
    env_overrides: Seen,
    current: Mapping[str, Assignment] | None = None,
    containers: Mapping[str, str] | None = None,
    bindings: Bindings = UNBOUND,
    by_operator: bool = False,
) -> NodeMapping:
    """Map these DPUs. Call `plan.pool_mapping.map_pool` instead, which supplies all inputs.

    `current` is the previous mapping. If two DPUs claim one tenant node, the one that already has it keeps it.
    `containers` has the ID of the running ovnkube container on each DPU, or is None if the pods have not been listed.
    `by_operator` is whether the resource has `spec.hosts`, which changes a remedy.
    """
    current = current or {}
    dpus = tuple(sorted(dpus, key=name_of))
    findings = mac_addresses.find(dpus, tenant)
    claims = _claims(dpus, env_overrides, findings, current, _BindingCheck(bindings, current, env_overrides))
    problems = {dpu: claim for dpu, claim in claims.items() if isinstance(claim, Problem)}
    named = {dpu: claim for dpu, claim in claims.items() if isinstance(claim, MappedNode)}

    # While the tenant's nodes are unknown, claims are not compared with them: an outage must take no DPU's host away.
    unknown = _unknown(tenant.nodes_visibility) or _unusable_label(dpu_host_label(tenant))
    if not unknown:
        problems.update(_wrong_nodes(named, tenant, by_operator=by_operator))

    # Duplicates come last, so that a claim that is rejected anyway does not compete with a valid one.
    valid = {dpu: claim for dpu, claim in named.items() if dpu not in problems}
    problems |= _duplicate_claims(valid, current)

    problems = {dpu: _with_proposal(dpu, problems[dpu], named, findings) for dpu in sorted(problems)}
    entries = {dpu: claim for dpu, claim in valid.items() if dpu not in problems}
    assignments = {dpu: _assign(dpu, claim, current.get(dpu), containers) for dpu, claim in entries.items()}
    return NodeMapping(
        entries,
        problems,
        unknown,
        remarks=_remarks(dpus, entries, findings, env_overrides),
        changing={dpu: _changing(dpu, now) for dpu, now in assignments.items() if now.before},
        assignments=assignments,
        rejected={dpu: claim.tenant_node for dpu, claim in named.items() if dpu in problems},
        current=current,
        bindings=bindings,
    )


class _BindingCheck:
    def __init__(self, bindings: Bindings, current: Mapping[str, Assignment], env_overrides: Seen) -> None:
        self._bindings = bindings
        self._current = current
        self._overrides = env_overrides.object
        self._dpus = {host: dpu for dpu, host in bindings.hosts.items()}

    def violation(self, dpu: str, claim: MappedNode | Problem | None) -> Problem | None:
        """Return a problem if the DPU or the claimed host is bound otherwise, unless env-overrides has the claim."""
        if not isinstance(claim, MappedNode):
            return None
        host = claim.tenant_node
        if self._bindings.problem:
            # No claim can be checked, but a served host must keep its drains and taints.
            is_served = dpu in self._current and self._current[dpu].tenant_node == host
            return None if is_served else self._bindings.problem
        own = self._bindings.hosts.get(dpu)
        are_both_unbound = own is None and host not in self._dpus
        if own == host or are_both_unbound:
            return None
        if override_variables(self._overrides, dpu).get(TENANT_NODE_VARIABLE) == host:
            return None
        obstacle = f"it is bound to {own}" if own else f"that host is bound to {self._dpus[host]}"
        return Problem(
            Reason.TENANT_NODE_BOUND,
            f"{_describe_claim(dpu, claim)} {host}, but {obstacle}, and a DPU can make such a claim itself.",
            f"If it is right, set {TENANT_NODE_VARIABLE}={host} under the key {dpu} of ConfigMap {ENV_OVERRIDES}.",
        )


def _claims(
    dpus: Evaluated[Obj],
    env_overrides: Seen,
    findings: Mapping[str, MacMatch],
    current: Mapping[str, Assignment],
    bindings: _BindingCheck,
) -> dict[str, MappedNode | Problem]:
    """Return the tenant node that each DPU claims, or why it has none. The tenant's nodes are not checked yet."""
    explicit = {name_of(dpu): _explicit_claim(dpu, env_overrides) for dpu in dpus}
    # Checked first, or a forged annotation would displace a DPU that was found by its MAC address.
    explicit = {dpu: bindings.violation(dpu, claim) or claim for dpu, claim in explicit.items()}
    taken = {claim.tenant_node: (dpu, claim.source) for dpu, claim in explicit.items() if isinstance(claim, MappedNode)}
    found = {
        dpu: claim or _claim_by_mac(dpu, findings.get(dpu), current.get(dpu), taken) for dpu, claim in explicit.items()
    }
    misplaced = Misplaced(env_overrides.object)
    return {
        dpu: bindings.violation(dpu, claim) or _with_cause(dpu, claim, env_overrides, misplaced)
        for dpu, claim in found.items()
    }


def _with_cause(
    dpu: str, claim: MappedNode | Problem, env_overrides: Seen, misplaced: Misplaced
) -> MappedNode | Problem:
    """If a DPU is unmapped because of a mistake in env-overrides, report that mistake as the cause."""
    if isinstance(claim, MappedNode) or claim.reason != Reason.NOT_MAPPED:
        return claim
    wrong = unreadable(env_overrides.object, dpu) or misplaced.of(dpu)
    if wrong is None:
        return claim
    return Problem(claim.reason, f"{dpu} has no tenant node, and ConfigMap {ENV_OVERRIDES} {wrong[0]}.", f"{wrong[1]}.")


def _explicit_claim(dpu: Obj, env_overrides: Seen) -> MappedNode | Problem | None:
    """Return the mapping from the annotation or from env-overrides, or None if neither has one."""
    name = name_of(dpu)
    source = ANNOTATION
    wanted = text_at(dpu, "metadata", "annotations", TENANT_NODE_ANNOTATION).strip()
    if not wanted:
        source = ENV_OVERRIDES
        wanted = override_variables(env_overrides.object, name).get(TENANT_NODE_VARIABLE, "")
    if not wanted:
        return None
    if not NODE_NAME.fullmatch(wanted):
        return Problem(
            Reason.TENANT_NODE_UNKNOWN,
            f"The tenant node that {source} gives for {name} is not a valid node name ({wanted[:60]!r}).",
            "Write the name as `kubectl get nodes` in the tenant shows it.",
        )
    return MappedNode(wanted, source)


def _claim_by_mac(
    dpu: str, finding: MacMatch | None, before: Assignment | None, taken: Mapping[str, tuple[str, str]]
) -> MappedNode | Problem:
    """Map a DPU that has no explicit mapping by its MAC addresses.

    An earlier match is kept until another one replaces it. The tenant may stop reporting its hosts' addresses, and
    missing data must not disconnect a host.
    """
    annotate = f"Annotate the Node with {TENANT_NODE_ANNOTATION}=<name of the host's node>"
    remedy = f"{annotate}, or set {TENANT_NODE_VARIABLE} under the key {dpu} of ConfigMap {ENV_OVERRIDES}."
    if finding is not None and finding.tenant_node:
        claim = MappedNode(finding.tenant_node, MAC_ADDRESS, finding.mac)
    elif before is not None and before.by_mac:
        claim = MappedNode(before.tenant_node, MAC_ADDRESS)
    elif finding is not None and finding.problem:
        return finding.problem
    elif finding is not None:
        return Problem(
            Reason.NOT_MAPPED,
            f"{dpu} has no tenant node, and no node of the tenant is known to have the MAC addresses of its host's "
            "functions.",
            remedy,
        )
    else:
        return Problem(Reason.NOT_MAPPED, f"{dpu} has no tenant node.", remedy)
    if not NODE_NAME.fullmatch(claim.tenant_node):  # it becomes a variable of the DPU's pods
        what = f"The tenant node that was found for {dpu} has an invalid name ({claim.tenant_node[:60]!r})."
        return Problem(Reason.TENANT_NODE_UNKNOWN, what, remedy)
    if claim.tenant_node in taken:
        other, source = taken[claim.tenant_node]
        return Problem(
            Reason.TENANT_NODE_SHARED,
            f"{_describe_claim(dpu, claim)} the tenant's node {claim.tenant_node}, which is already mapped to {other} "
            f"by {source}.",
            f"Correct the mapping of {other}, or annotate {dpu} with {TENANT_NODE_ANNOTATION}=<another one>.",
        )
    return claim


def _describe_claim(dpu: str, claim: MappedNode) -> str:
    """Return the start of a message, such as "By annotation, dpu-1 is mapped to"."""
    source = f"its MAC address {claim.mac}".strip() if claim.source == MAC_ADDRESS else claim.source
    return f"By {source}, {dpu} is mapped to"


def _unknown(visibility: Visibility) -> str:
    match visibility:
        case Visibility.PRESENT | Visibility.ABSENT:
            return ""
        case Visibility.FORBIDDEN:
            return (
                "The tenant's API server does not allow the operator to list its nodes. "
                "Apply the output of `dpu-operator tenant-rbac` to the tenant, or grant the kubeconfig's account list "
                "and watch on nodes."
            )
        case _:
            return "The tenant's nodes have not been read yet. Wait for the tenant's API server to respond."


def _unusable_label(host_label: Obj) -> str:
    """Return a message if the label exceeds a limit. It is compared, and quoted in a message, once for each DPU."""
    values = list_at(host_label, "values")
    texts = (text_at(host_label, "key"), *values)
    if len(values) <= LABEL_VALUE_LIMIT and all(isinstance(text, str) and len(text) <= LABEL_LIMIT for text in texts):
        return ""
    return (
        "The node affinity of the tenant's DaemonSet ovnkube-node-dpu-host or ovnkube-node does not identify the DPU "
        f"hosts: its label must have at most {LABEL_VALUE_LIMIT} values, and key and values must be strings of at most "
        f"{LABEL_LIMIT} characters. Correct the tenant's ConfigMap openshift-network-operator/hardware-offload-config."
    )


def _wrong_nodes(
    claims: Mapping[str, MappedNode], tenant: TenantCluster, *, by_operator: bool
) -> Iterator[tuple[str, Problem]]:
    nodes = {name_of(node): node for node in tenant.nodes}
    host_label = dpu_host_label(tenant)
    hand_over = HandOver(tenant, by_operator=by_operator)
    for dpu, claim in claims.items():
        if problem := _wrong_node(dpu, claim, nodes, host_label, hand_over):
            yield dpu, problem


def _wrong_node(
    dpu: str, claim: MappedNode, nodes: Mapping[str, Obj], host_label: Obj, hand_over: HandOver
) -> Problem | None:
    wanted = claim.tenant_node
    where = _describe_claim(dpu, claim)
    node = nodes.get(wanted)
    if node is None:
        return Problem(
            Reason.TENANT_NODE_UNKNOWN,
            f"{where} {wanted}, but the tenant has no such node.",
            "Correct the name, or let the host join the tenant.",
        )
    key = text_at(host_label, "key")
    allowed = list_at(host_label, "values") if text_at(host_label, "operator") == "In" else []
    labels = map_at(node, "metadata", "labels")
    if key not in labels and hand_over.is_last(node):
        return Problem(
            Reason.TENANT_NODE_NEEDED,
            f"{where} the tenant's node {wanted}, but the tenant's own pods, such as DNS and routers, can run on no "
            "other node.",
            "Add a worker without a DPU, preferably two, before you hand it over.",
        )
    if key not in labels:
        return Problem(
            Reason.TENANT_NODE_NOT_LABELLED,
            f"{where} the tenant's node {wanted}, which is not labelled {key}, so the tenant runs a full "
            f"ovnkube-node there.",
            hand_over.remedy(node),
        )
    if allowed and labels[key] not in allowed:
        return Problem(
            Reason.TENANT_NODE_LABEL_VALUE,
            f"{where} the tenant's node {wanted}, which has label {key} with a value that the tenant's "
            f"ovnkube-node-dpu-host does not select.",
            f"Use one of: {', '.join(map(str, allowed))}.",
        )
    if not allowed and labels[key] != "":
        # CNO selects the hosts by `key=` (empty value) from 4.20 on, while the DaemonSet's affinity says Exists: such a
        # node loses its ovnkube-node and gets none in its place.
        return Problem(
            Reason.TENANT_NODE_LABEL_VALUE,
            f"{where} the tenant's node {wanted}, which has label {key} with a value, but its network operator selects "
            "an empty value.",
            f"Label it again: `kubectl label --overwrite node {quoted(wanted)} {quoted(key)}=`.",
        )
    return None


def _duplicate_claims(claims: Mapping[str, MappedNode], current: Mapping[str, Assignment]) -> dict[str, Problem]:
    """Return a problem for each DPU that claims the same tenant node as another, except the current holder."""
    claimants: defaultdict[str, list[str]] = defaultdict(list)
    for name, claim in claims.items():
        claimants[claim.tenant_node].append(name)
    problems: dict[str, Problem] = {}
    for tenant_node, names in claimants.items():
        if len(names) == 1:
            continue
        holders = [name for name in names if name in current and current[name].tenant_node == tenant_node]
        keeper = holders[0] if len(holders) == 1 else ""
        remedy = f"Correct all but one of them{f' ({keeper} keeps it meanwhile)' if keeper else ''}."
        for name in (name for name in names if name != keeper):
            shown = names[:5] if name in names[:5] else [*names[:4], name]
            message = f"More than one DPU is mapped to the tenant's node {tenant_node}: {', '.join(shown)}."
            problems[name] = Problem(Reason.TENANT_NODE_SHARED, message, remedy)
    return problems


def _with_proposal(
    dpu: str, problem: Problem, named: Mapping[str, MappedNode], findings: Mapping[str, MacMatch]
) -> Problem:
    """Add a hint to the problem if the DPU's MAC address points to another tenant node."""
    finding = findings.get(dpu)
    claim = named.get(dpu)
    if finding is None or not finding.tenant_node or (claim and claim.tenant_node == finding.tenant_node):
        return problem
    return Problem(
        problem.reason, problem.what, f"{problem.hint} By its MAC address {finding.mac} it is in {finding.tenant_node}."
    )


def _remarks(
    dpus: Evaluated[Obj], entries: Mapping[str, MappedNode], findings: Mapping[str, MacMatch], env_overrides: Seen
) -> dict[str, str]:
    """Return warnings about mapped DPUs whose sources disagree."""
    remarks: dict[str, str] = {}
    for dpu in (name_of(dpu) for dpu in dpus if name_of(dpu) in entries):
        entry = entries[dpu]
        finding = findings.get(dpu)
        other = override_variables(env_overrides.object, dpu).get(TENANT_NODE_VARIABLE, "")
        if entry.source != MAC_ADDRESS and finding and finding.certain and finding.tenant_node != entry.tenant_node:
            remarks[dpu] = (
                f"{_describe_claim(dpu, entry)} {entry.tenant_node}, and by its MAC address {finding.mac} to "
                f"{finding.tenant_node}. Correct the {entry.source} if the MAC address is right."
            )
        elif entry.source == ANNOTATION and other and other != entry.tenant_node:
            remarks[dpu] = (
                f"{_describe_claim(dpu, entry)} {entry.tenant_node}, and by {ENV_OVERRIDES} to another node. "
                f"Remove {TENANT_NODE_VARIABLE} there: the annotation has priority."
            )
        elif entry.source == MAC_ADDRESS and not entry.mac and finding and finding.problem:
            remarks[dpu] = finding.problem.message
    return remarks


def _assign(dpu: str, entry: MappedNode, old: Assignment | None, containers: Mapping[str, str] | None) -> Assignment:
    """Return a DPU's tenant node. The previous one is recorded too, until the container that serves it has exited."""
    now = Assignment(entry.tenant_node, entry.source == MAC_ADDRESS)
    if old is None:
        return now
    running = old.container if containers is None else containers.get(dpu, "")
    served = old.before if old.before and old.container == running else old.tenant_node
    if not running or served == now.tenant_node:
        return now
    return Assignment(now.tenant_node, now.by_mac, served, running)


def _changing(dpu: str, assignment: Assignment) -> Problem:
    return Problem(
        Reason.TENANT_NODE_CHANGED,
        f"{dpu} is now mapped to the tenant's node {assignment.tenant_node}, but its ovnkube-node still serves "
        f"{assignment.before}.",
        "It restarts for the new node within about a minute.",
    )
