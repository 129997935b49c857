# Lets the operator check, in its own namespace, whether the pod of a leader that did not release its Lease is gone.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: dpu-network-operator
  namespace: dpu-network-operator
rules:
- apiGroups: [""]
  resources: [pods]
  verbs: [get]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: dpu-network-operator
  namespace: dpu-network-operator
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: dpu-network-operator
subjects:
- kind: ServiceAccount
  name: dpu-network-operator
  namespace: dpu-network-operator
