{{/* The plain manifests, for the release's namespace, which is part of the account's user name too. */}}
{{- if and .Values.admissionPolicy (.Capabilities.APIVersions.Has "admissionregistration.k8s.io/v1/ValidatingAdmissionPolicy") }}
---
{{ .Files.Get "policies/admission.yaml"
  | replace "serviceaccount:dpu-network-operator:" (printf "serviceaccount:%s:" .Release.Namespace) }}
---
{{ .Files.Get "policies/deletion.yaml" }}
{{- end }}
{{- if .Values.networkPolicy }}
---
{{ .Files.Get "policies/networkpolicy.yaml"
  | replace "namespace: dpu-network-operator" (printf "namespace: %s" .Release.Namespace) }}
{{- end }}
