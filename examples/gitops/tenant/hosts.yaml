# What spec.hosts of tenant-1/cluster needs in the tenant.
# Two objects are the tenant's own, and are left out. Add these fields to them, in Git if they are there:
#   kubectl patch sriovoperatorconfigs.sriovnetwork.openshift.io default -n openshift-sriov-network-operator --type=merge -p '{"spec":{"disablePlugins":["mellanox"],"featureGates":{"blockDevicePluginUntilConfigured":false}}}'
#   kubectl create configmap hardware-offload-config -n openshift-network-operator --from-literal=mgmt-port-resource-name=openshift.io/mgmtvf
# If that ConfigMap exists, add the key mgmt-port-resource-name only if it is missing.
# Apply the bindings last, so that the account never has its permissions without their limits:
#   kubectl apply --server-side -f FILE -l '!dpu.openshift.io/consent' && kubectl apply --server-side -f FILE
---
apiVersion: machineconfiguration.openshift.io/v1
kind: MachineConfigPool
metadata:
  name: dpu-host
  labels:
    app.kubernetes.io/part-of: dpu-network-operator
    pools.operator.machineconfiguration.openshift.io/worker: ""
    pools.operator.machineconfiguration.openshift.io/dpu-host: ""
  annotations:
    argocd.argoproj.io/sync-options: "Prune=false,Delete=false"
    kustomize.toolkit.fluxcd.io/prune: disabled
spec:
  machineConfigSelector:
    matchExpressions:
    - key: machineconfiguration.openshift.io/role
      operator: In
      values:
      - worker
      - dpu-host
  nodeSelector:
    matchLabels:
      node-role.kubernetes.io/dpu-host: ""
  maxUnavailable: 2
---
apiVersion: machineconfiguration.openshift.io/v1
kind: MachineConfig
metadata:
  name: "99-dpu-host-no-open-vswitch"
  labels:
    app.kubernetes.io/part-of: dpu-network-operator
    machineconfiguration.openshift.io/role: dpu-host
  annotations:
    argocd.argoproj.io/sync-options: "Prune=false,Delete=false"
    kustomize.toolkit.fluxcd.io/prune: disabled
