# What a person has to know of, though nobody looks at the conditions. What moves by itself (a rollout, a reboot) is none of it.
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: dpu-network-operator
  namespace: dpu-network-operator
spec:
  groups:
  - name: dpu-network-operator
    rules:
    - alert: DPUTenantUnreachable
      expr: |
        max by (namespace, resource) (
          dpu_operator_condition{type="TenantClusterApiServerUnreachable", status="True"}
        )
      for: 10m
      labels:
        severity: warning
      annotations:
        summary: A tenant's API server does not answer the DPU operator.
        description: |
          The API server of the tenant of {{ $labels.resource }} has not answered for 10 minutes. Its DPUs serve on, but follow
          no change. Check that server, and firewall, name resolution and proxy between the two clusters.
        runbook: docs/troubleshooting.md#tenantclusterapiserverunreachable
    - alert: DPUTenantCredentialsNotValid
      expr: |
        max by (namespace, resource) (dpu_operator_condition{type="TenantCredentialsValid", status="False"})
      for: 10m
      labels:
        severity: warning
      annotations:
        summary: A kubeconfig for a tenant ends soon, or does not do.
        description: |
          A kubeconfig of {{ $labels.resource }} ends soon, has ended, or lacks a right. `oc get okc -A -o yaml` has the day and
          the reason in condition TenantCredentialsValid. Put a new kubeconfig into its Secret.
        runbook: docs/troubleshooting.md#tenantcredentialsvalid
    - alert: DPUMachineConfigNotApplied
      expr: |
        max by (namespace, resource) (
          dpu_operator_condition{type="MachineConfigApplied", status="False",
            reason!~"Updating|Removing|NoMachines|WaitingForTenant"}
        )
      for: 30m
      labels:
        severity: warning
      annotations:
        summary: DPUs do not get their host configuration.
        description: |
          The MachineConfig of {{ $labels.resource }} does not get to the DPUs of its pool. Condition MachineConfigApplied says
          why; usually the pool is paused, or a DPU is cordoned, down or degraded: `oc get mcp`.
        runbook: docs/troubleshooting.md#machineconfigapplied
    - alert: DPUNotReady
      expr: |
        max by (namespace, resource, dpu) (
          dpu_operator_dpu_unwell{
            reason=~"OvnKubeNotReady|Blocked|Degraded|RebootRequired|LeaseEnded|HostNotReady|HandOverIncomplete"}
        )
      for: 10m
      labels:
        severity: warning
      annotations:
        summary: A DPU does not do the networking of its host.
        description: |
          {{ $labels.dpu }}, a DPU of {{ $labels.resource }}, does not get ready by itself, and its host may be without network.
          `dpu-operator explain {{ $labels.dpu }}` shows the cause and the remedy.
        runbook: docs/troubleshooting.md#ovnkubeready
    - alert: DPUNotMapped
      expr: |
        max by (namespace, resource, dpu) (dpu_operator_dpu_unwell{reason="NotMapped"})
      for: 10m
      labels:
        severity: warning
      annotations:
        summary: Of a DPU it is not known which host it sits in.
        description: |
          {{ $labels.dpu }}, a DPU of {{ $labels.resource }}, has no node of the tenant, so that it serves no host. Name that node:
          `oc annotate node {{ $labels.dpu }} dpu.openshift.io/tenant-node=<tenant node>`.
        runbook: docs/troubleshooting.md#nodesmapped
    - alert: DPUHostWithoutDPU
      expr: |
        max by (namespace, resource, host) (dpu_operator_host_without_dpu)
      for: 10m
      labels:
        severity: warning
      annotations:
        summary: A host depends on a DPU for its network, and no DPU serves it.
        description: |
          No DPU of {{ $labels.resource }} is mapped to the tenant's node {{ $labels.host }}, so its pods get no network.
          `dpu-operator explain {{ $labels.host }}` shows how to map a DPU, or to give the host its own network.
        runbook: docs/troubleshooting.md#available-progressing-degraded
    - alert: DPUHostDrainStuck
      expr: |
        max by (namespace, resource) (dpu_operator_condition{type="HostDrainProceeds", status="False"})
      for: 30m
      labels:
        severity: warning
      annotations:
        summary: A DPU waits to go down, since its host can't be drained.
        description: |
          A DPU of {{ $labels.resource }} is to be drained, and its host does not get empty. Condition HostDrainProceeds names the pod
          or whatever is in the way, and the command that lets the DPU go all the same.
        runbook: docs/troubleshooting.md#hostdrainproceeds
    - alert: DPUHostPodsCutOff
      expr: |
        max by (namespace, resource, dpu) (dpu_operator_dpu_unwell{reason="NetworkLost"})
      for: 10m
      labels:
        severity: warning
      annotations:
        summary: Pods have had no network since their host's DPU rebooted.
        description: |
          {{ $labels.dpu }}, a DPU of {{ $labels.resource }}, rebooted while pods ran on its host. They have no network until they are
          recreated. `dpu-operator explain {{ $labels.dpu }}` has the number and the command.
        runbook: docs/troubleshooting.md#hostpodsconnected
    # Before the MachineConfig is everywhere, there are DPUs without an agent.
    - alert: DPUAgentSilent
      expr: |
        (
          time() - max by (namespace, resource) (dpu_operator_agent_oldest_report_timestamp_seconds) > 300
          or
          max by (namespace, resource) (dpu_operator_dpus{state="NotReported"}) > 0
        )
        and on (namespace, resource)
        dpu_operator_condition{type="MachineConfigApplied", status="True"}
      for: 15m
      labels:
        severity: warning
      annotations:
        summary: The agent on a DPU does not report.
        description: |
          An agent on the DPUs of {{ $labels.resource }} reports nothing, though each does so once a minute: nobody keeps the
          host's representor in its bridge. Annotation dpu.openshift.io/agent-time of the Nodes tells which; see there
          `systemctl status dpu-agent.service dpu-agent-image.service`.
        runbook: docs/troubleshooting.md#hostsconfigured
    - alert: DPUVersionSkew
      expr: |
        max by (namespace, resource) (
          dpu_operator_condition{type="VersionAligned", status="False",
            reason!~"Following|WaitingForControlPlane|AskingRegistries"}
        )
      for: 1h
      labels:
        severity: warning
      annotations:
        summary: DPUs run another release of OVN-Kubernetes than their tenant.
        description: |
          The DPUs of {{ $labels.resource }} keep another release than the tenant has, since no image of it is known for them.
          Condition VersionAligned has what was tried. Bring the infra cluster to that release, or set spec.ovnKubeImage.
        runbook: docs/troubleshooting.md#versionaligned
