apiVersion: apps/v1
kind: Deployment
metadata:
  name: dpu-network-operator
  namespace: {{ .Release.Namespace }}
  labels: {{- include "labels" . | nindent 4 }}
spec:
  # Only the holder of a Lease is active. In an upgrade, the new pod is ready while it waits for the old one's Lease.
  replicas: 1
  # Recreate would wait forever for a pod on a failed node. With maxUnavailable 1, neither Helm 3 nor OLM would wait for
  # a ready pod.
  strategy:
    type: RollingUpdate
    rollingUpdate:
      maxSurge: 1
      maxUnavailable: 0
  selector:
    matchLabels:
      app.kubernetes.io/name: dpu-network-operator
      app.kubernetes.io/component: operator
  template:
    metadata:
      labels:
        app.kubernetes.io/name: dpu-network-operator
        app.kubernetes.io/component: operator
      annotations:
        openshift.io/required-scc: restricted-v2
    spec:
      serviceAccountName: dpu-network-operator
      {{- include "pod" . | nindent 6 }}
      containers:
      - name: operator
        {{- include "container" . | nindent 8 }}
        args: [run, --log-format, json, --liveness, "http://0.0.0.0:8080/healthz", --metrics, "0.0.0.0:8443"
          {{- if ne .Values.hostConfiguration "MachineConfig" }}, --host-configuration, {{ .Values.hostConfiguration }}{{ end }}]
        env:
        - name: RELATED_IMAGE_AGENT
          value: {{ required "images.agent is not set: give the agent's image, by digest" .Values.images.agent }}
        {{- with .Values.images.ovnkube }}
        - name: RELATED_IMAGE_OVNKUBE
          value: {{ . }}
        {{- end }}
        {{- range $name, $value := .Values.env }}
        - name: {{ $name }}
          value: {{ $value | quote }}
        {{- end }}
        ports:
        - name: health
          containerPort: 8080
        - name: metrics
          containerPort: 8443
        # The start can be slow on a busy node. After that, the operator responds at once.
        startupProbe:
          httpGet: {path: /healthz, port: health}
          periodSeconds: 2
          failureThreshold: 60
        livenessProbe:
          httpGet: {path: /healthz, port: health}
          periodSeconds: 20
          timeoutSeconds: 10
        # Not ready while reconciling fails, or while the operator of another installation is active.
        readinessProbe:
          httpGet: {path: /readyz, port: health}
        volumeMounts:
        - name: metrics
          mountPath: /var/run/secrets/dpu-network-operator/metrics
          readOnly: true
      volumes:
      # The certificate for /metrics is created after the pod, or not at all.
      - name: metrics
        secret:
          secretName: dpu-network-operator-metrics
          optional: true
