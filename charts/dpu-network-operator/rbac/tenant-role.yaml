# The operator's permissions in a tenant's namespace. Bind this role in each namespace that has an OVNKubeConfig:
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
# A DPU's pod shows why the DPU is not ready. The operator patches the finalizer that delays a DPU's drain, and
# deletes an outdated ovnkube-node pod whose host can't start pods until it is replaced.
- apiGroups: [""]
  resources: [pods]
  verbs: [list, watch, patch, delete]
- apiGroups: [apps]
  resources: [replicasets]
  verbs: [list, watch]
- apiGroups: [apps]
  resources: [replicasets]
  resourceNames: [dpu-drain-gate]
  verbs: [create, patch, delete]
# Earlier versions delayed drains with these, so the operator deletes any that are left.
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
# Restoring an object's owner reference requires permission to delete the object, if the admission plugin
# OwnerReferencesPermissionEnforcement is enabled, as on OpenShift.
- apiGroups: [""]
  resources: [serviceaccounts]
  resourceNames: [ovn-kubernetes-node]
  verbs: [delete]
- apiGroups: [apps]
  resources: [daemonsets]
  resourceNames: [dpu-agent, ovnkube-node]
  verbs: [delete]
- apiGroups: [rbac.authorization.k8s.io]
  resources: [rolebindings]
  resourceNames: [ovn-kubernetes-node-privileged]
  verbs: [delete]
# Lets the operator bind this one ClusterRole without holding it. policies/admission.yaml limits the subjects.
- apiGroups: [rbac.authorization.k8s.io]
  resources: [clusterroles]
  resourceNames: [dpu-network-operator-ovnkube-node]
  verbs: [bind]
