# The same health check for OpenShift GitOps, whose operator generates argocd-cm from the ArgoCD resource. Add this item
# to its list: kubectl edit argocd openshift-gitops -n openshift-gitops
spec:
  resourceHealthChecks:
  - group: dpu.openshift.io
    kind: OVNKubeConfig
    check: |
      if obj.status == nil or obj.status.observedGeneration ~= obj.metadata.generation then
        return {status = "Progressing", message = "Waiting for the operator."}
      end
      local health = {status = "Healthy", message = obj.status.state}
      for _, condition in ipairs(obj.status.conditions or {}) do
        if condition.type == "Stalled" and condition.status == "True" then
          return {status = "Degraded", message = condition.message}
        elseif condition.type == "Reconciling" and condition.status == "True" then
          return {status = "Progressing", message = condition.message}
        elseif condition.reason == "HostsPaused" then
          health = {status = "Suspended", message = condition.message}
        end
      end
      return health
