"""A snapshot of what one OVNKubeConfig needs from the infra and tenant clusters."""

import datetime as dt
import enum
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field
from functools import cached_property
from typing import Protocol, TypeVar

from dpu_operator.model.fields import list_at, text_at
from dpu_operator.model.image_references import Lookup
from dpu_operator.model.kinds import (
    CLUSTER_ROLE,
    CLUSTER_VERSION,
    CONFIG_MAP,
    DAEMON_SET,
    DEPLOYMENT,
    INFRASTRUCTURE,
    OPERATOR_NETWORK,
    SECRET,
    SERVICE,
    VALIDATING_WEBHOOK,
    Kind,
    Obj,
)
from dpu_operator.model.leases import HostLeases
from dpu_operator.model.objects import DPUS_ACCOUNT, Ref
from dpu_operator.model.pod_waits import FinishedPod, ListGap, StuckPod
from dpu_operator.model.service import Claim
from dpu_operator.model.spec import ResourceSpec

_T_co = TypeVar("_T_co", covariant=True)

STALLED = "Stalled"
RECONCILING = "Reconciling"


def own_conditions(config: Obj) -> list[Obj]:
    """Return the conditions of an OVNKubeConfig, without the two that repeat the others for Git tools."""
    found = list_at(config, "status", "conditions")
    return [each for each in found if text_at(each, "type") not in (STALLED, RECONCILING)]


class Visibility(enum.Enum):
    """What is known about an object. Only ABSENT proves that it does not exist."""

    UNSEEN = "not read yet"
    PRESENT = "present"
    ABSENT = "absent, by a complete and successful list"
    FORBIDDEN = "forbidden (HTTP 403)"
    UNSERVED = "the API server does not serve this resource type (HTTP 404 of the collection)"


@dataclass(frozen=True, slots=True)
class Seen:
    """The last known state of an object, kept during outages. `object` is set if and only if it is PRESENT."""

    visibility: Visibility = Visibility.UNSEEN
    object: Obj | None = None

    @property
    def settled(self) -> bool:
        """Whether the object is known to be present or absent."""
        return self.visibility in (Visibility.PRESENT, Visibility.ABSENT)


UNSEEN = Seen()


class LinkState(enum.Enum):
    """The state of the connection to the tenant's API server."""

    UNTRIED = "not tried yet"
    UP = "responds"
    DOWN = "does not respond"
    REFUSED = "responds, but rejects the credential (HTTP 401)"
    SUSPENDED = "not contacted, because the tenant has exceeded its budget"


@dataclass(frozen=True, slots=True)
class TenantLink:
    """The connection to the tenant's API server. `message` never contains the credential."""

    state: LinkState = LinkState.UNTRIED
    message: str = ""
    since: dt.datetime | None = None
    server: str = ""


@dataclass(frozen=True, slots=True)
class Credential:
    """What is known about a kubeconfig without using it. `problem` and `hint` explain why it was rejected."""

    seen: Visibility = Visibility.UNSEEN
    problem: str = ""
    hint: str = ""
    issued: dt.datetime | None = None
    expires: dt.datetime | None = None
    what: str = ""
    """`token`, `client certificate`, or `folder` if the cluster is read from files."""
    other_tenant: bool = False
    """Whether `problem` is that the kubeconfig points to another cluster than the recorded tenant."""
    account: Ref | None = None
    """The ServiceAccount of a token, unless the token is also bound to another object."""
    renewal: str = ""
    """The value of the Secret's RENEWAL_ANNOTATION."""

    @property
    def lifetime(self) -> dt.timedelta | None:
        return self.expires - self.issued if self.issued and self.expires and self.expires > self.issued else None

    @property
    def usable(self) -> bool:
        return self.seen is Visibility.PRESENT and not self.problem


