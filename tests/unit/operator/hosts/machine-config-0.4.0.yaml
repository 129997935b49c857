# The hosts' MachineConfig as release 0.4.0 writes it.
apiVersion: machineconfiguration.openshift.io/v1
kind: MachineConfig
metadata:
  name: "99-dpu-host-no-open-vswitch"
  labels:
    app.kubernetes.io/part-of: dpu-network-operator
    machineconfiguration.openshift.io/role: dpu-host
  annotations:
    argocd.argoproj.io/sync-options: "Prune=false,Delete=false"
    kustomize.toolkit.fluxcd.io/prune: disabled
spec:
  config:
    ignition:
      version: "3.2.0"
    storage:
      files:
      - path: /etc/NetworkManager/conf.d/90-dpu-network-operator.conf
        mode: 420
        overwrite: true
        contents:
          source: "data:;base64,IyBvdm5rdWJlIGNvbmZpZ3VyZXMgdGhlc2UuIE5ldHdvcmtNYW5hZ2VyIHdvdWxkIGFzayBhIERIQ1Agc2VydmVyIGZvciB0aGVpciBhZGRyZXNzZXMuCltkZXZpY2Utb3ZuLWs4c10KbWF0Y2gtZGV2aWNlPWludGVyZmFjZS1uYW1lOm92bi1rOHMtKgptYW5hZ2VkPTAK"
    systemd:
      units:
      - name: mtu-migration.service
        dropins:
        - name: "90-dpu-network-operator.conf"
          contents: |
            # Open vSwitch runs on this host's DPU. The condition is never true.
            [Unit]
            ConditionPathExists=!/
      - name: nmstate-configuration.service
        dropins:
        - name: "90-dpu-network-operator.conf"
          contents: |
            # Open vSwitch runs on this host's DPU. The condition is never true.
            [Unit]
            ConditionPathExists=!/
      - name: openvswitch-ipsec.service
        dropins:
        - name: "90-dpu-network-operator.conf"
          contents: |
            # Open vSwitch runs on this host's DPU. The condition is never true.
            [Unit]
            ConditionPathExists=!/
      - name: openvswitch.service
        enabled: false
        mask: false
        dropins:
        - name: "90-dpu-network-operator.conf"
          contents: |
            # Open vSwitch runs on this host's DPU. The condition is never true.
            [Unit]
            ConditionPathExists=!/
      - name: ovs-configuration.service
        enabled: false
        dropins:
        - name: "90-dpu-network-operator.conf"
          contents: |
            # Open vSwitch runs on this host's DPU. The condition is never true.
            [Unit]
            ConditionPathExists=!/
      - name: ovs-vswitchd.service
        dropins:
        - name: "90-dpu-network-operator.conf"
          contents: |
            # Open vSwitch runs on this host's DPU. The condition is never true.
            [Unit]
            ConditionPathExists=!/
      - name: ovsdb-server.service
        enabled: false
        dropins:
        - name: "90-dpu-network-operator.conf"
          contents: |
            # Open vSwitch runs on this host's DPU. The condition is never true.
            [Unit]
            ConditionPathExists=!/
      - name: wait-for-br-ex-up.service
        enabled: false
        dropins:
        - name: "90-dpu-network-operator.conf"
          contents: |
            # Open vSwitch runs on this host's DPU. The condition is never true.
            [Unit]
            ConditionPathExists=!/
      - name: wait-for-ipsec-connect.service
        dropins:
        - name: "90-dpu-network-operator.conf"
          contents: |
            # Open vSwitch runs on this host's DPU. The condition is never true.
            [Unit]
            ConditionPathExists=!/