spec:
  config:
    ignition:
      version: "3.2.0"
    storage:
      files:
      - path: /etc/NetworkManager/conf.d/90-dpu-network-operator.conf
        mode: 420
        overwrite: true
        contents:
          source: "data:;base64,IyBvdm5rdWJlIGNvbmZpZ3VyZXMgdGhlc2UuIE5ldHdvcmtNYW5hZ2VyIHdvdWxkIGFzayBhIERIQ1Agc2VydmVyIGZvciB0aGVpciBhZGRyZXNzZXMuCltkZXZpY2Utb3ZuLWs4c10KbWF0Y2gtZGV2aWNlPWludGVyZmFjZS1uYW1lOm92bi1rOHMtKgptYW5hZ2VkPTAK"
      - path: /etc/nftables/dpu-host-firewall.nft
        mode: 420
        overwrite: true
        contents:
          source: "data:;base64,IyBUaGUgbWFjaGluZSBjb25maWcgc2VydmVyIGhhbmRzIG91dCB0aGUgcHVsbCBzZWNyZXQgYW5kIGJvb3RzdHJhcCBjcmVkZW50aWFscy4gT3BlblNoaWZ0J3Mgb3Zua3ViZSBibG9ja3MgaXRzIHBvcnRzCiMgb24gb3RoZXIgbm9kZXMsIGJ1dCBub3QgaW4gZHB1LWhvc3QgbW9kZSAoZ28tY29udHJvbGxlci9wa2cvbm9kZS9PQ1BfSEFDS1MuZ28gaW4gb3BlbnNoaWZ0L292bi1rdWJlcm5ldGVzKS4KYWRkIHRhYmxlIGluZXQgZHB1X2hvc3QKZmx1c2ggdGFibGUgaW5ldCBkcHVfaG9zdAoKdGFibGUgaW5ldCBkcHVfaG9zdCB7CiAgY2hhaW4gbWFjaGluZV9jb25maWdfc2VydmVyIHsKICAgICMgT25seSBhIGNvbm5lY3Rpb24ncyBmaXJzdCBwYWNrZXQsIHNvIHRoYXQgYSBjbGllbnQgd2hvc2Ugc291cmNlIHBvcnQgaXMgb25lIG9mIHRoZXNlIHN0aWxsIGdldHMgaXRzIHJlcGxpZXMuCiAgICB0Y3AgZHBvcnQgeyAyMjYyMywgMjI2MjQgfSB0Y3AgZmxhZ3MgJiAoZmluIHwgc3luIHwgcnN0IHwgYWNrKSA9PSBzeW4gcmVqZWN0CiAgfQogIGNoYWluIG91dHB1dCB7CiAgICB0eXBlIGZpbHRlciBob29rIG91dHB1dCBwcmlvcml0eSBmaWx0ZXI7IHBvbGljeSBhY2NlcHQ7CiAgICBqdW1wIG1hY2hpbmVfY29uZmlnX3NlcnZlcgogIH0KICBjaGFpbiBmb3J3YXJkIHsKICAgIHR5cGUgZmlsdGVyIGhvb2sgZm9yd2FyZCBwcmlvcml0eSBmaWx0ZXI7IHBvbGljeSBhY2NlcHQ7CiAgICBqdW1wIG1hY2hpbmVfY29uZmlnX3NlcnZlcgogIH0KfQo="
      - path: /usr/local/bin/dpu-host-rebind
        mode: 493
        overwrite: true
        contents:
          source: "data:;base64,IyEvYmluL2Jhc2gKIyBLZWVwcyBiaW5kaW5nIHRoZSBob3N0J3MgQmx1ZUZpZWxkIHBvcnRzIHRoYXQgaGF2ZSBubyBkcml2ZXIuCiMKIyBBIHBvcnQgd29ya3Mgb25seSBvbmNlIGl0cyBEUFUgaGFzIHNldCB1cCB0aGUgZXN3aXRjaC4gQXQgYm9vdCwgbWx4NV9jb3JlIHdhaXRzIDEyMCBzZWNvbmRzIGZvciB0aGF0LCBhbmQgdGhlIGtlcm5lbAojIG5ldmVyIHByb2JlcyBhZ2FpbiAoTGludXggNi4xMiwgbWx4NS9jb3JlOiBtbHg1X2Z1bmN0aW9uX2VuYWJsZSBpbiBtYWluLmMsIGFuZCBsaWIvdG91dC5jKS4Kc2V0IC11CnNob3B0IC1zIG51bGxnbG9iCgpyZWFkb25seSBEUklWRVI9L3N5cy9idXMvcGNpL2RyaXZlcnMvbWx4NV9jb3JlCnJlYWRvbmx5IElOVEVSVkFMPTEwCgojIFRoZSBwaHlzaWNhbCBmdW5jdGlvbnMgb2YgQmx1ZUZpZWxkLTIgYW5kIC0zLiBWaXJ0dWFsIGZ1bmN0aW9ucyBoYXZlIGFub3RoZXIgSUQsIGFuZCBiZWxvbmcgdG8gdGhlIFNSLUlPViBkYWVtb24uCmlzX2JsdWVmaWVsZF9wb3J0KCkgewogIGxvY2FsIHZlbmRvciBkZXZpY2UKICByZWFkIC1yIHZlbmRvciA8IiQxL3ZlbmRvciIgfHwgcmV0dXJuCiAgcmVhZCAtciBkZXZpY2UgPCIkMS9kZXZpY2UiIHx8IHJldHVybgogIFtbICIke3ZlbmRvcn06JHtkZXZpY2V9IiA9PSAweDE1YjM6MHhhMmQ2IHx8ICIke3ZlbmRvcn06JHtkZXZpY2V9IiA9PSAweDE1YjM6MHhhMmRjIF1dCn0KCiMgQSBmdW5jdGlvbiB3aXRoIGFuIG92ZXJyaWRlIGlzIHRoZSBhZG1pbmlzdHJhdG9yJ3MsIHdobyBtYXkgaGF2ZSByZXNlcnZlZCBpdCBmb3IgdmZpby1wY2ksIGZvciBleGFtcGxlLgpoYXNfb3ZlcnJpZGUoKSB7CiAgbG9jYWwgb3ZlcnJpZGUKICByZWFkIC1yIG92ZXJyaWRlIDwiJDEvZHJpdmVyX292ZXJyaWRlIgogIFtbIC1uICIke292ZXJyaWRlOi19IiAmJiAiJHtvdmVycmlkZX0iICE9ICIobnVsbCkiIF1dCn0KCmJpbmRfcG9ydHMoKSB7CiAgbG9jYWwgcGF0aCBhZGRyZXNzCiAgZm9yIHBhdGggaW4gL3N5cy9idXMvcGNpL2RldmljZXMvKjsgZG8KICAgIFtbIC1lICIke3BhdGh9L2RyaXZlciIgXV0gJiYgY29udGludWUKICAgIGlzX2JsdWVmaWVsZF9wb3J0ICIke3BhdGh9IiB8fCBjb250aW51ZQogICAgaGFzX292ZXJyaWRlICIke3BhdGh9IiAmJiBjb250aW51ZQoKICAgIGFkZHJlc3M9JHtwYXRoIyMqL30KICAgICMgVGhlIHdyaXRlIGJsb2NrcyB3aGlsZSB0aGUgZHJpdmVyIHdhaXRzIGZvciB0aGUgRFBVLgogICAgaWYgZWNobyAiJHthZGRyZXNzfSIgPiIke0RSSVZFUn0vYmluZCI7IHRoZW4KICAgICAgZWNobyAiQm91bmQgJHthZGRyZXNzfSB0byBtbHg1X2NvcmUuIgogICAgZWxzZQogICAgICBlY2hvICJtbHg1X2NvcmUgY291bGQgbm90IGJpbmQgJHthZGRyZXNzfS4gQ2hlY2sgdGhhdCBpdHMgRFBVIGFuZCB0aGUgYWdlbnQgdGhlcmUgYXJlIHJ1bm5pbmcuIFJldHJ5aW5nLiIKICAgIGZpCiAgZG9uZQp9CgojIE5vdGhpbmcgc2lnbmFscyB0aGF0IHRoZSBEUFUgaXMgcmVhZHkgdG8gYSBob3N0IHdpdGhvdXQgYSBkcml2ZXIsIHNvIHBvbGwuCndoaWxlIHRydWU7IGRvCiAgIyB1ZGV2IGxvYWRzIHRoZSBtb2R1bGUsIHVubGVzcyB0aGUgYWRtaW5pc3RyYXRvciBoYXMgYmxvY2tlZCBpdC4KICBpZiBbWyAtZCAiJHtEUklWRVJ9IiBdXTsgdGhlbgogICAgYmluZF9wb3J0cwogIGZpCiAgc2xlZXAgIiR7SU5URVJWQUx9Igpkb25lCg=="
    systemd:
      units:
      - name: mtu-migration.service
        dropins:
        - name: "90-dpu-network-operator.conf"
          contents: |
            # Open vSwitch runs on this host's DPU. The condition is never true.
            [Unit]
            ConditionPathExists=!/
      - name: nmstate-configuration.service
        dropins:
        - name: "90-dpu-network-operator.conf"
          contents: |
            # Open vSwitch runs on this host's DPU. The condition is never true.
            [Unit]
            ConditionPathExists=!/
      - name: openvswitch-ipsec.service
        dropins:
        - name: "90-dpu-network-operator.conf"
          contents: |
            # Open vSwitch runs on this host's DPU. The condition is never true.
            [Unit]
            ConditionPathExists=!/
      - name: openvswitch.service
        enabled: false
        mask: false
        dropins:
        - name: "90-dpu-network-operator.conf"
          contents: |
            # Open vSwitch runs on this host's DPU. The condition is never true.
            [Unit]
            ConditionPathExists=!/
      - name: ovs-configuration.service
        enabled: false
        dropins:
        - name: "90-dpu-network-operator.conf"
          contents: |
            # Open vSwitch runs on this host's DPU. The condition is never true.
            [Unit]
            ConditionPathExists=!/
      - name: ovs-vswitchd.service
        dropins:
        - name: "90-dpu-network-operator.conf"
          contents: |
            # Open vSwitch runs on this host's DPU. The condition is never true.
            [Unit]
            ConditionPathExists=!/
      - name: ovsdb-server.service
        enabled: false
        dropins:
        - name: "90-dpu-network-operator.conf"
          contents: |
            # Open vSwitch runs on this host's DPU. The condition is never true.
            [Unit]
            ConditionPathExists=!/
      - name: wait-for-br-ex-up.service
        enabled: false
        dropins:
        - name: "90-dpu-network-operator.conf"
          contents: |
            # Open vSwitch runs on this host's DPU. The condition is never true.
            [Unit]
            ConditionPathExists=!/
      - name: wait-for-ipsec-connect.service
        dropins:
        - name: "90-dpu-network-operator.conf"
          contents: |
            # Open vSwitch runs on this host's DPU. The condition is never true.
            [Unit]
            ConditionPathExists=!/
      - name: dpu-host-firewall.service
        enabled: true
        contents: |
          [Unit]
          Description=Reject connections to the machine config server
          # If an administrator uses nftables.service, its start, restart and reload can flush all tables.
          After=nftables.service
          PartOf=nftables.service
          ReloadPropagatedFrom=nftables.service
          Before=kubelet.service

          [Service]
          Type=oneshot
          RemainAfterExit=yes
          ExecStart=/usr/sbin/nft -f /etc/nftables/dpu-host-firewall.nft
          ExecReload=/usr/sbin/nft -f /etc/nftables/dpu-host-firewall.nft

          [Install]
          WantedBy=multi-user.target
      - name: dpu-host-rebind.service
        enabled: true
        contents: |
          # This unit must not wait for the network, which may depend on it. It holds up no other unit either, so that a host
          # with its address on another card boots while its DPU is down.
          [Unit]
          Description=Bind BlueField ports whose DPU was not ready at boot

          [Service]
          ExecStart=/usr/local/bin/dpu-host-rebind
          Restart=always
          RestartSec=10

          [Install]
          WantedBy=multi-user.target
