{{/*
Before an uninstall, this Job deletes every OVNKubeConfig, so that the operator can still clean up. The operator may not
delete them itself, so the Job has its own temporary account. It deletes nothing if the operator of another installation
is active.
*/}}
{{- $name := "dpu-network-operator-removal" }}
{{- define "hook" -}}
helm.sh/hook: pre-delete
helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded,hook-failed
{{- end }}
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace }}
  annotations:
    {{- include "hook" . | nindent 4 }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: {{ $name }}
  annotations:
    {{- include "hook" . | nindent 4 }}
rules:
- apiGroups: [dpu.openshift.io]
  resources: [ovnkubeconfigs]
  verbs: [list, delete]
- apiGroups: [coordination.k8s.io]
  resources: [leases]
  resourceNames: [dpu-network-operator]
  verbs: [get]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: {{ $name }}
  annotations:
    {{- include "hook" . | nindent 4 }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: {{ $name }}
subjects:
- kind: ServiceAccount
  name: {{ $name }}
  namespace: {{ .Release.Namespace }}
---
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace }}
  labels: {{- include "labels" . | nindent 4 }}
  annotations:
    {{- include "hook" . | nindent 4 }}
    helm.sh/hook-weight: "1"
    helm.sh/hook-output-log-policy: hook-failed
spec:
  # Helm's --timeout limits the wait. This limits a Job that keeps running after Helm has given up.
  activeDeadlineSeconds: 86400
  # A protected resource fails the uninstall at once. A retry could delete it later, when that is no longer expected.
  podFailurePolicy:
    rules:
    - action: FailJob
      onExitCodes: {operator: In, values: [3]}
  template:
    metadata:
      labels:
        app.kubernetes.io/name: dpu-network-operator
        app.kubernetes.io/component: removal
      annotations:
        openshift.io/required-scc: restricted-v2
    spec:
      serviceAccountName: {{ $name }}
      restartPolicy: Never
      {{- include "pod" . | nindent 6 }}
      containers:
      - name: removal
        {{- include "container" . | nindent 8 }}
        args: [delete-all, --operator, {{ .Release.Namespace }}/dpu-network-operator]
