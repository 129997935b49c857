# For OpenShift's own Prometheus, which scrapes namespaces with the label openshift.io/cluster-monitoring=true. The file
# paths are those in its pods.
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: dpu-network-operator
  namespace: dpu-network-operator
spec:
  selector:
    matchLabels:
      app.kubernetes.io/name: dpu-network-operator
  endpoints:
  - port: metrics
    scheme: https
    interval: 30s
    bearerTokenFile: /var/run/secrets/kubernetes.io/serviceaccount/token
    tlsConfig:
      caFile: /etc/prometheus/configmaps/serving-certs-ca-bundle/service-ca.crt
      serverName: dpu-network-operator-metrics.dpu-network-operator.svc
