"""What kind of OVN-Kubernetes the tenant runs, and whether a DPU can join it.

The rules are those by which the cluster-network-operator itself tells the kinds apart (its
pkg/network/ovn_kubernetes.go of release 4.14). They look at DaemonSet `ovnkube-node`, never at
`ovnkube-node-dpu-host`: from 4.20 that one has no databases and would look like a single zone.
"""

import enum
import ipaddress
import re
from dataclasses import dataclass

from dpu_operator.kinds import Obj
from dpu_operator.model.clusters import TenantCluster, TenantKey, Visibility
from dpu_operator.model.fields import dig, list_at, map_at, text_at
from dpu_operator.model.planned import Problem
from dpu_operator.plan.tenant import ovnkube_conf
from dpu_operator.reasons import Reason
from dpu_shared.errors import UserError

VERSION_ANNOTATION = "release.openshift.io/version"
_VERSION = re.compile(r"([0-9]{1,3})\.([0-9]{1,3})(?:[.+-][0-9A-Za-z._+-]{0,120})?")
HYBRID_OVERLAY_ANNOTATION = "networkoperator.openshift.io/hybrid-overlay-status"

Minor = tuple[int, int]


class Topology(enum.Enum):
    """Where the OVN databases of the tenant live."""

    CENTRAL = "central"
    """On the masters, for all nodes (OCP 4.10 to 4.13)."""
    SINGLE_ZONE = "single-zone"
    """Interconnect with one zone: databases on the masters still (the first phase of the upgrade to 4.14)."""
    INTERCONNECT = "interconnect"
    """A zone and its databases on each node (OCP 4.14 on)."""


@dataclass(frozen=True, slots=True)
class Supported:
    """One row of the support matrix: the first and the last minor release that can work (None: no end known)."""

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
"""The one table of what can work at all."""


@dataclass(frozen=True, slots=True)
class Detection:
    """What was found. `settled` is false while the answer is not known; then `topology` is the last known one."""

    topology: Topology | None
    version: str
    problem: Problem | None = None
    """Why no DPU can join, or why that is not known; None where one can."""
    settled: bool = True
    note: str = ""
    """A sentence for somebody who looks although the tenant can work."""

    @property
    def minor(self) -> Minor | None:
        return minor_of(self.version)

    @property
    def supported(self) -> bool:
        return self.problem is None

    @property
    def message(self) -> str:
        """What the tenant runs, or what the problem is."""
        if self.problem is not None or self.topology is None:
            return self.problem.message if self.problem else ""
        return f"The tenant runs OVN-Kubernetes of release {self.version} with topology {self.topology.value}."


def minor_of(version: str) -> Minor | None:
    """(4, 20) of `4.20.3`, `4.20.0-rc.1` or `4.20.0-0.nightly-…`; None where it can't be read."""
    found = _VERSION.fullmatch(version)
    return (int(found[1]), int(found[2])) if found else None


def detect(tenant: TenantCluster, *, last_known: str = "") -> Detection:
    """The tenant's topology and release, and whether a DPU can join.

    Args:
        tenant: the tenant as last seen.
        last_known: the value of the Topology that was found before (of the status), kept while nothing can be read.

    """
    kept = next((t for t in Topology if t.value == last_known), None)
    unread = _unread(tenant)
    if unread is not None:
        return Detection(kept, "", unread, settled=False)
    network = tenant.object(TenantKey.OPERATOR_NETWORK) or {}
    plugin = text_at(network, "spec", "defaultNetwork", "type")
    if plugin and plugin != "OVNKubernetes":
        other = Problem(
            Reason.UNSUPPORTED_NETWORK_PLUGIN,
            f"The tenant's network plugin is {''.join(filter(str.isprintable, plugin))[:60]}, and a DPU can only join OVNKubernetes.",
            "Move the tenant to OVNKubernetes, or delete this OVNKubeConfig.",
        )
        return Detection(None, "", other)
    topology, missing = _topology(tenant)
    if topology is None:
        return Detection(kept, "", missing, settled=False)
    version = _version(tenant, topology)
    refusal = (
        _release_refusal(topology, version, tenant)
        or _network_refusal(tenant, network)
        or _overlay_refusal(tenant, network)
    )
    if refusal is not None:
        return Detection(topology, version, refusal)
    notes = filter(
        None, (_upgrade_note(topology, version, tenant), _ipsec_note(network), _routes_note(tenant, network))
    )
    return Detection(topology, version, note=" ".join(notes))


