"""The agent's own pod with a card: the built image, delivered as a DaemonSet to a real kubelet in the virtual DPU."""

import json

import pytest

from tests.nodes.node_images import REGISTRY
from tests.nodes.node_site import DPU, HOST, SPACE, containers, opened
from tools.lab.cluster.client import is_ready
from tools.lab.nodes.virtual import VirtualNode
from tools.virtual_dpu import dpu
from tools.virtual_dpu.image import build

pytestmark = [pytest.mark.long, pytest.mark.timeout(2400)]

EMULATED = 600
"""The timeout in seconds for what the emulated kubelet does."""


@pytest.fixture
def site_and_vm(tmp_path):
    build.parts()
    with opened(tmp_path) as site, VirtualNode() as vm:
        yield site, vm


def test_agent_pod_connects_the_host(site_and_vm):
    site, vm = site_and_vm
    lab = site.lab
    lab.keep_tenant_nodes(HOST)
    vm.insert_card()
    vm.wire_side()
    vm.host_side()
    vm.bridge()
    assert not dpu.host_reaches_wire(vm, seconds=2)
    vm.join(DPU, lab.infra, lab.registry.port)
    site.add_nodes(lab.infra, infra_0=10)
    site.add_nodes(lab.tenant, dpu_host_0=31)
    site.wait(lambda: is_ready(site.infra.find("v1/Node", DPU) or {}), "the virtual DPU to be Ready", EMULATED)
    site.install(site.images.agent(lab.registry))
    # This image does not exist, so ovnkube-node stays out of the way of the emulated processor.
    site.add_tenant(ovnKubeImage=f"{REGISTRY}/ovnkube:none")

    site.wait_condition("HostsConfigured", "True", timeout=EMULATED)
    site.wait_condition("MachineConfigApplied", "True", timeout=EMULATED)
    assert dpu.modes(vm) == ["switchdev", "switchdev"]
    assert dpu.ports(vm) == ["c1pf0hpf", "p0"]
    assert vm.sh("ovs-vsctl get open_vswitch . other_config:hw-offload") == '"true"\n'
    dpu.pings(vm)

    in_pod = f"kubectl exec -n {SPACE} daemonset/dpu-agent -- dpu-agent"
    status = site.shell.run(f"{in_pod} status")
    print(status)
    assert status.startswith("Ready")
    assert json.loads(site.shell.run(f"{in_pod} apply --dry-run -o json"))["steps"] == []

    vm.sh("ovs-vsctl del-port br-ex c1pf0hpf")
    site.wait(lambda: "c1pf0hpf" in dpu.ports(vm), "the agent to restore the port")
    dpu.pings(vm)
    (pod,) = site.pods("dpu-agent")
    assert containers(pod)["dpu-agent"]["restartCount"] == 0

    site.shell.run(f"kubectl delete okc cluster -n {SPACE}")
    site.wait(lambda: not site.pods("dpu-agent"), "the agent's pod to be gone", EMULATED)
    dpu.pings(vm)
    assert vm.sh("systemctl is-enabled dpu-host-port") == "enabled\n"
