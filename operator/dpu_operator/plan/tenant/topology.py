"""Detects the topology and release of the tenant's OVN-Kubernetes, and whether a DPU can join it.

The rules are the ones that the cluster-network-operator (CNO) uses itself, in pkg/network/ovn_kubernetes.go of release
4.14. They inspect DaemonSet `ovnkube-node`, never `ovnkube-node-dpu-host`: from 4.20 on, the latter has no databases
and would look like a single zone.
"""

import enum
import ipaddress
import re
from dataclasses import dataclass

from dpu_operator.model.clusters import TenantCluster, TenantKey, Visibility
from dpu_operator.model.fields import dig, list_at, map_at, text_at
from dpu_operator.model.kinds import Obj
from dpu_operator.model.planned import Problem
from dpu_operator.model.reasons import Reason
from dpu_operator.plan.tenant import ovnkube_conf
from dpu_shared.errors import UserError

VERSION_ANNOTATION = "release.openshift.io/version"
_VERSION = re.compile(r"([0-9]{1,3})\.([0-9]{1,3})(?:[.+-][0-9A-Za-z._+-]{0,120})?")
HYBRID_OVERLAY_ANNOTATION = "networkoperator.openshift.io/hybrid-overlay-status"

Minor = tuple[int, int]


class Topology(enum.Enum):
    """Where the tenant's OVN databases run."""

    CENTRAL = "central"
    """On the masters, for all nodes (OCP 4.10 to 4.13)."""
    SINGLE_ZONE = "single-zone"
    """Interconnect with one zone, whose databases are still on the masters (first phase of the upgrade to 4.14)."""
    INTERCONNECT = "interconnect"
    """A zone and its databases on each node (OCP 4.14 on)."""


@dataclass(frozen=True, slots=True)
class Supported:
    """One row of the support matrix: the first and last supported minor release. `last` is None if open-ended."""

    topology: Topology
    first: Minor
    last: Minor | None


SUPPORT = (
    Supported(Topology.CENTRAL, (4, 10), (4, 13)),
    Supported(Topology.SINGLE_ZONE, (4, 14), (4, 14)),
    # 4.14 to 4.19: remote nodes send to the tenant node's IP instead of the DPU's encap IP, and the tenant's own
    # dpu-host DaemonSet is invalid (fixed in 4.20: MGMT-20706, MGMT-21314, ovn-kubernetes v1.1.0).
    Supported(Topology.INTERCONNECT, (4, 20), None),
)
"""The support matrix."""


@dataclass(frozen=True, slots=True)
class Detection:
    """The detected topology and release. While they are unknown, `settled` is false and `topology` is the last one."""

    topology: Topology | None
    version: str
    problem: Problem | None = None
    """Why no DPU can join, or why that is unknown. None if DPUs can join."""
    settled: bool = True
    note: str = ""
    """A warning about a tenant that is supported."""

    @property
    def minor(self) -> Minor | None:
        return minor_of(self.version)

    @property
    def supported(self) -> bool:
        return self.problem is None

    @property
    def message(self) -> str:
        """Describe the problem or, if there is none, what the tenant runs."""
        if self.problem is not None or self.topology is None:
            return self.problem.message if self.problem else ""
        return f"The tenant runs OVN-Kubernetes of release {self.version} with topology {self.topology.value}."


def minor_of(version: str) -> Minor | None:
    """Return (4, 20) for `4.20.3`, `4.20.0-rc.1` or `4.20.0-0.nightly-…`, and None for an invalid version."""
    found = _VERSION.fullmatch(version)
    return (int(found[1]), int(found[2])) if found else None


