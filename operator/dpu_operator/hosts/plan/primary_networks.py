"""Prepares a tenant's hosts for primary user-defined networks.

ovnkube on a host takes one more management function for each such network in the tenant, whether or not the network
has pods there (ovn-kubernetes, pkg/controllermanager/node_controller_manager.go). The tenant's network operator
requests the same number of these functions on every host.
"""

from collections.abc import Iterator

from dpu_operator.hosts.model import HostSide, host_problem
from dpu_operator.hosts.plan.cards import Port
from dpu_operator.hosts.plan.host_state import hosts_using_dpus
from dpu_operator.hosts.plan.names import DEFAULT_NETWORK_REF, OFFLOAD_REF
from dpu_operator.hosts.plan.tenant_objects import COUNT_KEY, management_functions
from dpu_operator.model.fields import labels_of, name_of
from dpu_operator.model.planned import Problem
from dpu_operator.model.prose import listed
from dpu_operator.plan.features.table import PRIMARY_NETWORKS_SINCE
from dpu_operator.plan.nodes.host_label import hosts_command
from dpu_operator.plan.tenant.topology import detect

_SMART_NIC = "network.operator.openshift.io/smart-nic"
"""The count applies to nodes with this label too (CNO bindata/network/ovn-kubernetes/self-hosted/ovnkube-node.yaml)."""


def is_supported(side: HostSide) -> bool:
    return (detect(side.tenant).minor or (0, 0)) >= PRIMARY_NETWORKS_SINCE


def obstacles(side: HostSide, functions: int) -> Iterator[Problem]:
    """Yield the reasons why the hosts can't be changed to this number of management functions."""
    current = management_functions(side.live.get(OFFLOAD_REF))
    if functions == current:
        return
    if functions > 1 and not is_supported(side):
        yield host_problem(
            "Before release 4.23 or 5.0, the tenant gives a host only one management function, so hosts can't have "
            "primary user-defined networks.",
            "Upgrade the tenant, or omit --primary-networks.",
        )
    elif functions > 1 and DEFAULT_NETWORK_REF not in side.live:
        yield host_problem(
            f"The tenant has no {DEFAULT_NETWORK_REF}, which the pods of primary networks need.",
            "The tenant's ovnkube-control-plane creates it when it starts. Check its pods.",
        )
    elif served := hosts_using_dpus(side.tenant):
        yield host_problem(
            f"The hosts are prepared for {current - 1} primary networks. Another number reassigns virtual functions "
            f"that are in use on {listed(list(served), 10)}.",
            f"Run {hosts_command('take-back --all')} first, and hand the hosts over again afterwards.",
        )
    elif others := [name_of(node) for node in side.tenant.nodes if _SMART_NIC in labels_of(node)]:
        yield host_problem(
            f"ovnkube on {listed(others, 10)} would also request {functions} management functions, because of the "
            f"label {_SMART_NIC}.",
            f"Give each of those nodes {functions} management functions in its SR-IOV policy. Then set {COUNT_KEY} to "
            f"{functions} in {OFFLOAD_REF}.",
        )


def card_obstacle(host: str, port: Port, functions: int) -> Problem | None:
    """Return an obstacle if the management functions leave too few for a pod, which needs two on a primary network."""
    if functions == 1 or port.functions >= functions + 2:
        return None
    return host_problem(
        f"Port {port.name} of {host} has {port.functions} virtual functions. The host itself needs {functions}, and "
        "each pod of a primary network two.",
        "Raise NUM_OF_VFS in the card's firmware and power-cycle the host, or lower --primary-networks.",
        host,
    )
