# ovnkube-node on the DPUs of an interconnect tenant: the zone of the host's node, with its databases, runs on the DPU.
# plan/ovnkube/daemonset.py fills in the metadata, image, affinity, args, variables without a value, and one annotation
# for each input whose change must restart the pods.
apiVersion: apps/v1
kind: DaemonSet
metadata:
  name: ovnkube-node
spec:
  revisionHistoryLimit: 10
  selector:
    matchLabels:
      app: ovnkube-node
  # If ovnkube exits after its start, its pod becomes unready within 40 s: three probes, 10 s apart, 10 s each at most.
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
        cluster-autoscaler.kubernetes.io/enable-ds-eviction: "false"
        openshift.io/required-scc: privileged
    spec:
      automountServiceAccountToken: false
      dnsPolicy: Default
      hostNetwork: true
      hostPID: true
      nodeSelector:
        kubernetes.io/os: linux
      priorityClassName: system-node-critical
      # Unprivileged containers also need the host's sockets and directories, which SELinux would deny.
      securityContext:
        seLinuxOptions:
          type: spc_t
      serviceAccountName: ovn-kubernetes-node
      terminationGracePeriodSeconds: 30
      tolerations:
      - operator: Exists
      initContainers:
      # Both init containers wait and log the reason, which is clearer than a crash loop.
      - name: wait-for-mapping
        image: filled-in
        imagePullPolicy: IfNotPresent
        command: [/bin/bash, /dpu-scripts/wait-for-mapping.sh]
        env:
        - &k8s-node
          name: K8S_NODE
          valueFrom:
            fieldRef:
              apiVersion: v1
              fieldPath: spec.nodeName
        resources:
          requests:
            cpu: 10m
            memory: 20Mi
        # After a take-back it resets the external bridge, and the sockets of Open vSwitch belong to another user.
        securityContext:
          allowPrivilegeEscalation: false
          capabilities:
            add: [DAC_OVERRIDE]
            drop: [ALL]
        terminationMessagePolicy: FallbackToLogsOnError
        volumeMounts:
        - &scripts
          name: scripts
          mountPath: /dpu-scripts
          readOnly: true
        - &env
          name: node-env
          mountPath: /env
          readOnly: true
        - &run-openvswitch
          name: run-openvswitch
          mountPath: /run/openvswitch
      - name: wait-for-agent
        image: filled-in
        imagePullPolicy: IfNotPresent
        command: [/bin/bash, /dpu-scripts/wait-for-agent.sh]
        env:
        - *k8s-node
        resources:
          requests:
            cpu: 10m
            memory: 20Mi
        securityContext:
          allowPrivilegeEscalation: false
          capabilities:
            drop: [ALL]
        terminationMessagePolicy: FallbackToLogsOnError
        volumeMounts:
        - *scripts
      containers:
      - name: ovn-controller
        image: filled-in
        imagePullPolicy: IfNotPresent
        command: [/bin/bash, /dpu-scripts/ovn-controller.sh]
        env:
        - *k8s-node
        - &topology
          name: OVN_TOPOLOGY
        - &log-level
          name: OVN_LOG_LEVEL
          value: info
        - name: ACL_LOG_DESTINATION
        - name: ACL_LOG_FACILITY
        readinessProbe:
          exec:
            command: [/bin/bash, /dpu-scripts/probe.sh, ovn-controller]
          initialDelaySeconds: 10
          periodSeconds: 30
          timeoutSeconds: 10
        resources:
          requests:
            cpu: 100m
            memory: 300Mi
        securityContext:
          capabilities:
            add: [SYS_NICE]
        terminationMessagePolicy: FallbackToLogsOnError
        volumeMounts:
        - *scripts
        - *env
        - *run-openvswitch
        - &run-ovn
          name: run-ovn
          mountPath: /run/ovn/
        - &etc-openvswitch
          name: etc-openvswitch
          mountPath: /etc/openvswitch
        - &etc-ovn
          name: etc-openvswitch
          mountPath: /etc/ovn/
        - &var-lib-openvswitch
          name: var-lib-openvswitch
          mountPath: /var/lib/openvswitch
        - &node-log
          name: node-log
          mountPath: /var/log/ovn/
        - name: log-socket
          mountPath: /dev/log
      - name: ovn-acl-logging
        image: filled-in
        imagePullPolicy: IfNotPresent
        command: [/bin/bash, /dpu-scripts/ovn-acl-logging.sh]
        env:
        - *k8s-node
        - name: ACL_LOG_MAX_MB
        - name: ACL_LOG_MAX_FILES
        resources:
          requests:
            cpu: 10m
            memory: 20Mi
        # It reads and renames files of the host.
        securityContext:
          allowPrivilegeEscalation: false
          capabilities:
            add: [DAC_OVERRIDE]
            drop: [ALL]
        terminationMessagePolicy: FallbackToLogsOnError
        volumeMounts:
        - *scripts
        - *run-ovn
        - *node-log
      - name: northd
        image: filled-in
        imagePullPolicy: IfNotPresent
        command: [/bin/bash, /dpu-scripts/northd.sh]
        env:
        - *k8s-node
        - *log-level
        readinessProbe:
          exec:
            command: [/bin/bash, /dpu-scripts/probe.sh, northd]
          initialDelaySeconds: 10
          periodSeconds: 30
          timeoutSeconds: 10
        resources:
          requests:
            cpu: 100m
            memory: 300Mi
        securityContext:
          capabilities:
            add: [SYS_NICE]
        terminationMessagePolicy: FallbackToLogsOnError
        volumeMounts:
        - *scripts
        - *env
        - *run-ovn
        - *etc-ovn
        - *node-log
      - name: nbdb
        image: filled-in
        imagePullPolicy: IfNotPresent
        command: [/bin/bash, /dpu-scripts/nbdb.sh]
        env:
        - *k8s-node
        - name: DROP_INVALID
        - &owner
          name: DPU_OWNER
        - *log-level
        lifecycle:
          postStart:
            exec:
              command: [/bin/bash, /dpu-scripts/nbdb-post-start.sh]
        readinessProbe:
          exec:
            command: [/bin/bash, /dpu-scripts/probe.sh, nbdb]
          initialDelaySeconds: 10
          periodSeconds: 10
          timeoutSeconds: 5
        resources:
          requests:
            cpu: 100m
            memory: 300Mi
        securityContext:
          capabilities:
            add: [NET_ADMIN]
        terminationMessagePolicy: FallbackToLogsOnError
        volumeMounts:
        - *scripts
        - *env
        - *run-ovn
        - *etc-ovn
        - *node-log
      - name: sbdb
        image: filled-in
        imagePullPolicy: IfNotPresent
        command: [/bin/bash, /dpu-scripts/sbdb.sh]
        env:
        - *k8s-node
        - *owner
        - *log-level
        lifecycle:
          postStart:
            exec:
              command: [/bin/bash, /dpu-scripts/sbdb-post-start.sh]
        readinessProbe:
          exec:
            command: [/bin/bash, /dpu-scripts/probe.sh, sbdb]
          initialDelaySeconds: 10
          periodSeconds: 10
          timeoutSeconds: 5
        resources:
          requests:
            cpu: 100m
            memory: 300Mi
        securityContext:
          capabilities:
            add: [NET_ADMIN]
        terminationMessagePolicy: FallbackToLogsOnError
        volumeMounts:
        - *scripts
        - *env
        - *run-ovn
        - *etc-ovn
        - *node-log
      - name: ovnkube-controller
        image: filled-in
        imagePullPolicy: IfNotPresent
        command: [/bin/bash, /dpu-scripts/ovnkube.sh]
        env:
        - *k8s-node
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
        - *topology
        - name: OVN_KUBE_LOG_LEVEL
          value: "4"
        # ovnkube does not start without a token, although it uses the kubeconfig's credential. Any value works.
        - name: K8S_TOKEN
          value: unused
        - name: K8S_CACERT
          value: /tenant-ca/ca.crt
        - name: ENCAP_PORT
        - name: NOTRACK_TOOL
        # Not the usual 10256, which infra's kube-proxy or ovnkube has. Load balancers check the host, never its DPU.
        - name: HEALTHZ_PORT
          value: "29256"
        # ovnkube opens that port near the end of its start. Before that it waits up to 300 s for its subnet, and does
        # not exit on every error. So the startup probe allows more than 300 s, and there is a liveness probe.
        startupProbe:
          exec:
            command: [/bin/bash, /dpu-scripts/probe.sh, ovnkube-alive]
          periodSeconds: 10
          failureThreshold: 36
          timeoutSeconds: 10
        livenessProbe:
          exec:
            command: [/bin/bash, /dpu-scripts/probe.sh, ovnkube-alive]
          periodSeconds: 30
          failureThreshold: 3
          timeoutSeconds: 10
        readinessProbe:
          exec:
            command: [/bin/bash, /dpu-scripts/probe.sh, ovnkube-ready]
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
        - *scripts
        - *env
        - name: ovnkube-config
          mountPath: /run/ovnkube-config/
          readOnly: true
        - name: tenant-kubeconfig
          mountPath: /tenant-kubeconfig
          readOnly: true
        - name: tenant-ca
          mountPath: /tenant-ca
          readOnly: true
        - *run-openvswitch
        - *run-ovn
        - *etc-openvswitch
        - *etc-ovn
        - *var-lib-openvswitch
        - name: host-run-netns
          mountPath: /run/netns
          mountPropagation: HostToContainer
          readOnly: true
        - name: systemd-units
          mountPath: /etc/systemd/system
          readOnly: true
        # [logging] libovsdblogfile of the tenant's ovnkube.conf.
        - name: etc-openvswitch
          mountPath: /var/log/ovnkube/
        # v1.1.0 with network segmentation refuses to start without systemd's private socket.
        - name: run-systemd
          mountPath: /run/systemd/private
          mountPropagation: HostToContainer
          readOnly: true
          subPath: private
      volumes:
      - name: scripts
        configMap:
          name: ovnkube-node-scripts
          defaultMode: 365  # 0555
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
          defaultMode: 256  # 0400
      - name: run-systemd
        hostPath:
          path: /run/systemd
      - name: run-openvswitch
        hostPath:
          path: /var/run/openvswitch
      - name: run-ovn
        hostPath:
          path: /var/run/ovn-ic
          type: DirectoryOrCreate
      - name: etc-openvswitch
        hostPath:
          path: /var/lib/ovn-ic/etc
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
