# For tenants from 4.23 on: adds a virtual function and a toleration to pods that may run on a host with a DPU. A host
# runs no other pods, because its own Open vSwitch is off. hosts/plan/virtual_functions.py adds the selection
# of pods. This policy never rejects a pod: after an error the pod stays unchanged, and runs on an ordinary worker.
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
  # Mirror pods may not be changed, and pods on the host network need no virtual function.
  - name: has-a-network-of-its-own
    expression: >-
      !object.spec.?hostNetwork.orValue(false) && !("kubernetes.io/config.mirror" in object.metadata.?annotations.orValue({}))
  - name: is-not-left-out
    expression: object.metadata.?labels.orValue({})[?"dpu.openshift.io/virtual-functions"].orValue("") != "false"
  # Skip pods whose author has already chosen the network.
  - name: has-the-default-network
    expression: >-
      !("v1.multus-cni.io/default-network" in object.metadata.?annotations.orValue({}))
  # A pod of a primary user-defined network needs a second function, and ovnkube rejects it with another attachment
  # than its own (overrideActiveNSEWithDefaultNSE in ovn-kubernetes, pkg/util/multi_network.go).
  variables:
  - name: primary
    expression: >-
      has(namespaceObject.metadata.labels) && "k8s.ovn.org/primary-user-defined-network" in namespaceObject.metadata.labels
  - name: network
    expression: 'variables.primary ? "openshift-ovn-kubernetes/default" : "default/dpu"'
  - name: functions
    expression: 'variables.primary ? "2" : "1"'
  # The copy that `oc debug` or `kubectl debug` makes has the function and the toleration, but no annotations.
  - name: requested
    expression: object.spec.containers.exists(each, "openshift.io/podvf" in each.?resources.?requests.orValue({}))
  mutations:
  - patchType: ApplyConfiguration
    applyConfiguration:
      expression: >-
        Object{metadata: Object.metadata{annotations: {"v1.multus-cni.io/default-network": variables.network}}}
  - patchType: ApplyConfiguration
    applyConfiguration:
      expression: >-
        variables.requested ? Object{} : Object{
          spec: Object.spec{containers: [Object.spec.containers{
            name: object.spec.containers[0].name,
            resources: Object.spec.containers.resources{
              requests: {"openshift.io/podvf": variables.functions}, limits: {"openshift.io/podvf": variables.functions}
            }
          }]}
        }
  # Tolerations are an atomic list for server-side apply.
  - patchType: JSONPatch
    jsonPatch:
      expression: >-
        object.spec.?tolerations.orValue([]).exists(each, each.?key.orValue("") == "dpu.openshift.io/host") ? []
        : has(object.spec.tolerations)
        ? [JSONPatch{op: "add", path: "/spec/tolerations/-",
            value: Object.spec.tolerations{key: "dpu.openshift.io/host", operator: "Exists", effect: "NoSchedule"}}]
        : [JSONPatch{op: "add", path: "/spec/tolerations",
            value: [Object.spec.tolerations{key: "dpu.openshift.io/host", operator: "Exists", effect: "NoSchedule"}]}]
