"""The lab with the operator running, and the real control plane of OVN-Kubernetes in its tenant."""

import base64
import contextlib
import json
import re
import socket
import subprocess
import sys

from tests.ovn.pod import Machine
from tests.ovn.real import card
from tests.ovn.real.network import in_namespace
from tools.lab import system_pods
from tools.lab.cluster import mco, mco_rules
from tools.lab.cluster.client import ApiError
from tools.lab.cluster.openshift import Definitions
from tools.lab.cluster.proxy import ProxyThread
from tools.lab.demo_steps import report
from tools.lab.hosts import workers
from tools.lab.lab import DPUS, Lab
from tools.lab.stage import Stage, config
from tools.lab.tenant.tenant import NAMESPACE
from tools.lab.tenant.upgrade import NetworkOperator
from tools.programs.ports import free_port
from tools.programs.waiting import eventually

INFRA_NAMESPACE = "tenant-1"
HOST, WORKER, DPU = "dpu-host-0", "worker-0", "dpu-0"
DPU_HOST_LABEL = "network.operator.openshift.io/dpu-host"
_CLUSTER_MANAGER = "ovn-kubernetes-control-plane"
_MASQUERADE = "169.254.0.0/17"
"""OpenShift's default from 4.17 on. That of ovnkube has no room for primary networks."""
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


