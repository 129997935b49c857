"""Assembles the objects that a tenant needs for its hosts, in the order in which they are applied."""

from collections.abc import Collection, Iterator
from dataclasses import dataclass

from dpu_operator.hosts.model import HostSide
from dpu_operator.hosts.plan import primary_networks, refusals, sriov_policies, tenant_objects, virtual_functions
from dpu_operator.hosts.plan.cards import Port, address_is_elsewhere, find_port, other_mellanox
from dpu_operator.hosts.plan.discovery import Host, find_hosts
from dpu_operator.hosts.plan.host_state import hosts_using_dpus, network_label
from dpu_operator.hosts.plan.names import DEFAULT_NETWORK_REF, OFFLOAD_REF, SRIOV_CONFIG_REF
from dpu_operator.hosts.plan.ownership import without_claim
from dpu_operator.model.clusters import InfraCluster, TenantKey
from dpu_operator.model.fields import name_of
from dpu_operator.model.kinds import NODE, SRIOV_POLICY, Obj
from dpu_operator.model.objects import HOST_LABEL
from dpu_operator.model.planned import Problem
from dpu_operator.model.prose import listed
from dpu_operator.plan.nodes.host_label import ordinary_workers
from dpu_operator.plan.tenant.topology import detect


@dataclass(frozen=True, slots=True)
class HostsPlan:
    """The objects to apply in the tenant, the hosts that they are for, and any obstacles and notes."""

    objects: tuple[Obj, ...] = ()
    hosts: tuple[Host, ...] = ()
    """The mapped nodes that are eligible as hosts."""
    ports: tuple[tuple[str, Port], ...] = ()
    """The BlueField port of each host, if it is known."""
    obstacles: tuple[Problem, ...] = ()
    notes: tuple[str, ...] = ()
    """Informational messages that do not block any host."""

    def objects_for(self, hosts: Collection[str]) -> Iterator[Obj]:
        """Yield the objects without those that only other hosts need."""
        groups = {sriov_policies.group(port) for name, port in self.ports if name in hosts}
        for each in self.objects:
            if each["kind"] == NODE.kind and name_of(each) not in hosts:
                continue
            if each["kind"] != SRIOV_POLICY.kind or each["spec"]["nodeSelector"][HOST_LABEL] in groups:
                yield each


def plan(infra: InfraCluster, side: HostSide, *, ip_forwarding: bool = False, networks: int | None = None) -> HostsPlan:
    """Plan the objects for the hosts of one OVNKubeConfig.

    Args:
        infra: the infra cluster, with the DPUs.
        side: the tenant.
        ip_forwarding: whether to enable IP forwarding on every node of the tenant.
        networks: the number of primary user-defined networks to prepare for, or None to keep the tenant's.

    """
    functions = tenant_objects.management_functions(side.live.get(OFFLOAD_REF)) if networks is None else networks + 1
    if refused := (*refusals.tenant_obstacles(side), *primary_networks.obstacles(side, functions)):
        return HostsPlan(obstacles=refused)
    mapped, unmapped = find_hosts(infra, side.tenant)
    barred = {host.name: why for host in mapped if (why := refusals.host_obstacle(host, side))}
    hosts = tuple(host for host in mapped if host.name not in barred)
    obstacles = (*unmapped, *barred.values())
    free = ordinary_workers(side.tenant, [host.name for host in hosts])
    if hosts and (nowhere := refusals.no_spare_node_obstacle(free)):
        return HostsPlan(obstacles=(nowhere, *obstacles))
    if not hosts:
        return HostsPlan(obstacles=obstacles)
    cards = _Cards(side, hosts, functions)
    forwarding = "" if ip_forwarding else _forwarding_note(side, hosts, cards.ports)
    left = sriov_policies.leftovers(side.policies, side.tenant.nodes, [host.name for host in mapped])
    objects = (*_shared_objects(side, functions, ip_forwarding=ip_forwarding), *cards.objects())
    return HostsPlan(
        objects=tuple(without_claim(each, side.live) for each in objects),
        hosts=hosts,
        ports=tuple(cards.ports.items()),
        obstacles=(*obstacles, *cards.obstacles),
        notes=tuple(
            filter(None, (refusals.spare_nodes_note(free, side), *remarks(side), forwarding, *cards.notes, *left))
        ),
    )


