"""After a take-back the waiting pod resets the external bridge, and at no other time."""

import pytest

from tests.ovn.dpu import NODE, SYSTEM_ID, TENANT_NODE, VARIABLES, map_dpu
from tools.programs.waiting import eventually

NODE_PORT_FLOW = "priority=110,tcp,tp_dst=30080 actions=drop"
NORMAL_FLOW = "priority=0 actions=NORMAL"
HOST_MAC = "02:00:00:00:01:31"
MAPPINGS = "storage:br-storage,physnet:br-ex"


def add_patch_port(dpu, node):
    """Add the port that ovn-controller creates for the gateway of a node."""
    name = f"patch-br-ex_{node}-to-br-int"
    dpu.vsctl(
        "add-port", "br-ex", name, f"external_ids:ovn-localnet-port=br-ex_{node}",
        "--", "set", "Interface", name, "type=patch", "options:peer=none",
    )  # fmt: skip


def flows(dpu):
    return [
        line.strip() for line in dpu.ovs.check_output("ovs-ofctl", "--no-stats", "dump-flows", "br-ex").splitlines()
    ]


@pytest.fixture
def served(zone):
    """A DPU in the state that ovnkube leaves behind."""
    ids = {
        "ovn-bridge-mappings": MAPPINGS,
        "system-id": "adopted",
        "dpu-adopted-system-id": "adopted",
        "dpu-own-system-id": SYSTEM_ID,
    }
    zone.dpu.vsctl("set", "Open_vSwitch", ".", *(f'external_ids:{key}="{value}"' for key, value in ids.items()))
    zone.dpu.vsctl("add-port", "br-ex", "p0")
    add_patch_port(zone.dpu, TENANT_NODE)
    zone.dpu.ovs.check_output("ovs-ofctl", "add-flow", "br-ex", NODE_PORT_FLOW)
    zone.dpu.ovs.check_output("ovs-appctl", "fdb/add", "br-ex", "br-ex", "0", HOST_MAC)
    # As on a DPU, the sockets belong to the user of Open vSwitch.
    zone.dpu.ovs.check_output("chown", "-R", "800:800", "/run/openvswitch")
    return zone


def run_one_iteration(zone, container):
    """Start a waiting container, and return when it has evaluated the variables at least once."""
    zone[container].start()
    eventually(lambda: zone[container].has_logged("has no tenant node"), on_timeout=zone[container].output)
    map_dpu(zone.pod)
    assert zone[container].wait_for_exit() == 0


@pytest.mark.parametrize("container", ["wait-for-mapping", "ovnkube-controller"])
def test_signal_resets_the_bridge_once(served, container):
    signal = f"HOST_WITH_OWN_NETWORK={TENANT_NODE}\n"
    served.pod.put(VARIABLES, NODE, signal)
    run_one_iteration(served, container)
    assert flows(served.dpu) == [NORMAL_FLOW]
    assert HOST_MAC not in served.dpu.ovs.check_output("ovs-appctl", "fdb/show", "br-ex")
    assert served.dpu.vsctl("list-ports", "br-ex") == "p0"
    assert served.dpu.external_id("ovn-bridge-mappings") == "storage:br-storage"
    assert served.dpu.external_id("system-id") == SYSTEM_ID

    served.dpu.ovs.check_output("ovs-ofctl", "add-flow", "br-ex", NODE_PORT_FLOW)
    served.pod.put(VARIABLES, NODE, signal)
    run_one_iteration(served, container)
    assert NODE_PORT_FLOW in flows(served.dpu)


@pytest.mark.parametrize(
    ("variables", "used_by_infra"),
    [("", False), ("HOST_WITH_OWN_NETWORK=worker-0\n", False), (f"HOST_WITH_OWN_NETWORK={TENANT_NODE}\n", True)],
    ids=["no signal", "signal for another node", "bridge of the infra cluster"],
)
def test_bridge_is_left_alone(served, variables, used_by_infra):
    if used_by_infra:
        add_patch_port(served.dpu, NODE)
    served.pod.put(VARIABLES, NODE, variables)
    run_one_iteration(served, "wait-for-mapping")
    assert NODE_PORT_FLOW in flows(served.dpu)
    assert HOST_MAC in served.dpu.ovs.check_output("ovs-appctl", "fdb/show", "br-ex")
    assert TENANT_NODE in served.dpu.vsctl("list-ports", "br-ex")
    assert served.dpu.external_id("ovn-bridge-mappings") == MAPPINGS
    assert served.dpu.external_id("system-id") == "adopted"
