# The images, each with its digest or tag.
images:
  # The operator's image. Required.
  operator: ""
  # The agent's image, which the DPUs pull; by digest, since mirrors of a disconnected cluster serve nothing else. Required.
  agent: ""
  # An ovnkube image for the DPUs of every tenant. Empty: found by the tenant's release.
  ovnkube: ""

# What brings the host configuration and the agent to the DPUs. MachineConfig needs OpenShift's machine-config-operator. On any
# other cluster DaemonSet does it, with privileged pods. Choose before the first tenant: a change leaves what the other has made.
hostConfiguration: MachineConfig

# Names of Secrets in the operator's namespace, to pull its image with.
imagePullSecrets: []

# Namespaces of tenants in which the operator gets its rights: it reads Secrets nowhere else. They have to exist, and
# this chart never deletes one. Delete a tenant's OVNKubeConfig before you take its namespace from this list.
tenants: []

# Metrics and alerts for OpenShift's monitoring: Service, ServiceMonitor, PrometheusRule, and a Role for its Prometheus. Only for
# clusters that have the API monitoring.coreos.com/v1; the namespace needs the label openshift.io/cluster-monitoring=true.
monitoring: false

# The dashboard of the DPU fleet, for who reads the metrics.
dashboards:
  # OpenShift's console: a ConfigMap in openshift-config-managed.
  console: false
  # Grafana: a ConfigMap in the operator's namespace, for a sidecar that looks there for the label grafana_dashboard.
  grafana: false

# More environment variables of the operator, such as HTTPS_PROXY and NO_PROXY, by which it asks registries for images.
env: {}

# A ValidatingAdmissionPolicy that narrows the operator's account. It is installed if the cluster supports it.
admissionPolicy: true

# A NetworkPolicy that admits connections only to the operator's metrics port.
networkPolicy: true

# The operator's container. The request fits 1,000 DPUs in 20 tenants. The limit fits 3,000, with room for several
# tenants that use their whole budget.
resources:
  requests:
    cpu: 20m
    memory: 192Mi
  limits:
    memory: 1Gi

# Where the operator may run. It never runs on a DPU, whatever stands here.
nodeSelector: {}

# Which taints the operator's pod puts up with. By default those of control planes: there may be no other node beside DPUs.
tolerations:
- key: node-role.kubernetes.io/master
  operator: Exists
  effect: NoSchedule
- key: node-role.kubernetes.io/control-plane
  operator: Exists
  effect: NoSchedule

# Which pods go first when a node is short of room. Empty: that of the cluster's default.
priorityClassName: system-cluster-critical
