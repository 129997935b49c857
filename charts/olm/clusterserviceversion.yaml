# The template of the ClusterServiceVersion. `make bundle` adds the version, images, icon, permissions, Deployment, the
# example, and the CRD's field descriptions. Before you publish it, put your own address and links here.
apiVersion: operators.coreos.com/v1alpha1
kind: ClusterServiceVersion
metadata:
  annotations:
    capabilities: Seamless Upgrades
    categories: Networking, OpenShift Optional
    createdAt: "2026-12-27T00:00:00Z" # the day of the release
    description: Joins the DPUs of this cluster to the OVN-Kubernetes of their hosts' clusters
    support: The DPU Network Operator's authors
    # The console offers to label the namespace, so that the cluster's Prometheus scrapes it.
    operatorframework.io/cluster-monitoring: "true"
    # The tested features. The operator uses no cloud provider, and has not been tested with FIPS.
    features.operators.openshift.io/disconnected: "true"
    features.operators.openshift.io/proxy-aware: "true"
    features.operators.openshift.io/fips-compliant: "false"
    features.operators.openshift.io/tls-profiles: "true"
    features.operators.openshift.io/token-auth-aws: "false"
    features.operators.openshift.io/token-auth-azure: "false"
    features.operators.openshift.io/token-auth-gcp: "false"
    features.operators.openshift.io/cnf: "false"
    features.operators.openshift.io/cni: "false"
    features.operators.openshift.io/csi: "false"
  labels:
    operatorframework.io/arch.amd64: supported
    operatorframework.io/arch.arm64: supported
    operatorframework.io/os.linux: supported
