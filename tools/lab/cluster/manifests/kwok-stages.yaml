# The lives of the lab's nodes and pods, as kwok plays them. Short delays, and annotations to interfere:
#   dpu-lab.invalid/hold on a pod keeps it (or makes it) unready;
#   dpu-lab.invalid/fail on a pod lets its last container end again and again, with that text in its termination log,
#   cut as in tools/lab/termination.py;
#   dpu-lab.invalid/punctual on a pod lets it be ready since it is; else it is said to have been for years, so that no
#   rollout waits for a DaemonSet's minReadySeconds;
#   dpu-lab.invalid/not-ready on a node makes the node NotReady;
#   dpu.openshift.io/agent-version: simulated on a Ready node renews its agent's report once a minute.
apiVersion: kwok.x-k8s.io/v1alpha1
kind: Stage
metadata: {name: dpu-lab-node-ready}
spec:
  resourceRef: {apiGroup: v1, kind: Node}
  selector:
    matchExpressions:
      - {key: '.metadata.annotations["dpu-lab.invalid/not-ready"]', operator: DoesNotExist}
      - {key: '.status.conditions.[] | select( .type == "Ready" ) | .status', operator: NotIn, values: ["True"]}
  next:
    # The API server finds the kubelet by these, for logs and commands in pods.
    statusTemplate: |
      addresses:
      - {type: ExternalIP, address: {{ NodeIP | Quote }}}
      daemonEndpoints: {kubeletEndpoint: {Port: {{ NodePort }}}}
      conditions:
      {{ range NodeConditions }}
      - {type: {{ .type }}, status: {{ .status | Quote }}, reason: {{ .reason }}, message: {{ .message | Quote }}, lastHeartbeatTime: {{ Now | Quote }}, lastTransitionTime: {{ Now | Quote }}}
      {{ end }}
---
apiVersion: kwok.x-k8s.io/v1alpha1
kind: Stage
metadata: {name: dpu-lab-node-not-ready}
spec:
  resourceRef: {apiGroup: v1, kind: Node}
  selector:
    matchExpressions:
      - {key: '.metadata.annotations["dpu-lab.invalid/not-ready"]', operator: Exists}
      - {key: '.status.conditions.[] | select( .type == "Ready" ) | .status', operator: NotIn, values: ["False"]}
  next:
    statusTemplate: |
      conditions:
      - {type: Ready, status: "False", reason: KubeletNotReady, message: held by the lab, lastHeartbeatTime: {{ Now | Quote }}, lastTransitionTime: {{ Now | Quote }}}
---
apiVersion: kwok.x-k8s.io/v1alpha1
kind: Stage
metadata: {name: dpu-lab-agent-heartbeat}
spec:
  resourceRef: {apiGroup: v1, kind: Node}
  selector:
    matchExpressions:
      - {key: '.metadata.annotations["dpu.openshift.io/agent-version"]', operator: In, values: [simulated]}
      - {key: '.metadata.annotations["dpu-lab.invalid/not-ready"]', operator: DoesNotExist}
      - {key: '.status.conditions.[] | select( .type == "Ready" ) | .status', operator: In, values: ["True"]}
  delay: {durationMilliseconds: 60000}
  next:
    patches:
      - root: metadata
        type: merge
        template: |
          annotations: {dpu.openshift.io/agent-time: {{ Now | Quote }}}
