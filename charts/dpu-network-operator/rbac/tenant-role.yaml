# What the operator may do in a tenant's namespace. Nothing binds it here: bind it where an OVNKubeConfig is to live,
#
#   kubectl create rolebinding dpu-network-operator-tenant -n <namespace> \
#     --clusterrole=dpu-network-operator-tenant --serviceaccount=dpu-network-operator:dpu-network-operator
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: dpu-network-operator-tenant
rules:
- apiGroups: [""]
  resources: [configmaps, secrets]
  verbs: [list, watch, create, patch, delete]
- apiGroups: [""]
  resources: [serviceaccounts]
  verbs: [list, watch, create, patch]
# Why a DPU is not ready is told by its pod. Patched is the finalizer by which a pod holds a DPU back until its host is drained.
- apiGroups: [""]
  resources: [pods]
  verbs: [list, watch, patch]
- apiGroups: [apps]
  resources: [replicasets]
  verbs: [list, watch]
- apiGroups: [apps]
  resources: [replicasets]
  resourceNames: [dpu-drain-gate]
  verbs: [create, patch, delete]
# What earlier versions made for the same, which has to go.
- apiGroups: [policy]
  resources: [poddisruptionbudgets]
  verbs: [list, watch]
- apiGroups: [policy]
  resources: [poddisruptionbudgets]
  resourceNames: [dpu-drain-gate]
  verbs: [delete]
- apiGroups: [apps]
  resources: [replicasets]
  resourceNames: [dpu-drain-signal]
  verbs: [delete]
- apiGroups: [apps]
  resources: [daemonsets]
  verbs: [list, watch, create, patch]
- apiGroups: [rbac.authorization.k8s.io]
  resources: [rolebindings]
  verbs: [list, watch, create, patch]
# To hand out one single ClusterRole without holding it. policies/admission.yaml limits to whom.
- apiGroups: [rbac.authorization.k8s.io]
  resources: [clusterroles]
  resourceNames: [dpu-network-operator-ovnkube-node]
  verbs: [bind]