---
apiVersion: k8s.cni.cncf.io/v1
kind: NetworkAttachmentDefinition
metadata:
  name: dpu
  namespace: default
  labels:
    app.kubernetes.io/part-of: dpu-network-operator
  annotations:
    k8s.v1.cni.cncf.io/resourceName: openshift.io/podvf
    argocd.argoproj.io/sync-options: "Prune=false,Delete=false"
    kustomize.toolkit.fluxcd.io/prune: disabled
spec:
  config: "{\"cniVersion\": \"0.3.1\", \"name\": \"ovn-kubernetes\", \"type\": \"ovn-k8s-cni-overlay\", \"ipam\": {}, \"dns\": {}}"
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: dpu-operator-hosts-nodes
  labels:
    app.kubernetes.io/managed-by: dpu-network-operator
  annotations:
    argocd.argoproj.io/sync-options: "Prune=false,Delete=false"
    kustomize.toolkit.fluxcd.io/prune: disabled
spec:
  failurePolicy: Fail
  matchConstraints:
    matchPolicy: Equivalent
    namespaceSelector: {}
    objectSelector: {}
    resourceRules:
    - apiGroups:
      - ""
      apiVersions:
      - "*"
      operations:
      - UPDATE
      resources:
      - nodes
      scope: "*"
  matchConditions:
  - name: is-the-operator
    expression: "request.userInfo.username == 'system:serviceaccount:dpu-network-operator:dpu-operator'"
  validations:
  - expression: "!oldObject.metadata.?labels.orValue({}).exists(k, k in [\"node-role.kubernetes.io/control-plane\", \"node-role.kubernetes.io/master\"])"
    message: The DPU operator may not change control plane nodes.
  - expression: "object.metadata.?labels.orValue({}).all(k, k in [\"dpu.openshift.io/host\", \"node-role.kubernetes.io/dpu-host\", \"network.operator.openshift.io/dpu-host\", \"k8s.ovn.org/dpu-host\", \"remediation.medik8s.io/exclude-from-remediation\"] || oldObject.metadata.?labels[?k] == object.metadata.?labels[?k]) && oldObject.metadata.?labels.orValue({}).all(k, k in [\"dpu.openshift.io/host\", \"node-role.kubernetes.io/dpu-host\", \"network.operator.openshift.io/dpu-host\", \"k8s.ovn.org/dpu-host\", \"remediation.medik8s.io/exclude-from-remediation\"] || false || k in object.metadata.?labels.orValue({}))"
    message: The DPU operator may change only the labels of hosts.
  - expression: "object.metadata.?annotations.orValue({}).all(k, k.startsWith('dpu.openshift.io/') || k in [\"machineconfiguration.openshift.io/desiredConfig\", \"k8s.ovn.org/primary-dpu-host-addr\", \"cluster-autoscaler.kubernetes.io/scale-down-disabled\"] || oldObject.metadata.?annotations[?k] == object.metadata.?annotations[?k]) && oldObject.metadata.?annotations.orValue({}).all(k, k.startsWith('dpu.openshift.io/') || k in [\"machineconfiguration.openshift.io/desiredConfig\", \"k8s.ovn.org/primary-dpu-host-addr\", \"cluster-autoscaler.kubernetes.io/scale-down-disabled\"] || k in [\"machineconfiguration.openshift.io/desiredImage\", \"k8s.ovn.org/node-mgmt-port\", \"k8s.ovn.org/node-chassis-id\", \"k8s.ovn.org/l3-gateway-config\"] || k in object.metadata.?annotations.orValue({}))"
    message: The DPU operator may change only the annotations of hosts.
  - expression: "object.metadata.?annotations[?'machineconfiguration.openshift.io/desiredConfig'].orValue('') == oldObject.metadata.?annotations[?'machineconfiguration.openshift.io/desiredConfig'].orValue('') || object.metadata.?annotations[?'machineconfiguration.openshift.io/desiredConfig'].orValue('').matches('^rendered-(worker|dpu-host)-[0-9a-f]+$')"
    message: The DPU operator may assign only a configuration of the pools worker and dpu-host.
  - expression: "object.spec.?taints.orValue([]).filter(t, !((t.key == 'dpu.openshift.io/host' && t.effect == 'NoSchedule') || t.key == 'dpu.openshift.io/unserved')) == oldObject.spec.?taints.orValue([]).filter(t, !((t.key == 'dpu.openshift.io/host' && t.effect == 'NoSchedule') || t.key == 'dpu.openshift.io/unserved'))"
    message: The DPU operator may change only the taints of hosts.
  - expression: "object.metadata.?ownerReferences == oldObject.metadata.?ownerReferences && object.metadata.?finalizers == oldObject.metadata.?finalizers && object.spec.?providerID == oldObject.spec.?providerID && object.spec.?podCIDRs == oldObject.spec.?podCIDRs"
    message: "The DPU operator may not change a node's owners, provider or networks."
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: dpu-operator-hosts-nodes
  labels:
    app.kubernetes.io/managed-by: dpu-network-operator
  annotations:
    argocd.argoproj.io/sync-options: "Prune=false,Delete=false"
    kustomize.toolkit.fluxcd.io/prune: disabled
