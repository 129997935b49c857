"""The verbs of `dpu-operator hosts`: how they find the resource, and when they change something."""

import copy
import json

import pytest
import yaml

from dpu_operator.commands.hosts import host_list
from dpu_operator.kube.errors import Unreachable
from dpu_operator.model.kinds import OVN_KUBE_CONFIG
from dpu_operator.model.objects import Ref
from tests.unit.operator.cli_runner import CONFIG
from tests.unit.operator.hosts.hand_over_world import HOST

RESOURCE = Ref(OVN_KUBE_CONFIG, "tenant-1", "cluster")


def add_resource(world, namespace, **status):
    other = copy.deepcopy(world.infra.objects[RESOURCE])
    other["metadata"] |= {"namespace": namespace, "uid": namespace}
    world.infra.put(other | {"status": status})


def test_verbs_take_a_host_there_and_back(bare, command):
    command("prepare", "--yes", code=0)
    bare.settle()
    assert command("hand-over", HOST, "--yes", code=0).last_line == f"dpu-0 provides the network of {HOST}."
    assert command("take-back", HOST, "--yes", code=0).last_line == f"{HOST} has its own network."
    assert "deletes MachineConfigPool dpu-host" in command("remove", "--yes", code=0).out


@pytest.mark.parametrize("words", [("prepare", "--ip-forwarding"), ("hand-over", HOST), ("remove",)])
def test_without_a_terminal_nothing_changes(world, command, words):
    before = len(world.tenant.writes)
    assert "Add --yes" in command(*words, code=1).err
    assert len(world.tenant.writes) == before


def test_current_context_is_never_taken_for_the_tenant(command):
    assert "--tenant-kubeconfig or --tenant-context" in command.exactly("list", code=2).err


def test_contexts_select_both_clusters(command, tmp_path, monkeypatch):
    names = ("infra", "tenant")
    both = {
        "clusters": [{"name": name, "cluster": {"server": f"https://api.{name}.example:6443"}} for name in names],
        "users": [{"name": "admin", "user": {"token": "abc"}}],
        "contexts": [{"name": name, "context": {"cluster": name, "user": "admin"}} for name in names],
    }
    (tmp_path / "both").write_text(yaml.safe_dump(both))
    monkeypatch.setenv("KUBECONFIG", str(tmp_path / "both"))
    assert HOST in command.exactly("list", "--infra-context=infra", "--tenant-context=tenant", code=0).out


def test_missing_resource_needs_its_file(world, command):
    world.infra.remove(RESOURCE)
    assert "with -f" in command("take-back", HOST, "--yes", code=1).err
    command("take-back", HOST, "--yes", "-f", CONFIG, code=0)


def test_unreachable_infra_suggests_the_file(world, command):
    async def fail(_ref):
        raise Unreachable("gone")

    world.infra.read_gate = fail
    assert "If the infra cluster is gone" in command("take-back", HOST, code=1).err


def test_two_possible_resources_need_a_choice(world, command):
    add_resource(world, "tenant-2")
    assert "Select one with --tenant" in command("list", code=1).err
    command("list", "--tenant=tenant-1", code=0)


def test_resource_of_another_tenant_is_not_used(world, command):
    add_resource(world, "tenant-2", tenantID="another")
    command("list", code=0)
    assert "is not the tenant of tenant-2/cluster" in command("list", "--tenant=tenant-2", code=1).err


@pytest.mark.parametrize("size", [11])
def test_hosts_are_sorted_naturally(world, command):
    listed = json.loads(command("list", "-o", "json", code=0).out)["hosts"]
    assert [each["name"] for each in listed] == world.hosts


def test_watch_prints_only_hosts_that_change(world, command, monkeypatch):
    monkeypatch.setattr(host_list, "PACE", 0.0)

    def start_hand_over():
        if command.observations == 2:
            world.annotate(HOST, {"dpu.openshift.io/host-state": "HandingOver"})

    command.meanwhile = start_hand_over
    rows = [line.split()[:3] for line in command("list", "--watch", code=130).out.splitlines()]
    assert rows[len(world.hosts) + 1 :] == [[HOST, "dpu-0", "InProgress"]]
