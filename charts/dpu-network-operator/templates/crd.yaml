{{/*
The CRD is a template because Helm never upgrades the folder `crds`. An uninstall keeps it: deleting it would delete
every OVNKubeConfig that an administrator chose to keep.
*/}}
{{- $crd := .Files.Get "crd/ovnkubeconfigs.dpu.openshift.io.yaml" | fromYaml }}
{{- $_ := set $crd.metadata "annotations" (dict "helm.sh/resource-policy" "keep") }}
{{- toYaml $crd }}
