"""What a tenant has for its hosts, as its administrator sees it."""

from collections.abc import Mapping
from dataclasses import dataclass

from dpu_operator.kinds import Kind, Obj
from dpu_operator.model.clusters import TenantCluster
from dpu_operator.model.objects import Ref


@dataclass(frozen=True, slots=True, kw_only=True)
class HostSide:
    """The tenant, and what of it only the preparation of hosts needs."""

    tenant: TenantCluster
    infrastructure: Obj | None
    """OpenShift's Infrastructure `cluster`, which knows whether the tenant has a single node."""
    pools: tuple[Obj, ...]
    """Every MachineConfigPool."""
    cards: tuple[Obj, ...]
    """Every SriovNetworkNodeState: the network cards of a node, by the node's name."""
    policies: tuple[Obj, ...]
    """Every SriovNetworkNodePolicy."""
    webhooks: tuple[Obj, ...]
    """Every MutatingWebhookConfiguration."""
    live: Mapping[Ref, Obj]
    """What is there of the objects that hosts need."""
    unserved: frozenset[Kind]
    """The types among these that the tenant's API server does not know."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Readiness:
    """What only the checks before a hand-over need."""

    operator_running: bool | None = None
    """None if the operator's Lease may not be read."""
    access_error: str = ""
    """Why the permissions of the DPUs' kubeconfig could not be read."""
    webhook_denial: str | None = None
    """The identity webhook's objection to a host's address annotation; empty if it has none, None if not tried."""
    network_state: Obj | None = None
    """The host's NodeNetworkState, if the tenant has the NMState operator."""
    network_policies: tuple[Obj, ...] = ()
    """Every NodeNetworkConfigurationPolicy."""
