"""A virtual DPU with the agent and the rendered pod, a host with one pod, a router, and a record of their packets."""

import base64
import ipaddress
import itertools
import json
import shlex
from dataclasses import dataclass, replace

from dpu_agent.api.address import PORT
from tests.dpu.matrix import GUEST
from tests.dpu.matrix.tenants import MANAGEMENT_ADDRESS, POD_GATEWAY
from tests.ovn.dpu import NODE, TENANT_NODE, VARIABLES
from tools.programs.waiting import eventually
from tools.virtual_dpu import dpu
from tools.virtual_dpu.qemu.vm import BRIDGE_ADDRESS, HOST_ADDRESS, WIRE_ADDRESS, DpuVm

OUTSIDE = "203.0.113.9"
"""An address behind the router."""
OVNKUBE = "ovnkube-controller"
PATHS = ("host", "pod", "host-to-pod")
CALM_SECONDS = 17
"""Everything has to work for this long before a fault counts as repaired. ovnkube checks its ports every 15 s."""
GIVE_UP_SECONDS = 150


class _Vm(DpuVm):
    """Its clock counts instructions, so the measured times do not depend on this machine's load."""

    def __init__(self, disk):
        super().__init__(count_instructions=True)
        self._disk = disk

    def machine(self, parts):
        drive = f"if=none,id=image,file={self._disk},format=raw,snapshot=on,cache=unsafe"
        options = ("-m", "2048", "-drive", drive, "-device", "virtio-blk-pci,drive=image")
        return replace(super().machine(parts), options=options)


@dataclass(frozen=True)
class Sample:
    time: float
    failed: frozenset[str]
    """The paths that have lost a packet, and `health` unless both the agent and the pod were ready."""


@dataclass(frozen=True)
class Record:
    """What has happened since a fault."""

    samples: tuple[Sample, ...]
    restarts: int

    def seconds(self, condition):
        """Return for how long the condition was true of the failures."""
        return sum(after.time - one.time for one, after in itertools.pairwise(self.samples) if condition(one.failed))

    def lost(self, *paths):
        return self.seconds(lambda failed: failed.intersection(paths or PATHS))

    @property
    def wrongly_healthy(self):
        return self.seconds(lambda failed: failed and "health" not in failed)

    @property
    def calm(self):
        """For how long everything has worked at the end."""
        working = list(itertools.takewhile(lambda one: not one.failed, reversed(self.samples)))
        return working[0].time - working[-1].time if working else 0

    @property
    def duration(self):
        return self.seconds(lambda _: True)


