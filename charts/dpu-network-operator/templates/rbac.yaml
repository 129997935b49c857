{{/* The plain manifests, for the release's namespace. The namespace must exist: a release can't create its own. */}}
{{- $left := list "namespace.yaml" }}
{{- if eq .Values.hostConfiguration "DaemonSet" }}
{{- $left = append (append $left "openshift-clusterrole.yaml") "infra-config-role.yaml" }}
{{- end }}
{{- range $path, $_ := .Files.Glob "rbac/*.yaml" }}
{{- if not (has (base $path) $left) }}
---
{{ $.Files.Get $path | replace "namespace: dpu-network-operator" (printf "namespace: %s" $.Release.Namespace) }}
{{- end }}
{{- end }}
{{- if eq .Values.hostConfiguration "DaemonSet" }}
---
# Without OpenShift's global pull secret, the operator looks up the tenants' images with this optional one.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: dpu-network-operator-pull-secret
  namespace: {{ .Release.Namespace }}
rules:
- apiGroups: [""]
  resources: [secrets]
  resourceNames: [pull-secret]
  verbs: [get]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: dpu-network-operator-pull-secret
  namespace: {{ .Release.Namespace }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: dpu-network-operator-pull-secret
subjects:
- kind: ServiceAccount
  name: dpu-network-operator
  namespace: {{ .Release.Namespace }}
{{- end }}
{{- range .Values.tenants }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: dpu-network-operator-tenant
  namespace: {{ . }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: dpu-network-operator-tenant
subjects:
- kind: ServiceAccount
  name: dpu-network-operator
  namespace: {{ $.Release.Namespace }}
{{- end }}