def _shared_objects(side: HostSide, functions: int, *, ip_forwarding: bool) -> Iterator[Obj]:
    yield tenant_objects.pool()
    yield tenant_objects.no_open_vswitch()
    yield tenant_objects.sriov_config(
        side.live.get(SRIOV_CONFIG_REF), keep_firmware_plugin=bool(other_mellanox(side.cards))
    )
    yield tenant_objects.offload(side.live.get(OFFLOAD_REF), functions)
    if ip_forwarding:
        yield tenant_objects.ip_forwarding()
    yield tenant_objects.attachment()
    if functions > 1 and primary_networks.is_supported(side) and DEFAULT_NETWORK_REF in side.live:
        yield tenant_objects.default_network()
    if virtual_functions.has_policies(detect(side.tenant).minor):
        yield virtual_functions.hosts_config_map(hosts_using_dpus(side.tenant))
        yield from virtual_functions.policies(network_label(side.tenant))


def remarks(side: HostSide) -> Iterator[str]:
    """Yield what an administrator should know about the settings that all hosts share."""
    if port := other_mellanox(side.cards):
        yield (
            f"The SR-IOV network operator keeps its plugin mellanox, which {port} may need. In policies for the "
            "hosts, keep the number of virtual functions equal to that in the cards' firmware."
        )
    if side.labelled_namespaces and not virtual_functions.has_policies(detect(side.tenant).minor):
        namespaces = listed(list(side.labelled_namespaces))
        yield (
            f"The label {virtual_functions.NAMESPACE_LABEL} of {namespaces} has no effect "
            "before release 4.23 or 5.0. Use `dpu-operator hosts workload` until then, and run "
            "`dpu-operator hosts prepare` after the upgrade."
        )
    if tenant_objects.blocks_device_plugin(side.live.get(SRIOV_CONFIG_REF)):
        yield (
            f"The feature gate {tenant_objects.DEVICE_PLUGIN_GATE} is turned off for all SR-IOV nodes, which restarts "
            "their device plugins. With it, no host would get its virtual functions after a reboot."
        )


def _forwarding_note(side: HostSide, hosts: tuple[Host, ...], ports: dict[str, Port]) -> str:
    """Return a note if hosts have to forward NodePort traffic themselves. Usually the DPU intercepts it."""
    gateway = tenant_objects.gateway_config(side.tenant.object(TenantKey.OPERATOR_NETWORK))
    elsewhere = [
        each.name for each in hosts if each.name in ports and address_is_elsewhere(each.node, ports[each.name])
    ]
    if gateway.get("ipForwarding") == "Global" or not (gateway.get("routingViaHost") or elsewhere):
        return ""
    cause = (
        "The tenant uses local gateway mode"
        if gateway.get("routingViaHost")
        else f"The address of {listed(elsewhere)} is not on the DPU's port"
    )
    return (
        f"{cause}, so a host's NodePorts work only if it forwards packets. `dpu-operator hosts prepare "
        "--ip-forwarding` enables that for every node, and restarts ovnkube on each."
    )


class _Cards:
    """The hosts' ports, and the policies that divide their virtual functions."""

    def __init__(self, side: HostSide, hosts: tuple[Host, ...], functions: int) -> None:
        self.functions = functions
        self._policies = side.policies
        self.management = tenant_objects.management_resource(side.live.get(OFFLOAD_REF))
        self.ports: dict[str, Port] = {}
        self.ours: dict[str, Port] = {}
        self.obstacles: list[Problem] = []
        self.notes: list[str] = []
        states = {name_of(state): state for state in side.cards}
        for host in hosts:
            port = find_port(host.node, host.dpu, states.get(host.name))
            if isinstance(port, Problem):
                self.obstacles.append(port)
                continue
            if too_small := primary_networks.card_obstacle(host.name, port, functions):
                self.obstacles.append(too_small)
                continue
            self.ports[host.name] = port
            others = sriov_policies.existing_policies(host.node, port, side.policies, self.management)
            if isinstance(others, Problem):
                self.obstacles.append(others)
            elif others:
                self.notes.append(
                    f"Your SR-IOV policies {', '.join(others)} already assign the virtual functions of {port.name} "
                    f"on {host.name}, and are left unchanged."
                )
            else:
                self.ours[host.name] = port

    def objects(self) -> Iterator[Obj]:
        """Yield the labels before the policies, because a policy that selects no node is rejected."""
        for name, port in self.ours.items():
            yield sriov_policies.labelled_node(name, port)
        for port in sorted(set(self.ours.values()), key=lambda port: (port.name, port.functions)):
            for_host, for_pods = sriov_policies.build_policies(port, self.management, self.functions)
            # The webhook rejects ranges that overlap, so the one that shrinks goes first.
            grows = sriov_policies.management_count(self._policies, name_of(for_host)) < self.functions
            yield from (for_pods, for_host) if grows else (for_host, for_pods)
