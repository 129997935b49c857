"""Which virtual function Multus passes for each OVN network of a pod on a host, and whether ovnkube can use it.

Multus gives each network the pod's next device of the resource that its attachment names (pkg/k8sclient/k8sclient.go,
getKubernetesDelegate). `tryLoadK8sPodDefaultNetwork` discards its count, so the other networks start again at the first
device. Only the comma-separated form of the pod's annotation is modelled.
"""

from collections import Counter
from collections.abc import Callable, Iterator

from tools.lab.cluster.client import Object, annotations_of, namespace_of

NETWORKS = "k8s.v1.cni.cncf.io/networks"
RESOURCE = "k8s.v1.cni.cncf.io/resourceName"
NO_DEVICE = "device ID must be provided"
DEVICE_IN_USE = "failed to get one netdevice interface (count 0) per Device ID"
"""The function has already moved into the pod."""
_DEFAULT_RESOURCE = "openshift.io/podvf"


def sandbox_error(pod: Object, find_attachment: Callable[[str, str], Object | None]) -> str:
    """Return why the pod gets no network on a host, or ''. `find_attachment` takes a name and a namespace."""
    if not _requested(pod, _DEFAULT_RESOURCE):
        return NO_DEVICE
    default_device = (_DEFAULT_RESOURCE, 0)
    used: Counter[str] = Counter()
    for name, namespace in _networks(pod):
        attachment = find_attachment(name, namespace)
        if attachment is None:
            return f"cannot find a network-attachment-definition ({name}) in namespace ({namespace})"
        if "ovn-k8s-cni-overlay" not in attachment["spec"]["config"]:
            continue
        resource = annotations_of(attachment).get(RESOURCE, "")
        if used[resource] >= _requested(pod, resource):
            return NO_DEVICE
        if (resource, used[resource]) == default_device:
            return DEVICE_IN_USE
        used[resource] += 1
    return ""


def _networks(pod: Object) -> Iterator[tuple[str, str]]:
    for entry in filter(None, annotations_of(pod).get(NETWORKS, "").split(",")):
        namespace, _, name = entry.strip().rpartition("/")
        yield name, namespace or namespace_of(pod) or ""


def _requested(pod: Object, resource: str) -> int:
    requests = (each.get("resources", {}).get("requests", {}) for each in pod["spec"]["containers"])
    return sum(int(each.get(resource, 0)) for each in requests)
