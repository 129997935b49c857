# Enforces spec.deletionProtection, and warns about a deletion without it. It needs Kubernetes 1.30 (OpenShift 4.17).
#
# A finalizer can't do this: a namespace's deletion and a foreground deletion remove ovnkube-node in spite of it. The
# policies read only the stored resource, so they also work while the operator or the tenant is down. They ignore a
# resource that is already terminating, because its status.dependentHosts is no longer updated.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: dpu-network-operator-protect-resource
  labels:
    dpu.openshift.io/policy: deletion
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
    - apiGroups: [dpu.openshift.io]
      apiVersions: ["*"]
      operations: [DELETE]
      resources: [ovnkubeconfigs]
  variables:
  - name: config
    expression: dyn(oldObject)
  - name: hosts
    expression: variables.config.?status.?dependentHosts.?summary.orValue('')
  validations:
  - expression: >-
      variables.hosts == '' || has(variables.config.metadata.deletionTimestamp) ||
      variables.config.spec.?deletionProtection.orValue('') != 'Enabled'
    reason: Forbidden
    messageExpression: >-
      'This OVNKubeConfig provides the network of ' + string(variables.hosts) +
      '. Take the hosts back first, or set spec.deletionProtection to Disabled to accept their outage.'
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: dpu-network-operator-protect-resource
  labels:
    dpu.openshift.io/policy: deletion
spec:
  policyName: dpu-network-operator-protect-resource
  validationActions: [Deny]
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: dpu-network-operator-protect-namespace
  labels:
    dpu.openshift.io/policy: deletion
spec:
  # With Fail, no namespace of the cluster could be deleted while the CRD is missing.
  failurePolicy: Ignore
  paramKind: {apiVersion: dpu.openshift.io/v1, kind: OVNKubeConfig}
  matchConstraints:
    resourceRules:
    - apiGroups: [""]
      apiVersions: ["*"]
      operations: [DELETE]
      resources: [namespaces]
  variables:
  - name: config
    expression: dyn(params)
  - name: hosts
    expression: variables.config.?status.?dependentHosts.?summary.orValue('')
  validations:
  - expression: >-
      variables.hosts == '' || has(variables.config.metadata.deletionTimestamp) ||
      variables.config.spec.?deletionProtection.orValue('') != 'Enabled'
    reason: Forbidden
    messageExpression: >-
      'The OVNKubeConfig in this namespace provides the network of ' + string(variables.hosts) +
      '. Take the hosts back first, or set its spec.deletionProtection to Disabled to accept their outage.'
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: dpu-network-operator-protect-namespace
  labels:
    dpu.openshift.io/policy: deletion
spec:
  policyName: dpu-network-operator-protect-namespace
  # Each OVNKubeConfig in the request's namespace. For the deletion of a Namespace, that is the Namespace itself.
  paramRef: {selector: {}, parameterNotFoundAction: Allow}
  validationActions: [Deny]
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: dpu-network-operator-deletion-warning
  labels:
    dpu.openshift.io/policy: deletion
spec:
  failurePolicy: Ignore
  paramKind: {apiVersion: dpu.openshift.io/v1, kind: OVNKubeConfig}
  matchConstraints:
    resourceRules:
    - apiGroups: [dpu.openshift.io]
      apiVersions: ["*"]
      operations: [DELETE]
      resources: [ovnkubeconfigs]
    - apiGroups: [""]
      apiVersions: ["*"]
      operations: [DELETE]
      resources: [namespaces]
  variables:
  - name: config
    expression: "request.resource.resource == 'namespaces' ? dyn(params) : dyn(oldObject)"
  - name: hosts
    expression: variables.config.?status.?dependentHosts.?summary.orValue('')
  validations:
  - expression: >-
      variables.hosts == '' || has(variables.config.metadata.deletionTimestamp) ||
      variables.config.spec.?deletionProtection.orValue('') == 'Enabled'
    messageExpression: >-
      'This deletion takes the pod network from ' + string(variables.hosts) +
      '. To restore it, take the hosts back as docs/remove.md describes.'
  - expression: >-
      variables.hosts != '' || has(variables.config.metadata.deletionTimestamp) ||
      variables.config.?status.?dpus.?total.orValue(0) == 0
    message: >-
      Each configured DPU keeps dpu-host-port.service, without which its host has no port on the card.
      To remove that too, run `dpu-host-port remove` on the DPU.
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: dpu-network-operator-deletion-warning
  labels:
    dpu.openshift.io/policy: deletion
spec:
  policyName: dpu-network-operator-deletion-warning
  paramRef: {selector: {}, parameterNotFoundAction: Allow}
  validationActions: [Warn]
