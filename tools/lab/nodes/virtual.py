"""The virtual DPU as a node: the same containerd and kubelet as on the other nodes, on a kernel with a card.

Start it inside the lab's network. QEMU's user-mode network then takes the guest's connections there.
"""

import shlex
from dataclasses import replace

from tools.lab.cluster.controlplane import ControlPlane
from tools.lab.nodes import join, network, system
from tools.programs import directories
from tools.virtual_dpu.image.build import Parts
from tools.virtual_dpu.qemu.machine import KERNEL_ARGUMENTS, Machine
from tools.virtual_dpu.qemu.vm import HOST, DpuVm

ADDRESS = "10.0.2.15"
"""The address of the guest's management port."""
_KUBELET_PORT = 10250
_COPIED = (
    "usr/bin/containerd", "usr/bin/containerd-shim-runc-v2", "usr/sbin/runc", "usr/local/bin/kubelet",
    "usr/lib/cni/loopback", "lib/systemd/system/containerd.service", "etc/systemd/system/kubelet.service",
)  # fmt: skip
"""What the guest gets from the other nodes' system. It needs no kube-proxy, because its pods use the host network."""


class VirtualNode(DpuVm):
    """A virtual DPU that can run pods. It boots from scratch, because the snapshot has too little memory."""

    def machine(self, parts: Parts) -> Machine:
        options = ["-m", "3072", "-append", KERNEL_ARGUMENTS.replace("cgroup_disable=memory ", "")]
        for name, folder in {"system": system.system(), "repository": directories.REPOSITORY}.items():
            options += ["-virtfs", f"local,path={folder},mount_tag={name},security_model=none,readonly=on"]
        return replace(parts.fresh(self.folder), options=tuple(options))

    def mount(self, name: str) -> None:
        """Mount the nodes' `system` or the `repository` at /NAME, read-only."""
        self.sh(f"mount --mkdir -t 9p -o ro,msize=512000,cache=loose {name} /{name}")

    def join(self, name: str, cluster: ControlPlane, registry_port: int) -> None:
        """Install and start containerd and the kubelet, which then joins the cluster."""
        for path, text in join.node_files(name, ADDRESS, network.pod_subnet(0), cluster, registry_port).items():
            self.write(path, text)
        self.mount("system")
        self.sh(
            f"""set -e
            hostname {shlex.quote(name)}
            ip route add {network.GATEWAY} via {HOST}
            for file in {" ".join(_COPIED)}; do install -D --mode=$(stat -c %a /system/$file) /system/$file /$file; done
            systemctl daemon-reload
            systemctl enable --now containerd.service kubelet.service""",
            timeout=600,
        )
        # The API server connects to the kubelet for `kubectl exec` and `kubectl logs`. QEMU keeps the connection's
        # source address, which therefore must not be the guest's own.
        network.ip(f"route add local {ADDRESS} dev lo src {network.GATEWAY}")
        forward = f"hostfwd_add oob tcp:{ADDRESS}:{_KUBELET_PORT}-{ADDRESS}:{_KUBELET_PORT}"
        self._control("human-monitor-command", **{"command-line": forward})