def visibility_problem(key: TenantKey, visibility: Visibility) -> Problem | None:
    """Why nothing can be said about this tenant object, or None where it is known to be there or not to be there."""
    what = f"{key.kind.kind} {key.object_name}"
    match visibility:
        case Visibility.PRESENT | Visibility.ABSENT:
            return None
        case Visibility.FORBIDDEN:
            return Problem(
                Reason.TENANT_ACCESS_DENIED,
                f"The tenant's API server does not allow us to read {what}.",
                "Apply to the tenant what `dpu-operator tenant-rbac` prints, or grant the kubeconfig's account list and watch on "
                f"{key.kind.plural} named {key.object_name}.",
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
                "Wait for the tenant's API server to answer.",
            )


def _unread(tenant: TenantCluster) -> Problem | None:
    for key in (TenantKey.OPERATOR_NETWORK, TenantKey.NODE_DAEMON_SET):
        problem = visibility_problem(key, tenant.seen(key).visibility)
        if problem is not None:
            return problem
    if tenant.seen(TenantKey.OPERATOR_NETWORK).visibility is Visibility.ABSENT:
        # Without it the DPUs would get defaults in place of the tenant's subnets.
        return Problem(
            Reason.TENANT_NETWORK_MISSING,
            "The tenant has no Network.operator.openshift.io named cluster, which says how its network is set up.",
            "Check that the kubeconfig points to an OpenShift cluster, or add the object to the folder that is rendered.",
        )
    # It is only preferred over ovnkube-node for the version, so a refusal to show it is no obstacle; not having looked
    # yet is one: the version would change under our hands a moment later.
    if tenant.seen(TenantKey.DPU_HOST_DAEMON_SET).visibility is Visibility.UNSEEN:
        return visibility_problem(TenantKey.DPU_HOST_DAEMON_SET, Visibility.UNSEEN)
    return None


_NOT_FOUND = Problem(
    Reason.OVN_KUBERNETES_NOT_FOUND,
    "The tenant has no OVN-Kubernetes that we know: there is no DaemonSet ovnkube-node with databases, and no "
    "DaemonSet ovnkube-master with Service ovnkube-db.",
    "Wait for its network operator, or check spec.tenantNamespace; "
    "a tenant up to 4.13 whose control plane is hosted elsewhere (HyperShift) must be upgraded to 4.20 or later.",
)


def _topology(tenant: TenantCluster) -> tuple[Topology | None, Problem]:
    node = tenant.object(TenantKey.NODE_DAEMON_SET)
    if node is None:
        return None, _NOT_FOUND
    containers = [c for c in list_at(node, "spec", "template", "spec", "containers") if isinstance(c, dict)]
    # During 4.13 -> 4.14 ovnkube-master is still there beside this: the databases on the node win.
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
    """The release of the DaemonSet that runs on our peers: the hosts of the DPUs first, then any node, then the goal.

    CNO updates the hosts of DPUs at once and ovnkube-node when its images have been pulled. So while a tenant leaves
    central OVN, the hosts may be of a release that has no such topology: then it is the nodes' release that counts.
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
    """Whether a DPU can join a tenant of that kind and release."""
    minor = minor_of(version)
    rows = [row for row in SUPPORT if row.topology is topology]
    return minor is not None and any(row.first <= minor and (row.last is None or minor <= row.last) for row in rows)


def _migrates(tenant: TenantCluster) -> bool:
    """Whether the tenant is on its way from 4.13 to 4.14, for which CNO keeps this ConfigMap; a permanent one says so.

    Source: CNO docs/ovn-kubernetes-interconnect, "upgrade 4.13 -> 4.14": data zone-mode and temporary.
    """
    state = map_at(tenant.object(TenantKey.INTERCONNECT_STATE), "data")
    return bool(state) and (state.get("temporary") == "true" or "ongoing-upgrade" in state or "zone-mode" not in state)


def _upgrade_note(topology: Topology, version: str, tenant: TenantCluster) -> str:
    if topology is not Topology.INTERCONNECT and _migrates(tenant):
        return (
            "The tenant is being upgraded to 4.14 in two phases: the DPUs follow into the single zone, and can't follow when "
            f"each node gets a zone of its own. {WITHOUT_LABEL}"
        )
    if topology is Topology.CENTRAL and not can_work(topology, _next(version)):
        return f"With the next release the hosts of the DPUs lose their network, until 4.20. {WITHOUT_LABEL}"
    return ""


WITHOUT_LABEL = (
    "Take label network.operator.openshift.io/dpu-host off them before that, so that they have a network of their own until the "
    "tenant is at 4.20 or later."
)
"""What helps hosts through the releases that have no place for a DPU."""


def _next(version: str) -> str:
    """The minor release after that one."""
    major, minor = minor_of(version) or (0, 0)
    return f"{major}.{minor + 1}.0"


def _ipsec_note(network: Obj) -> str:
    """IPsec between the tenant's nodes; an empty ipsecConfig means it too (CNO pkg/network, GetIPsecMode)."""
    config = dig(network, "spec", "defaultNetwork", "ovnKubernetesConfig", "ipsecConfig")
    if not isinstance(config, dict) or config.get("mode") not in (None, "", "Full"):
        return ""
    return (
        "The tenant encrypts the traffic between its nodes (IPsec), in which a DPU can't take part, so that the pods of its "
        "host may not reach those of other nodes. Set ipsecConfig.mode of its Network.operator.openshift.io to Disabled or "
        "External."
    )