def detect(tenant: TenantCluster, *, last_known: str = "") -> Detection:
    """Detect the tenant's topology and release, and whether a DPU can join.

    Args:
        tenant: the tenant as last seen.
        last_known: the topology in the resource's status, which is kept while the tenant cannot be read.

    """
    kept = next((t for t in Topology if t.value == last_known), None)
    unread = _unread_problem(tenant)
    if unread is not None:
        return Detection(kept, "", unread, settled=False)
    network = tenant.object(TenantKey.OPERATOR_NETWORK) or {}
    plugin = text_at(network, "spec", "defaultNetwork", "type")
    if plugin and plugin != "OVNKubernetes":
        other = Problem(
            Reason.UNSUPPORTED_NETWORK_PLUGIN,
            f"The tenant's network plugin is {''.join(filter(str.isprintable, plugin))[:60]}, and a DPU can only join "
            "OVNKubernetes.",
            "Move the tenant to OVNKubernetes, or delete this OVNKubeConfig.",
        )
        return Detection(None, "", other)
    topology, missing = _topology(tenant)
    if topology is None:
        return Detection(kept, "", missing, settled=False)
    version = _version(tenant, topology)
    refusal = (
        _release_problem(topology, version, tenant)
        or _network_problem(tenant, network)
        or _overlay_problem(tenant, network)
    )
    if refusal is not None:
        return Detection(topology, version, refusal)
    return Detection(topology, version, note=_upgrade_note(topology, version, tenant))


def visibility_problem(key: TenantKey, visibility: Visibility) -> Problem | None:
    """Return why this tenant object could not be read, or None if it is known to exist or to be absent."""
    what = f"{key.kind.kind} {key.object_name}"
    match visibility:
        case Visibility.PRESENT | Visibility.ABSENT:
            return None
        case Visibility.FORBIDDEN:
            return Problem(
                Reason.TENANT_ACCESS_DENIED,
                f"The tenant's API server does not allow the operator to read {what}.",
                "Apply the output of `dpu-operator tenant-rbac` to the tenant, or grant the kubeconfig's account "
                f"list and watch on {key.kind.plural} named {key.object_name}.",
            )
        case Visibility.UNSERVED:
            return Problem(
                Reason.TENANT_RESOURCE_UNSERVED,
                f"The tenant's API server does not serve {key.kind.plural} of {key.kind.api_version}.",
                "Check that the kubeconfig points to an OpenShift cluster.",
            )
        case Visibility.UNSEEN:
            return Problem(
                Reason.TENANT_NOT_READ,
                f"{what} of the tenant has not been read yet.",
                "Wait for the tenant's API server to respond.",
            )


def _unread_problem(tenant: TenantCluster) -> Problem | None:
    for key in (TenantKey.OPERATOR_NETWORK, TenantKey.NODE_DAEMON_SET):
        problem = visibility_problem(key, tenant.seen(key).visibility)
        if problem is not None:
            return problem
    if tenant.seen(TenantKey.OPERATOR_NETWORK).visibility is Visibility.ABSENT:
        # Without it the DPUs would get defaults in place of the tenant's subnets.
        return Problem(
            Reason.TENANT_NETWORK_MISSING,
            "The tenant has no Network.operator.openshift.io named cluster, which defines its network.",
            "Check that the kubeconfig points to an OpenShift cluster, or add the object to the folder that is "
            "rendered.",
        )
    # This DaemonSet is only the preferred source of the version, so being denied access to it is not a problem. But
    # wait until it has been read, or the version could change a moment later.
    if tenant.seen(TenantKey.DPU_HOST_DAEMON_SET).visibility is Visibility.UNSEEN:
        return visibility_problem(TenantKey.DPU_HOST_DAEMON_SET, Visibility.UNSEEN)
    if tenant.unidentified:
        return (
            visibility_problem(TenantKey.CLUSTER_VERSION, tenant.seen(TenantKey.CLUSTER_VERSION).visibility) or _NO_ID
        )
    return None


_NO_ID = Problem(
    Reason.TENANT_OBJECTS_INCOMPLETE,
    "The cluster has no ClusterVersion with a spec.clusterID, so it is not known to be the tenant in status.tenantID.",
    "Check that the kubeconfig points to the tenant.",
)

_NOT_FOUND = Problem(
    Reason.OVN_KUBERNETES_NOT_FOUND,
    "The tenant has no recognizable OVN-Kubernetes: there is no DaemonSet ovnkube-node with databases, and no "
    "DaemonSet ovnkube-master with Service ovnkube-db.",
    "Wait for its network operator, or check spec.tenantNamespace; "
    "a tenant up to 4.13 whose control plane is hosted elsewhere (HyperShift) must be upgraded to 4.20 or later.",
)


