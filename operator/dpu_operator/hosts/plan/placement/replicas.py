"""Derives the pod that a workload's controller would create next.

A running pod shows what admission adds, such as its namespace's node selector. But only its template shows whether the
node was named, and whether the next pod requests a virtual function.
"""

from dataclasses import dataclass

from dpu_operator.hosts.model import HostSide, Inventory
from dpu_operator.hosts.plan.host_state import network_label
from dpu_operator.hosts.plan.names import ADMISSION, PODS, PREFIX
from dpu_operator.hosts.plan.placement import resources
from dpu_operator.hosts.plan.virtual_functions import NAMESPACE_LABEL, NETWORK, PRIMARY_LABEL, TOLERATION
from dpu_operator.hosts.plan.workloads import has_pod_network
from dpu_operator.model.fields import dig, labels_of, list_at, map_at, name_of, text_at
from dpu_operator.model.kinds import (
    CRON_JOB,
    DAEMON_SET,
    DEPLOYMENT,
    JOB,
    MUTATING_POLICY_BINDING,
    NAMESPACE,
    REPLICA_SET,
    REPLICATION_CONTROLLER,
    STATEFUL_SET,
    Obj,
)
from dpu_operator.model.objects import HOST_LABEL, Ref
from dpu_operator.model.quantities import ONE
from dpu_operator.plan.maintenance.pods import controller_of, is_static
from dpu_operator.plan.maintenance.reboots import is_device

CONTROLLERS = {
    kind.kind: kind
    for kind in (DEPLOYMENT, REPLICA_SET, REPLICATION_CONTROLLER, STATEFUL_SET, DAEMON_SET, JOB, CRON_JOB)
}
FUNCTION = PREFIX + PODS
NAMESPACE_SELECTORS = ("openshift.io/node-selector", "scheduler.alpha.kubernetes.io/node-selector")
"""Annotations of a Namespace with a node selector, such as `a=b,c=d`, that admission adds to its pods."""


@dataclass(frozen=True, slots=True)
class Replica:
    """A pod that is yet to be scheduled."""

    pod: Obj
    requests: resources.Amounts
    works_on_hosts: bool
    """Whether it gets a network on a host that a DPU serves."""
    works_on_workers: bool


def workload_name(obj: Obj, inventory: Inventory) -> str:
    """Return `namespace/kind/name` of the topmost controller of a pod or workload, as `hosts workload` takes it."""
    top = [obj, *_controllers(obj, inventory)][-1]
    # An operator's resource is named only if it owns pods directly.
    owner = controller_of(top) if top["kind"] not in CONTROLLERS and not is_static(top) else {}
    kind = owner.get("kind", top["kind"])
    name = owner.get("name", name_of(top))
    return f"{text_at(obj, 'metadata', 'namespace')}/{kind.lower()}/{name}"


def _controllers(obj: Obj, inventory: Inventory) -> list[Obj]:
    """Return an object's controller and that one's, such as a ReplicaSet and its Deployment, if they are built in."""
    chain = [obj]
    for _ in range(2):
        owner = controller_of(chain[-1])
        kind = CONTROLLERS.get(text_at(owner, "kind"))
        if kind and (found := inventory.get(kind, text_at(obj, "metadata", "namespace"), text_at(owner, "name"))):
            chain.append(found)
    return chain[1:]


class Replicas:
    """Builds replicas as the tenant's controllers and our admission policies would."""

    def __init__(self, side: HostSide, inventory: Inventory) -> None:
        self._inventory = inventory
        self._served = network_label(side.tenant)
        self._by_namespace, self._by_daemon_set = (
            Ref(MUTATING_POLICY_BINDING, None, name) in side.live for name in ADMISSION
        )

    def replacing(self, pod: Obj) -> list[Replica]:
        """Return the possible replacements of a pod. A Deployment has an old and a new template during its update."""
        owners = [each for each in _controllers(pod, self._inventory) if each["kind"] != CRON_JOB.kind]
        if not owners:
            unbound = pod if is_static(pod) else pod | {"spec": pod["spec"] | {"nodeName": ""}}
            return [self._build(pod, unbound)]
        return [self._build(pod, map_at(each, "spec", "template")) for each in owners]

    def of_workload(self, workload: Obj) -> Replica:
        template = map_at(workload, "spec", "template")
        namespace = workload["metadata"]["namespace"]
        selector = self._namespace_selector(namespace) | map_at(template, "spec", "nodeSelector")
        pod = {
            "metadata": template["metadata"] | {"namespace": namespace},
            "spec": template["spec"] | {"nodeSelector": selector},
        }
        if workload["kind"] == DAEMON_SET.kind:
            requests = resources.requests(pod)
            works = self._by_daemon_set or not has_pod_network(pod) or FUNCTION in requests
            return Replica(pod, requests, works_on_hosts=works, works_on_workers=True)
        return self._build(pod, template)

    def _namespace_selector(self, namespace: str) -> Obj:
        annotations = map_at(self._inventory.get(NAMESPACE, "", namespace), "metadata", "annotations")
        pairs = (pair.partition("=") for name in NAMESPACE_SELECTORS for pair in text_at(annotations, name).split(","))
        return {key.strip(): value.strip() for key, separator, value in pairs if separator}

    def _build(self, pod: Obj, template: Obj) -> Replica:
        node_name = text_at(template, "spec", "nodeName")
        requests = resources.requests(pod)
        selector = {key: value for key, value in map_at(pod, "spec", "nodeSelector").items() if key != self._served[0]}
        selector |= map_at(template, "spec", "nodeSelector")
        tolerations = [each for each in list_at(pod, "spec", "tolerations") if dig(each, "key") != HOST_LABEL]
        tolerations += list_at(template, "spec", "tolerations")
        # For a pod that names its network, the SR-IOV operator's injector may add the request.
        own_network = NETWORK in map_at(template, "metadata", "annotations")
        requests[FUNCTION] = resources.requests(template)[FUNCTION] or (requests[FUNCTION] if own_network else 0)
        if not (own_network or requests[FUNCTION]) and (count := self._functions_by_policy(pod)):
            requests[FUNCTION] = count * ONE
            tolerations.append(TOLERATION)
            selector |= {} if node_name else dict([self._served])
        has_function = bool(requests[FUNCTION]) or (own_network and any(map(is_device, +requests)))
        return Replica(
            pod | {"spec": pod["spec"] | {"nodeName": node_name, "nodeSelector": selector, "tolerations": tolerations}},
            +requests,
            works_on_hosts=has_function or not has_pod_network(pod),
            works_on_workers=not (requests[FUNCTION] and has_pod_network(pod)),
        )

    def _functions_by_policy(self, pod: Obj) -> int:
        """Return the number of virtual functions that manifests/virtual-functions.yaml gives a pod."""
        labels = labels_of(self._inventory.get(NAMESPACE, "", pod["metadata"]["namespace"]))
        left_out = labels_of(pod).get(NAMESPACE_LABEL) == "false" or is_static(pod) or not has_pod_network(pod)
        if left_out or not self._by_namespace or NAMESPACE_LABEL not in labels:
            return 0
        return 2 if PRIMARY_LABEL in labels else 1
