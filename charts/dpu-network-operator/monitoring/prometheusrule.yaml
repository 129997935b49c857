# Alerts for problems that need an administrator. Transient states, such as a rollout or a reboot, do not alert.
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: dpu-network-operator
  namespace: dpu-network-operator
spec:
  groups:
  - name: dpu-network-operator
    rules:
    # All other alerts need the operator's metrics. Another operator is active four minutes after a node failure.
    - alert: DPUOperatorDown
      expr: |
        absent(dpu_operator_info)
      for: 10m
      labels:
        severity: warning
      annotations:
        summary: The DPU operator is not running, or its metrics cannot be read.
        description: |
          Hosts keep their network, but no other alert about DPUs can fire, tokens are not renewed, and drains of DPUs
          wait. Check the pod of Deployment dpu-network-operator, and its log.
        runbook: docs/troubleshooting.md#by-symptom
    # For the reasons that have no alert of their own. It has no label for the reason, whose change would reset it.
    - alert: DPUTenantDegraded
      expr: |
        max by (namespace, resource) (dpu_operator_condition{type="Degraded", status="True"})
      for: 1h
      labels:
        severity: warning
      annotations:
        summary: An OVNKubeConfig has needed an administrator for an hour.
        description: |
          {{ $labels.resource }} is Degraded. That condition in `oc get okc -A -o yaml` has the cause and the remedy.
        runbook: docs/troubleshooting.md#available-progressing-degraded
    - alert: DPUHostRolloutStopped
      expr: |
        max by (namespace, resource) (
          dpu_operator_condition{type="HostsRolledOut", reason=~"HostMoveFailed|HostCheckFailed|HostsInvalid|FieldLeftOver"}
        )
      for: 5m
      labels:
        severity: warning
      annotations:
        summary: The operator has stopped handing hosts over or taking them back.
        description: |
          HostsRolledOut of {{ $labels.resource }} in `oc get okc -A -o yaml` names the host, the cause, and how to resume.
        runbook: docs/troubleshooting.md#hostsrolledout
    - alert: DPUTenantUnreachable
      expr: |
        max by (namespace, resource) (
          dpu_operator_condition{type="TenantClusterApiServerUnreachable", status="True"}
        )
      for: 10m
      labels:
        severity: warning
      annotations:
        summary: The DPU operator cannot reach a tenant's API server.
        description: |
          The tenant API server of {{ $labels.resource }} has been unreachable for 10 minutes. Its DPUs keep working,
          but receive no updates. Check that server, and the firewall, DNS and proxy between the two clusters.
        runbook: docs/troubleshooting.md#tenantclusterapiserverunreachable
    - alert: DPUTenantCredentialsNotValid
      expr: |
        max by (namespace, resource) (dpu_operator_condition{type="TenantCredentialsValid", status="False"})
      for: 10m
      labels:
        severity: warning
      annotations:
        summary: A tenant kubeconfig is invalid or expires soon.
        description: |
          A kubeconfig of {{ $labels.resource }} could not be renewed, expires soon, has expired, or lacks a
          permission. Condition TenantCredentialsValid in `oc get okc -A -o yaml` has the cause and the remedy.
        runbook: docs/troubleshooting.md#tenantcredentialsvalid
    # No delay: hosts keep working until the next reboot, which may come at any time.
    - alert: DPUTenantFeatureBreaksHosts
      expr: |
        max by (namespace, resource) (
          dpu_operator_condition{type="TenantObjectsSynced", status="False", reason="FeatureBreaksHosts"}
        )
      for: 0m
      labels:
        severity: warning
      annotations:
        summary: A tenant uses a network feature that breaks hosts with DPUs.
        description: |
          The tenant of {{ $labels.resource }} uses a network feature that does not work on its DPUs' hosts. Condition
          TenantObjectsSynced names it and the remedy. Do not reboot a host or a DPU until it is resolved.
        runbook: docs/features.md#while-a-feature-breaks-hosts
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
        summary: The host configuration is not being applied to DPUs.
        description: |
          The MachineConfig of {{ $labels.resource }} is not being applied to its pool. Condition MachineConfigApplied
          shows why. Usually the pool is paused, or a DPU is cordoned, down or degraded: check `oc get mcp`.
        runbook: docs/troubleshooting.md#machineconfigapplied
    - alert: DPUSystemPodsNotPlaced
      expr: |
        max by (namespace, resource) (dpu_operator_condition{type="SystemPodsPlaced", status="False"})
      for: 30m
      labels:
        severity: warning
      annotations:
        summary: A cluster's own pods lack nodes on which they work.
        description: |
          The hosts of {{ $labels.resource }} are not affected, but the next upgrade of the infra or tenant cluster may
          not finish. Condition SystemPodsPlaced in `oc get okc -A -o yaml` has the cause and the remedy.
        runbook: docs/troubleshooting.md#systempodsplaced
    - alert: DPUNotReady
      expr: |
        max by (namespace, resource, dpu) (
          dpu_operator_dpu_unwell{
            reason=~"OvnKubeNotReady|Blocked|Degraded|RebootRequired|LeaseEnded|DpuCannotReachTenant|HostNotReady|HostOvnKubeNotReady|HandOverIncomplete|VerificationFailed"}
        )
      for: 10m
      labels:
        severity: warning
      annotations:
        summary: A DPU is not providing the network for its host.
        description: |
          DPU {{ $labels.dpu }} of {{ $labels.resource }} is not ready, and its host may have no network.
          `dpu-operator explain {{ $labels.dpu }}` shows the cause and the remedy.
        runbook: docs/troubleshooting.md#ovnkubeready
    - alert: DPUNotMapped
      expr: |
        max by (namespace, resource, dpu) (dpu_operator_dpu_unwell{reason="NotMapped"})
      for: 10m
      labels:
        severity: warning
      annotations:
        summary: A DPU is not mapped to a host.
        description: |
          DPU {{ $labels.dpu }} of {{ $labels.resource }} is not mapped to a tenant node, so it serves no host. Run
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
        summary: The drain of a DPU is blocked because its host cannot be drained.
        description: |
          A DPU of {{ $labels.resource }} is waiting for a drain of its host that makes no progress. Condition
          HostDrainProceeds shows what blocks the drain, and the command that lets the DPU go down anyway.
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
          DPU {{ $labels.dpu }} of {{ $labels.resource }} rebooted while pods ran on its host. They have no network
          until they are recreated. `dpu-operator explain {{ $labels.dpu }}` shows how many, and how to recreate them.
        runbook: docs/troubleshooting.md#hostpodsconnected
    - alert: DPUHostPodsStuck
      expr: |
        max by (namespace, resource, dpu) (dpu_operator_dpu_unwell{reason=~"PodsStuck|WorkloadStuck"})
      for: 5m
      labels:
        severity: warning
      annotations:
        summary: New pods on a host get no network from its DPU.
        description: |
          DPU {{ $labels.dpu }} of {{ $labels.resource }} looks ready, but does not connect new pods on its host.
          `dpu-operator explain {{ $labels.dpu }}` names them, and shows the remedy.
        runbook: docs/troubleshooting.md#hostpodsconnected
    - alert: DPUHostsLackSpareFunctions
      expr: |
        min by (namespace, resource) (dpu_operator_spare_virtual_functions) < 0
      for: 1h
      labels:
        severity: warning
      annotations:
        summary: The hosts have too few free virtual functions to take over the pods of one host.
        description: |
          If a host of {{ $labels.resource }} is drained or loses its DPU, some of its pods stay Pending, and an upgrade
          of the tenant can stall. `dpu-operator status` shows the functions of each host. Add functions or hosts.
        runbook: docs/workloads.md#how-many-functions
    # The second part is for agents that have never reported. New DPUs have none until the MachineConfig is applied.
    - alert: DPUAgentSilent
      expr: |
        max by (namespace, resource, dpu) (
          dpu_operator_dpu_unwell{reason="AgentSilent"}
          or
          dpu_operator_agent_silent_since_timestamp_seconds
          and on (namespace, resource) dpu_operator_dpus{state="NotReported"} > 0
          and on (namespace, resource) dpu_operator_condition{type="MachineConfigApplied", status="True"}
        )
      for: 15m
      labels:
        severity: warning
      annotations:
        summary: The agent on a DPU does not report.
        description: |
          The agent on DPU {{ $labels.dpu }} of {{ $labels.resource }} is not reporting, so nothing keeps the host's
          representor in its bridge. On the DPU, run `systemctl status dpu-agent.service dpu-agent-image.service`.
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
        summary: DPUs run a different release of OVN-Kubernetes than their tenant.
        description: |
          The DPUs of {{ $labels.resource }} cannot follow the tenant's release, because no image of it was found for
          them. Condition VersionAligned shows what was tried. Upgrade the infra cluster to that release, or set
          spec.ovnKubeImage.
        runbook: docs/troubleshooting.md#versionaligned
    - alert: DPUUplinkDown
      expr: |
        max by (namespace, resource, dpu) (dpu_operator_dpu_uplink_up) == 0
      for: 5m
      labels:
        severity: warning
      annotations:
        summary: The uplink of a DPU has no link.
        description: |
          The uplink of DPU {{ $labels.dpu }} of {{ $labels.resource }} has no link, so its host is cut off from the
          network. Check the cable, the transceiver and the switch port. `dpu-agent status` on the DPU shows each port.
        runbook: docs/metrics.md#the-card
    - alert: DPUUplinkMemberDown
      expr: |
        max by (namespace, resource, dpu, port) (dpu_operator_dpu_uplink_member_up) == 0
        and on (namespace, resource, dpu) dpu_operator_dpu_uplink_up == 1
      for: 10m
      labels:
        severity: warning
      annotations:
        summary: The bond of a DPU has lost a port.
        description: |
          Port {{ $labels.port }} of DPU {{ $labels.dpu }} of {{ $labels.resource }} has no link, has left the bond or
          lacks its LACP partner, so the host's uplink has no redundancy. `dpu-agent status` on the DPU shows the cause.
        runbook: docs/metrics.md#the-card
    # The reporter fw can't recover, and stays in error on a card that works again. Only its new errors count.
    - alert: DPUCardUnhealthy
      expr: |
        max by (namespace, resource, dpu) (
          dpu_operator_dpu_health_reporter_error{reporter!="fw"}
          or dpu_operator_dpu_function_silent
          or increase(dpu_operator_dpu_firmware_errors_total[20m]) > 0
        )
      for: 5m
      labels:
        severity: warning
      annotations:
        summary: The card of a DPU reports an error, or does not respond.
        description: |
          The card of DPU {{ $labels.dpu }} of {{ $labels.resource }} reports an error, or one of its functions hangs.
          On the DPU, `dpu-agent status` names the function, and `journalctl -k -g mlx5_core` shows the cause.
        runbook: docs/metrics.md#the-card
    # Older agents count only both directions together. The flows that are left while a host is down prove nothing.
    - alert: DPUTrafficNotOffloaded
      expr: |
        max by (namespace, resource, dpu) (
          dpu_operator_dpu_host_flows > 0 and dpu_operator_dpu_host_flows_offloaded == 0
          or
          dpu_operator_dpu_flows > 0 and dpu_operator_dpu_flows_offloaded == 0
          unless on (namespace, resource, dpu) dpu_operator_dpu_host_flows
        )
        unless on (namespace, resource, dpu) dpu_operator_dpu_unwell{reason=~"HostNotReady|NotMapped"}
      for: 15m
      labels:
        severity: warning
      annotations:
        summary: A DPU forwards its host's traffic in software.
        description: |
          In one direction or both, no flow on DPU {{ $labels.dpu }} of {{ $labels.resource }} is offloaded, so its CPU
          forwards the host's traffic slowly. On the DPU, see `dpu-agent status`, and check that hw-tc-offload is on.
        runbook: docs/metrics.md#the-card
