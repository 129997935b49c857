# Written by UPDATE_SNAPSHOTS=1 pytest tests/unit/operator/plan/ovnkube/test_daemonset.py
apiVersion: v1
kind: ServiceAccount
metadata:
  name: ovn-kubernetes-node
  namespace: tenant-1
  labels:
    app.kubernetes.io/managed-by: dpu-network-operator
    app.kubernetes.io/part-of: dpu-network-operator
  annotations:
    dpu.openshift.io/owner: tenant-1/cluster
    dpu.openshift.io/content-hash: ae5e5eb70a4d4bb616a122435fc360b5
  ownerReferences:
  - apiVersion: dpu.openshift.io/v1
    kind: OVNKubeConfig
    name: cluster
    uid: 0b8f2c3a-0000-4000-8000-000000000001
    controller: true
    blockOwnerDeletion: false
automountServiceAccountToken: false
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: ovn-kubernetes-node-privileged
  namespace: tenant-1
  labels:
    app.kubernetes.io/managed-by: dpu-network-operator
    app.kubernetes.io/part-of: dpu-network-operator
  annotations:
    dpu.openshift.io/owner: tenant-1/cluster
    dpu.openshift.io/content-hash: 7115c9634a018cf9679ea1890c749944
  ownerReferences:
  - apiVersion: dpu.openshift.io/v1
    kind: OVNKubeConfig
    name: cluster
    uid: 0b8f2c3a-0000-4000-8000-000000000001
    controller: true
    blockOwnerDeletion: false
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: dpu-network-operator-ovnkube-node
subjects:
- kind: ServiceAccount
  name: ovn-kubernetes-node
  namespace: tenant-1
---
apiVersion: v1
kind: ConfigMap
metadata:
  labels:
    app.kubernetes.io/managed-by: dpu-network-operator
    app.kubernetes.io/part-of: dpu-network-operator
  annotations:
    dpu.openshift.io/owner: tenant-1/cluster
    dpu.openshift.io/copied-from: openshift-ovn-kubernetes/ovnkube-config
    dpu.openshift.io/content-hash: bf22b5ce829509219bf457b81822db60
  ownerReferences:
  - apiVersion: dpu.openshift.io/v1
    kind: OVNKubeConfig
    name: cluster
    uid: 0b8f2c3a-0000-4000-8000-000000000001
    controller: true
    blockOwnerDeletion: false
  name: ovnkube-config
  namespace: tenant-1
data:
  ovnkube.conf: '[default]

    mtu="1400"

    cluster-subnets="10.128.0.0/14/23"

    encap-port="6081"

    enable-lflow-cache=true

    lflow-cache-limit-kb=1048576

    enable-udp-aggregation=true

    udn-allowed-default-services="default/kubernetes,openshift-dns/dns-default"


    [kubernetes]

    service-cidrs="172.30.0.0/16"

    ovn-config-namespace="openshift-ovn-kubernetes"

    apiserver="https://api-int.tenant-1.example.com:6443"

    host-network-namespace="openshift-host-network"

    platform-type="BareMetal"

    healthz-bind-address="0.0.0.0:10256"

    dns-service-namespace="openshift-dns"

    dns-service-name="dns-default"


    [ovnkubernetesfeature]

    egressip-node-healthcheck-port=9107

    enable-egress-ip=true


    [gateway]

    mode=shared

    nodeport=true


    [logging]

    libovsdblogfile=/var/log/ovnkube/libovsdb.log

    logfile-maxsize=100

    logfile-maxbackups=5

    logfile-maxage=0

    '
