"""A host on its way from its own network to that of its DPU: the next step, or what has to happen before it.

Each look begins at the first step that does not hold. So the way can be left anywhere, and goes on from there.
"""

from collections.abc import Iterator
from dataclasses import dataclass

from dpu_operator.kinds import NODE, Obj
from dpu_operator.model.clusters import InfraCluster
from dpu_operator.plan.conditions.hosts_configured import HOST_REMEDIES, host_state
from dpu_operator.plan.delivery.pool_state import role_label
from dpu_operator.plan.hosts.changes import changes
from dpu_operator.plan.hosts.compose import HostsPlan
from dpu_operator.plan.hosts.names import POOL
from dpu_operator.plan.hosts.obstacle import Obstacle
from dpu_operator.plan.hosts.passage import (
    Do,
    Done,
    Passage,
    Waits,
    closing,
    emptying,
    labelling,
    naming,
    patched,
    tainted,
    updating,
)
from dpu_operator.plan.objects import dig, name_of, text_at
from dpu_operator.plan.pods.serving import is_ready
from dpu_operator.plan.reports import report_on
from dpu_operator.reasons import Reason
from dpu_shared.host_config import HostConfig

ON_HOST = "ovnkube-node-dpu-host"
"""What the tenant's network operator runs on a host with a DPU."""


@dataclass(frozen=True, slots=True)
class Server:
    """The DPU that is to do a host's network."""

    name: str
    problem: Obstacle | None
    """Why it can't yet."""
    serves: bool
    """Whether its `ovnkube-node` is ready, which it is only once the host is left to it."""


def server_of(infra: InfraCluster, dpu: Obj) -> Server:
    """How a DPU is."""
    name = name_of(dpu)
    serves = any(is_ready(pod) for pod in infra.pods if text_at(pod, "spec", "nodeName") == name)
    return Server(name, _not_ready(infra, dpu), serves)


def _not_ready(infra: InfraCluster, dpu: Obj) -> Obstacle | None:
    name = name_of(dpu)
    if not infra.config["metadata"].get("uid"):
        return Obstacle(
            f"OVNKubeConfig {infra.owner} is not in the infra cluster.",
            "Apply it, and wait until HostsConfigured is True.",
        )
    state, words = host_state(dpu, HostConfig.from_spec(infra.spec.get("hostConfig") or {}).config_hash())
    report = report_on(dpu)
    if state is not Reason.READY and not (state is Reason.DEGRADED and report and report.can_serve):
        return Obstacle(f"The DPU {name} is not ready for its host: {words}.", HOST_REMEDIES[state])
    if not is_ready(dpu) or dig(dpu, "spec", "unschedulable"):
        return Obstacle(f"The DPU {name} takes no pods now.", "Wait until its Node is Ready, and uncordon it.")
    return None


def refusal(found: HostsPlan, now: Passage, server: Server | None) -> Obstacle | None:
    """Why a host can't be handed over at all; None where it can, and where that has begun, for then it has to end.

    Args:
        found: what the tenant needs for its hosts.
        now: the host.
        server: its DPU, where one is mapped to it.

    """
    if server is not None and (now.tainted or now.in_pool or now.handed):
        return None
    own = next((why for why in found.obstacles if why.host == now.name or not (why.host or found.objects)), None)
    if own is not None:
        return own
    if server is None:
        hosts = ", ".join(host.name for host in found.hosts) or "none"
        return Obstacle(f"No DPU is mapped to {now.name}.", f"Hosts that can be handed over: {hosts}.")
    wanted = changes(found.objects, now.side.live)
    lacking = next((each for each in wanted if each.ref.kind != NODE or each.ref.name == now.name), None)
    if lacking is not None:
        return Obstacle(
            f"The tenant is not prepared: {lacking.ref} is missing or otherwise.",
            "Run `dpu-operator hosts` with --apply first.",
        )
    return server.problem


def next_step(now: Passage, server: Server) -> Do | Waits | Done:
    """What is to be done now."""
    if now.held:
        return Waits(f"the DPU {server.name} to be back: the operator has drained {now.name} for its reboot")
    return next(_way(now, server), Done(f"{server.name} does the network of {now.name}."))


def _way(now: Passage, server: Server) -> Iterator[Do | Waits]:
    key, value = now.network_label
    if not now.in_pool:
        yield from closing(now)
        yield from emptying(now)
        yield from _waiting(server)
        yield Do(
            f"Put {now.name} into the pool {POOL}, for which it reboots without Open vSwitch.",
            labelling(now, role_label(POOL), "", unschedulable=None),
        )
    if not now.runs(POOL):
        yield from updating(now, POOL)
    if not now.handed:
        yield from closing(now)
        yield from emptying(now)
        if not now.has_function():
            yield Waits(f"the SR-IOV network operator to offer the virtual functions of {now.name}")
        yield from _waiting(server)
        yield Do(f"Leave the network of {now.name} to {server.name}.", labelling(now, key, value))
    yield from naming(now)
    if not now.pod_is_ready(ON_HOST):
        yield Waits(f"the pod of {ON_HOST} on {now.name} to be ready")
    if not server.serves:
        yield Waits(f"the pod of ovnkube-node on {server.name} to be ready")
    if not is_ready(now.node):
        yield Waits(f"{now.name} to be Ready")
    if dig(now.node, "spec", "unschedulable") or not now.tainted:
        yield Do(f"Uncordon {now.name}.", patched(now, spec={"unschedulable": None, "taints": tainted(now)}))


def _waiting(server: Server) -> Iterator[Waits]:
    if server.problem is not None:
        yield Waits(f"its DPU. {server.problem.message}")
