schema: olm.package
name: dpu-network-operator
defaultChannel: candidate
description: Joins the DPUs of this cluster to the OVN-Kubernetes of their hosts' clusters
icon:
  base64data: PHN2ZyB4bWxucz0iaHR0cDovL3d3dy53My5vcmcvMjAwMC9zdmciIHZpZXdCb3g9IjAgMCA2NCA2NCIgZmlsbD0ibm9uZSIgc3Ryb2tlPSIjMmY4NTVhIiBzdHJva2Utd2lkdGg9IjQiIHN0cm9rZS1saW5lam9pbj0icm91bmQiIHN0cm9rZS1saW5lY2FwPSJyb3VuZCI+CiAgPHJlY3QgeD0iNiIgeT0iMTQiIHdpZHRoPSI1MiIgaGVpZ2h0PSIzMCIgcng9IjQiIGZpbGw9IiNmMGZmZjQiLz4KICA8cmVjdCB4PSIyNCIgeT0iMjEiIHdpZHRoPSIxNiIgaGVpZ2h0PSIxNiIgcng9IjIiIGZpbGw9IiM5YWU2YjQiLz4KICA8cGF0aCBkPSJNNiAyOWgxOE00MCAyOWgxOE0xNCA0NHY4TTI0IDQ0djhNMzQgNDR2OCIvPgo8L3N2Zz4K
  mediatype: image/svg+xml
---
schema: olm.channel
package: dpu-network-operator
name: candidate
entries:
- name: dpu-network-operator.v0.5.0
  skipRange: <0.5.0
---
schema: olm.bundle
package: dpu-network-operator
name: dpu-network-operator.v0.5.0
image: registry.example.com/dpu-network-operator/bundle@sha256:0000000000000000000000000000000000000000000000000000000000000000
properties:
- type: olm.gvk
  value:
    group: dpu.openshift.io
    kind: OVNKubeConfig
    version: v1
- type: olm.package
  value:
    packageName: dpu-network-operator
    version: 0.5.0