---
apiVersion: v1
kind: Secret
metadata:
  labels:
    app.kubernetes.io/managed-by: dpu-network-operator
    app.kubernetes.io/part-of: dpu-network-operator
  annotations:
    dpu.openshift.io/owner: tenant-1/cluster
    dpu.openshift.io/copied-from: openshift-ovn-kubernetes/ovn-cert
    dpu.openshift.io/content-hash: dce5ce24f0a9483405aa4e833c6417d4
  ownerReferences:
  - apiVersion: dpu.openshift.io/v1
    kind: OVNKubeConfig
    name: cluster
    uid: 0b8f2c3a-0000-4000-8000-000000000001
    controller: true
    blockOwnerDeletion: false
  name: ovn-cert
  namespace: tenant-1
data:
  tls.crt: bm8gY2VydGlmaWNhdGU=
  tls.key: bm8ga2V5
type: kubernetes.io/tls
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: ovnkube-config-dpu
  namespace: tenant-1
  labels:
    app.kubernetes.io/managed-by: dpu-network-operator
    app.kubernetes.io/part-of: dpu-network-operator
  annotations:
    dpu.openshift.io/owner: tenant-1/cluster
    dpu.openshift.io/content-hash: 95976af9a7c7255170e7b637f07559e4
  ownerReferences:
  - apiVersion: dpu.openshift.io/v1
    kind: OVNKubeConfig
    name: cluster
    uid: 0b8f2c3a-0000-4000-8000-000000000001
    controller: true
    blockOwnerDeletion: false
data:
  ovnkube.conf: '[default]

    mtu="1400"

    cluster-subnets="10.128.0.0/14/23"

    encap-port="6081"

    enable-lflow-cache=true

    lflow-cache-limit-kb=1048576

    enable-udp-aggregation=true

    udn-allowed-default-services="default/kubernetes,openshift-dns/dns-default"


    [kubernetes]

    service-cidrs="172.30.0.0/16"

    ovn-config-namespace="openshift-ovn-kubernetes"

    apiserver="https://api-int.tenant-1.example.com:6443"

    host-network-namespace="openshift-host-network"

    platform-type="BareMetal"

    healthz-bind-address="0.0.0.0:10256"

    dns-service-namespace="openshift-dns"

    dns-service-name="dns-default"


    [ovnkubernetesfeature]

    enable-egress-ip=true


    [gateway]

    mode=shared

    nodeport=true


    [logging]

    libovsdblogfile=/var/log/ovnkube/libovsdb.log

    logfile-maxsize=100

    logfile-maxbackups=5

    logfile-maxage=0


    [default]

    inactivity-probe=180000


    [gateway]

    disable-snat-multiple-gws=true

    interface=br-ex


    [metrics]

    bind-address=127.0.0.1:29103

    ovn-metrics-bind-address=127.0.0.1:29105

    export-ovs-metrics=true

    enable-pprof=true

    enable-config-duration=true


    [ovnkubenode]

    mode=dpu

    '
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: ovnkube-node-env
  namespace: tenant-1
  labels:
    app.kubernetes.io/managed-by: dpu-network-operator
    app.kubernetes.io/part-of: dpu-network-operator
  annotations:
    dpu.openshift.io/owner: tenant-1/cluster
    dpu.openshift.io/content-hash: 5744c4c4df76ed8d5857e43276b014fc
  ownerReferences:
  - apiVersion: dpu.openshift.io/v1
    kind: OVNKubeConfig
    name: cluster
    uid: 0b8f2c3a-0000-4000-8000-000000000001
    controller: true
    blockOwnerDeletion: false
data:
  dpu-0: 'HOST_NEXTHOP=192.0.2.1

    HOST_SUBNET=192.0.2.0/24

    TENANT_K8S_NODE=dpu-host-0

    '
  dpu-1: 'HOST_NEXTHOP=192.0.2.1

    HOST_SUBNET=192.0.2.0/24

    TENANT_K8S_NODE=dpu-host-1

    '
  dpu-2: 'HOST_NEXTHOP=192.0.2.1

    HOST_SUBNET=192.0.2.0/24

    TENANT_K8S_NODE=dpu-host-2

    '