def _topology(tenant: TenantCluster) -> tuple[Topology | None, Problem]:
    node = tenant.object(TenantKey.NODE_DAEMON_SET)
    if node is None:
        return None, _NOT_FOUND
    containers = [c for c in list_at(node, "spec", "template", "spec", "containers") if isinstance(c, dict)]
    # During the upgrade from 4.13 to 4.14, ovnkube-master still exists. Databases on the node take precedence.
    if any(c.get("name") == "nbdb" for c in containers):
        return Topology.INTERCONNECT, _NOT_FOUND
    if any(_is_interconnect(c) for c in containers if c.get("name") in ("ovnkube-node", "ovnkube-controller")):
        return Topology.SINGLE_ZONE, _NOT_FOUND
    for key in (TenantKey.MASTER_DAEMON_SET, TenantKey.DB_SERVICE):
        seen = tenant.seen(key)
        problem = visibility_problem(key, seen.visibility)
        if problem is not None:
            return None, problem
        if seen.visibility is Visibility.ABSENT:
            return None, _NOT_FOUND
    return Topology.CENTRAL, _NOT_FOUND


def _is_interconnect(container: Obj) -> bool:
    words = [w for w in (*list_at(container, "command"), *list_at(container, "args")) if isinstance(w, str)]
    return any("--enable-interconnect" in w or "ovnkube-lib.sh" in w for w in words)


def _version(tenant: TenantCluster, topology: Topology) -> str:
    """Return the release of the hosts' DaemonSet, else that of ovnkube-node, else the ClusterVersion's target.

    CNO updates the hosts of DPUs immediately, but ovnkube-node only after its images have been pulled. So while a
    tenant migrates from central OVN, the hosts may run a release without that topology. The release of ovnkube-node is
    used then.
    """
    stated = [
        version
        for key in (TenantKey.DPU_HOST_DAEMON_SET, TenantKey.NODE_DAEMON_SET)
        if (version := text_at(tenant.object(key), "metadata", "annotations", VERSION_ANNOTATION))
    ]
    if not stated:
        return text_at(tenant.object(TenantKey.CLUSTER_VERSION), "status", "desired", "version")
    if topology is Topology.INTERCONNECT:
        return stated[0]
    return next((version for version in stated if can_work(topology, version)), stated[0])


def can_work(topology: Topology, version: str) -> bool:
    """Return whether a DPU can join a tenant with this topology and release."""
    minor = minor_of(version)
    rows = [row for row in SUPPORT if row.topology is topology]
    return minor is not None and any(row.first <= minor and (row.last is None or minor <= row.last) for row in rows)


def _is_migrating(tenant: TenantCluster) -> bool:
    """Return whether the tenant is upgrading from 4.13 to 4.14, according to CNO's interconnect ConfigMap.

    Source: CNO docs/ovn-kubernetes-interconnect, "upgrade 4.13 -> 4.14": data zone-mode and temporary.
    """
    state = map_at(tenant.object(TenantKey.INTERCONNECT_STATE), "data")
    return bool(state) and (state.get("temporary") == "true" or "ongoing-upgrade" in state or "zone-mode" not in state)


def _upgrade_note(topology: Topology, version: str, tenant: TenantCluster) -> str:
    if topology is not Topology.INTERCONNECT and _is_migrating(tenant):
        return (
            "The tenant is being upgraded to 4.14 in two phases: the DPUs follow into the single zone, and can't "
            f"follow when each node gets a zone of its own. {WITHOUT_LABEL}"
        )
    if topology is Topology.CENTRAL and not can_work(topology, _next_minor(version)):
        return f"With the next release the hosts of the DPUs lose their network, until 4.20. {WITHOUT_LABEL}"
    return ""


WITHOUT_LABEL = (
    "Before that, remove label network.operator.openshift.io/dpu-host from the hosts, so they use their own network "
    "until the tenant is at 4.20 or later."
)
"""The workaround for hosts during the releases that do not support DPUs."""


def _next_minor(version: str) -> str:
    major, minor = minor_of(version) or (0, 0)
    return f"{major}.{minor + 1}.0"