spec:
  policyName: dpu-operator-hosts-nodes
  validationActions:
  - Deny
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: dpu-operator-hosts-cards
  labels:
    app.kubernetes.io/managed-by: dpu-network-operator
  annotations:
    argocd.argoproj.io/sync-options: "Prune=false,Delete=false"
    kustomize.toolkit.fluxcd.io/prune: disabled
spec:
  failurePolicy: Fail
  matchConstraints:
    matchPolicy: Equivalent
    namespaceSelector: {}
    objectSelector: {}
    resourceRules:
    - apiGroups:
      - sriovnetwork.openshift.io
      apiVersions:
      - "*"
      operations:
      - CREATE
      - UPDATE
      resources:
      - sriovnetworknodepolicies
      scope: "*"
  matchConditions:
  - name: is-the-operator
    expression: "request.userInfo.username == 'system:serviceaccount:dpu-network-operator:dpu-operator'"
  validations:
  - expression: "object.metadata.name.matches('^dpu-(management|pods)-') && object.spec.nodeSelector.exists(k, k == 'dpu.openshift.io/host')"
    message: The DPU operator may write only the policies of hosts.
  - expression: "object.spec.all(k, k in [\"nodeSelector\", \"nicSelector\", \"numVfs\", \"resourceName\", \"deviceType\", \"priority\", \"isRdma\"]) && object.spec.deviceType == 'netdevice'"
    message: The DPU operator may only divide the virtual functions of hosts.
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: dpu-operator-hosts-cards
  labels:
    app.kubernetes.io/managed-by: dpu-network-operator
  annotations:
    argocd.argoproj.io/sync-options: "Prune=false,Delete=false"
    kustomize.toolkit.fluxcd.io/prune: disabled
