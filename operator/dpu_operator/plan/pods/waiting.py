"""For each DPU whose ovnkube-node is not ready: at which step it waits, and whose turn it is.

The steps are ovnkube's own, in DPU mode, found by running it: it starts over until its host's side has written what it
needs on the tenant's node, so that early restarts are no failure.
"""

import datetime as dt
from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass

from dpu_operator.kinds import Obj
from dpu_operator.model.clusters import InfraCluster, LinkState, TenantCluster, Visibility
from dpu_operator.model.fields import condition, dig, is_ready, list_at, map_at, moment, name_of, text_at
from dpu_operator.model.shell import quoted
from dpu_operator.plan.node_index import indexed
from dpu_operator.plan.nodes.overrides import override_variables
from dpu_operator.plan.pods import serving, underlay
from dpu_operator.plan.pods.explained import Finding, Served, explained, told
from dpu_operator.plan.pods.symptoms import (
    DPU_HOST_ADDR,
    MGMT_PORT,
    NO_HOST_ADDR,
    NO_MGMT_PORT,
    NO_SUBNET,
    SUBNETS,
    read,
    shortened,
)
from dpu_operator.plan.reports import report_on
from dpu_operator.plan.tenant.topology import Topology
from dpu_operator.reasons import Reason

PATIENCE = dt.timedelta(minutes=10)
"""How long a DPU may be unready: a BlueField-2 needs minutes for a reboot, and its pods for pulling an image."""
ORDER = (
    Reason.OVN_KUBE_FAILING,
    Reason.DPU_AWAY,
    Reason.WAITING_FOR_HOST,
    Reason.WAITING_FOR_CLUSTER_MANAGER,
    Reason.WAITING_FOR_AGENT,
    Reason.WAITING_FOR_MAPPING,
    Reason.SOME_PODS_NOT_READY,
)
"""The reasons, worst first."""

_GENERATION = "deprecated.daemonset.template.generation"
_GENERATION_LABEL = "pod-template-generation"
HASH_LABEL = "controller-revision-hash"
_FAILURES = (
    "CreateContainerConfigError", "CreateContainerError", "RunContainerError", "InvalidImageName",
    "ErrImageNeverPull", "ErrImagePull", "ImagePullBackOff", "ImageInspectError", "PostStartHookError",
)  # fmt: skip
"""The kubelet's reasons for a container that can't start (kubernetes pkg/kubelet/container, pkg/kubelet/images)."""
_FEW_RESTARTS = 2
"""An ovnkube that ends once or twice is usual: it comes before its OVS, its databases, or its host."""
_OVNKUBE = ("ovnkube-controller", "ovnkube-node")
_ENCAP_IPS, _GATEWAY = "k8s.ovn.org/node-encap-ips", "k8s.ovn.org/l3-gateway-config"
_MOST_LEASES = 5
_MOST_ON_TRIAL = 20


@dataclass(frozen=True, slots=True)
class Wait:
    """A DPU that is not ready, and why.

    `what` (a sentence that follows a colon) and `remedy` have no full stop. `current` says whether its pod has the
    DaemonSet's present revision; `late` that it has had PATIENCE; `before` that a rollout is not why, since it served no
    host before it was changed either, or has gone since; `host` is its tenant node.
    """

    dpu: str
    reason: Reason
    what: str
    remedy: str
    current: bool = True
    late: bool = False
    before: bool = False
    host: str = ""

    @property
    def blocks(self) -> bool:
        """Whether it does not come back by itself."""
        return self.reason == Reason.OVN_KUBE_FAILING or self.late

    @property
    def stops(self) -> bool:
        """Whether no further DPU may be changed: this one has been, and does not come back.

        One that served no host before either gets as much time as any other, and is passed over after that.
        """
        return self.blocks and self.current and not (self.before and self.late)


