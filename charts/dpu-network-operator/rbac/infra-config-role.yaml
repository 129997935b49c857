# Lets the operator look up images in registries as the cluster would: with its pull secret, and with the CAs of the
# cluster and its proxy, whose ConfigMaps can have any name. It is bound in only one namespace, but is a ClusterRole
# because OLM can't create a Role outside the operator's namespace.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: dpu-network-operator-infra-config
rules:
- apiGroups: [""]
  resources: [secrets]
  resourceNames: [pull-secret]
  verbs: [get]
- apiGroups: [""]
  resources: [configmaps]
  verbs: [get]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: dpu-network-operator
  namespace: openshift-config
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: dpu-network-operator-infra-config
subjects:
- kind: ServiceAccount
  name: dpu-network-operator
  namespace: dpu-network-operator
