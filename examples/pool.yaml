# Taint each DPU's Node with dpu.openshift.io/dpu:NoSchedule and empty it, as docs/install.md shows.
# Then label it with node-role.kubernetes.io/dpu= and network.operator.openshift.io/dpu=.
apiVersion: machineconfiguration.openshift.io/v1
kind: MachineConfigPool
metadata:
  name: dpu
spec:
  machineConfigSelector:
    matchExpressions:
    - {key: machineconfiguration.openshift.io/role, operator: In, values: [worker, dpu]}
  nodeSelector:
    matchLabels:
      node-role.kubernetes.io/dpu: ""
