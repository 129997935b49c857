# Narrows the operator's account where RBAC can't: RBAC can't limit the names of new objects, nor the fields of a patch.
# It needs Kubernetes 1.30 (OpenShift 4.17). SECURITY.md describes what the account can still do.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: dpu-network-operator
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
    - apiGroups: [""]
      apiVersions: ["*"]
      operations: [CREATE, UPDATE, DELETE]
      resources: [configmaps, nodes, pods, secrets, serviceaccounts]
    - apiGroups: [apps, dpu.openshift.io, machineconfiguration.openshift.io, rbac.authorization.k8s.io]
      apiVersions: ["*"]
      operations: [CREATE, UPDATE, DELETE]
      resources: ["*"]
  matchConditions:
  - name: operator
    expression: request.userInfo.username == 'system:serviceaccount:dpu-network-operator:dpu-network-operator'
  variables:
  - name: resource
    expression: request.resource.resource
  # dyn(), because one policy covers several kinds.
  - name: new
    expression: "dyn(request.operation == 'DELETE' ? oldObject : object)"
  - name: old
    expression: dyn(oldObject)
  - name: names
    expression: >-
      {
        'configmaps': ['ovn-ca', 'ovnkube-config', 'ovnkube-config-dpu', 'ovnkube-node-env', 'ovnkube-node-scripts',
                       'tenant-cluster-ca.crt'],
        'secrets': ['ovn-cert', 'ovnkube-node-bootstrap'],
        'serviceaccounts': ['ovn-kubernetes-node'],
        'rolebindings': ['ovn-kubernetes-node-privileged'],
        'daemonsets': ['dpu-agent', 'ovnkube-node'],
        'replicasets': ['dpu-drain-gate', 'dpu-drain-signal']
      }
  - name: nodeAnnotations
    expression: >-
      ['dpu.openshift.io/host-drained', 'dpu.openshift.io/host-pods-checked',
       'dpu.openshift.io/certificate-issued', 'dpu.openshift.io/certificate-error']
  - name: builtInRoles
    expression: "['master', 'worker', 'arbiter', 'control-plane']"
  - name: role
    expression: variables.new.metadata.?labels[?'machineconfiguration.openshift.io/role'].orValue('')
  - name: pod
    expression: variables.new.spec.template.spec
  - name: runsOnDpus
    expression: >-
      variables.pod.?affinity.?nodeAffinity.?requiredDuringSchedulingIgnoredDuringExecution.?nodeSelectorTerms
        .orValue([{}]).all(term, term.?matchExpressions.orValue([]).exists(
          each, each.key == 'network.operator.openshift.io/dpu' && each.operator == 'Exists'))
  - name: runsOnCustomRole
    expression: >-
      variables.pod.?nodeSelector.orValue({}).exists(
        key, key.startsWith('node-role.kubernetes.io/') && !(key.split('/')[1] in variables.builtInRoles))
  - name: metadataUnchanged
    expression: >-
      variables.new.metadata.?labels.orValue({}) == variables.old.metadata.?labels.orValue({}) &&
      variables.new.metadata.?ownerReferences.orValue([]) == variables.old.metadata.?ownerReferences.orValue([])
  # The names of the kubeconfigs' Secrets are the user's choice.
  - name: renewsToken
    expression: >-
      variables.resource == 'secrets' && request.operation == 'UPDATE' && variables.metadataUnchanged &&
      variables.old.?data.?config.hasValue() && variables.new.?data.?config.hasValue() &&
      variables.new.?immutable == variables.old.?immutable &&
      [variables.new, variables.old].all(secret, secret.data.all(
        key, key == 'config' || variables.new.data[?key] == variables.old.data[?key]))
  validations:
  - message: The operator may write only objects with its own names, and the kubeconfig in an existing Secret.
    expression: >-
      !(variables.resource in variables.names) || variables.new.metadata.name in variables.names[variables.resource] ||
      (variables.resource == 'secrets' && variables.new.metadata.name.matches('^ovnkube-node-bootstrap-[0-9]+$')) ||
      (variables.resource == 'configmaps' &&
       variables.new.metadata.name.matches('^ovnkube-node-scripts-[0-9a-f]{10}$')) ||
      variables.renewsToken
  - message: The operator may write only its own MachineConfigs, for custom pools.
    expression: >-
      variables.resource != 'machineconfigs' ||
      (!(variables.role in variables.builtInRoles) &&
       variables.new.metadata.name == '99-' + variables.role + '-dpu-network-operator')
  - message: The operator may change only its own annotations on a Node.
    expression: >-
      variables.resource != 'nodes' ||
      (variables.metadataUnchanged && variables.new.spec == variables.old.spec &&
       variables.new.metadata.?finalizers.orValue([]) == variables.old.metadata.?finalizers.orValue([]) &&
       [variables.new, variables.old].all(node, node.metadata.?annotations.orValue({}).all(
         key, key in variables.nodeAnnotations ||
         variables.new.metadata.?annotations[?key] == variables.old.metadata.?annotations[?key])))
  - message: The operator may change only the metadata of its drain gate pods.
    expression: >-
      variables.resource != 'pods' || request.operation == 'DELETE' ||
      (variables.old.metadata.?labels.?app.orValue('') == 'dpu-drain-gate' &&
       variables.metadataUnchanged && variables.new.spec == variables.old.spec)
  - message: The operator may delete only its ovnkube-node pods.
    expression: >-
      variables.resource != 'pods' || request.operation != 'DELETE' ||
      variables.old.metadata.?labels.?app.orValue('') == 'ovnkube-node'
  - message: The operator may not change the spec of an OVNKubeConfig.
    expression: variables.resource != 'ovnkubeconfigs' || variables.new.spec == variables.old.spec
  - message: The operator may bind only its ClusterRole for privileged pods, and only to the account of those pods.
    expression: >-
      variables.resource != 'rolebindings' ||
      (variables.new.roleRef.name == 'dpu-network-operator-ovnkube-node' &&
       variables.new.?subjects.orValue([]).all(each, each.kind == 'ServiceAccount' &&
         each.name == 'ovn-kubernetes-node' && each.?namespace.orValue('') == request.namespace))
  - message: The operator may not request the token of a ServiceAccount.
    expression: >-
      variables.resource != 'secrets' || variables.new.?type.orValue('') != 'kubernetes.io/service-account-token'
  - message: The operator's pods must be restricted to DPUs.
    expression: >-
      !(variables.resource in ['daemonsets', 'replicasets']) || request.operation == 'DELETE' ||
      variables.runsOnDpus || (variables.new.metadata.name == 'dpu-agent' && variables.runsOnCustomRole)
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: dpu-network-operator
spec:
  policyName: dpu-network-operator
  validationActions: [Deny]
