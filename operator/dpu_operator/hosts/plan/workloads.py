"""The pods of a host during a transition: the order of evictions, and what happens to DaemonSets."""

from collections.abc import Iterable, Iterator, Sequence

from dpu_operator.hosts.plan import virtual_functions
from dpu_operator.hosts.plan.host_state import HostState, daemon_set_of
from dpu_operator.hosts.plan.names import PODS, PREFIX
from dpu_operator.hosts.plan.steps import Action, Step, Wait, pod_name
from dpu_operator.model.fields import dig, is_ready, list_at, map_at, text_at
from dpu_operator.model.kinds import Obj
from dpu_operator.model.objects import HOST_LABEL
from dpu_operator.model.prose import listed
from dpu_operator.plan.maintenance.pods import (
    controller_of,
    cordoned_at,
    has_ended,
    is_terminating,
    pods_to_evict,
    tolerates,
)
from dpu_operator.plan.nodes.host_label import EVICTED
from dpu_operator.plan.tenant.topology import detect


def drain(host: HostState) -> Iterator[Step]:
    """Evict the host's pods, and those of DaemonSets last.

    Other pods need DaemonSets in order to leave: KubeVirt's virt-handler migrates virtual machines, and storage drivers
    unmount volumes. A DaemonSet's pod with a pod network must still go, because it would get none after the reboot.
    """
    if unmanaged := unmanaged_pods(host):
        detail = "A pod without a controller would not be recreated."
        yield Wait(f"you to delete {list_pods(unmanaged)}", detail, needs_administrator=True)
    yield from _evict(host, workload_pods(host), "")
    kept_off = [pod for pod in daemon_set_pods(host) if has_pod_network(pod) and not tolerates_taint(pod)]
    # A kubelet that is not Ready may never finish the termination.
    yield from _evict(host, [pod for pod in kept_off if is_ready(host.node) or not is_terminating(pod)], "DaemonSet ")


def _evict(host: HostState, pods: Sequence[Obj], kind: str) -> Iterator[Step]:
    if running := tuple(pod for pod in pods if not is_terminating(pod)):
        count = f"{len(running)} {kind}{'pod' if len(running) == 1 else 'pods'}"
        yield Action(f"Evict {count} from {host.name}.", evict=running)
    if pods:
        finalizers = sorted({str(name) for pod in pods for name in list_at(pod, "metadata", "finalizers")})
        yield Wait(f"{list_pods(pods)} to terminate", f"Finalizers: {listed(finalizers, 10)}." if finalizers else "")


def workload_pods(host: HostState) -> tuple[Obj, ...]:
    return pods_to_evict(host.pods, host.node, since=cordoned_at(host.node))


def controller_name(pod: Obj) -> str:
    """Return `namespace/Kind/name` of a pod's own controller, which also creates its replacement."""
    owner = controller_of(pod)
    return f"{text_at(pod, 'metadata', 'namespace')}/{text_at(owner, 'kind')}/{text_at(owner, 'name')}"


def eviction_record(host: HostState) -> Obj:
    """Return the annotation that names the controllers of the working pods that a transition is about to evict."""
    working = filter(is_ready, workload_pods(host)) if is_ready(host.node) else ()
    return {EVICTED: ",".join(sorted({*host.evicted, *map(controller_name, working)})) or None}


def unmanaged_pods(host: HostState) -> list[Obj]:
    """Return the pods that no controller would recreate after an eviction."""
    pods = workload_pods(host)
    return [pod for pod in pods if not controller_of(pod) and not is_terminating(pod)]


def daemon_set_pods(host: HostState) -> list[Obj]:
    """Return the host's pods that belong to a DaemonSet and have not exited."""
    return [pod for pod in host.pods if daemon_set_of(pod) and not has_ended(pod)]


def outdated_daemon_set_pods(host: HostState) -> tuple[Obj, ...]:
    """Return the DaemonSet pods that need a virtual function and have none, or the reverse.

    These pods tolerate the taint and so outlive the transition. From release 4.23 on, the admission policy gives their
    replacements what they need.
    """
    if not virtual_functions.has_policies(detect(host.side.tenant).minor):
        return ()
    pods = (pod for pod in daemon_set_pods(host) if has_pod_network(pod) and not is_terminating(pod))
    return tuple(pod for pod in pods if requests_function(pod) != host.uses_dpu)


def has_pod_network(pod: Obj) -> bool:
    """Return whether a pod has a network namespace of its own."""
    return not dig(pod, "spec", "hostNetwork")


def tolerates_taint(pod: Obj) -> bool:
    """Return whether a pod can be scheduled on a host."""
    return tolerates(pod, HOST_LABEL)


def requests_function(pod: Obj) -> bool:
    """Return whether a pod requests a virtual function of a DPU."""
    containers = list_at(pod, "spec", "containers")
    return any(PREFIX + PODS in map_at(container, "resources", "requests") for container in containers)


def list_daemon_sets(pods: Iterable[Obj]) -> str:
    """Return `namespace/name` of every DaemonSet that owns one of the pods."""
    return ", ".join(sorted({f"{text_at(pod, 'metadata', 'namespace')}/{daemon_set_of(pod)}" for pod in pods}))


def list_pods(pods: Sequence[Obj]) -> str:
    """Return "pod a/b" or "pods a/b, a/c" for a message."""
    return f"{'pod' if len(pods) == 1 else 'pods'} {listed(sorted(map(pod_name, pods)), 10)}"
