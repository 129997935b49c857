"""A fleet of DPUs in twenty tenants: what the operator costs, how fast it answers, and how that grows with the DPUs."""

import math
import random
import subprocess
import sys
import time
from collections import Counter
from collections.abc import Callable, Mapping
from typing import Any

from dpu_shared.node_report import State
from tools.bench import process
from tools.bench.figures import paced_summary, per_minute, percentile, ratio
from tools.bench.fleet import AGENTS, TENANTS, Fleet
from tools.bench.parts import pool_update
from tools.bench.parts.rest import SETTLE, _wait
from tools.bench.scene import RESOURCE, Scene, say
from tools.bench.trail import Entry, Trail, begun
from tools.lab.stage import CONFIG
from tools.lab.tenant.tenant import NAMESPACE as OVN_NAMESPACE
from tools.programs.waiting import eventually, processor_pace

COPY = "ovnkube-config"
PATIENCE = 60.0
"""Seconds for one answer of the operator."""
LOOK = 0.25
"""Seconds between two looks, which take the processors from what is measured. Milliseconds are read from the audit logs."""
_DRAIN = "machineconfiguration.openshift.io/desiredDrain"

Raw = dict[str, Any]


def fleet(scene: Scene, *, sizes: tuple[int, ...], samples: int, seconds: float) -> tuple[Raw, Raw]:
    """The figures are those of the second size, for which they have bounds.

    `_growth` is how many times a cost of the first size the last one has: by DPU, unless it concerns a single one. The sizes are measured
    minutes apart, so the times of a single one are compared at the same pace of the processor.
    Heartbeats grow with the fleet, and keep the lab busy on the operator's processors: `quiet` tells that from the number of DPUs itself.
    What an update of a pool costs is by DPU that is updated, with its host emptied and given back.

    Args:
        scene: without any tenant.
        sizes: how many DPUs, ever more; two sizes at least.
        samples: reports and cordons, at most one for each tenant.
        seconds: at rest.

    """
    raw: Raw = {}
    with Fleet(scene) as dpus:
        for size in sizes:
            dpus.grow(size)
            raw[str(size)] = _measure(scene, dpus, samples=samples, seconds=seconds)
    small, large, largest = (raw[str(size)] for size in (*sizes[:2], sizes[-1]))
    more = sizes[-1] / sizes[0]
    figures = {
        "fleet_rss_mib": large["rss_mib"],
        "fleet_report_seconds": large["report"]["max_ms"] / 1000,
        "fleet_cordon_seconds": large["cordon"]["max_ms"] / 1000,
        "fleet_copied_seconds": large["copied_seconds"],
        "fleet_start_seconds": large["start_seconds"],
        "fleet_status_seconds": large["status_seconds"],
        "fleet_status_first_line_seconds": large["status_first_line_seconds"],
        "fleet_gather_seconds": large["gather_seconds"],
        "fleet_requests_per_minute": large["requests_per_minute"],
        "fleet_rest_requests": large["requests_by_cluster"],
        "fleet_rest_cpu_percent": large["rest_cpu_percent"],
        "fleet_update_requests": {name: large["update"][name] for name in ("infra", "tenant")},
        "fleet_update_cpu_seconds": large["update"]["cpu_seconds"],
        "fleet_update_growth": round(ratio(_asked(largest), _asked(small)), 2),
        **{
            f"fleet_{event}_growth": ratio(largest[event]["paced_p50_ms"], small[event]["paced_p50_ms"])
            for event in ("report", "cordon", "quiet_report", "quiet_cordon")
        },
        "fleet_rss_growth": round(ratio(largest["rss_mib"], small["rss_mib"]) / more, 2),
        "fleet_start_growth": round(ratio(largest["start_cpu"], small["start_cpu"]) / more, 2),
        "fleet_rest_growth": round(ratio(largest["rest_cpu_percent"], small["rest_cpu_percent"]) / more, 2),
    }
    return figures, raw


def _asked(found: Raw) -> float:
    """Requests to both clusters for each DPU that is updated."""
    return float(found["update"]["infra"] + found["update"]["tenant"])


def _measure(scene: Scene, dpus: Fleet, *, samples: int, seconds: float) -> Raw:
    found = _restart(scene, dpus)
    found |= _rest(scene, seconds)
    found |= _single_dpus(scene, dpus, samples)
    found["update"] = pool_update.measure(scene, dpus)
    firsts, ends = zip(*(_ask(scene, "status") for _ in range(5)), strict=True)
    found |= {"status_first_line_seconds": percentile(firsts, 50), "status_seconds": percentile(ends, 50)}
    _, found["gather_seconds"] = _ask(scene, "gather", "--dest", str(scene.folder / f"{len(dpus.dpus)}.tar.gz"))
    found["peak_mib"] = process.resident_mib(scene.pid, "VmHWM")
    say(f"fleet: {len(dpus.dpus)} DPUs: {found}")
    return found


def _single_dpus(scene: Scene, dpus: Fleet, samples: int) -> Raw:
    """Reports and cordons, each while the other agents' heartbeats go on and, as `quiet`, while they don't."""
    rng = random.Random(time.time_ns())
    # Each of another tenant: what comes right after a reconcile waits for the pause between two.
    chosen = [rng.choice(dpus.dpus[number::TENANTS]) for number in rng.sample(range(TENANTS), samples)]

    def reports() -> Raw:
        return paced_summary([(took, processor_pace()) for dpu in chosen for took in _report(scene, dpus, dpu)])

    def cordons() -> Raw:
        return paced_summary([(_cordon(scene, dpu), processor_pace()) for dpu in chosen])

    found = {"report": reports()}
    # OpenShift's takes note of a cordon after 5 s. The lab's goes through all nodes at once, on the processors of what is measured.
    with scene.lab.without_mco():
        found["cordon"] = cordons()
        with dpus.without_heartbeats():
            return found | {"quiet_report": reports(), "quiet_cordon": cordons()}


