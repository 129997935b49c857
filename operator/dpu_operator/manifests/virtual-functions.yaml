# In a tenant from 4.23 on: gives pods that may come to a host with a DPU what they need there. A host takes no other pods, since its
# own Open vSwitch is off. Which pods these are, commands/hosts/plan/virtual_functions.py adds. Nothing here can keep a pod from being made:
# whatever fails leaves it as it was, on an ordinary worker.
apiVersion: admissionregistration.k8s.io/v1
kind: MutatingAdmissionPolicy
metadata: {}
spec:
  failurePolicy: Ignore
  reinvocationPolicy: Never
  matchConstraints:
    resourceRules:
    - {apiGroups: [""], apiVersions: [v1], operations: [CREATE], resources: [pods]}
  matchConditions:
  # A static pod's image in the API server may not be changed, and a pod of the host's network needs no other.
  - name: has-a-network-of-its-own
    expression: >-
      !object.spec.?hostNetwork.orValue(false) && !("kubernetes.io/config.mirror" in object.metadata.?annotations.orValue({}))
  - name: is-not-left-out
    expression: object.metadata.?labels.orValue({})[?"dpu.openshift.io/virtual-functions"].orValue("") != "false"
  # Else its maker has seen to it already.
  - name: has-the-default-network
    expression: >-
      !("v1.multus-cni.io/default-network" in object.metadata.?annotations.orValue({})) &&
      !object.spec.containers.exists(each, "openshift.io/podvf" in each.?resources.?requests.orValue({}))
  mutations:
  - patchType: ApplyConfiguration
    applyConfiguration:
      expression: >-
        Object{
          metadata: Object.metadata{annotations: {"v1.multus-cni.io/default-network": "default/dpu"}},
          spec: Object.spec{containers: [Object.spec.containers{
            name: object.spec.containers[0].name,
            resources: Object.spec.containers.resources{
              requests: {"openshift.io/podvf": "1"}, limits: {"openshift.io/podvf": "1"}
            }
          }]}
        }
  # Tolerations are one value for whoever applies them.
  - patchType: JSONPatch
    jsonPatch:
      expression: >-
        has(object.spec.tolerations)
        ? [JSONPatch{op: "add", path: "/spec/tolerations/-",
            value: Object.spec.tolerations{key: "dpu.openshift.io/host", operator: "Exists", effect: "NoSchedule"}}]
        : [JSONPatch{op: "add", path: "/spec/tolerations",
            value: [Object.spec.tolerations{key: "dpu.openshift.io/host", operator: "Exists", effect: "NoSchedule"}]}]
