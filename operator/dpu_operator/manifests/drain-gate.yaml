# One pod on each DPU, which delays a drain of the DPU until its host is empty. Filled in by plan/maintenance/gate.py.
# It is a ReplicaSet, because a Deployment would replace outdated pods and leave each DPU unprotected for a while.
apiVersion: apps/v1
kind: ReplicaSet
metadata:
  name: filled-in
spec:
  replicas: 0
  selector:
    matchLabels:
      app: dpu-drain-gate
  template:
    metadata:
      labels:
        app: dpu-drain-gate
      annotations:
        openshift.io/required-scc: privileged
      finalizers: [dpu.openshift.io/drain-gate]
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      # Infra has no pod network on a DPU.
      hostNetwork: true
      dnsPolicy: Default
      priorityClassName: system-node-critical
      serviceAccountName: ovn-kubernetes-node
      # The pod has nothing to clean up, and a drain waits until it has exited.
      terminationGracePeriodSeconds: 1
      # One pod per DPU. Unlike pod anti-affinity, this allows a replacement beside a terminating pod.
      topologySpreadConstraints:
      - maxSkew: 1
        topologyKey: kubernetes.io/hostname
        whenUnsatisfiable: DoNotSchedule
        labelSelector:
          matchLabels:
            app: dpu-drain-gate
      containers:
      - name: wait
        image: filled-in
        imagePullPolicy: IfNotPresent
        # The agent's image may have no program but Python. As PID 1, it only gets the signals that it handles or blocks.
        command:
        - python3
        - -ISc
        - import signal as s; s.pthread_sigmask(s.SIG_BLOCK, [s.SIGTERM]); s.sigwait([s.SIGTERM])
        resources:
          requests:
            cpu: 1m
            memory: 8Mi
        securityContext:
          allowPrivilegeEscalation: false
          capabilities:
            drop: [ALL]
          readOnlyRootFilesystem: true
        terminationMessagePolicy: FallbackToLogsOnError
