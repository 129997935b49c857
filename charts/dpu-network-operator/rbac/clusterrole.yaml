# What the operator may do in the whole cluster. It reads no Secret or ConfigMap anywhere by this: those rights are in
# the ClusterRole dpu-network-operator-tenant, which is bound in each tenant's namespace alone (tenant-role.yaml).
# `make test-all` measures that each verb here and there is used, and that no other is asked for (tests/rights.py).
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: dpu-network-operator
rules:
# The resources themselves: finalizer and bookkeeping by patch, never created or deleted.
- apiGroups: [dpu.openshift.io]
  resources: [ovnkubeconfigs]
  verbs: [list, watch, patch]
- apiGroups: [dpu.openshift.io]
  resources: [ovnkubeconfigs/status]
  verbs: [patch]
# One Lease for all operators of a cluster, in kube-system. Server-side apply creates by name, so that this can be limited.
- apiGroups: [coordination.k8s.io]
  resources: [leases]
  resourceNames: [dpu-network-operator]
  verbs: [get, create, patch, delete]
# The operator patches two annotations of a DPU. policies/admission.yaml rejects every other change.
- apiGroups: [""]
  resources: [nodes]
  verbs: [list, watch, patch]
# Infra's own ovnkube-node tells an image for the DPUs' architecture. By name, and read only.
- apiGroups: [apps]
  resources: [daemonsets]
  resourceNames: [ovnkube-node]
  verbs: [list, watch]
# Their labels say whether they admit the pods for the DPUs.
- apiGroups: [""]
  resources: [namespaces]
  verbs: [list, watch]
# Who asks for /metrics, and whether they may have it.
- apiGroups: [authentication.k8s.io]
  resources: [tokenreviews]
  verbs: [create]
- apiGroups: [authorization.k8s.io]
  resources: [subjectaccessreviews]
  verbs: [create]
# About the resources in their namespaces, and about Nodes in `default`.
- apiGroups: [""]
  resources: [events]
  verbs: [create, patch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: dpu-network-operator
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: dpu-network-operator
subjects:
- kind: ServiceAccount
  name: dpu-network-operator
  namespace: dpu-network-operator
