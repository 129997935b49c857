"""Finds out at which step one ovnkube-node pod waits, and for which component.

The steps were found by running ovnkube in DPU mode. It restarts until its peer on the host has annotated the tenant
node, so early restarts are not a failure.
"""

from dpu_operator.model.fields import condition, dig, is_ready, list_at, map_at, name_of, text_at
from dpu_operator.model.kinds import Obj
from dpu_operator.model.planned import Problem
from dpu_operator.model.prose import listed
from dpu_operator.model.reasons import Reason
from dpu_operator.model.shell import quoted
from dpu_operator.plan.ovnkube import node_certificates
from dpu_operator.plan.pods import crashes, underlay
from dpu_operator.plan.pods.diagnosis import ServedHost, describe, diagnose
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

_FAILURES = (
    "CreateContainerConfigError", "CreateContainerError", "RunContainerError", "InvalidImageName",
    "ErrImageNeverPull", "ErrImagePull", "ImagePullBackOff", "ImageInspectError", "PostStartHookError",
)  # fmt: skip
"""The kubelet's reasons for a container that can't start (kubernetes pkg/kubelet/container, pkg/kubelet/images)."""
OVNKUBE_CONTAINERS = ("ovnkube-controller", "ovnkube-node")
_ENCAP_IPS = "k8s.ovn.org/node-encap-ips"
_GATEWAY = "k8s.ovn.org/l3-gateway-config"


def diagnose_pod(
    pod: Obj, node: Obj | None, served: ServedHost, topology: Topology | None, *, mtu: underlay.Mtu | None
) -> Problem:
    """Find out why a DPU's pod is not ready, from its status, ovnkube's log, and the DPU and host in `served`.

    The causes are in the order in which the pod depends on them, because each also shows as one of the later ones.
    """
    return (
        _diagnose_placement(pod, node)
        or _diagnose_prerequisites(node, served, mtu)
        or _diagnose_containers(pod, served)
        or _diagnose_start(pod, node, served)
        or _diagnose_annotations(served, topology)
        or _describe_unready(list_at(pod, "status", "containerStatuses"), served.tenant_node)
    )


def _diagnose_placement(pod: Obj, node: Obj | None) -> Problem | None:
    if node is not None and not is_ready(node):
        why = text_at(condition(node, "Ready"), "message").rstrip(". ")
        detail = f" ({shortened(why)})" if why else ""
        return Problem(
            Reason.DPU_AWAY, f"its node is not Ready{detail}", "Bring the DPU back, or take it out of the pool"
        )
    scheduled = condition(pod, "PodScheduled")
    if text_at(scheduled, "status") == "False":
        what = f"its pod cannot be scheduled ({shortened(text_at(scheduled, 'message'))})"
        return Problem(Reason.OVN_KUBE_FAILING, what, "See `oc describe pod`")
    return None


def _diagnose_prerequisites(node: Obj | None, served: ServedHost, mtu: underlay.Mtu | None) -> Problem | None:
    if served.report:
        if problem := underlay.mtu_problem(served.report, mtu):
            return Problem(Reason.OVN_KUBE_FAILING, *problem)
        if problem := underlay.api_access_problem(served.report):
            return Problem(Reason.SOME_PODS_NOT_READY, *problem)
    return node_certificates.describe_wait(node) if served.host else None


def _diagnose_containers(pod: Obj, served: ServedHost) -> Problem | None:
    init = list_at(pod, "status", "initContainerStatuses")
    main = list_at(pod, "status", "containerStatuses")
    ovnkube_first = sorted(main, key=lambda container: dig(container, "name") not in OVNKUBE_CONTAINERS)
    for container in (*init, *ovnkube_first):
        if problem := diagnose_container(pod, container, served):
            return problem
    return None


def _diagnose_start(pod: Obj, node: Obj | None, served: ServedHost) -> Problem | None:
    """Return what the init containers wait for, or None if they have finished."""
    init = list_at(pod, "status", "initContainerStatuses")
    if not init:
        return None
    has_never_run = map_at(init[0], "state", "waiting") and not dig(init[0], "restartCount")
    if has_never_run:
        command = f"oc describe pod -n {quoted(text_at(pod, 'metadata', 'namespace'))} {quoted(name_of(pod))}"
        return Problem(Reason.SOME_PODS_NOT_READY, "its pod has not been started", f"See its Events: `{command}`")
    unfinished = (container for container in init if dig(container, "state", "terminated", "exitCode") != 0)
    waiting_in = text_at(next(unfinished, None), "name")
    return _diagnose_init(waiting_in, node, served.host) if waiting_in else None


def diagnose_container(pod: Obj, container: Obj, served: ServedHost) -> Problem | None:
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
    if tenant_node is not None and any(name in OVNKUBE_CONTAINERS for name in names):
        remedy += ". ovnkube starts only when its host is on and has virtual functions"
        if _ENCAP_IPS not in annotations:
            what += ", and ovnkube has not published its tunnel address yet"
        elif _GATEWAY not in annotations:
            what += ", and ovnkube has not set up its gateway yet"
    return Problem(Reason.SOME_PODS_NOT_READY, what, remedy)
