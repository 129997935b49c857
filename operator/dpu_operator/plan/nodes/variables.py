"""Builds ConfigMap `ovnkube-node-env`, which has each DPU's variables under its node name.

It is mounted at /env. It is not part of the pod template's hashes, because a change for one DPU would then restart all
pods. Instead, the start scripts watch their own DPU's variables and exit when these change. The kubelet refreshes the
volume within about a minute.

The comments in it are the operator's state, which no script reads: whether the tenant node was found by MAC address,
and which node the running container was started for. `bindings` adds the host that each DPU is bound to.

A DPU without a tenant node has a variable only if its host runs its own ovnkube. That is `HOST_WITH_OWN_NETWORK`, the
signal for `scripts/take-back.sh` to remove what ovnkube left in Open vSwitch.
"""

import ipaddress
import re
import shlex
from collections import defaultdict
from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass, field
from functools import cached_property

from dpu_operator.model.clusters import InfraCluster
from dpu_operator.model.fields import list_at, map_at, name_of, text_at
from dpu_operator.model.kinds import CONFIG_MAP, Obj
from dpu_operator.model.objects import NODE_ENV, NODE_NAME, Ref
from dpu_operator.model.planned import Problem
from dpu_operator.model.reasons import Reason
from dpu_operator.plan.node_index import indexed
from dpu_operator.plan.nodes import host_gateway, unread
from dpu_operator.plan.nodes.bindings import with_bindings
from dpu_operator.plan.nodes.mac_addresses import ENCAP_ANNOTATION, HOST_ADDRESS_ANNOTATION, annotated
from dpu_operator.plan.nodes.mapping import MAC_ADDRESS, Assignment, NodeMapping
from dpu_operator.plan.nodes.overrides import ENV_OVERRIDES, TENANT_NODE_VARIABLE, override_variables
from dpu_operator.plan.objects import meta, stamp
from dpu_operator.plan.tenant import ovnkube_conf
from dpu_operator.plan.tenant.topology import Topology
from dpu_shared.errors import UserError

CHASSIS_ID_ANNOTATION = "k8s.ovn.org/node-chassis-id"
OWN_NETWORK_VARIABLE = "HOST_WITH_OWN_NETWORK"

# Usually a UUID, but Open vSwitch accepts any system-id. A tenant node writes it, and it becomes a program's argument.
_CHASSIS_ID = re.compile(r"[A-Za-z0-9][A-Za-z0-9._-]{0,127}")
_OWN_NETWORK = re.compile(rf"^{OWN_NETWORK_VARIABLE}=(\S+)$", re.MULTILINE)
_HOST_GATEWAY = re.compile(r"^HOST_NEXTHOP=(?P<hop>[0-9.]{7,15})\nHOST_SUBNET=(?P<subnet>[0-9./]{9,18})$", re.MULTILINE)
_BY_MAC = f"# {TENANT_NODE_VARIABLE} by {MAC_ADDRESS}"
_BEFORE = re.compile(r"# (\S+) until (\S+) ends")
_CONTAINER_ID = re.compile(r"[A-Za-z0-9:/._-]{1,200}")
_OVNKUBE = ("ovnkube-controller", "ovnkube-node")


def _unicast(value: str) -> bool:
    # The parser caches its input, so keep arbitrarily long user input away from it.
    return len(value) <= len("255.255.255.255") and host_gateway.machine_address(value) is not None


def _ipv4_network(value: str) -> bool:
    try:
        network = ipaddress.IPv4Network(value, strict=False)
    except ValueError:
        return False
    return "/" in value and network.prefixlen > 0


def _matches(pattern: str) -> Callable[[str], bool]:
    # fullmatch and [0-9]: `$` and \d would let a line feed or another script's digit through to a shell.
    return re.compile(pattern).fullmatch  # type: ignore[return-value]


