"""What a machine needs to join a cluster, and what the cluster needs to admit it, laid out as kubeadm does."""

import json
import uuid

from tools.lab.cluster.controlplane import ControlPlane
from tools.lab.nodes import network

REGISTRY = "registry.example.com"
"""The name under which nodes pull from the lab's registry."""
PAUSE = "pause:1"
"""The sandbox image in that registry."""
SHUTDOWN_SECONDS = 20
"""How long the kubelet delays a shutdown to stop its pods."""

_RBAC = "rbac.authorization.k8s.io"
_SIGNING = "system:certificates.k8s.io:certificatesigningrequests"
_ROLES = {
    "system:node-bootstrapper": "system:bootstrappers",
    f"{_SIGNING}:nodeclient": "system:bootstrappers",
    f"{_SIGNING}:selfnodeclient": "system:nodes",
}
_CONTAINERD = """\
version = 2
[plugins."io.containerd.grpc.v1.cri"]
sandbox_image = "{pause}"
restrict_oom_score_adj = true
disable_apparmor = true
disable_hugetlb_controller = true
cni.bin_dir = "/usr/lib/cni"
registry.config_path = "/etc/containerd/certs.d"
[plugins."io.containerd.grpc.v1.cri".containerd.runtimes.runc]
runtime_type = "io.containerd.runc.v2"
# All nodes are one user of this machine, and share its quota of 200 kernel keys (kernel.keys.maxkeys).
options.NoNewKeyring = true
"""


def admit_kubelets(cluster: ControlPlane) -> None:
    """Let kubelets request their certificates, and have these requests approved automatically."""
    for role, group in _ROLES.items():
        cluster.admin.apply(
            {
                "apiVersion": f"{_RBAC}/v1",
                "kind": "ClusterRoleBinding",
                "metadata": {"name": f"join:{role}"},
                "roleRef": {"apiGroup": _RBAC, "kind": "ClusterRole", "name": role},
                "subjects": [{"apiGroup": _RBAC, "kind": "Group", "name": group}],
            }
        )


def node_files(name: str, address: str, pod_subnet: str, cluster: ControlPlane, registry_port: int) -> dict[str, str]:
    """Return the contents of a node's own files by their paths."""
    ipam = {"type": "host-local", "dataDir": "/run/cni-ipam", "subnet": pod_subnet}
    plugin = {"type": "ptp", "ipam": ipam | {"routes": [{"dst": "0.0.0.0/0"}]}}
    return {
        "/etc/hostname": f"{name}\n",
        "/etc/hosts": f"127.0.0.1 localhost\n{address} {name}\n",
        "/etc/machine-id": f"{uuid.uuid4().hex}\n",
        "/etc/resolv.conf": "nameserver 127.0.0.1\n",
        "/etc/default/kubelet": f"NODE_IP={address}\n",
        "/etc/cni/net.d/10-pods.conflist": json.dumps({"cniVersion": "0.4.0", "name": "pods", "plugins": [plugin]}),
        "/etc/containerd/config.toml": _CONTAINERD.format(pause=f"{REGISTRY}/{PAUSE}"),
        f"/etc/containerd/certs.d/{REGISTRY}/hosts.toml": f'[host."http://{network.GATEWAY}:{registry_port}"]\n',
        "/etc/kubernetes/pki/ca.crt": cluster.authority.cert,
        "/etc/kubernetes/bootstrap-kubelet.conf": cluster.network_access("join", "system:bootstrappers").kubeconfig(),
        "/etc/kubernetes/kube-proxy.conf": cluster.network_access("system:kube-proxy").kubeconfig(),
        "/var/lib/kubelet/config.yaml": json.dumps(_KUBELET, indent=1),
    }


_KUBELET = {
    "apiVersion": "kubelet.config.k8s.io/v1beta1",
    "kind": "KubeletConfiguration",
    "authentication": {"x509": {"clientCAFile": "/etc/kubernetes/pki/ca.crt"}},
    "rotateCertificates": True,
    "shutdownGracePeriod": f"{SHUTDOWN_SECONDS}s",
    "shutdownGracePeriodCriticalPods": f"{SHUTDOWN_SECONDS // 2}s",
    # The rest makes the kubelet accept whatever this machine is like. All its periods are the defaults.
    "featureGates": {"KubeletInUserNamespace": True},
    "cgroupDriver": "cgroupfs",
    "failCgroupV1": False,
    "failSwapOn": False,
    "evictionHard": {"nodefs.available": "0%", "imagefs.available": "0%"},
    "imageGCHighThresholdPercent": 100,
}
