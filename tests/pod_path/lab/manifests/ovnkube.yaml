# The tenant's ovnkube on a node, after the cluster-network-operator's bindata/network/ovn-kubernetes.
# network_operator.py derives the hosts' DaemonSet from it.
apiVersion: apps/v1
kind: DaemonSet
metadata:
  name: ovnkube-node
  namespace: openshift-ovn-kubernetes
  annotations:
    release.openshift.io/version: "@RELEASE@"
    networkoperator.openshift.io/cluster-network-cidr: 10.128.0.0/14
    networkoperator.openshift.io/default-masquerade-network-cidrs: 169.254.0.0/17,fd69::/112
    networkoperator.openshift.io/hybrid-overlay-status: disabled
    networkoperator.openshift.io/ip-family-mode: single-stack
spec:
  selector: {matchLabels: {app: ovnkube-node}}
  template:
    metadata: {labels: {app: ovnkube-node}}
    spec:
      serviceAccountName: ovn-kubernetes-node
      hostNetwork: true
      hostPID: true
      priorityClassName: system-node-critical
      tolerations: [{operator: Exists}]
      affinity:
        nodeAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            nodeSelectorTerms:
            - matchExpressions: [{key: network.operator.openshift.io/dpu-host, operator: DoesNotExist}]
      containers:
      - &ovn
        name: nbdb
        image: "@OVNKUBE@"
        command:
        - bash
        - -c
        - |
          [ -e /etc/ovn/$0.db ] || ovsdb-tool create /etc/ovn/$0.db /usr/share/ovn/ovn-$0.ovsschema
          exec ovsdb-server /etc/ovn/$0.db --remote=punix:/run/ovn/ovn$0_db.sock --unixctl=/run/ovn/ovn$0_db.ctl
        args: [nb]
        env:
        - &node {name: K8S_NODE, valueFrom: {fieldRef: {fieldPath: spec.nodeName}}}
        securityContext: {privileged: true}
        volumeMounts:
        - &run-ovn {name: run-ovn, mountPath: /run/ovn}
        - &run-openvswitch {name: run-openvswitch, mountPath: /run/openvswitch}
        - &etc-ovn {name: etc-ovn, mountPath: /etc/ovn}
      - {<<: *ovn, name: sbdb, args: [sb]}
      - {<<: *ovn, name: ovn-controller, command: [ovn-controller], args: [--pidfile]}
      - <<: *ovn
        name: northd
        command: [bash, -c]
        args:
        - |
          until ovn-nbctl init -- set NB_Global . "name=$K8S_NODE" "options:name=$K8S_NODE"; do sleep 0.2; done
          exec ovn-northd --pidfile
      - name: ovnkube-controller
        image: "@OVNKUBE@"
        command:
        - bash
        - -c
        - |
          exec /usr/bin/ovnkube --init-node "${K8S_NODE}" @MODE@ \
            --config-file=/run/ovnkube-config/ovnkube.conf --loglevel 4 @ZONE@ @INTERCONNECT@ \
            --bootstrap-kubeconfig=/etc/kubernetes/kubelet.conf --cert-dir=/etc/ovn/ovnkube-node-certs \
            --cert-duration=24h --disable-snat-multiple-gws --enable-multicast --disable-forwarding \
            --gateway-v4-masquerade-subnet 169.254.0.0/17
        env:
        - *node
        - {name: POD_NAME, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
        lifecycle:
          preStop: {exec: {command: [rm, -f, /etc/cni/net.d/10-ovn-kubernetes.conf]}}
        readinessProbe:
          exec: {command: [test, -f, /etc/cni/net.d/10-ovn-kubernetes.conf]}
          initialDelaySeconds: 5
          periodSeconds: 30
          timeoutSeconds: 10
        securityContext: {privileged: true}
        terminationMessagePolicy: FallbackToLogsOnError
        volumeMounts:
        - *run-ovn
        - *run-openvswitch
        - *etc-ovn
        - {name: config, mountPath: /run/ovnkube-config}
        - {name: cni-config, mountPath: /etc/cni/net.d}
        - {name: cni-socket, mountPath: /run/ovn-kubernetes}
        - {name: kubeconfig, mountPath: /etc/kubernetes}
        - {name: kubelet, mountPath: /var/lib/kubelet, mountPropagation: HostToContainer}
        - {name: netns, mountPath: /run/netns, mountPropagation: HostToContainer}
        - {name: systemd, mountPath: /run/systemd/private}
      volumes:
      - {name: config, configMap: {name: ovnkube-config}}
      - {name: run-ovn, hostPath: {path: /run/ovn-ic}}
      - {name: run-openvswitch, hostPath: {path: /run/openvswitch}}
      - {name: etc-ovn, hostPath: {path: /var/lib/ovn-ic/etc}}
      - {name: cni-config, hostPath: {path: /run/multus/cni/net.d}}
      - {name: cni-socket, hostPath: {path: /run/ovn-kubernetes}}
      - {name: kubeconfig, hostPath: {path: /etc/kubernetes}}
      - {name: kubelet, hostPath: {path: /var/lib/kubelet}}
      - {name: netns, hostPath: {path: /run/netns}}
      - {name: systemd, hostPath: {path: /run/systemd/private}}
