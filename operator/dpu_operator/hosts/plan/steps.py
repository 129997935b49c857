"""The building blocks of a hand-over and a take-back.

A transition is a list of phases. Each phase yields what it still needs, and is complete if it yields nothing. The
mover carries out the first step of the first incomplete phase, observes both clusters again, and repeats.
"""

from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass

from dpu_operator.hosts.plan import virtual_functions
from dpu_operator.hosts.plan.host_state import (
    FULL_OVNKUBE,
    KEEP_CORDON,
    MACHINE,
    TAINT,
    HostState,
    ServingDpu,
    hosts_using_dpus,
)
from dpu_operator.hosts.plan.names import HOSTS_REF, NETWORK_REF
from dpu_operator.hosts.plan.ownership import without_claim
from dpu_operator.model.course import Course
from dpu_operator.model.fields import condition, dig, is_ready, list_at, map_at, name_of, text_at
from dpu_operator.model.kinds import Obj
from dpu_operator.model.objects import HOST_LABEL, TAINTED_BY, UNSERVED_TAINT
from dpu_operator.plan.delivery import pool_state
from dpu_operator.plan.maintenance.cases import EMPTIED_FOR, is_held
from dpu_operator.plan.maintenance.steps import EXCLUDED, REMEDIATION
from dpu_operator.plan.nodes.host_label import FAILED_CHECKS, FAILURE, PROGRESS, UNVERIFIED, HostProgress
from dpu_operator.plan.pods import crashes, symptoms
from dpu_operator.plan.tenant.topology import detect

NO_SCALE_DOWN = "cluster-autoscaler.kubernetes.io/scale-down-disabled"
"""Node annotation. Without it, the cluster autoscaler deletes the Machine of a node that is empty or not Ready."""
_DISABLED_SCALE_DOWN = "dpu.openshift.io/disabled-scale-down"
"""Node annotation: the transition has added `NO_SCALE_DOWN`, and must remove it."""
_UNTIL_LIFTED = "until-lifted"
"""The value of `KEEP_CORDON` if no reboot follows, so that an uncordon can't be the machine-config-operator's."""


@dataclass(frozen=True, slots=True)
class Action:
    """A change in the tenant: pods to evict, an object to apply, and a patch of the host's Node, in this order."""

    message: str
    patch: Obj | None = None
    apply: Obj | None = None
    evict: tuple[Obj, ...] = ()
    optional: Obj | None = None
    """More annotations for the patch. They are left out if the tenant rejects them, as the consent of 0.3.0 does."""
    warnings: tuple[str, ...] = ()
    """What an administrator has to know afterwards."""
    begins: bool = False
    """Whether it is the first step of a transition."""


@dataclass(frozen=True, slots=True)
class Wait:
    """Something that another component has to do first."""

    subject: str
    """Completes "Waiting for …", and names an object."""
    detail: str = ""
    """That component's own status or error, and what to do about it."""
    for_slot: bool = False
    """Whether only other nodes are in the way. That time does not count towards `spec.hosts.timeoutSeconds`."""
    needs_administrator: bool = False
    """Whether it is known not to end on its own."""

    @property
    def message(self) -> str:
        return f"Waiting for {self.subject}. {self.detail}".rstrip()


@dataclass(frozen=True, slots=True)
class Verify:
    """A test of the host with real traffic."""


Step = Action | Wait | Verify


@dataclass(frozen=True, slots=True)
class Phase:
    """One part of a transition. `step` is None if the phase is complete."""

    summary: str
    step: Step | None


def phase(summary: str, steps: Iterable[Step]) -> Phase:
    """Return a phase whose next step is the first of `steps`."""
    return Phase(summary, next(iter(steps), None))


def remaining(phases: Sequence[Phase]) -> Sequence[Phase]:
    """Return the phases from the first incomplete one on."""
    first = next((index for index, each in enumerate(phases) if each.step is not None), len(phases))
    return phases[first:]


