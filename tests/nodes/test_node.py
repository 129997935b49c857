"""The lab's real nodes themselves: they run pods, and cannot affect or outlive their lab."""

import signal
import subprocess
import sys
from pathlib import Path

import pytest

from tools.lab.cluster.client import is_ready
from tools.lab.nodes import cgroups, join, network, power, system
from tools.lab.nodes.lab import node_lab, prepare
from tools.lab.nodes.virtual import VirtualNode
from tools.programs import directories, processes
from tools.programs.waiting import eventually
from tools.virtual_dpu.image import build
from tools.virtual_dpu.qemu.vm import HOST

POD = {
    "apiVersion": "v1",
    "kind": "Pod",
    "metadata": {"name": "pause", "namespace": "default"},
    "spec": {"containers": [{"name": "pause", "image": f"{join.REGISTRY}/{join.PAUSE}"}]},
}
ONE_NODE = """
import pathlib, signal, sys
from tools.lab.nodes import network
from tools.lab.nodes.node import Node
with network.isolated():
    Node(pathlib.Path(sys.argv[1]), 10, {"/etc/hostname": "node"}).boot()
    print("booted", flush=True)
    signal.pause()
"""


def machine_state():
    """Return what a node must not change: mounts, links, and the global settings that a kubelet and kube-proxy set."""
    settings = (
        "vm/overcommit_memory",
        "vm/panic_on_oom",
        "kernel/panic",
        "kernel/panic_on_oops",
        "net/ipv4/ip_forward",
    )
    links = subprocess.run(["ip", "-brief", "link"], capture_output=True, text=True, check=True).stdout
    mounts = [line for line in Path("/proc/self/mounts").read_text().splitlines() if "cgroup" in line or "/mnt" in line]
    return links, mounts, [Path("/proc/sys", name).read_text() for name in settings]


def cgroups_of(folder):
    return [group for parent in cgroups.parents().values() for group in parent.glob(f"dpu-lab-*-{folder.name}")]


def test_pod_returns_after_a_power_cut_and_machine_is_unchanged(tmp_path):
    prepare()
    before = machine_state()
    with node_lab(tmp_path, with_tenant=False) as lab:
        admin, node = lab.infra.admin, lab.add_node("lone-node", 10, lab.infra)
        lab.wait_ready(node.name, lab.infra)
        admin.create(POD)

        def runs(restarts):
            pod = admin.get("v1/Pod", "pause", "default")
            return is_ready(pod) and pod["status"]["containerStatuses"][0]["restartCount"] == restarts

        eventually(lambda: runs(0), "the pod to run", timeout=60, on_timeout=node.journal)
        assert node.sh("find /proc/sys/vm /proc/sys/kernel/panic -type f -writable") == ""
        boot_id = admin.get("v1/Node", node.name)["status"]["nodeInfo"]["bootID"]
        node.cut_power()
        node.boot()
        lab.wait_ready(node.name, lab.infra)
        eventually(lambda: runs(1), "the pod to be restarted", timeout=60, on_timeout=node.journal)
        assert admin.get("v1/Node", node.name)["status"]["nodeInfo"]["bootID"] != boot_id
    assert cgroups_of(node.folder) == []
    assert machine_state() == before


def test_killed_lab_leaves_nothing(tmp_path):
    prepare()
    folder = tmp_path / "orphan"
    command = [sys.executable, "-c", ONE_NODE, folder]
    with subprocess.Popen(command, cwd=directories.REPOSITORY, stdout=subprocess.PIPE, text=True) as lab:
        try:
            assert lab.stdout.readline() == "booted\n"
            init = int((folder / power.PID_FILE).read_text())
            assert cgroups_of(folder)
        finally:
            lab.send_signal(signal.SIGKILL)
    (supply,) = processes.from_pid_files(folder)
    eventually(lambda: not supply.alive(), "the node to be switched off")
    assert processes.start_time(init) is None
    assert cgroups_of(folder) == []


@pytest.mark.long
def test_node_runs_on_cgroups_v2(tmp_path):
    """The virtual DPU serves as a machine with cgroups v2, whatever this one has."""
    build.parts()
    with node_lab(tmp_path, with_tenant=False) as lab, VirtualNode() as vm:
        admin, registry = lab.infra.admin, lab.registry.port
        files = join.node_files("inner", network.address(10), network.pod_subnet(10), lab.infra, registry)
        # An empty unit is masked. The guest lacks the kernel modules that kube-proxy needs.
        for path, text in (files | {"/etc/systemd/system/kube-proxy.service": ""}).items():
            vm.write(f"/inner/disk{path}", text)
        vm.mount("system")
        vm.mount("repository")
        vm.sh(f"""set -e
            mkdir /inner/containerd /inner/overlay
            chown -R {system.ROOT_USER}:{system.ROOT_USER} /inner
            ip link add {network.BRIDGE} up type bridge
            ip address add {network.GATEWAY}/24 dev {network.BRIDGE}""")
        for port in (lab.infra.ports.api, registry):
            proxy = f"/lib/systemd/systemd-socket-proxyd {HOST}:{port}"
            vm.service(f"proxy-{port}", f"exec systemd-socket-activate -l {network.GATEWAY}:{port} {proxy}")
        boot = f"unshare --mount python3 -m {power.__name__} /inner /system 10"
        vm.sh(f"systemd-run --unit=power --property=Delegate=yes --working-directory=/repository {boot}")
        admin.create(POD)

        def runs():
            return is_ready(admin.get("v1/Pod", "pause", "default"))

        eventually(runs, "the pod to run", timeout=600, on_timeout=lambda: vm.journal("power"))
        assert "kubepods" in vm.sh("ls /sys/fs/cgroup/system.slice/dpu-lab-*-inner")
        vm.sh("systemctl stop power", timeout=300)
        assert "dpu-lab" not in vm.sh("ls /sys/fs/cgroup/system.slice")