def _release_problem(topology: Topology, version: str, tenant: TenantCluster) -> Problem | None:
    if minor_of(version) is None:
        return Problem(
            Reason.VERSION_UNREADABLE,
            f"The release of the tenant's OVN-Kubernetes can't be read ({version[:60]!r}).",
            f"Check the annotation {VERSION_ANNOTATION} of its DaemonSet ovnkube-node.",
        )
    if can_work(topology, version):
        return None
    if topology is Topology.INTERCONNECT and _is_migrating(tenant):
        return Problem(
            Reason.UNSUPPORTED_RELEASE,
            f"The tenant's upgrade to {version} has reached its second phase, a zone on each node, which DPUs do not "
            "support before 4.20. The DPUs' pods are left unchanged, and stop working when the tenant's "
            "ovnkube-master is removed.",
            "Continue upgrading to 4.20 or later, or remove label network.operator.openshift.io/dpu-host from the "
            "hosts until then.",
        )
    return Problem(
        Reason.UNSUPPORTED_RELEASE,
        f"A DPU can't join OVN-Kubernetes of release {version} with topology {topology.value}.",
        f"Upgrade the tenant to a supported release: {describe_supported_releases()}.",
    )


def describe_supported_releases() -> str:
    """Describe the support matrix for a message."""
    return ", ".join(f"{row.topology.value} {_range(row)}" for row in SUPPORT)


def _range(row: Supported) -> str:
    first = f"{row.first[0]}.{row.first[1]}"
    if row.last is None:
        return f"{first} and later"
    return first if row.first == row.last else f"{first} to {row.last[0]}.{row.last[1]}"


def _network_problem(tenant: TenantCluster, network: Obj) -> Problem | None:
    spec = map_at(network, "spec")
    cidrs = [dig(entry, "cidr") for entry in list_at(spec, "clusterNetwork")] + list_at(spec, "serviceNetwork")
    for cidr in (*cidrs, *_rendered_cidrs(tenant)):
        try:
            family = ipaddress.ip_network(cidr, strict=False).version if isinstance(cidr, str) else 0
        except ValueError:
            family = 0
        if family == 0:
            return Problem(
                Reason.NETWORK_UNREADABLE,
                f"The tenant's Network.operator.openshift.io names a network that can't be read ({str(cidr)[:60]!r}).",
                "Check its spec.clusterNetwork and spec.serviceNetwork.",
            )
        if family == 6:
            return Problem(
                Reason.UNSUPPORTED_IP_FAMILY,
                f"The tenant uses IPv6 ({cidr}), which ovnkube does not support on a DPU.",
                "Use a tenant with IPv4 cluster and service networks only.",
            )
    return None


def _rendered_cidrs(tenant: TenantCluster) -> list[str]:
    """Return the subnets in the tenant's ovnkube.conf, which are the ones in use during a network migration."""
    found = settings_of(tenant)
    subnets = found.get(("default", "cluster-subnets"), "").split(",")
    services = found.get(("kubernetes", "service-cidrs"), "").split(",")
    # A cluster subnet ends with the prefix length for each node: 10.128.0.0/14/23.
    return [subnet for subnet in ("/".join(word.strip().split("/")[:2]) for word in subnets + services) if subnet]


def settings_of(tenant: TenantCluster) -> dict[ovnkube_conf.Key, str]:
    """Return the values in the tenant's ovnkube.conf, or none if it can't be parsed."""
    try:
        return ovnkube_conf.values(
            ovnkube_conf.parse(text_at(tenant.object(TenantKey.OVNKUBE_CONFIG), "data", "ovnkube.conf"))
        )
    except UserError:  # settings.dpu_conf reports the error
        return {}


def _overlay_problem(tenant: TenantCluster, network: Obj) -> Problem | None:
    node = tenant.object(TenantKey.NODE_DAEMON_SET)
    status = text_at(node, "metadata", "annotations", HYBRID_OVERLAY_ANNOTATION)
    config = dig(network, "spec", "defaultNetwork", "ovnKubernetesConfig", "hybridOverlayConfig")
    enabled = settings_of(tenant).get(("hybridoverlay", "enabled"), "").lower() in ("true", "yes", "on", "1")
    if status == "enabled" or config is not None or enabled:
        return Problem(
            Reason.UNSUPPORTED_HYBRID_OVERLAY,
            "The tenant has hybrid overlay networking enabled, which ovnkube does not support on a DPU.",
            "Remove hybridOverlayConfig from the tenant's Network.operator.openshift.io, or use another tenant.",
        )
    return None
