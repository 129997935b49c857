"""What a plan costs by itself, without any cluster: for many DPUs, in one tenant and in many."""

import time
from typing import Any

from dpu_operator.observe.systemd_tree import load_tree
from dpu_operator.plan import plan
from tools.bench.figures import ratio
from tools.bench.worlds import worlds

Raw = dict[str, Any]


def plans(*, sizes: tuple[int, int], tenants: tuple[int, ...], samples: int) -> tuple[Raw, Raw]:
    """Processor seconds for one plan of each tenant, and how they grow with the DPUs of a single one.

    `plan_others_growth` is what a plan costs among the most tenants, in times what it costs beside one other of its size.

    Args:
        sizes: few DPUs, and many.
        tenants: among how many the many are divided.
        samples: of which the quickest counts.

    """
    few, many = sizes
    small = _seconds(few, 1, samples)
    seconds = {str(number): _seconds(many, number, samples) for number in tenants}
    growth = ratio(seconds[str(tenants[0])] / many, small / few)
    most = tenants[-1]
    others = ratio(seconds[str(most)] / most, _seconds(2 * many // most, 2, samples, rounds=most // 2) / 2)
    raw = {"dpus": list(sizes), "seconds_of_few": round(small, 4), "tenants": list(tenants)}
    shown = {name: round(value, 3) for name, value in seconds.items()}
    return {"plan_seconds": shown, "plan_growth": growth, "plan_others_growth": others}, raw


def _seconds(dpus: int, tenants: int, samples: int, *, rounds: int = 1) -> float:
    """For one plan of each tenant. With more rounds a sample is as long, and as much disturbed, as one that it is compared with."""
    made, tree = worlds(dpus, tenants), load_tree({})
    found = []
    for _ in range(samples + 1):  # the first one fills caches
        began = time.process_time()
        for infra, tenant in made * rounds:
            plan(infra, tenant, tree=tree)
        found.append(time.process_time() - began)
    return min(found[1:]) / rounds