---
apiVersion: kwok.x-k8s.io/v1alpha1
kind: Stage
metadata: {name: dpu-lab-pod-start}
spec:
  resourceRef: {apiGroup: v1, kind: Pod}
  selector:
    matchExpressions:
      - {key: '.metadata.deletionTimestamp', operator: DoesNotExist}
      - {key: '.status.podIP', operator: DoesNotExist}
  next:
    statusTemplate: |
      phase: Pending
      startTime: {{ Now | Quote }}
      hostIP: {{ NodeIPWith .spec.nodeName | Quote }}
      podIP: {{ PodIPWith .spec.nodeName ( or .spec.hostNetwork false ) ( or .metadata.uid "" ) ( or .metadata.name "" ) ( or .metadata.namespace "" ) | Quote }}
      conditions:
      - {type: Initialized, status: "False", reason: ContainersNotInitialized, lastTransitionTime: {{ Now | Quote }}}
      - {type: Ready, status: "False", reason: ContainersNotReady, lastTransitionTime: {{ Now | Quote }}}
      - {type: ContainersReady, status: "False", reason: ContainersNotReady, lastTransitionTime: {{ Now | Quote }}}
      {{ if .spec.initContainers }}
      initContainerStatuses:
      {{ range .spec.initContainers }}
      - {name: {{ .name }}, image: {{ .image | Quote }}, imageID: "", ready: false, restartCount: 0, state: {running: {startedAt: {{ Now | Quote }}}}}
      {{ end }}
      {{ end }}
      containerStatuses:
      {{ range .spec.containers }}
      - {name: {{ .name }}, image: {{ .image | Quote }}, imageID: "", ready: false, restartCount: 0, state: {waiting: {reason: PodInitializing}}}
      {{ end }}
---
apiVersion: kwok.x-k8s.io/v1alpha1
kind: Stage
metadata: {name: dpu-lab-pod-ready}
spec:
  resourceRef: {apiGroup: v1, kind: Pod}
  selector:
    matchExpressions:
      - {key: '.metadata.deletionTimestamp', operator: DoesNotExist}
      - {key: '.metadata.annotations["dpu-lab.invalid/hold"]', operator: DoesNotExist}
      - {key: '.metadata.annotations["dpu-lab.invalid/fail"]', operator: DoesNotExist}
      - {key: '.status.podIP', operator: Exists}
      - {key: '.status.phase', operator: In, values: [Pending, Running]}
      - {key: '.status.conditions.[] | select( .type == "Ready" ) | .status', operator: NotIn, values: ["True"]}
  delay: {durationMilliseconds: 100}
  next:
    statusTemplate: |
      {{ $since := "2000-01-01T00:00:00Z" }}
      {{ if .metadata.annotations }}{{ if index .metadata.annotations "dpu-lab.invalid/punctual" }}{{ $since = Now }}{{ end }}{{ end }}
      phase: Running
      conditions:
      - {type: Initialized, status: "True", reason: null, lastTransitionTime: {{ Now | Quote }}}
      - {type: Ready, status: "True", reason: null, lastTransitionTime: {{ $since | Quote }}}
      - {type: ContainersReady, status: "True", reason: null, lastTransitionTime: {{ Now | Quote }}}
      {{ if .spec.initContainers }}
      initContainerStatuses:
      {{ range .spec.initContainers }}
      - {name: {{ .name }}, image: {{ .image | Quote }}, imageID: "", ready: true, restartCount: 0, state: {running: null, terminated: {exitCode: 0, reason: Completed, startedAt: {{ Now | Quote }}, finishedAt: {{ Now | Quote }}}}}
      {{ end }}
      {{ end }}
      containerStatuses:
      {{ range .spec.containers }}
      - {name: {{ .name }}, image: {{ .image | Quote }}, imageID: "", ready: true, started: true, restartCount: 0, state: {waiting: null, running: {startedAt: {{ Now | Quote }}}}}
      {{ end }}
---
apiVersion: kwok.x-k8s.io/v1alpha1
kind: Stage
metadata: {name: dpu-lab-pod-held}
spec:
  resourceRef: {apiGroup: v1, kind: Pod}
  selector:
    matchExpressions:
      - {key: '.metadata.deletionTimestamp', operator: DoesNotExist}
      - {key: '.metadata.annotations["dpu-lab.invalid/hold"]', operator: Exists}
      - {key: '.status.conditions.[] | select( .type == "Ready" ) | .status', operator: In, values: ["True"]}
  next:
    statusTemplate: |
      conditions:
      - {type: Ready, status: "False", reason: ContainersNotReady, lastTransitionTime: {{ Now | Quote }}}
      - {type: ContainersReady, status: "False", reason: ContainersNotReady, lastTransitionTime: {{ Now | Quote }}}
      containerStatuses:
      {{ range .spec.containers }}
      - {name: {{ .name }}, image: {{ .image | Quote }}, imageID: "", ready: false, started: true, restartCount: 0, state: {running: {startedAt: {{ Now | Quote }}}}}
      {{ end }}
