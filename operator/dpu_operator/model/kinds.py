"""The Kubernetes resource types that the operator and its commands use."""

from dataclasses import dataclass
from typing import Any

Obj = dict[str, Any]
"""A raw Kubernetes object. Typed models drop unknown fields, and copies must be exact."""


@dataclass(frozen=True, slots=True)
class Kind:
    """A resource type of an API server, with the plural that its URL needs."""

    group: str
    version: str
    plural: str
    kind: str
    namespaced: bool = True

    @property
    def api_version(self) -> str:
        return f"{self.group}/{self.version}" if self.group else self.version

    def path(self, namespace: str | None = None, name: str | None = None) -> str:
        """Return the URL path of a collection, or of one object if a name is given."""
        base = f"/apis/{self.group}/{self.version}" if self.group else f"/api/{self.version}"
        where = f"/namespaces/{namespace}" if self.namespaced and namespace else ""
        return f"{base}{where}/{self.plural}" + (f"/{name}" if name else "")


CONFIG_MAP = Kind("", "v1", "configmaps", "ConfigMap")
SECRET = Kind("", "v1", "secrets", "Secret")
SERVICE_ACCOUNT = Kind("", "v1", "serviceaccounts", "ServiceAccount")
SERVICE = Kind("", "v1", "services", "Service")
ENDPOINTS = Kind("", "v1", "endpoints", "Endpoints")
EVENT = Kind("", "v1", "events", "Event")
NODE = Kind("", "v1", "nodes", "Node", namespaced=False)
NAMESPACE = Kind("", "v1", "namespaces", "Namespace", namespaced=False)
DAEMON_SET = Kind("apps", "v1", "daemonsets", "DaemonSet")
CONTROLLER_REVISION = Kind("apps", "v1", "controllerrevisions", "ControllerRevision")
DEPLOYMENT = Kind("apps", "v1", "deployments", "Deployment")
STATEFUL_SET = Kind("apps", "v1", "statefulsets", "StatefulSet")
CRON_JOB = Kind("batch", "v1", "cronjobs", "CronJob")
JOB = Kind("batch", "v1", "jobs", "Job")
REPLICATION_CONTROLLER = Kind("", "v1", "replicationcontrollers", "ReplicationController")
VOLUME = Kind("", "v1", "persistentvolumes", "PersistentVolume", namespaced=False)
VOLUME_CLAIM = Kind("", "v1", "persistentvolumeclaims", "PersistentVolumeClaim")
REPLICA_SET = Kind("apps", "v1", "replicasets", "ReplicaSet")
POD = Kind("", "v1", "pods", "Pod")
DISRUPTION_BUDGET = Kind("policy", "v1", "poddisruptionbudgets", "PodDisruptionBudget")
LIMIT_RANGE = Kind("", "v1", "limitranges", "LimitRange")
NETWORK_POLICY = Kind("networking.k8s.io", "v1", "networkpolicies", "NetworkPolicy")
ADMIN_POLICY = Kind(
    "policy.networking.k8s.io", "v1alpha1", "adminnetworkpolicies", "AdminNetworkPolicy", namespaced=False
)
BASELINE_POLICY = Kind(
    ADMIN_POLICY.group, "v1alpha1", "baselineadminnetworkpolicies", "BaselineAdminNetworkPolicy", namespaced=False
)
EGRESS_FIREWALL = Kind("k8s.ovn.org", "v1", "egressfirewalls", "EgressFirewall")
NODE_MAINTENANCE = Kind(
    "nodemaintenance.medik8s.io", "v1beta1", "nodemaintenances", "NodeMaintenance", namespaced=False
)
"""Requests a drain from the medik8s Node Maintenance Operator, if the tenant has it."""
LEASE = Kind("coordination.k8s.io", "v1", "leases", "Lease")
SIGNING_REQUEST = Kind(
    "certificates.k8s.io", "v1", "certificatesigningrequests", "CertificateSigningRequest", namespaced=False
)
VALIDATING_WEBHOOK = Kind(
    "admissionregistration.k8s.io",
    "v1",
    "validatingwebhookconfigurations",
    "ValidatingWebhookConfiguration",
    namespaced=False,
)
VALIDATING_POLICY = Kind(
    "admissionregistration.k8s.io", "v1", "validatingadmissionpolicies", "ValidatingAdmissionPolicy", namespaced=False
)
VALIDATING_POLICY_BINDING = Kind(
    "admissionregistration.k8s.io",
    "v1",
    "validatingadmissionpolicybindings",
    "ValidatingAdmissionPolicyBinding",
    namespaced=False,
)
MUTATING_WEBHOOK = Kind(
    "admissionregistration.k8s.io",
    "v1",
    "mutatingwebhookconfigurations",
    "MutatingWebhookConfiguration",
    namespaced=False,
)
MUTATING_POLICY = Kind(
    "admissionregistration.k8s.io",
    "v1",
    "mutatingadmissionpolicies",
    "MutatingAdmissionPolicy",
    namespaced=False,
)
MUTATING_POLICY_BINDING = Kind(
    "admissionregistration.k8s.io",
    "v1",
    "mutatingadmissionpolicybindings",
    "MutatingAdmissionPolicyBinding",
    namespaced=False,
)
SRIOV_NODE_STATE = Kind("sriovnetwork.openshift.io", "v1", "sriovnetworknodestates", "SriovNetworkNodeState")
SRIOV_POLICY = Kind("sriovnetwork.openshift.io", "v1", "sriovnetworknodepolicies", "SriovNetworkNodePolicy")
SRIOV_CONFIG = Kind("sriovnetwork.openshift.io", "v1", "sriovoperatorconfigs", "SriovOperatorConfig")
NETWORK_STATE = Kind("nmstate.io", "v1beta1", "nodenetworkstates", "NodeNetworkState", namespaced=False)
NETWORK_CONFIG_POLICY = Kind(
    "nmstate.io", "v1", "nodenetworkconfigurationpolicies", "NodeNetworkConfigurationPolicy", namespaced=False
)
NETWORK_ATTACHMENT = Kind("k8s.cni.cncf.io", "v1", "network-attachment-definitions", "NetworkAttachmentDefinition")
ROLE = Kind("rbac.authorization.k8s.io", "v1", "roles", "Role")
CLUSTER_ROLE = Kind("rbac.authorization.k8s.io", "v1", "clusterroles", "ClusterRole", namespaced=False)
CLUSTER_ROLE_BINDING = Kind(
    "rbac.authorization.k8s.io", "v1", "clusterrolebindings", "ClusterRoleBinding", namespaced=False
)
ROLE_BINDING = Kind("rbac.authorization.k8s.io", "v1", "rolebindings", "RoleBinding")
MACHINE_CONFIG = Kind("machineconfiguration.openshift.io", "v1", "machineconfigs", "MachineConfig", namespaced=False)
MACHINE_CONFIG_POOL = Kind(
    "machineconfiguration.openshift.io", "v1", "machineconfigpools", "MachineConfigPool", namespaced=False
)
MACHINE_OS_CONFIG = Kind(
    "machineconfiguration.openshift.io", "v1", "machineosconfigs", "MachineOSConfig", namespaced=False
)
MACHINE_OS_BUILD = Kind(
    "machineconfiguration.openshift.io", "v1", "machineosbuilds", "MachineOSBuild", namespaced=False
)
KUBELET_CONFIG = Kind("machineconfiguration.openshift.io", "v1", "kubeletconfigs", "KubeletConfig", namespaced=False)
MACHINE = Kind("machine.openshift.io", "v1beta1", "machines", "Machine")
MACHINE_HEALTH_CHECK = Kind("machine.openshift.io", "v1beta1", "machinehealthchecks", "MachineHealthCheck")
MACHINE_CONFIGURATION = Kind(
    "operator.openshift.io", "v1", "machineconfigurations", "MachineConfiguration", namespaced=False
)
"""The machine-config-operator's own settings; the object is called `cluster`."""
OVN_KUBE_CONFIG = Kind("dpu.openshift.io", "v1", "ovnkubeconfigs", "OVNKubeConfig")
OPERATOR_NETWORK = Kind("operator.openshift.io", "v1", "networks", "Network", namespaced=False)
CONFIG_NETWORK = Kind("config.openshift.io", "v1", "networks", "Network", namespaced=False)
CLUSTER_VERSION = Kind("config.openshift.io", "v1", "clusterversions", "ClusterVersion", namespaced=False)
DIGEST_MIRRORS = Kind("config.openshift.io", "v1", "imagedigestmirrorsets", "ImageDigestMirrorSet", namespaced=False)
TAG_MIRRORS = Kind("config.openshift.io", "v1", "imagetagmirrorsets", "ImageTagMirrorSet", namespaced=False)
CONTENT_SOURCES = Kind(
    "operator.openshift.io", "v1alpha1", "imagecontentsourcepolicies", "ImageContentSourcePolicy", namespaced=False
)
API_SERVER = Kind("config.openshift.io", "v1", "apiservers", "APIServer", namespaced=False)
"""OpenShift's cluster-wide API server settings; the object is called `cluster`."""
IMAGE_CONFIG = Kind("config.openshift.io", "v1", "images", "Image", namespaced=False)
PROXY = Kind("config.openshift.io", "v1", "proxies", "Proxy", namespaced=False)
INFRASTRUCTURE = Kind("config.openshift.io", "v1", "infrastructures", "Infrastructure", namespaced=False)
CLUSTER_OPERATOR = Kind("config.openshift.io", "v1", "clusteroperators", "ClusterOperator", namespaced=False)
RESOURCE_DEFINITION = Kind(
    "apiextensions.k8s.io", "v1", "customresourcedefinitions", "CustomResourceDefinition", namespaced=False
)
CLUSTER_SERVICE_VERSION = Kind("operators.coreos.com", "v1alpha1", "clusterserviceversions", "ClusterServiceVersion")
SELF_SUBJECT_ACCESS_REVIEW = Kind(
    "authorization.k8s.io", "v1", "selfsubjectaccessreviews", "SelfSubjectAccessReview", namespaced=False
)
SELF_SUBJECT_RULES_REVIEW = Kind(
    "authorization.k8s.io", "v1", "selfsubjectrulesreviews", "SelfSubjectRulesReview", namespaced=False
)
OPERATOR_CONDITION = Kind("operators.coreos.com", "v2", "operatorconditions", "OperatorCondition")
"""The object in which an operator reports its conditions to OLM."""
TOKEN_REVIEW = Kind("authentication.k8s.io", "v1", "tokenreviews", "TokenReview", namespaced=False)
SUBJECT_ACCESS_REVIEW = Kind(
    "authorization.k8s.io", "v1", "subjectaccessreviews", "SubjectAccessReview", namespaced=False
)

