"""Detects whether the tenant uses network node identity, and decides how ovnkube on a DPU authenticates.

With node identity (the default since OCP 4.14), the tenant's webhook accepts annotations on a node and its pods only
from user `system:ovn-node:<node>`, not even from a cluster administrator. ovnkube requests a client certificate for
that user with a *bootstrap kubeconfig* that impersonates the kubelet, `system:node:<node>`, and the tenant's own
approver signs it. The operator never disables node identity: that is up to the tenant's administrator.
"""

import enum
import re
from dataclasses import dataclass

from dpu_operator.model.clusters import TenantCluster, TenantKey, Visibility
from dpu_operator.model.fields import dig, list_at, text_at
from dpu_operator.model.kinds import Obj
from dpu_operator.model.planned import Problem
from dpu_operator.model.reasons import Reason
from dpu_operator.plan.tenant.topology import Detection, Minor, Topology, minor_of

FIRST_RELEASE: Minor = (4, 14)
"""The first release whose network operator deploys node identity (bindata/network/node-identity)."""
SWITCH = 'ConfigMap openshift-network-operator/network-node-identity with enabled: "false"'
"""How the tenant's administrator disables node identity for the whole cluster."""


class Webhook(enum.Enum):
    """Whether the tenant's webhook guards annotations."""

    ON = "on"
    OFF = "off"
    UNKNOWN = "not known"


class IdentityMethod(enum.Enum):
    """How ovnkube on the DPUs authenticates to the tenant's API server."""

    KUBECONFIG = "kubeconfig"
    """It uses the pods' kubeconfig directly."""
    BOOTSTRAP = "bootstrap"
    """It uses that kubeconfig's credentials to impersonate the tenant node's kubelet and request a certificate."""
    UNDECIDED = "undecided"


@dataclass(frozen=True, slots=True)
class Row:
    """A range of releases in which bootstrapping works, and the evidence for that."""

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
"""The releases that support bootstrapping. 4.15 to 4.19 do not support DPUs at all (see topology.SUPPORT)."""

HOST_ADDRESS_SINCE: Minor = (4, 21)
"""From this release on the webhook lets the host write `k8s.ovn.org/primary-dpu-host-addr` (1aa673495, in v1.2.0)."""


@dataclass(frozen=True, slots=True)
class Identity:
    """The webhook's state and the resulting method. `problem` keeps DPUs from joining, but stops no running pod."""

    webhook: Webhook = Webhook.UNKNOWN
    method: IdentityMethod = IdentityMethod.UNDECIDED
    problem: Problem | None = None
    note: str = ""
    """A troubleshooting hint for a DPU that is waiting for its host's address, or ''."""


def find(tenant: TenantCluster, detection: Detection) -> Identity:
    """Determine how ovnkube must authenticate to this tenant.

    Args:
        tenant: the tenant as last seen.
        detection: its topology and release.

    """
    minor = minor_of(detection.version)
    on = _webhook_state(tenant, detection.topology, minor)
    if on is Webhook.OFF:
        return Identity(on, IdentityMethod.KUBECONFIG)
    if on is Webhook.UNKNOWN or minor is None:
        return Identity(on, IdentityMethod.UNDECIDED, _UNREAD)
    if not any(row.first <= minor and (row.last is None or minor <= row.last) for row in BOOTSTRAP):
        return Identity(on, IdentityMethod.UNDECIDED, _unsupported(detection.version))
    return Identity(
        on, IdentityMethod.BOOTSTRAP, note="" if minor >= HOST_ADDRESS_SINCE else _host_address_note(detection.version)
    )


def _webhook_state(tenant: TenantCluster, topology: Topology | None, minor: Minor | None) -> Webhook:
    """Check for the webhook. If it cannot be read, look for what the network operator renders along with it."""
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
    return Webhook.ON if _has_kubeconfig_setup(daemon_set) or _script_uses_identity(tenant) else Webhook.OFF


def _has_kubeconfig_setup(daemon_set: Obj) -> bool:
    """Whether ovnkube-node has the init container that is rendered with node identity only."""
    containers = list_at(daemon_set, "spec", "template", "spec", "initContainers")
    return any(dig(container, "name") == "kubecfg-setup" for container in containers)


_SCRIPT_SWITCH = re.compile(
    r'NETWORK_NODE_IDENTITY_ENABLE=\s*if \[\[ "true" == "true" \]\]; then[^}]{0,200}--bootstrap-kubeconfig'
)


def _script_uses_identity(tenant: TenantCluster) -> bool:
    """Return whether the tenant's start script passes a bootstrap kubeconfig. The flag may be in a dead branch."""
    script = text_at(tenant.object(TenantKey.SCRIPT_LIB), "data", "ovnkube-lib.sh")
    return _SCRIPT_SWITCH.search(script) is not None


_UNREAD = Problem(
    Reason.TENANT_NOT_READ,
    "It is not known yet whether the tenant uses node identity.",
    "Wait for the tenant's API server to respond.",
)


def _unsupported(version: str) -> Problem:
    return Problem(
        Reason.UNSUPPORTED_NODE_IDENTITY,
        f"The tenant uses node identity, and a DPU of release {version} can't get a certificate for its node.",
        f"Upgrade the tenant to 4.20 or later, or have its administrator disable node identity ({SWITCH}), which "
        "weakens the security of the whole tenant.",
    )


def _host_address_note(version: str) -> str:
    major, minor = HOST_ADDRESS_SINCE
    return (
        f"With node identity, the webhook of release {version} may reject the host's annotation "
        "k8s.ovn.org/primary-dpu-host-addr. If the log of ovnkube-node-dpu-host shows this, upgrade the tenant to "
        f"{major}.{minor} or later."
    )