spec:
  policyName: dpu-operator-hosts-cards
  validationActions:
  - Deny
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: dpu-operator-hosts-admission
  labels:
    app.kubernetes.io/managed-by: dpu-network-operator
  annotations:
    argocd.argoproj.io/sync-options: "Prune=false,Delete=false"
    kustomize.toolkit.fluxcd.io/prune: disabled
spec:
  failurePolicy: Fail
  matchConstraints:
    matchPolicy: Equivalent
    namespaceSelector: {}
    objectSelector: {}
    resourceRules:
    - apiGroups:
      - rbac.authorization.k8s.io
      apiVersions:
      - "*"
      operations:
      - UPDATE
      resources:
      - clusterroles
      scope: "*"
  matchConditions:
  - name: is-the-operator
    expression: "request.userInfo.username == 'system:serviceaccount:dpu-network-operator:dpu-operator'"
  validations:
  - expression: "!has(object.aggregationRule) && object.metadata.?labels == oldObject.metadata.?labels && object.metadata.?annotations == oldObject.metadata.?annotations && object.rules.all(r, r.verbs == ['impersonate'] && r.apiGroups == [''] && has(r.resourceNames) && size(r.resourceNames) > 0 && ((r.resources == ['users'] && r.resourceNames.all(n, n.startsWith('system:node:'))) || (r.resources == ['groups'] && r.resourceNames == [\"system:nodes\", \"system:authenticated\"])))"
    message: The DPU operator may only let the DPUs act as kubelets.
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: dpu-operator-hosts-admission
  labels:
    app.kubernetes.io/managed-by: dpu-network-operator
  annotations:
    argocd.argoproj.io/sync-options: "Prune=false,Delete=false"
    kustomize.toolkit.fluxcd.io/prune: disabled
spec:
  policyName: dpu-operator-hosts-admission
  validationActions:
  - Deny
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: dpu-operator-hosts-control-plane
  labels:
    app.kubernetes.io/managed-by: dpu-network-operator
  annotations:
    argocd.argoproj.io/sync-options: "Prune=false,Delete=false"
    kustomize.toolkit.fluxcd.io/prune: disabled