def waits(
    infra: InfraCluster,
    tenant: TenantCluster,
    *,
    daemon_set: Obj | None,
    mapped: Mapping[str, str],
    topology: Topology | None,
) -> tuple[Wait, ...]:
    """Every DPU whose pod is not ready, or that has been changed and does not serve its host; worst first.

    Empty where the pods can't be seen.

    Args:
        infra: the infra cluster; `now` is its clock.
        tenant: the tenant cluster.
        daemon_set: ours, as it is.
        mapped: tenant node by DPU node.
        topology: the tenant's.

    """
    if infra.pods_visibility is not Visibility.PRESENT or daemon_set is None:
        return ()
    nodes = indexed(infra.nodes)
    trials = _trials(daemon_set, infra.pods, infra.now)
    tenant_nodes = {name_of(node): node for node in tenant.nodes}
    current, mtu = current_pods(daemon_set, infra.pods), underlay.needed_mtu(tenant)
    tried = serving.on_trial(daemon_set, infra.pods, current)
    notes = serving.notes_of(daemon_set)
    found: list[Wait] = []
    for pod in infra.pods:
        dpu = text_at(pod, "spec", "nodeName")
        target = mapped.get(dpu, "")
        ready = is_ready(pod) and not text_at(pod, "metadata", "deletionTimestamp")
        if ready and name_of(pod) not in trials and name_of(pod) not in tried:
            continue
        before = notes is not None and (not target or notes.excuse(dpu, nodes.named(dpu)))
        late = _since(pod, infra.now) + PATIENCE <= infra.now
        served = Served(
            target,
            tenant_nodes.get(target),
            underlay.report_of(nodes.named(dpu)),
            override_variables(infra.env_overrides.object, dpu),
        )
        finding: Finding | None
        if ready:
            finding = _on_trial(pod, served) if name_of(pod) in trials else None
            available = serving.available_at(daemon_set, pod) if name_of(pod) in tried and not before else None
            if finding is None and available is not None and available <= infra.now:
                finding = _unserved(pod, served, tenant, infra.now)
                late = available + serving.HOST_PATIENCE <= infra.now
        else:
            finding = _judge(pod, nodes.named(dpu), served, topology, mtu=mtu)
            # It served with the new revision, and has gone since.
            before |= notes is not None and finding.reason == Reason.DPU_AWAY and name_of(pod) not in tried
        if finding is None:
            continue
        found.append(
            Wait(
                dpu or name_of(pod),
                finding.reason,
                finding.what + serving.lease_sentence(tenant.leases.get(target), target, infra.now),
                finding.remedy,
                current=name_of(pod) in current,
                late=late,
                before=before,
                host=target,
            )
        )
    return tuple(sorted(found, key=lambda wait: (ORDER.index(wait.reason), not wait.late, wait.dpu)))


def patience_ends(
    daemon_set: Obj | None, pods: Sequence[Obj], now: dt.datetime, *, leases: Collection[str] = ()
) -> dt.datetime | None:
    """When time alone makes the next of those late that are not ready, or ends a trial; None where it does neither.

    Where Leases count (`leases` are those known), the ones of DPUs that don't serve yet are asked for again.
    """
    ends = [_since(pod, now) + PATIENCE for pod in pods if not is_ready(pod)]
    ends += _trials(daemon_set, pods, now).values()
    for at in _tried(daemon_set, pods).values():
        late = at + serving.HOST_PATIENCE
        ends += [at, late]
        if leases and at <= now:
            ends.append(now + (serving.LEASE_AGE if now < late else serving.LEASE_AGE_LATER))
    return min((end for end in ends if end > now), default=None)