def _routes_note(tenant: TenantCluster, network: Obj) -> str:
    """BGP between the tenant's nodes and its routers; ovn-kubernetes' docs have it on the DPU (features/uplinks)."""
    options = map_at(network, "spec", "defaultNetwork", "ovnKubernetesConfig")
    if _settings(tenant).get(("default", "transport")) == "no-overlay":
        what = "routes the packets of its pods without an overlay"
    elif options.get("routeAdvertisements") == "Enabled":
        what = "tells its routers by BGP where its pods are"
    else:
        return ""
    return f"The tenant {what}, which for these hosts is the DPU's part. Run FRR on the DPUs, with their peers."


def _release_refusal(topology: Topology, version: str, tenant: TenantCluster) -> Problem | None:
    if minor_of(version) is None:
        return Problem(
            Reason.VERSION_UNREADABLE,
            f"The release of the tenant's OVN-Kubernetes can't be read ({version[:60]!r}).",
            f"Check the annotation {VERSION_ANNOTATION} of its DaemonSet ovnkube-node.",
        )
    if can_work(topology, version):
        return None
    if topology is Topology.INTERCONNECT and _migrates(tenant):
        return Problem(
            Reason.UNSUPPORTED_RELEASE,
            f"The tenant's upgrade to {version} has reached its second phase, a zone on each node, where a DPU can't follow "
            "before 4.20; what runs on the DPUs is left as it is and ends with the tenant's ovnkube-master.",
            "Go on to 4.20 or later without stopping, or take label network.operator.openshift.io/dpu-host off the hosts until then.",
        )
    return Problem(
        Reason.UNSUPPORTED_RELEASE,
        f"A DPU can't join OVN-Kubernetes of release {version} with topology {topology.value}.",
        f"Supported are {support_sentence()}: upgrade the tenant.",
    )


def support_sentence() -> str:
    """The support matrix in words."""
    return ", ".join(f"{row.topology.value} {_range(row)}" for row in SUPPORT)


def _range(row: Supported) -> str:
    first = f"{row.first[0]}.{row.first[1]}"
    if row.last is None:
        return f"{first} and later"
    return first if row.first == row.last else f"{first} to {row.last[0]}.{row.last[1]}"


def _network_refusal(tenant: TenantCluster, network: Obj) -> Problem | None:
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
    """Subnets of the tenant's ovnkube.conf: while its network is converted, this is what ovnkube has in fact."""
    found = _settings(tenant)
    subnets = found.get(("default", "cluster-subnets"), "").split(",")
    services = found.get(("kubernetes", "service-cidrs"), "").split(",")
    # A cluster subnet is written with the length of its nodes' part: 10.128.0.0/14/23.
    return [subnet for subnet in ("/".join(word.strip().split("/")[:2]) for word in subnets + services) if subnet]


def _settings(tenant: TenantCluster) -> dict[ovnkube_conf.Key, str]:
    try:
        return ovnkube_conf.values(
            ovnkube_conf.parse(text_at(tenant.object(TenantKey.OVNKUBE_CONFIG), "data", "ovnkube.conf"))
        )
    except UserError:  # settings.dpu_conf says what is wrong with it
        return {}


def _overlay_refusal(tenant: TenantCluster, network: Obj) -> Problem | None:
    node = tenant.object(TenantKey.NODE_DAEMON_SET)
    status = text_at(node, "metadata", "annotations", HYBRID_OVERLAY_ANNOTATION)
    config = dig(network, "spec", "defaultNetwork", "ovnKubernetesConfig", "hybridOverlayConfig")
    enabled = _settings(tenant).get(("hybridoverlay", "enabled"), "").lower() in ("true", "yes", "on", "1")
    if status == "enabled" or config is not None or enabled:
        return Problem(
            Reason.UNSUPPORTED_HYBRID_OVERLAY,
            "The tenant has hybrid overlay networking on, which ovnkube refuses on a DPU.",
            "Remove hybridOverlayConfig from the tenant's Network.operator.openshift.io, or use another tenant.",
        )
    return None
