apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: ovnkubeconfigs.dpu.openshift.io
spec:
  group: dpu.openshift.io
  names:
    kind: OVNKubeConfig
    listKind: OVNKubeConfigList
    plural: ovnkubeconfigs
    singular: ovnkubeconfig
    shortNames:
    - okc
    categories:
    - dpu
  scope: Namespaced
  versions:
  - name: v1
    served: true
    storage: true
    subresources:
      status: {}
    additionalPrinterColumns:
    - name: Status
      type: string
      jsonPath: .status.state
      description: Ready, or the reason why it is not
    - name: Pool
      type: string
      jsonPath: .spec.poolName
      description: The MachineConfigPool of the DPUs
    - name: MachineConfig
      type: string
      jsonPath: .status.conditions[?(@.type=="MachineConfigApplied")].status
      description: Whether every DPU runs the operator's MachineConfig
    - name: OvnKube
      type: string
      jsonPath: .status.conditions[?(@.type=="OvnKubeReady")].status
      description: Whether ovnkube-node is ready on every DPU
    - name: Unreachable
      type: string
      jsonPath: .status.conditions[?(@.type=="TenantClusterApiServerUnreachable")].status
      description: Whether the tenant's API server is unreachable (False is good)
    - name: Age
      type: date
      jsonPath: .metadata.creationTimestamp
    - name: Synced
      type: string
      priority: 1
      jsonPath: .status.conditions[?(@.type=="TenantObjectsSynced")].status
      description: Whether the tenant's objects are in sync with their copies
    - name: Credentials
      type: string
      priority: 1
      jsonPath: .status.conditions[?(@.type=="TenantCredentialsValid")].status
      description: Whether the tenant accepts the kubeconfig, and for how long
    - name: DPUs
      type: integer
      priority: 1
      jsonPath: .status.dpus.total
      description: How many DPUs the pool has
    - name: Mapped
      type: integer
      priority: 1
      jsonPath: .status.dpus.mapped
      description: How many have a tenant node
    - name: Configured
      type: integer
      priority: 1
      jsonPath: .status.dpus.configured
      description: How many report Ready
    - name: Tenant version
      type: string
      priority: 1
      jsonPath: .status.tenantVersion
      description: The tenant's release
    - name: Topology
      type: string
      priority: 1
      jsonPath: .status.topology
      description: How the tenant runs its OVN
    - name: Degraded
      type: string
      priority: 1
      jsonPath: .status.conditions[?(@.type=="Degraded")].status
      description: Whether an administrator has to act
    - name: Hosts
      type: string
      priority: 1
      jsonPath: .status.conditions[?(@.type=="HostsRolledOut")].reason
      description: The state of the hand-overs and take-backs in spec.hosts
    schema:
      openAPIV3Schema:
        type: object
        description: OVNKubeConfig joins the DPUs of one MachineConfigPool to the OVN-Kubernetes of one tenant cluster, the
          cluster that their hosts belong to. There is one for each tenant cluster, in a namespace of its own.
        required:
        - spec
        properties:
          apiVersion:
            type: string
            description: apiVersion is the version of this schema, dpu.openshift.io/v1.
          kind:
            type: string
            description: kind is OVNKubeConfig.
          metadata:
            type: object
          spec:
            type: object
            description: spec is the desired state.
            required:
            - kubeConfigFile
            - poolName
            properties:
              kubeConfigFile:
                type: string
                maxLength: 253
                description: kubeConfigFile is the name of a Secret in the same namespace whose key config is a kubeconfig
                  of the tenant cluster. At most 253 characters.
                x-kubernetes-validations:
                - rule: self.matches('^[a-z0-9]([-a-z0-9]*[a-z0-9])?([.][a-z0-9]([-a-z0-9]*[a-z0-9])?)*$')
                  message: 'kubeConfigFile must be the name of a Secret: write lower-case letters, digits, ''-'' and ''.''
                    only, for example tenant-kubeconfig.'
              poolName:
                type: string
                maxLength: 63
                description: 'poolName is the name of the MachineConfigPool of the DPUs, at most 63 characters. The operator
                  never modifies the pool. The name cannot be changed, and must not be master, worker or arbiter. On a cluster
                  without MachineConfigPools it is a role: the DPUs are the nodes labelled node-role.kubernetes.io/<poolName>.'
                x-kubernetes-validations:
                - rule: self == oldSelf
                  message: 'poolName cannot be changed: delete this OVNKubeConfig and create another with the new pool.'
                - rule: '!(self in [''master'', ''worker'', ''arbiter''])'
                  message: 'poolName must not be master, worker or arbiter, whose machines are not DPUs: write the name of
                    a custom MachineConfigPool of the DPUs.'
                - rule: self.matches('^[a-z0-9]([-a-z0-9]*[a-z0-9])?([.][a-z0-9]([-a-z0-9]*[a-z0-9])?)*$')
                  message: 'poolName must be the name of a MachineConfigPool: write lower-case letters, digits, ''-'' and
                    ''.'' only, for example dpu.'
              nodeKubeConfigFile:
                type: string
                maxLength: 253
                description: nodeKubeConfigFile is the name of a second Secret in the same namespace, whose key config is
                  the kubeconfig for the pods on the DPUs, which need different permissions than the operator. At most 253
                  characters. If it is omitted, the pods use kubeConfigFile.
                x-kubernetes-validations:
                - rule: self.matches('^[a-z0-9]([-a-z0-9]*[a-z0-9])?([.][a-z0-9]([-a-z0-9]*[a-z0-9])?)*$')
                  message: 'nodeKubeConfigFile must be the name of a Secret: write lower-case letters, digits, ''-'' and ''.''
                    only, or leave the field out to use kubeConfigFile.'
              ovnKubeImage:
                type: string
                maxLength: 512
                description: ovnKubeImage is the ovnkube image for the DPUs, with a tag or, better, a digest, at most 512
                  characters. If it is omitted, the image of the tenant's release for the DPUs' architecture is used.
                x-kubernetes-validations:
                - rule: self.matches('^([a-zA-Z0-9][a-zA-Z0-9.-]*(:[0-9]+)?/)?[a-z0-9]+([._-]+[a-z0-9]+)*(/[a-z0-9]+([._-]+[a-z0-9]+)*)*(:[A-Za-z0-9_][A-Za-z0-9_.-]*(@sha256:[0-9a-f]{64})?|@sha256:[0-9a-f]{64})$')
                  message: 'ovnKubeImage must be an image reference with a digest or a tag: write registry/name@sha256:<64
                    hexadecimal digits> or registry/name:tag, or leave the field out to follow the tenant.'
              allowedImageRepositories:
                type: array
                maxItems: 32
                x-kubernetes-list-type: atomic
                description: allowedImageRepositories lists further registries, organizations or repositories from which the
                  tenant may choose the ovnkube image, at most 32. That image runs as root on the DPUs. Always allowed are
                  the release repositories of OpenShift and OKD, the repositories of infra's own ovnkube and of the image
                  that the DPUs run, and infra's mirrors of all these.
                items:
                  type: string
                  maxLength: 255
                  description: A registry, an organization or a repository, at most 255 characters.
                  x-kubernetes-validations:
                  - rule: self.matches('^([a-z0-9-]+([.][a-z0-9-]+)+(:[0-9]+)?|[a-z0-9-]+:[0-9]+|localhost)(/[a-z0-9]+([._-]+[a-z0-9]+)*)*$')
                    message: 'allowedImageRepositories must list repositories without a tag or digest: write the registry
                      first, in lower case, for example registry.example.com/ocp4.'
              deletionProtection:
                type: string
                enum:
                - Enabled
                - Disabled
                description: deletionProtection is whether the API server rejects the deletion of this resource, and of its
                  namespace, while a host is handed over. One of Enabled and Disabled. If it is omitted, such a deletion only
                  causes a warning. The condition DeletionProtected shows whether it is enforced.
              tenantNamespace:
                type: string
                maxLength: 63
                default: openshift-ovn-kubernetes
                description: tenantNamespace is the namespace of OVN-Kubernetes in the tenant cluster, at most 63 characters.
                  The default is openshift-ovn-kubernetes.
                x-kubernetes-validations:
                - rule: self.matches('^[a-z0-9]([-a-z0-9]*[a-z0-9])?$')
                  message: 'tenantNamespace must be the name of a namespace: write lower-case letters, digits and ''-'' only,
                    or leave the field out for openshift-ovn-kubernetes.'
              kubeletKubeConfig:
                type: string
                maxLength: 255
                description: kubeletKubeConfig is the path of the kubelet's kubeconfig on the DPUs, with which the agent reports
                  on its Node, at most 255 characters. If it is omitted, the agent tries the paths of OpenShift, kubeadm,
                  k3s and RKE2. It applies only if the agent runs in a DaemonSet.
                x-kubernetes-validations:
                - rule: self.matches('^(/[A-Za-z0-9._-]+)+$')
                  message: 'kubeletKubeConfig must be an absolute path: write letters, digits, ''.'', ''_'', ''-'' and ''/''
                    only, as in /data/kubelet.conf.'
              hostConfig:
                type: object
                default: {}
                description: hostConfig configures the network of the DPUs themselves. Changing it updates the MachineConfig,
                  which reboots the DPUs one at a time unless a NodeDisruptionPolicy covers the change.
                properties:
                  bridge:
                    type: string
                    maxLength: 15
                    default: br-ex
                    description: bridge is the OVS bridge to which the representor of the host's physical function is added,
                      at most 15 characters. The default is br-ex.
                    x-kubernetes-validations:
                    - rule: self.matches('^[a-zA-Z0-9][a-zA-Z0-9._-]*$')
                      message: 'bridge must be the name of an OVS bridge: write letters, digits, ''.'', ''_'' and ''-'' only,
                        or leave the field out for br-ex.'
                  hardwareOffload:
                    type: string
                    enum:
                    - Enabled
                    - Disabled
                    default: Enabled
                    description: hardwareOffload controls whether OVS offloads flows to the card. One of Enabled and Disabled;
                      the default is Enabled.
                  maxDisruption:
                    type: string
                    enum:
                    - None
                    - OVSRestart
                    - LinkFlap
                    - Reboot
                    default: None
                    description: maxDisruption is the most disruptive action that the agent may take on a running DPU. One
                      of None, OVSRestart, LinkFlap and Reboot, each including those before it. A change that needs more is
                      reported and postponed. The default is None, because a changed MachineConfig reboots the DPU anyway,
                      and there is no traffic to disrupt during boot.
                  mode:
                    type: string
                    enum:
                    - Enforce
                    - ReportOnly
                    default: Enforce
                    description: mode is whether the agent configures the DPU (Enforce) or only reports what differs (ReportOnly).
                      The default is Enforce.
              maintenance:
                type: object
                description: maintenance controls how a host and its pods are handled when its DPU goes down. If it is omitted,
                  the operator neither drains nor taints hosts, and evicts no pods.
                x-kubernetes-validations:
                - rule: '!has(self.evictAfterSeconds) || has(self.taintHosts)'
                  message: 'evictAfterSeconds has no effect without taintHosts: write taintHosts: Enabled beside it.'
                properties:
                  drainHosts:
                    type: string
                    enum:
                    - Enabled
                    - Disabled
                    default: Disabled
                    description: drainHosts is whether a host is cordoned and drained in the tenant before its DPU goes down,
                      and uncordoned when the DPU serves it again. One of Enabled and Disabled; the default is Disabled. The
                      tenant's kubeconfig needs the additional permissions that `dpu-operator tenant-rbac --maintenance` prints.
                  maxUnavailable:
                    type: integer
                    format: int32
                    minimum: 1
                    maximum: 1000
                    default: 1
                    description: maxUnavailable is how many hosts of the tenant may be without their DPU at once, from 1 to
                      1000. Hosts that are unavailable for any other reason also count. The default is 1.
                  recreatePods:
                    type: string
                    enum:
                    - Enabled
                    - Disabled
                    default: Disabled
                    description: recreatePods controls whether pods that lost their network in a reboot of their host's DPU
                      are evicted, so that their controllers recreate them. It also deletes the replicas that a kubelet has
                      rejected, if they still hold a virtual function. One of Enabled and Disabled; the default is Disabled.
                      The tenant's kubeconfig needs the same permissions as for drainHosts.
                  taintHosts:
                    type: string
                    enum:
                    - Enabled
                    - Disabled
                    description: taintHosts is whether a host gets the taint dpu.openshift.io/unserved:NoSchedule while its
                      DPU does not serve it. One of Enabled and Disabled; if it is omitted, no host is tainted. With it, `dpu-operator
                      add-tenant` and `dpu-operator tenant-rbac` include the permission for this taint.
                  evictAfterSeconds:
                    type: integer
                    format: int32
                    minimum: 120
                    maximum: 86400
                    description: evictAfterSeconds is how long a DPU must have stopped serving its host's running pods before
                      that taint also gets the effect NoExecute, which deletes them regardless of PodDisruptionBudgets. From
                      120 to 86400. If it is omitted, pods stay on the host.
                  maxEvictedHosts:
                    type: integer
                    format: int32
                    minimum: 1
                    maximum: 1000
                    description: maxEvictedHosts is how many hosts may have the effect NoExecute at once, from 1 to 1000.
                      If it is omitted, one may.
              hosts:
                type: object
                description: hosts lets the operator hand the tenant's hosts over to their DPUs, which drains and reboots
                  each once. If it is omitted, no host starts to move. Only takeBack gives a host its own network again. The
                  tenant's administrator must apply what `dpu-operator hosts manifests` prints.
                properties:
                  names:
                    type: array
                    maxItems: 1000
                    x-kubernetes-list-type: atomic
                    description: names selects at most 1000 of the tenant's Nodes, in addition to those of selector.
                    items:
                      type: string
                      maxLength: 253
                      description: The name of a Node.
                      x-kubernetes-validations:
                      - rule: self.matches('^[a-z0-9][-a-z0-9.]*$')
                        message: 'names must list names of the tenant''s Nodes: write lower-case letters, digits, ''-'' and
                          ''.'' only.'
                  selector:
                    type: object
                    x-kubernetes-map-type: atomic
                    description: selector selects the tenant's Nodes by their labels. It must not be empty. Every DPU may
                      act as the kubelet of each selected node that a DPU claims, so select only nodes that have one.
                    x-kubernetes-validations:
                    - rule: (has(self.matchLabels) && size(self.matchLabels) > 0) || (has(self.matchExpressions) && size(self.matchExpressions)
                        > 0)
                      message: 'selector must not be empty, which would select every node: write matchLabels or matchExpressions,
                        or leave the field out.'
                    properties:
                      matchLabels:
                        type: object
                        maxProperties: 32
                        description: matchLabels are at most 32 labels that a Node must have.
                        additionalProperties:
                          type: string
                          maxLength: 63
                      matchExpressions:
                        type: array
                        maxItems: 32
                        x-kubernetes-list-type: atomic
                        description: matchExpressions are at most 32 requirements that a Node must meet.
                        items:
                          type: object
                          description: A requirement for one label.
                          required:
                          - key
                          - operator
                          x-kubernetes-validations:
                          - rule: (self.operator in ['In', 'NotIn']) == (has(self.values) && size(self.values) > 0)
                            message: values must be given for In and NotIn, and only for these.
                          properties:
                            key:
                              type: string
                              minLength: 1
                              maxLength: 317
                              description: key is the label's key.
                            operator:
                              type: string
                              enum:
                              - In
                              - NotIn
                              - Exists
                              - DoesNotExist
                              description: operator is one of In, NotIn, Exists and DoesNotExist.
                            values:
                              type: array
                              maxItems: 1000
                              x-kubernetes-list-type: atomic
                              description: values are the label's values for In and NotIn.
                              items:
                                type: string
                                maxLength: 63
                  takeBack:
                    type: array
                    maxItems: 1000
                    x-kubernetes-list-type: atomic
                    description: takeBack names at most 1000 hosts that get their own network back, which drains and reboots
                      each. It overrides names and selector.
                    items:
                      type: string
                      maxLength: 253
                      description: The name of a Node.
                      x-kubernetes-validations:
                      - rule: self.matches('^[a-z0-9][-a-z0-9.]*$')
                        message: 'takeBack must list names of the tenant''s Nodes: write lower-case letters, digits, ''-''
                          and ''.'' only.'
                  maxUnavailable:
                    type: integer
                    format: int32
                    minimum: 1
                    maximum: 1000
                    default: 1
                    description: maxUnavailable is how many hosts may be in progress at once after the first, from 1 to 1000.
                      Hosts that are unavailable for any other reason also count, but one take-back may exceed the limit.
                      The default is 1.
                  verification:
                    type: string
                    enum:
                    - Enabled
                    - Disabled
                    default: Enabled
                    description: verification is whether each host is tested with real traffic before it is uncordoned. One
                      of Enabled and Disabled; the default is Enabled.
                  verificationLabels:
                    type: object
                    maxProperties: 32
                    description: verificationLabels are at most 32 labels for the test's objects, if a policy requires them.
                    additionalProperties:
                      type: string
                      maxLength: 63
                  allowStranded:
                    type: array
                    maxItems: 1000
                    x-kubernetes-list-type: atomic
                    description: allowStranded lists at most 1000 workloads that may be left Pending or without a network,
                      each as namespace/kind/name. The item all accepts that for every workload.
                    items:
                      type: string
                      maxLength: 381
                      description: A workload, or all.
                      x-kubernetes-validations:
                      - rule: self.matches('^(all|[^/A-Z]+/[^/A-Z]+/[^/A-Z]+)$')
                        message: 'allowStranded must list workloads: write namespace/kind/name in lower case, for example
                          shop/statefulset/db, or all.'
                  timeoutSeconds:
                    type: integer
                    format: int32
                    minimum: 1
                    maximum: 604800
                    default: 3600
                    description: timeoutSeconds is how long one host may take before it has failed, from 1 to 604800. Waiting
                      for other nodes does not count. The default is 3600.
                  paused:
                    type: boolean
                    default: false
                    description: paused keeps further hosts from starting. Those under way are finished, because they may
                      have no network. The default is false.
                  attempt:
                    type: integer
                    format: int32
                    minimum: 1
                    maximum: 1000000
                    default: 1
                    description: attempt makes the operator try the failed hosts again whenever it changes. From 1 to 1000000;
                      the default is 1.
          status:
            type: object
            description: status is the most recently observed state. The operator writes it.
            default:
              observedGeneration: 0
            properties:
              observedGeneration:
                type: integer
                format: int64
                minimum: 0
                description: observedGeneration is the metadata.generation that this status is about.
              state:
                type: string
                maxLength: 128
                description: state is Ready, or the most important reason why it is not. Programs should use the conditions.
              conditions:
                type: array
                maxItems: 32
                description: conditions are recomputed on every reconcile. MachineConfigApplied, OvnKubeReady and TenantClusterApiServerUnreachable
                  (False is good) come first; Available, Progressing and Degraded are the summary. Stalled and Reconciling
                  repeat it for Flux and other users of kstatus.
                x-kubernetes-list-type: map
                x-kubernetes-list-map-keys:
                - type
                items:
                  type: object
                  description: One aspect of the current state.
                  required:
                  - type
                  - status
                  - lastTransitionTime
                  - reason
                  - message
                  properties:
                    type:
                      type: string
                      maxLength: 316
                      pattern: ^([a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*/)?(([A-Za-z0-9][-A-Za-z0-9_.]*)?[A-Za-z0-9])$
                      description: type names the condition.
                    status:
                      type: string
                      enum:
                      - 'True'
                      - 'False'
                      - Unknown
                      description: status is one of True, False and Unknown.
                    observedGeneration:
                      type: integer
                      format: int64
                      minimum: 0
                      description: observedGeneration is the metadata.generation that the condition is about.
                    lastTransitionTime:
                      type: string
                      format: date-time
                      description: lastTransitionTime is when the status changed last.
                    reason:
                      type: string
                      minLength: 1
                      maxLength: 1024
                      pattern: ^[A-Za-z]([A-Za-z0-9_,:]*[A-Za-z0-9_])?$
                      description: reason is a CamelCase identifier for the cause of the status.
                    message:
                      type: string
                      maxLength: 32768
                      description: message describes the state and, if there is a problem, how to fix it.
              dpus:
                type: object
                description: dpus counts the nodes of the pool. The details of each DPU are on its Node.
                properties:
                  total:
                    type: integer
                    format: int32
                    minimum: 0
                    description: total is how many nodes the pool has.
                  mapped:
                    type: integer
                    format: int32
                    minimum: 0
                    description: mapped is how many have a tenant node of their own.
                  configured:
                    type: integer
                    format: int32
                    minimum: 0
                    description: configured is how many report Ready for this configuration and this boot.
                  unwell:
                    type: array
                    maxItems: 20
                    x-kubernetes-list-type: atomic
                    description: unwell names at most 20 nodes that need an administrator.
                    items:
                      type: string
                      maxLength: 253
              hosts:
                type: object
                description: hosts is the progress of spec.hosts. The progress of each host is on its Node.
                properties:
                  total:
                    type: integer
                    format: int32
                    minimum: 0
                    description: total is how many hosts are selected, to be taken back, or still under way.
                  done:
                    type: integer
                    format: int32
                    minimum: 0
                    description: done is how many of them need no further change.
                  pending:
                    type: array
                    maxItems: 50
                    x-kubernetes-list-type: atomic
                    description: pending lists at most 50 of the others, those under way first.
                    items:
                      type: object
                      description: A host that has yet to move.
                      required:
                      - name
                      - action
                      properties:
                        name:
                          type: string
                          maxLength: 253
                          description: name is the tenant's Node.
                        action:
                          type: string
                          maxLength: 63
                          description: action is HandOver or TakeBack.
                        reason:
                          type: string
                          maxLength: 63
                          description: reason is why it is pending, such as HandingOver, HostCordoned or HostNotFound.
                        message:
                          type: string
                          maxLength: 4096
                          description: message is what is being done, what is waited for, or what has failed.
                  failures:
                    type: array
                    maxItems: 50
                    x-kubernetes-list-type: atomic
                    description: failures lists at most 50 failed hosts. After a failed hand-over, no further one starts.
                    items:
                      type: object
                      description: A host that has failed.
                      required:
                      - name
                      - action
                      - attempt
                      properties:
                        name:
                          type: string
                          maxLength: 253
                          description: name is the tenant's Node.
                        action:
                          type: string
                          maxLength: 63
                          description: action is HandOver or TakeBack.
                        attempt:
                          type: integer
                          format: int32
                          minimum: 1
                          description: attempt is the spec.hosts.attempt that has failed.
                        message:
                          type: string
                          maxLength: 4096
                          description: message is the cause.
                  checks:
                    type: array
                    maxItems: 50
                    x-kubernetes-list-type: atomic
                    description: checks lists at most 50 failed checks and warnings, failures first. It covers the hosts that
                      have yet to start, the warnings of those that have moved, and drift in what served hosts need.
                    items:
                      type: object
                      description: A finding that is the same for some hosts.
                      required:
                      - result
                      - message
                      properties:
                        result:
                          type: string
                          maxLength: 63
                          description: result is one of failed and warning.
                        message:
                          type: string
                          maxLength: 4096
                          description: message is the finding and its remedy, as they read for the first host.
                        count:
                          type: integer
                          format: int32
                          minimum: 0
                          description: count is how many hosts have it. It is 0 for a finding about the whole tenant.
                        names:
                          type: array
                          maxItems: 50
                          x-kubernetes-list-type: atomic
                          description: names are the first 50 of these hosts.
                          items:
                            type: string
                            maxLength: 253
              dependentHosts:
                type: object
                description: dependentHosts are the hosts that are handed over, or in a hand-over or take-back, by spec.hosts
                  or by a command. It keeps its value while the tenant can't be read, and once the resource is being deleted.
                properties:
                  count:
                    type: integer
                    format: int32
                    minimum: 0
                    description: count is how many there are.
                  summary:
                    type: string
                    maxLength: 2048
                    description: summary names the first few, for messages. It is empty if there are none.
              findings:
                type: object
                description: findings are the facts about DPUs and hosts that only the running operator can determine. The
                  commands status, explain and gather add them to what they observe themselves.
                properties:
                  facts:
                    type: array
                    maxItems: 10000
                    x-kubernetes-list-type: atomic
                    description: facts covers every affected DPU.
                    items:
                      type: object
                      description: One fact about some DPUs.
                      required:
                      - subject
                      - state
                      properties:
                        subject:
                          type: string
                          maxLength: 63
                          description: subject is what the fact is about, one of mapping, kubeconfig, drain and pods.
                        state:
                          type: string
                          maxLength: 63
                          description: state is one of Unhealthy, Changing, Unknown, Waiting and Healthy.
                        reason:
                          type: string
                          maxLength: 1024
                          description: reason is a CamelCase identifier, like that of a condition.
                        message:
                          type: string
                          maxLength: 32768
                          description: message describes the fact.
                        remedy:
                          type: string
                          maxLength: 32768
                          description: remedy says what to do.
                        dpus:
                          type: array
                          maxItems: 10000
                          x-kubernetes-list-type: atomic
                          description: dpus names the affected DPUs. Without it, the fact applies to all other DPUs.
                          items:
                            type: string
                            maxLength: 253
                  hostsWithoutDpu:
                    type: array
                    maxItems: 1000
                    x-kubernetes-list-type: atomic
                    description: hostsWithoutDpu names the tenant nodes that need a DPU for their network, and have none.
                    items:
                      type: string
                      maxLength: 253
              tenantServer:
                type: string
                maxLength: 320
                description: tenantServer is the host and port of the tenant's API server.
              tenantID:
                type: string
                maxLength: 64
                description: tenantID is the spec.clusterID of the tenant's ClusterVersion. A kubeconfig for another cluster
                  is not used, unless the annotation dpu.openshift.io/accept-tenant has that cluster's ID.
              topology:
                type: string
                maxLength: 64
                description: topology is how the tenant runs its OVN, one of interconnect, central and single-zone.
              tenantVersion:
                type: string
                maxLength: 256
                description: tenantVersion is the release of the tenant's OVN-Kubernetes.
              image:
                type: string
                maxLength: 1024
                description: image is the ovnkube image that the DPUs run.
              relatedObjects:
                type: array
                maxItems: 64
                x-kubernetes-list-type: atomic
                description: relatedObjects are the objects to inspect when troubleshooting.
                items:
                  type: object
                  description: One object of this cluster.
                  required:
                  - group
                  - resource
                  - name
                  properties:
                    group:
                      type: string
                      maxLength: 253
                      description: group is the API group, empty for the core group.
                    resource:
                      type: string
                      maxLength: 63
                      description: resource is the plural of the type.
                    namespace:
                      type: string
                      maxLength: 63
                      description: namespace is omitted for cluster-scoped objects.
                    name:
                      type: string
                      maxLength: 253
                      description: name is the object's name.