PERMITTED: Mapping[str, tuple[Callable[[str], bool], str]] = {
    "OVN_KUBE_LOG_LEVEL": (_matches(r"[0-9]{1,2}"), "a number up to 99"),
    "OVN_LOG_LEVEL": (_matches(r"off|emer|err|warn|info|dbg"), "off, emer, err, warn, info or dbg"),
    "NODE_IP": (_unicast, "an IPv4 address of a machine"),
    "MGMT_IFNAME": (_matches(r"[A-Za-z0-9][A-Za-z0-9._-]{0,14}"), "the name of a network interface"),
    "GATEWAY_NEXTHOP": (_unicast, "an IPv4 address of a machine"),
    "GATEWAY_VLANID": (
        lambda value: bool(re.fullmatch(r"[0-9]{1,4}", value)) and int(value) <= 4094,
        "a VLAN number up to 4094",
    ),
    "GATEWAY_ROUTER_SUBNET": (_ipv4_network, "an IPv4 subnet such as 192.0.2.0/24"),
}
"""The variables that env-overrides may set, each with its validator and a description of valid values."""


@dataclass(frozen=True)
class TenantNetwork:
    """The tenant's network, against which a DPU's variables are validated. Unknown values are not checked.

    `gateway_mode` is `shared` or `local`, as in ovnkube.conf. `host_label` is the key of the label of DPU hosts.
    """

    topology: Topology | None = None
    gateway_mode: str = ""
    tenant_nodes: tuple[Obj, ...] = ()
    host_label: str = ""

    def chassis_id(self, tenant_node: str) -> str:
        """Return the chassis ID that the node's DPU must adopt, or '' if there is none or it is not valid."""
        if self.topology is not Topology.INTERCONNECT:
            return ""
        value = text_at(self._nodes.get(tenant_node), "metadata", "annotations", CHASSIS_ID_ANNOTATION)
        return value if _CHASSIS_ID.fullmatch(value) else ""

    def lacks_tunnel_address(self, tenant_node: str) -> bool:
        """Return whether the host has erased the address that its DPU published for tunnels.

        ovnkube 1.1 does so at each start in dpu-host mode (fixed by ovn-kubernetes d70e444e6). The DPU's ovnkube
        publishes the address only when it starts.
        """
        return text_at(self._nodes.get(tenant_node), "metadata", "annotations", ENCAP_ANNOTATION) == '[""]'

    def has_own_network(self, tenant_node: str) -> bool:
        """Return whether the node exists and is not labelled as a DPU host, so that it runs a full ovnkube."""
        node = self._nodes.get(tenant_node)
        return bool(self.host_label) and node is not None and self.host_label not in map_at(node, "metadata", "labels")

    def address_of(self, tenant_node: str) -> str:
        """Return the IPv4 address of the host's port on the DPU, or ''.

        That is the Node's, unless it is on another card (ovn-kubernetes, pkg/node/gateway_init.go, in DPU mode).
        """
        node = self._nodes.get(tenant_node, {})
        published = text_at(annotated(node, HOST_ADDRESS_ANNOTATION), "ipv4").partition("/")[0]
        return published if _unicast(published) else internal_address(node)

    def owner_of(self, address: str) -> str:
        """Return the tenant node that has this address, or ''."""
        return self._by_address.get(address, "") if address else ""

    # Indexes, because each of a thousand DPUs looks up one of a thousand nodes.

    @cached_property
    def _nodes(self) -> dict[str, Obj]:
        return {name_of(node): node for node in self.tenant_nodes}

    @cached_property
    def _by_address(self) -> dict[str, str]:
        nodes = reversed(self.tenant_nodes)
        return {text_at(a, "address"): name_of(node) for node in nodes for a in list_at(node, "status", "addresses")}


NOWHERE = TenantNetwork()


@dataclass(slots=True)
class NodeEnv:
    """The ConfigMap, the rejected overrides, and warnings about overrides that have no effect."""

    config_map: Obj
    problems: list[Problem] = field(default_factory=list)
    remarks: list[str] = field(default_factory=list)


