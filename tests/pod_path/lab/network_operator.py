"""A stand-in for the cluster-network-operator, which runs the real OVN-Kubernetes and Multus in the tenant."""

import base64
import re

from tests.pod_path.lab import card, manifests, tenant_config
from tests.pod_path.lab.machines import ADDRESSES, WORKER
from tools.lab.cluster.client import ApiError
from tools.lab.hosts.neighbours import FULL, ON_HOST
from tools.lab.tenant import upgrade
from tools.lab.tenant.tenant import NAMESPACE


class NetworkOperator:
    def __init__(self, cluster, neighbours):
        self._cluster = cluster
        self._tenant = cluster.admin
        self._ovnkube = neighbours.ovnkube
        self._offload = None
        self._values = {
            "ovnkube": neighbours.ovnkube.reference,
            "multus": neighbours.multus.reference,
            "release": neighbours.ovnkube.release,
            "zone": neighbours.ovnkube.if_supported("--zone=${K8S_NODE}"),
            "interconnect": neighbours.ovnkube.if_supported("--enable-interconnect"),
            "api_address": cluster.node_network_address,
            "api_port": cluster.ports.api,
        }

    def install(self):
        """Replace the example tenant's workloads, which can't run."""
        access = self._cluster.network_access("ovn-kubernetes-control-plane", "system:masters")
        conf = tenant_config.install(self._tenant, self._ovnkube, access.server)
        if self._ovnkube.is_v1_1:
            # As in 008-script-lib.yaml of release 4.20. With egress IP, the hosts' ovnkube crashes.
            conf = re.sub(r"enable-(egress-\w+|multi-external-gateway)=true\n", "", conf)
        self._create("ConfigMap", ON_HOST, data={"ovnkube.conf": conf})
        pair = self._cluster.authority.server(addresses=(ADDRESSES[WORKER],))
        credentials = {"kubeconfig": access.kubeconfig(), "tls.crt": pair.cert, "tls.key": pair.key}
        self._create("Secret", "control-plane", stringData=credentials)

        upgrade.NetworkOperator(self._tenant).aim(self._ovnkube.release)
        self._tenant.delete(upgrade.DEPLOYMENT, "ovnkube-control-plane", NAMESPACE)
        for name in (FULL, ON_HOST):
            self._tenant.delete(upgrade.DAEMON_SET, name, NAMESPACE)
        mode = '--init-ovnkube-controller "${K8S_NODE}" --gateway-interface br-ex'
        for name in ("control-plane", "ovnkube", "multus"):
            for item in manifests.render(name, mode=mode, **self._values):
                self._tenant.apply(item)

    def sync(self):
        """Let the hosts' ovnkube request the management functions that the administrator has configured."""
        offload = self._tenant.get("v1/ConfigMap", "hardware-offload-config", "openshift-network-operator")["data"]
        if offload != self._offload:
            count = offload.get("mgmt-port-resource-count", "1")
            self._tenant.apply(self._hosts_daemon_set(offload["mgmt-port-resource-name"], count))
            self._offload = offload

    def enable_webhook(self):
        configuration = self._tenant.get(*tenant_config.WEBHOOKS)
        for each in configuration["webhooks"]:
            del each["matchConditions"]
            each["clientConfig"] = {
                "url": each["clientConfig"]["url"].replace("127.0.0.1", ADDRESSES[WORKER]),
                "caBundle": base64.b64encode(self._cluster.authority.cert.encode()).decode(),
            }
        self._tenant.replace(configuration)

    def webhook_is_enforced(self):
        """Return whether the webhook rejects an administrator who sets an annotation of ovnkube by nodes/status."""
        node = self._tenant.get("v1/Node", WORKER)
        node["metadata"]["annotations"]["k8s.ovn.org/node-chassis-id"] = "rejected"
        try:
            self._tenant.request("PUT", f"/api/v1/nodes/{WORKER}/status", node, query="dryRun=All")
        except ApiError as error:
            return "denied the request" in str(error)
        return False

    def _hosts_daemon_set(self, resource, count):
        mode = "--ovnkube-node-mode dpu-host --gateway-interface derive-from-mgmt-port"
        mode += f" --ovnkube-node-mgmt-port-dp-resource-name {resource}"
        if self._ovnkube.is_v1_1:
            # Upstream's v1.1 needs the name before it resolves the resource (fixed by e64f54089).
            mode += f" --ovnkube-node-mgmt-port-netdev {card.PORT}v0"
        (daemon_set,) = manifests.render("ovnkube", mode=mode, **self._values)
        daemon_set["metadata"]["name"] = ON_HOST
        daemon_set["spec"]["selector"]["matchLabels"]["app"] = ON_HOST
        daemon_set["spec"]["template"]["metadata"]["labels"]["app"] = ON_HOST

        pod = daemon_set["spec"]["template"]["spec"]
        (term,) = pod["affinity"]["nodeAffinity"]["requiredDuringSchedulingIgnoredDuringExecution"]["nodeSelectorTerms"]
        term["matchExpressions"][0]["operator"] = "Exists"
        pod["volumes"][0]["configMap"]["name"] = ON_HOST
        ovnkube = pod["containers"][-1]
        ovnkube["env"].append({"name": "OVNKUBE_NODE_MGMT_PORT_DP_RESOURCE_NAME", "value": resource})
        ovnkube["resources"] = {"requests": {resource: count}, "limits": {resource: count}}
        pod["containers"] = [ovnkube]
        return daemon_set

    def _create(self, kind, name, **content):
        metadata = {"name": name, "namespace": NAMESPACE}
        self._tenant.create({"apiVersion": "v1", "kind": kind, "metadata": metadata, **content})
