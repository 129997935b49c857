"""Whether the tenant has network node identity on, and how ovnkube on a DPU then proves which node it serves.

With node identity (on by default from OCP 4.14) the tenant's webhook takes annotations of a node, and of its pods, only
from user `system:ovn-node:<node>`, not even from a cluster administrator. ovnkube gets a client certificate of that name
from a *bootstrap kubeconfig* that acts as the kubelet's user `system:node:<node>`; the tenant's own approver signs it.
Switching node identity off is the tenant's administrator's decision, never ours.
"""

import enum
import re
from dataclasses import dataclass

from dpu_operator.kinds import Obj
from dpu_operator.model.clusters import TenantCluster, TenantKey, Visibility
from dpu_operator.model.fields import dig, list_at, text_at
from dpu_operator.model.planned import Problem
from dpu_operator.plan.tenant.topology import Detection, Minor, Topology, minor_of
from dpu_operator.reasons import Reason

FIRST_RELEASE: Minor = (4, 14)
"""The first whose network operator brings node identity (its bindata/network/node-identity)."""
SWITCH = 'ConfigMap openshift-network-operator/network-node-identity with enabled: "false"'
"""How a tenant's administrator switches it off for the whole cluster."""


class Webhook(enum.Enum):
    """Whether the tenant's webhook guards annotations."""

    ON = "on"
    OFF = "off"
    UNKNOWN = "not known"


class IdentityMethod(enum.Enum):
    """What ovnkube on the DPUs is given to reach the tenant's API server."""

    KUBECONFIG = "kubeconfig"
    """The pods' kubeconfig as it is."""
    BOOTSTRAP = "bootstrap"
    """What that kubeconfig has, acting as the tenant node's kubelet, to get a certificate of the node's own."""
    UNDECIDED = "undecided"


@dataclass(frozen=True, slots=True)
class Row:
    """Releases in which the bootstrap way works, and how that is known."""

    first: Minor
    last: Minor | None
    proof: str


BOOTSTRAP = (
    # The name in the certificate comes from K8S_NODE here; K8S_NODE_DPU came in September 2024 (d272c2791).
    Row((4, 14), (4, 14), "read: the network operator of 4.14 starts ovnkube with --bootstrap-kubeconfig"),
    Row((4, 20), (4, 21), "the flags were tried on ovnkube v1.1.0 and v1.2.0"),
    # openshift-dpf, PR #135.
    Row((4, 22), None, "in use with DPF 26.4 from 4.22 on, and run on ovnkube's master of 2026-08"),
)
"""The one table of where it works. 4.15 to 4.19 can't have DPUs at all (see topology.SUPPORT)."""

HOST_ADDRESS_SINCE: Minor = (4, 21)
"""From this release on the webhook lets the host write `k8s.ovn.org/primary-dpu-host-addr` (1aa673495, in v1.2.0)."""


@dataclass(frozen=True, slots=True)
class Identity:
    """What was found, and what follows. `problem` is why DPUs can't join; what runs already goes on."""

    webhook: Webhook = Webhook.UNKNOWN
    method: IdentityMethod = IdentityMethod.UNDECIDED
    problem: Problem | None = None
    note: str = ""
    """A sentence that helps where a DPU waits for its host's address; '' where there is none."""


def find(tenant: TenantCluster, detection: Detection) -> Identity:
    """How ovnkube has to prove itself to this tenant.

    Args:
        tenant: the tenant as last seen.
        detection: its topology and release.

    """
    minor = minor_of(detection.version)
    on = _state(tenant, detection.topology, minor)
    if on is Webhook.OFF:
        return Identity(on, IdentityMethod.KUBECONFIG)
    if on is Webhook.UNKNOWN or minor is None:
        return Identity(on, IdentityMethod.UNDECIDED, _UNREAD)
    if not any(row.first <= minor and (row.last is None or minor <= row.last) for row in BOOTSTRAP):
        return Identity(on, IdentityMethod.UNDECIDED, _unsupported(detection.version))
    return Identity(
        on, IdentityMethod.BOOTSTRAP, note="" if minor >= HOST_ADDRESS_SINCE else _host_address(detection.version)
    )


def _state(tenant: TenantCluster, topology: Topology | None, minor: Minor | None) -> Webhook:
    """The webhook itself, or where it may not be read, what the network operator renders with it."""
    if topology is Topology.CENTRAL or (minor is not None and minor < FIRST_RELEASE):
        return Webhook.OFF
    webhook = tenant.seen(TenantKey.IDENTITY_WEBHOOK)
    if webhook.visibility is Visibility.PRESENT:
        return Webhook.OFF if dig(webhook.object, "webhooks") == [] else Webhook.ON
    if webhook.visibility is Visibility.ABSENT:
        return Webhook.OFF
    daemon_set = tenant.object(TenantKey.NODE_DAEMON_SET)
    if daemon_set is None:
        return Webhook.UNKNOWN
    return Webhook.ON if _sets_kubeconfig_up(daemon_set) or _switched_on(tenant) else Webhook.OFF


def _sets_kubeconfig_up(daemon_set: Obj) -> bool:
    """Whether ovnkube-node has the init container that is rendered with node identity only."""
    containers = list_at(daemon_set, "spec", "template", "spec", "initContainers")
    return any(dig(container, "name") == "kubecfg-setup" for container in containers)


_SCRIPT_SWITCH = re.compile(
    r'NETWORK_NODE_IDENTITY_ENABLE=\s*if \[\[ "true" == "true" \]\]; then[^}]{0,200}--bootstrap-kubeconfig'
)


def _switched_on(tenant: TenantCluster) -> bool:
    """Whether the tenant's own start script passes a bootstrap kubeconfig; it has the words also where it does not."""
    script = text_at(tenant.object(TenantKey.SCRIPT_LIB), "data", "ovnkube-lib.sh")
    return _SCRIPT_SWITCH.search(script) is not None


_UNREAD = Problem(
    Reason.TENANT_NOT_READ,
    "Whether the tenant has node identity on has not been read yet.",
    "Wait for the tenant's API server to answer.",
)


def _unsupported(version: str) -> Problem:
    return Problem(
        Reason.UNSUPPORTED_NODE_IDENTITY,
        f"The tenant has node identity on, and a DPU of release {version} can't get a certificate of its node's name.",
        f"Upgrade the tenant to 4.20 or later, or let its administrator switch node identity off ({SWITCH}), "
        "which is a loss of security for the whole tenant.",
    )


def _host_address(version: str) -> str:
    major, minor = HOST_ADDRESS_SINCE
    return (
        f"With node identity the webhook of release {version} may refuse the host's annotation "
        f"k8s.ovn.org/primary-dpu-host-addr: see the log of ovnkube-node-dpu-host for it, and upgrade the tenant to "
        f"{major}.{minor} or later then."
    )