def node_env_ref(namespace: str) -> Ref:
    return Ref(CONFIG_MAP, namespace, NODE_ENV)


def gateway_mode(conf_text: str) -> str:
    """Return the gateway mode in an ovnkube.conf, or ''."""
    try:
        return ovnkube_conf.values(ovnkube_conf.parse(conf_text)).get(("gateway", "mode"), "")
    except UserError:
        return ""


def node_env(
    infra: InfraCluster, mapping: NodeMapping, around: TenantNetwork = NOWHERE, *, binds: bool = False
) -> NodeEnv:
    """Build the ConfigMap with each DPU's variables. Overrides are validated against the tenant's network, `around`.

    With `binds`, it also records the host that each DPU is bound to.
    """
    found = NodeEnv({"apiVersion": "v1", "kind": "ConfigMap", "metadata": meta(infra, NODE_ENV)})
    chosen = {
        dpu: _permitted(dpu, mapped.tenant_node, infra.env_overrides.object, around, found)
        for dpu, mapped in sorted(mapping.entries.items())
    }
    found.problems += unread.problems(infra)
    found.remarks += unread.remarks(infra, {*mapping.entries, *mapping.problems})
    _reject_shared_address(chosen, found)
    nodes = indexed(infra.nodes)
    gateways = host_gateway.Gateways(around.tenant_nodes, set(mapping.tenant_nodes.values()))
    found.remarks[:0] = gateways.remarks  # the condition shows only the first remarks
    live = infra.live.get(node_env_ref(infra.namespace))
    data: dict[str, str] = {}
    for dpu, variables in chosen.items():
        mapped = mapping.entries[dpu]
        assignment = mapping.assignments.get(dpu) or Assignment(mapped.tenant_node, mapped.source == MAC_ADDRESS)
        gateway = gateways.of_host(
            around.address_of(mapped.tenant_node), internal_address(nodes.named(dpu)), _current_gateway(live, dpu)
        )
        if gateway:
            # Separate names, so that the administrator's settings and those in the DPU's OVS take precedence.
            variables |= {"HOST_SUBNET": str(gateway[0]), "HOST_NEXTHOP": str(gateway[1])}
        if chassis_id := around.chassis_id(mapped.tenant_node):
            variables["CHASSIS_ID"] = chassis_id
        if around.lacks_tunnel_address(mapped.tenant_node):
            variables["TUNNEL_ADDRESS_MISSING"] = "true"  # any change of it restarts ovnkube
        variables[TENANT_NODE_VARIABLE] = mapped.tenant_node
        lines = [f"{name}={shlex.quote(value)}" for name, value in sorted(variables.items())]
        data[dpu] = "".join(f"{line}\n" for line in [*lines, *_comments(assignment)])
    data |= _own_network_signals(mapping, around, live)
    if binds:
        # Later entries win. The mapping contradicts a stored binding only if env-overrides confirms it.
        bound = {**mapping.bindings.hosts, **_reserved(infra, mapping, around), **mapping.tenant_nodes}
        data = with_bindings(data, bound)
    if data:
        # Reuse the live dict if it is equal, so that each partial plan can compare it by identity, not key by key.
        there = map_at(live, "data")
        found.config_map["data"] = there if list(there.items()) == list(data.items()) else data
    found.config_map = stamp(found.config_map)
    return found


def _current_gateway(live: Obj | None, dpu: str) -> host_gateway.Gateway | None:
    found = _HOST_GATEWAY.search(text_at(live, "data", dpu))
    return host_gateway.stored_gateway(found["subnet"], found["hop"]) if found else None


def _reserved(infra: InfraCluster, mapping: NodeMapping, around: TenantNetwork) -> dict[str, str]:
    """Return the hosts that env-overrides has for DPUs that serve none, so that they are bound before a hand-over."""
    overrides = infra.env_overrides.object
    known = set(map(name_of, around.tenant_nodes))
    named = {dpu: override_variables(overrides, dpu).get(TENANT_NODE_VARIABLE, "") for dpu in mapping.problems}
    return {dpu: host for dpu, host in named.items() if host in known and NODE_NAME.fullmatch(host)}


