"""Reads the tenant's workloads for the checks. Each kind is listed once, and then watched."""

from collections.abc import Callable

from dpu_operator.hosts.model import Inventory
from dpu_operator.hosts.plan.placement.replicas import CONTROLLERS, NAMESPACE_SELECTORS
from dpu_operator.hosts.plan.virtual_functions import NETWORK
from dpu_operator.hosts.watched_list import WatchedList
from dpu_operator.kube.client import Cluster
from dpu_operator.kube.concurrency import map_concurrently
from dpu_operator.kube.user_errors import user_errors
from dpu_operator.model.clusters import Visibility
from dpu_operator.model.consent import FOR_ALL
from dpu_operator.model.fields import full_name, list_at, map_at
from dpu_operator.model.kinds import (
    DISRUPTION_BUDGET,
    MACHINE,
    MACHINE_HEALTH_CHECK,
    NAMESPACE,
    NETWORK_ATTACHMENT,
    NETWORK_CONFIG_POLICY,
    POD,
    VOLUME,
    VOLUME_CLAIM,
    Kind,
    Obj,
)
from dpu_operator.model.objects import Ref
from dpu_operator.observe import networks
from dpu_operator.plan.maintenance.pods import MIRROR_ANNOTATION
from dpu_shared.errors import UserError

_REMEDY = (
    f"Use that of the tenant's administrator, or for spec.hosts, apply the output of `hosts manifests` again, "
    f"{FOR_ALL}."
)


class InventoryReader:
    """Lists the collections at the first `read`. It must be closed."""

    def __init__(self, tenant: Cluster) -> None:
        self._tenant = tenant
        self._lists = {kind: WatchedList(tenant, Ref(kind, None, ""), keep=keep) for kind, keep in _REDUCERS.items()}

    async def read(self, *, partial: bool) -> Inventory:
        """Return the current objects, and the kinds that the account may not list.

        Raises:
            UserError: a request has failed. With `partial`, the kind is recorded as unread instead.

        """
        objects = {}
        unread = {}

        async def read_kind(kind: Kind) -> None:
            try:
                with user_errors(self._tenant.access, f"list {kind.plural}", which="tenant"):
                    listing = await self._lists[kind].read()
            except UserError as error:
                if not partial:
                    raise
                unread[kind] = f"The {kind.plural} could not be listed. {error.message} {error.hint}"
                return
            objects[kind] = {full_name(each): each for each in listing.objects}
            if listing.visibility is Visibility.FORBIDDEN:
                unread[kind] = f"This account may not list {kind.plural}. {_REMEDY}"

        await map_concurrently(read_kind, self._lists)
        return Inventory(objects, unread)

    async def aclose(self) -> None:
        for each in self._lists.values():
            await each.aclose()


def _only(obj: Obj, *keys: str) -> Obj:
    return {key: obj[key] for key in keys if key in obj}


def _head(obj: Obj) -> Obj:
    meta = _only(map_at(obj, "metadata"), "name", "namespace", "labels", "ownerReferences", "deletionTimestamp")
    annotations = _only(map_at(obj, "metadata", "annotations"), *_ANNOTATIONS)
    return _only(obj, "kind") | {"metadata": meta | {"annotations": annotations}}


def _pod(pod: Obj) -> Obj:
    spec = _only(map_at(pod, "spec"), *_SCHEDULING_FIELDS)
    for key in ("containers", "initContainers"):
        spec[key] = [_only(each, "resources", "ports", "restartPolicy") for each in list_at(pod, "spec", key)]
    spec["volumes"] = [each for each in list_at(pod, "spec", "volumes") if "persistentVolumeClaim" in each]
    conditions = [_only(each, "type", "status", "message") for each in list_at(pod, "status", "conditions")]
    return _head(pod) | {"spec": spec, "status": _only(map_at(pod, "status"), "phase") | {"conditions": conditions}}


def _workload(workload: Obj) -> Obj:
    template = map_at(workload, "spec", "template") or map_at(workload, "spec", "jobTemplate", "spec", "template")
    return _head(workload) | {"spec": {"template": _pod(template)}}


def _storage(obj: Obj) -> Obj:
    return _head(obj) | {"spec": _only(map_at(obj, "spec"), "volumeName", "nodeAffinity")}


_ANNOTATIONS = (NETWORK, MIRROR_ANNOTATION, networks.MULTICAST_ANNOTATION, *NAMESPACE_SELECTORS)
_SCHEDULING_FIELDS = (
    "nodeName", "nodeSelector", "affinity", "tolerations", "topologySpreadConstraints", "hostNetwork", "overhead",
    "resources",
)  # fmt: skip
_REDUCERS: dict[Kind, Callable[[Obj], Obj]] = {
    POD: _pod,
    **dict.fromkeys(CONTROLLERS.values(), _workload),
    VOLUME: _storage,
    VOLUME_CLAIM: _storage,
    NAMESPACE: _head,
    NETWORK_ATTACHMENT: networks.attachment,
    DISRUPTION_BUDGET: dict,
    NETWORK_CONFIG_POLICY: dict,
    MACHINE: _head,
    MACHINE_HEALTH_CHECK: dict,
}
KINDS = tuple(_REDUCERS)