DELIVERIES = {kind.kind: kind for kind in (MACHINE_CONFIG, DAEMON_SET)}
"""The ways to deliver the host configuration and agent to the DPUs, by value of `--host-configuration`."""

_KNOWN_KINDS = {
    (kind.api_version, kind.kind): kind
    for kind in (
        CONFIG_MAP,
        CONTENT_SOURCES,
        DIGEST_MIRRORS,
        TAG_MIRRORS,
        SECRET,
        SERVICE_ACCOUNT,
        SERVICE,
        ENDPOINTS,
        EVENT,
        NODE,
        NAMESPACE,
        DAEMON_SET,
        ROLE,
        CLUSTER_ROLE,
        CLUSTER_ROLE_BINDING,
        ROLE_BINDING,
        MACHINE_CONFIG,
        MACHINE_CONFIG_POOL,
        MACHINE_OS_CONFIG,
        MACHINE_OS_BUILD,
        MACHINE_CONFIGURATION,
        OVN_KUBE_CONFIG,
        OPERATOR_NETWORK,
        CONFIG_NETWORK,
        CLUSTER_VERSION,
        INFRASTRUCTURE,
        CLUSTER_OPERATOR,
        RESOURCE_DEFINITION,
        DEPLOYMENT,
        REPLICA_SET,
        POD,
        VOLUME,
        DISRUPTION_BUDGET,
        LEASE,
        VALIDATING_WEBHOOK,
        VALIDATING_POLICY,
        VALIDATING_POLICY_BINDING,
        MUTATING_WEBHOOK,
        MUTATING_POLICY,
        MUTATING_POLICY_BINDING,
        SRIOV_NODE_STATE,
        SRIOV_POLICY,
        SRIOV_CONFIG,
        NETWORK_ATTACHMENT,
        NETWORK_STATE,
        NETWORK_CONFIG_POLICY,
        NODE_MAINTENANCE,
        KUBELET_CONFIG,
    )
}


def kind_of(obj: Obj) -> Kind:
    """Return the type of an object. For an unknown type, the plural and the scope are only guesses."""
    api_version = str(obj["apiVersion"])
    kind = str(obj["kind"])
    group, _, version = api_version.rpartition("/")
    return _KNOWN_KINDS.get((api_version, kind)) or Kind(group, version, f"{kind.lower()}s", kind)
