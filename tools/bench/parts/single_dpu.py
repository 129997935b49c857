"""Single-DPU latencies in a fleet: from an agent report to the status, and from a DPU's cordon to its host's cordon."""

import math
import random
import time
from collections.abc import Callable, Mapping, Sequence
from contextlib import ExitStack
from typing import Any

from dpu_shared.node_report import State
from tools.bench.environment import RESOURCE, Scene
from tools.bench.figures import summary
from tools.bench.fleet import AGENTS, TENANTS, Fleet
from tools.bench.trail import Entry, Trail, begun
from tools.lab.stage import CONFIG
from tools.programs.waiting import eventually

PATIENCE = 60.0
"""Timeout in seconds for one reaction of the operator."""
LOOK = 0.25
"""Polling interval in seconds. It is long because polling costs CPU; exact times come from the audit logs."""
_DRAIN = "machineconfiguration.openshift.io/desiredDrain"

Raw = dict[str, Any]


def measure(fleets: Sequence[tuple[Scene, Fleet]], *, samples: int) -> list[Raw]:
    """Time `report` and `cordon` in each fleet. Samples alternate between fleets so that all see the same load."""
    rng = random.Random(time.time_ns())
    took: list[dict[str, list[float]]] = [{"report": [], "cordon": []} for _ in fleets]
    # Use a different tenant each time: an event right after a reconcile would wait for the rate limit.
    turns = [
        (*fleets[which], rng.choice(fleets[which][1].dpus[number % TENANTS :: TENANTS]), took[which])
        for number in range(samples)
        for which in rng.sample(range(len(fleets)), len(fleets))
    ]
    for scene, dpus, dpu, times in turns:
        times["report"] += _report(scene, dpus, dpu)
    with ExitStack() as stack:
        # Pause the lab's machine-config-operator, which would immediately scan all nodes and compete for CPU.
        # OpenShift's reacts to a cordon only after 5 s.
        for scene, _ in fleets:
            stack.enter_context(scene.lab.without_mco())
        for scene, _, dpu, times in turns:
            times["cordon"].append(_cordon(scene, dpu))
    return [{event: summary(seconds) for event, seconds in times.items()} for times in took]


def have_report(scene: Scene, dpus: Fleet, reporting: list[str], state: State) -> None:
    """Write an agent report with this state on each of the DPUs."""
    for dpu in reporting:
        scene.admin.patch("v1/Node", dpu, {"metadata": {"annotations": dpus.report(dpu, state)}})


def _report(scene: Scene, dpus: Fleet, dpu: str) -> list[float]:
    """Time how long the status takes to reflect an agent report, first Degraded and then Ready."""
    space, took = dpu.partition("-dpu-")[0], []
    for state, wanted in ((State.DEGRADED, "False"), (State.READY, "True")):
        trails = scene.trails()
        have_report(scene, dpus, [dpu], state)
        until(lambda wanted=wanted: said(scene, space) == wanted, f"the status to tell of {dpu}", scene)  # type: ignore[misc]
        took.append(_answered_after(trails, dpu, "infra", f"patch ovnkubeconfigs/{space}/{RESOURCE}/status"))
    return took


def said(scene: Scene, space: str) -> str:
    """Return the status of a tenant's HostsConfigured condition."""
    return str(scene.stage.conditions(space, RESOURCE)["HostsConfigured"]["status"])


def _cordon(scene: Scene, dpu: str) -> float:
    """Cordon a DPU as the machine-config-operator does before a drain, and time until its host is cordoned."""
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
    """Return the seconds from the arrival of the benchmark's DPU patch to the response to the operator's `write`."""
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
    """Poll slowly until the condition is true."""
    deadline = time.monotonic() + PATIENCE
    time.sleep(LOOK)  # polling immediately would disturb the measurement
    while not condition():
        if time.monotonic() > deadline:
            configs = [each["status"]["conditions"] for each in scene.admin.list(CONFIG)][:1]
            raise TimeoutError(f"{what} takes more than {PATIENCE:g} s. {configs} {scene.last_words()}")
        time.sleep(LOOK)
