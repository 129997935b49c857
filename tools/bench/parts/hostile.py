"""One misbehaving tenant among 20: the latency of another tenant's copies, and the operator's memory."""

import random
import time
from pathlib import Path
from typing import Any

from dpu_operator.model.clusters import TenantKey
from tools.bench import process
from tools.bench.environment import TENANT, Environment, say
from tools.bench.figures import percentile, ratio, summary
from tools.bench.hostile_server import BEHAVIOURS
from tools.bench.parts.rest import SETTLE, TENANTS
from tools.bench.parts.sync import LOST, PAUSES
from tools.bench.sides import CONFIG, Side
from tools.lab.cluster.kubeconfig import Access
from tools.lab.operator_run import kubeconfig_secret
from tools.lab.tenant.tenant import NAMESPACE as OVN_NAMESPACE
from tools.programs.ports import free_port

Raw = dict[str, Any]


def hostile(environment: Environment, *, samples: int) -> tuple[Raw, Raw]:
    """For each misbehaviour, measure one block of changes before it and one from the moment it starts.

    The latencies of all blocks of a kind are pooled. The memory result is the highest peak divided by idle memory.
    """
    environment.ensure_tenant()
    spaces = [TENANT, *(environment.add_tenant(number) for number in range(2, TENANTS + 1))]
    for space in spaces:
        environment.wait_served(space, timeout=180)
    time.sleep(SETTLE)
    environment.close_idle_connections()
    at_rest = process.resident_mib(environment.pid)
    culprit = spaces[-1]
    port = free_port()
    honest = environment.lab.credentials.kubeconfig(server=environment.tenant.direct_url)
    undisturbed: list[float] = []
    disturbed: list[float] = []
    raw: Raw = {}
    with _server(environment, port), environment.side("operator") as side:
        for behaviour, description in BEHAVIOURS.items():
            say(f"hostile: {description}")
            undisturbed += _latencies(side, samples)
            Path(f"/proc/{environment.pid}/clear_refs").write_text("5")  # resets the peak
            access = Access(f"https://127.0.0.1:{port}/{behaviour}", environment.tenant.authority.cert, token="any")
            kubeconfig_secret(environment.admin, culprit, access.kubeconfig())
            latencies = _latencies(side, samples)
            disturbed += latencies
            raw[behaviour] = summary(latencies) | {
                "peak_mib": process.resident_mib(environment.pid, "VmHWM"),
                "reason": environment.stage.conditions(culprit)["TenantObjectsSynced"]["reason"],
            }
            kubeconfig_secret(environment.admin, culprit, honest)
            environment.wait_synced(culprit, timeout=300)
    figures = {
        f"hostile_ratio_p{each}": ratio(percentile(disturbed, each), percentile(undisturbed, each)) for each in (50, 99)
    }
    figures["hostile_memory_ratio"] = ratio(max(each["peak_mib"] for each in raw.values()), at_rest)
    return figures, raw | {"at_rest": summary(undisturbed) | {"mib": at_rest}, "disturbed": summary(disturbed)}


def _server(environment: Environment, port: int) -> process.Child:
    admin = environment.tenant.admin
    objects = {"nodes": admin.list("v1/Node")}
    for ref in (key.ref(OVN_NAMESPACE) for key in TenantKey):
        if found := admin.find(f"{ref.kind.api_version}/{ref.kind.kind}", ref.name, ref.namespace):
            objects.setdefault(ref.kind.plural, []).append(found)
    pair = environment.tenant.authority.server()
    return process.Child("tools.bench.hostile_server", {"objects": objects, "pair": pair.cert + pair.key, "port": port})


def _latencies(side: Side, samples: int) -> list[float]:
    side.wake()
    latencies = []
    for _ in range(samples):
        change = side.change(CONFIG)
        seen = side.seen(CONFIG, change, timeout=LOST)
        latencies.append(LOST if seen is None else seen - change.sent)
        time.sleep(random.uniform(*PAUSES))
    return latencies
