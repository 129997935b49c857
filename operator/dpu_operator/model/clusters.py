"""Both clusters as last seen, as far as one OVNKubeConfig is concerned."""

import datetime as dt
import enum
from collections.abc import Mapping
from dataclasses import dataclass, field

from dpu_operator.image_references import Lookup
from dpu_operator.kinds import (
    CLUSTER_VERSION,
    CONFIG_MAP,
    DAEMON_SET,
    DEPLOYMENT,
    OPERATOR_NETWORK,
    SECRET,
    SERVICE,
    VALIDATING_WEBHOOK,
    Kind,
    Obj,
)
from dpu_operator.model.fields import list_at
from dpu_operator.model.objects import Ref


class Visibility(enum.Enum):
    """How much is known of an object. Only ABSENT means that it is not there."""

    UNSEEN = "not looked at yet"
    PRESENT = "present"
    ABSENT = "absent, by a complete and successful list"
    FORBIDDEN = "not allowed to look (HTTP 403)"
    UNSERVED = "the API server does not serve this resource type (HTTP 404 of the collection)"


@dataclass(frozen=True, slots=True)
class Seen:
    """One object as last seen; `object` is set exactly when it is PRESENT. It stays what it was while a link is down."""

    visibility: Visibility = Visibility.UNSEEN
    object: Obj | None = None

    @property
    def settled(self) -> bool:
        """Whether the answer is known: there, or surely not there."""
        return self.visibility in (Visibility.PRESENT, Visibility.ABSENT)


UNSEEN = Seen()


class LinkState(enum.Enum):
    """Whether the tenant's API server answers us."""

    UNTRIED = "not tried yet"
    UP = "answers"
    DOWN = "does not answer"
    REFUSED = "answers, but refuses the credential (HTTP 401)"
    SUSPENDED = "not contacted, because the tenant has exceeded its budget"


@dataclass(frozen=True, slots=True)
class TenantLink:
    """The connection to the tenant's API server. `message` holds nothing of the credential."""

    state: LinkState = LinkState.UNTRIED
    message: str = ""
    since: dt.datetime | None = None
    server: str = ""


@dataclass(frozen=True, slots=True)
class Credential:
    """What is known of a kubeconfig without using it.

    `problem` and `hint` are the two sentences of its refusal; both empty when it was accepted.
    """

    seen: Visibility = Visibility.UNSEEN
    problem: str = ""
    hint: str = ""
    issued: dt.datetime | None = None
    expires: dt.datetime | None = None
    what: str = ""
    """What carries the identity: `token` or `client certificate`; or `folder`, where files stand for the cluster."""

    @property
    def usable(self) -> bool:
        return self.seen is Visibility.PRESENT and not self.problem


class TenantKey(enum.Enum):
    """The tenant objects that are looked for by name. The value is (kind, name)."""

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
    """There only while the tenant goes from 4.13 to 4.14."""
    SCRIPT_LIB = (CONFIG_MAP, "ovnkube-script-lib")
    IDENTITY_WEBHOOK = (VALIDATING_WEBHOOK, "network-node-identity.openshift.io")

    @property
    def kind(self) -> Kind:
        return self.value[0]

    @property
    def object_name(self) -> str:
        return self.value[1]

    def ref(self, tenant_namespace: str) -> Ref:
        return Ref(self.kind, tenant_namespace if self.kind.namespaced else None, self.object_name)


@dataclass(frozen=True, slots=True)
class DrainRights:
    """What a tenant's administrator has not granted of what a drain needs; None: not asked yet."""

    missing: tuple[str, ...] | None = None

    @property
    def complete(self) -> bool:
        """Whether nothing is missing, so that there is nothing to ask again."""
        return not self.missing


