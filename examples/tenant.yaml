# `dpu-operator add-tenant -f` creates this resource, with its namespace and both Secrets.
apiVersion: dpu.openshift.io/v1
kind: OVNKubeConfig
metadata:
  name: cluster
  namespace: tenant-1
spec:
  poolName: dpu                               # the MachineConfigPool of the DPUs
  kubeConfigFile: tenant-kubeconfig           # Secrets with the operator's and the DPUs'
  nodeKubeConfigFile: tenant-kubeconfig-dpus  # credentials for the tenant
  deletionProtection: Enabled                 # no deletion while a host is handed over
  maintenance:
    taintHosts: Enabled                       # no new pods on a host while its DPU is down
    recreatePods: Enabled                     # replace the pods that a power cut has broken
  hosts:
    names: [dpu-host-0, dpu-host-1, dpu-host-2]
