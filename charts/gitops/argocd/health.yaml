# A health check for OVNKubeConfigs: kubectl patch configmap argocd-cm -n argocd --patch-file health.yaml
data:
  resource.customizations.health.dpu.openshift.io_OVNKubeConfig: |
    if obj.status == nil or obj.status.observedGeneration ~= obj.metadata.generation then
      return {status = "Progressing", message = "Waiting for the operator."}
    end
    local found = {}
    for _, condition in ipairs(obj.status.conditions or {}) do
      found[condition.type] = condition
    end
    local function is(name, status)
      return found[name] ~= nil and found[name].status == status
    end
    if is("Degraded", "True") then
      return {status = "Degraded", message = found.Degraded.message}
    end
    if is("Progressing", "True") then
      return {status = "Progressing", message = found.Progressing.message}
    end
    local hosts = found.HostsRolledOut
    if hosts ~= nil and hosts.status ~= "True" then
      return {status = hosts.reason == "HostsPaused" and "Suspended" or "Progressing", message = hosts.message}
    end
    if is("Available", "True") then
      return {status = "Healthy", message = found.Available.message}
    end
    return {status = "Progressing", message = obj.status.state}