@dataclass(frozen=True, slots=True, kw_only=True)
class TenantCluster:
    """The tenant cluster as last seen. While the link is down, the last known objects stay.

    What has a default is looked at for some hosts only.
    """

    credential: Credential
    link: TenantLink
    objects: Mapping[TenantKey, Seen]
    nodes: tuple[Obj, ...]
    nodes_visibility: Visibility
    card_macs: Mapping[str, frozenset[str]]
    """Tenant node → MAC addresses of its BlueField functions, in lower case, as its SR-IOV operator reports them; empty
    where it has none, or where we may not read it."""
    leases: Mapping[str, Obj] = field(default_factory=dict)
    """Tenant node → its Lease `ovn-dpu-<node>`, read for those whose DPU is not ready."""
    workloads: Mapping[str, tuple[Obj, ...]] = field(default_factory=dict)
    """Tenant node → all of its pods, for those that are to be drained."""
    host_pods: Mapping[str, tuple[Obj, ...] | None] = field(default_factory=dict)
    """Tenant node → all of its pods, for those whose DPU has rebooted; None where we may not read them."""
    starting_pods: tuple[Obj, ...] = ()
    """The pods that have a node and do not run yet, as they were some minutes ago."""
    drain_rights: DrainRights = DrainRights()
    """What the operator may do to drain a host."""
    maintenances: tuple[Obj, ...] | None = None
    """Every NodeMaintenance; None where the tenant has no operator for them, or we may not read them."""
    refusals: Mapping[str, str] = field(default_factory=dict)
    """Name of a tenant object → why the API server has refused the last step with it, such as the eviction of a pod."""
    writes_throttled: bool = False
    """Whether the tenant has caused so many writes in infra that further ones are delayed."""

    def seen(self, key: TenantKey) -> Seen:
        return self.objects.get(key, UNSEEN)

    def object(self, key: TenantKey) -> Obj | None:
        return self.seen(key).object


UNSEEN_TENANT = TenantCluster(
    credential=Credential(), link=TenantLink(), objects={}, nodes=(), nodes_visibility=Visibility.UNSEEN, card_macs={}
)
"""A tenant that nobody has looked at."""


@dataclass(frozen=True, slots=True)
class Rights:
    """What a kubeconfig may do in the tenant, as its API server answered (SelfSubjectAccessReview); None: not asked yet."""

    accepted: bool | None = None
    """Whether the tenant takes the credential at all."""
    untrusted: str = ""
    """Why the kubeconfig's CA does not verify the certificate of the tenant's API server, if it does not."""
    everything: bool | None = None
    """Whether it is a cluster administrator's."""
    serve_nodes: bool | None = None
    """Whether it may write to the status of nodes, as ovnkube does where the tenant has no node identity."""
    impersonate_nodes: bool | None = None
    """Whether it may impersonate `system:node:<name>` for every mapped tenant node, and its groups."""
    request_certificates: bool | None = None
    """Whether what it may impersonate may create CertificateSigningRequests; None also where it may not impersonate."""
    refused: tuple[str, ...] = ()
    """Users and groups that it may not impersonate, though the mapped nodes need it."""

    @property
    def complete(self) -> bool:
        """Whether nothing is missing for sure, so that there is nothing to ask again."""
        answers = (self.accepted, self.serve_nodes, self.impersonate_nodes, self.request_certificates)
        return False not in answers and not self.untrusted


@dataclass(frozen=True, slots=True)
class RightsNeeded:
    """What the pods' kubeconfig has to be allowed: to act as these tenant nodes' kubelets, or to serve nodes itself."""

    impersonate: bool = False
    nodes: tuple[str, ...] = ()


@dataclass(frozen=True, slots=True)
class AtRest:
    """How many DPUs are only counted. They are mapped, configured and serve; `updated` of them run the pool's configuration."""

    total: int = 0
    updated: int = 0


