"""Whether the operator's memory grows with deleted resources and lost tenant connections."""

from typing import Any

from tools.bench import process
from tools.bench.environment import TENANT, Environment, say
from tools.bench.figures import ratio
from tools.bench.parts.first import clear
from tools.bench.parts.rest import SETTLE, wait

UNREACHABLE = "TenantClusterApiServerUnreachable"
SAMPLE_EVERY = 25
"""Cycles between two memory samples in the raw figures, which show whether memory levels off or keeps growing."""

Raw = dict[str, Any]


def churn(environment: Environment, *, cycles: int) -> tuple[Raw, Raw]:
    """Compare the resident memory of one operator process when it is fresh and after both kinds of cycle.

    Both readings are taken at rest, with one tenant in service. Unlike in the other parts, the operator reaches the
    tenant through the lab's proxy, which can cut the connections.
    """
    environment.stage.kubeconfigs(TENANT)
    fresh = _memory_at_rest(environment)
    raw: Raw = {"cycles": cycles, "fresh_mib": fresh}
    for name, cycle in (("recreations", _recreate), ("reconnections", _reconnect)):
        samples = []
        for done in range(1, cycles + 1):
            cycle(environment)
            if done % SAMPLE_EVERY == 0:
                samples.append(process.resident_mib(environment.pid))
                say(f"churn: {done} of {cycles} {name}: {samples[-1]} MiB")
        raw[f"during_{name}_mib"] = samples
    raw["final_mib"] = _memory_at_rest(environment)
    raw["peak_mib"] = process.resident_mib(environment.pid, "VmHWM")
    return {"churn_memory_ratio": ratio(raw["final_mib"], fresh)}, raw


def _memory_at_rest(environment: Environment) -> float:
    environment.ensure_tenant()
    wait(SETTLE, "churn: settling", environment)
    return process.resident_mib(environment.pid)


def _recreate(environment: Environment) -> None:
    clear(environment)
    environment.create()
    environment.wait_synced(TENANT)


def _reconnect(environment: Environment) -> None:
    for mode, unreachable in (("cut", "True"), ("pass", "False")):
        environment.tenant.network().set(mode)
        environment.stage.wait_condition(UNREACHABLE, unreachable)