class TenantKey(enum.Enum):
    """The tenant objects that are read by name. The value is (kind, name)."""

    OVNKUBE_CONFIG = (CONFIG_MAP, "ovnkube-config")
    OVN_CA = (CONFIG_MAP, "ovn-ca")
    OVN_CERT = (SECRET, "ovn-cert")
    ROOT_CA = (CONFIG_MAP, "kube-root-ca.crt")
    NODE_DAEMON_SET = (DAEMON_SET, "ovnkube-node")
    DPU_HOST_DAEMON_SET = (DAEMON_SET, "ovnkube-node-dpu-host")
    MASTER_DAEMON_SET = (DAEMON_SET, "ovnkube-master")
    DB_SERVICE = (SERVICE, "ovnkube-db")
    OPERATOR_NETWORK = (OPERATOR_NETWORK, "cluster")
    CLUSTER_VERSION = (CLUSTER_VERSION, "version")
    CONTROL_PLANE = (DEPLOYMENT, "ovnkube-control-plane")
    INTERCONNECT_STATE = (CONFIG_MAP, "ovn-interconnect-configuration")
    """Exists only while the tenant upgrades from 4.13 to 4.14."""
    SCRIPT_LIB = (CONFIG_MAP, "ovnkube-script-lib")
    IDENTITY_WEBHOOK = (VALIDATING_WEBHOOK, "network-node-identity.openshift.io")
    DPU_ROLE = (CLUSTER_ROLE, DPUS_ACCOUNT)
    INFRASTRUCTURE = (INFRASTRUCTURE, "cluster")
    """Watched only if the tenant has a single node without a DPU. Its topology shows whether that is enough."""

    @property
    def kind(self) -> Kind:
        return self.value[0]

    @property
    def object_name(self) -> str:
        return self.value[1]

    def ref(self, tenant_namespace: str) -> Ref:
        return Ref(self.kind, tenant_namespace if self.kind.namespaced else None, self.object_name)


@dataclass(frozen=True, slots=True)
class DrainPermissions:
    """The permissions for a drain that the operator lacks in the tenant. `missing` is None until they are checked."""

    missing: tuple[str, ...] | None = None
    refusal: str = ""
    """The response to a cordon's dry run, if the tenant rejected it. It may concern one host, so it stops no drain."""

    @property
    def complete(self) -> bool:
        """Whether no permission is known to be missing, so that the check need not be repeated."""
        return not self.missing


@dataclass(frozen=True, slots=True)
class TaintPermission:
    """Whether the operator may taint a host. `refusal` is the tenant's response to a dry run if it may not."""

    refusal: str = ""


@dataclass(frozen=True, slots=True)
class OvnNetwork:
    """An additional network of OVN-Kubernetes. `name` is the `<namespace>/<name>` of its attachment definition."""

    name: str
    topology: str
    primary: bool
    network: str = ""
    """The network's own name. A network that spans several namespaces has an attachment definition in each."""
    resource: str = ""
    """The resource of its pods' virtual functions, if the definition names one."""
    has_uplink: bool = False
    """Whether the network leaves the cluster through an Uplink, and not through the gateway bridge."""


@dataclass(frozen=True, slots=True, kw_only=True)
class TenantCluster:
    """The last known state of the tenant cluster, kept during outages.

    Fields with a default are read only for the hosts that need them.
    """

    credential: Credential
    link: TenantLink
    objects: Mapping[TenantKey, Seen]
    nodes: tuple[Obj, ...]
    nodes_visibility: Visibility
    card_macs: Mapping[str, frozenset[str]]
    """Tenant node → lower-case MAC addresses of its BlueField functions, if its SR-IOV operator reports them."""
    leases: HostLeases = field(default_factory=HostLeases)
    workloads: Mapping[str, tuple[Obj, ...]] = field(default_factory=dict)
    """All pods of each tenant node that must be drained, by node name."""
    host_pods: Mapping[str, tuple[Obj, ...] | None] = field(default_factory=dict)
    """Tenant node → all of its pods, for those whose DPU has rebooted. None if reading them is forbidden."""
    starting_pods: tuple[Obj, ...] = ()
    """Pods that are scheduled but have no network yet. The list can be a minute old."""
    stuck_pods: tuple[StuckPod, ...] | None = None
    """Those that wait for their DPU, or None if they have not been observed for long enough."""
    pod_list_gap: ListGap | None = None
    """Set if `stuck_pods` may be incomplete."""
    finished_pods: tuple[FinishedPod, ...] | None = None
    """Pods that have ended without being disconnected from their DPU, or None if they have not been read."""
    host_ovnkube_pods: tuple[Obj, ...] | None = None
    """The pods of ovnkube-node-dpu-host, or None if they were not read. That is needed only if some are not ready."""
    drain_permissions: DrainPermissions = DrainPermissions()
    taint_permission: TaintPermission = TaintPermission()
    maintenances: tuple[Obj, ...] | None = None
    """Every NodeMaintenance, or None if the tenant does not have the type or reading it is forbidden."""
    refusals: Mapping[str, str] = field(default_factory=dict)
    """Tenant object → why the API server rejected the last step for it, such as the eviction of a pod."""
    networks: tuple[OvnNetwork, ...] | None = None
    """The additional networks, or None if they have not been read."""
    networks_forbidden: bool = False
    """Whether the operator's watch of those networks was denied."""
    multicast_namespaces: tuple[str, ...] | None = None
    """The namespaces that have multicast enabled, or None if they have not been read."""
    offload_config: Obj | None = None
    """ConfigMap hardware-offload-config. It is read only to move hosts, which comes with the permission for it."""
    writes_throttled: bool = False
    """Whether the tenant has caused so many writes in infra that further ones are delayed."""
    unidentified: bool = False
    """Whether the resource has recorded its tenant's ID, and this cluster has none to compare with it."""

    def seen(self, key: TenantKey) -> Seen:
        return self.objects.get(key, UNSEEN)

    def object(self, key: TenantKey) -> Obj | None:
        return self.seen(key).object


