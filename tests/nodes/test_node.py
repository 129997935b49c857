"""The lab's real nodes themselves: they run pods, and cannot affect or outlive their lab."""

import signal
import subprocess
import sys
from pathlib import Path

from tools.lab.cluster import kwok
from tools.lab.nodes import cgroups, join, power
from tools.lab.nodes.lab import node_lab, prepare
from tools.programs import directories, processes
from tools.programs.waiting import eventually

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
            return kwok.is_ready(pod) and pod["status"]["containerStatuses"][0]["restartCount"] == restarts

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
