"""The cost of planning alone, without a cluster, for many DPUs in one tenant or spread over many."""

import dataclasses
import time
import tracemalloc
from collections.abc import Callable
from typing import Any

from dpu_operator.model.changes import Change, Changes
from dpu_operator.model.fields import name_of
from dpu_operator.observe.systemd_tree import load_tree
from dpu_operator.plan.node_index import indexed
from dpu_operator.plan.partial.replan import full_plan, partial_plan
from dpu_shared import node_report
from tools.bench.figures import ms, paired_ratio, percentile, ratio
from tools.bench.worlds import worlds

Raw = dict[str, Any]

_EVENTS = {
    "report": {node_report.STATE: "Degraded"},
    "cordon": {"machineconfiguration.openshift.io/desiredDrain": "drain-bench"},
}
"""Events on one DPU, expressed as annotations on its Node."""
_PARTIAL_SAMPLES = 200


def plans(*, sizes: tuple[int, int], tenants: tuple[int, ...], samples: int) -> tuple[Raw, Raw]:
    """Measure the CPU seconds for one full plan of each tenant, and how they scale with the DPUs in one tenant.

    - `plan_mib`: peak memory of these plans, excluding their input objects.
    - `plan_others_growth`: a plan's cost with the most tenants, divided by its cost with one other tenant.
    - `plan_report_growth`, `plan_cordon_growth`: the cost of replanning after that event with many DPUs, divided by the
      cost with few.

    Args:
        sizes: a small and a large DPU count.
        tenants: the tenant counts over which the large count is divided.
        samples: iterations over all sizes. Times are the minimum; growth is the median.
    """
    few, many = sizes
    most = tenants[-1]
    # This order makes the timings that are compared run back to back.
    full = {
        "few": _full_timer(few, 1, rounds=many // few),
        **{str(number): _full_timer(many, number) for number in tenants},
        "two": _full_timer(2 * many // most, 2, rounds=most // 2),
    }
    rounds = [{name: timer() for name, timer in full.items()} for _ in range(samples + 1)][1:]  # the first is a warm-up
    seconds = {name: min(timings[name] for timings in rounds) for name in full}
    growth = paired_ratio((timings[str(tenants[0])] / many, timings["few"] / few) for timings in rounds)
    others = paired_ratio((timings[str(most)] / most, timings["two"] / 2) for timings in rounds)
    raw = {"dpus": list(sizes), "seconds_of_few": round(seconds["few"], 4), "tenants": list(tenants)}
    shown = {str(number): round(seconds[str(number)], 3) for number in tenants}
    figures = {"plan_seconds": shown, "plan_growth": growth, "plan_others_growth": others}
    mib = {str(number): _mib(many, number) for number in tenants}
    figures["plan_mib"] = {name: round(value, 1) for name, value in mib.items()}
    figures["plan_mib_growth"] = ratio(mib[str(tenants[0])] / many, _mib(few, 1) / few)
    for event, annotations in _EVENTS.items():
        timers = [_partial_timer(dpus, annotations) for dpus in sizes]
        interleaved = [[timer() for timer in timers] for _ in range(_PARTIAL_SAMPLES)]
        among_few, among_many = (percentile(each, 50) for each in zip(*interleaved, strict=True))
        figures[f"plan_{event}_growth"] = ratio(among_many, among_few)
        raw[f"{event}_ms"] = [ms(among_few), ms(among_many)]
    return figures, raw


def _partial_timer(dpus: int, annotations: dict[str, str]) -> Callable[[], float]:
    """Return a function that times the replan after one DPU receives these annotations."""
    ((infra, tenant),) = worlds(dpus, 1)
    tree = load_tree({})
    _, basis = full_plan(infra, tenant, tree=tree)
    *others, before = infra.nodes
    after = before | {"metadata": before["metadata"] | {"annotations": before["metadata"]["annotations"] | annotations}}
    changes = Changes(nodes=(Change(name_of(before), before, after),))
    later = dataclasses.replace(infra, nodes=indexed(infra.nodes).updated((*others, after), changes.nodes))

    def timer() -> float:
        began = time.process_time()
        if not (basis and partial_plan(basis, changes, later, tenant, tree=tree)):
            full_plan(later, tenant, tree=tree)
        return time.process_time() - began

    return timer


def _mib(dpus: int, tenants: int) -> float:
    """Return the peak MiB allocated while planning all tenants. Plans and their bases are kept, as in the operator."""
    made = worlds(dpus, tenants)
    tree = load_tree({})
    tracemalloc.start()
    try:
        _kept = [full_plan(infra, tenant, tree=tree) for infra, tenant in made]
        return tracemalloc.get_traced_memory()[1] / 2**20
    finally:
        tracemalloc.stop()


def _full_timer(dpus: int, tenants: int, *, rounds: int = 1) -> Callable[[], float]:
    """Return a function that times one plan of each tenant.

    Use `rounds` to make short samples as long, and so as exposed to noise, as the others.
    """
    made = worlds(dpus, tenants)
    tree = load_tree({})

    def timer() -> float:
        began = time.process_time()
        for infra, tenant in made * rounds:
            full_plan(infra, tenant, tree=tree)
        return (time.process_time() - began) / rounds

    return timer
