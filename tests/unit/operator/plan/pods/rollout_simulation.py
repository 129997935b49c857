"""Simulates a rollout to a pool of DPUs in five-second steps: the DaemonSet controller, kubelets and hosts.

The controller follows kubernetes' pkg/controller/daemon/update.go: maxUnavailable, minReadySeconds, OnDelete.
"""

import copy
import dataclasses
import datetime as dt
import random

from dpu_operator.model.clusters import TenantKey, Visibility
from dpu_operator.model.kinds import POD
from dpu_operator.model.leases import HostLeases
from dpu_operator.plan.nodes.host_label import DPU_HOST_LABEL
from dpu_operator.plan.objects import content_hash
from dpu_operator.plan.tenant.topology import VERSION_ANNOTATION
from dpu_shared import node_report
from tests.unit.operator.example_world import NOW, OPERAND, POOL, healthy

TICK = 5
STARTS, HOST_FOLLOWS = 20, 15
"""Seconds from a pod's start until it is ready, and from then until its host is ready."""
LEASE = 40
GENERATION = "deprecated.daemonset.template.generation"


def image(number):
    return f"registry.example/ovnkube@sha256:{number:064}"


@dataclasses.dataclass
class Dpu:
    """One DPU with its pod and its host. `breaks` is the way in which a release fails on it."""

    name: str
    image: str
    revision: int
    made: int = -90000
    ends: int | None = None
    renewed: int = 0
    died: int | None = None
    host_dead: bool = False
    own_network: bool = False
    breaks: str = ""

    @property
    def host(self):
        return self.name.replace("dpu", "dpu-host")

    def ready_since(self, now):
        """Return when its pod became ready, or None. `flaps` fails 30 s later; with a dead host it never starts."""
        since = self.made + STARTS
        fails = (
            self.breaks in ("pod", "crash")
            or self.own_network
            or (self.host_dead and self.made > 0)
            or (self.breaks == "flaps" and now >= since + 30)
        )
        return None if fails or self.died is not None or self.ends is not None or now < since else since


