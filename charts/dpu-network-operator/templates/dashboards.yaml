{{/* The manifests of the enabled dashboards. One without a namespace goes into the release's. */}}
{{- range $reader, $wanted := .Values.dashboards }}
{{- if $wanted }}
---
{{ $.Files.Get (printf "dashboards/%s.yaml" $reader) }}
{{- end }}
{{- end }}
