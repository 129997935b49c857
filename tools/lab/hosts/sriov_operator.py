"""A stand-in for the SR-IOV network operator. The paths are those of openshift/sriov-network-operator, release-4.22."""

from tools.lab.cluster import mco_rules
from tools.lab.cluster.client import Client, Object, annotations_of, name_of
from tools.lab.hosts.workers import SRIOV, daemon_set_pod
from tools.lab.kubelets import kubelet

POLICY = "sriovnetwork.openshift.io/v1/SriovNetworkNodePolicy"
CONFIG = "sriovnetwork.openshift.io/v1/SriovOperatorConfig"
PLUGIN = "sriov-device-plugin"
_INIT_CONTAINER = f"{PLUGIN}-init"
_STARTED_IN_BOOT = "dpu-lab.invalid/started-in-boot"


def settings(**spec: object) -> Object:
    """Return the SriovOperatorConfig that OpenShift's manual has the administrator create, with more fields."""
    api_version, _, kind = CONFIG.rpartition("/")
    own = {"enableInjector": True, "enableOperatorWebhook": True, "logLevel": 2, **spec}
    return {"apiVersion": api_version, "kind": kind, "metadata": {"name": "default", "namespace": SRIOV}, "spec": own}


def render_device_plugin(api: Client) -> bool:
    """Keep the device plugin's DaemonSet in line with the feature gate, and return whether it has its init container.

    The gate is on by default (pkg/featuregate/featuregate.go, bindata/manifests/plugins/sriov-device-plugin.yaml).
    """
    gates = (api.find(CONFIG, "default", SRIOV) or {}).get("spec", {}).get("featureGates") or {}
    gated = bool(gates.get("blockDevicePluginUntilConfigured", True))
    spec: Object = {"hostNetwork": True, "containers": [{"name": PLUGIN, "image": PLUGIN}]}
    spec["tolerations"] = [{"operator": "Exists"}]
    if gated:
        spec["initContainers"] = [{"name": _INIT_CONTAINER, "image": PLUGIN}]
    labels = {"app": PLUGIN}
    api.apply(
        {
            "apiVersion": "apps/v1",
            "kind": "DaemonSet",
            "metadata": {"name": PLUGIN, "namespace": SRIOV},
            "spec": {"selector": {"matchLabels": labels}, "template": {"metadata": {"labels": labels}, "spec": spec}},
        }
    )
    return gated


def run_device_plugin(api: Client, node: Object, *, gated: bool, reaches_services: bool) -> dict[str, str]:
    """Run the device plugin on a host, and return the resources that it offers.

    Its init container runs at every boot, and reaches the API server through the Service `kubernetes`
    (`runWaitForConfigCmd` in cmd/sriov-network-config-daemon/waitforconfig.go).
    """
    labels = node["metadata"].get("labels") or {}
    policies = [each["spec"] for each in api.list(POLICY) if each["spec"]["nodeSelector"].items() <= labels.items()]
    if not policies:
        return {}
    pod = daemon_set_pod(api, SRIOV, PLUGIN, name_of(node))
    boot = f"{node['status']['nodeInfo']['bootID']} {annotations_of(node).get(mco_rules.CURRENT)}"
    if annotations_of(pod).get(_STARTED_IN_BOOT) != boot:
        if gated and not reaches_services:
            error = "failed to set annotation on pod: dial tcp 172.30.0.1:443: i/o timeout"
            kubelet.report_pod(api, pod, kubelet.Failure(error, _INIT_CONTAINER, init=True))
            return {}
        pod = api.patch("v1/Pod", name_of(pod), {"metadata": {"annotations": {_STARTED_IN_BOOT: boot}}}, SRIOV)
    kubelet.report_pod(api, pod, None)
    return {f"openshift.io/{policy['resourceName']}": str(_count(policy)) for policy in policies}


def _count(policy: Object) -> int:
    """Return the number of functions in a range such as `ens1f0#1-7`, or of the whole port."""
    first, _, last = (policy["nicSelector"].get("pfNames") or [""])[0].partition("#")[2].partition("-")
    return int(last) - int(first) + 1 if last else int(policy["numVfs"])
