# The agent for clusters without the machine-config-operator: this pod provides what systemd/ provides on OpenShift.
# plan/delivery/agent_daemonset.py fills in the metadata, the image, the nodes' role, and the variable without a value.
apiVersion: apps/v1
kind: DaemonSet
metadata:
  name: dpu-agent
spec:
  revisionHistoryLimit: 10
  selector:
    matchLabels:
      app: dpu-agent
  # A new configuration can disrupt a host, so update one DPU at a time. The operator adds the DPUs that are down.
  updateStrategy:
    type: RollingUpdate
    rollingUpdate:
      maxSurge: 0
      maxUnavailable: 1
  template:
    metadata:
      labels:
        app: dpu-agent
        component: network
        type: infra
      annotations:
        cluster-autoscaler.kubernetes.io/enable-ds-eviction: "false"
        openshift.io/required-scc: privileged
    spec:
      # The agent reports with the kubelet's credentials, which can write only to its own Node.
      automountServiceAccountToken: false
      dnsPolicy: Default
      hostNetwork: true
      hostPID: true
      nodeSelector:
        kubernetes.io/os: linux
      priorityClassName: system-node-critical
      serviceAccountName: ovn-kubernetes-node
      terminationGracePeriodSeconds: 15
      tolerations:
      - operator: Exists
      containers:
      - name: dpu-agent
        image: filled-in
        imagePullPolicy: IfNotPresent
        args: [run]
        env:
        - name: DPU_AGENT_HOST_CONFIG
        # All three probes check the agent, not the DPU, whose state is on the Node. Otherwise a DPU that waits for a
        # reboot would block a rollout, and all waiting DPUs would get a new configuration at once.
        startupProbe:
          httpGet: &works
            host: 127.0.0.1
            path: /livez
            port: 9917
          periodSeconds: 2
          timeoutSeconds: 10
          failureThreshold: 90
        readinessProbe:
          httpGet: *works
          periodSeconds: 20
          timeoutSeconds: 10
        livenessProbe:
          httpGet: *works
          periodSeconds: 20
          timeoutSeconds: 10
        resources:
          requests:
            cpu: 20m
            memory: 80Mi
        securityContext:
          privileged: true
          readOnlyRootFilesystem: true
        terminationMessagePolicy: FallbackToLogsOnError
        volumeMounts:
        - name: host
          mountPath: /host
          mountPropagation: HostToContainer
        - name: run
          mountPath: /run
          mountPropagation: HostToContainer
        - name: sys
          mountPath: /sys
        - name: tmp
          mountPath: /tmp
      volumes:
      - name: host
        hostPath:
          path: /
          type: Directory
      - name: run
        hostPath:
          path: /run
          type: Directory
      - name: sys
        hostPath:
          path: /sys
          type: Directory
      - name: tmp
        emptyDir:
          medium: Memory
          sizeLimit: 64Mi