def _trials(daemon_set: Obj | None, pods: Iterable[Obj], now: dt.datetime) -> dict[str, dt.datetime]:
    """The pods that have ended often, and are ready for less than the DaemonSet's minReadySeconds, and until when.

    In a crash loop a pod is ready for a moment, again and again. The DaemonSet controller believes none before that time
    either; for one that has just started it only holds up the next DPU, and nothing has to be said.
    """
    seconds = dig(daemon_set, "spec", "minReadySeconds")
    if not isinstance(seconds, int):
        return {}
    ends = {
        name_of(pod): _since(pod, now) + dt.timedelta(seconds=seconds) for pod in pods if is_ready(pod) and _often(pod)
    }
    return {name: end for name, end in ends.items() if end > now}


def _tried(daemon_set: Obj | None, pods: Sequence[Obj]) -> dict[str, dt.datetime]:
    """The DPUs that a rollout has changed last and whose pods are ready, and since when those are available, or will be."""
    if daemon_set is None or serving.notes_of(daemon_set) is None:
        return {}
    names = serving.on_trial(daemon_set, pods, current_pods(daemon_set, pods))
    found = {text_at(p, "spec", "nodeName"): serving.available_at(daemon_set, p) for p in pods if name_of(p) in names}
    return {dpu: at for dpu, at in found.items() if at is not None}


def _often(pod: Obj) -> bool:
    restarts = (dig(container, "restartCount") for container in list_at(pod, "status", "containerStatuses"))
    return any(isinstance(count, int) and count >= _FEW_RESTARTS for count in restarts)


def _on_trial(pod: Obj, served: Served) -> Finding | None:
    """What was broken in a pod that has just become ready again."""
    for container in list_at(pod, "status", "containerStatuses"):
        finding = _of_container({**container, "ready": False}, served)
        if finding is not None and finding.reason == Reason.OVN_KUBE_FAILING:
            return Finding(
                Reason.OVN_KUBE_FAILING,
                f"{finding.what}; it has just become ready again, which may not last",
                finding.remedy,
            )
    return None


def _unserved(pod: Obj, served: Served, tenant: TenantCluster, now: dt.datetime) -> Finding | None:
    """What a host lacks whose DPU has been changed, and has a pod that is available."""
    target = served.host
    if tenant.link.state is not LinkState.UP:
        what = f"its pod is ready, but the tenant does not answer whether its host {target} is"
        return Finding(Reason.WAITING_FOR_HOST, what, "See the condition TenantClusterApiServerUnreachable")
    what = serving.host_trouble(pod, target, served.tenant_node, tenant.leases.get(target), now)
    if not what:
        return None
    remedy = f"See `oc describe node {quoted(target)}` in the tenant, and the log of ovnkube on that DPU"
    return Finding(Reason.WAITING_FOR_HOST, what, remedy)


def wanted_leases(infra: InfraCluster, mapped: Mapping[str, str], daemon_set: Obj | None = None) -> tuple[str, ...]:
    """The tenant nodes whose Lease is worth a request.

    Of some DPUs that are not ready it tells since when the tenant misses them. Of those that a rollout has changed it tells
    whether they serve, once their pods are available; where there are more than twenty, the hosts' own condition has to do.
    """
    unready = {text_at(pod, "spec", "nodeName") for pod in infra.pods if not is_ready(pod)}
    tried = {dpu for dpu, at in _tried(daemon_set, infra.pods).items() if at <= infra.now}
    first, then = (sorted(mapped[dpu] for dpu in dpus if dpu in mapped) for dpus in (tried, unready))
    return tuple(sorted({*first[:_MOST_ON_TRIAL], *then[:_MOST_LEASES]}))


def current_pods(daemon_set: Obj, pods: Iterable[Obj]) -> frozenset[str]:
    """The names of the pods that have the DaemonSet's present revision, by the rule of its controller.

    It takes a pod for updated by its generation or by its revision's hash (kubernetes pkg/controller/daemon/util,
    IsPodUpdated). Only the generation is told on the DaemonSet; pods that go back to an earlier revision share its hash.
    """
    pods = tuple(pods)
    generation = text_at(daemon_set, "metadata", "annotations", _GENERATION)
    newest = [pod for pod in pods if text_at(pod, "metadata", "labels", _GENERATION_LABEL) == generation]
    hashes = {text_at(pod, "metadata", "labels", HASH_LABEL) for pod in newest} - {""}
    status = map_at(daemon_set, "status")
    if not newest and pods and status.get("updatedNumberScheduled") == status.get("desiredNumberScheduled"):
        newest = list(pods)
    same = (pod for pod in pods if text_at(pod, "metadata", "labels", HASH_LABEL) in hashes)
    return frozenset(name_of(pod) for pod in (*newest, *same))


