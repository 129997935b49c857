# The operator's additional permissions on OpenShift. They are not granted if the chart's value `hostConfiguration` is
# DaemonSet.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: dpu-network-operator-openshift
rules:
# Read-only, because the pool belongs to the administrator.
- apiGroups: [machineconfiguration.openshift.io]
  resources: [machineconfigpools]
  verbs: [list, watch]
# Not limited by name: the names depend on the pools, and RBAC can't limit `create` by name.
- apiGroups: [machineconfiguration.openshift.io]
  resources: [machineconfigs]
  verbs: [get, list, watch, create, patch, delete]
# Its NodeDisruptionPolicy determines whether a change to our MachineConfig reboots the DPUs.
- apiGroups: [operator.openshift.io]
  resources: [machineconfigurations]
  resourceNames: [cluster]
  verbs: [list, watch]
# Its TLS security profile also applies to /metrics.
- apiGroups: [config.openshift.io]
  resources: [apiservers]
  resourceNames: [cluster]
  verbs: [list, watch]
# For the condition SystemPodsPlaced: how many nodes the cluster's own pods need, and which of them are on DPUs.
- apiGroups: [config.openshift.io]
  resources: [infrastructures]
  resourceNames: [cluster]
  verbs: [list, watch]
- apiGroups: [""]
  resources: [pods]
  verbs: [list, watch]
# The image mirrors: for lookups in registries, and to allow the mirrors of allowed repositories.
- apiGroups: [config.openshift.io]
  resources: [imagedigestmirrorsets, imagetagmirrorsets]
  verbs: [list, watch]
- apiGroups: [operator.openshift.io]
  resources: [imagecontentsourcepolicies]
  verbs: [list, watch]
- apiGroups: [config.openshift.io]
  resources: [images, proxies]
  resourceNames: [cluster]
  verbs: [get]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: dpu-network-operator-openshift
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: dpu-network-operator-openshift
subjects:
- kind: ServiceAccount
  name: dpu-network-operator
  namespace: dpu-network-operator
