# The DPU in the tenant's node dpu-host-2.
apiVersion: v1
kind: Node
metadata:
  name: dpu-2
  creationTimestamp: "2026-05-19T10:43:00Z"
  annotations:
    dpu.openshift.io/tenant-node: 'dpu-host-2'
    machineconfiguration.openshift.io/currentConfig: 'rendered-dpu-00000000000000000000000000000420'
    machineconfiguration.openshift.io/desiredConfig: 'rendered-dpu-00000000000000000000000000000420'
    machineconfiguration.openshift.io/state: 'Done'
  labels:
    kubernetes.io/arch: "arm64"
    kubernetes.io/hostname: "dpu-2"
    kubernetes.io/os: "linux"
    network.operator.openshift.io/dpu: ""
    node-role.kubernetes.io/dpu: ""
    node-role.kubernetes.io/worker: ""
spec:
  taints:
  - {key: dpu.openshift.io/dpu, effect: NoSchedule}
status:
  addresses:
  - address: 198.51.100.33
    type: InternalIP
  - address: dpu-2
    type: Hostname
  conditions:
  - lastHeartbeatTime: "2026-05-19T10:43:30Z"
    lastTransitionTime: "2026-05-19T10:43:30Z"
    message: kubelet is posting ready status
    reason: KubeletReady
    status: "True"
    type: Ready
  nodeInfo:
    architecture: arm64
    bootID: 00000000-0000-4000-8000-000000000043
    containerRuntimeVersion: cri-o://1.33.5
    kernelVersion: 5.14.0-570.el9_6.aarch64
    kubeProxyVersion: v1.33.5
    kubeletVersion: v1.33.5
    machineID: "00000000000000000000000000000043"
    operatingSystem: linux
    osImage: Red Hat Enterprise Linux CoreOS 4.20.3
    systemUUID: 00000000-0000-4000-9000-000000000043