class Fleet:
    """The whole pool, with the operator's plans executed against it.

    `size` is the number of DPUs, and `at_once` is the pool's maxUnavailable. `seed` determines the order in which the
    controller visits nodes, which is random in a Go map. `counts_old` is whether the controller counts old unavailable
    pods, as it does since Kubernetes 1.36.
    """

    def __init__(self, size=5, at_once=1, *, seed=0, counts_old=True):
        self.world = healthy()
        self.now = self._reported = 0
        self.counts_old = counts_old
        self._random = random.Random(seed)
        self._breaks = {}
        self._last_status = None
        for key in (TenantKey.NODE_DAEMON_SET, TenantKey.DPU_HOST_DAEMON_SET):
            self.world.edit_tenant(key, lambda o: o["metadata"]["annotations"].update({VERSION_ANNOTATION: "4.22.1"}))
        self.world.config["spec"]["ovnKubeImage"] = image(0)
        self.world.edit(POOL, lambda pool: pool["spec"].update(maxUnavailable=at_once))
        self._grow(size)
        self.dpus = [Dpu(f"dpu-{i}", image(0), 1) for i in range(size)]
        self.revision, self._template = 1, ""
        self.most_away = 0
        self.changed = []
        self._observe()
        self.world.converge()
        self._template = self._hash()
        self._status()
        self._observe()
        self.world.converge()
        self._status()
        self.at_rest = copy.deepcopy(self.world.live(OPERAND))

    def _grow(self, size):
        node = next(self.world.live(ref) for ref in self.world.nodes() if ref.name == "dpu-0")
        host = next(n for n in self.world.tenant.nodes if n["metadata"]["name"] == "dpu-host-0")
        hosts = [n for n in self.world.tenant.nodes if not n["metadata"]["name"].startswith("dpu-host-")]
        for i in range(size):
            fresh, twin = copy.deepcopy(node), copy.deepcopy(host)
            fresh["metadata"] |= {"name": f"dpu-{i}", "uid": f"node-{i}"}
            fresh["metadata"]["annotations"]["dpu.openshift.io/tenant-node"] = f"dpu-host-{i}"
            twin["metadata"] |= {"name": f"dpu-host-{i}", "uid": f"host-{i}"}
            self.world.server.put(fresh)
            hosts.append(twin)
        self.world.tenant = dataclasses.replace(self.world.tenant, nodes=tuple(hosts))

    # Methods for tests

    def release(self, number, breaks=""):
        """Switch to another release, which fails in the way that `breaks` names."""
        self._breaks[image(number)] = breaks
        self.world.config["spec"]["ovnKubeImage"] = image(number)

    def repair(self):
        """Remove the cause of all release failures."""
        self._breaks.clear()
        for dpu in self.dpus:
            if dpu.breaks:
                dpu.breaks, dpu.made = "", self.now

    def run(self, seconds, *, until=lambda: False, every=TICK):
        """Advance time. The operator plans after a change or at its wake-up time, at most once per `every` seconds."""
        seen = None
        wake_at = None
        for _ in range(seconds // TICK):
            self.now += TICK
            if self.now % every == 0:
                self._observe()
                infra, nodes = self.world.infra_changes, self.world.tenant.nodes
                snapshot = (infra["pods"], nodes, self.world.live(OPERAND), self.world.tenant.leases.expired)
                if snapshot != seen or (wake_at and wake_at <= NOW + dt.timedelta(seconds=self.now)):
                    plan = self.world.plan()
                    if plan.steps:
                        self._execute(plan.steps)
                        self._template_counted()
                        plan = self.world.plan()
                    wake_at = plan.wake_at
                    seen = snapshot
            self._controller()
            self._hosts()
            if until():
                break
        self._observe()
        return self.world.plan()

    def on(self, number):
        """Return the DPUs that run this release."""
        return [dpu.name for dpu in self.dpus if dpu.image == image(number)]

    def serves(self, dpu):
        return dpu.ready_since(self.now) is not None and dpu.breaks not in ("host", "lease")

    # Simulated controllers

    def _execute(self, steps):
        self.world.do([step for step in steps if step.ref.kind != POD])
        deleted = {step.ref.name for step in steps if step.ref.kind == POD}
        for dpu in self.dpus:
            if self._pod(dpu)["metadata"]["name"] in deleted:
                dpu.ends = self.now + TICK

    def _hash(self):
        return content_hash(self.world.live(OPERAND)["spec"]["template"])

    def _template_counted(self):
        """Increase the template generation if the template has changed, as the API server does."""
        if self._hash() != self._template:
            self._template = self._hash()
            self.revision += 1
            self.world.edit(OPERAND, lambda o: o["metadata"]["annotations"].update({GENERATION: str(self.revision)}))

    def _controller(self):
        live = self.world.live(OPERAND)
        there = live["spec"]["template"]["spec"]["containers"][-1]["image"]
        for dpu in self.dpus:  # the core loop: recreate pods that have terminated
            if dpu.ends is not None and dpu.ends <= self.now and dpu.died is None:
                dpu.image, dpu.revision, dpu.made, dpu.ends = there, self.revision, self.now, None
                dpu.breaks = self._breaks.get(there, "")
                self.changed.append(dpu.name)
        if live["spec"]["updateStrategy"]["type"] == "RollingUpdate":
            self._roll(live["spec"]["updateStrategy"]["rollingUpdate"]["maxUnavailable"])
        self.most_away = max(self.most_away, sum(dpu.ready_since(self.now) is None for dpu in self.dpus))
        self._status()

    def _roll(self, allowed):
        unavailable, replace, candidates = 0, [], []
        for dpu in self._random.sample(self.dpus, len(self.dpus)):
            since = dpu.ready_since(self.now)
            available = since is not None and since + 40 <= self.now
            if dpu.ends is not None:
                unavailable += 1
            elif dpu.revision == self.revision:
                unavailable += not available
            elif not available:
                replace.append(dpu)
                unavailable += self.counts_old
            else:
                candidates.append(dpu)
        for dpu in (*replace, *candidates[: max(0, allowed - unavailable)]):
            dpu.ends = self.now + TICK

    def _status(self):
        ready = sum(dpu.ready_since(self.now) is not None for dpu in self.dpus)
        updated = sum(dpu.revision == self.revision and dpu.ends is None for dpu in self.dpus)
        live = self.world.live(OPERAND)
        snapshot = (live["metadata"]["generation"], len(self.dpus), updated, ready)
        if snapshot != self._last_status:  # write the status only if it has changed
            self._last_status = snapshot
            self.world.daemon_set_controller(wanted=len(self.dpus), updated=updated, ready=ready)

    def _hosts(self):
        for dpu in self.dpus:
            if dpu.ready_since(self.now) is not None and dpu.breaks not in ("host", "lease"):
                dpu.renewed = self.now

    def _host_is_ready(self, dpu):
        since = dpu.ready_since(self.now)
        if dpu.host_dead or dpu.died is not None or (dpu.breaks == "host" and self.now >= dpu.made + LEASE):
            return False
        return dpu.breaks == "lease" or dpu.renewed + LEASE > self.now or (since or self.now) + HOST_FOLLOWS < self.now

    def _observe(self):
        """Update the objects that the operator observes."""
        hosts = {dpu.host: dpu for dpu in self.dpus}
        nodes = []
        for node in self.world.tenant.nodes:
            dpu = hosts.get(node["metadata"]["name"])
            ready = dpu is None or dpu.own_network or self._host_is_ready(dpu)
            if dpu is not None and dpu.own_network:
                node["metadata"]["labels"].pop(DPU_HOST_LABEL, None)
            nodes.append(
                {**node, "status": {**node["status"], "conditions": [{"type": "Ready", "status": str(ready)}]}}
            )
        leases = {
            dpu.host: {"spec": {"leaseDurationSeconds": LEASE, "renewTime": _time(dpu.renewed)}} for dpu in self.dpus
        }
        leases = HostLeases(leases, NOW + dt.timedelta(seconds=self.now))
        self.world.tenant = dataclasses.replace(self.world.tenant, nodes=tuple(nodes), leases=leases)
        self.world.infra_changes |= {
            "now": NOW + dt.timedelta(seconds=self.now),
            "pods": tuple(self._pod(dpu) for dpu in self.dpus),
            "pods_visibility": Visibility.PRESENT,
        }
        is_due = self.now >= self._reported + 60
        self._reported = self.now if is_due else self._reported
        for ref in self.world.nodes():
            dpu = next((each for each in self.dpus if each.name == ref.name), None)
            if is_due and dpu is not None and dpu.died is None:
                self.world.server.patch_now(ref, {"metadata": {"annotations": {node_report.TIME: _time(self.now)}}})
            if dpu is not None and dpu.died is not None and len(self.world.live(ref)["status"]["conditions"][0]) > 2:
                self.world.edit(ref, lambda o: o["status"].update(conditions=[{"type": "Ready", "status": "Unknown"}]))

    def _pod(self, dpu):
        since = dpu.ready_since(self.now)
        if dpu.ends is not None and dpu.died is None:
            since = dpu.made + STARTS  # the kubelet has not reported the termination yet
        restarts = 5 if dpu.breaks == "crash" and self.now >= dpu.made + STARTS else 0
        ended = {"lastState": {"terminated": {"exitCode": 1, "message": "F0520 no such thing"}}} if restarts else {}
        turned = dpu.died or (dpu.made + (STARTS + 30 if dpu.breaks == "flaps" else 0) if since is None else since)
        container = {
            "name": "ovnkube-controller",
            "image": dpu.image,
            "ready": since is not None,
            "restartCount": restarts,
        }
        deleted = {"deletionTimestamp": _time(dpu.ends)} if dpu.ends is not None else {}
        return {
            "metadata": {
                "name": f"pod-{dpu.name}-{dpu.revision}",
                "creationTimestamp": _time(dpu.made),
                "labels": {
                    "pod-template-generation": str(dpu.revision),
                    "controller-revision-hash": f"h{dpu.revision}",
                },
                **deleted,
            },
            "spec": {"nodeName": dpu.name},
            "status": {
                "conditions": [
                    {"type": "Ready", "status": str(since is not None), "lastTransitionTime": _time(turned)},
                ],
                "initContainerStatuses": [{"name": "wait-for-mapping", "state": {"running": {}}}] * dpu.own_network,
                "containerStatuses": [{**container, "state": {"running": {}}, **ended}],
            },
        }


def _time(seconds):
    return (NOW + dt.timedelta(seconds=seconds)).isoformat().replace("+00:00", "Z")


def condition(plan, kind="OvnKubeReady"):
    """Return the condition's reason and message."""
    found = next(c for c in plan.conditions if c.type == kind)
    return str(found.reason), found.message
