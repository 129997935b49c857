"""Real nodes for the lab: systemd, containerd, the kubelet and kube-proxy, in namespaces of this machine.

Root on a node is an unprivileged user of the machine, so the kernel denies it global settings, modules and devices.
Starting one needs root.
"""