spec:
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
  keywords: [dpu, bluefield, smartnic, ovn-kubernetes, networking]
  maturity: alpha
  provider:
    name: The DPU Network Operator's authors
  maintainers:
  - name: The DPU Network Operator's authors
    email: dpu-network-operator@example.com
  links:
  - name: OVN-Kubernetes
    url: https://ovn-kubernetes.io
  # It watches all namespaces, but can work only in those where its ClusterRole for tenants is bound.
  installModes:
  - {type: OwnNamespace, supported: false}
  - {type: SingleNamespace, supported: false}
  - {type: MultiNamespace, supported: false}
  - {type: AllNamespaces, supported: true}
  customresourcedefinitions:
    owned:
    - name: ovnkubeconfigs.dpu.openshift.io
      kind: OVNKubeConfig
      version: v1
      displayName: Tenant of the DPUs
      description: Joins the DPUs of one MachineConfigPool to the OVN-Kubernetes of one tenant cluster
      resources:
      - {kind: ConfigMap, name: "", version: v1}
      - {kind: DaemonSet, name: "", version: v1}
      - {kind: MachineConfig, name: machineconfigs.machineconfiguration.openshift.io, version: v1}
      - {kind: Secret, name: "", version: v1}
      specDescriptors:
      - path: kubeConfigFile
        displayName: Tenant's kubeconfig
        x-descriptors: ["urn:alm:descriptor:io.kubernetes:Secret"]
      - path: poolName
        displayName: MachineConfigPool of the DPUs
        x-descriptors: ["urn:alm:descriptor:com.tectonic.ui:text"]
      - path: nodeKubeConfigFile
        displayName: Kubeconfig for the pods on the DPUs
        x-descriptors: ["urn:alm:descriptor:io.kubernetes:Secret"]
      - path: ovnKubeImage
        displayName: Image of ovnkube
        x-descriptors: ["urn:alm:descriptor:com.tectonic.ui:text", "urn:alm:descriptor:com.tectonic.ui:advanced"]
      - path: allowedImageRepositories
        displayName: Allowed image repositories
        x-descriptors: ["urn:alm:descriptor:com.tectonic.ui:advanced"]
      - path: tenantNamespace
        displayName: Namespace of OVN-Kubernetes in the tenant
        x-descriptors: ["urn:alm:descriptor:com.tectonic.ui:text", "urn:alm:descriptor:com.tectonic.ui:advanced"]
      - path: kubeletKubeConfig
        displayName: Kubeconfig of the DPUs' kubelet
        x-descriptors: ["urn:alm:descriptor:com.tectonic.ui:text", "urn:alm:descriptor:com.tectonic.ui:advanced"]
      - path: hostConfig.bridge
        displayName: Bridge
        x-descriptors: ["urn:alm:descriptor:com.tectonic.ui:text", "urn:alm:descriptor:com.tectonic.ui:advanced"]
      - path: hostConfig.hardwareOffload
        displayName: Hardware offload
        x-descriptors: &choice ["urn:alm:descriptor:com.tectonic.ui:advanced"]
      - path: hostConfig.maxDisruption
        displayName: Greatest disruption
        x-descriptors: *choice
      - path: hostConfig.mode
        displayName: Mode
        x-descriptors: *choice
      - path: maintenance.drainHosts
        displayName: Drain a host before its DPU goes down
        x-descriptors: *choice
      - path: maintenance.maxUnavailable
        displayName: Hosts without their DPU at once
        x-descriptors: ["urn:alm:descriptor:com.tectonic.ui:podCount", "urn:alm:descriptor:com.tectonic.ui:advanced"]
      - path: maintenance.recreatePods
        displayName: Recreate pods that lose their network with a reboot of their host's DPU
        x-descriptors: *choice
      - path: maintenance.taintHosts
        displayName: Keep new pods off a host whose DPU is down
        x-descriptors: *choice
      - path: maintenance.evictAfterSeconds
        displayName: Seconds until such a host's pods are deleted
        x-descriptors: ["urn:alm:descriptor:com.tectonic.ui:number", "urn:alm:descriptor:com.tectonic.ui:advanced"]
      - path: maintenance.maxEvictedHosts
        displayName: Hosts that may be emptied that way at once
        x-descriptors: ["urn:alm:descriptor:com.tectonic.ui:number", "urn:alm:descriptor:com.tectonic.ui:advanced"]
      - path: deletionProtection
        displayName: Reject a deletion while hosts are handed over
        x-descriptors: *choice
      - path: hosts.names
        displayName: Hosts to hand over
        x-descriptors: ["urn:alm:descriptor:com.tectonic.ui:advanced"]
      - path: hosts.selector
        displayName: Labels of the hosts to hand over
        x-descriptors: ["urn:alm:descriptor:com.tectonic.ui:selector:core:v1:Node", "urn:alm:descriptor:com.tectonic.ui:advanced"]
      - path: hosts.takeBack
        displayName: Hosts to take back
        x-descriptors: ["urn:alm:descriptor:com.tectonic.ui:advanced"]
      - path: hosts.maxUnavailable
        displayName: Hosts in progress at once
        x-descriptors: ["urn:alm:descriptor:com.tectonic.ui:number", "urn:alm:descriptor:com.tectonic.ui:advanced"]
      - path: hosts.verification
        displayName: Test each host with real traffic
        x-descriptors: *choice
      - path: hosts.verificationLabels
        displayName: Labels for the objects of that test
        x-descriptors: ["urn:alm:descriptor:com.tectonic.ui:advanced"]
      - path: hosts.allowStranded
        displayName: Workloads that may be left without a node
        x-descriptors: ["urn:alm:descriptor:com.tectonic.ui:advanced"]
      - path: hosts.timeoutSeconds
        displayName: Seconds for each host
        x-descriptors: ["urn:alm:descriptor:com.tectonic.ui:number", "urn:alm:descriptor:com.tectonic.ui:advanced"]
      - path: hosts.paused
        displayName: Start no further host
        x-descriptors: ["urn:alm:descriptor:com.tectonic.ui:booleanSwitch", "urn:alm:descriptor:com.tectonic.ui:advanced"]
      - path: hosts.attempt
        displayName: Increase to resume after a failure
        x-descriptors: ["urn:alm:descriptor:com.tectonic.ui:number", "urn:alm:descriptor:com.tectonic.ui:advanced"]
      statusDescriptors:
      - path: conditions
        displayName: Conditions
        x-descriptors: ["urn:alm:descriptor:io.kubernetes.conditions"]
      - path: dpus.total
        displayName: DPUs
      - path: dpus.mapped
        displayName: DPUs with a tenant node
      - path: dpus.configured
        displayName: Configured DPUs
      - path: tenantVersion
        displayName: Tenant's release
      - path: topology
        displayName: Topology
      - path: image
        displayName: Image on the DPUs