def node_patch(
    host: HostState, *, labels: Obj | None = None, annotations: Obj | None = None, spec: Obj | None = None
) -> Obj:
    """Return a merge patch that the API server rejects if the Node has changed since it was observed."""
    version = text_at(host.node, "metadata", "resourceVersion")
    metadata = {"resourceVersion": version, "labels": labels or {}, "annotations": annotations or {}}
    return {"metadata": metadata, "spec": spec or {}}


def begin(host: HostState, progress: HostProgress, annotations: Obj | None = None) -> Iterator[Action]:
    """Record the direction on the Node, and close the host to pods, health checks and the autoscaler until the end."""
    closed = {"unschedulable": True, "taints": [*_other_taints(host), TAINT]}
    labels = {} if REMEDIATION in host.labels else {REMEDIATION: "true"}
    # Pods may have arrived while it was schedulable.
    record: Obj = {EMPTIED_FOR: None} | ({EXCLUDED: "true"} if labels else {})
    if host.progress != progress:
        keep = _UNTIL_LIFTED if progress is HostProgress.HANDING_OVER and host.switch_is_off else "true"
        record |= {PROGRESS: str(progress), KEEP_CORDON: keep if host.cordoned_by_administrator else None}
        patch = node_patch(host, labels=labels, annotations=record | (annotations or {}), spec=closed)
        scales_down = MACHINE in host.annotations and NO_SCALE_DOWN not in host.annotations
        optional = {NO_SCALE_DOWN: "true", _DISABLED_SCALE_DOWN: "true"} if scales_down else None
        yield Action(f"Cordon and taint {host.name}.", patch, optional=optional, begins=True)
    # The machine-config-operator uncordons a node at the end of its update, and retries until that takes effect.
    elif not (host.cordoned and host.tainted) and not pool_state.is_updating(host.node):
        if not host.cordoned and host.annotations.get(KEEP_CORDON) == _UNTIL_LIFTED:
            record[KEEP_CORDON] = None
        yield Action(f"Cordon {host.name} again.", node_patch(host, labels=labels, annotations=record, spec=closed))


def finish(host: HostState, progress: HostProgress, *, keep_taint: bool, annotations: Obj | None = None) -> Action:
    """Return the last step, which records the result and undoes the rest of `begin`."""
    keep_cordon = KEEP_CORDON in host.annotations
    # The operator removes its own taint when a transition begins, but a take-back also works without an operator.
    others = [taint for taint in _other_taints(host) if dig(taint, "key") != UNSERVED_TAINT]
    spec = {"unschedulable": keep_cordon or None, "taints": [*others, *([TAINT] if keep_taint else [])]}
    cleared = [KEEP_CORDON, EMPTIED_FOR, UNVERIFIED, FAILED_CHECKS, FAILURE, TAINTED_BY]
    labels = {}
    if EXCLUDED in host.annotations and not is_held(host.node):
        cleared = [*cleared, EXCLUDED]
        labels = {REMEDIATION: None}
    optional = (
        dict.fromkeys((_DISABLED_SCALE_DOWN, NO_SCALE_DOWN)) if _DISABLED_SCALE_DOWN in host.annotations else None
    )
    record = {PROGRESS: str(progress)} | dict.fromkeys(cleared) | (annotations or {})
    message = f"Leave {host.name} cordoned, as it was before." if keep_cordon else f"Uncordon {host.name}."
    if not keep_taint:
        message += " Remove its taint."
    return Action(message, node_patch(host, labels=labels, annotations=record, spec=spec), optional=optional)


def restore_taint(host: HostState) -> Iterator[Action]:
    if not host.tainted:
        yield Action(f"Taint {host.name} again.", taint_patch(host))


def taint_patch(host: HostState) -> Obj:
    return node_patch(host, spec={"taints": [*_other_taints(host), TAINT]})


def _other_taints(host: HostState) -> list[Obj]:
    return [taint for taint in list_at(host.node, "spec", "taints") if dig(taint, "key") != HOST_LABEL]


