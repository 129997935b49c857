# After sriov-network-operator's bindata/manifests/plugins/sriov-device-plugin.yaml, without the init container that
# `dpu-operator hosts prepare` turns off.
apiVersion: v1
kind: ConfigMap
metadata: {name: device-plugin-config, namespace: openshift-sriov-network-operator}
data:
  config.json: '@CONFIG@'
---
apiVersion: apps/v1
kind: DaemonSet
metadata: {name: sriov-device-plugin, namespace: openshift-sriov-network-operator}
spec:
  selector: {matchLabels: {app: sriov-device-plugin}}
  template:
    metadata: {labels: {app: sriov-device-plugin}}
    spec:
      hostNetwork: true
      nodeSelector: {sriovnetwork.openshift.io/device-plugin: Enabled}
      priorityClassName: system-node-critical
      tolerations: [{operator: Exists}]
      containers:
      - name: sriov-device-plugin
        image: "@DEVICE_PLUGIN@"
        command: [/usr/bin/sriovdp, --logtostderr, --resource-prefix=openshift.io]
        securityContext: {privileged: true}
        terminationMessagePolicy: FallbackToLogsOnError
        volumeMounts:
        - {name: config, mountPath: /etc/pcidp}
        - {name: sockets, mountPath: /var/lib/kubelet/device-plugins}
        - {name: registry, mountPath: /var/lib/kubelet/plugins_registry}
        - {name: device-info, mountPath: /var/run/k8s.cni.cncf.io/devinfo/dp}
      volumes:
      - {name: config, configMap: {name: device-plugin-config}}
      - {name: sockets, hostPath: {path: /var/lib/kubelet/device-plugins}}
      - {name: registry, hostPath: {path: /var/lib/kubelet/plugins_registry}}
      - {name: device-info, hostPath: {path: /run/k8s.cni.cncf.io/devinfo/dp}}