def steady_pods(daemon_set: Obj | None, pods: Sequence[Obj], now: dt.datetime) -> set[str]:
    """The names of the pods of the DaemonSet's present generation that are ready, and are believed to stay so."""
    generation = text_at(daemon_set, "metadata", "annotations", _GENERATION)
    newest = (pod for pod in pods if text_at(pod, "metadata", "labels", _GENERATION_LABEL) == generation)
    ready = {name_of(pod) for pod in newest if is_ready(pod) and not text_at(pod, "metadata", "deletionTimestamp")}
    return ready - _trials(daemon_set, pods, now).keys()


def _since(pod: Obj, now: dt.datetime) -> dt.datetime:
    """Since when a pod is as it is; one that is being deleted may be called ready for a while."""
    turned = text_at(pod, "metadata", "deletionTimestamp") if is_ready(pod) else ""
    turned = turned or text_at(condition(pod, "Ready"), "lastTransitionTime")
    moments = (turned, text_at(pod, "metadata", "creationTimestamp"))
    return max((time for text in moments if (time := moment(text))), default=now)


def _judge(pod: Obj, node: Obj | None, served: Served, topology: Topology | None, *, mtu: int | None) -> Finding:
    """What one pod waits for: what the kubelet knows, what the agent sees, what ovnkube said, what the tenant's node lacks."""
    if node is not None and not is_ready(node):
        why = text_at(condition(node, "Ready"), "message").rstrip(". ")
        what = f"its node is not Ready{f' ({shortened(why)})' if why else ''}"
        return Finding(Reason.DPU_AWAY, what, "Bring the DPU back, or take it out of the pool")
    scheduled = condition(pod, "PodScheduled")
    if text_at(scheduled, "status") == "False":
        what = f"its pod finds no place ({shortened(text_at(scheduled, 'message'))})"
        return Finding(Reason.OVN_KUBE_FAILING, what, "See `oc describe pod`")
    report = served.report
    if report and (problem := underlay.mtu_problem(report, mtu)):
        return Finding(Reason.OVN_KUBE_FAILING, *problem)
    if report and (problem := underlay.way_problem(report)):
        return Finding(Reason.SOME_PODS_NOT_READY, *problem)
    init, main = list_at(pod, "status", "initContainerStatuses"), list_at(pod, "status", "containerStatuses")
    for container in (*init, *sorted(main, key=lambda c: dig(c, "name") not in _OVNKUBE)):
        finding = _of_container(container, served)
        if finding is not None:
            return finding
    if init and map_at(init[0], "state", "waiting") and not dig(init[0], "restartCount"):
        describe = f"oc describe pod -n {quoted(text_at(pod, 'metadata', 'namespace'))} {quoted(name_of(pod))}"
        return Finding(Reason.SOME_PODS_NOT_READY, "its pod has not been started", f"See its Events: `{describe}`")
    waiting_in = next((text_at(c, "name") for c in init if dig(c, "state", "terminated", "exitCode") != 0), "")
    if waiting_in:
        return _in_init(waiting_in, node, served.host)
    return _lacking(served, topology) or _unready(main, served.tenant_node)


