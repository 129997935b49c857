# Lets OpenShift's Prometheus discover the operator's pod. Its own ClusterRole already allows reading /metrics.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: dpu-network-operator-prometheus
  namespace: dpu-network-operator
rules:
- apiGroups: [""]
  resources: [services, endpoints, pods]
  verbs: [get, list, watch]
- apiGroups: [discovery.k8s.io]
  resources: [endpointslices]
  verbs: [get, list, watch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: dpu-network-operator-prometheus
  namespace: dpu-network-operator
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: dpu-network-operator-prometheus
subjects:
- kind: ServiceAccount
  name: prometheus-k8s
  namespace: openshift-monitoring
