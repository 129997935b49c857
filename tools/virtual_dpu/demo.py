"""`make demo DPU=vm`: the demo with a virtual BlueField-2 as its first DPU, running the real agent."""

import contextlib
import tempfile
from collections.abc import Iterator
from pathlib import Path

from dpu_shared import node_report
from dpu_shared.node_report import State
from tools.images.archives import agent_archive
from tools.images.registry_server import digest_of, plain_registry
from tools.lab.demo_steps import DemoHooks, Steps
from tools.lab.hosts import cards
from tools.lab.lab import DPUS, Lab
from tools.lab.stage import Stage
from tools.programs.errors import LabError
from tools.programs.waiting import eventually
from tools.virtual_dpu import dpu
from tools.virtual_dpu.member import Member
from tools.virtual_dpu.qemu.vm import DpuVm

TIMEOUT = 600.0
"""Timeout in seconds, long enough for an emulated CPU to boot and to pull and unpack the agent's image."""
NODE = DPUS[0]


class VirtualDpu(DemoHooks):
    """The demo's hooks for a virtual DPU."""

    timeout = TIMEOUT
    note = f"{NODE} is a virtual BlueField-2, with a real kernel, Open vSwitch and agent, and carries real packets."

    def __init__(self, member: Member, archive: Path) -> None:
        self.member = member
        self.environment = {"RELATED_IMAGE_AGENT": member.image(digest_of(archive))}

    def installed(self, lab: Lab, steps: Steps) -> None:
        """Join the virtual DPU to the cluster as the first of the three DPUs."""
        self.member.join(lab.infra, NODE)
        self.member.follow(lab.infra, NODE, steps.say)
        steps.say(f"{NODE} is a virtual BlueField-2, which has the kubelet's certificate and nothing of ours")
        self.ping(lab, steps, "on the cold card", passes=False)

    def applied(self, lab: Lab, stage: Stage, steps: Steps) -> None:
        """Wait for the real agent's report."""
        with steps.waiting(f"{NODE} pulls its agent from a registry and configures itself"):
            _wait_for_report(lab, ready=True)
        steps.say(f"the agent on {NODE} reports Ready: switchdev mode, hardware offload, c1pf0hpf in br-ex")
        self.ping(lab, steps, "with the resource applied, and default settings", passes=True)

    def serving(self, lab: Lab, steps: Steps) -> None:
        """Send the host's packets through flows like ovnkube's, before and after the driver recreates its port."""
        vm = self.member.vm
        with steps.waiting("sending the host's ping"):
            number = dpu.install_gateway_flows(vm)
            _expect_ping(vm, passes=True)
        steps.say(f"the host's ping passes {NODE}, through flows like ovnkube's that name its port by number {number}")
        with steps.waiting(f"removing {dpu.HOST_PORT}"):
            vm.knob(0, "host_pf", 0)
            fault = _wait_for_report(lab, ready=False)
            _expect_ping(vm, passes=False)
        steps.say(f"the driver removes the host's representor: the ping fails, and {NODE} reports {fault.state}")
        with steps.waiting(f"waiting for the agent to restore {dpu.HOST_PORT}"):
            vm.sh("ip netns del host")
            vm.knob(0, "host_pf", 1)
            vm.host_side()
            _wait_for_report(lab, ready=True)
            _expect_ping(vm, passes=True)
            restored = vm.sh(f"ovs-vsctl get interface {dpu.HOST_PORT} ofport").strip()
        steps.say(f"the representor returns as port {restored}: the ping passes the same flows, and {NODE} is Ready")

    def ping(self, lab: Lab, steps: Steps, when: str, *, passes: bool) -> None:
        """Require this result of the host's ping, and let the simulated host follow it."""
        with steps.waiting("sending the host's ping"):
            _expect_ping(self.member.vm, passes=passes)
        cards.set_connected(lab.infra.admin, NODE, connected=passes)
        steps.say(f"the host's ping {'passes' if passes else 'fails'} {when}")


def _wait_for_report(lab: Lab, *, ready: bool) -> node_report.NodeReport:
    def reported() -> node_report.NodeReport | None:
        found = node_report.parse(lab.infra.admin.get("v1/Node", NODE)["metadata"]["annotations"])
        return found if found and (found.state is State.READY) == ready else None

    return eventually(reported, f"{NODE} to report {'Ready' if ready else 'a fault'}", timeout=TIMEOUT, every=0.5)


def _expect_ping(vm: DpuVm, *, passes: bool) -> None:
    if dpu.host_reaches_wire(vm, seconds=60 if passes else 2) != passes:
        raise LabError(
            f"The host's ping {'fails' if passes else 'passes'} unexpectedly.",
            f"The bridge has these flows:\n{vm.sh('ovs-ofctl dump-flows br-ex')}",
        )


@contextlib.contextmanager
def virtual_dpu(steps: Steps) -> Iterator[VirtualDpu]:
    """Run a virtual DPU and a registry that serves the agent's image."""
    with steps.waiting("building the agent's image"):
        archive = agent_archive()
    with (
        tempfile.TemporaryDirectory(prefix="dpu-registry-") as folder,
        plain_registry(Path(folder)) as registry,
        DpuVm() as vm,
        Member(vm, registry) as member,
    ):
        registry.archive("dpu-agent", archive)
        member.furnish()
        vm.insert_card()
        vm.host_side()
        vm.wire_side()
        vm.bridge()
        steps.say("a virtual BlueField-2 runs, and a registry has the agent's image")
        yield VirtualDpu(member, archive)