spec:
  failurePolicy: Fail
  matchConstraints:
    matchPolicy: Equivalent
    namespaceSelector: {}
    objectSelector: {}
    resourceRules:
    - apiGroups:
      - rbac.authorization.k8s.io
      apiVersions:
      - "*"
      operations:
      - UPDATE
      resources:
      - clusterroles
      scope: "*"
  matchConditions:
  - name: is-the-operator
    expression: "request.userInfo.username == 'system:serviceaccount:dpu-network-operator:dpu-operator'"
  validations:
  - expression: "!object.rules.exists(r, ('system:node:' + params.metadata.name) in r.?resourceNames.orValue([]))"
    message: The DPU operator may not admit a control plane node.
  paramKind:
    apiVersion: v1
    kind: Node
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: dpu-operator-hosts-control-plane
  labels:
    app.kubernetes.io/managed-by: dpu-network-operator
  annotations:
    argocd.argoproj.io/sync-options: "Prune=false,Delete=false"
    kustomize.toolkit.fluxcd.io/prune: disabled
spec:
  policyName: dpu-operator-hosts-control-plane
  validationActions:
  - Deny
  paramRef:
    selector:
      matchExpressions:
      - key: node-role.kubernetes.io/control-plane
        operator: Exists
    parameterNotFoundAction: Allow
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: dpu-operator-hosts-master
  labels:
    app.kubernetes.io/managed-by: dpu-network-operator
  annotations:
    argocd.argoproj.io/sync-options: "Prune=false,Delete=false"
    kustomize.toolkit.fluxcd.io/prune: disabled
spec:
  policyName: dpu-operator-hosts-control-plane
  validationActions:
  - Deny
  paramRef:
    selector:
      matchExpressions:
      - key: node-role.kubernetes.io/master
        operator: Exists
    parameterNotFoundAction: Allow
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: dpu-operator-hosts-namespaces
  labels:
    app.kubernetes.io/managed-by: dpu-network-operator
  annotations:
    argocd.argoproj.io/sync-options: "Prune=false,Delete=false"
    kustomize.toolkit.fluxcd.io/prune: disabled
spec:
  failurePolicy: Fail
  matchConstraints:
    matchPolicy: Equivalent
    namespaceSelector: {}
    objectSelector: {}
    resourceRules:
    - apiGroups:
      - ""
      apiVersions:
      - "*"
      operations:
      - CREATE
      - DELETE
      resources:
      - namespaces
      scope: "*"
  matchConditions:
  - name: is-the-operator
    expression: "request.userInfo.username == 'system:serviceaccount:dpu-network-operator:dpu-operator'"
  validations:
  - expression: "(object == null ? oldObject : object).metadata.name.startsWith('dpu-verify-')"
    message: "The DPU operator may create and delete only the namespaces dpu-verify-*."
  - expression: "object == null || ({\"app\": \"dpu-verify\", \"app.kubernetes.io/name\": \"dpu-verify\", \"app.kubernetes.io/managed-by\": \"dpu-network-operator\", \"pod-security.kubernetes.io/enforce\": \"restricted\", \"dpu.openshift.io/verify\": \"\"}.all(k, object.metadata.?labels[?k] == optional.of({\"app\": \"dpu-verify\", \"app.kubernetes.io/name\": \"dpu-verify\", \"app.kubernetes.io/managed-by\": \"dpu-network-operator\", \"pod-security.kubernetes.io/enforce\": \"restricted\", \"dpu.openshift.io/verify\": \"\"}[k])) && object.metadata.?labels.orValue({}).all(k, k in [\"app\", \"app.kubernetes.io/name\", \"app.kubernetes.io/managed-by\", \"pod-security.kubernetes.io/enforce\", \"dpu.openshift.io/verify\", \"kubernetes.io/metadata.name\"]) && object.metadata.?annotations.orValue({}).all(k, k in [\"openshift.io/node-selector\", \"scheduler.alpha.kubernetes.io/node-selector\"]))"
    message: The DPU operator may create only restricted namespaces, with the labels of a verification.
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: dpu-operator-hosts-namespaces
  labels:
    app.kubernetes.io/managed-by: dpu-network-operator
  annotations:
    argocd.argoproj.io/sync-options: "Prune=false,Delete=false"
    kustomize.toolkit.fluxcd.io/prune: disabled
spec:
  policyName: dpu-operator-hosts-namespaces
  validationActions:
  - Deny
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: dpu-operator-hosts-verification
  labels:
    app.kubernetes.io/managed-by: dpu-network-operator
  annotations:
    argocd.argoproj.io/sync-options: "Prune=false,Delete=false"
    kustomize.toolkit.fluxcd.io/prune: disabled
