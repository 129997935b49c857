"""What the DPU's ovnkube knows of its host: a file for the stand-in, or a real tenant for a real ovnkube."""

import contextlib
import json
import socket
import tempfile
from pathlib import Path

from dpu_operator.model.clusters import TenantKey
from tests.dpu.matrix import GUEST
from tests.nodes.node_images import OVN
from tests.nodes.node_site import HOST
from tests.ovn import image
from tests.ovn.image import STAND_IN
from tests.ovn.namespaces import in_namespace, network_of
from tests.ovn.pod import Machine
from tests.pod_path.lab import tenant_config
from tests.pod_path.lab.neighbour_images import Ovnkube
from tests.unit.operator.plan import plan_inputs
from tools.lab.cluster.client import annotations_of, name_of
from tools.lab.cluster.proxy import ProxyThread
from tools.lab.lab import Lab
from tools.lab.nodes import system
from tools.lab.tenant.tenant import NAMESPACE
from tools.programs import artifacts
from tools.programs.waiting import eventually
from tools.virtual_dpu import gateway_flows, paths
from tools.virtual_dpu.qemu import vm as guest

SUBNET, POD_GATEWAY, MANAGEMENT_ADDRESS = "10.128.0.0/23", "10.128.0.1", "10.128.0.2"
_HOST_ADDRESS = f"{guest.HOST_ADDRESS}/24"


def _write_disk(root, target):
    command = ["/sbin/mke2fs", "-q", "-t", "ext4", "-O", "^has_journal", "-d", root, target, "2G"]
    artifacts.step("writing the disk with the pod's image", command)


class StandInTenant:
    """For `guest/ovnkube.py`, on Debian's OVN."""

    kubeconfig = "users: []"

    def __init__(self):
        self.plan = plan_inputs.planned()
        self.disk = self.build_disk()
        self._vm = None

    @staticmethod
    def build_disk():
        archive = system.debian(OVN)

        def build(target):
            with tempfile.TemporaryDirectory() as root:
                artifacts.step("unpacking the pod's image", ["tar", "--numeric-owner", "-xf", archive, "-C", root])
                _write_disk(root, target)

        return artifacts.build_once(paths.host() / f"{archive.stem}.ext4", "making the pod's image", build)

    def connect(self, vm):
        self._vm = vm
        for file in (*STAND_IN, GUEST / "ovnkube.py", Path(gateway_flows.__file__)):
            vm.write(f"/image/usr/bin/{file.name}", file.read_text())
        vm.write("/image/usr/bin/ovnkube", '#!/bin/sh\nexec python3 -ES /usr/bin/ovnkube.py "$@"\n', mode=0o755)

    def set_sandbox(self, sandbox):
        """Give the pod a new sandbox on the second virtual function, or none."""
        state = {"host": _HOST_ADDRESS, "subnet": SUBNET, "pod": self.pod_address(), "sandbox": sandbox}
        self._vm.write("/var/lib/ovn-ic/etc/new.json", json.dumps(state))
        self._vm.sh("cd /var/lib/ovn-ic/etc && mv new.json tenant.json")

    def pod_address(self):
        return "10.128.0.3"

    def stop(self):
        pass


