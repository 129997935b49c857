# Stand-ins for the units of an OpenShift worker that involve Open vSwitch, with every optional feature on.
# Paths are below templates/common of openshift/machine-config-operator. tests/nodes/test_host_boot.py boots them.
#
# No dispatcher script needs a stand-in: _base/files/ofport-request.yaml and _base/files/bond-esp-offload.yaml act only
# on ports of a bridge. _base/units/wait-for-primary-ip.yaml waits only after nmstate-configuration has applied a file.
apiVersion: machineconfiguration.openshift.io/v1
kind: MachineConfig
metadata:
  name: 00-worker
  labels: {machineconfiguration.openshift.io/role: worker}
spec:
  config:
    ignition: {version: 3.5.0}
    systemd:
      units:
      # The operating system ships these five, so _base/units/NAME.yaml has no contents for them.
      - {name: openvswitch.service, enabled: true}
      - name: ovsdb-server.service
        enabled: true
        dropins: [{name: 10-ovsdb-restart.conf, contents: "[Service]\nRestart=always\n"}]
      - name: ovs-vswitchd.service
        dropins: [{name: 10-ovs-vswitchd-restart.conf, contents: "[Service]\nRestart=always\n"}]
      - name: ipsec.service
        dropins: [{name: 01-order.conf, contents: "[Unit]\nAfter=ovs-configuration.service\n"}]
      - name: openvswitch-ipsec.service
        dropins: [{name: 01-order.conf, contents: "[Unit]\nAfter=ipsec.service\n"}]
      # _base/units/kubelet-dependencies.target.yaml: the kubelet starts after it.
      - {name: kubelet-dependencies.target, contents: "[Unit]\nRequires=network-online.target\n"}
      # _base/units/nmstate-configuration.service.yaml. Given a new file for NMState, its script deletes br-ex.
      - name: nmstate-configuration.service
        enabled: true
        contents: |
          [Unit]
          Requires=openvswitch.service
          After=openvswitch.service
          Before=ovs-configuration.service kubelet-dependencies.target
          [Service]
          Type=oneshot
          RemainAfterExit=yes
          ExecStart=ovs-vsctl show
          [Install]
          WantedBy=network-online.target
      # _base/units/ovs-configuration.service.yaml. Its script, _base/files/configure-ovs-network.yaml, never gives up.
      - name: ovs-configuration.service
        enabled: true
        contents: |
          [Unit]
          Requires=openvswitch.service
          After=openvswitch.service
          Before=kubelet-dependencies.target
          [Service]
          Type=oneshot
          RemainAfterExit=yes
          ExecStart=sh -c 'until ovs-vsctl show; do touch /run/retrying; sleep 900; done'
          ExecStart=touch /run/br-ex-up
          [Install]
          RequiredBy=kubelet-dependencies.target
      # _base/units/mtu-migration.service.yaml, only during an MTU migration. Its script fails without br-ex.
      - name: mtu-migration.service
        enabled: true
        contents: |
          [Unit]
          Requires=openvswitch.service
          Requires=ovs-configuration.service
          After=ovs-configuration.service
          Before=kubelet-dependencies.target
          [Service]
          Type=oneshot
          RemainAfterExit=yes
          ExecStart=test -e /run/br-ex-up
          [Install]
          WantedBy=kubelet-dependencies.target
      # on-prem/units/wait-for-br-ex-up.yaml. It waits for on-prem/files/NetworkManager-resolv-prepender.yaml to see br-ex.
      - name: wait-for-br-ex-up.service
        enabled: true
        contents: |
          [Unit]
          Wants=ovs-configuration.service
          After=ovs-configuration.service
          Before=node-valid-hostname.service
          [Service]
          Type=oneshot
          RemainAfterExit=yes
          ExecStart=sh -c 'until test -e /run/br-ex-up; do sleep 1; done'
          [Install]
          RequiredBy=node-valid-hostname.service
      # _base/units/node-valid-hostname.service.yaml
      - name: node-valid-hostname.service
        enabled: true
        contents: |
          [Unit]
          Before=kubelet-dependencies.target
          [Service]
          Type=oneshot
          RemainAfterExit=yes
          ExecStart=true
          [Install]
          WantedBy=kubelet-dependencies.target
      # _base/units/wait-for-ipsec-connect.yaml. If IPsec between nodes was configured on the machine, its script starts
      # openvswitch-ipsec and lists the tunnels.
      - name: wait-for-ipsec-connect.service
        enabled: true
        contents: |
          [Unit]
          After=ipsec.service
          Before=kubelet-dependencies.target
          [Service]
          Type=oneshot
          RemainAfterExit=yes
          ExecStart=systemctl start openvswitch-ipsec.service
          ExecStart=ovs-vsctl show
          [Install]
          WantedBy=ipsec.service