spec:
  failurePolicy: Fail
  matchConstraints:
    matchPolicy: Equivalent
    namespaceSelector: {}
    objectSelector: {}
    resourceRules:
    - apiGroups:
      - ""
      apiVersions:
      - "*"
      operations:
      - CREATE
      resources:
      - pods
      scope: "*"
    - apiGroups:
      - ""
      apiVersions:
      - "*"
      operations:
      - CREATE
      resources:
      - services
      scope: "*"
    - apiGroups:
      - ""
      apiVersions:
      - "*"
      operations:
      - CREATE
      resources:
      - serviceaccounts
      scope: "*"
    - apiGroups:
      - networking.k8s.io
      apiVersions:
      - "*"
      operations:
      - CREATE
      resources:
      - networkpolicies
      scope: "*"
  matchConditions:
  - name: is-the-operator
    expression: "request.userInfo.username == 'system:serviceaccount:dpu-network-operator:dpu-operator'"
  validations:
  - expression: "request.namespace.startsWith('dpu-verify-')"
    message: "The DPU operator may create objects only in the namespaces dpu-verify-*."
  - expression: "namespaceObject.metadata.?labels[?'pod-security.kubernetes.io/enforce'].orValue('') == 'restricted'"
    message: The DPU operator may create objects only in restricted namespaces.
  - expression: "request.kind.kind != 'Service' || (dyn(object).spec.type in ['ClusterIP', 'NodePort'] && !has(dyn(object).spec.externalIPs))"
    message: The DPU operator may not claim external addresses.
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: dpu-operator-hosts-verification
  labels:
    app.kubernetes.io/managed-by: dpu-network-operator
  annotations:
    argocd.argoproj.io/sync-options: "Prune=false,Delete=false"
    kustomize.toolkit.fluxcd.io/prune: disabled
spec:
  policyName: dpu-operator-hosts-verification
  validationActions:
  - Deny
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: dpu-operator-hosts
  labels:
    app.kubernetes.io/managed-by: dpu-network-operator
  annotations:
    argocd.argoproj.io/sync-options: "Prune=false,Delete=false"
    kustomize.toolkit.fluxcd.io/prune: disabled
rules:
- apiGroups:
  - security.openshift.io
  resources:
  - securitycontextconstraints
  resourceNames:
  - nonroot-v2
  verbs:
  - use
- apiGroups:
  - machineconfiguration.openshift.io
  resources:
  - kubeletconfigs
  - machineconfigpools
  - machineosbuilds
  - machineosconfigs
  verbs:
  - list
  - watch
- apiGroups:
  - admissionregistration.k8s.io
  resources:
  - mutatingwebhookconfigurations
  verbs:
  - list
  - watch
- apiGroups:
  - config.openshift.io
  resources:
  - infrastructures
  resourceNames:
  - cluster
  verbs:
  - list
  - watch
- apiGroups:
  - operator.openshift.io
  resources:
  - networks
  resourceNames:
  - cluster
  verbs:
  - list
  - watch
- apiGroups:
  - machineconfiguration.openshift.io
  resources:
  - machineconfigs
  resourceNames:
  - "99-dpu-host-no-open-vswitch"
  verbs:
  - list
  - watch
- apiGroups:
  - admissionregistration.k8s.io
  resources:
  - mutatingadmissionpolicies
  - mutatingadmissionpolicybindings
  resourceNames:
  - dpu-virtual-functions
  verbs:
  - list
  - watch
- apiGroups:
  - admissionregistration.k8s.io
  resources:
  - mutatingadmissionpolicies
  - mutatingadmissionpolicybindings
  resourceNames:
  - dpu-virtual-functions-daemonsets
  verbs:
  - list
  - watch
- apiGroups:
  - rbac.authorization.k8s.io
  resources:
  - clusterroles
  resourceNames:
  - dpu-ovnkube
  verbs:
  - list
  - watch
- apiGroups:
  - ""
  resources:
  - namespaces
  - persistentvolumeclaims
  - persistentvolumes
  - pods
  - replicationcontrollers
  verbs:
  - list
  - watch
- apiGroups:
  - apps
  resources:
  - daemonsets
  - deployments
  - replicasets
  - statefulsets
  verbs:
  - list
  - watch
- apiGroups:
  - batch
  resources:
  - cronjobs
  - jobs
  verbs:
  - list
  - watch
- apiGroups:
  - k8s.cni.cncf.io
  resources:
  - network-attachment-definitions
  verbs:
  - list
  - watch
- apiGroups:
  - policy
  resources:
  - poddisruptionbudgets
  verbs:
  - list
  - watch
- apiGroups:
  - nmstate.io
  resources:
  - nodenetworkconfigurationpolicies
  verbs:
  - list
  - watch
- apiGroups:
  - machine.openshift.io
  resources:
  - machinehealthchecks
  - machines
  verbs:
  - list
  - watch