UNSEEN_TENANT = TenantCluster(
    credential=Credential(), link=TenantLink(), objects={}, nodes=(), nodes_visibility=Visibility.UNSEEN, card_macs={}
)


@dataclass(frozen=True, slots=True)
class DpuPermissions:
    """A kubeconfig's permissions in the tenant, from SelfSubjectAccessReviews. A field is None until it is checked."""

    accepted: bool | None = None
    """Whether the tenant accepts the credential."""
    untrusted: str = ""
    """Why the kubeconfig's CA does not verify the certificate of the tenant's API server, if it does not."""
    everything: bool | None = None
    """Whether it has cluster-admin permissions."""
    serve_nodes: bool | None = None
    """Whether it may write to the status of nodes, as ovnkube does where the tenant has no node identity."""
    impersonate_nodes: bool | None = None
    """Whether it may impersonate `system:node:<name>` for every mapped tenant node, and its groups."""
    request_certificates: bool | None = None
    """Whether the impersonated user may create CertificateSigningRequests. None if impersonation is forbidden."""
    refused: tuple[str, ...] = ()
    """Users and groups that it may not impersonate, though the mapped nodes need it."""

    @property
    def complete(self) -> bool:
        """Whether no permission is known to be missing, so that the check need not be repeated."""
        results = (self.accepted, self.serve_nodes, self.impersonate_nodes, self.request_certificates)
        return False not in results and not self.untrusted


@dataclass(frozen=True, slots=True)
class RequiredPermissions:
    """The permissions that the DPUs' kubeconfig needs: to impersonate these nodes, or else to update nodes itself."""

    impersonate: bool = False
    nodes: tuple[str, ...] = ()


class Evaluated(Protocol[_T_co]):
    """One item for each DPU that a plan evaluates.

    It has no length, so that mypy rejects a count that would forget the DPUs at rest. Use `pool_state.size`.
    """

    def __iter__(self) -> Iterator[_T_co]: ...


@dataclass(frozen=True, slots=True)
class AtRest:
    """The number of healthy, unchanged DPUs that a partial plan counts without evaluating them.

    They are mapped, configured and ready. `updated` of them run the pool's current configuration.
    """

    total: int = 0
    updated: int = 0


