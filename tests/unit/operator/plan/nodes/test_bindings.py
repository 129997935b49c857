"""How bindings are stored and migrated, and what happens if they are damaged."""

import json
import shlex

import pytest

from dpu_operator.commands.add_tenant.revocation import hosts_of
from dpu_operator.model.kinds import NODE
from dpu_operator.model.objects import CREDENTIAL_ANNOTATION, TENANT_NODE_ANNOTATION, Ref
from dpu_operator.plan.nodes.bindings import KEY, read_bindings, with_bindings
from dpu_operator.plan.pool_mapping import map_pool
from dpu_shared.node_certificate import REQUEST
from tests.unit.operator.certificates import annotate_dpu, annotate_secret, request, world_with
from tests.unit.operator.example_world import config_map

VARIABLES = config_map("ovnkube-node-env")
BOUND = {"dpu-0": "dpu-host-0", "dpu-1": "dpu-host-1", "dpu-2": "dpu-host-2"}


@pytest.fixture
def world():
    """dpu-0 waits for a certificate. Only their bindings keep the other two DPUs from swapping their hosts."""
    made = world_with("certificate")
    annotate_dpu(made, "dpu-0", {REQUEST: request()})
    annotate_dpu(made, "dpu-1", {TENANT_NODE_ANNOTATION: "dpu-host-2"})
    annotate_dpu(made, "dpu-2", {TENANT_NODE_ANNOTATION: "dpu-host-1"})
    return made


def data(world):
    return dict(world.live(VARIABLES)["data"])


def edit(world, changes):
    world.server.patch_now(VARIABLES, {"data": changes})


def served(world):
    return map_pool(world.infra(), world.tenant).tenant_nodes


def test_migration_is_one_write_that_changes_no_file_of_a_dpu(world):
    edit(world, {KEY: None})
    before = data(world)
    assert served(world) == {"dpu-0": "dpu-host-0"}

    (step,) = world.plan().steps
    assert (step.ref, step.drop_keys, step.recreate) == (VARIABLES, (), False)
    assert world.converge().steps == ()
    after = data(world)
    assert json.loads(after.pop(KEY)) == BOUND
    assert after == before


@pytest.mark.parametrize("comment", [None, "# bound to dpu-host-2\n"])
def test_comments_follow_the_data(world, comment):
    before = data(world)
    edit(world, {"dpu-1": comment})
    world.converge()
    assert data(world) == before


def test_kill_between_pruning_and_writing_loses_no_binding(world):
    world.server.remove(Ref(NODE, None, "dpu-2"))
    (step,) = [step for step in world.plan().steps if step.ref == VARIABLES]
    assert step.drop_keys == ("dpu-2",)
    edit(world, {"dpu-2": None})
    world.converge()
    assert json.loads(data(world)[KEY]) == {"dpu-0": "dpu-host-0", "dpu-1": "dpu-host-1"}


def test_return_to_the_token_ends_the_bindings(world):
    annotate_secret(world, {CREDENTIAL_ANNOTATION: "token"})
    assert KEY not in data(world)
    assert read_bindings(world.infra()).hosts == {}


GARBAGE = {
    "empty": {KEY: ""},
    "emptied": {KEY: "{}"},
    "cut off": {KEY: '{"dpu-0":"dpu-host-0","dp'},
    "a list": {KEY: '["dpu-0"]'},
    "no host": {KEY: '{"dpu-0":"dpu-host-0","dpu-1":null}'},
    "a line for the shell": {KEY: '{"dpu-1":"dpu-host-1\\nreboot"}'},
    "not a DPU": {KEY: '{"a/b":"dpu-host-1"}'},
    "deeply nested": {KEY: "[" * 100_000},
    "without comments": {KEY: "x", "dpu-1": None, "dpu-2": None},
    "a comment to migrate": {KEY: None, "dpu-1": "# bound to two hosts\n"},
}


@pytest.mark.parametrize("case", GARBAGE)
def test_garbage_permits_nothing_new_and_disconnects_no_host(world, case):
    assert world.plan().certificate_orders
    edit(world, GARBAGE[case])
    assert world.plan().certificate_orders == ()
    assert world.plan().steps == ()
    assert served(world) == {"dpu-0": "dpu-host-0"}
    assert world.condition("NodesMapped").reason == "BindingsUnreadable"


def test_garbage_degrades_a_resource_whose_hosts_are_all_served():
    world = world_with("certificate")
    edit(world, {KEY: "x"})
    assert world.condition("Degraded").reason == "BindingsUnreadable"


def test_dpu_can_be_shut_out_despite_garbage(world):
    edit(world, {KEY: "x"})
    assert hosts_of(["dpu-1"], world.infra()) == {"dpu-host-1"}


def test_remedy_restores_the_data(world):
    before = data(world)
    edit(world, {KEY: "x"})
    command = world.condition("NodesMapped").message.split("`")[-2]
    world.server.patch_now(VARIABLES, json.loads(shlex.split(command)[-1]))
    world.converge()
    assert data(world) == before


def test_2000_dpus_with_long_names_fit_into_a_config_map():
    hosts = {f"d{number:062}": f"h{number:062}" for number in range(2000)}
    common = f"CHASSIS_ID={'0' * 36}\nHOST_NEXTHOP=192.168.100.254\nHOST_SUBNET=192.168.100.128/25\n"
    variables = {dpu: f"{common}TENANT_K8S_NODE={host}\n" for dpu, host in hosts.items()}
    stored = with_bindings(variables, hosts)
    assert sum(len(key) + len(text) for key, text in stored.items()) < 2**20
