# The host side of a DPU, reduced. It has no databases: these run on the DPU.
apiVersion: apps/v1
kind: DaemonSet
metadata:
  name: ovnkube-node-dpu-host
  namespace: openshift-ovn-kubernetes
  annotations:
    networkoperator.openshift.io/default-masquerade-network-cidrs: 169.254.0.0/17,fd69::/112
    release.openshift.io/version: 4.20.3
spec:
  selector:
    matchLabels:
      app: ovnkube-node-dpu-host
  template:
    metadata:
      labels:
        app: ovnkube-node-dpu-host
    spec:
      affinity:
        nodeAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            nodeSelectorTerms:
            - matchExpressions:
              - key: network.operator.openshift.io/dpu-host
                operator: Exists
              - key: network.operator.openshift.io/smart-nic
                operator: DoesNotExist
              - key: network.operator.openshift.io/dpu
                operator: DoesNotExist
      containers:
      - name: ovnkube-controller
        image: quay.io/openshift-release-dev/ocp-v4.0-art-dev@sha256:4201420142014201420142014201420142014201420142014201420142014201
        command: [/bin/bash, -c, ". /ovnkube-lib/ovnkube-lib.sh || exit 1; start-ovnkube-node 4 29103 29105"]
        env:
        - name: OVN_NODE_MODE
          value: dpu-host
        - name: OVNKUBE_NODE_MGMT_PORT_DP_RESOURCE_NAME
          value: openshift.io/bf2-mgmt-vf
        - name: OVN_CONTROLLER_INACTIVITY_PROBE
          value: "180000"
      hostNetwork: true
      serviceAccountName: ovn-kubernetes-node
status:
  desiredNumberScheduled: 3
  numberReady: 3
