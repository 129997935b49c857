# For an operator that is installed with hostConfiguration=DaemonSet. The DPUs are the Nodes with the label
# node-role.kubernetes.io/dpu.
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
    # Replace the pods that a power cut of a host or its DPU has broken.
    recreatePods: Enabled
  hostConfig:
    # The bridge that has the uplink on NVIDIA's operating system.
    bridge: ovsbr1
