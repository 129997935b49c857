"""First reconcile: the time from creating an OVNKubeConfig to its last object, compared with plain writes."""

import time
from collections.abc import Callable, Mapping
from typing import Any

from tools.bench.environment import RESOURCE, TENANT, WRITER, Environment, say
from tools.bench.figures import ms, percentile, ratio
from tools.bench.process import Floor
from tools.bench.project import applied
from tools.bench.trail import OBJECTS, Entry, Trail, first_writes, requests_in_window
from tools.lab.cluster.client import Object, kind_of, name_of
from tools.lab.stage import CONFIG
from tools.programs.waiting import eventually

QUIET = 2.0
"""The reconcile counts as complete after this many seconds without a new object."""
LAST = ("machineconfigs", "daemonsets")
"""Resources that must exist before the quiet period counts, because they depend on the other objects."""
MANAGER = "dpu-network-operator"
ROLE = "machineconfiguration.openshift.io/role"

Raw = dict[str, Any]


def first_apply(environment: Environment, writer: Floor, *, samples: int) -> tuple[Raw, Raw]:
    """Measure the first reconcile and return the ratio and the raw data.

    The operator is warm and idle, and its kubeconfig Secret exists. Its time comes from the audit log: from the arrival
    of the create request to the response to the last object's first write. The floor's time is the sum of its request
    latencies when it applies the same fields in the same order, one at a time on a warm connection.
    """
    trails = environment.trails()
    operator: list[float] = []
    bare: list[float] = []
    reconciles: list[Raw] = []
    for iteration in range(samples + 1):
        clear(environment)
        took, made, reconcile = _create(environment, trails)
        writes = _same_writes(environment, made)
        clear(environment)
        sequence = writer.apply(writes)
        _delete_floor_objects(environment, writes)
        if iteration == 0:
            continue  # the first iteration is a warm-up
        operator.append(took)
        bare.append(sum(sequence))
        reconciles.append({**reconcile, "floor_ms": [ms(each) for each in sequence]})
        say(f"first: {iteration} of {samples}: {ms(took)} ms, {len(writes)} direct writes {ms(bare[-1])} ms")
    median = percentile(operator, 50)
    floor = percentile(bare, 50)
    middle = reconciles[operator.index(median)]
    raw = {
        "samples": len(operator),
        "operator_ms": [ms(each) for each in operator],
        "floor_ms": [ms(each) for each in bare],
        "operator_median_ms": ms(median),
        "floor_median_ms": ms(floor),
        "the_median_one": middle,
    }
    return {"first_apply_ratio": ratio(median, floor)}, raw


def _create(environment: Environment, trails: Mapping[str, tuple[Trail, str]]) -> tuple[float, list[Entry], Raw]:
    """Create the resource and wait until its last object exists."""
    for each, _ in trails.values():
        each.skip()
    trail, user = trails["infra"]
    entries: list[Entry] = []
    environment.create()
    time.sleep(QUIET)  # do not poll yet: it would take CPU from the operator, and the floor is not polled either

    def complete() -> bool:
        _ = environment.pid
        entries.extend(trail.read())
        made = first_writes(entries, user).values()
        if not set(LAST) <= {entry.resource for entry in made}:
            return False
        return time.time() - max(entry.completed for entry in made) > QUIET

    eventually(complete, "the last object of a first reconcile", timeout=60, on_timeout=environment.log_tail)
    created = next(entry for entry in entries if entry.resource == "ovnkubeconfigs" and entry.verb == "create")
    made = sorted(first_writes(entries, user).values(), key=lambda entry: entry.received)
    end = max(entry.completed for entry in made)
    again = sum(entry.user == user and entry.writes_an_object for entry in entries) - len(made)
    tenant, tenant_user = trails["tenant"]
    seen = {"infra": requests_in_window(entries, user, created.received, end)}
    seen["tenant"] = requests_in_window(tenant.read(), tenant_user, created.received, end)
    reconcile = {"objects": len(made), "written_again": again, "requests": _timeline(seen, created.received)}
    return end - created.received, made, reconcile


def _timeline(seen: Mapping[str, list[Entry]], began: float) -> list[str]:
    """List the operator's requests between the creation and the last object.

    Each line has the milliseconds since the creation and, after the `+`, the API server's latency.
    """
    lines = [
        (entry.received, f"{ms(entry.received - began)} +{ms(entry.completed - entry.received)} {name} {entry}")
        for name, entries in seen.items()
        for entry in entries
    ]
    return [line for _, line in sorted(lines)]


def _same_writes(environment: Environment, made: list[Entry]) -> list[tuple[str, Object]]:
    """Return the objects that the operator applied, in the same order, moved to the writer's namespace."""
    admin = environment.admin
    account = admin.get("v1/ServiceAccount", "default", WRITER)
    # Use an owner that exists, or the garbage collector would delete the objects during the measurement.
    owner = {"apiVersion": "v1", "kind": "ServiceAccount", "name": "default", "uid": account["metadata"]["uid"]}
    writes: list[tuple[str, Object]] = []
    for entry in made:
        item = applied(admin.get(OBJECTS[entry.resource], entry.name, entry.namespace or None), MANAGER)
        metadata = item["metadata"]
        if "namespace" in metadata:
            metadata["namespace"] = WRITER
        else:
            metadata["name"] = f"{name_of(item)}-bench"
            # Use a role that no pool selects, so that the write does not trigger a rollout.
            metadata["labels"] = {**metadata.get("labels", {}), ROLE: WRITER}
        if "ownerReferences" in metadata:
            metadata["ownerReferences"] = [{**metadata["ownerReferences"][0], **owner}]
        path = admin.resource(kind_of(item)).path(metadata.get("namespace"), metadata["name"])
        writes.append((f"{path}?fieldManager={MANAGER}&force=true", item))
    return writes


def clear(environment: Environment) -> None:
    """Delete the resource and wait until its objects are gone, so that the next sample starts clean."""
    admin = environment.admin
    if environment.resource() is not None:
        admin.delete(CONFIG, RESOURCE, TENANT)
        _until(lambda: environment.resource() is None, "the resource to be gone", environment)
    _until(lambda: not environment.owned(TENANT), "the objects that the resource owned to be deleted", environment)
    _until(lambda: not admin.list("v1/Pod", TENANT), "its pods to be gone", environment)
    environment.lab.wait_pool()


def _delete_floor_objects(environment: Environment, writes: list[tuple[str, Object]]) -> None:
    """Delete what the floor wrote."""
    admin = environment.admin
    for _, item in writes:
        admin.delete(kind_of(item), name_of(item), item["metadata"].get("namespace"))
    _until(lambda: not admin.list("v1/Pod", WRITER), "the floor's pods to be gone", environment)
    _until(lambda: not environment.owned(WRITER), "the floor's objects to be gone", environment)


def _until(probe: Callable[[], bool], what: str, environment: Environment) -> None:
    eventually(probe, what, timeout=90, on_timeout=environment.log_tail)
