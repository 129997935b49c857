"""Adapts the lab's example tenant to a real ovnkube: its CRDs and its ovnkube.conf."""

from tools.lab.cluster.openshift import Definitions
from tools.lab.tenant.tenant import NAMESPACE

WEBHOOKS = "admissionregistration.k8s.io/v1/ValidatingWebhookConfiguration", "network-node-identity.openshift.io"
_FEATURES = (
    "egress-ip", "egress-firewall", "egress-qos", "egress-service", "multi-network", "admin-network-policy",
    "multi-external-gateway",
)  # fmt: skip
"""The features that the cluster-network-operator enables: by flags up to 4.21, and later in ovnkube.conf."""
_TYPES = (
    ("k8s.cni.cncf.io/v1alpha1", "ipamclaims", "IPAMClaim", "Namespaced"),
    ("k8s.ovn.org/v1", "adminpolicybasedexternalroutes", "AdminPolicyBasedExternalRoute", "Cluster"),
    ("k8s.ovn.org/v1", "clusteruserdefinednetworks", "ClusterUserDefinedNetwork", "Cluster"),
    ("k8s.ovn.org/v1", "egressfirewalls", "EgressFirewall", "Namespaced"),
    ("k8s.ovn.org/v1", "egressips", "EgressIP", "Cluster"),
    ("k8s.ovn.org/v1", "egressqoses", "EgressQoS", "Namespaced"),
    ("k8s.ovn.org/v1", "egressservices", "EgressService", "Namespaced"),
    ("k8s.ovn.org/v1", "userdefinednetworks", "UserDefinedNetwork", "Namespaced"),
    ("policy.networking.k8s.io/v1alpha1", "adminnetworkpolicies", "AdminNetworkPolicy", "Cluster"),
    ("policy.networking.k8s.io/v1alpha1", "baselineadminnetworkpolicies", "BaselineAdminNetworkPolicy", "Cluster"),
)
"""The CRDs that ovnkube waits for indefinitely."""


def install(tenant, ovnkube, server):
    """Prepare the tenant for an ovnkube that reaches it at the URL `server`, and return its ovnkube.conf."""
    types = Definitions(tuple(_definition(*each) for each in _TYPES))
    types.install(tenant)
    tenant.apply({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": "openshift-host-network"}})

    conf = tenant.get("v1/ConfigMap", "ovnkube-config", NAMESPACE)["data"]["ovnkube.conf"]
    conf = conf.replace("172.30.0.0/16", "10.96.0.0/16")  # the Service range of the lab's API server
    conf = conf.replace("https://api-int.tenant-1.example.com:6443", server)
    conf = conf.replace("enable-udp-aggregation=true\n", "")  # it writes to a part of sysfs that the card replaces
    features = "".join(f"enable-{feature}=true\n" for feature in _FEATURES)
    if ovnkube.has_primary_networks:
        features += "enable-preconfigured-udn-addresses=true\n"
    conf = conf.replace("[ovnkubernetesfeature]\n", f"[ovnkubernetesfeature]\n{features}")
    tenant.patch("v1/ConfigMap", "ovnkube-config", {"data": {"ovnkube.conf": conf}}, NAMESPACE)
    types.wait(tenant)
    return conf


def _definition(api_version, plural, kind, scope):
    """Return a CustomResourceDefinition that accepts any content."""
    group, _, version = api_version.partition("/")
    schema = {"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": True}}
    return {
        "apiVersion": "apiextensions.k8s.io/v1",
        "kind": "CustomResourceDefinition",
        # The API server requires this annotation for groups under k8s.io.
        "metadata": {"name": f"{plural}.{group}", "annotations": {"api-approved.kubernetes.io": "unapproved, a test"}},
        "spec": {
            "group": group,
            "scope": scope,
            "names": {"kind": kind, "plural": plural, "singular": kind.lower()},
            "versions": [
                {"name": version, "served": True, "storage": True, "schema": schema, "subresources": {"status": {}}}
            ],
        },
    }