class RealTenant:
    """The tenant's API server with ovnkube's cluster manager. It writes what the host's own ovnkube would."""

    def __init__(self, folder):
        self.ovnkube = Ovnkube()
        self.disk = folder / "image.ext4"
        _write_disk(self.ovnkube.root, self.disk)
        self._running = contextlib.ExitStack()
        self.lab = self._running.enter_context(Lab(folder / "lab"))
        self.tenant = self.lab.tenant.admin
        self.lab.tenant.start_controller_manager("endpointslice,serviceaccount")
        text = tenant_config.install(self.tenant, self.ovnkube, self.lab.tenant.url)
        conf = self.tenant.get("v1/ConfigMap", "ovnkube-config", NAMESPACE)
        tenant = plan_inputs.at_release(plan_inputs.example_tenant(), self.ovnkube.release)
        tenant = plan_inputs.with_object(tenant, TenantKey.OVNKUBE_CONFIG, conf)
        self.plan = plan_inputs.planned(tenant, plan_inputs.example_infra(ovnKubeImage="ovnkube"))
        self.kubeconfig = self.lab.tenant.access("ovnkube", ("system:masters",)).kubeconfig()
        self._report_host()
        self._start_cluster_manager(folder, text)

    def stop(self):
        self._running.close()

    def _report_host(self):
        """Do without node identity, and report the host before the cluster manager can give it another subnet."""
        self.tenant.delete(*tenant_config.WEBHOOKS)
        for name in set(map(name_of, self.tenant.list("v1/Node"))) - {HOST}:
            self.tenant.delete("v1/Node", name)
        examples = dict.fromkeys(annotations_of(self.tenant.get("v1/Node", HOST)))
        annotations = {
            "k8s.ovn.org/node-subnets": {"default": [SUBNET]},
            "k8s.ovn.org/primary-dpu-host-addr": {"ipv4": _HOST_ADDRESS},
            "k8s.ovn.org/host-cidrs": [_HOST_ADDRESS],
            "k8s.ovn.org/node-mgmt-port": {"default": {"PfId": 0, "FuncId": 0}},
        }
        metadata = {
            "annotations": examples | {key: json.dumps(value) for key, value in annotations.items()},
            "labels": {"k8s.ovn.org/dpu-host": ""},
        }
        self.tenant.patch("v1/Node", HOST, {"metadata": metadata})
        addresses = [{"type": "InternalIP", "address": guest.HOST_ADDRESS}]
        self.tenant.patch("v1/Node", HOST, {"status": {"addresses": addresses}}, subresource="status")

    def _start_cluster_manager(self, folder, conf):
        master = Machine(folder / "master-0", image.from_unpacked(folder / "image", self.ovnkube.root / "usr"))
        self._running.callback(master.stop)
        ports = self.lab.tenant.ports
        listener = in_namespace(network_of(master), socket.create_server, ("127.0.0.1", ports.proxy))
        self._running.callback(ProxyThread(ports.proxy, ports.api, listener).close)
        files = {"ovnkube.conf": conf, "kubeconfig": self.kubeconfig, "ca.crt": self.lab.tenant.authority.cert}
        for name, text in files.items():
            master.path(f"/etc/{name}").write_text(text)
        # ovnkube requires a token, whatever the kubeconfig contains.
        master.service(
            "cluster-manager", "env", "K8S_TOKEN=unused", "ovnkube", "--init-cluster-manager=master-0",
            "--config-file=/etc/ovnkube.conf", "--k8s-kubeconfig=/etc/kubeconfig", "--k8s-cacert=/etc/ca.crt",
            "--gateway-v4-masquerade-subnet=169.254.0.0/17",
            *self.ovnkube.if_supported("--enable-interconnect").split(),
        )  # fmt: skip

    def connect(self, machine):
        ports = self.lab.tenant.ports
        proxy = f"/lib/systemd/systemd-socket-proxyd {guest.HOST}:{ports.api}"
        machine.service("tenant-api", f"exec systemd-socket-activate --listen=127.0.0.1:{ports.proxy} {proxy}")
        machine.write("/run/pod/objects/tenant-cluster-ca.crt/ca.crt", self.lab.tenant.authority.cert)
        spec = {"nodeName": HOST, "containers": [{"name": "web", "image": "web"}]}
        metadata = {"name": "web", "namespace": "default"}
        return self.tenant.create({"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": spec})

    def set_sandbox(self, sandbox):
        details = json.dumps({"default": {"pfId": "0", "vfId": "1", "sandboxId": sandbox}}) if sandbox else None
        patch = {"metadata": {"annotations": {"k8s.ovn.org/dpu.connection-details": details}}}
        self.tenant.patch("v1/Pod", "web", patch, "default")

    def pod_address(self):
        def networks():
            annotations = self.tenant.get("v1/Pod", "web", "default")["metadata"].get("annotations", {})
            return annotations.get("k8s.ovn.org/pod-networks")

        found = json.loads(eventually(networks, "the pod's address", timeout=600, every=1))
        return found["default"]["ip_addresses"][0].partition("/")[0]
