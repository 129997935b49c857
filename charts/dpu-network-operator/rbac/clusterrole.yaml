# The operator's cluster-wide permissions. They cover no Secrets or ConfigMaps: those are in the ClusterRole
# dpu-network-operator-tenant (tenant-role.yaml), which is bound only in each tenant's namespace. `make test-all`
# verifies with audit logs that the operator uses every verb in these roles, and no other.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: dpu-network-operator
rules:
# The operator patches its finalizer on the resources. It never creates or deletes them.
- apiGroups: [dpu.openshift.io]
  resources: [ovnkubeconfigs]
  verbs: [list, watch, patch]
- apiGroups: [dpu.openshift.io]
  resources: [ovnkubeconfigs/status]
  verbs: [patch]
# All operators of a cluster share one Lease in kube-system. Server-side apply creates it, so the rule can name it.
- apiGroups: [coordination.k8s.io]
  resources: [leases]
  resourceNames: [dpu-network-operator]
  verbs: [get, create, patch, delete]
# The operator patches two annotations of a DPU. policies/admission.yaml rejects every other change.
- apiGroups: [""]
  resources: [nodes]
  verbs: [list, watch, patch]
# Infra's own ovnkube-node has an image for the DPUs' architecture.
- apiGroups: [apps]
  resources: [daemonsets]
  resourceNames: [ovnkube-node]
  verbs: [list, watch]
# A namespace's labels determine whether it admits the privileged pods for the DPUs.
- apiGroups: [""]
  resources: [namespaces]
  verbs: [list, watch]
# The condition DeletionProtected reports whether policies/deletion.yaml is installed.
- apiGroups: [admissionregistration.k8s.io]
  resources: [validatingadmissionpolicies, validatingadmissionpolicybindings]
  verbs: [list, watch]
# Authenticate and authorize the clients of /metrics.
- apiGroups: [authentication.k8s.io]
  resources: [tokenreviews]
  verbs: [create]
- apiGroups: [authorization.k8s.io]
  resources: [subjectaccessreviews]
  verbs: [create]
# Events about a resource go to its namespace, and those about Nodes to `default`.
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
