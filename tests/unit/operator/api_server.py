"""A simulated API server with server-side apply, merge patch, deletion and watches on in-memory objects.

It replaces `kube.client.Cluster` in tests that run without a real cluster. It models only the three behaviours that
matter to a planner: the server sets default fields, a field that its manager no longer applies is removed, and a write
increases the resourceVersion only if it changes something.
"""

import asyncio
import datetime as dt
import pickle
from collections.abc import Callable
from types import SimpleNamespace

from dpu_operator.kube.errors import ApiError, ClusterError
from dpu_operator.model.fields import dig, is_ready
from dpu_operator.model.kinds import DISRUPTION_BUDGET, EVENT, NAMESPACE, SELF_SUBJECT_RULES_REVIEW, kind_of
from dpu_operator.model.objects import CORDONED, FAILED, FINISHED, STARTING, Ref

Refusal = Callable[[str, Ref], ClusterError | None]


def object_ref(obj):
    meta = obj["metadata"]
    return Ref(kind_of(obj), meta.get("namespace"), meta["name"])


def not_found(ref):
    return ApiError(404, "NotFound", f"{ref} not found")


def _copied(data):
    """Like `copy.deepcopy`, and several times faster."""
    return pickle.loads(pickle.dumps(data))


class ApiServer:
    """The objects of one cluster, and a log of every write.

    `refuse` may return an error for an RBAC verb and an object reference. `gate` is awaited before each write and
    `read_gate` before each list and get, so that a test can block them.
    """

    def __init__(self, objects=(), *, host="api.infra.example:6443"):
        self.access = SimpleNamespace(host=host, token="")
        self.objects = {}
        self.writes = []
        self.events = []
        self.node_events = []
        self.refuse = lambda _verb, _ref: None
        self.budget = self.permit = None
        self.gate = None
        self.read_gate = None
        self.closed = False
        self.now = lambda: dt.datetime.now(dt.UTC)
        self._applied = {}
        self._version = 1000
        self._uids = 0
        self._log = []
        self._changed_event = asyncio.Condition()
        for obj in objects:
            self.put(obj)

    def clone(self):
        """Return a server with the same objects. Sharing them is safe: they are replaced, never mutated."""
        other = ApiServer(host=self.access.host)
        other.objects, other._applied = dict(self.objects), dict(self._applied)
        other._version, other._uids, other.now = self._version, self._uids, self.now
        return other

    # Methods that tests use to change and inspect the cluster

    def put(self, obj):
        """Store the object as given, as if another client had written it."""
        ref = object_ref(obj)
        return self._store(ref, _copied(obj), self.objects.get(ref))

    def remove(self, ref):
        obj = self.objects.pop(ref, None)
        self._applied.pop(ref, None)
        if obj is not None:
            self._version += 1
            gone = {**obj, "metadata": {**obj["metadata"], "resourceVersion": str(self._version)}}
            self._publish("DELETED", gone)

    def cut(self, error):
        """Fail all further requests with `error`, and break the running watches."""
        self.refuse = lambda _verb, _ref: error
        self._version += 1
        self._notify()

    def repair(self):
        self.refuse = lambda _verb, _ref: None

    def written(self):
        return [f"{verb} {ref}" for verb, ref, _ in self.writes]

    # Synchronous writes, for tests of the pure plan

    def apply_now(self, ref, obj, *, force=True):
        live = self.objects.get(ref)
        before = self._applied.get(ref)
        if live is not None and before is None and not force:
            raise ApiError(409, "Conflict", f"Apply failed with conflicts on {ref}")
        base = _without(live, before, obj) if live is not None and before is not None else live
        self._applied[ref] = obj
        return self._store(ref, _copied(_merged(base or {}, obj)), live)

    def delete_now(self, ref, *, uid=None):
        live = self.objects.get(ref)
        if live is None:
            raise not_found(ref)
        if uid is not None and live["metadata"]["uid"] != uid:
            raise ApiError(409, "Conflict", "the UID in the precondition does not match")
        self.remove(ref)

    def patch_now(self, ref, body, *, subresource=None):
        live = self.objects.get(ref)
        if live is None:
            raise not_found(ref)
        for field in ("uid", "resourceVersion"):
            if body.get("metadata", {}).get(field, live["metadata"][field]) != live["metadata"][field]:
                raise ApiError(409, "Conflict", f"the {field} of {ref} is another one")
        if subresource:
            body = {subresource: body.get(subresource)}
        fresh = _patched(live, _copied(body))
        if (
            "deletionTimestamp" in live["metadata"]
            and live["metadata"].get("finalizers")
            and not fresh["metadata"].get("finalizers")
        ):
            self.remove(ref)
            return fresh
        return self._store(ref, {**fresh, "metadata": dict(fresh["metadata"])}, live)

    def evict_now(self, ref, *, uid=None):
        """Start terminating a pod, unless it is ready and has a disruption budget. Budgets here allow no evictions."""
        live = self.objects.get(ref)
        if live is None:
            raise not_found(ref)
        if uid is not None and live["metadata"]["uid"] != uid:
            raise ApiError(409, "Conflict", "the UID in the precondition does not match")
        # As in k8s.io/apiserver's pkg/admission/plugin/namespace/lifecycle/admission.go.
        if dig(self.objects.get(Ref(NAMESPACE, None, ref.namespace)), "status", "phase") == "Terminating":
            message = f"namespace {ref.namespace} is being terminated"
            raise ApiError(403, "Forbidden", message, causes={"NamespaceTerminating": message})
        # As in Kubernetes' pkg/registry/core/pod/storage/eviction.go.
        budgets = [r.name for r, obj in self.objects.items() if r.kind == DISRUPTION_BUDGET and _guards(obj, live)]
        if is_ready(live) and budgets:
            cause = f"The disruption budget {budgets[0]} needs 1 healthy pods and has 1 currently"
            message = "Cannot evict pod as it would violate the pod's disruption budget."
            raise ApiError(429, "TooManyRequests", message, causes={"DisruptionBudget": cause})
        self.patch_now(ref, {"metadata": {"deletionTimestamp": "2026-05-20T12:00:00Z"}})

    # The interface of Cluster

    async def apply(self, ref, obj, *, force=True):
        await self._write("apply", ref, obj)
        return self.apply_now(ref, obj, force=force)

    async def merge_patch(self, ref, body, *, subresource=None, dry_run=False):
        if dry_run:
            self._check("patch", ref)
            return self.clone().patch_now(ref, body, subresource=subresource)
        await self._write(f"patch {subresource}" if subresource else "patch", ref, body)
        return self.patch_now(ref, body, subresource=subresource)

    async def delete(self, ref, *, uid=None):
        await self._write("delete", ref, {"uid": uid})
        self.delete_now(ref, uid=uid)

    async def evict(self, pod, *, uid):
        await self._write("evict", pod, {"uid": uid})
        self.evict_now(pod, uid=uid)

    async def create(self, kind, namespace, obj):
        if kind == SELF_SUBJECT_RULES_REVIEW:
            return {"status": {"incomplete": True}}  # forces a separate review of each permission
        meta = obj["metadata"]
        if kind is not EVENT:
            ref = Ref(kind, namespace, meta["name"])
            await self._write("create", ref, obj)
            if ref in self.objects:
                raise ApiError(409, "AlreadyExists", f"{ref} already exists")
            return self.put(obj)
        if refusal := self.refuse("create", Ref(kind, namespace, meta.get("name") or meta["generateName"])):
            raise refusal
        (self.node_events if "name" in meta else self.events).append(obj)
        return obj

    async def get(self, ref, *, managed_fields=False):
        if self.read_gate is not None:
            await self.read_gate(ref)
        self._check("get", ref)
        if ref not in self.objects:
            raise not_found(ref)
        return _copied(self.objects[ref])

    async def list(
        self,
        kind,
        namespace=None,
        *,
        name=None,
        label_selector=None,
        on_node=None,
        fields=None,
        limit=None,
        page=None,
        cached=False,
        keep=lambda obj: obj,
        parse=None,
    ):
        await asyncio.sleep(0)
        if self.read_gate is not None:
            await self.read_gate(Ref(kind, namespace, name or ""))
        self._check("list", Ref(kind, namespace, name or ""))
        items = [o for r, o in self.objects.items() if _selected(r, o, kind, namespace, name, label_selector, on_node)]
        items = [o for o in items if _has_fields(o, fields)]
        return list(map(keep, _copied(items))), str(self._version)

    async def watch(
        self,
        kind,
        namespace=None,
        *,
        name=None,
        label_selector=None,
        on_node=None,
        fields=None,
        resource_version,
        timeout_seconds,
    ):
        self._check("watch", Ref(kind, namespace, name or ""))
        return self._changes(int(resource_version), fields, kind, namespace, name, label_selector, on_node)

    async def version(self):
        self._check("get", Ref(NAMESPACE, None, "/version"))
        return {"gitVersion": "v1.33.5"}

    async def review_access(self, verb, ref, *, subresource=""):
        return self.refuse(verb, ref) is None

    async def __aenter__(self):
        return self

    async def __aexit__(self, *_):
        await self.close()

    async def close(self):
        self.closed = True

    async def _changes(self, since, fields, *selection):
        while True:
            async with self._changed_event:
                while self._version <= since:
                    await self._changed_event.wait()
            kind, namespace, name, *_ = selection
            self._check("watch", Ref(kind, namespace, name or ""))
            upto = self._version
            for version, event, obj in list(self._log):
                if since < version and _selected(object_ref(obj), obj, *selection) and _has_fields(obj, fields):
                    yield event, _copied(obj)
            since = upto

    # Internals

    async def _write(self, verb, ref, body):
        if self.permit is not None:
            await self.permit()
        if self.gate is not None:
            await self.gate(ref)
        await asyncio.sleep(0)
        self._check(verb.partition(" ")[0], ref)
        self.writes.append((verb, ref, body))

    def _check(self, verb, ref):
        if refusal := self.refuse(verb, ref):
            raise refusal

    def _store(self, ref, fresh, live):
        meta = fresh.setdefault("metadata", {})
        if live is None:
            self._uids += 1
            meta.setdefault("uid", f"uid-{self._uids}")
        else:
            meta["uid"] = live["metadata"]["uid"]
        _server_defaults(fresh, live)
        if live is not None and _bare(live) == _bare(fresh):
            return live
        self._version += 1
        meta["resourceVersion"] = str(self._version)
        self.objects[ref] = fresh
        self._publish("ADDED" if live is None else "MODIFIED", fresh)
        return fresh

    def _publish(self, event, obj):
        self._log.append((self._version, event, obj))
        self._notify()

    def _notify(self):
        async def wake():
            async with self._changed_event:
                self._changed_event.notify_all()

        try:
            task = asyncio.get_running_loop().create_task(wake())
        except RuntimeError:  # a test without an event loop has no watches to notify
            return
        _tasks.add(task)
        task.add_done_callback(_tasks.discard)


