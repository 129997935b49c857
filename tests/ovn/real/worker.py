"""A worker of the tenant, with or without a DPU. It runs the ovnkube that its Node's label selects, and its pods."""

import contextlib
import itertools
import json
import shutil
import uuid

from tests.ovn.pod import Machine
from tests.ovn.real import card as cards
from tests.ovn.real.cluster import DPU_HOST_LABEL
from tests.ovn.real.kubelet import Kubelet, describe
from tests.ovn.real.network import configure_address, ip, link_names
from tests.ovn.real.switch import TUN, Switch
from tests.ovn.real.systemd_standin import Systemd
from tests.ovn.real.workload import Sandbox
from tools.lab.hosts import neighbours

FULL, DPU_HOST = "full", "dpu-host"
"""The modes of ovnkube."""
PODS_NAMESPACE = "default"
_DATABASE = """
mkdir -p /run/ovn
[ -e /var/lib/ovn$0.db ] || ovsdb-tool create /var/lib/ovn$0.db /usr/share/ovn/ovn-$0.ovsschema
exec ovsdb-server /var/lib/ovn$0.db --remote=punix:/run/ovn/ovn$0_db.sock --unixctl=/run/ovn/ovn$0_db.ctl
"""
_NORTHD = """
until ovn-nbctl init -- set NB_Global . "name=$0" "options:name=$0"; do sleep 0.2; done
exec ovn-northd --pidfile
"""
_FINISHED = ("Succeeded", "Failed")
_MANAGEMENT_RESOURCE, _POD_RESOURCE = "openshift.io/mgmtvf", "openshift.io/podvf"
_CHECKPOINT = "/var/lib/kubelet/device-plugins/kubelet_internal_checkpoint"