---
apiVersion: kwok.x-k8s.io/v1alpha1
kind: Stage
metadata: {name: dpu-lab-pod-fails}
spec:
  resourceRef: {apiGroup: v1, kind: Pod}
  selector:
    matchExpressions:
      - {key: '.metadata.deletionTimestamp', operator: DoesNotExist}
      - {key: '.metadata.annotations["dpu-lab.invalid/fail"]', operator: Exists}
      - {key: '.status.podIP', operator: Exists}
      - {key: '.status.conditions.[] | select( .type == "Ready" ) | .message', operator: NotIn, values: ["failing, as the lab wants it"]}
  next:
    statusTemplate: |
      phase: Running
      conditions:
      - {type: Initialized, status: "True", reason: null, lastTransitionTime: {{ Now | Quote }}}
      - {type: Ready, status: "False", reason: ContainersNotReady, message: "failing, as the lab wants it", lastTransitionTime: {{ Now | Quote }}}
      - {type: ContainersReady, status: "False", reason: ContainersNotReady, lastTransitionTime: {{ Now | Quote }}}
      {{ $count := add ( len .spec.containers ) ( len ( or .spec.initContainers list ) ) }}
      {{ $said := index .metadata.annotations "dpu-lab.invalid/fail" | trunc -4096 | trunc ( div 12288 $count | int ) }}
      {{ if .spec.initContainers }}
      initContainerStatuses:
      {{ range .spec.initContainers }}
      - {name: {{ .name }}, image: {{ .image | Quote }}, imageID: "", ready: true, restartCount: 0, state: {running: null, terminated: {exitCode: 0, reason: Completed, startedAt: {{ Now | Quote }}, finishedAt: {{ Now | Quote }}}}}
      {{ end }}
      {{ end }}
      containerStatuses:
      {{ $last := sub ( len .spec.containers ) 1 }}
      {{ range $index, $each := .spec.containers }}
      {{ if eq $index $last }}
      - {name: {{ $each.name }}, image: {{ $each.image | Quote }}, imageID: "", ready: false, started: false, restartCount: 4, state: {running: null, waiting: {reason: CrashLoopBackOff, message: back-off 1m20s restarting failed container}}, lastState: {terminated: {exitCode: 1, reason: Error, message: {{ $said | Quote }}, startedAt: {{ Now | Quote }}, finishedAt: {{ Now | Quote }}}}}
      {{ else }}
      - {name: {{ $each.name }}, image: {{ $each.image | Quote }}, imageID: "", ready: true, started: true, restartCount: 0, state: {waiting: null, running: {startedAt: {{ Now | Quote }}}}}
      {{ end }}
      {{ end }}
---
apiVersion: kwok.x-k8s.io/v1alpha1
kind: Stage
metadata: {name: dpu-lab-pod-complete}
spec:
  resourceRef: {apiGroup: v1, kind: Pod}
  selector:
    matchExpressions:
      - {key: '.metadata.deletionTimestamp', operator: DoesNotExist}
      - {key: '.metadata.ownerReferences.[].kind', operator: In, values: [Job]}
      - {key: '.status.phase', operator: In, values: [Running]}
  delay: {durationMilliseconds: 200}
  next:
    statusTemplate: |
      phase: Succeeded
      containerStatuses:
      {{ range .spec.containers }}
      - {name: {{ .name }}, image: {{ .image | Quote }}, imageID: "", ready: false, started: false, restartCount: 0, state: {running: null, terminated: {exitCode: 0, reason: Completed, finishedAt: {{ Now | Quote }}}}}
      {{ end }}
---
apiVersion: kwok.x-k8s.io/v1alpha1
kind: Stage
metadata: {name: dpu-lab-pod-gone}
spec:
  resourceRef: {apiGroup: v1, kind: Pod}
  selector:
    matchExpressions:
      - {key: '.metadata.deletionTimestamp', operator: Exists}
      - {key: '.metadata.finalizers', operator: DoesNotExist}
  next:
    delete: true
