"""From a cold card to removal, a host has its network. `-s` prints each step.

The operator, both control planes, the DPU's boots, the agent and the packets are real. The host's Node and ovnkube are
simulated: the test installs flows like ovnkube's, and runs the pod's own cleanup after the take-back.
"""

import pytest

from tools.lab.cluster.client import is_ready
from tools.lab.demo_steps import CONFIG_FILE, TENANT_KUBECONFIG, Steps, configure_dpus, start_operator
from tools.lab.lab import Lab
from tools.lab.stage import Stage
from tools.lab.tenant.credentials import HOSTS
from tools.programs import directories
from tools.virtual_dpu import dpu
from tools.virtual_dpu.demo import NODE, virtual_dpu

pytestmark = pytest.mark.long

HOST = HOSTS[0]
SCRIPTS = directories.REPOSITORY / "operator/dpu_operator/manifests/scripts"
AS_TENANT = f"--tenant-kubeconfig {TENANT_KUBECONFIG} --yes"


def start_ovnkube(vm):
    vm.sh(f"ovs-vsctl set open_vswitch . external_ids:hostname={HOST} external_ids:ovn-bridge-mappings=physnet:br-ex")
    dpu.install_gateway_flows(vm)


def clean_up_as_the_pod(vm):
    sourced = "".join((SCRIPTS / name).read_text() for name in ("lib.sh", "chassis.sh", "take-back.sh"))
    vm.write("/run/cleanup.sh", f"{sourced}clean_up_after_take_back\n")
    assert "plain switching" in vm.sh(f"K8S_NODE={NODE} HOST_WITH_OWN_NETWORK={HOST} bash /run/cleanup.sh 2>&1")


@pytest.mark.timeout(1800)
def test_host_has_its_network_from_cold_card_to_removal(tmp_path):
    steps = Steps()
    with Lab(tmp_path) as lab, virtual_dpu(steps) as card:
        stage = Stage(lab, tmp_path, env=card.environment)
        vm = card.member.vm

        def has_network(when):
            card.ping(lab, steps, when, passes=True)
            stage.wait(lambda: is_ready(lab.tenant.admin.get("v1/Node", HOST)), "the host to be Ready")

        lab.start_hosts(for_rehearsal=True)
        lab.install_dpus()
        start_operator(stage, steps, card)
        configure_dpus(stage, steps, card)

        steps.run(lab, f"dpu-operator hosts prepare {AS_TENANT}", shows_output=False)
        steps.run(lab, f"dpu-operator hosts hand-over {HOST} --no-verify --timeout 5m {AS_TENANT}", shows_output=False)
        start_ovnkube(vm)
        has_network("after the hand-over")

        steps.run(lab, f"dpu-operator hosts take-back {HOST} --timeout 5m {AS_TENANT}", shows_output=False)
        clean_up_as_the_pod(vm)
        has_network("after the take-back")

        steps.run(lab, f"kubectl delete -f {CONFIG_FILE} --timeout 10m")
        assert vm.sh("find /etc /usr/local /var -name '*dpu-agent*'") == ""
        has_network("after the removal")

        card.member.boot()
        has_network("after one more boot of the DPU")
        assert "offloaded:yes" in vm.sh("ovs-appctl dpctl/dump-flows -m type=offloaded")