---
apiVersion: v1
kind: Secret
metadata:
  name: ovnkube-node-bootstrap
  namespace: tenant-1
  labels:
    app.kubernetes.io/managed-by: dpu-network-operator
    app.kubernetes.io/part-of: dpu-network-operator
  annotations:
    dpu.openshift.io/owner: tenant-1/cluster
    dpu.openshift.io/content-hash: 57ebffcddb16b783c8dd8ac2b63e8392
  ownerReferences:
  - apiVersion: dpu.openshift.io/v1
    kind: OVNKubeConfig
    name: cluster
    uid: 0b8f2c3a-0000-4000-8000-000000000001
    controller: true
    blockOwnerDeletion: false
type: Opaque
data:
  kubeconfig: ewogImFwaVZlcnNpb24iOiAidjEiLAogImtpbmQiOiAiQ29uZmlnIiwKICJjbHVzdGVycyI6IFsKICB7CiAgICJuYW1lIjogInRlbmFudCIsCiAgICJjbHVzdGVyIjogewogICAgInNlcnZlciI6ICJodHRwczovLzE5Mi4wLjIuMTA6NjQ0MyIsCiAgICAiY2VydGlmaWNhdGUtYXV0aG9yaXR5IjogIi90ZW5hbnQtYm9vdHN0cmFwL2NhLmNydCIKICAgfQogIH0KIF0sCiAidXNlcnMiOiBbCiAgewogICAibmFtZSI6ICJib290c3RyYXAiLAogICAidXNlciI6IHsKICAgICJ0b2tlbkZpbGUiOiAiL3RlbmFudC1ib290c3RyYXAvdG9rZW4iLAogICAgImFzIjogInN5c3RlbTpub2RlOkBURU5BTlRfSzhTX05PREVAIiwKICAgICJhcy1ncm91cHMiOiBbCiAgICAgInN5c3RlbTpub2RlcyIsCiAgICAgInN5c3RlbTphdXRoZW50aWNhdGVkIgogICAgXQogICB9CiAgfQogXSwKICJjb250ZXh0cyI6IFsKICB7CiAgICJuYW1lIjogImJvb3RzdHJhcCIsCiAgICJjb250ZXh0IjogewogICAgImNsdXN0ZXIiOiAidGVuYW50IiwKICAgICJ1c2VyIjogImJvb3RzdHJhcCIKICAgfQogIH0KIF0sCiAiY3VycmVudC1jb250ZXh0IjogImJvb3RzdHJhcCIKfQ==
  server: aHR0cHM6Ly8xOTIuMC4yLjEwOjY0NDM=
  ca.crt: Y2E=
  config: ewogImFwaVZlcnNpb24iOiAidjEiLAogImtpbmQiOiAiQ29uZmlnIiwKICJjbHVzdGVycyI6IFsKICB7CiAgICJuYW1lIjogInRlbmFudCIsCiAgICJjbHVzdGVyIjogewogICAgInNlcnZlciI6ICJodHRwczovLzE5Mi4wLjIuMTA6NjQ0MyIsCiAgICAiY2VydGlmaWNhdGUtYXV0aG9yaXR5LWRhdGEiOiAiWTJFPSIKICAgfQogIH0KIF0sCiAidXNlcnMiOiBbCiAgewogICAibmFtZSI6ICJkcHVzIiwKICAgInVzZXIiOiB7CiAgICAidG9rZW5GaWxlIjogIi90ZW5hbnQta3ViZWNvbmZpZy90b2tlbiIKICAgfQogIH0KIF0sCiAiY29udGV4dHMiOiBbCiAgewogICAibmFtZSI6ICJkcHVzIiwKICAgImNvbnRleHQiOiB7CiAgICAiY2x1c3RlciI6ICJ0ZW5hbnQiLAogICAgInVzZXIiOiAiZHB1cyIKICAgfQogIH0KIF0sCiAiY3VycmVudC1jb250ZXh0IjogImRwdXMiCn0=
  token: b2YtdGhlLXBvZHM=
  tenant-id: MDAwMDAwMDAtMDAwMC00MDAwLTgwMDAtMDAwMDAwMDAwNDIw
