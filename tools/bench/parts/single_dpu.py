"""What concerns one DPU of a fleet: from its agent's report to the status, and from its cordon to its host's."""

import math
import random
import time
from collections.abc import Callable, Mapping, Sequence
from contextlib import ExitStack
from typing import Any

from dpu_shared.node_report import State
from tools.bench.figures import summary
from tools.bench.fleet import AGENTS, TENANTS, Fleet
from tools.bench.scene import RESOURCE, Scene
from tools.bench.trail import Entry, Trail, begun
from tools.lab.stage import CONFIG
from tools.programs.waiting import eventually

PATIENCE = 60.0
"""Seconds for one answer of the operator."""
LOOK = 0.25
"""Seconds between two looks, which take the processors from what is measured. Milliseconds are read from the audit logs."""
_DRAIN = "machineconfiguration.openshift.io/desiredDrain"

Raw = dict[str, Any]


def measure(fleets: Sequence[tuple[Scene, Fleet]], *, samples: int) -> list[Raw]:
    """The times of `report` and `cordon` in each fleet. The fleets take turns, so that all meet the same load of the machine."""
    rng = random.Random(time.time_ns())
    took: list[dict[str, list[float]]] = [{"report": [], "cordon": []} for _ in fleets]
    # Each of another tenant than the last: what comes right after a reconcile waits for the pause between two.
    turns = [
        (*fleets[which], rng.choice(fleets[which][1].dpus[number % TENANTS :: TENANTS]), took[which])
        for number in range(samples)
        for which in rng.sample(range(len(fleets)), len(fleets))
    ]
    for scene, dpus, dpu, times in turns:
        times["report"] += _report(scene, dpus, dpu)
    with ExitStack() as stack:
        # OpenShift's takes note of a cordon after 5 s. The lab's goes through all nodes at once, on the processors of what is measured.
        for scene, _ in fleets:
            stack.enter_context(scene.lab.without_mco())
        for scene, _, dpu, times in turns:
            times["cordon"].append(_cordon(scene, dpu))
    return [{event: summary(seconds) for event, seconds in times.items()} for times in took]


def have_report(scene: Scene, dpus: Fleet, reporting: list[str], state: State) -> None:
    """Have the agents on these DPUs report."""
    for dpu in reporting:
        scene.admin.patch("v1/Node", dpu, {"metadata": {"annotations": dpus.report(dpu, state)}})


def _report(scene: Scene, dpus: Fleet, dpu: str) -> list[float]:
    """From a report of an agent until the status says it: one that is not well, and then that it is."""
    space, took = dpu.partition("-dpu-")[0], []
    for state, wanted in ((State.DEGRADED, "False"), (State.READY, "True")):
        trails = scene.trails()
        have_report(scene, dpus, [dpu], state)
        until(lambda wanted=wanted: said(scene, space) == wanted, f"the status to tell of {dpu}", scene)  # type: ignore[misc]
        took.append(_answered_after(trails, dpu, "infra", f"patch ovnkubeconfigs/{space}/{RESOURCE}/status"))
    return took


def said(scene: Scene, space: str) -> str:
    """The status of a tenant's HostsConfigured."""
    return str(scene.stage.conditions(space, RESOURCE)["HostsConfigured"]["status"])


def _cordon(scene: Scene, dpu: str) -> float:
    """From a DPU's cordon, as the machine-config-operator does it before a drain, until its host is cordoned."""
    host, kind = f"{dpu}-host", "v1/Node"

    def cordoned() -> bool:
        return bool(scene.tenant.admin.get(kind, host)["spec"].get("unschedulable"))

    before = scene.admin.get(kind, dpu)["metadata"]["annotations"].get(_DRAIN)
    trails = scene.trails()
    notes = {_DRAIN: "drain-bench"}
    scene.admin.patch(kind, dpu, {"metadata": {"annotations": notes}, "spec": {"unschedulable": True}})
    until(cordoned, f"{host} to be cordoned", scene)
    took = _answered_after(trails, dpu, "tenant", f"patch nodes/{host}")
    scene.admin.patch(kind, dpu, {"metadata": {"annotations": {_DRAIN: before}}, "spec": {"unschedulable": None}})
    until(lambda: not cordoned(), f"{host} to be given back", scene)
    return took


def _answered_after(trails: Mapping[str, tuple[Trail, str]], dpu: str, cluster: str, write: str) -> float:
    """Seconds from when the bench's change of a DPU arrived until the operator's write in a cluster was answered."""
    entries: dict[str, list[Entry]] = {name: [] for name in trails}

    def took() -> float | None:
        for name, (trail, _) in trails.items():
            entries[name] += trail.read()
        causes = (each for each in entries["infra"] if str(each) == f"patch nodes/{dpu}" and each.user != AGENTS)
        began = min((each.received for each in causes), default=math.inf)
        own = begun(entries[cluster], trails[cluster][1], began, math.inf)
        return next((each.answered - began for each in own if str(each) == write and each.code < 300), None)

    return eventually(took, f"the audit log to have {write}")


def until(condition: Callable[[], bool], what: str, scene: Scene) -> None:
    """Wait for it, and look seldom."""
    deadline = time.monotonic() + PATIENCE
    time.sleep(LOOK)  # a look at once would fall into what is measured
    while not condition():
        if time.monotonic() > deadline:
            configs = [each["status"]["conditions"] for each in scene.admin.list(CONFIG)][:1]
            raise TimeoutError(f"{what} takes more than {PATIENCE:g} s. {configs} {scene.last_words()}")
        time.sleep(LOOK)
