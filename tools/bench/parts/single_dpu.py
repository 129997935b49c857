"""Single-DPU latencies in a fleet: from an agent report to the status, and from a DPU's cordon to its host's cordon."""

import math
import random
import time
from collections.abc import Callable, Mapping, Sequence
from contextlib import ExitStack
from typing import Any

from dpu_shared.node_report import State
from tools.bench.environment import RESOURCE, Environment
from tools.bench.figures import summary
from tools.bench.fleet import AGENTS, TENANTS, Fleet
from tools.bench.trail import Entry, Trail, requests_in_window
from tools.lab.stage import CONFIG
from tools.programs.waiting import eventually

TIMEOUT = 60.0
"""Timeout in seconds for one reaction of the operator."""
POLL_INTERVAL = 0.25
"""Polling interval in seconds. It is long because polling costs CPU; exact times come from the audit logs."""
_DRAIN = "machineconfiguration.openshift.io/desiredDrain"

Raw = dict[str, Any]


def measure(fleets: Sequence[tuple[Environment, Fleet]], *, samples: int) -> list[Raw]:
    """Time `report` and `cordon` in each fleet. Samples alternate between fleets so that all see the same load."""
    rng = random.Random(time.time_ns())
    took: list[dict[str, list[float]]] = [{"report": [], "cordon": []} for _ in fleets]
    # Use a different tenant each time: an event right after a reconcile would wait for the rate limit.
    rounds = [
        (*fleets[which], rng.choice(fleets[which][1].dpus[number % TENANTS :: TENANTS]), took[which])
        for number in range(samples)
        for which in rng.sample(range(len(fleets)), len(fleets))
    ]
    for environment, dpus, dpu, times in rounds:
        times["report"] += _report(environment, dpus, dpu)
    with ExitStack() as stack:
        # Pause the lab's machine-config-operator, which would immediately scan all nodes and compete for CPU.
        # OpenShift's reacts to a cordon only after 5 s.
        for environment, _ in fleets:
            stack.enter_context(environment.lab.without_mco())
        for environment, _, dpu, times in rounds:
            times["cordon"].append(_cordon(environment, dpu))
    return [{event: summary(seconds) for event, seconds in times.items()} for times in took]


def write_reports(environment: Environment, dpus: Fleet, reporting: list[str], state: State) -> None:
    """Write an agent report with this state on each of the DPUs."""
    for dpu in reporting:
        environment.admin.patch("v1/Node", dpu, {"metadata": {"annotations": dpus.report(dpu, state)}})


def _report(environment: Environment, dpus: Fleet, dpu: str) -> list[float]:
    """Time how long the status takes to reflect an agent report, first Degraded and then Ready."""
    space = dpu.partition("-dpu-")[0]
    took = []
    for state, wanted in ((State.DEGRADED, "False"), (State.READY, "True")):
        trails = environment.trails()
        write_reports(environment, dpus, [dpu], state)
        until(
            lambda wanted=wanted: hosts_configured(environment, space) == wanted,  # type: ignore[misc]
            f"the status to report {dpu}",
            environment,
        )
        took.append(_status_latency(trails, dpu, "infra", f"patch ovnkubeconfigs/{space}/{RESOURCE}/status"))
    return took


def hosts_configured(environment: Environment, space: str) -> str:
    """Return the status of a tenant's HostsConfigured condition."""
    return str(environment.stage.conditions(space, RESOURCE)["HostsConfigured"]["status"])


def _cordon(environment: Environment, dpu: str) -> float:
    """Cordon a DPU as the machine-config-operator does before a drain, and time until its host is cordoned."""
    host = f"{dpu}-host"
    kind = "v1/Node"

    def cordoned() -> bool:
        return bool(environment.tenant.admin.get(kind, host)["spec"].get("unschedulable"))

    before = environment.admin.get(kind, dpu)["metadata"]["annotations"].get(_DRAIN)
    trails = environment.trails()
    notes = {_DRAIN: "drain-bench"}
    environment.admin.patch(kind, dpu, {"metadata": {"annotations": notes}, "spec": {"unschedulable": True}})
    until(cordoned, f"{host} to be cordoned", environment)
    took = _status_latency(trails, dpu, "tenant", f"patch nodes/{host}")
    environment.admin.patch(kind, dpu, {"metadata": {"annotations": {_DRAIN: before}}, "spec": {"unschedulable": None}})
    until(lambda: not cordoned(), f"{host} to be uncordoned", environment)
    return took


def _status_latency(trails: Mapping[str, tuple[Trail, str]], dpu: str, cluster: str, write: str) -> float:
    """Return the seconds from the arrival of the benchmark's DPU patch to the response to the operator's `write`."""
    entries: dict[str, list[Entry]] = {name: [] for name in trails}

    def took() -> float | None:
        for name, (trail, _) in trails.items():
            entries[name] += trail.read()
        causes = (each for each in entries["infra"] if str(each) == f"patch nodes/{dpu}" and each.user != AGENTS)
        began = min((each.received for each in causes), default=math.inf)
        own = requests_in_window(entries[cluster], trails[cluster][1], began, math.inf)
        return next((each.completed - began for each in own if str(each) == write and each.code < 300), None)

    return eventually(took, f"the audit log to have {write}")


def until(condition: Callable[[], bool], what: str, environment: Environment) -> None:
    """Poll slowly until the condition is true."""
    deadline = time.monotonic() + TIMEOUT
    time.sleep(POLL_INTERVAL)  # polling immediately would disturb the measurement
    while not condition():
        if time.monotonic() > deadline:
            configs = [each["status"]["conditions"] for each in environment.admin.list(CONFIG)][:1]
            raise TimeoutError(f"Timed out after {TIMEOUT:g} s waiting for {what}. {configs} {environment.log_tail()}")
        time.sleep(POLL_INTERVAL)
