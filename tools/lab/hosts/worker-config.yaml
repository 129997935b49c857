# What matters here of the MachineConfig that every OpenShift worker has. The real units are in
# templates/common/_base/units and templates/common/on-prem/units of openshift/machine-config-operator.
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
      # The operating system ships these three, so the MachineConfig has no contents for them.
      - {name: openvswitch.service, enabled: true}
      - name: ovsdb-server.service
        enabled: true
        dropins: [{name: 10-ovsdb-restart.conf, contents: "[Service]\nRestart=always\n"}]
      - name: ovs-vswitchd.service
        dropins: [{name: 10-ovs-vswitchd-restart.conf, contents: "[Service]\nRestart=always\n"}]
      - name: nmstate-configuration.service
        enabled: true
        contents: &needs-open-vswitch |
          [Unit]
          Requires=openvswitch.service
          [Service]
          Type=oneshot
          ExecStart=/bin/true
          [Install]
          WantedBy=multi-user.target
      - {name: ovs-configuration.service, enabled: true, contents: *needs-open-vswitch}
      - name: wait-for-br-ex-up.service
        enabled: true
        contents: |
          [Unit]
          Wants=ovs-configuration.service
          [Service]
          Type=oneshot
          ExecStart=/bin/true
          [Install]
          WantedBy=multi-user.target
