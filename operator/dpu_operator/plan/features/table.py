"""The table of network features: how each is detected, and its verdict in each release.

`make reference` writes it into docs/features.md. In the sources, OVNK is ovn-kubernetes, whose Go files
are under go-controller/pkg, and CNO is OpenShift's cluster-network-operator.
"""

import enum
from collections.abc import Callable
from dataclasses import dataclass

from dpu_operator.model.objects import POD_FUNCTIONS, RESOURCE_ANNOTATION
from dpu_operator.plan.features import usage
from dpu_operator.plan.nodes.host_label import BGP_LABEL
from dpu_operator.plan.tenant.topology import Minor


class Verdict(enum.StrEnum):
    """What a feature means for hosts with DPUs."""

    WORKS = "works"
    NOT_OFFLOADED = "works without offload"
    LIMITED = "has a limit"
    BREAKS = "breaks hosts"


@dataclass(frozen=True, slots=True)
class Support:
    """A feature's verdict from the release `since` on. `text` has the effect, and what to do about it."""

    since: Minor
    verdict: Verdict
    text: str
    source: str
    fails_at_start: bool = False
    """Whether a running ovnkube keeps working, but a restarted one does not."""


@dataclass(frozen=True, slots=True)
class Feature:
    """One feature. `name` is its line in `check`, and `support` is ordered by release.

    `detect` is None for a feature that is only documented.
    """

    name: str
    title: str
    detected_by: str
    detect: Callable[[usage.Facts], str | None] | None
    support: tuple[Support, ...]

    def at(self, minor: Minor) -> Support | None:
        """Return the verdict for a release, or None if the release is older than any that was examined."""
        return next((each for each in reversed(self.support) if each.since <= minor), None)


PRIMARY_NETWORKS_SINCE = (4, 23)
"""The first release that can request more than one management function for a host."""
_NO_PRIMARY = "Delete the network, or take the hosts back."
_FRR = "Run FRR on the DPUs, with their peers."
_SCRIPT = "CNO bindata/network/ovn-kubernetes/common/008-script-lib.yaml"