class Worker(Kubelet):
    """One tenant node. Without a card it is an ordinary node, plugged into the router."""

    def __init__(self, folder, cluster, router, name, address, *, card=None):
        super().__init__(name)
        self.address = address
        self.system_id = str(uuid.uuid5(uuid.NAMESPACE_DNS, name))
        self.machine = None
        self.mode = ""
        self.name_server = "127.0.0.1"
        self.sandboxes = {}
        """Keyed by pod UID."""
        self._folders = (folder / name / f"boot-{number}" for number in itertools.count())
        self._cluster, self._router, self._card = cluster, router, card
        self._containers = {}
        self._free_functions = []
        self._services = contextlib.ExitStack()

    def boot(self, *, open_vswitch):
        """Boot or reboot. Only /var/lib survives: the databases and ovnkube's certificate."""
        with self.lock:
            previous = self.machine
            self.shut_down()
            self.machine = machine = Machine(next(self._folders), self._cluster.ovnkube.image)
            self._services.callback(machine.stop)
            if previous:
                shutil.copytree(previous.path("/var/lib"), machine.path("/var/lib"), symlinks=True)
            machine.mounts.append(TUN)
            self._services.callback(Systemd(machine).stop)
            self._services.callback(self._cluster.connect(machine).close)
            if self._card:
                machine.mounts += self._card.host_mounts
                self._card.attach(machine)
                self._services.callback(self._card.detach, machine)
            else:
                self._router.plug_in(machine, cards.PORT, self.name)
            if open_vswitch:
                mac = cards.PORT_MAC if self._card else "02:00:00:00:01:21"
                Switch(machine, self.system_id, cards.PORT, self.address, mac)
            else:
                configure_address(machine, cards.PORT, self.address)

    def shut_down(self):
        with self.lock:
            for sandbox in self.sandboxes.values():
                sandbox.stop()
            for container in self._containers.values():
                container.kill()
            self.sandboxes, self._containers, self.mode = {}, {}, ""
            self._services.close()

    def is_ready(self, mode):
        """Return whether ovnkube runs in this mode and has written the CNI configuration, as the kubelet requires."""
        return self.mode == mode and self._cni_configuration().exists()

    def sandbox(self, name):
        """Return the sandbox of a pod, or None if it has no network yet."""
        return next((each for each in list(self.sandboxes.values()) if each.name == name), None)

    def sbctl(self, *args):
        return self._containers["sbdb"].check_output("ovn-sbctl", "--timeout=20", *args)

    def restart_ovnkube(self):
        with self.lock:
            self._containers["ovnkube"].kill()
            self._cni_configuration().unlink(missing_ok=True)

    def describe(self):
        return describe(f"{self.name} ({self.mode})", self._containers.get("ovnkube"), self.last_error)

    def sync(self):
        labels = self._cluster.tenant.get("v1/Node", self.name)["metadata"]["labels"]
        mode = DPU_HOST if DPU_HOST_LABEL in labels else FULL
        if mode != self.mode:
            self._replace_ovnkube(mode)
        for name, container in self._containers.items():
            if not container.running():
                if name == "ovnkube":
                    self._cni_configuration().unlink(missing_ok=True)
                container.restart()
        if self.is_ready(mode):
            self._sync_pods()

    def _cni_configuration(self):
        return self.machine.path("/etc/cni/net.d/10-ovn-kubernetes.conf")

    def _replace_ovnkube(self, mode):
        """Do what the two DaemonSets of the cluster-network-operator do (bindata/network/ovn-kubernetes)."""
        for container in self._containers.values():
            container.kill()
        self._cni_configuration().unlink(missing_ok=True)
        machine, cluster = self.machine, self._cluster
        kubelet = cluster.lab.tenant.access(f"system:node:{self.name}", ("system:nodes",))
        machine.path("/etc/kubelet.kubeconfig").write_text(kubelet.kubeconfig())
        flags = [
            f"--init-node={self.name}", "--bootstrap-kubeconfig=/etc/kubelet.kubeconfig",
            "--cert-dir=/var/lib/ovnkube-node-certs", "--cert-duration=24h", "--disable-snat-multiple-gws",
            *cluster.ovnkube.if_supported(f"--zone={self.name}"),
        ]  # fmt: skip
        commands, env = {}, {}
        if mode == FULL:
            flags += [f"--init-ovnkube-controller={self.name}", "--gateway-interface=br-ex"]
            commands = {
                "nbdb": ("bash", "-c", _DATABASE, "nb"),
                "sbdb": ("bash", "-c", _DATABASE, "sb"),
                "northd": ("bash", "-c", _NORTHD, self.name),
                "ovn-controller": ("ovn-controller", "--pidfile"),
            }
        else:
            flags += [
                "--ovnkube-node-mode=dpu-host", "--gateway-interface=derive-from-mgmt-port",
                f"--ovnkube-node-mgmt-port-dp-resource-name={_MANAGEMENT_RESOURCE}",
            ]  # fmt: skip
            if cluster.ovnkube.is_v1_1:
                # Upstream's v1.1 needs the name before it resolves the resource (fixed by e64f54089).
                flags.append(f"--ovnkube-node-mgmt-port-netdev={cards.PORT}v0")
            count = neighbours.management_functions(cluster.tenant)
            env = {"PCIDEVICE_OPENSHIFT_IO_MGMTVF": ",".join(cards.FUNCTIONS[:count])}
            self._free_functions = list(cards.FUNCTIONS[count:])
        commands["ovnkube"] = cluster.ovnkube_command(machine, self.name, *flags, **env)
        self._containers = {name: machine.service(f"{mode}-{name}", *command) for name, command in commands.items()}
        self.mode = mode

    def _sync_pods(self):
        tenant, ovnkube = self._cluster.tenant, self._containers["ovnkube"]
        for pod in tenant.list("v1/Pod"):
            name, namespace, uid = (pod["metadata"][key] for key in ("name", "namespace", "uid"))
            if pod["spec"].get("nodeName") != self.name or not namespace.startswith((PODS_NAMESPACE, "dpu-verify-")):
                continue
            if pod["metadata"].get("deletionTimestamp"):
                self._stop_sandbox(uid, ovnkube)
                tenant.delete("v1/Pod", name, namespace, grace=0)
                continue
            if pod["status"].get("phase") in _FINISHED:
                continue
            if uid not in self.sandboxes:
                self._start_sandbox(pod, ovnkube)
            status = self.sandboxes[uid].status()
            if status["phase"] in _FINISHED:
                self._stop_sandbox(uid, ovnkube)
            if any(pod["status"].get(key) != status[key] for key in ("podIP", "phase")):
                tenant.patch("v1/Pod", name, {"status": status}, namespace, "status")

    def _stop_sandbox(self, uid, ovnkube):
        if sandbox := self.sandboxes.get(uid):
            links = link_names(self.machine)
            sandbox.disconnect(ovnkube)
            self.sandboxes.pop(uid).stop()
            if sandbox.devices:
                # ovnkube may return the function under a new name, which the card's static sysfs does not follow.
                (returned,), (device,) = link_names(self.machine) - links, sandbox.devices
                ip(self.machine, f"link set {returned} name {cards.PORT}v{cards.FUNCTIONS.index(device)}")
                self._free_functions.append(device)

    def _start_sandbox(self, pod, ovnkube):
        """Like a container runtime, discard the sandbox if the CNI request fails. The next sync tries again."""
        devices = self._allocate(pod) if self.mode == DPU_HOST else []
        with contextlib.ExitStack() as on_failure:
            sandbox = Sandbox(self.machine, pod, devices)
            on_failure.callback(sandbox.stop)
            on_failure.callback(sandbox.disconnect, ovnkube)
            sandbox.connect(ovnkube, self.name_server)
            on_failure.pop_all()
        self.sandboxes[pod["metadata"]["uid"]] = sandbox
        self._free_functions = [each for each in self._free_functions if each not in devices]

    def _allocate(self, pod):
        """Choose a pod's functions, and record them where ovnkube looks if the kubelet has no socket for resources."""
        count = int(pod["spec"]["containers"][0]["resources"].get("limits", {}).get(_POD_RESOURCE, 1))
        devices = self._free_functions[-count:]
        entry = {"PodUID": pod["metadata"]["uid"], "ResourceName": _POD_RESOURCE, "DeviceIDs": {"0": devices}}
        checkpoint = self.machine.path(_CHECKPOINT)
        checkpoint.parent.mkdir(parents=True, exist_ok=True)
        checkpoint.write_text(json.dumps({"Data": {"PodDeviceEntries": [entry]}}))
        return devices
