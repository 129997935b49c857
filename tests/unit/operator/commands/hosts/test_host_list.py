"""`dpu-operator hosts list` shows where each host stands."""

import json

from dpu_operator.model.kinds import NAMESPACE
from tests.unit.operator.hosts.hand_over_world import DPU, HOST
from tests.unit.operator.hosts.unprepared_clusters import obj


def first_host(command):
    found = json.loads(command("list", "-o", "json", code=0).out)["hosts"][0]
    assert found["name"] == HOST
    return found["state"], found["message"]


def test_state_follows_the_host(bare, command):
    state, message = first_host(command)
    assert (state, "hosts prepare` first" in message) == ("OwnNetwork", True)
    bare.prepare()
    assert first_host(command) == ("Prepared", "")
    command.interrupt_after(1)
    command.hand_over(code=130)
    state, message = first_host(command)
    assert (state, "is partly handed over" in message) == ("InProgress", True)
    command.hand_over()
    assert first_host(command) == ("Served", "")
    command.take_back()
    assert first_host(command) == ("Prepared", "")


def test_host_with_a_broken_or_missing_dpu_is_not_served(served, command):
    served.break_dpu_pod("invalid encap IP")
    state, message = first_host(command)
    assert (state, "invalid encap IP" in message) == ("NotServed", True)
    served.infra_api.delete("v1/Pod", "ovnkube-node-0", "tenant-1")
    served.infra_api.delete("v1/Node", DPU)
    assert first_host(command) == ("NotServed", "No DPU of this OVNKubeConfig is mapped to it.")


def test_table_has_a_line_for_each_selected_host(served, command):
    served.tenant.writes.clear()
    outcome = command("list", code=0)
    assert outcome.out.splitlines() == [
        "HOST        DPU    STATE     MESSAGE",
        "dpu-host-0  dpu-0  Served",
        "dpu-host-1  dpu-1  Prepared",
        "dpu-host-2  dpu-2  Prepared",
    ]
    assert outcome.err == "3 hosts: 2 Prepared, 1 Served.\n"
    assert command("list", "-l", "kubernetes.io/hostname=dpu-host-1", code=0).err == "1 host: 1 Prepared.\n"
    assert served.tenant.writes == []


def test_served_host_shows_what_an_upgrade_needs(served, command):
    served.set_release("4.23.1")
    state, message = first_host(command)
    assert (state, "dpu-virtual-functions is missing. Run `dpu-operator hosts prepare" in message) == ("Served", True)


def test_namespace_label_without_effect_is_reported(world, command):
    note = "of shop has no effect before release 4.23"
    assert note not in command.confirmed("prepare", code=0).err
    namespace = obj(NAMESPACE, "shop")
    namespace["metadata"]["labels"] = {"dpu.openshift.io/virtual-functions": ""}
    world.tenant.put(namespace)
    assert note in command.confirmed("prepare", code=0).err
    world.set_release("4.23.1")
    assert note not in command.confirmed("prepare", code=0).err
