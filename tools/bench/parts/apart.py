"""Tenant isolation: one tenant's sync latency while the other tenants are healthy and while they are failing."""

import random
import socket
import threading
import time
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any

from tools.bench.environment import Environment, say
from tools.bench.figures import percentile, ratio, summary
from tools.bench.parts.sync import LOST, PAUSES, RATE
from tools.bench.sides import CONFIG, COPIES, Side
from tools.lab.cluster.kubeconfig import Access
from tools.lab.operator_run import kubeconfig_secret, namespace
from tools.lab.tenant.credentials import HOSTS, printed
from tools.lab.tenant.tenant import NAMESPACE as OVN_NAMESPACE

FLOODED = "bench-flood"
"""A second OVN-Kubernetes namespace in the tenant cluster, so that the flood affects only one OVNKubeConfig."""

# The numbers of the failing tenants: one unresponsive, one with a bad credential, one flooded with changes.
UNREACHABLE = 101
REFUSED = 102
BUSY = 103

DAEMON_SETS = ("ovnkube-node", "ovnkube-node-dpu-host")

Raw = dict[str, Any]


def apart(environment: Environment, *, blocks: int, samples: int) -> tuple[Raw, Raw]:
    """Compare p99 sync latency while three other tenants are failing with p99 while all are healthy.

    Healthy and failing blocks alternate within one run.

    Args:
        environment: the running lab, with any number of tenants.
        blocks: the number of healthy and failing block pairs.
        samples: the number of changes per block.
    """
    environment.ensure_tenant()
    rng = random.Random(time.time_ns())
    _second_place(environment)
    spaces = {number: environment.add_tenant(number) for number in (UNREACHABLE, REFUSED)}
    spaces[BUSY] = environment.add_tenant(BUSY, tenantNamespace=FLOODED)
    for space in spaces.values():
        environment.wait_synced(space)
    found: dict[str, list[float]] = {"well": [], "in_trouble": []}
    lost = 0
    with environment.side("operator") as side, _flood(environment) as flood:
        for block in range(2 * blocks):
            state = ("well", "in_trouble")[block % 2]
            say(f"apart: block {block + 1} of {2 * blocks}, the others are {state.replace('_', ' ')}")
            with _inject_faults(environment, spaces, flood) if state == "in_trouble" else _none():
                side.wake()
                for _ in range(samples):
                    late = _sample(side)
                    lost += late >= LOST
                    found[state].append(late)
                    time.sleep(rng.uniform(*PAUSES))
    figures = {"others_p99_ratio": ratio(percentile(found["in_trouble"], 99), percentile(found["well"], 99))}
    return figures, {**{state: summary(values) for state, values in found.items()}, "lost": lost, "changes": flood.made}


def _sample(side: Side) -> float:
    change = side.change(CONFIG)
    at = side.seen(CONFIG, change, timeout=LOST)
    return LOST if at is None else at - change.sent


def _second_place(environment: Environment) -> None:
    admin = environment.tenant.admin
    namespace(admin, FLOODED)
    sources = [("v1/ConfigMap", name) for name in COPIES] + [("apps/v1/DaemonSet", name) for name in DAEMON_SETS]
    for kind, name in sources:
        source = admin.get(kind, name, OVN_NAMESPACE)
        meta = {"name": name, "namespace": FLOODED, "annotations": source["metadata"].get("annotations", {})}
        admin.apply({**{k: v for k, v in source.items() if k not in ("metadata", "status")}, "metadata": meta})
    for item in printed("", HOSTS, FLOODED):
        admin.apply(item)


@contextmanager
def _none() -> Iterator[None]:
    yield


@contextmanager
def _inject_faults(environment: Environment, spaces: dict[int, str], flood: "Flood") -> Iterator[None]:
    """Make one tenant's API server hang, make one reject the credential, and flood one with changes."""
    good = environment.lab.credentials.kubeconfig(server=environment.tenant.direct_url)
    with socket.create_server(("127.0.0.1", 0), backlog=128) as silent:
        port = silent.getsockname()[1]
        ca = environment.tenant.authority.cert
        bad = {
            UNREACHABLE: Access(f"https://127.0.0.1:{port}", ca, token="no-matter").kubeconfig(),
            REFUSED: Access(environment.tenant.direct_url, ca, token="not-a-token").kubeconfig(),
        }
        for number, text in bad.items():
            kubeconfig_secret(environment.admin, spaces[number], text)
        flood.on.set()
        try:
            yield
        finally:
            flood.on.clear()
            for number in bad:
                kubeconfig_secret(environment.admin, spaces[number], good)


class Flood:
    """Changes one object at a fixed rate while `on` is set."""

    def __init__(self, side: Side) -> None:
        self.on = threading.Event()
        self.made = 0
        self._side = side
        self._end = False
        self._thread = threading.Thread(target=self._run, name="flood", daemon=True)
        self._thread.start()

    def _run(self) -> None:
        while not self._end:
            if not self.on.wait(0.2):
                continue
            if not self.made % 50:
                self._side.wake()
            self._side.change(CONFIG)
            self.made += 1
            time.sleep(1 / RATE)

    def close(self) -> None:
        self._end = True
        self._thread.join(5)


@contextmanager
def _flood(environment: Environment) -> Iterator[Flood]:
    user = ("dpu-bench", ("system:masters",))
    tenant = environment.tenant.access(*user, direct=True)
    infra = environment.infra.access(*user, direct=True)
    with Side("flood", tenant=tenant, infra=infra, source_namespace=FLOODED, copy_namespace=f"tenant-{BUSY}") as side:
        flood = Flood(side)
        try:
            yield flood
        finally:
            flood.close()
