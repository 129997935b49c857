"""What a plan costs by itself, without any cluster: for many DPUs, in one tenant and in many."""

import dataclasses
import time
import tracemalloc
from collections.abc import Callable
from typing import Any

from dpu_operator.model.changes import Change, Changes
from dpu_operator.model.fields import name_of
from dpu_operator.observe.systemd_tree import load_tree
from dpu_operator.plan import full_plan, partial_plan
from dpu_operator.plan.node_index import indexed
from dpu_shared import node_report
from tools.bench.figures import ms, paired_ratio, percentile, ratio
from tools.bench.worlds import worlds

Raw = dict[str, Any]

_EVENTS = {
    "report": {node_report.STATE: "Degraded"},
    "cordon": {"machineconfiguration.openshift.io/desiredDrain": "drain-bench"},
}
"""What happens to one DPU, as annotations of its Node."""
_PARTIAL_SAMPLES = 200


def plans(*, sizes: tuple[int, int], tenants: tuple[int, ...], samples: int) -> tuple[Raw, Raw]:
    """Processor seconds for one full plan of each tenant, and how they grow with the DPUs of a single one.

    `plan_mib` is the most memory that these plans take beside the objects that they are made from.
    `plan_others_growth` is what a plan costs among the most tenants, in times what it costs beside one other of its size.
    `plan_report_growth` and `plan_cordon_growth` are what the plan after such a change costs among many DPUs, in times that among few.

    Args:
        sizes: few DPUs, and many.
        tenants: among how many the many are divided.
        samples: taken of all sizes in turns; the seconds are the quickest, a growth is that of the median turn.

    """
    few, many = sizes
    most = tenants[-1]
    # In this order, what is compared is timed one right after the other.
    full = {
        "few": _full_timer(few, 1, rounds=many // few),
        **{str(number): _full_timer(many, number) for number in tenants},
        "two": _full_timer(2 * many // most, 2, rounds=most // 2),
    }
    turns = [{name: timer() for name, timer in full.items()} for _ in range(samples + 1)][1:]  # the first fills caches
    seconds = {name: min(turn[name] for turn in turns) for name in full}
    growth = paired_ratio((turn[str(tenants[0])] / many, turn["few"] / few) for turn in turns)
    others = paired_ratio((turn[str(most)] / most, turn["two"] / 2) for turn in turns)
    raw = {"dpus": list(sizes), "seconds_of_few": round(seconds["few"], 4), "tenants": list(tenants)}
    shown = {str(number): round(seconds[str(number)], 3) for number in tenants}
    figures = {"plan_seconds": shown, "plan_growth": growth, "plan_others_growth": others}
    mib = {str(number): _mib(many, number) for number in tenants}
    figures["plan_mib"] = {name: round(value, 1) for name, value in mib.items()}
    figures["plan_mib_growth"] = ratio(mib[str(tenants[0])] / many, _mib(few, 1) / few)
    for event, annotations in _EVENTS.items():
        timers = [_partial_timer(dpus, annotations) for dpus in sizes]
        in_turns = [[timer() for timer in timers] for _ in range(_PARTIAL_SAMPLES)]
        among_few, among_many = (percentile(each, 50) for each in zip(*in_turns, strict=True))
        figures[f"plan_{event}_growth"] = ratio(among_many, among_few)
        raw[f"{event}_ms"] = [ms(among_few), ms(among_many)]
    return figures, raw


def _partial_timer(dpus: int, annotations: dict[str, str]) -> Callable[[], float]:
    """Gives the seconds of the plan after one of a tenant's DPUs got these annotations."""
    ((infra, tenant),), tree = worlds(dpus, 1), load_tree({})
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
    """The most that Python holds while each tenant is planned; as in the operator, each plan and its basis are kept."""
    made, tree = worlds(dpus, tenants), load_tree({})
    tracemalloc.start()
    try:
        _kept = [full_plan(infra, tenant, tree=tree) for infra, tenant in made]
        return tracemalloc.get_traced_memory()[1] / 2**20
    finally:
        tracemalloc.stop()


def _full_timer(dpus: int, tenants: int, *, rounds: int = 1) -> Callable[[], float]:
    """Gives the seconds for one plan of each tenant. With more rounds a sample is as long, and as much disturbed, as the others."""
    made, tree = worlds(dpus, tenants), load_tree({})

    def timer() -> float:
        began = time.process_time()
        for infra, tenant in made * rounds:
            full_plan(infra, tenant, tree=tree)
        return (time.process_time() - began) / rounds

    return timer