_tasks = set()


def _has_fields(obj, fields):
    if fields == CORDONED:
        return obj["spec"].get("unschedulable")
    if fields == STARTING:
        return (
            obj["status"].get("phase") == "Pending" and obj["spec"].get("nodeName") and not obj["status"].get("podIP")
        )
    if fields in (FAILED, FINISHED):
        return dig(obj, "status", "phase") in (("Failed",) if fields == FAILED else ("Failed", "Succeeded"))
    if fields and fields.startswith("spec.hostNetwork="):
        return obj["spec"].get("hostNetwork", False) == fields.startswith("spec.hostNetwork=true")
    return True


def _selected(  # noqa: PLR0917 - the parameters of a list
    ref, obj, kind, namespace, name, labels, node
):
    if ref.kind != kind or (namespace and ref.namespace != namespace) or (name and ref.name != name):
        return False
    if node and obj["spec"].get("nodeName") != node:
        return False
    key, _, value = (labels or "").replace(" in ", "=").partition("=")
    return not labels or (obj["metadata"].get("labels") or {}).get(key) in value.strip("()").split(",")


def _guards(budget, pod):
    chosen = budget["spec"]["selector"]["matchLabels"].items()
    same = budget["metadata"].get("namespace") == pod["metadata"].get("namespace")
    return same and chosen <= (pod["metadata"].get("labels") or {}).items()