def _own_network_signals(mapping: NodeMapping, around: TenantNetwork, live: Obj | None) -> dict[str, str]:
    """Return the keys of the unmapped DPUs whose host runs its own ovnkube.

    A signal stays when the DPU's mapping is removed, which may happen right after a take-back: the DPU may need minutes
    to see it.
    """
    signals: dict[str, str] = {}
    for dpu in sorted(mapping.problems.keys() - mapping.entries.keys()):
        current = text_at(live, "data", dpu)
        served = [each.tenant_node for each in assignments({"data": {dpu: current}}).values()]
        candidates = (*served, mapping.rejected.get(dpu, ""), *_OWN_NETWORK.findall(current))
        if node := next(filter(around.has_own_network, candidates), ""):
            signals[dpu] = f"{OWN_NETWORK_VARIABLE}={shlex.quote(node)}\n"
    return signals


def accepted_overrides(infra: InfraCluster, dpu: str, tenant_node: str, around: TenantNetwork) -> dict[str, str]:
    """Return the values from env-overrides that are valid for a DPU if it serves this tenant node."""
    return _permitted(dpu, tenant_node, infra.env_overrides.object, around, NodeEnv({}))


def _permitted(
    dpu: str, tenant_node: str, overrides: Obj | None, around: TenantNetwork, found: NodeEnv
) -> dict[str, str]:
    """Return one DPU's overrides that are valid in the tenant's network `around`. Add the rejected ones to `found`."""
    good: dict[str, str] = {}
    for name, value in override_variables(overrides, dpu).items():
        if name == TENANT_NODE_VARIABLE:
            continue
        if name not in PERMITTED:
            found.problems.append(
                Problem(
                    Reason.NODE_VARIABLE_UNKNOWN,
                    f"ConfigMap {ENV_OVERRIDES} sets {name[:40]} for {dpu}, which has no meaning on a DPU.",
                    f"Remove it, or use one of {', '.join(PERMITTED)}.",
                    node=dpu,
                )
            )
        elif name == "MGMT_IFNAME" and around.topology not in (None, Topology.CENTRAL):
            found.remarks.append(
                f"ConfigMap {ENV_OVERRIDES} sets MGMT_IFNAME for {dpu}, which applies only up to 4.13: in later "
                "releases the "
                "host chooses its management port. Remove it."
            )
        elif PERMITTED[name][0](value):
            good[name] = value
        else:
            found.problems.append(_rejected(name, dpu, f"to something that is not {PERMITTED[name][1]}"))
    for name, why in _conflicts(good, tenant_node, around).items():
        del good[name]
        found.problems.append(_rejected(name, dpu, why))
    return good


def _rejected(name: str, dpu: str, why: str) -> Problem:
    return Problem(
        Reason.NODE_VARIABLE_REFUSED,
        f"ConfigMap {ENV_OVERRIDES} sets {name} for {dpu} {why}.",
        "Correct it; until then the DPU runs without it.",
        node=dpu,
    )


def _conflicts(good: Mapping[str, str], tenant_node: str, around: TenantNetwork) -> dict[str, str]:
    """Return, by variable, why ovnkube would reject a well-formed value or misroute packets with it."""
    wrong: dict[str, str] = {}
    if owner := around.owner_of(good.get("NODE_IP", "")):
        wrong["NODE_IP"] = f"to the address of the tenant's node {owner}, while tunnels end on the DPU itself"
    if around.gateway_mode == "local" and int(good.get("GATEWAY_VLANID", "0")):
        wrong["GATEWAY_VLANID"] = "while the tenant's gateway mode is local, in which ovnkube does not support a VLAN"
    subnet = good.get("GATEWAY_ROUTER_SUBNET")
    host = around.address_of(tenant_node) if subnet else ""
    if subnet and host and ipaddress.IPv4Address(host) not in ipaddress.IPv4Network(subnet, strict=False):
        # ovnkube: "could not find subnet on DPU matching node IP".
        wrong["GATEWAY_ROUTER_SUBNET"] = f"to a subnet that does not contain the address {host} of {tenant_node}"
    elif subnet and (why := _check_nexthop(good.get("GATEWAY_NEXTHOP"), subnet)):
        wrong["GATEWAY_NEXTHOP"] = why
    return wrong


