# OpenShift's service-ca writes a certificate to the Secret that the annotation names. The operator serves /metrics once
# that Secret exists, and works without metrics until then.
apiVersion: v1
kind: Service
metadata:
  name: dpu-network-operator-metrics
  namespace: dpu-network-operator
  labels:
    app.kubernetes.io/name: dpu-network-operator
  annotations:
    service.beta.openshift.io/serving-cert-secret-name: dpu-network-operator-metrics
spec:
  selector:
    app.kubernetes.io/name: dpu-network-operator
    app.kubernetes.io/component: operator
  ports:
  - name: metrics
    port: 8443
    targetPort: metrics
