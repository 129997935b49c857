apiVersion: v2
name: dpu-network-operator
description: Joins the DPUs of this cluster to the OVN-Kubernetes of their hosts' clusters
type: application
version: 0.5.0
appVersion: 0.5.0
kubeVersion: ">=1.25.0-0" # older API servers do not support the CRD's validation rules
keywords: [dpu, bluefield, ovn-kubernetes, openshift]
