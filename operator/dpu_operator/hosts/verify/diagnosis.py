"""Turns the results of the probe into one line per check, with the likely cause of each failure."""

from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field

from dpu_operator.hosts.verify.probe_objects import LABEL, Check, Participants
from dpu_operator.model.checks import CheckLine, CheckResult
from dpu_operator.model.kinds import Obj
from dpu_operator.model.prose import counted

_NEED_THE_WORKER = (Check.CLUSTER_IP, Check.DNS, Check.EXISTING, Check.MTU)
"""Checks that send traffic to other nodes' pods, and so must fail if that path is broken."""


@dataclass(frozen=True, slots=True)
class TrafficResults:
    """What the pods have found."""

    results: Mapping[str, Obj] = field(default_factory=dict)
    """The probe's result for each check that ran. One with the key `error` has failed."""
    problem: str = ""
    """Why the pods on the host or on the worker did not run to their end."""
    other_host_problem: str = ""
    """Why the pod on the other host did not start. That is not the fault of the host that is being verified."""
    node_port_problem: str = ""
    """Why the Service with a NodePort could not be created."""
    suspects: Mapping[str, list[str]] = field(default_factory=dict)
    """For each failed check, the tenant's policies that may block its traffic."""


@dataclass(frozen=True, slots=True)
class Flows:
    """The datapath flows of a pod on the host's DPU."""

    total: int = 0
    offloaded: int = 0
    problem: str = ""
    """Why they could not be counted."""


def traffic_lines(layout: Participants, traffic: TrafficResults) -> Iterator[CheckLine]:
    """Yield a line for each check of traffic, or only one if the pods did not run."""
    if traffic.problem:
        # `status` and `explain` quote this line, so it must not refer back to them.
        advice = f"Check the log of ovnkube on the DPU of {layout.host}, and on that host."
        yield CheckLine(Check.PODS, CheckResult.FAILED, f"{traffic.problem} {advice}")
        return
    yield CheckLine(Check.PODS, CheckResult.OK, f"Pods on {layout.host} start and get an address.")
    failed = {check for check, result in traffic.results.items() if "error" in result}
    for check, path in _paths(layout).items():
        result = traffic.results.get(check)
        if check is Check.NODE_PORT and traffic.node_port_problem:
            yield CheckLine(check, CheckResult.WARNING, f"Not tested. {traffic.node_port_problem}")
        elif result is None:
            yield CheckLine(
                check, CheckResult.SKIPPED, traffic.other_host_problem or "No other host is served by its DPU."
            )
        elif result.get("tested") == 0:
            yield CheckLine(
                check, CheckResult.SKIPPED, f"No existing Service has a NodePort that works at {layout.worker}."
            )
        elif check not in failed:
            size = f", with packets of {result['mtu']} bytes" if "mtu" in result else ""
            yield CheckLine(check, CheckResult.OK, f"{path}{size}.")
        elif check in _NEED_THE_WORKER and Check.WORKER in failed:
            yield CheckLine(check, CheckResult.FAILED, f"{path}: {result['error']}. Fix the check `worker` first.")
        else:
            causes = _policy_advice(check, result, traffic) + _cause(check, result, layout, traffic)
            yield CheckLine(check, CheckResult.FAILED, f"{path}: {result['error']}. {causes}")


def _policy_advice(check: Check, result: Obj, traffic: TrafficResults) -> str:
    suspects = traffic.suspects.get(check)
    if not suspects or "largest" in result:  # no policy drops only large packets
        return ""
    return (
        f"This traffic may be blocked by {', '.join(suspects)}. Exempt the namespaces with the label {LABEL}, and "
        "verify again. If it still fails: "
    )


def _paths(layout: Participants) -> dict[Check, str]:
    return {
        Check.WORKER: f"To a pod on {layout.worker}",
        Check.OTHER_HOST: f"To a pod on {layout.other_host}",
        Check.CLUSTER_IP: "To a Service",
        Check.DNS: "Resolving a Service's name",
        Check.NODE_PORT: f"From {layout.worker} to a NodePort at {layout.host_address}",
        Check.EXISTING: f"From {layout.worker} to existing NodePorts at {layout.host_address}",
        Check.MTU: f"To {layout.worker} and back without fragmentation",
    }


def _cause(check: Check, result: Obj, layout: Participants, traffic: TrafficResults) -> str:
    restart = f"Delete the ovnkube-node pod of {layout.host}'s DPU, so that it restarts."
    match check:
        case Check.WORKER:
            stale = (
                f"{layout.worker} may still have an old chassis for {layout.host}: in its sbdb container, "
                f"`ovn-sbctl show` must list {layout.host} once, as {layout.chassis_id or 'its current chassis'}."
            )
            if "error" not in traffic.results.get(Check.OTHER_HOST, {"error": ""}):
                return f"The tunnel to another host works. {stale}"
            return f"Check that Geneve (UDP 6081) passes between the DPU and the tenant's nodes. Otherwise {stale}"
        case Check.OTHER_HOST:
            return f"Check that Geneve (UDP 6081) passes between the two DPUs, and verify {layout.other_host} too."
        case Check.CLUSTER_IP:
            return f"The DPU's ovnkube has probably not created the Service's load balancer. {restart}"
        case Check.DNS:
            return "Check the tenant's DNS pods, and that the host reaches the nodes on which they run."
        case Check.MTU if "largest" in result:
            return (
                f"Packets of up to {result['largest']} bytes pass, but the pods' MTU is {result['mtu']}. Raise the "
                f"MTU of the DPU's bridge and uplink, and of the switches, by {result['mtu'] - result['largest']}."
            )
        case Check.MTU:
            return "TCP passes, so check for a firewall or a network policy that drops UDP."
    if layout.host not in layout.served:
        return "After a take-back, the DPU's bridge may still have ovnkube's flows. See its ovnkube-node pod's log."
    return (
        f"The DPU's ovnkube has probably started before the Node had its gateway configuration. {restart} If the "
        "host's address is not on the DPU's port, NodePorts need `dpu-operator hosts prepare --ip-forwarding`."
    )


def offload_line(flows: Flows, *, enabled: bool) -> CheckLine:
    """Describe the flows. Traffic that is not offloaded still passes, so that is only a warning."""
    if not enabled:
        return CheckLine(Check.OFFLOAD, CheckResult.SKIPPED, "spec.hostConfig.hardwareOffload is Disabled.")
    if flows.problem or not flows.total:
        problem = flows.problem or "The DPU has no flows of the pod."
        advice = "This is not a failure. To check offload, run `dpu-agent status` on the DPU during traffic."
        return CheckLine(Check.OFFLOAD, CheckResult.UNKNOWN, f"{problem} {advice}")
    count = f"The DPU has offloaded {flows.offloaded} of the pod's {counted(flows.total, 'flow')}."
    if flows.offloaded:
        return CheckLine(Check.OFFLOAD, CheckResult.OK, count)
    advice = "Its ARM cores forward this traffic. Run `dpu-agent status` on the DPU."
    return CheckLine(Check.OFFLOAD, CheckResult.WARNING, f"{count} {advice}")