def _of_container(container: Obj, served: Served) -> Finding | None:
    """What a container's own state says, if it says anything."""
    name, waiting = text_at(container, "name"), map_at(container, "state", "waiting")
    kubelets = text_at(waiting, "reason")
    if kubelets in _FAILURES:
        words = shortened(text_at(waiting, "message"))
        what = f"container {name} can't start ({kubelets}{f': {words}' if words else ''})"
        return Finding(
            Reason.OVN_KUBE_FAILING,
            what,
            "Correct spec.ovnKubeImage or the pull secret" if "Image" in kubelets else "See `oc describe pod`",
        )
    ended = map_at(container, "state", "terminated") or map_at(container, "lastState", "terminated")
    if dig(container, "ready") is True or ended.get("exitCode") in (None, 0):
        return None
    said = read(text_at(ended, "message"))
    restarts = container.get("restartCount")
    often = isinstance(restarts, int) and restarts >= _FEW_RESTARTS
    if said.symptom is not None:
        return explained(said.symptom, said.words, served, often=often)
    words = f"container {name} has ended with code {ended['exitCode']}{f': {said.words}' if said.words else ''}"
    if often:
        return Finding(Reason.OVN_KUBE_FAILING, words, f"See `oc logs --previous` of its container {name}")
    return Finding(Reason.SOME_PODS_NOT_READY, f"{words}, and starts anew", "See `oc describe pod`")


def _in_init(name: str, node: Obj | None, target: str) -> Finding:
    if name == "wait-for-mapping":
        if target:
            what = f"its pod is about to learn that it serves {target}, which takes up to a minute"
            return Finding(Reason.SOME_PODS_NOT_READY, what, "See the log of its container wait-for-mapping")
        return Finding(Reason.WAITING_FOR_MAPPING, "it has no tenant node", "See the condition NodesMapped")
    if name == "wait-for-agent":
        report = report_on(node)
        if report is None:
            what = "its dpu-agent has not reported, and ovnkube starts only when that is ready"
            return Finding(Reason.WAITING_FOR_AGENT, what, "See that dpu-agent runs on that DPU")
        if report.can_serve:
            what = "its dpu-agent reports that the DPU can serve, and has not told the pod so"
            return Finding(Reason.WAITING_FOR_AGENT, what, "See the log of its container wait-for-agent")
        said = report.message.rstrip(". ") or "it gives no message"
        return Finding(
            Reason.WAITING_FOR_AGENT,
            f"its dpu-agent is {report.state}: {shortened(said)}",
            "See `dpu-agent status` on that DPU",
        )
    return Finding(Reason.SOME_PODS_NOT_READY, f"its pod is in init container {name}", "See that container's log")


def _lacking(served: Served, topology: Topology | None) -> Finding | None:
    """What the tenant's node does not have yet, in the order in which ovnkube asks for it."""
    if served.tenant_node is None:
        return None
    needed = [(SUBNETS, NO_SUBNET)]
    if topology is Topology.INTERCONNECT:  # up to 4.13 the host's side says nothing
        needed += [(MGMT_PORT, NO_MGMT_PORT), (DPU_HOST_ADDR, NO_HOST_ADDR)]
    for annotation, symptom in needed:
        if annotation not in served.annotations:
            return Finding(symptom.reason, *told(symptom, served))
    return None


def _unready(containers: list[Obj], tenant_node: Obj | None) -> Finding:
    names = [text_at(c, "name") for c in containers if dig(c, "ready") is not True]
    which = f"{' and '.join(names[:3])}{' and others' if len(names) > 3 else ''}" if names else "its pod"
    what = f"{which} {'are' if len(names) > 1 else 'is'} not ready yet"
    annotations = map_at(tenant_node, "metadata", "annotations")
    if tenant_node is not None and any(name in _OVNKUBE for name in names):
        if _ENCAP_IPS not in annotations:
            what += ", and ovnkube has not told its tunnel address so far"
        elif _GATEWAY not in annotations:
            what += ", and ovnkube has not set up its gateway so far"
    return Finding(Reason.SOME_PODS_NOT_READY, what, "See `oc describe pod` and the containers' logs")
