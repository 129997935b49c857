"""Where a host stands between its own network and that of its DPU, for `dpu-operator hosts list`."""

import enum
from dataclasses import dataclass

from dpu_operator.hosts.plan import steps, take_back
from dpu_operator.hosts.plan.checks import preflight
from dpu_operator.hosts.plan.compose import HostsPlan
from dpu_operator.hosts.plan.host_state import HostState, ServingDpu
from dpu_operator.model.fields import is_cordoned, is_ready, name_of
from dpu_operator.model.kinds import Obj
from dpu_operator.model.shell import quoted
from dpu_operator.plan.delivery import pool_state
from dpu_operator.plan.health.hosts import failed_verification
from dpu_operator.plan.nodes.host_label import HostProgress


class HostStage(enum.StrEnum):
    """The values of the column STATE, and of `state` in JSON."""

    OWN_NETWORK = "OwnNetwork"
    PREPARED = "Prepared"
    """It has its own network, and `hosts prepare` has nothing left to do for it."""
    IN_PROGRESS = "InProgress"
    VERIFICATION_FAILED = "VerificationFailed"
    SERVED = "Served"
    NOT_SERVED = "NotServed"
    """It is handed over, but it or its DPU is not ready."""


@dataclass(frozen=True, slots=True)
class ListEntry:
    """One line of the list."""

    host: str
    dpu: str
    stage: HostStage
    message: str = ""


def evaluate(host: HostState, dpu: ServingDpu | None, plan: HostsPlan) -> ListEntry:
    """Return where a host stands. This does not need the host's pods, which would cost a request for each host."""
    dpu_name = dpu.name if dpu else ""
    missing = next((each.message for each in preflight.preparation(host, dpu, plan)), "")
    if host.has_own_network:
        return ListEntry(host.name, dpu_name, HostStage.OWN_NETWORK if missing else HostStage.PREPARED, missing)
    if failure := failed_verification(host.node):
        return ListEntry(host.name, dpu_name, HostStage.VERIFICATION_FAILED, f"{failure.message} {failure.remedy}")
    if not host.is_handed_over:
        return ListEntry(host.name, dpu_name, HostStage.IN_PROGRESS, describe(host))
    if dpu is None:
        return ListEntry(host.name, "", HostStage.NOT_SERVED, "No DPU of this OVNKubeConfig is mapped to it.")
    if wait := next(steps.wait_for_dpu_pod(dpu), None) or next(steps.wait_for_node(host), None):
        return ListEntry(host.name, dpu_name, HostStage.NOT_SERVED, wait.message)
    unverified = "It has not passed its verification. Run its hand-over again." if host.is_unverified else ""
    return ListEntry(host.name, dpu_name, HostStage.SERVED, f"{unverified} {missing}".strip())


def describe_result(node: Obj, dpu: ServingDpu | None) -> str:
    """Describe a host that has been handed over to this DPU, or taken back if there is none."""
    name = name_of(node)
    result = f"{dpu.name} provides the network of {name}." if dpu else f"{name} has its own network."
    if is_cordoned(node):
        result += f" It is still cordoned; `kubectl uncordon {quoted(name)}` in the tenant makes it schedulable."
    return result


def describe(host: HostState) -> str:
    """Describe the host's progress and the state of its network."""
    stage = {
        HostProgress.HANDING_OVER.value: "is partly handed over",
        HostProgress.TAKING_BACK.value: "is partly taken back",
    }.get(host.progress, "is not in a transition")
    marks = [*(["cordoned"] if host.cordoned else []), *(["tainted"] if host.tainted else [])]
    marks.append("Ready" if is_ready(host.node) else "not Ready")
    return f"{host.name} {stage}: it is {', '.join(marks)}. {_network(host)}"


def _network(host: HostState) -> str:
    if pool_state.is_updating(host.node):
        return "Its reboot has been requested, and happens without this command."
    if host.uses_dpu and host.switch_is_off:
        return "Its pod network depends on its DPU."
    if host.uses_dpu or take_back.needs_reboot(host):
        return "It has no pod network until you continue or go back."
    return "It runs its own Open vSwitch and ovnkube."