# fmt: off
FEATURES = (
    Feature("primary UDN", "Primary user-defined network",
        "a NetworkAttachmentDefinition of OVN-Kubernetes with `role: primary`", usage.primary_networks, (
        Support((4, 20), Verdict.BREAKS,
            f"ovnkube can't set it up on a host or a DPU, and fails at its next start on each. {_NO_PRIMARY}",
            "OVNK v1.1.0 node/secondary_node_network_controller.go", fails_at_start=True),
        Support((4, 21), Verdict.BREAKS,
            "Each such network needs another management function on every host, and hosts have only one. ovnkube "
            f"fails at its next start on each host and DPU. {_NO_PRIMARY}",
            "OVNK controllermanager/node_controller_manager.go, networkmanager/network_controller.go",
            fails_at_start=True),
        Support(PRIMARY_NETWORKS_SINCE, Verdict.WORKS,
            "Each such network takes a management function on every host: prepare the hosts with the option "
            "--primary-networks of `dpu-operator hosts prepare`.",
            "CNO commit f42c41c8a"),
    )),
    Feature("UDN count", "Too many primary networks",
        "more such networks than a host has management functions beside its first", usage.too_many_primary_networks, (
        Support(PRIMARY_NETWORKS_SINCE, Verdict.BREAKS,
            "ovnkube fails at its next start on each host and DPU. Delete a network, or take the hosts back and raise "
            "`--primary-networks`.",
            "OVNK controllermanager/node_controller_manager.go", fails_at_start=True),
    )),
    Feature("UDN pods", "Primary network without a resource",
        f"its NetworkAttachmentDefinition lacks the annotation `{RESOURCE_ANNOTATION}`",
        usage.primary_networks_without_resource, (
        Support(PRIMARY_NETWORKS_SINCE, Verdict.LIMITED,
            "Its pods can't start on hosts. To run them on hosts only, annotate the network with "
            f"{RESOURCE_ANNOTATION}=openshift.io/podvf.",
            "OVNK cni/cniserver.go"),
    )),
    Feature("UDN uplink", "Network with an Uplink",
        "its NetworkAttachmentDefinition names an `uplink`", usage.networks_with_uplink, (
        Support(PRIMARY_NETWORKS_SINCE, Verdict.LIMITED,
            "It needs another bridge on each DPU, and the agent maintains only one. Create that bridge with the "
            "host's representor yourself, at each boot of the DPU.",
            "OVNK docs/features/user-defined-networks/uplinks.md"),
    )),
    Feature("secondary", "Secondary layer 2 or layer 3 network",
        "a NetworkAttachmentDefinition with that topology and no primary role", usage.secondary_networks, (
        Support((4, 20), Verdict.LIMITED,
            "A pod on a host needs another virtual function for each such network, from a separate SR-IOV resource "
            "that only your own policies can provide. Without one, run such pods on other workers.",
            "OVNK node/user_defined_node_network_controller.go"),
    )),
    Feature("attachment", "Secondary network without its own resource",
        f"a layer 2, layer 3 or localnet attachment whose `{RESOURCE_ANNOTATION}` is missing or `{POD_FUNCTIONS}`",
        usage.secondary_networks_without_own_resource, (
        Support((4, 20), Verdict.LIMITED,
            "Its pods can't start on hosts, however many functions they request. Without a resource it gets no "
            f"function, and with {POD_FUNCTIONS} it gets that of the pod's default network. Name a separate resource "
            f"in its annotation {RESOURCE_ANNOTATION}, or remove the annotation and run its pods on other workers.",
            "Multus pkg/k8sclient/k8sclient.go; OVNK cni/cni_dpu.go"),
    )),
    Feature("localnet", "Localnet network",
        "a NetworkAttachmentDefinition with `topology: localnet`", usage.localnet, (
        Support((4, 20), Verdict.LIMITED,
            "The tenant's bridge mappings do not reach the DPUs, so pods on hosts have no connectivity on it. Run "
            "those pods on other workers, or add the mapping to Open vSwitch on each DPU and give the network a "
            "separate SR-IOV resource.",
            "OVNK docs/features/multiple-networks/multi-homing.md"),
    )),
    Feature("IPsec", "IPsec between nodes", "`ipsecConfig` with the mode `Full`, or without a mode", usage.ipsec, (
        Support((4, 10), Verdict.BREAKS,
            "Neither hosts nor DPUs run IPsec, so pods on hosts can't reach pods on other nodes. Set "
            "ipsecConfig.mode of the tenant's Network.operator.openshift.io to Disabled or External.",
            "CNO bindata/network/ovn-kubernetes/common/ipsec-host.yaml"),
    )),
    Feature("EgressIP", "EgressIP", f"a node with the label `{usage.EGRESS_LABEL}`", usage.egress_nodes, (
        Support((4, 20), Verdict.LIMITED,
            "A host fails the egress health check, so it gets no egress address. Use workers without a "
            "DPU as egress nodes.",
            _SCRIPT),
        Support((4, 22), Verdict.NOT_OFFLOADED, "Its traffic takes the kernel's path.", "CNO commit 35ff34816"),
    )),
    Feature("egress node", "EgressIP on hosts only",
        "every node with that label is a host", usage.only_hosts_for_egress, (
        Support((4, 20), Verdict.BREAKS,
            f"No node would get an egress address. Label a worker without a DPU {usage.EGRESS_LABEL}.", _SCRIPT),
        Support((4, 22), Verdict.WORKS, "A host can be an egress node.", "CNO commit 35ff34816"),
    )),
    Feature("gateway", "Local gateway mode", "`gatewayConfig.routingViaHost`", usage.local_gateway, (
        Support((4, 20), Verdict.NOT_OFFLOADED,
            "Traffic that enters or leaves the cluster crosses the host's kernel.", "OVNK node/gateway_localnet.go"),
    )),
    Feature("traffic policy", "Service with `internalTrafficPolicy: Local`",
        "not detected, because the operator's account may not list Services", None, (
        Support((4, 20), Verdict.LIMITED,
            "A host gets no routing rule for it, so the policy does not apply to clients on its host network. Run "
            "clients that depend on it on other workers.",
            "OVNK node/managementport/port_linux.go"),
    )),
    Feature("multicast", "Multicast",
        "a namespace with the annotation `k8s.ovn.org/multicast-enabled`", usage.multicast, (
        Support((4, 20), Verdict.LIMITED,
            "It is enabled on the DPUs, but the tenant's network operator treats it as unsupported on hosts. Run "
            "pods that depend on it on other workers.",
            _SCRIPT),
        Support((4, 22), Verdict.WORKS, "It is enabled on hosts and DPUs.", "CNO commit 35ff34816"),
    )),
    Feature("migration", "Live migration of virtual machines",
        f"a node with the label `{usage.KUBEVIRT_LABEL}`", usage.virtual_machines, (
        Support((4, 20), Verdict.LIMITED,
            "It is not supported with SR-IOV, which every pod on a host uses. Run machines that must migrate on "
            "other workers.",
            "OVNK docs/features/live-migration.md"),
    )),
    Feature("BGP", "BGP route advertisement", "`routeAdvertisements: Enabled`", usage.route_advertisements, (
        Support((4, 20), Verdict.LIMITED,
            f"The DPUs must advertise their hosts' routes, and the tenant sets no next hop for them. {_FRR}",
            "OVNK v1.3.0 clustermanager/routeadvertisements/controller.go"),
        Support((4, 23), Verdict.LIMITED,
            f"The DPUs must advertise their hosts' routes, and each host needs the label {BGP_LABEL}. {_FRR}",
            "OVNK commit a0c9fa1f8, contrib/kind-dpu-sim-lib.sh"),
    )),
    Feature("no overlay", "Routing without an overlay", "`transport=no-overlay` in `ovnkube.conf`", usage.no_overlay, (
        Support((4, 20), Verdict.LIMITED,
            f"Pods on a host reach other nodes only by the routes that its DPU exchanges by BGP. {_FRR}",
            "OVNK contrib/kind-dpu-sim-no-overlay.sh"),
    )),
    Feature("DPU IPv6", "IPv6 address on a DPU",
        "a DPU's first internal address is IPv6, and it has no other tunnel address", usage.ipv6_dpus, (
        Support((4, 10), Verdict.BREAKS,
            "The DPU's tunnels would end on that address, which the tenant's IPv4 nodes can't reach. Set NODE_IP to "
            "an IPv4 address of the DPU in ConfigMap env-overrides.",
            "OVNK node/default_node_network_controller.go"),
    )),
)
# fmt: on
