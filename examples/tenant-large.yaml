# For a tenant with many hosts. After a change to `maintenance`, run `dpu-operator add-tenant` again for its permissions.
apiVersion: dpu.openshift.io/v1
kind: OVNKubeConfig
metadata:
  name: cluster
  namespace: tenant-1
spec:
  poolName: dpu
  kubeConfigFile: tenant-kubeconfig
  nodeKubeConfigFile: tenant-kubeconfig-dpus
  # Reject the deletion of this resource and of its namespace while a host is handed over.
  deletionProtection: Enabled
  maintenance:
    # Empty a host before its DPU reboots, two hosts at a time. Give the DPUs' pool the same maxUnavailable.
    drainHosts: Enabled
    maxUnavailable: 2
    # Replace the pods that a power cut of a host or its DPU has broken.
    recreatePods: Enabled
    # Keep new pods off a host whose DPU is down, and delete its pods after ten minutes, whatever their budgets.
    taintHosts: Enabled
    evictAfterSeconds: 600
  hosts:
    # Give this label only to Nodes that have a DPU.
    selector:
      matchLabels: {rack: r7}
    # One host goes first, and then ten at a time.
    maxUnavailable: 10
