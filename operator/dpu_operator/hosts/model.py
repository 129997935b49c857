"""The data that `dpu-operator hosts` observes in a tenant, and the obstacles that it reports."""

from collections.abc import Iterable, Mapping
from dataclasses import dataclass

from dpu_operator.model.clusters import TenantCluster
from dpu_operator.model.kinds import Kind, Obj
from dpu_operator.model.objects import Ref
from dpu_operator.model.planned import Problem
from dpu_operator.model.reasons import Reason


@dataclass(frozen=True, slots=True, kw_only=True)
class HostSide:
    """The tenant, plus the objects that are needed only to prepare hosts."""

    tenant: TenantCluster
    infrastructure: Obj | None
    """OpenShift's Infrastructure `cluster`, which shows whether the tenant has a single node."""
    pools: tuple[Obj, ...]
    """Every MachineConfigPool."""
    cards: tuple[Obj, ...]
    """Every SriovNetworkNodeState: the network cards of a node, by the node's name."""
    policies: tuple[Obj, ...]
    """Every SriovNetworkNodePolicy."""
    webhooks: tuple[Obj, ...]
    """Every MutatingWebhookConfiguration."""
    live: Mapping[Ref, Obj]
    """The current state of the objects that hosts need."""
    unserved: frozenset[Kind]
    """The kinds among these that the tenant's API server does not serve."""
    labelled_namespaces: tuple[str, ...] = ()
    """The namespaces whose label requests virtual functions for their pods."""
    os_configs: tuple[Obj, ...] = ()
    """Every MachineOSConfig. A pool that has one runs a layered OS image."""
    os_builds: tuple[Obj, ...] = ()
    """Every MachineOSBuild."""
    kubelet_configs: tuple[Obj, ...] | None = ()
    """None if they may not be listed."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Readiness:
    """The additional facts that the checks before a hand-over need."""

    operator_running: bool | None = None
    """None if the operator's Lease may not be read."""
    access_error: str = ""
    """Why the permissions of the DPUs' kubeconfig could not be read."""
    webhook_denial: str | None = None
    """The identity webhook's objection to a host's address annotation; empty if it has none, None if not tried."""
    network_state: Obj | None = None
    """The host's NodeNetworkState, if the tenant has the NMState operator."""
    network_state_forbidden: bool = False
    tenant: TenantCluster | None = None
    """The tenant, including its additional networks and multicast namespaces."""


@dataclass(frozen=True, slots=True)
class Inventory:
    """The tenant's workloads and the other collections that only the checks need, reduced to the relevant fields."""

    objects: Mapping[Kind, Mapping[str, Obj]]
    """By `namespace/name`."""
    unread: Mapping[Kind, str]
    """The error and its remedy for each kind that could not be listed."""

    def all(self, kind: Kind) -> Iterable[Obj]:
        return self.objects.get(kind, {}).values()

    def get(self, kind: Kind, namespace: str, name: str) -> Obj:
        """Return an object, or an empty dict if there is none."""
        return self.objects.get(kind, {}).get(f"{namespace}/{name}", {})


def host_problem(what: str, hint: str, host: str = "") -> Problem:
    """Return why a host cannot be prepared or moved, and the remedy. Without `host`, it affects the whole tenant."""
    return Problem(Reason.HOST_CHECK_FAILED, what, hint, host)
