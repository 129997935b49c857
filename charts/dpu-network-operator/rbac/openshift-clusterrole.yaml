# What the operator may do beside clusterrole.yaml on OpenShift. Where the chart's value `hostConfiguration` is DaemonSet, it has
# none of this.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: dpu-network-operator-openshift
rules:
# The pool is its user's.
- apiGroups: [machineconfiguration.openshift.io]
  resources: [machineconfigpools]
  verbs: [list, watch]
# Names go by pool and creation cannot be limited to names at all, so these stay open.
- apiGroups: [machineconfiguration.openshift.io]
  resources: [machineconfigs]
  verbs: [get, list, watch, create, patch, delete]
# Its NodeDisruptionPolicy says whether a change of ours reboots the DPUs.
- apiGroups: [operator.openshift.io]
  resources: [machineconfigurations]
  resourceNames: [cluster]
  verbs: [list, watch]
# Its TLS security profile holds for /metrics, too.
- apiGroups: [config.openshift.io]
  resources: [apiservers]
  resourceNames: [cluster]
  verbs: [list, watch]
# Where images come from: for lookups in registries, and to allow the mirrors of allowed repositories.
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