def _merged(live, want, path=""):
    """Apply the fields in `want` as server-side apply does. Lists are atomic, except for ownerReferences."""
    if isinstance(live, dict) and isinstance(want, dict):
        return {**live, **{key: _merged(live.get(key), value, f"{path}.{key}") for key, value in want.items()}}
    if path == ".metadata.ownerReferences" and isinstance(live, list):
        uids = {entry["uid"] for entry in want}
        return [*(entry for entry in live if entry["uid"] not in uids), *want]
    return want


def _without(live, before, want):
    """Remove the fields that were applied before but are not in `want`."""
    if not (isinstance(live, dict) and isinstance(before, dict)):
        return live
    kept = {}
    for key, value in live.items():
        if key in before and not (isinstance(want, dict) and key in want):
            rest = _without(value, before[key], None) if isinstance(value, dict) else None
            if rest:
                kept[key] = rest
        else:
            kept[key] = _without(value, before.get(key), want.get(key) if isinstance(want, dict) else None)
    return kept


def _patched(live, patch):
    """Apply a JSON merge patch (RFC 7386)."""
    if not isinstance(patch, dict):
        return patch
    result = dict(live) if isinstance(live, dict) else {}
    for key, value in patch.items():
        if value is None:
            result.pop(key, None)
        else:
            result[key] = _patched(result.get(key), value)
    return result


def _server_defaults(obj, live):
    """Set some of the defaults that a real API server sets."""
    meta = obj["metadata"]
    meta.setdefault("creationTimestamp", "2026-05-19T10:00:00Z")
    for field in ("data", "binaryData"):
        if field in obj and not obj[field]:
            del obj[field]
    if obj["kind"] == "DaemonSet":
        pod = obj.setdefault("spec", {}).setdefault("template", {}).setdefault("spec", {})
        pod.setdefault("schedulerName", "default-scheduler")
        for container in (*pod.get("initContainers", []), *pod.get("containers", [])):
            container.setdefault("terminationMessagePath", "/dev/termination-log")
            container.setdefault("imagePullPolicy", "IfNotPresent")
        obj["spec"].setdefault("revisionHistoryLimit", 10)
        changed = live is None or live["spec"] != obj["spec"]
        meta["generation"] = (live["metadata"].get("generation", 0) if live else 0) + changed
    if obj["kind"] == "Secret":
        obj.setdefault("type", "Opaque")


def _bare(obj):
    return {**obj, "metadata": {k: v for k, v in obj["metadata"].items() if k != "resourceVersion"}}
