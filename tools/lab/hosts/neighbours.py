"""One pass of everything that reacts to a host's labels and reboots, except the machine-config-operator.

It keeps no state of its own, and needs only a few methods of `Client`, so the unit tests run it on objects in memory.
"""

import functools
import itertools
from collections.abc import Collection, Iterator
from dataclasses import dataclass

from tools.lab.cluster import daemon_rules, mco, mco_rules
from tools.lab.cluster.client import Client, Object, annotations_of, is_ready, name_of, namespace_of
from tools.lab.hosts import cards, multus, ovnkube, pod_functions, sriov_operator
from tools.lab.hosts.workers import NETWORK_LABEL, daemon_set_pod
from tools.lab.kubelets import faults, kubelet
from tools.lab.tenant.tenant import NAMESPACE

FULL = "ovnkube-node"
"""The tenant's DaemonSet for nodes with their own network."""
ON_HOST = "ovnkube-node-dpu-host"
"""The tenant's DaemonSet for nodes with a DPU."""
NO_NETWORK = "container runtime network not ready: no CNI configuration file"
"""Why a host is NotReady while its ovnkube is not."""


@dataclass(frozen=True)
class _DpuPod:
    pod: Object
    dpu: str
    variables: dict[str, str]


def step(tenant: Client, infra: Client, hosts: Collection[str], *, only_cordoned: bool = False) -> None:
    """Bring the pods and Nodes of the hosts, and the pods on their DPUs, in line with the state of both clusters."""
    cards.step(tenant, infra, hosts)
    for pod in tenant.list("v1/Pod"):
        if "deletionTimestamp" in pod["metadata"]:
            kubelet.sync_pod(tenant, pod)
    gated = sriov_operator.render_device_plugin(tenant)
    dpu_pods = list(_dpu_pods(infra))
    for each in dpu_pods:
        if "TENANT_K8S_NODE" not in each.variables:
            kubelet.report_pod(infra, each.pod, kubelet.Failure("", "wait-for-mapping", init=True))
    for node in tenant.list("v1/Node"):
        if only_cordoned and not node["spec"].get("unschedulable"):
            continue
        if name_of(node) not in hosts:
            _run_workloads(tenant, node, has_network=True)
        elif not is_silent(node) and mco_rules.CURRENT in annotations_of(node):
            serving = next((pod for pod in dpu_pods if pod.variables.get("TENANT_K8S_NODE") == name_of(node)), None)
            _run_host(tenant, infra, node, serving, gated=gated)


def is_silent(node: Object) -> bool:
    """Return whether a node is cut off from the API server, so that nothing on it reports."""
    return any(each["type"] == "Ready" and each["status"] == "Unknown" for each in node["status"]["conditions"])


def has_switch(tenant: Client, node: Object, annotation: str = mco_rules.CURRENT) -> bool:
    """Return whether Open vSwitch runs on a host with the configuration that this annotation names."""
    config = tenant.find(mco.CONFIG, annotations_of(node)[annotation])
    return daemon_rules.starts("openvswitch.service", config, daemon_rules.masks_of(node))


def ovnkube_pod(tenant: Client, node: Object) -> Object:
    """Return the host's ovnkube pod, of the DaemonSet that its label selects (CNO's bindata/network/ovn-kubernetes)."""
    wanted, other = (ON_HOST, FULL) if NETWORK_LABEL in node["metadata"]["labels"] else (FULL, ON_HOST)
    tenant.delete("v1/Pod", f"{other}-{name_of(node)}", NAMESPACE, grace=0)
    return daemon_set_pod(tenant, NAMESPACE, wanted, name_of(node))


def _run_host(tenant: Client, infra: Client, node: Object, serving: _DpuPod | None, *, gated: bool) -> None:
    uses_dpu = NETWORK_LABEL in node["metadata"]["labels"]
    switch = has_switch(tenant, node)
    pod = ovnkube_pod(tenant, node)
    served = False
    if serving is not None:
        failure = ovnkube.start_on_dpu(tenant, node, infra.get("v1/Node", serving.dpu), serving.variables)
        served = failure is None and faults.FAIL not in annotations_of(serving.pod)
        if faults.FAIL not in annotations_of(serving.pod):
            kubelet.report_pod(infra, serving.pod, failure)
    failure = None if uses_dpu else ovnkube.start_full(tenant, node, has_switch=switch)
    reaches_services = served if uses_dpu else failure is None
    devices = sriov_operator.run_device_plugin(tenant, node, gated=gated, reaches_services=reaches_services)
    if uses_dpu:
        has_function = _has_management_functions(tenant, devices)
        failure = ovnkube.start_on_host(tenant, node, has_switch=switch, has_function=has_function)
    kubelet.report_pod(tenant, pod, failure)
    kubelet.report_node(tenant, node, NO_NETWORK if failure else "", devices)
    dpu_pod = serving.pod if serving and uses_dpu else None
    _run_workloads(tenant, node, has_network=reaches_services and failure is None, dpu_pod=dpu_pod)


def _offload_config(tenant: Client) -> Object:
    config = tenant.find("v1/ConfigMap", "hardware-offload-config", "openshift-network-operator") or {}
    return dict(config.get("data", {}))


def management_functions(tenant: Client) -> int:
    """Return how many functions the hosts' ovnkube requests (cluster-network-operator, ovn_kubernetes.go)."""
    return int(_offload_config(tenant).get("mgmt-port-resource-count", 1))


def _has_management_functions(tenant: Client, devices: dict[str, str]) -> bool:
    config = _offload_config(tenant)
    offered = devices.get(config.get("mgmt-port-resource-name", ""), "0")
    return int(offered) >= int(config.get("mgmt-port-resource-count", 1))


def _run_workloads(tenant: Client, node: Object, *, has_network: bool, dpu_pod: Object | None = None) -> None:
    """Start the scheduled pods. On a host, one without a virtual function gets no network (cni/cni.go)."""
    pods = tenant.list("v1/Pod", fields=f"spec.nodeName={name_of(node)}")
    is_host = NETWORK_LABEL in node["metadata"]["labels"]
    find_attachment = functools.partial(tenant.find, "k8s.cni.cncf.io/v1/NetworkAttachmentDefinition")
    pod_functions.disconnect_completed(tenant, pods)
    for pod in itertools.filterfalse(kubelet.has_ended, pods):
        if is_ready(pod) or pod["metadata"].get("labels", {}).get("app") in (FULL, ON_HOST, sriov_operator.PLUGIN):
            continue
        if pod["spec"].get("hostNetwork"):
            kubelet.report_pod(tenant, pod, None)
        elif is_host and (error := multus.sandbox_error(pod, find_attachment)):
            kubelet.report_pod(tenant, pod, kubelet.Failure(error))
        elif has_network:
            kubelet.report_pod(tenant, pod, pod_functions.connect(tenant, pod, pods, dpu_pod) if dpu_pod else None)
        else:
            kubelet.report_pod(tenant, pod, kubelet.Failure("the node has no pod network"))


def _dpu_pods(infra: Client) -> Iterator[_DpuPod]:
    """Return the operator's pods on the DPUs, with the variables that it has written for each."""
    for config in infra.list("v1/ConfigMap", fields="metadata.name=ovnkube-node-env"):
        for pod in infra.list("v1/Pod", namespace_of(config), labels=f"app={FULL}"):
            if (dpu := pod["spec"].get("nodeName")) and "deletionTimestamp" not in pod["metadata"]:
                lines = (line.partition("=") for line in (config.get("data") or {}).get(dpu, "").splitlines())
                yield _DpuPod(pod, dpu, {name: value for name, _, value in lines})
