# What the console's Install button creates. Upgrades need an approval, because a new agent image reboots the DPUs.
apiVersion: operators.coreos.com/v1
kind: OperatorGroup
metadata:
  name: dpu-network-operator
  namespace: dpu-network-operator
spec: {}
---
apiVersion: operators.coreos.com/v1alpha1
kind: Subscription
metadata:
  name: dpu-network-operator
  namespace: dpu-network-operator
spec:
  name: dpu-network-operator
  channel: candidate
  source: dpu-network-operator
  sourceNamespace: openshift-marketplace
  installPlanApproval: Manual
