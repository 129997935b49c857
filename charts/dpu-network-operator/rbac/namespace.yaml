# The operator's own namespace. The privileged pods for the DPUs run in the tenants' namespaces instead.
apiVersion: v1
kind: Namespace
metadata:
  name: dpu-network-operator
  labels:
    pod-security.kubernetes.io/enforce: restricted
    pod-security.kubernetes.io/audit: restricted
    pod-security.kubernetes.io/warn: restricted