class Site:
    """The uplink is a bond, so that one site serves for all faults."""

    def __init__(self, tenant):
        self.tenant = tenant
        self.vm = _Vm(tenant.disk)
        self.gateway, self.vlan = WIRE_ADDRESS, 0
        self._sandboxes = (f"sandbox{number}" for number in itertools.count())

    def start(self):
        vm = self.vm
        vm.start()
        vm.insert_card()
        vm.sh(f"""set -e
            mount --mkdir /dev/vdc /image
            echo nameserver 127.0.0.1 >/image/etc/resolv.conf
            for namespace in wire host pod; do ip netns add $namespace; ip -n $namespace link set lo up; done
            ip -n wire link add switch address 02:00:00:00:98:01 type bridge
            for wire in wire0 wire1; do ip link set $wire netns wire; ip -n wire link set $wire master switch up; done
            ip -n wire link set switch up
            ip -n wire address add {WIRE_ADDRESS}/24 dev switch
            ip -n wire address add {OUTSIDE}/32 dev lo""")
        # In the order of a boot.
        dpu.configure(vm)
        vm.sh("dpu-agent apply --stage early && ovs-vsctl set open_vswitch . other_config:hw-offload=true", timeout=300)
        vm.bridge("bond0")
        self.start_agent()
        self.connect_host()
        self.create_functions()
        self._start_pod()
        self.connect_pod()
        vm.write("/run/pod/monitor.py", (GUEST / "monitor.py").read_text())
        vm.service("monitor", f"exec python3 /run/pod/monitor.py {OUTSIDE} {PORT}")
        self.wait(lambda record: record.calm, "the first packets", seconds=2 * GIVE_UP_SECONDS)

    def start_agent(self):
        self.vm.service(dpu.UNIT, "exec dpu-agent run")

    def _start_pod(self):
        vm, plan = self.vm, self.tenant.plan
        objects = {"tenant-kubeconfig": {"config": self.tenant.kubeconfig}}
        for each in plan.desired.objects:
            if each["kind"] == "ConfigMap":
                objects[each["metadata"]["name"]] = each["data"]
            elif each["kind"] == "Secret":
                data = {key: base64.b64decode(value).decode() for key, value in each["data"].items()}
                objects.setdefault(each["metadata"]["name"], data)
        (volume,) = (each for each in plan.pod["volumes"] if each["name"] == "tenant-kubeconfig")
        objects[volume["secret"]["secretName"]] = objects.pop("tenant-kubeconfig")
        for name, data in objects.items():
            for key, text in data.items():
                vm.write(f"/run/pod/objects/{name}/{key}", text)
        self.write_variables()
        self.tenant.connect(vm)
        self.tenant.set_sandbox(next(self._sandboxes))
        fields = {"spec.nodeName": NODE, "metadata.name": "ovnkube-node-abcde", "status.hostIP": BRIDGE_ADDRESS}
        vm.write("/run/pod/pod.json", json.dumps({"spec": plan.pod, "fields": fields}))
        vm.write("/run/pod/kubelet.py", (GUEST / "kubelet.py").read_text())
        vm.service("kubelet", "exec unshare --mount --propagation slave python3 /run/pod/kubelet.py")

    def write_variables(self):
        lines = [f"TENANT_K8S_NODE={TENANT_NODE}", *([f"GATEWAY_VLANID={self.vlan}"] if self.vlan else [])]
        self.vm.write(f"/run/pod/objects/{VARIABLES}/{NODE}", "".join(f"{line}\n" for line in lines))

    def connect_host(self):
        """Configure the host's PF, as the host does when its driver has loaded."""
        self.vm.sh(_configure("host", "hostpf0", f"{HOST_ADDRESS}/24", via=self.gateway))

    def create_functions(self):
        """Create two virtual functions, and configure the first as the host's ovnkube does its management port."""
        self.vm.knob(0, "host_vfs", 2)
        self.vm.sh("udevadm settle; " + _configure("host", "hostpf0vf0", f"{MANAGEMENT_ADDRESS}/23", ovn=True))

    def connect_pod(self):
        address = self.tenant.pod_address()
        self.vm.write("/run/pod/pod-address", address)
        self.vm.sh(_configure("pod", "hostpf0vf1", f"{address}/23", via=POD_GATEWAY, ovn=True))

    def recreate_pod(self):
        self.tenant.set_sandbox(next(self._sandboxes))
        self.connect_pod()

    def begin_record(self):
        """Forget the samples, and the restarts for which the kubelet would delay the next one."""
        self.vm.sh("cd /run/pod && rm -f restarted/* && : >starts && : >samples")

    def record(self):
        """Return the record after three more seconds. Polling more often would occupy the guest's CPU."""
        text = self.vm.sh(f"sleep 3; cd /run/pod; grep -c {OVNKUBE} starts; cat samples; true", timeout=300)
        restarts, *lines = text.splitlines()
        samples = (Sample(float(time), frozenset(failed)) for time, *failed in map(str.split, lines))
        return Record(tuple(samples), int(restarts))

    def wait(self, condition, what, *, seconds=GIVE_UP_SECONDS):
        """Wait until the record satisfies the condition, and return it. The timeout is by the guest's clock."""

        def satisfied():
            record = self.record()
            assert record.duration < seconds, f"Waited in vain for {what}: {record.samples[-1]}\n{self.describe()}"
            return record if condition(record) else None

        return eventually(satisfied, what, timeout=10 * seconds, every=0, on_timeout=self.describe)

    def wait_until_unhealthy(self):
        self.wait(lambda record: record.lost() and "health" in record.samples[-1].failed, "an unhealthy DPU")

    def wait_until_calm(self):
        return self.wait(lambda record: record.calm >= CALM_SECONDS, "the traffic to return")

    def describe(self):
        commands = (
            "ovs-vsctl show", "ovs-ofctl dump-flows br-ex", "ip -br link", "grep -r . /run/pod/ready",
            "journalctl -n 25 -o short-monotonic -u agent -u kubelet -u monitor",
            "tail -n 12 /run/pod/*.log | cut -c -300",
        )  # fmt: skip
        return self.vm.run("; ".join(f"echo {shlex.quote(each)}; {each}" for each in commands), timeout=300).stdout


def _configure(namespace, netdev, address, *, via="", ovn=False):
    """Return a script that gives a netdev to a namespace. OVN derives MAC addresses from IP addresses."""
    mac = "0a:58:" + ipaddress.ip_interface(address).packed.hex(":")
    settings = f"address {mac} mtu 1400" if ovn else ""
    return f"""set -e
        ip link set {netdev} netns {namespace}
        ip -n {namespace} link set {netdev} {settings} up
        ip -n {namespace} address add {address} dev {netdev}
        {f"ip -n {namespace} route replace default via {via}" if via else ""}"""
