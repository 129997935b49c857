# The only permission that the ovnkube-node pods need in the infra cluster: to run privileged. They do all other work in
# the tenant cluster, with its kubeconfig. The operator binds this role in the tenant's namespace.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: dpu-network-operator-ovnkube-node
rules:
- apiGroups: [security.openshift.io]
  resources: [securitycontextconstraints]
  resourceNames: [privileged]
  verbs: [use]
