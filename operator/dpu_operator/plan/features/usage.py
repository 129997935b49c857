"""Detects the network features that a tenant uses.

Each function returns the evidence for a message, an empty string if the feature is not in use, or None if the objects
that would show it could not be read.
"""

import re
from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from functools import cached_property

from dpu_operator.model.clusters import Evaluated, OvnNetwork, TenantCluster, TenantKey, Visibility
from dpu_operator.model.fields import dig, labels_of, list_at, map_at, name_of, text_at
from dpu_operator.model.kinds import Obj
from dpu_operator.model.objects import POD_FUNCTIONS
from dpu_operator.model.prose import counted, listed
from dpu_operator.plan.nodes.host_label import BGP_LABEL, dpu_host_label
from dpu_operator.plan.nodes.mac_addresses import ENCAP_ANNOTATION
from dpu_operator.plan.nodes.overrides import override_variables
from dpu_operator.plan.tenant.topology import settings_of

EGRESS_LABEL = "k8s.ovn.org/egress-assignable"
KUBEVIRT_LABEL = "kubevirt.io/schedulable"
_MANAGEMENT_VARIABLE = "OVNKUBE_NODE_MGMT_PORT_DP_RESOURCE_NAME"


@dataclass(frozen=True)
class Facts:
    """What features are detected from. `mapped` has the tenant node of each DPU, even if it is not handed over yet."""

    tenant: TenantCluster
    dpus: Evaluated[Obj]
    mapped: Mapping[str, str]
    env_overrides: Obj | None
    management_functions: int | None = None
    """The number that hosts are prepared for, if the caller may read the tenant's configuration for hosts."""

    @cached_property
    def handed_over(self) -> dict[str, Obj]:
        """The tenant's nodes that have left their network to a DPU, by name."""
        key = text_at(dpu_host_label(self.tenant), "key")
        return {name_of(node): node for node in self.tenant.nodes if key in labels_of(node)}

    @property
    def options(self) -> Obj:
        return map_at(self.tenant.object(TenantKey.OPERATOR_NETWORK), "spec", "defaultNetwork", "ovnKubernetesConfig")


def _names(names: Iterable[str]) -> str:
    found = sorted(names)
    return listed(found) if found else ""


def _networks(networks: tuple[OvnNetwork, ...] | None, *topologies: str, primary: bool) -> str | None:
    if networks is None:
        return None
    return _names(each.name for each in networks if each.primary is primary and each.topology in topologies)


def primary_networks(facts: Facts) -> str | None:
    return _networks(facts.tenant.networks, "layer2", "layer3", primary=True)


def too_many_primary_networks(facts: Facts) -> str | None:
    if facts.tenant.networks is None:
        return None
    functions = facts.management_functions or _requested_functions(facts.tenant)
    networks = {each.network or each.name for each in facts.tenant.networks if each.primary}
    if functions is None or len(networks) < functions:
        return ""
    return f"{counted(len(networks), 'network')} in {primary_networks(facts)}; room for {functions - 1}"


def _requested_functions(tenant: TenantCluster) -> int | None:
    """Return how many management functions the hosts' ovnkube requests, or None if the tenant has no host yet."""
    daemon_set = tenant.object(TenantKey.DPU_HOST_DAEMON_SET)
    for container in list_at(daemon_set, "spec", "template", "spec", "containers"):
        variables = {text_at(each, "name"): text_at(each, "value") for each in list_at(container, "env")}
        count = text_at(container, "resources", "limits", variables.get(_MANAGEMENT_VARIABLE, ""))
        if re.fullmatch(r"[1-9][0-9]{0,5}", count):
            return int(count)
    return None if daemon_set is None else 1


def primary_networks_without_resource(facts: Facts) -> str | None:
    networks = facts.tenant.networks
    return None if networks is None else _names(each.name for each in networks if each.primary and not each.resource)


def networks_with_uplink(facts: Facts) -> str | None:
    networks = facts.tenant.networks
    return None if networks is None else _names(each.name for each in networks if each.has_uplink)


def secondary_networks(facts: Facts) -> str | None:
    return _networks(facts.tenant.networks, "layer2", "layer3", primary=False)


def secondary_networks_without_own_resource(facts: Facts) -> str | None:
    if facts.tenant.networks is None:
        return None
    secondary = (each for each in facts.tenant.networks if not each.primary)
    return _names(each.name for each in secondary if each.resource in ("", POD_FUNCTIONS))


def localnet(facts: Facts) -> str | None:
    return _networks(facts.tenant.networks, "localnet", primary=False)


def multicast(facts: Facts) -> str | None:
    namespaces = facts.tenant.multicast_namespaces
    return None if namespaces is None else _names(namespaces)


def ipsec(facts: Facts) -> str:
    """An empty ipsecConfig also enables it (cluster-network-operator pkg/network, GetIPsecMode)."""
    config = facts.options.get("ipsecConfig")
    return "mode Full" if isinstance(config, dict) and config.get("mode") in (None, "", "Full") else ""


def local_gateway(facts: Facts) -> str:
    return "routingViaHost" if dig(facts.options, "gatewayConfig", "routingViaHost") is True else ""


def route_advertisements(facts: Facts) -> str:
    if facts.options.get("routeAdvertisements") != "Enabled":
        return ""
    unlabelled = _names(name for name, node in facts.handed_over.items() if BGP_LABEL not in labels_of(node))
    return f"the label {BGP_LABEL} is missing on {unlabelled}" if unlabelled else "routeAdvertisements"


def no_overlay(facts: Facts) -> str:
    return "transport no-overlay" if settings_of(facts.tenant).get(("default", "transport")) == "no-overlay" else ""


def _labelled(facts: Facts, label: str) -> list[str] | None:
    if facts.tenant.nodes_visibility is not Visibility.PRESENT:
        return None
    return [name_of(node) for node in facts.tenant.nodes if label in labels_of(node)]


def egress_nodes(facts: Facts) -> str | None:
    nodes = _labelled(facts, EGRESS_LABEL)
    return None if nodes is None else _names(nodes)


def only_hosts_for_egress(facts: Facts) -> str | None:
    nodes = _labelled(facts, EGRESS_LABEL)
    if nodes is None:
        return None
    return _names(nodes) if {*facts.handed_over, *facts.mapped.values()}.issuperset(nodes) else ""


def virtual_machines(facts: Facts) -> str | None:
    nodes = _labelled(facts, KUBEVIRT_LABEL)
    return None if nodes is None else "KubeVirt is installed" if nodes else ""


def ipv6_dpus(facts: Facts) -> str:
    return _names(name_of(dpu) for dpu in facts.dpus if _has_ipv6_tunnels(facts, dpu))


def _has_ipv6_tunnels(facts: Facts, dpu: Obj) -> bool:
    """Follow `encap_ip` in ovnkube.sh. An address from Open vSwitch shows only once ovnkube has published it."""
    internal = (each for each in list_at(dpu, "status", "addresses") if text_at(each, "type") == "InternalIP")
    if ":" not in text_at(next(internal, None), "address"):
        return False
    host = facts.handed_over.get(facts.mapped.get(name_of(dpu), ""))
    published = text_at(host, "metadata", "annotations", ENCAP_ANNOTATION)
    return "." not in published and "NODE_IP" not in override_variables(facts.env_overrides, name_of(dpu))
