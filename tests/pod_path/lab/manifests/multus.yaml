# Thick Multus, with the settings of the cluster-network-operator's bindata/network/multus/multus.yaml.
apiVersion: v1
kind: Namespace
metadata: {name: openshift-multus}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: {name: multus}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: cluster-admin}
subjects: [{kind: ServiceAccount, name: default, namespace: openshift-multus}]
---
apiVersion: v1
kind: ConfigMap
metadata: {name: multus, namespace: openshift-multus}
data:
  daemon-config.json: |
    {
      "cniVersion": "0.3.1",
      "logLevel": "verbose",
      "logToStderr": true,
      "chrootDir": "/hostroot",
      "binDir": "/usr/lib/cni",
      "socketDir": "/hostroot/run/multus/socket",
      "daemonSocketDir": "/run/multus/socket",
      "cniConfigDir": "/hostroot/etc/cni/net.d",
      "multusConfigFile": "auto",
      "multusAutoconfigDir": "/hostroot/run/multus/cni/net.d",
      "readinessindicatorfile": "/hostroot/run/multus/cni/net.d/10-ovn-kubernetes.conf",
      "namespaceIsolation": true,
      "globalNamespaces": "default,openshift-multus,openshift-sriov-network-operator"
    }
---
apiVersion: apps/v1
kind: DaemonSet
metadata: {name: multus, namespace: openshift-multus}
spec:
  selector: {matchLabels: {app: multus}}
  template:
    metadata: {labels: {app: multus}}
    spec:
      hostNetwork: true
      hostPID: true
      priorityClassName: system-node-critical
      tolerations: [{operator: Exists}]
      containers:
      - name: kube-multus
        image: "@MULTUS@"
        command: [/usr/src/multus-cni/bin/multus-daemon, --config=/config/daemon-config.json]
        env:
        - {name: KUBERNETES_SERVICE_HOST, value: "@API_ADDRESS@"}
        - {name: KUBERNETES_SERVICE_PORT, value: "@API_PORT@"}
        - {name: MULTUS_NODE_NAME, valueFrom: {fieldRef: {fieldPath: spec.nodeName}}}
        securityContext: {privileged: true}
        terminationMessagePolicy: FallbackToLogsOnError
        volumeMounts:
        - {name: config, mountPath: /config}
        - {name: root, mountPath: /hostroot, mountPropagation: HostToContainer}
        - {name: plugins, mountPath: /usr/lib/cni}
        - {name: cache, mountPath: /var/lib/cni/multus}
        - {name: kubelet, mountPath: /var/lib/kubelet, mountPropagation: HostToContainer}
        - {name: device-info, mountPath: /var/run/k8s.cni.cncf.io}
        - {name: netns, mountPath: /var/run/netns, mountPropagation: HostToContainer}
      volumes:
      - {name: config, configMap: {name: multus}}
      - {name: root, hostPath: {path: /}}
      - {name: plugins, hostPath: {path: /usr/lib/cni}}
      - {name: cache, hostPath: {path: /var/lib/cni/multus}}
      - {name: kubelet, hostPath: {path: /var/lib/kubelet}}
      - {name: device-info, hostPath: {path: /run/k8s.cni.cncf.io}}
      - {name: netns, hostPath: {path: /run/netns}}