- apiGroups:
  - machineconfiguration.openshift.io
  resources:
  - machineconfigs
  verbs:
  - list
- apiGroups:
  - nmstate.io
  resources:
  - nodenetworkstates
  verbs:
  - list
- apiGroups:
  - ""
  resources:
  - nodes
  verbs:
  - patch
- apiGroups:
  - ""
  resources:
  - pods
  - pods/eviction
  - serviceaccounts
  verbs:
  - create
- apiGroups:
  - rbac.authorization.k8s.io
  resources:
  - clusterroles
  resourceNames:
  - dpu-ovnkube
  verbs:
  - patch
  - escalate
- apiGroups:
  - ""
  resources:
  - namespaces
  verbs:
  - get
  - create
  - delete
- apiGroups:
  - ""
  resources:
  - services
  verbs:
  - list
  - create
- apiGroups:
  - networking.k8s.io
  resources:
  - networkpolicies
  verbs:
  - list
  - create
- apiGroups:
  - ""
  resources:
  - events
  - limitranges
  verbs:
  - list
- apiGroups:
  - policy.networking.k8s.io
  resources:
  - adminnetworkpolicies
  - baselineadminnetworkpolicies
  verbs:
  - list
- apiGroups:
  - k8s.ovn.org
  resources:
  - egressfirewalls
  verbs:
  - list
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: dpu-operator-hosts
  labels:
    app.kubernetes.io/managed-by: dpu-network-operator
    dpu.openshift.io/consent: ""
  annotations:
    argocd.argoproj.io/sync-wave: "1"
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: dpu-operator-hosts
subjects:
- kind: ServiceAccount
  name: dpu-operator
  namespace: dpu-network-operator
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: dpu-operator-hosts
  namespace: openshift-sriov-network-operator
  labels:
    app.kubernetes.io/managed-by: dpu-network-operator
  annotations:
    argocd.argoproj.io/sync-options: "Prune=false,Delete=false"
    kustomize.toolkit.fluxcd.io/prune: disabled
rules:
- apiGroups:
  - sriovnetwork.openshift.io
  resources:
  - sriovnetworknodepolicies
  - sriovnetworknodestates
  verbs:
  - list
  - watch
- apiGroups:
  - sriovnetwork.openshift.io
  resources:
  - sriovoperatorconfigs
  resourceNames:
  - default
  verbs:
  - list
  - watch
- apiGroups:
  - sriovnetwork.openshift.io
  resources:
  - sriovnetworknodepolicies
  verbs:
  - create
  - patch
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: dpu-operator-hosts
  namespace: openshift-sriov-network-operator
  labels:
    app.kubernetes.io/managed-by: dpu-network-operator
    dpu.openshift.io/consent: ""
  annotations:
    argocd.argoproj.io/sync-wave: "1"
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: dpu-operator-hosts
subjects:
- kind: ServiceAccount
  name: dpu-operator
  namespace: dpu-network-operator
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: dpu-operator-hosts
  namespace: openshift-network-operator
  labels:
    app.kubernetes.io/managed-by: dpu-network-operator
  annotations:
    argocd.argoproj.io/sync-options: "Prune=false,Delete=false"
    kustomize.toolkit.fluxcd.io/prune: disabled
rules:
- apiGroups:
  - ""
  resources:
  - configmaps
  resourceNames:
  - hardware-offload-config
  verbs:
  - list
  - watch
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: dpu-operator-hosts
  namespace: openshift-network-operator
  labels:
    app.kubernetes.io/managed-by: dpu-network-operator
    dpu.openshift.io/consent: ""
  annotations:
    argocd.argoproj.io/sync-wave: "1"
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: dpu-operator-hosts
subjects:
- kind: ServiceAccount
  name: dpu-operator
  namespace: dpu-network-operator
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: dpu-operator-hosts
  namespace: default
  labels:
    app.kubernetes.io/managed-by: dpu-network-operator
  annotations:
    argocd.argoproj.io/sync-options: "Prune=false,Delete=false"
    kustomize.toolkit.fluxcd.io/prune: disabled
rules:
- apiGroups:
  - ""
  resources:
  - configmaps
  resourceNames:
  - dpu-hosts
  verbs:
  - list
  - watch
- apiGroups:
  - ""
  resources:
  - configmaps
  resourceNames:
  - dpu-hosts
  verbs:
  - create
  - patch
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: dpu-operator-hosts
  namespace: default
  labels:
    app.kubernetes.io/managed-by: dpu-network-operator
    dpu.openshift.io/consent: ""
  annotations:
    argocd.argoproj.io/sync-wave: "1"
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: dpu-operator-hosts
subjects:
- kind: ServiceAccount
  name: dpu-operator
  namespace: dpu-network-operator