---
apiVersion: apps/v1
kind: DaemonSet
metadata:
  name: ovnkube-node
  namespace: tenant-1
  labels:
    app.kubernetes.io/managed-by: dpu-network-operator
    app.kubernetes.io/part-of: dpu-network-operator
  annotations:
    dpu.openshift.io/owner: tenant-1/cluster
    release.openshift.io/version: 4.13.42
    dpu.openshift.io/image-origin: registry.example.com/ovn-kubernetes@sha256:0000000000000000000000000000000000000000000000000000000000000000
    dpu.openshift.io/content-hash: de89b1e044d4b80b83f4f17cf615cd7c
  ownerReferences:
  - apiVersion: dpu.openshift.io/v1
    kind: OVNKubeConfig
    name: cluster
    uid: 0b8f2c3a-0000-4000-8000-000000000001
    controller: true
    blockOwnerDeletion: false
spec:
  revisionHistoryLimit: 10
  selector:
    matchLabels:
      app: ovnkube-node
  minReadySeconds: 40
  updateStrategy:
    type: RollingUpdate
    rollingUpdate:
      maxSurge: 0
      maxUnavailable: 1
  template:
    metadata:
      labels:
        app: ovnkube-node
        component: network
        type: infra
      annotations:
        cluster-autoscaler.kubernetes.io/enable-ds-eviction: 'false'
        openshift.io/required-scc: privileged
        dpu.openshift.io/hash-conf: 0876ff1b935554fbcd54fbf5bc29cc78
        dpu.openshift.io/hash-kubeconfig: 7eabc57207e79d7d695be46a7a5a4d2a
        dpu.openshift.io/hash-ovn-ca: 642db9def860b1a6336941b632fe0994
        dpu.openshift.io/hash-scripts: 6e181d71df86feac3d2722b2ca64ffd9
        dpu.openshift.io/hash-tenant-ca: 7f48bc442e94305b711e1e7973e16f1e
    spec:
      automountServiceAccountToken: false
      dnsPolicy: Default
      hostNetwork: true
      hostPID: true
      nodeSelector:
        kubernetes.io/os: linux
      priorityClassName: system-node-critical
      securityContext:
        seLinuxOptions:
          type: spc_t
      serviceAccountName: ovn-kubernetes-node
      terminationGracePeriodSeconds: 30
      tolerations:
      - operator: Exists
      initContainers:
      - name: wait-for-mapping
        image: registry.example.com/ovn-kubernetes@sha256:0000000000000000000000000000000000000000000000000000000000000000
        imagePullPolicy: IfNotPresent
        command:
        - /bin/bash
        - /dpu-scripts/wait-for-mapping.sh
        env:
        - &id001
          name: K8S_NODE
          valueFrom:
            fieldRef:
              apiVersion: v1
              fieldPath: spec.nodeName
        resources:
          requests:
            cpu: 10m
            memory: 20Mi
        securityContext:
          allowPrivilegeEscalation: false
          capabilities:
            add:
            - DAC_OVERRIDE
            drop:
            - ALL
        terminationMessagePolicy: FallbackToLogsOnError
        volumeMounts:
        - &id002
          name: scripts
          mountPath: /dpu-scripts
          readOnly: true
        - &id003
          name: node-env
          mountPath: /env
          readOnly: true
        - &id004
          name: run-openvswitch
          mountPath: /run/openvswitch
      - name: wait-for-agent
        image: registry.example.com/ovn-kubernetes@sha256:0000000000000000000000000000000000000000000000000000000000000000
        imagePullPolicy: IfNotPresent
        command:
        - /bin/bash
        - /dpu-scripts/wait-for-agent.sh
        env:
        - *id001
        resources:
          requests:
            cpu: 10m
            memory: 20Mi
        securityContext:
          allowPrivilegeEscalation: false
          capabilities:
            drop:
            - ALL
        terminationMessagePolicy: FallbackToLogsOnError
        volumeMounts:
        - *id002
      containers:
      - name: ovn-controller
        image: registry.example.com/ovn-kubernetes@sha256:0000000000000000000000000000000000000000000000000000000000000000
        imagePullPolicy: IfNotPresent
        command:
        - /bin/bash
        - /dpu-scripts/ovn-controller.sh
        env:
        - *id001
        - &id007
          name: OVN_TOPOLOGY
          value: central
        - name: OVN_LOG_LEVEL
          value: info
        - name: ACL_LOG_DESTINATION
          value: 'null'
        - name: ACL_LOG_FACILITY
          value: local0
        readinessProbe:
          exec:
            command:
            - /bin/bash
            - /dpu-scripts/probe.sh
            - ovn-controller
          initialDelaySeconds: 10
          periodSeconds: 30
          timeoutSeconds: 10
        resources:
          requests:
            cpu: 100m
            memory: 300Mi
        securityContext:
          capabilities:
            add:
            - SYS_NICE
        terminationMessagePolicy: FallbackToLogsOnError
        volumeMounts:
        - *id002
        - *id003
        - *id004
        - &id005
          name: run-ovn
          mountPath: /run/ovn/
        - &id008
          name: etc-openvswitch
          mountPath: /etc/openvswitch
        - &id009
          name: etc-openvswitch
          mountPath: /etc/ovn/
        - &id010
          name: var-lib-openvswitch
          mountPath: /var/lib/openvswitch
        - &id006
          name: node-log
          mountPath: /var/log/ovn/
        - name: log-socket
          mountPath: /dev/log
        - &id011
          name: ovn-cert
          mountPath: /ovn-cert
          readOnly: true
        - &id012
          name: ovn-ca
          mountPath: /ovn-ca
          readOnly: true
      - name: ovn-acl-logging
        image: registry.example.com/ovn-kubernetes@sha256:0000000000000000000000000000000000000000000000000000000000000000
        imagePullPolicy: IfNotPresent
        command:
        - /bin/bash
        - /dpu-scripts/ovn-acl-logging.sh
        env:
        - *id001
        - name: ACL_LOG_MAX_MB
          value: '50'
        - name: ACL_LOG_MAX_FILES
          value: '5'
        resources:
          requests:
            cpu: 10m
            memory: 20Mi
        securityContext:
          allowPrivilegeEscalation: false
          capabilities:
            add:
            - DAC_OVERRIDE
            drop:
            - ALL
        terminationMessagePolicy: FallbackToLogsOnError
        volumeMounts:
        - *id002
        - *id005
        - *id006
      - name: ovnkube-node
        image: registry.example.com/ovn-kubernetes@sha256:0000000000000000000000000000000000000000000000000000000000000000
        imagePullPolicy: IfNotPresent
        command:
        - /bin/bash
        - /dpu-scripts/ovnkube.sh
        env:
        - *id001
        - name: POD_NAME
          valueFrom:
            fieldRef:
              apiVersion: v1
              fieldPath: metadata.name
        - name: NODE_IP
          valueFrom:
            fieldRef:
              apiVersion: v1
              fieldPath: status.hostIP
        - *id007
        - name: OVN_KUBE_LOG_LEVEL
          value: '4'
        - name: K8S_TOKEN
          value: unused
        - name: K8S_CACERT
          value: /tenant-ca/ca.crt
        - name: ENCAP_PORT
          value: '6081'
        - name: NOTRACK_TOOL
          value: iptables
        - name: HEALTHZ_PORT
          value: '29256'
        startupProbe:
          exec:
            command:
            - /bin/bash
            - /dpu-scripts/probe.sh
            - ovnkube-alive
          periodSeconds: 10
          failureThreshold: 36
          timeoutSeconds: 10
        livenessProbe:
          exec:
            command:
            - /bin/bash
            - /dpu-scripts/probe.sh
            - ovnkube-alive
          periodSeconds: 30
          failureThreshold: 3
          timeoutSeconds: 10
        readinessProbe:
          exec:
            command:
            - /bin/bash
            - /dpu-scripts/probe.sh
            - ovnkube-ready
          periodSeconds: 10
          timeoutSeconds: 10
        resources:
          requests:
            cpu: 100m
            memory: 300Mi
        securityContext:
          privileged: true
        terminationMessagePolicy: FallbackToLogsOnError
        volumeMounts:
        - *id002
        - *id003
        - name: ovnkube-config
          mountPath: /run/ovnkube-config/
          readOnly: true
        - name: tenant-kubeconfig
          mountPath: /tenant-kubeconfig
          readOnly: true
        - name: tenant-ca
          mountPath: /tenant-ca
          readOnly: true
        - *id004
        - *id005
        - *id008
        - *id009
        - *id010
        - name: host-run-netns
          mountPath: /run/netns
          mountPropagation: HostToContainer
          readOnly: true
        - name: systemd-units
          mountPath: /etc/systemd/system
          readOnly: true
        - name: host-slash
          mountPath: /host
          mountPropagation: HostToContainer
          readOnly: true
        - name: etc-openvswitch
          mountPath: /var/log/ovnkube/
        - *id011
        - *id012
        args:
        - --nb-address=ssl:192.0.2.11:9641,ssl:192.0.2.12:9641,ssl:192.0.2.13:9641
        - --nb-client-privkey=/ovn-cert/tls.key
        - --nb-client-cert=/ovn-cert/tls.crt
        - --nb-client-cacert=/ovn-ca/ca-bundle.crt
        - --nb-cert-common-name=ovn
        - --sb-address=ssl:192.0.2.11:9642,ssl:192.0.2.12:9642,ssl:192.0.2.13:9642
        - --sb-client-privkey=/ovn-cert/tls.key
        - --sb-client-cert=/ovn-cert/tls.crt
        - --sb-client-cacert=/ovn-ca/ca-bundle.crt
        - --sb-cert-common-name=ovn
      volumes:
      - name: scripts
        configMap:
          name: ovnkube-node-scripts-HASH
          defaultMode: 365
      - name: node-env
        configMap:
          name: ovnkube-node-env
          defaultMode: 420
          optional: true
      - name: ovnkube-config
        configMap:
          name: ovnkube-config-dpu
          defaultMode: 420
      - name: tenant-ca
        configMap:
          name: tenant-cluster-ca.crt
          defaultMode: 420
      - name: tenant-kubeconfig
        secret:
          secretName: ovnkube-node-bootstrap
          defaultMode: 256
      - name: ovn-cert
        secret:
          secretName: ovn-cert
          defaultMode: 256
      - name: ovn-ca
        configMap:
          name: ovn-ca
          defaultMode: 420
      - name: host-slash
        hostPath:
          path: /
      - name: run-openvswitch
        hostPath:
          path: /var/run/openvswitch
      - name: run-ovn
        hostPath:
          path: /var/run/ovn
          type: DirectoryOrCreate
      - name: etc-openvswitch
        hostPath:
          path: /etc/openvswitch
          type: DirectoryOrCreate
      - name: var-lib-openvswitch
        hostPath:
          path: /var/lib/openvswitch/data
          type: DirectoryOrCreate
      - name: node-log
        hostPath:
          path: /var/log/ovn
          type: DirectoryOrCreate
      - name: log-socket
        hostPath:
          path: /dev/log
      - name: host-run-netns
        hostPath:
          path: /run/netns
      - name: systemd-units
        hostPath:
          path: /etc/systemd/system
      affinity:
        nodeAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            nodeSelectorTerms:
            - matchExpressions:
              - key: node-role.kubernetes.io/dpu
                operator: In
                values:
                - ''
              - key: network.operator.openshift.io/dpu
                operator: Exists