@dataclass(frozen=True, kw_only=True)
class InfraCluster:
    """The last known state of what one OVNKubeConfig needs from the infra cluster.

    Fields with a default do not come from watched objects, and not every caller provides them.
    """

    config: Obj
    """The OVNKubeConfig as stored by the API server, with its defaults filled in."""
    others: tuple[Obj, ...]
    """All other OVNKubeConfigs of the cluster."""
    delivery: Kind
    """The kind of object that delivers the agent to the DPUs: one of `kinds.DELIVERIES`, chosen at installation."""
    pool: Seen
    """The MachineConfigPool. On a cluster without such pools, a stand-in that selects the nodes of that role."""
    node_credential: Credential = Credential()
    """From `spec.nodeKubeConfigFile`, or the tenant credential if that field is not set."""
    node_credential_unverified: bool = False
    """Whether it is still unknown if that kubeconfig is for the resource's tenant."""
    renewal_problems: Mapping[str, str] = field(default_factory=dict)
    """Kubeconfig Secret → why its token could not be renewed."""
    siblings: Mapping[str, Claim] | None = None
    """The claims of the tenant's other OVNKubeConfigs, by name. Only the running operator has them."""
    pools: tuple[str, ...]
    """The names of all MachineConfigPools, to suggest if `spec.poolName` has a typo."""
    env_overrides: Seen
    """ConfigMap `env-overrides` of the resource's namespace."""
    nodes: tuple[Obj, ...]
    """Every Node of the infra cluster; `pool.members` picks the pool's."""
    nodes_visibility: Visibility
    at_rest: AtRest = AtRest()
    """The pool's DPUs that a partial plan omits from `nodes` and `pods`."""
    rendered: Seen
    """The MachineConfig that the pool's `spec.configuration.name` names."""
    configurations: Mapping[str, Obj]
    """Rendered MachineConfigs by name, including older ones that the pool's machines still run."""
    disruption_policy: Seen
    """The MachineConfiguration `cluster`, which determines whether a changed file or unit reboots a machine."""
    namespace_object: Seen
    """The resource's Namespace, whose labels determine which pods it admits."""
    deletion_policies: Mapping[Ref, Seen]
    """The admission policies and bindings that enforce `spec.deletionProtection`."""
    live: Mapping[Ref, Obj]
    """The existing objects that the operator might write, regardless of who created them."""
    live_complete: bool
    """Whether `live` comes from complete lists, so that an object that is not in it does not exist."""
    unreadable: tuple[str, ...]
    """Plurals of the kinds that we are not allowed to read in the resource's namespace."""
    infra_ovnkube: Seen
    """Infra's own DaemonSet openshift-ovn-kubernetes/ovnkube-node: an image for the DPUs' architecture."""
    image_mirrors: Mapping[str, tuple[str, ...]]
    """The mirrors in infra's ImageDigestMirrorSets, ImageTagMirrorSets and ImageContentSourcePolicies, by source."""
    pods: tuple[Obj, ...]
    """Pods of our DaemonSet in the resource's namespace."""
    pods_visibility: Visibility
    misplaced_pods: tuple[Obj, ...]
    """The pods on the DPUs of any pool that need infra's pod network, reduced to their names and nodes."""
    misplaced_pods_visibility: Visibility
    infrastructure: Seen
    """OpenShift's Infrastructure `cluster`, whose topology determines how many nodes its own pods need."""
    gate_pods: tuple[Obj, ...]
    """The drain gates: pods whose finalizer blocks a DPU's drain until its host is empty."""
    gates_complete: bool
    """Whether the drain gate pods and their ReplicaSets have been listed completely."""
    revisions: tuple[Obj, ...] = ()
    """The ControllerRevisions of the DaemonSet, read only while some of its pods are outdated."""
    dpu_permissions: DpuPermissions = DpuPermissions()
    """The permissions of the DPUs' kubeconfig in the tenant."""
    lookups: Mapping[str, Lookup] = field(default_factory=dict)
    """The results of registry lookups, by image reference. A pending one has neither digest nor problem."""
    queries_registries: bool = False
    """Whether the caller performs the lookups that a plan requests, so that missing results will arrive."""
    operator_running: bool | None = None
    """For commands: whether an operator is active in the cluster, or None if that cannot be determined."""
    images: Mapping[str, str] = field(default_factory=dict)
    """RELATED_IMAGE_* of the operator's environment, without the prefix, in lower case: `agent`, `ovnkube`."""
    now: dt.datetime
    """The time of this snapshot. Planning code never reads a clock."""

    @property
    def namespace(self) -> str:
        return str(self.config["metadata"]["namespace"])

    @property
    def name(self) -> str:
        return str(self.config["metadata"]["name"])

    @property
    def owner(self) -> str:
        """The resource's `<namespace>/<name>`, which the owner annotation of its objects contains."""
        return f"{self.namespace}/{self.name}"

    @cached_property
    def spec(self) -> ResourceSpec:
        return ResourceSpec.of(self.config)

    @property
    def conditions(self) -> list[Obj]:
        return own_conditions(self.config)

    @property
    def claimed_by_others(self) -> dict[str, frozenset[str]]:
        """Another OVNKubeConfig of the same tenant → the hosts that it maps a DPU to."""
        return {owner: claim.hosts for owner, claim in (self.siblings or {}).items()}

    @property
    def deleting(self) -> bool:
        return bool(self.config["metadata"].get("deletionTimestamp"))