@dataclass(frozen=True, slots=True, kw_only=True)
class InfraCluster:
    """The infra cluster, as far as one OVNKubeConfig is concerned.

    What has a default does not come from the cluster's objects: only some who look at them know it.
    """

    config: Obj
    """The OVNKubeConfig itself, as the API server has it (defaults filled in)."""
    others: tuple[Obj, ...]
    """All other OVNKubeConfigs of the cluster."""
    delivery: Kind
    """What brings host configuration and agent to the DPUs, one of `kinds.DELIVERIES`. The installer says so."""
    pool: Seen
    """Without a machine-config-operator: what `pool_state.of_role` gives."""
    node_credential: Credential = Credential()
    """Of `spec.nodeKubeConfigFile`; equal to the tenant credential where none is named."""
    pools: tuple[str, ...]
    """The names of all MachineConfigPools, for whoever has mistyped one."""
    env_overrides: Seen
    """ConfigMap `env-overrides` of the resource's namespace."""
    nodes: tuple[Obj, ...]
    """Every Node of the infra cluster; `pool.members` picks the pool's."""
    nodes_visibility: Visibility
    at_rest: AtRest = AtRest()
    """The pool's DPUs that are not among the nodes and pods; none but in a partial plan."""
    rendered: Seen
    """The MachineConfig that the pool's `spec.configuration.name` names."""
    configurations: Mapping[str, Obj]
    """All that were read, by name: among them those that the pool's machines still run beside that one."""
    disruption_policy: Seen
    """MachineConfiguration `cluster`: what a change of files and units does to a machine."""
    namespace_object: Seen
    """The resource's namespace itself: its labels say which pods it admits."""
    live: Mapping[Ref, Obj]
    """Objects that exist in the places that we write to, whoever made them."""
    live_complete: bool
    """Whether `live` comes from complete lists, so that a Ref that is not in it is surely absent."""
    unreadable: tuple[str, ...]
    """Plurals of the kinds that we are not allowed to read in the resource's namespace."""
    infra_ovnkube: Seen
    """Infra's own DaemonSet openshift-ovn-kubernetes/ovnkube-node: an image for the DPUs' architecture."""
    image_mirrors: Mapping[str, tuple[str, ...]]
    """The mirrors in infra's ImageDigestMirrorSets, ImageTagMirrorSets and ImageContentSourcePolicies, by source."""
    pods: tuple[Obj, ...]
    """Pods of our DaemonSet in the resource's namespace."""
    pods_visibility: Visibility
    gate_pods: tuple[Obj, ...]
    """Pods there that hold a DPU back while its host is drained, and tell of a drain; see `plan.maintenance.gate`."""
    gates_complete: bool
    """Whether what makes these pods comes from complete lists, too."""
    revisions: tuple[Obj, ...] = ()
    """ControllerRevisions of our DaemonSet, where its pods do not all have the present one."""
    rights: Rights = Rights()
    """What the pods' kubeconfig may do in the tenant."""
    lookups: Mapping[str, Lookup] = field(default_factory=dict)
    """What registries have answered, by image reference. One that is being asked has neither digest nor problem."""
    asks_registries: bool = False
    """Whether what a plan needs to have looked up is looked up, so that an answer which is missing will come."""
    operator_running: bool | None = None
    """Whether an operator acts in the cluster, as somebody else sees it; None where that can't be seen."""
    images: Mapping[str, str] = field(default_factory=dict)
    """RELATED_IMAGE_* of the operator's environment, without the prefix, in lower case: `agent`, `ovnkube`."""
    now: dt.datetime
    """When this was observed; plan has no clock of its own."""

    @property
    def namespace(self) -> str:
        return str(self.config["metadata"]["namespace"])

    @property
    def name(self) -> str:
        return str(self.config["metadata"]["name"])

    @property
    def owner(self) -> str:
        """The value of OWNER_ANNOTATION on what belongs to this resource."""
        return f"{self.namespace}/{self.name}"

    @property
    def spec(self) -> Obj:
        spec: Obj = self.config["spec"]
        return spec

    @property
    def conditions(self) -> list[Obj]:
        """The resource's `status.conditions`."""
        return list_at(self.config, "status", "conditions")

    @property
    def deleting(self) -> bool:
        return bool(self.config["metadata"].get("deletionTimestamp"))