def update_host_list(host: HostState) -> Iterator[Action]:
    """Keep the list of hosts current, which the admission policy for DaemonSets reads from release 4.23 on."""
    if not virtual_functions.has_policies(detect(host.side.tenant).minor):
        return
    wanted = virtual_functions.hosts_config_map(hosts_using_dpus(host.side.tenant))
    if map_at(host.side.live.get(HOSTS_REF), "data").keys() != wanted["data"].keys():
        yield Action(f"Update the list of hosts in {HOSTS_REF}.", apply=without_claim(wanted, host.side.live))


def wait_for_host_pod(host: HostState, daemon_set: str) -> Iterator[Wait]:
    """Wait until the host's pod of one of the network operator's DaemonSets is ready."""
    degraded = condition(host.side.live.get(NETWORK_REF), "Degraded")
    error = quoted(text_at(degraded, "message")) if text_at(degraded, "status") == "True" else ""
    cause = f"The tenant's network operator is Degraded{error}." if error else ""
    yield from _wait_for_pod(host.pod_of(daemon_set), daemon_set, host.name, cause)


def wait_for_dpu_pod(dpu: ServingDpu) -> Iterator[Wait]:
    error = quoted(text_at(condition(dpu.infra.config, "OvnKubeReady"), "message"))
    cause = f"OvnKubeReady of OVNKubeConfig {dpu.infra.owner} says{error}." if error else ""
    yield from _wait_for_pod(dpu.pod, f"{dpu.infra.namespace}/{FULL_OVNKUBE}", dpu.name, cause)


def _wait_for_pod(pod: Obj | None, daemon_set: str, node: str, cause_if_missing: str) -> Iterator[Wait]:
    if pod is None:
        yield Wait(f"DaemonSet {daemon_set} to start a pod on {node}", cause_if_missing)
    elif not is_ready(pod):
        yield Wait(f"pod {pod_name(pod)} on {node} to be ready", pod_status(pod))


def wait_for_node(host: HostState) -> Iterator[Wait]:
    if not is_ready(host.node):
        yield Wait(f"Node {host.name} to be Ready", node_status(host))


def node_status(host: HostState) -> str:
    """Return a message that quotes the Node's Ready condition."""
    ready = condition(host.node, "Ready")
    return f"Its Ready condition is {text_at(ready, 'status') or 'missing'}{quoted(text_at(ready, 'message'))}."


def pod_status(pod: Obj) -> str:
    """Return a message that quotes why a pod is not ready, from the scheduler, the kubelet or a container's log."""
    scheduled = condition(pod, "PodScheduled")
    if text_at(scheduled, "status") == "False":
        return f"It can't be scheduled{quoted(text_at(scheduled, 'message'))}."
    init = list_at(pod, "status", "initContainerStatuses")
    main = list_at(pod, "status", "containerStatuses")
    unready = [container for container in (*init, *main) if dig(container, "ready") is not True]
    for container in unready:
        name = text_at(container, "name")
        waiting = map_at(container, "state", "waiting")
        if exited := crashes.last_crash(pod, container):
            output = symptoms.read(text_at(exited, "message"))
            if output.symptom and output.symptom.reason.course is Course.SLOW:
                return f"Container {name} restarts until its peer is ready, as expected{quoted(output.words)}."
            return f"Container {name} exited with code {exited['exitCode']}{quoted(output.words)}."
        if text_at(waiting, "message"):
            return f"Container {name} is in {text_at(waiting, 'reason')}{quoted(text_at(waiting, 'message'))}."
    if running := next((each for each in init if map_at(each, "state", "running")), None):
        return f"Its init container {text_at(running, 'name')} is still running."
    return f"Container {text_at(unready[0], 'name')} is not ready yet." if unready else "It has not started yet."


def quoted(message: str) -> str:
    """Format another component's message as a `: "…"` suffix, or return an empty string if there is none."""
    return f': "{symptoms.shortened(message)}"' if message.strip() else ""


def pod_name(pod: Obj) -> str:
    """Return `namespace/name`."""
    return f"{text_at(pod, 'metadata', 'namespace')}/{name_of(pod)}"