def _check_nexthop(nexthop: str | None, subnet: str) -> str:
    """Return why the next hop is not usable in the subnet, or ''."""
    if not nexthop:
        return ""
    network = ipaddress.IPv4Network(subnet, strict=False)
    address = ipaddress.IPv4Address(nexthop)
    if address not in network:
        return "to an address outside of its GATEWAY_ROUTER_SUBNET"
    ends = (network.network_address, network.broadcast_address) if network.prefixlen < 31 else ()
    return "to the network or broadcast address of its GATEWAY_ROUTER_SUBNET" if address in ends else ""


def _reject_shared_address(chosen: Mapping[str, dict[str, str]], found: NodeEnv) -> None:
    """Reject a NODE_IP that several DPUs share. Each tunnel needs its own endpoint, and the true owner is unknown."""
    owners: defaultdict[str, list[str]] = defaultdict(list)
    for dpu, variables in chosen.items():
        if "NODE_IP" in variables:
            owners[variables["NODE_IP"]].append(dpu)
    for dpus in (dpus for dpus in owners.values() if len(dpus) > 1):
        for dpu in dpus:
            del chosen[dpu]["NODE_IP"]
            found.problems.append(_rejected("NODE_IP", dpu, f"to one address for {', '.join(dpus[:5])}"))


def internal_address(node: Obj | None) -> str:
    """Return the node's first internal IPv4 address, or ''."""
    addresses = list_at(node, "status", "addresses")
    internal = (text_at(a, "address") for a in addresses if text_at(a, "type") == "InternalIP")
    return next((address for address in internal if _unicast(address)), "")


def _comments(assignment: Assignment) -> list[str]:
    by_mac = [_BY_MAC] if assignment.by_mac else []
    return by_mac + ([f"# {assignment.before} until {assignment.container} ends"] if assignment.before else [])


def assignments(config_map: Obj | None) -> dict[str, Assignment]:
    """Read each DPU's current assignment back from ConfigMap ovnkube-node-env."""
    found: dict[str, Assignment] = {}
    for dpu, text in map_at(config_map, "data").items():
        tenant_node = ""
        by_mac = False
        before = ("", "")
        for line in text.splitlines() if isinstance(text, str) else ():
            name, _, value = line.partition("=")
            if name == TENANT_NODE_VARIABLE:
                tenant_node = value.strip("'")
            elif match := _BEFORE.fullmatch(line):
                before = (match[1], match[2])
            by_mac = by_mac or line == _BY_MAC
        if tenant_node:
            found[dpu] = Assignment(tenant_node, by_mac, *before)
    return found


def current_assignments(infra: InfraCluster) -> dict[str, Assignment]:
    """Return the assignments that the resource's pods have been given."""
    return assignments(infra.live.get(node_env_ref(infra.namespace)))


def containers(pods: Iterable[Obj]) -> dict[str, str]:
    """Return the ID of the running ovnkube container on each DPU that has one."""
    found: dict[str, str] = {}
    for pod in pods:
        for status in list_at(pod, "status", "containerStatuses"):
            container = text_at(status, "containerID")
            running = map_at(status, "state", "running")
            if text_at(status, "name") in _OVNKUBE and running and _CONTAINER_ID.fullmatch(container):
                found[text_at(pod, "spec", "nodeName")] = container
    return found
