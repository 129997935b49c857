# For the infra cluster. `dpu-operator add-tenant` has created the namespace and both Secrets. They stay out of Git,
# because the operator renews their tokens. Git owns this resource: `add-tenant` keeps no claim to its fields.
apiVersion: dpu.openshift.io/v1
kind: OVNKubeConfig
metadata:
  name: cluster
  namespace: tenant-1
  annotations:
    # Deleting the resource reboots its DPUs, and leaves their hosts without a network.
    argocd.argoproj.io/sync-options: Prune=false,Delete=false
    kustomize.toolkit.fluxcd.io/prune: disabled
spec:
  kubeConfigFile: tenant-kubeconfig
  nodeKubeConfigFile: tenant-kubeconfig-dpus
  poolName: dpu
  # Reject the deletion of this resource and of its namespace while a host is handed over.
  deletionProtection: Enabled
  maintenance:
    # A host gets no new pods while its DPU is down.
    taintHosts: Enabled
    # Replace the pods that a power cut of a host or its DPU has broken.
    recreatePods: Enabled
  hosts:
    # To add a host, add its name.
    names:
    - dpu-host-0
    - dpu-host-1
    maxUnavailable: 2