class Cluster:
    """Both clusters. The tenant's API server is reachable on the loopback of each machine that calls `connect`."""

    def __init__(self, folder, ovnkube):
        self.ovnkube = ovnkube
        self.lab = Lab(folder / "lab")
        self.stage = Stage(self.lab, folder / "operator")
        self.infra, self.tenant = self.lab.infra.admin, self.lab.tenant.admin
        self._folder = folder
        self._config_file = folder / "tenant-1.yaml"
        self._master = None
        self._proxies = []
        self._conf = ""
        self._mco = mco.MachineConfigOperator(self.lab.tenant.access("dpu-lab-mco", ("system:masters",), direct=True))
        self._running = contextlib.ExitStack()

    def start(self):
        self.stage.folder.mkdir()
        self.lab.up()
        self.lab.tenant.start_controller_manager("csrsigning,endpointslice,serviceaccount,namespace")
        self._prepare_tenant()
        self._mco.start()
        self._running.callback(self._mco.stop)
        self._master = Machine(self._folder / "master-0", self.ovnkube.image)
        self._proxies.append(self.connect(self._master))
        self._start_identity()
        kubeconfig = self.lab.tenant.access(_CLUSTER_MANAGER, ("system:masters",)).kubeconfig()
        self._master.path("/etc/cluster-manager.kubeconfig").write_text(kubeconfig)
        flags = ("--init-cluster-manager=master-0", "--k8s-kubeconfig=/etc/cluster-manager.kubeconfig")
        self._master.service("cluster-manager", *self.ovnkube_command(self._master, "master-0", *flags))
        self._start_operator()

    def stop(self):
        self._running.close()
        if self.stage.process.alive():
            self.stage.process.terminate()
        if self._master:
            self._master.stop()
        for proxy in self._proxies:
            proxy.close()
        self.lab.down()

    def connect(self, machine):
        """Forward the tenant's API port from a machine's loopback. The caller closes the returned proxy."""
        ports = self.lab.tenant.ports
        listener = in_namespace(machine.pid, socket.create_server, ("127.0.0.1", ports.proxy))
        return ProxyThread(ports.proxy, ports.api, listener)

    def ovnkube_command(self, machine, node, *flags, **env):
        """Write the tenant's configuration to one of its machines, and return the command that runs ovnkube there."""
        conf = self._conf
        if self.ovnkube.is_v1_1 and "--ovnkube-node-mode=dpu-host" in flags:
            # As in cluster-network-operator 4.20, 008-script-lib.yaml. With egress IP, this mode crashes.
            conf = re.sub(r"enable-(egress-\w+|multi-external-gateway)=true\n", "", conf)
        machine.path("/etc/ovnkube.conf").write_text(conf)
        machine.path("/etc/resolv.conf").write_text("nameserver 127.0.0.1\n")  # the egress firewall needs the file
        machine.path("/etc/tenant-ca.crt").write_text(self.lab.tenant.authority.cert)
        # ovnkube requires a token, whatever the kubeconfig contains.
        env = {"K8S_TOKEN": "unused", "K8S_NODE": node, "POD_NAME": "ovnkube", **env}
        return (
            "env", *(f"{key}={value}" for key, value in env.items()), "ovnkube", "--config-file=/etc/ovnkube.conf",
            "--k8s-cacert=/etc/tenant-ca.crt", f"--gateway-v4-masquerade-subnet={_MASQUERADE}",
            *self.ovnkube.if_supported("--enable-interconnect"), *flags,
        )  # fmt: skip

    def hosts(self, verb, *options):
        """Run a verb of `dpu-operator hosts`, assert that it succeeds, and return what it prints."""
        done = self.run("hosts", verb, *options, "--yes")
        assert done.returncode == 0
        return done.stdout

    def run(self, *words):
        """Run a command of `dpu-operator` as the administrator of both clusters."""
        tenant, infra = self.lab.tenant.admin_kubeconfig, self.lab.infra.admin_kubeconfig
        files = ("-f", self._config_file, f"--tenant-kubeconfig={tenant}", f"--infra-kubeconfig={infra}")
        done = subprocess.run(
            [sys.executable, "-m", "dpu_operator.cli", *words, *files],
            input="",
            capture_output=True,
            text=True,
            check=False,
        )
        print(done.stdout, done.stderr, sep="", end="")
        return done

    def annotations(self, node):
        return self.tenant.get("v1/Node", node)["metadata"].get("annotations", {})

    def _prepare_tenant(self):
        """Reduce the tenant to two workers without ovnkube annotations, at the release that matches this ovnkube."""
        types = Definitions(tuple(_definition(*each) for each in _TYPES))
        types.install(self.tenant)
        workers.install(self.tenant, ())
        system_pods.set_topology(self.tenant, "SingleReplica")  # it keeps only one ordinary worker
        port = {"name": card.PORT, "mac": card.PORT_MAC, "totalvfs": len(card.FUNCTIONS)}
        self.tenant.apply(workers.card_state(self.tenant.get("v1/Node", HOST), **port))
        self.tenant.patch("v1/Node", HOST, {"metadata": {"annotations": {mco_rules.REAL: ""}}})
        for node in self.tenant.list("v1/Node"):
            metadata = node["metadata"]
            if metadata["name"] not in (HOST, WORKER):
                self.tenant.delete("v1/Node", metadata["name"])
                continue
            labels = {key: None for key in metadata["labels"] if key.endswith("/dpu-host")}
            annotations = {key: None for key in metadata.get("annotations", {}) if key.startswith("k8s.ovn.org/")}
            self.tenant.patch("v1/Node", metadata["name"], {"metadata": {"labels": labels, "annotations": annotations}})
        self.tenant.apply({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": "openshift-host-network"}})

        conf = self.tenant.get("v1/ConfigMap", "ovnkube-config", NAMESPACE)["data"]["ovnkube.conf"]
        conf = conf.replace("172.30.0.0/16", "10.96.0.0/16")  # the Service range of the lab's API server
        conf = conf.replace("https://api-int.tenant-1.example.com:6443", self.lab.tenant.url)
        conf = conf.replace("enable-udp-aggregation=true\n", "")  # it writes to sysfs, which is read-only here
        features = "".join(f"enable-{feature}=true\n" for feature in _FEATURES)
        if self.ovnkube.has_primary_networks:
            features += "enable-preconfigured-udn-addresses=true\n"
        self._conf = conf.replace("[ovnkubernetesfeature]\n", f"[ovnkubernetesfeature]\n{features}")
        self.tenant.patch("v1/ConfigMap", "ovnkube-config", {"data": {"ovnkube.conf": self._conf}}, NAMESPACE)

        network_operator = NetworkOperator(self.tenant)
        for step in (
            network_operator.aim,
            network_operator.hosts,
            network_operator.nodes,
            network_operator.control_plane,
        ):
            step(self.ovnkube.release)
        self.lab.credentials.install()
        types.wait(self.tenant)

    def _start_identity(self):
        """Start the webhook and the CSR approver, as in cluster-network-operator, bindata/network/node-identity."""
        master, tenant, port = self._master, self.lab.tenant, free_port()
        tenant.authority.server().write(master.path("/etc/webhook-cert"), "tls")
        kubeconfig = tenant.access("network-node-identity", ("system:masters",)).kubeconfig()
        master.path("/etc/identity.kubeconfig").write_text(kubeconfig)
        common = ("ovnkube-identity", "--kubeconfig=/etc/identity.kubeconfig")
        master.service("approver", *common, "--disable-webhook", "--lease-namespace=openshift-network-node-identity")
        webhook = master.service(
            "webhook", *common, "--disable-approver", "--webhook-cert-dir=/etc/webhook-cert",
            "--webhook-host=127.0.0.1", f"--webhook-port={port}", f"--extra-allowed-user={_CLUSTER_MANAGER}",
            *self.ovnkube.if_supported("--enable-interconnect"),
        )  # fmt: skip
        self._proxies.append(
            in_namespace(master.pid, ProxyThread, port, port, socket.create_server(("127.0.0.1", port)))
        )

        configuration = self.tenant.get(*WEBHOOKS)
        for each in configuration["webhooks"]:
            each.pop("matchConditions", None)
            each["clientConfig"] = {
                "url": f"https://127.0.0.1:{port}/{each['name'].partition('.')[0]}",
                "caBundle": base64.b64encode(tenant.authority.cert.encode()).decode(),
            }
        self.tenant.replace(configuration)
        eventually(self._webhook_is_enforced, "the identity webhook", on_timeout=webhook.output)

    def _webhook_is_enforced(self):
        """Return whether the webhook rejects an administrator who sets an annotation of ovnkube by nodes/status."""
        node = self.tenant.get("v1/Node", WORKER)
        node["metadata"].setdefault("annotations", {})["k8s.ovn.org/node-chassis-id"] = "rejected"
        try:
            self.tenant.request("PUT", f"/api/v1/nodes/{WORKER}/status", node, query="dryRun=All")
        except ApiError as error:
            return "admission webhook" in str(error) and "denied the request" in str(error)
        return False

    def _start_operator(self):
        for name in set(DPUS) - {DPU}:
            self.infra.delete("v1/Node", name)
        self.stage.install()
        self.stage.tenant_namespace(INFRA_NAMESPACE)
        self.infra.patch("v1/Node", DPU, {"metadata": {"annotations": {"dpu.openshift.io/tenant-node": HOST}}})
        self.stage.process.start()
        resource = config(INFRA_NAMESPACE, ovnKubeImage="registry.example.com/ovn-kubernetes:test")
        self._config_file.write_text(json.dumps(resource))
        self.infra.create(resource)
        self.stage.wait_condition("MachineConfigApplied", "True")
        report(self.lab, self.stage, [DPU])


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
