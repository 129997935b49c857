"""Diagnoses each DPU whose ovnkube-node pod is not ready: at which step it waits, and for which component.

The steps were found by running ovnkube in DPU mode. It restarts until its peer on the host has annotated the tenant
node, so early restarts are not a failure.
"""

import datetime as dt
from collections.abc import Container, Iterable, Mapping, Sequence
from dataclasses import dataclass

from dpu_operator.model.clusters import InfraCluster, LinkState, TenantCluster, Visibility
from dpu_operator.model.fields import condition, dig, is_ready, list_at, map_at, name_of, parse_time, text_at
from dpu_operator.model.kinds import Obj
from dpu_operator.model.planned import Problem
from dpu_operator.model.prose import listed
from dpu_operator.model.reasons import Reason
from dpu_operator.model.shell import quoted
from dpu_operator.plan.node_index import indexed
from dpu_operator.plan.nodes.overrides import override_variables
from dpu_operator.plan.ovnkube import node_certificates
from dpu_operator.plan.pods import crashes, serving, underlay
from dpu_operator.plan.pods.diagnosis import ServedHost, describe, diagnose
from dpu_operator.plan.pods.rollout import is_rolling, is_status_current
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

GRACE_PERIOD = dt.timedelta(minutes=10)
"""How long a DPU may be unready. A BlueField-2 needs minutes to reboot, and more to pull an image."""
ORDER = (
    Reason.OVN_KUBE_FAILING,
    Reason.DPU_AWAY,
    Reason.WAITING_FOR_HOST,
    Reason.WAITING_FOR_CLUSTER_MANAGER,
    Reason.WAITING_FOR_CERTIFICATE,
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
_OVNKUBE = ("ovnkube-controller", "ovnkube-node")
_ENCAP_IPS = "k8s.ovn.org/node-encap-ips"
_GATEWAY = "k8s.ovn.org/l3-gateway-config"
_UNREADY_LEASE_LIMIT = 5
_UPDATED_LEASE_LIMIT = 20


@dataclass(frozen=True, slots=True)
class UnreadyDpu:
    """A DPU that is not ready, and why.

    `what` and `remedy` are message fragments without a final period. `current` means that the pod has the DaemonSet's
    current revision, and `late` that its grace period is over. `before` means that the rollout is not the cause: the
    DPU did not serve before its update either, or went down later. `host` is its tenant node. `stale` means that
    the pod, and so the DaemonSet's status, still reports readiness although the DPU's node is not Ready.
    """

    dpu: str
    reason: Reason
    what: str
    remedy: str
    current: bool = True
    late: bool = False
    before: bool = False
    host: str = ""
    stale: bool = False

    @property
    def blocks(self) -> bool:
        """Whether the DPU is not expected to recover on its own."""
        return self.reason == Reason.OVN_KUBE_FAILING or self.late

    @property
    def stops(self) -> bool:
        """Whether this DPU stops the rollout, because it was updated and does not recover.

        A DPU that did not serve before its update gets the usual grace period, and is skipped after that.
        """
        return self.blocks and self.current and not (self.before and self.late)


def waits(
    infra: InfraCluster,
    tenant: TenantCluster,
    *,
    daemon_set: Obj | None,
    mapped: Mapping[str, str],
    topology: Topology | None,
    stuck: Container[str] = (),
) -> tuple[UnreadyDpu, ...]:
    """Return each DPU whose pod is not ready, or that was updated and does not serve its host, worst first.

    The result is empty if the pods cannot be read. `mapped` has the tenant node of each DPU. The `stuck` DPUs connect
    no pods. That takes minutes to show, so it counts for every updated DPU, and not only for those on trial.
    """
    if infra.pods_visibility is not Visibility.PRESENT or daemon_set is None:
        return ()
    nodes = indexed(infra.nodes)
    recovering = _recovering_pods(daemon_set, infra.pods, infra.now)
    tenant_nodes = {name_of(node): node for node in tenant.nodes}
    current = current_pods(daemon_set, infra.pods)
    mtu = underlay.running_mtu(infra) or underlay.tenant_mtu(tenant)
    tried = serving.on_trial(daemon_set, infra.pods, current)
    notes = serving.notes_of(daemon_set)
    updated = current if notes is not None and is_rolling(daemon_set) else frozenset()
    found: list[UnreadyDpu] = []
    for pod in infra.pods:
        dpu = text_at(pod, "spec", "nodeName")
        target = mapped.get(dpu, "")
        node = nodes.named(dpu)
        stale = is_stale(pod, node)
        ready = is_ready(pod) and not stale and not text_at(pod, "metadata", "deletionTimestamp")
        is_stuck = dpu in stuck and name_of(pod) in updated and serving.is_available(daemon_set, pod, infra.now)
        if ready and not is_stuck and name_of(pod) not in recovering and name_of(pod) not in tried:
            continue
        before = notes is not None and (not target or notes.excuse(dpu, node))
        down_since = parse_time(text_at(condition(node, "Ready"), "lastTransitionTime")) if stale else None
        late = (down_since or _since(pod, infra.now)) + GRACE_PERIOD <= infra.now
        served = ServedHost(
            target,
            tenant_nodes.get(target),
            underlay.report_of(node),
            override_variables(infra.env_overrides.object, dpu),
        )
        finding: Problem | None
        if ready and is_stuck and not before:
            what = f"its pod is ready, but does not connect the new pods of its host {target}"
            finding = Problem(Reason.WAITING_FOR_HOST, what, "See the condition HostPodsConnected")
            late = True
        elif ready:
            finding = _diagnose_recovering(pod, served) if name_of(pod) in recovering else None
            available = serving.available_at(daemon_set, pod) if name_of(pod) in tried and not before else None
            if finding is None and available is not None and available <= infra.now:
                finding = _diagnose_host(pod, served, tenant)
                late = available + serving.HOST_GRACE_PERIOD <= infra.now
        else:
            finding = _diagnose_pod(pod, node, served, topology, mtu=mtu)
            # The DPU served its host with the new revision, and went down later.
            before |= notes is not None and finding.reason == Reason.DPU_AWAY and name_of(pod) not in tried
        if finding is None:
            continue
        found.append(
            UnreadyDpu(
                dpu or name_of(pod),
                finding.reason,
                finding.what + serving.describe_expired_lease(tenant.leases, target),
                finding.hint,
                current=name_of(pod) in current,
                late=late,
                before=before,
                host=target,
                stale=stale,
            )
        )
    return tuple(sorted(found, key=lambda wait: (ORDER.index(wait.reason), not wait.late, wait.dpu)))


def is_stale(pod: Obj, node: Obj | None) -> bool:
    """Return whether a pod is Ready although its node is not, as it can remain after a graceful node shutdown."""
    return is_ready(pod) and serving.is_not_ready(node)


def is_ovnkube_starting(pod: Obj, node: Obj) -> bool:
    """Return whether only ovnkube is unready, and is alive. If it stops responding, its liveness probe restarts it."""
    if node_certificates.describe_wait(node):
        return False  # its container passes the probes during that wait, without running ovnkube
    unready = [each for each in list_at(pod, "status", "containerStatuses") if not dig(each, "ready")]
    return bool(unready) and all(dig(each, "name") in _OVNKUBE and dig(each, "started") for each in unready)


def next_deadline(daemon_set: Obj | None, pods: Sequence[Obj], now: dt.datetime) -> dt.datetime | None:
    """Return when the next grace period or minReadySeconds of a pod ends, or None."""
    ends = [_since(pod, now) + GRACE_PERIOD for pod in pods if not is_ready(pod)]
    ends += _recovering_pods(daemon_set, pods, now).values()
    for at in _availability_of_updated(daemon_set, pods).values():
        ends += [at, at + serving.HOST_GRACE_PERIOD]
    return min((end for end in ends if end > now), default=None)


def _recovering_pods(daemon_set: Obj | None, pods: Iterable[Obj], now: dt.datetime) -> dict[str, dt.datetime]:
    """Return the pods that restarted often and have been ready for less than minReadySeconds, with when that ends.

    A pod in a crash loop is briefly ready again and again, so it is not trusted yet. A pod that has simply just started
    is not reported.
    """
    seconds = dig(daemon_set, "spec", "minReadySeconds")
    if not isinstance(seconds, int):
        return {}
    ends = {
        name_of(pod): _since(pod, now) + dt.timedelta(seconds=seconds)
        for pod in pods
        if is_ready(pod) and _restarts_often(pod)
    }
    return {name: end for name, end in ends.items() if end > now}


def _availability_of_updated(daemon_set: Obj | None, pods: Sequence[Obj]) -> dict[str, dt.datetime]:
    """Return the DPUs of the latest rollout batch that have a ready pod, with the time at which it is available."""
    if daemon_set is None or serving.notes_of(daemon_set) is None:
        return {}
    names = serving.on_trial(daemon_set, pods, current_pods(daemon_set, pods))
    found = {text_at(p, "spec", "nodeName"): serving.available_at(daemon_set, p) for p in pods if name_of(p) in names}
    return {dpu: at for dpu, at in found.items() if at is not None}


def _restarts_often(pod: Obj) -> bool:
    return any(crashes.restarts(each) >= crashes.FEW_RESTARTS for each in list_at(pod, "status", "containerStatuses"))


def _diagnose_recovering(pod: Obj, served: ServedHost) -> Problem | None:
    """Return the last failure of a pod that has just become ready again. `served` describes its DPU and host."""
    for container in list_at(pod, "status", "containerStatuses"):
        finding = _diagnose_container(pod, {**container, "ready": False}, served)
        if finding is not None and finding.reason == Reason.OVN_KUBE_FAILING:
            return Problem(
                Reason.OVN_KUBE_FAILING,
                f"{finding.what}; it has just become ready again, which may not last",
                finding.hint,
            )
    return None


def _diagnose_host(pod: Obj, served: ServedHost, tenant: TenantCluster) -> Problem | None:
    """Return why the host that `served` describes has no network although its DPU's pod is available, or None."""
    target = served.host
    if tenant.link.state is not LinkState.UP:
        what = f"its pod is ready, but the state of its host {target} is unknown because the tenant is unreachable"
        return Problem(Reason.WAITING_FOR_HOST, what, "See the condition TenantClusterApiServerUnreachable")
    what = serving.host_trouble(pod, target, served.tenant_node, tenant.leases)
    if not what:
        return None
    remedy = f"See `oc describe node {quoted(target)}` in the tenant, and the log of ovnkube on that DPU"
    return Problem(Reason.WAITING_FOR_HOST, what, remedy)


def wanted_leases(infra: InfraCluster, mapped: Mapping[str, str], daemon_set: Obj | None = None) -> tuple[str, ...]:
    """Return the tenant nodes whose Lease should be read now, instead of at the next poll.

    For a DPU that is not ready, the Lease shows since when its host is affected. For an updated DPU with an available
    pod, it shows whether the host is served. The limits matter if each Lease takes a request of its own.
    """
    unready = {text_at(pod, "spec", "nodeName") for pod in infra.pods if not is_ready(pod)}
    tried = {dpu for dpu, at in _availability_of_updated(daemon_set, infra.pods).items() if at <= infra.now}
    first, then = (sorted(mapped[dpu] for dpu in dpus if dpu in mapped) for dpus in (tried, unready))
    return tuple(sorted({*first[:_UPDATED_LEASE_LIMIT], *then[:_UNREADY_LEASE_LIMIT]}))


def current_pods(daemon_set: Obj, pods: Iterable[Obj]) -> frozenset[str]:
    """Return the names of the pods that have the DaemonSet's current revision.

    The controller treats a pod as updated if its generation or its revision hash matches (kubernetes
    pkg/controller/daemon/util, IsPodUpdated). The DaemonSet shows only the generation, but after a rollback, older pods
    share the hash of the newest ones.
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


def outdated_pods(daemon_set: Obj, pods: Sequence[Obj]) -> frozenset[str]:
    """Return the names of the pods that a rollout has yet to replace."""
    if serving.notes_of(daemon_set) is None:
        return frozenset()
    if not is_status_current(daemon_set):
        daemon_set = daemon_set | {"status": {"updatedNumberScheduled": 0}}  # it describes the previous revision
    return frozenset(map(name_of, pods)) - current_pods(daemon_set, pods)


def steady_pods(daemon_set: Obj | None, pods: Sequence[Obj], now: dt.datetime) -> set[str]:
    """Return the names of the ready pods of the current generation, except those that may be in a crash loop."""
    generation = text_at(daemon_set, "metadata", "annotations", _GENERATION)
    newest = (pod for pod in pods if text_at(pod, "metadata", "labels", _GENERATION_LABEL) == generation)
    ready = {name_of(pod) for pod in newest if is_ready(pod) and not text_at(pod, "metadata", "deletionTimestamp")}
    return ready - _recovering_pods(daemon_set, pods, now).keys()


def _since(pod: Obj, now: dt.datetime) -> dt.datetime:
    """Return when the pod entered its current state. A terminating pod may still be reported as ready."""
    turned = text_at(pod, "metadata", "deletionTimestamp") if is_ready(pod) else ""
    turned = turned or text_at(condition(pod, "Ready"), "lastTransitionTime")
    moments = (turned, text_at(pod, "metadata", "creationTimestamp"))
    return max((time for text in moments if (time := parse_time(text))), default=now)


def _diagnose_pod(
    pod: Obj, node: Obj | None, served: ServedHost, topology: Topology | None, *, mtu: underlay.Mtu | None
) -> Problem:
    """Find out why a DPU's pod is not ready, from its status, ovnkube's log, and the DPU and host in `served`."""
    if node is not None and not is_ready(node):
        why = text_at(condition(node, "Ready"), "message").rstrip(". ")
        what = f"its node is not Ready{f' ({shortened(why)})' if why else ''}"
        return Problem(Reason.DPU_AWAY, what, "Bring the DPU back, or take it out of the pool")
    scheduled = condition(pod, "PodScheduled")
    if text_at(scheduled, "status") == "False":
        what = f"its pod cannot be scheduled ({shortened(text_at(scheduled, 'message'))})"
        return Problem(Reason.OVN_KUBE_FAILING, what, "See `oc describe pod`")
    report = served.report
    if report and (problem := underlay.mtu_problem(report, mtu)):
        return Problem(Reason.OVN_KUBE_FAILING, *problem)
    if report and (problem := underlay.api_access_problem(report)):
        return Problem(Reason.SOME_PODS_NOT_READY, *problem)
    if served.host and (wait := node_certificates.describe_wait(node)):
        return wait
    init = list_at(pod, "status", "initContainerStatuses")
    main = list_at(pod, "status", "containerStatuses")
    for container in (*init, *sorted(main, key=lambda c: dig(c, "name") not in _OVNKUBE)):
        finding = _diagnose_container(pod, container, served)
        if finding is not None:
            return finding
    if init and map_at(init[0], "state", "waiting") and not dig(init[0], "restartCount"):
        describe = f"oc describe pod -n {quoted(text_at(pod, 'metadata', 'namespace'))} {quoted(name_of(pod))}"
        return Problem(Reason.SOME_PODS_NOT_READY, "its pod has not been started", f"See its Events: `{describe}`")
    waiting_in = next((text_at(c, "name") for c in init if dig(c, "state", "terminated", "exitCode") != 0), "")
    if waiting_in:
        return _diagnose_init(waiting_in, node, served.host)
    return _diagnose_annotations(served, topology) or _describe_unready(main, served.tenant_node)


def _diagnose_container(pod: Obj, container: Obj, served: ServedHost) -> Problem | None:
    """Return the problem that the container's status shows, or None. `served` describes its DPU and host."""
    name = text_at(container, "name")
    waiting = map_at(container, "state", "waiting")
    kubelet_reason = text_at(waiting, "reason")
    if kubelet_reason in _FAILURES:
        words = shortened(text_at(waiting, "message"))
        what = f"container {name} can't start ({kubelet_reason}{f': {words}' if words else ''})"
        return Problem(
            Reason.OVN_KUBE_FAILING,
            what,
            "Correct spec.ovnKubeImage or the pull secret" if "Image" in kubelet_reason else "See `oc describe pod`",
        )
    ended = crashes.last_crash(pod, container)
    if dig(container, "ready") is True or not ended:
        return None
    output = read(text_at(ended, "message"))
    often = crashes.is_loop(pod, container, ended)
    if output.symptom is not None:
        return diagnose(output.symptom, output.words, served, often=often)
    words = f"container {name} exited with code {ended['exitCode']}{f': {output.words}' if output.words else ''}"
    if often:
        return Problem(Reason.OVN_KUBE_FAILING, words, f"See `oc logs --previous` of its container {name}")
    return Problem(Reason.SOME_PODS_NOT_READY, f"{words}, and is restarting", "See `oc describe pod`")


def _diagnose_init(name: str, node: Obj | None, target: str) -> Problem:
    if name == "wait-for-mapping":
        if target:
            what = f"its pod is about to learn that it serves {target}, which takes up to a minute"
            return Problem(Reason.SOME_PODS_NOT_READY, what, "See the log of its container wait-for-mapping")
        return Problem(Reason.WAITING_FOR_MAPPING, "it has no tenant node", "See the condition NodesMapped")
    if name == "wait-for-agent":
        report = report_on(node)
        if report is None:
            what = "its dpu-agent has not reported, and ovnkube starts only when that is ready"
            return Problem(Reason.WAITING_FOR_AGENT, what, "Check that dpu-agent runs on that DPU")
        if report.can_serve:
            what = "its dpu-agent reports that the DPU can serve, but the pod has not seen that yet"
            return Problem(Reason.WAITING_FOR_AGENT, what, "See the log of its container wait-for-agent")
        output = report.message.rstrip(". ") or "it gives no message"
        return Problem(
            Reason.WAITING_FOR_AGENT,
            f"its dpu-agent is {report.state}: {shortened(output)}",
            "See `dpu-agent status` on that DPU",
        )
    return Problem(Reason.SOME_PODS_NOT_READY, f"its pod is in init container {name}", "See that container's log")


def _diagnose_annotations(served: ServedHost, topology: Topology | None) -> Problem | None:
    """Return a diagnosis for the first annotation that ovnkube needs and the DPU's tenant node lacks, or None."""
    if served.tenant_node is None:
        return None
    needed = [(SUBNETS, NO_SUBNET)]
    if topology is Topology.INTERCONNECT:  # up to 4.13 the host writes no annotations
        needed += [(MGMT_PORT, NO_MGMT_PORT), (DPU_HOST_ADDR, NO_HOST_ADDR)]
    for annotation, symptom in needed:
        if annotation not in served.annotations:
            return Problem(symptom.reason, *describe(symptom, served))
    return None


def _describe_unready(containers: list[Obj], tenant_node: Obj | None) -> Problem:
    names = [text_at(c, "name") for c in containers if dig(c, "ready") is not True]
    which = listed(names) or "its pod"
    what = f"{which} {'are' if len(names) > 1 else 'is'} not ready yet"
    annotations = map_at(tenant_node, "metadata", "annotations")
    remedy = "See `oc describe pod` and the containers' logs"
    if tenant_node is not None and any(name in _OVNKUBE for name in names):
        remedy += ". ovnkube starts only when its host is on and has virtual functions"
        if _ENCAP_IPS not in annotations:
            what += ", and ovnkube has not published its tunnel address yet"
        elif _GATEWAY not in annotations:
            what += ", and ovnkube has not set up its gateway yet"
    return Problem(Reason.SOME_PODS_NOT_READY, what, remedy)
