# Pass this file to Helm with --values, after dist/values.yaml, which `make push` writes.

# Also label the operator's namespace with openshift.io/cluster-monitoring=true.
monitoring: true
dashboards:
  console: true

# A DPU can't give itself this label, so a compromised one can't attract the operator's pod.
nodeSelector:
  node-role.kubernetes.io/control-plane: ""
