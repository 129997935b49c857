"""Tests that running pods keep their scripts and their Secret, which are deleted after the rollout."""

import copy

import pytest

from dpu_operator.model.clusters import UNSEEN_TENANT, Seen, TenantKey, Visibility
from dpu_operator.model.objects import GENERATION_ANNOTATION, OWNER_ANNOTATION
from dpu_operator.plan.objects import scripts
from dpu_operator.plan.ovnkube import script_map
from tests.unit.operator.certificates import annotate_secret
from tests.unit.operator.example_world import OPERAND, config_map, foreign, healthy, secret


def mounted_scripts(daemon_set):
    volumes = daemon_set["spec"]["template"]["spec"]["volumes"]
    return next(volume["configMap"] for volume in volumes if volume["name"] == "scripts")


def finish_rollout(world):
    for _ in range(3):  # the rollout's annotation is removed first, which may be another generation
        world.daemon_set_controller()
        world.converge()


@pytest.fixture
def world():
    return healthy()


@pytest.fixture(params=["with a hash", "of 0.4.0"])
def earlier(request, world, monkeypatch):
    """The ConfigMap that the pods mount when an operator with other scripts starts."""
    ref = config_map(script_map.scripts_name())
    if request.param == "of 0.4.0":
        plain = copy.deepcopy(world.live(ref))
        world.server.remove(ref)
        ref = config_map("ovnkube-node-scripts")
        plain["metadata"] |= {"name": ref.name, "annotations": {OWNER_ANNOTATION: world.infra().owner}}
        world.server.put(plain)
        world.edit(OPERAND, lambda live: mounted_scripts(live).update(name=ref.name))
        world.daemon_set_controller()
    monkeypatch.setattr(script_map, "scripts", lambda: scripts() | {"probe.sh": "exit 1"})
    script_map.scripts_name.cache_clear()
    yield ref
    script_map.scripts_name.cache_clear()


def test_scripts_stay_unchanged_until_the_last_pod_is_replaced(world, earlier):
    before = copy.deepcopy(world.live(earlier))
    world.converge()
    world.converge()  # the status still describes the earlier template
    world.daemon_set_controller(updated=2)
    world.converge()
    world.converge()
    assert world.live(earlier) == before
    current = config_map(mounted_scripts(world.live(OPERAND))["name"])
    assert world.live(current)["data"]["probe.sh"] == "exit 1"

    finish_rollout(world)
    assert script_map.existing_refs(world.infra()) == {current}


@pytest.mark.parametrize("unknown", ["tenant", "settings"])
def test_scripts_stay_while_the_daemon_set_cannot_be_rendered(world, earlier, unknown):
    before = copy.deepcopy(world.live(earlier))
    if unknown == "tenant":
        world.tenant = UNSEEN_TENANT
    else:
        world.tenant_object(TenantKey.OVNKUBE_CONFIG, Seen(Visibility.FORBIDDEN))
    finish_rollout(world)
    assert world.live(earlier) == before


def test_scripts_stay_for_orphaned_pods(world, earlier):
    world.server.remove(OPERAND)
    assert world.converge().steps == ()
    assert earlier in world.server.objects


def test_foreign_scripts_are_not_deleted(world):
    world.server.put(foreign("ConfigMap", "ovnkube-node-scripts-0123456789"))
    assert world.plan().steps == ()


def test_scripts_lack_the_mark_by_which_0_4_0_would_delete_them(world):
    live = world.live(config_map(script_map.scripts_name()))
    assert OWNER_ANNOTATION not in live["metadata"]["annotations"]


def test_earlier_secret_is_deleted_after_the_rollout(world):
    annotate_secret(world, {GENERATION_ANNOTATION: "2"})
    world.daemon_set_controller(updated=2)
    world.converge()
    assert secret("ovnkube-node-bootstrap") in world.server.objects

    finish_rollout(world)
    assert secret("ovnkube-node-bootstrap") not in world.server.objects
    assert secret("ovnkube-node-bootstrap-2") in world.server.objects
