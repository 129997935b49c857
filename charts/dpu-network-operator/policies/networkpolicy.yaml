# Only the metrics port of the operator's pod accepts connections from other pods. The kubelet's probes come from the
# pod's own node, which a NetworkPolicy always admits.
# Egress stays open, because tenants' API servers, registries and proxies can have any address and port.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: dpu-network-operator
  namespace: dpu-network-operator
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/name: dpu-network-operator
  policyTypes: [Ingress]
  ingress:
  - ports:
    - {protocol: TCP, port: 8443}
