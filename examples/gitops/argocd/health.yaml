# A health check for OVNKubeConfigs: kubectl patch configmap argocd-cm -n argocd --patch-file health.yaml
# OpenShift GitOps would revert that patch. Use health-openshift.yaml there.
data:
  resource.customizations.health.dpu.openshift.io_OVNKubeConfig: |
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