- type: olm.csv.metadata
  value:
    annotations:
      capabilities: Seamless Upgrades
      categories: Networking, OpenShift Optional
      createdAt: '2026-12-27T00:00:00Z'
      description: Joins the DPUs of this cluster to the OVN-Kubernetes of their hosts' clusters
      support: The DPU Network Operator's authors
      operatorframework.io/cluster-monitoring: 'true'
      features.operators.openshift.io/disconnected: 'true'
      features.operators.openshift.io/proxy-aware: 'true'
      features.operators.openshift.io/fips-compliant: 'false'
      features.operators.openshift.io/tls-profiles: 'true'
      features.operators.openshift.io/token-auth-aws: 'false'
      features.operators.openshift.io/token-auth-azure: 'false'
      features.operators.openshift.io/token-auth-gcp: 'false'
      features.operators.openshift.io/cnf: 'false'
      features.operators.openshift.io/cni: 'false'
      features.operators.openshift.io/csi: 'false'
      alm-examples: |-
        [
         {
          "apiVersion": "dpu.openshift.io/v1",
          "kind": "OVNKubeConfig",
          "metadata": {
           "name": "cluster"
          },
          "spec": {
           "kubeConfigFile": "tenant-kubeconfig",
           "poolName": "dpu"
          }
         }
        ]
      containerImage: registry.example.com/dpu-network-operator/dpu-operator@sha256:0000000000000000000000000000000000000000000000000000000000000000
      olm.skipRange: <0.5.0
      operators.openshift.io/must-gather-image: registry.example.com/dpu-network-operator/dpu-operator@sha256:0000000000000000000000000000000000000000000000000000000000000000
      operatorframework.io/suggested-namespace: dpu-network-operator
      operatorframework.io/suggested-namespace-template: '{"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": "dpu-network-operator",
        "labels": {"pod-security.kubernetes.io/enforce": "restricted", "pod-security.kubernetes.io/audit": "restricted", "pod-security.kubernetes.io/warn":
        "restricted"}}}'
    apiServiceDefinitions: {}
    crdDescriptions:
      owned:
      - name: ovnkubeconfigs.dpu.openshift.io
        kind: OVNKubeConfig
        version: v1
        displayName: Tenant of the DPUs
        description: Joins the DPUs of one MachineConfigPool to the OVN-Kubernetes of one tenant cluster
        resources:
        - kind: ConfigMap
          name: ''
          version: v1
        - kind: DaemonSet
          name: ''
          version: v1
        - kind: MachineConfig
          name: machineconfigs.machineconfiguration.openshift.io
          version: v1
        - kind: Secret
          name: ''
          version: v1
        specDescriptors:
        - path: kubeConfigFile
          displayName: Tenant's kubeconfig
          x-descriptors:
          - urn:alm:descriptor:io.kubernetes:Secret
          description: kubeConfigFile is the name of a Secret in the same namespace whose key config is a kubeconfig of the
            tenant cluster. At most 253 characters.
        - path: poolName
          displayName: MachineConfigPool of the DPUs
          x-descriptors:
          - urn:alm:descriptor:com.tectonic.ui:text
          description: 'poolName is the name of the MachineConfigPool of the DPUs, at most 63 characters. The operator never
            modifies the pool. The name cannot be changed, and must not be master, worker or arbiter. On a cluster without
            MachineConfigPools it is a role: the DPUs are the nodes labelled node-role.kubernetes.io/<poolName>.'
        - path: nodeKubeConfigFile
          displayName: Kubeconfig for the pods on the DPUs
          x-descriptors:
          - urn:alm:descriptor:io.kubernetes:Secret
          description: nodeKubeConfigFile is the name of a second Secret in the same namespace, whose key config is the kubeconfig
            for the pods on the DPUs, which need different permissions than the operator. At most 253 characters. If it is
            omitted, the pods use kubeConfigFile.
        - path: ovnKubeImage
          displayName: Image of ovnkube
          x-descriptors:
          - urn:alm:descriptor:com.tectonic.ui:text
          - urn:alm:descriptor:com.tectonic.ui:advanced
          description: ovnKubeImage is the ovnkube image for the DPUs, with a tag or, better, a digest, at most 512 characters.
            If it is omitted, the image of the tenant's release for the DPUs' architecture is used.
        - path: allowedImageRepositories
          displayName: Allowed image repositories
          x-descriptors:
          - urn:alm:descriptor:com.tectonic.ui:advanced
          description: allowedImageRepositories lists further registries, organizations or repositories from which the tenant
            may choose the ovnkube image, at most 32. That image runs as root on the DPUs. Always allowed are the release
            repositories of OpenShift and OKD, the repositories of infra's own ovnkube and of the image that the DPUs run,
            and infra's mirrors of all these.
        - path: tenantNamespace
          displayName: Namespace of OVN-Kubernetes in the tenant
          x-descriptors:
          - urn:alm:descriptor:com.tectonic.ui:text
          - urn:alm:descriptor:com.tectonic.ui:advanced
          description: tenantNamespace is the namespace of OVN-Kubernetes in the tenant cluster, at most 63 characters. The
            default is openshift-ovn-kubernetes.
        - path: kubeletKubeConfig
          displayName: Kubeconfig of the DPUs' kubelet
          x-descriptors:
          - urn:alm:descriptor:com.tectonic.ui:text
          - urn:alm:descriptor:com.tectonic.ui:advanced
          description: kubeletKubeConfig is the path of the kubelet's kubeconfig on the DPUs, with which the agent reports
            on its Node, at most 255 characters. If it is omitted, the agent tries the paths of OpenShift, kubeadm, k3s and
            RKE2. It applies only if the agent runs in a DaemonSet.
        - path: hostConfig.bridge
          displayName: Bridge
          x-descriptors:
          - urn:alm:descriptor:com.tectonic.ui:text
          - urn:alm:descriptor:com.tectonic.ui:advanced
          description: bridge is the OVS bridge to which the representor of the host's physical function is added, at most
            15 characters. The default is br-ex.
        - path: hostConfig.hardwareOffload
          displayName: Hardware offload
          x-descriptors:
          - urn:alm:descriptor:com.tectonic.ui:advanced
          - urn:alm:descriptor:com.tectonic.ui:select:Enabled
          - urn:alm:descriptor:com.tectonic.ui:select:Disabled
          description: hardwareOffload controls whether OVS offloads flows to the card. One of Enabled and Disabled; the default
            is Enabled.
        - path: hostConfig.maxDisruption
          displayName: Greatest disruption
          x-descriptors:
          - urn:alm:descriptor:com.tectonic.ui:advanced
          - urn:alm:descriptor:com.tectonic.ui:select:None
          - urn:alm:descriptor:com.tectonic.ui:select:OVSRestart
          - urn:alm:descriptor:com.tectonic.ui:select:LinkFlap
          - urn:alm:descriptor:com.tectonic.ui:select:Reboot
          description: maxDisruption is the most disruptive action that the agent may take on a running DPU. One of None,
            OVSRestart, LinkFlap and Reboot, each including those before it. A change that needs more is reported and postponed.
            The default is None, because a changed MachineConfig reboots the DPU anyway, and there is no traffic to disrupt
            during boot.
        - path: hostConfig.mode
          displayName: Mode
          x-descriptors:
          - urn:alm:descriptor:com.tectonic.ui:advanced
          - urn:alm:descriptor:com.tectonic.ui:select:Enforce
          - urn:alm:descriptor:com.tectonic.ui:select:ReportOnly
          description: mode is whether the agent configures the DPU (Enforce) or only reports what differs (ReportOnly). The
            default is Enforce.
        - path: maintenance.drainHosts
          displayName: Drain a host before its DPU goes down
          x-descriptors:
          - urn:alm:descriptor:com.tectonic.ui:advanced
          - urn:alm:descriptor:com.tectonic.ui:select:Enabled
          - urn:alm:descriptor:com.tectonic.ui:select:Disabled
          description: drainHosts is whether a host is cordoned and drained in the tenant before its DPU goes down, and uncordoned
            when the DPU serves it again. One of Enabled and Disabled; the default is Disabled. The tenant's kubeconfig needs
            the additional permissions that `dpu-operator tenant-rbac --maintenance` prints.
        - path: maintenance.maxUnavailable
          displayName: Hosts without their DPU at once
          x-descriptors:
          - urn:alm:descriptor:com.tectonic.ui:podCount
          - urn:alm:descriptor:com.tectonic.ui:advanced
          description: maxUnavailable is how many hosts of the tenant may be without their DPU at once, from 1 to 1000. Hosts
            that are unavailable for any other reason also count. The default is 1.
        - path: maintenance.recreatePods
          displayName: Recreate pods that lose their network with a reboot of their host's DPU
          x-descriptors:
          - urn:alm:descriptor:com.tectonic.ui:advanced
          - urn:alm:descriptor:com.tectonic.ui:select:Enabled
          - urn:alm:descriptor:com.tectonic.ui:select:Disabled
          description: recreatePods controls whether pods that lost their network in a reboot of their host's DPU are evicted,
            so that their controllers recreate them. It also deletes the replicas that a kubelet has rejected, if they still
            hold a virtual function. One of Enabled and Disabled; the default is Disabled. The tenant's kubeconfig needs the
            same permissions as for drainHosts.
        - path: maintenance.taintHosts
          displayName: Keep new pods off a host whose DPU is down
          x-descriptors:
          - urn:alm:descriptor:com.tectonic.ui:advanced
          - urn:alm:descriptor:com.tectonic.ui:select:Enabled
          - urn:alm:descriptor:com.tectonic.ui:select:Disabled
          description: taintHosts is whether a host gets the taint dpu.openshift.io/unserved:NoSchedule while its DPU does
            not serve it. One of Enabled and Disabled; if it is omitted, no host is tainted. With it, `dpu-operator add-tenant`
            and `dpu-operator tenant-rbac` include the permission for this taint.
        - path: maintenance.evictAfterSeconds
          displayName: Seconds until such a host's pods are deleted
          x-descriptors:
          - urn:alm:descriptor:com.tectonic.ui:number
          - urn:alm:descriptor:com.tectonic.ui:advanced
          description: evictAfterSeconds is how long a DPU must have stopped serving its host's running pods before that taint
            also gets the effect NoExecute, which deletes them regardless of PodDisruptionBudgets. From 120 to 86400. If it
            is omitted, pods stay on the host.
        - path: maintenance.maxEvictedHosts
          displayName: Hosts that may be emptied that way at once
          x-descriptors:
          - urn:alm:descriptor:com.tectonic.ui:number
          - urn:alm:descriptor:com.tectonic.ui:advanced
          description: maxEvictedHosts is how many hosts may have the effect NoExecute at once, from 1 to 1000. If it is omitted,
            one may.
        - path: deletionProtection
          displayName: Reject a deletion while hosts are handed over
          x-descriptors:
          - urn:alm:descriptor:com.tectonic.ui:advanced
          - urn:alm:descriptor:com.tectonic.ui:select:Enabled
          - urn:alm:descriptor:com.tectonic.ui:select:Disabled
          description: deletionProtection is whether the API server rejects the deletion of this resource, and of its namespace,
            while a host is handed over. One of Enabled and Disabled. If it is omitted, such a deletion only causes a warning.
            The condition DeletionProtected shows whether it is enforced.
        - path: hosts.names
          displayName: Hosts to hand over
          x-descriptors:
          - urn:alm:descriptor:com.tectonic.ui:advanced
          description: names selects at most 1000 of the tenant's Nodes, in addition to those of selector.
        - path: hosts.selector
          displayName: Labels of the hosts to hand over
          x-descriptors:
          - urn:alm:descriptor:com.tectonic.ui:selector:core:v1:Node
          - urn:alm:descriptor:com.tectonic.ui:advanced
          description: selector selects the tenant's Nodes by their labels. It must not be empty. Every DPU may act as the
            kubelet of each selected node that a DPU claims, so select only nodes that have one.
        - path: hosts.takeBack
          displayName: Hosts to take back
          x-descriptors:
          - urn:alm:descriptor:com.tectonic.ui:advanced
          description: takeBack names at most 1000 hosts that get their own network back, which drains and reboots each. It
            overrides names and selector.
        - path: hosts.maxUnavailable
          displayName: Hosts in progress at once
          x-descriptors:
          - urn:alm:descriptor:com.tectonic.ui:number
          - urn:alm:descriptor:com.tectonic.ui:advanced
          description: maxUnavailable is how many hosts may be in progress at once after the first, from 1 to 1000. Hosts
            that are unavailable for any other reason also count, but one take-back may exceed the limit. The default is 1.
        - path: hosts.verification
          displayName: Test each host with real traffic
          x-descriptors:
          - urn:alm:descriptor:com.tectonic.ui:advanced
          - urn:alm:descriptor:com.tectonic.ui:select:Enabled
          - urn:alm:descriptor:com.tectonic.ui:select:Disabled
          description: verification is whether each host is tested with real traffic before it is uncordoned. One of Enabled
            and Disabled; the default is Enabled.
        - path: hosts.verificationLabels
          displayName: Labels for the objects of that test
          x-descriptors:
          - urn:alm:descriptor:com.tectonic.ui:advanced
          description: verificationLabels are at most 32 labels for the test's objects, if a policy requires them.
        - path: hosts.allowStranded
          displayName: Workloads that may be left without a node
          x-descriptors:
          - urn:alm:descriptor:com.tectonic.ui:advanced
          description: allowStranded lists at most 1000 workloads that may be left Pending or without a network, each as namespace/kind/name.
            The item all accepts that for every workload.
        - path: hosts.timeoutSeconds
          displayName: Seconds for each host
          x-descriptors:
          - urn:alm:descriptor:com.tectonic.ui:number
          - urn:alm:descriptor:com.tectonic.ui:advanced
          description: timeoutSeconds is how long one host may take before it has failed, from 1 to 604800. Waiting for other
            nodes does not count. The default is 3600.
        - path: hosts.paused
          displayName: Start no further host
          x-descriptors:
          - urn:alm:descriptor:com.tectonic.ui:booleanSwitch
          - urn:alm:descriptor:com.tectonic.ui:advanced
          description: paused keeps further hosts from starting. Those under way are finished, because they may have no network.
            The default is false.
        - path: hosts.attempt
          displayName: Increase to resume after a failure
          x-descriptors:
          - urn:alm:descriptor:com.tectonic.ui:number
          - urn:alm:descriptor:com.tectonic.ui:advanced
          description: attempt makes the operator try the failed hosts again whenever it changes. From 1 to 1000000; the default
            is 1.
        statusDescriptors:
        - path: conditions
          displayName: Conditions
          x-descriptors:
          - urn:alm:descriptor:io.kubernetes.conditions
          description: conditions are recomputed on every reconcile. MachineConfigApplied, OvnKubeReady and TenantClusterApiServerUnreachable
            (False is good) come first; Available, Progressing and Degraded are the summary. Stalled and Reconciling repeat
            it for Flux and other users of kstatus.
        - path: dpus.total
          displayName: DPUs
          description: total is how many nodes the pool has.
        - path: dpus.mapped
          displayName: DPUs with a tenant node
          description: mapped is how many have a tenant node of their own.
        - path: dpus.configured
          displayName: Configured DPUs
          description: configured is how many report Ready for this configuration and this boot.
        - path: tenantVersion
          displayName: Tenant's release
          description: tenantVersion is the release of the tenant's OVN-Kubernetes.
        - path: topology
          displayName: Topology
          description: topology is how the tenant runs its OVN, one of interconnect, central and single-zone.
        - path: image
          displayName: Image on the DPUs
          description: image is the ovnkube image that the DPUs run.
    labels:
      operatorframework.io/arch.amd64: supported
      operatorframework.io/arch.arm64: supported
      operatorframework.io/os.linux: supported
    displayName: DPU Network Operator
    description: |
      An NVIDIA BlueField-2 or -3 DPU is a worker node of this cluster, and the host that it sits in is a worker node of another,
      the tenant. This operator lets the DPU do the host's networking: the tenant's OVN-Kubernetes runs for the host on its DPU.

      **Before the installation**, the DPUs are worker nodes of this cluster, and a MachineConfigPool of yours selects them.

      **For each tenant**, create a namespace that admits privileged pods, and grant the operator permissions in it. It can
      read Secrets in no other namespace:

          oc create namespace tenant-1
          oc label namespace tenant-1 pod-security.kubernetes.io/{enforce,audit,warn}=privileged
          oc create rolebinding dpu-network-operator-tenant -n tenant-1 \
              --clusterrole=dpu-network-operator-tenant --serviceaccount=dpu-network-operator:dpu-network-operator

      Then store the tenant's kubeconfig in a Secret there, under the key `config`, and create an OVNKubeConfig. Its
      conditions show the current state and what to do. The DPUs reboot one after the other to apply their configuration.

      **Before you uninstall it**, delete every OVNKubeConfig and wait until they are gone, so that the operator can clean up.
    installModes:
    - type: OwnNamespace
      supported: false
    - type: SingleNamespace
      supported: false
    - type: MultiNamespace
      supported: false
    - type: AllNamespaces
      supported: true
    keywords:
    - dpu
    - bluefield
    - smartnic
    - ovn-kubernetes
    - networking
    links:
    - name: OVN-Kubernetes
      url: https://ovn-kubernetes.io
    maintainers:
    - name: The DPU Network Operator's authors
      email: dpu-network-operator@example.com
    maturity: alpha
    minKubeVersion: 1.25.0
    provider:
      name: The DPU Network Operator's authors
relatedImages:
- name: ''
  image: registry.example.com/dpu-network-operator/bundle@sha256:0000000000000000000000000000000000000000000000000000000000000000
- name: operator
  image: registry.example.com/dpu-network-operator/dpu-operator@sha256:0000000000000000000000000000000000000000000000000000000000000000
- name: agent
  image: registry.example.com/dpu-network-operator/dpu-agent@sha256:0000000000000000000000000000000000000000000000000000000000000000