def _restart(scene: Scene, dpus: Fleet) -> Raw:
    """From the start of the process until every tenant has what changed while none ran: its copy, and what an agent reported.

    `watching_seconds` is until its last watch in infra is open.
    """
    scene.stage.process.terminate()
    note, reporting = str(time.time_ns()), [f"{space}-dpu-00" for space in dpus.spaces]
    scene.tenant.admin.patch("v1/ConfigMap", COPY, {"data": {"note": note}}, OVN_NAMESPACE)
    _say(scene, dpus, reporting, State.DEGRADED)
    trail, user = scene.trails()["infra"]
    began, since = time.monotonic(), time.time()
    scene.stage.process.start()

    def copied() -> bool:
        copies = scene.admin.list("v1/ConfigMap", fields=f"metadata.name={COPY}")
        return len([each for each in copies if each["data"].get("note") == note]) == TENANTS

    def told(wanted: str) -> bool:
        return all(_said(scene, space) == wanted for space in dpus.spaces)

    _until(copied, "the change in all namespaces", scene)
    found = {"copied_seconds": round(time.monotonic() - began, 2)}
    _until(lambda: told("False"), "every status to tell of its DPU", scene)
    found |= {"start_seconds": round(time.monotonic() - began, 2), "start_cpu": process.cpu_seconds(scene.pid)}
    _say(scene, dpus, reporting, State.READY)
    _until(lambda: told("True"), "every DPU to be well again", scene)
    _wait(SETTLE, "fleet: settling", scene)
    watches = [each.received for each in begun(trail.read(), user, since, time.time()) if each.verb == "watch"]
    return found | {"watches": len(watches), "watching_seconds": round(max(watches) - since, 2)}


def _say(scene: Scene, dpus: Fleet, reporting: list[str], state: State) -> None:
    """Have the agents on these DPUs report."""
    for dpu in reporting:
        scene.admin.patch("v1/Node", dpu, {"metadata": {"annotations": dpus.report(dpu, state)}})


def _rest(scene: Scene, seconds: float) -> Raw:
    """Nothing happens but that agents and machines say that they live."""
    trails = scene.trails()
    for trail, _ in trails.values():
        trail.read()
    before, began, since = process.cpu_seconds(scene.pid), time.monotonic(), time.time()
    _wait(seconds, "fleet: at rest", scene)
    took = time.monotonic() - began
    asked = {name: begun(trail.read(), user, since, time.time()) for name, (trail, user) in trails.items()}
    return {
        "rest_cpu_percent": round((process.cpu_seconds(scene.pid) - before) / took * 100, 3),
        "rss_mib": process.resident_mib(scene.pid),
        "requests_per_minute": round(sum(map(len, asked.values())) / took * 60, 2),
        "requests_by_cluster": {name: per_minute(len(entries), took) for name, entries in asked.items()},
        "requests": {
            name: dict(Counter(f"{each.verb} {each.resource}" for each in entries)) for name, entries in asked.items()
        },
    }


def _report(scene: Scene, dpus: Fleet, dpu: str) -> list[float]:
    """From a report of an agent until the status says it: one that is not well, and then that it is."""
    space, took = dpu.partition("-dpu-")[0], []
    for state, wanted in ((State.DEGRADED, "False"), (State.READY, "True")):
        trails = scene.trails()
        _say(scene, dpus, [dpu], state)
        _until(lambda wanted=wanted: _said(scene, space) == wanted, f"the status to tell of {dpu}", scene)  # type: ignore[misc]
        took.append(_answered_after(trails, dpu, "infra", f"patch ovnkubeconfigs/{space}/{RESOURCE}/status"))
    return took


def _said(scene: Scene, space: str) -> str:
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
    _until(cordoned, f"{host} to be cordoned", scene)
    took = _answered_after(trails, dpu, "tenant", f"patch nodes/{host}")
    scene.admin.patch(kind, dpu, {"metadata": {"annotations": {_DRAIN: before}}, "spec": {"unschedulable": None}})
    _until(lambda: not cordoned(), f"{host} to be given back", scene)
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


def _ask(scene: Scene, *words: str) -> tuple[float, float]:
    """How long a command takes that an administrator runs: until its first line, and until its end."""
    command = [sys.executable, "-m", "dpu_operator.cli", *words, "--kubeconfig", str(scene.infra.admin_kubeconfig)]
    errors = scene.folder / "command.log"
    began = time.monotonic()
    with errors.open("w") as log, subprocess.Popen(command, stdout=subprocess.PIPE, stderr=log) as running:
        assert running.stdout is not None
        running.stdout.readline()
        first = time.monotonic() - began
        running.stdout.read()
    if running.returncode not in (0, 3):
        raise RuntimeError(errors.read_text())
    return round(first, 2), round(time.monotonic() - began, 2)


def _until(condition: Callable[[], bool], what: str, scene: Scene) -> None:
    deadline = time.monotonic() + PATIENCE
    time.sleep(LOOK)  # a look at once would fall into what is measured
    while not condition():
        if time.monotonic() > deadline:
            configs = [each["status"]["conditions"] for each in scene.admin.list(CONFIG)][:1]
            raise TimeoutError(f"{what} takes more than {PATIENCE:g} s. {configs} {scene.last_words()}")
        time.sleep(LOOK)
