# The images, each with its digest or tag.
images:
  # The operator's image. Required.
  operator: ""
  # The agent's image, which the DPUs pull. Use a digest: a disconnected cluster's mirrors serve no tags. Required.
  agent: ""
  # An ovnkube image for the DPUs of every tenant. If empty, the operator finds one for each tenant's release.
  ovnkube: ""

# How the host configuration and the agent get to the DPUs: MachineConfig, which needs OpenShift's
# machine-config-operator, or DaemonSet, which uses privileged pods on any cluster. Choose before the first tenant: a
# later change does not remove what the other method has created.
hostConfiguration: MachineConfig

# Image pull Secrets in the operator's namespace.
imagePullSecrets: []

# The tenants' namespaces, in which the operator gets its permissions. It can read Secrets in no other. They must exist,
# and this chart never deletes them. Delete a tenant's OVNKubeConfig before you remove its namespace from this list.
tenants: []

# Metrics and alerts for OpenShift's monitoring: Service, ServiceMonitor, PrometheusRule, and a Role for its Prometheus. Only for
# clusters that have the API monitoring.coreos.com/v1; the namespace needs the label openshift.io/cluster-monitoring=true.
monitoring: false

# The dashboard of the DPU fleet.
dashboards:
  # OpenShift's console: a ConfigMap in openshift-config-managed.
  console: false
  # Grafana: a ConfigMap in the operator's namespace, for a sidecar that watches for the label grafana_dashboard.
  grafana: false

# Additional environment variables of the operator, such as HTTPS_PROXY and NO_PROXY for image registries.
env: {}

# The ValidatingAdmissionPolicies that narrow the operator's account and enforce spec.deletionProtection. They are
# installed if the cluster supports them.
admissionPolicy: true

# A NetworkPolicy that admits connections only to the operator's metrics port.
networkPolicy: true

# The operator's container. The request fits 1,000 DPUs in 20 tenants. The limit leaves room for a larger fleet, and
# for several tenants that use their whole budget.
resources:
  requests:
    cpu: 20m
    memory: 192Mi
  limits:
    memory: 1Gi

# Where the operator may run. It never runs on a DPU, regardless of this value.
nodeSelector: {}

# The pod's tolerations. The default allows control plane nodes, which may be the only nodes that are not DPUs.
# The pod leaves a node that is not ready or unreachable after 15 s, unless one of these tolerates that.
tolerations:
- key: node-role.kubernetes.io/master
  operator: Exists
  effect: NoSchedule
- key: node-role.kubernetes.io/control-plane
  operator: Exists
  effect: NoSchedule

# The pod's PriorityClass. If empty, the cluster's default applies.
priorityClassName: system-cluster-critical
