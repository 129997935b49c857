"""A simulated DPU with real Open vSwitch, as the kubelet and the pods see it."""

import base64

from tests.ovn.pod import Machine, Pod
from tools.programs.waiting import eventually

NODE, TENANT_NODE = "dpu-0", "dpu-host-0"
KUBELET_IP = "198.51.100.31"
SYSTEM_ID = "b2c3d4e5-0000-4000-8000-00000000d001"
VARIABLES = "ovnkube-node-env"
"""The ConfigMap with one key per mapped DPU."""
QUICK = {"POLL_SECONDS": "0.1", "RETRY_SECONDS": "0.1", "ROTATE_SECONDS": "0.1"}
"""Shortens the scripts' polling intervals."""

_OVSDB = """
ovsdb-tool create /var/lib/conf.db /usr/share/openvswitch/vswitch.ovsschema
exec ovsdb-server /var/lib/conf.db --remote=punix:/run/openvswitch/db.sock --unixctl=/run/openvswitch/ovsdb.ctl
"""
_VSWITCHD = (
    "ovs-vswitchd", "unix:/run/openvswitch/db.sock", "--enable-dummy=override", "--disable-system",
    "--pidfile",
)  # fmt: skip


class Dpu:
    """A machine whose Open vSwitch has a system-id, as on a provisioned DPU."""

    def __init__(self, folder, image, *, node=NODE, address=KUBELET_IP, system_id=SYSTEM_ID):
        self.fields = {"spec.nodeName": node, "metadata.name": "ovnkube-node-abcde", "status.hostIP": address}
        self.machine = Machine(folder, image)
        self.ovs = self.machine.service("ovsdb", "/bin/bash", "-c", _OVSDB)
        eventually(lambda: self.ovs.run("ovs-vsctl", "--timeout=5", "--no-wait", "init").ok, on_timeout=self.ovs.output)
        self.vsctl("--no-wait", "set", "Open_vSwitch", ".", f"external_ids:system-id={system_id}")
        self.switch = None

    def start_switch(self):
        """Start ovs-vswitchd with dummy netdevs and datapath, which need no kernel module."""
        self.switch = self.machine.service("switch", *_VSWITCHD)
        self.vsctl("add-br", "br-ex")

    def stop(self):
        self.machine.stop()

    def vsctl(self, *args):
        return self.ovs.check_output("ovs-vsctl", "--timeout=50", *args)

    def external_id(self, name):
        return self.vsctl("--if-exists", "get", "Open_vSwitch", ".", f"external_ids:{name}").strip('"')

    def set_controller_config(self, remote):
        """Set what ovnkube would: the address of ovn-controller's database, and the tunnel settings."""
        ids = {"ovn-remote": remote, "ovn-encap-type": "geneve", "ovn-encap-ip": KUBELET_IP, "hostname": TENANT_NODE}
        self.vsctl("--no-wait", "set", "Open_vSwitch", ".", *(f'external_ids:{k}="{v}"' for k, v in ids.items()))

    def flows(self):
        """Return the OpenFlow flows of br-int."""
        dump = self.ovs.check_output("ovs-ofctl", "--no-stats", "dump-flows", "br-int")
        return {line.strip() for line in dump.splitlines() if "actions=" in line}

    def pod(self, plan, **env):
        """Return an unmapped pod of the plan's DaemonSet, with short polling intervals."""
        objects = {}
        for each in plan.desired.objects:
            name = each["metadata"]["name"]
            if each["kind"] == "ConfigMap":
                objects[name] = each["data"]
            elif each["kind"] == "Secret":
                objects[name] = {key: base64.b64decode(value).decode() for key, value in each["data"].items()}
        objects.pop(VARIABLES, None)
        return Pod(self.machine, plan.pod, objects, fields=self.fields, env={**QUICK, **env})


def map_dpu(pod, tenant_node=TENANT_NODE, node=NODE, **more):
    """Write a DPU's variables as the operator would."""
    lines = {"TENANT_K8S_NODE": tenant_node, **more}
    pod.put(VARIABLES, node, "".join(f"{key}={value}\n" for key, value in sorted(lines.items())))
