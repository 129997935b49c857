"""A transition changes only the host's network, and stays within the limits of both MachineConfigPools."""

import pytest

from dpu_operator.model.kinds import DISRUPTION_BUDGET, MACHINE_CONFIG, MACHINE_OS_BUILD, MACHINE_OS_CONFIG
from dpu_operator.model.objects import ref_of
from tests.unit.operator.hosts.check_findings import DEAD_NODE_PORT, findings
from tests.unit.operator.hosts.hand_over_world import HOST, SHOP, pod
from tests.unit.operator.hosts.unprepared_clusters import HOSTS, obj
from tools.lab.cluster import mco, mco_rules
from tools.lab.hosts import workers

BUDGET = obj(DISRUPTION_BUDGET, "db", SHOP, spec={"selector": {"matchLabels": {"app": "db"}}})


def layer(world, pool, state="Succeeded", content="RUN dnf install driver"):
    """Give a pool a MachineOSConfig and a build in this state. Return the image."""
    target = mco_rules.target_config(world.api.get(mco.POOL, pool))
    image = f"registry.example.com/os:{target}-{len(content)}"
    spec = {"machineConfigPool": {"name": pool}, "containerFile": [{"content": content}]}
    world.tenant.put(obj(MACHINE_OS_CONFIG, pool, spec=spec, status={"currentImagePullSpec": image}))
    spec = {"machineOSConfig": {"name": pool}, "machineConfig": {"name": target}}
    status = {"digestedImagePushSpec": image, "conditions": [{"type": state, "status": "True", "message": state}]}
    world.tenant.put(obj(MACHINE_OS_BUILD, pool, spec=spec, status=status))
    world.settle()
    return image


def update(world, role, **spec):
    config = obj(MACHINE_CONFIG, f"50-{role}", spec=spec or {"kernelArguments": ["quiet"]})
    config["metadata"]["labels"] = {mco_rules.ROLE: role}
    world.tenant.put(config)


def stop_in_the_drain(world, command, way):
    world.tenant.put(pod("db"))
    world.tenant.put(BUDGET)
    assert "permission to evict" in command.waits(way)
    world.tenant.remove(ref_of(BUDGET))


def record_unavailable(world, command, pool):
    counts = []

    def count():
        nodes = [world.node(name) for name in (*HOSTS, "worker-0")]
        members = [each for each in nodes if (workers.POOL_LABEL in each["metadata"]["labels"]) == (pool == "dpu-host")]
        counts.append(sum(map(mco_rules.node_unavailable, members)))

    command.meanwhile = count
    return counts


def test_layered_host_needs_a_layered_pool(world, command):
    layer(world, "worker")
    assert "would lose its layered OS image" in command.hand_over(code=3).err
    assert world.tenant.writes == []


def test_first_host_boots_once_into_the_layered_image(world, command):
    images = layer(world, "dpu-host"), layer(world, "worker")
    world.reboots.clear()
    assert findings(command) == []
    for move, image in zip((command.hand_over, command.take_back), images, strict=True):
        move()
        assert world.annotations()[mco_rules.CURRENT_IMAGE] == image
        world.settle()
    assert world.reboots == ["dpu-host", "worker"]


@pytest.mark.parametrize("state", ["Building", pytest.param("outdated", marks=pytest.mark.exhaustive)])
def test_hand_over_waits_for_the_build(world, command, state):
    layer(world, "dpu-host", state.replace("outdated", "Succeeded"))
    if state == "outdated":
        update(world, "dpu-host")
    assert "OS image of MachineConfigPool dpu-host to be built" in command.waits("hand-over")
    assert world.tenant.writes == []


def test_failed_build_stops_a_take_back(served, command):
    layer(served, "worker", "Failed")
    assert "MachineOSBuild worker has failed" in command.take_back(code=3).err
    served.assert_served()


def test_different_image_for_hosts_is_a_warning(world, command):
    update(world, "dpu-host", osImageURL="registry.example.com/os:2")
    world.settle()
    layer(world, "dpu-host")
    out = command.hand_over().out
    assert "gets another osImageURL" in out
    assert "different Containerfiles" in out
    assert "Warning: dpu-host-0 would lose its layered OS image" in command.take_back().out


def test_update_that_a_paused_pool_holds_back_is_not_installed(world, command):
    world.set_pool("worker", paused=True)
    assert findings(command) == []
    update(world, "worker", osImageURL="registry.example.com/os:2")
    assert "paused MachineConfigPool worker holds back an update" in command.hand_over(code=3).err


def test_image_that_a_paused_pool_holds_back_is_not_installed(world, command):
    layer(world, "worker")
    world.set_pool("worker", paused=True)
    for pool in ("worker", "dpu-host"):
        layer(world, pool, content="RUN dnf upgrade")
    assert "holds back an update" in command.hand_over(code=3).err


def test_update_that_is_held_back_during_the_drain_is_not_installed(world, command):
    world.set_pool("worker", paused=True)
    command.meanwhile = lambda: world.cordoned() and update(world, "worker")
    assert "holds back an update" in command.waits("hand-over")
    assert world.reboots == []


def test_no_host_starts_while_its_present_pool_updates(world, command):
    update(world, "worker")
    counts = record_unavailable(world, command, "worker")
    assert "MachineConfigPool worker to finish its update" in command.hand_over().out
    assert max(counts) == 1


@pytest.mark.exhaustive
def test_stalled_update_of_the_present_pool_is_not_waited_for(world, command):
    world.spec(HOSTS[1], unschedulable=True)
    update(world, "worker")
    command.hand_over()


@pytest.mark.exhaustive
@pytest.mark.parametrize(("way", "pool"), [("hand-over", "dpu-host"), ("take-back", "worker")])
def test_update_that_begins_during_the_drain_goes_first(world, command, way, pool):
    command.confirmed("hand-over", *(HOSTS[1:] if pool == "dpu-host" else [HOST]), code=0)
    stop_in_the_drain(world, command, way)
    update(world, pool)
    counts = record_unavailable(world, command, pool)
    command.confirmed(way, HOST, code=0)
    assert max(counts) == 1


@pytest.mark.exhaustive
def test_room_is_counted_again_after_the_drain(world, command):
    command.confirmed("hand-over", HOSTS[1], code=0)
    stop_in_the_drain(world, command, "hand-over")
    world.spec(HOSTS[1], unschedulable=True)
    assert command.waits("hand-over").endswith("and dpu-host-1 is cordoned.")
    world.spec(HOSTS[1], unschedulable=None)
    command.hand_over()


@pytest.mark.exhaustive
def test_hosts_that_were_cordoned_beforehand_do_not_block_each_other(world, command):
    for host in HOSTS:
        world.spec(host, unschedulable=True)
    command.confirmed("hand-over", "--all", code=0)


def test_take_back_keeps_the_network_until_the_image_is_built(served, command):
    layer(served, "worker")
    command.meanwhile = lambda: served.cordoned() and update(served, "worker")
    assert "to be built" in command.waits("take-back")
    served.assert_served(cordoned=True)


@pytest.mark.exhaustive
def test_host_that_failed_its_verification_is_not_waited_for(served, command):
    command.traffic = lambda host: DEAD_NODE_PORT
    command.confirmed("hand-over", HOSTS[1], "--verify", code=3)
    assert "dpu-host-1 is cordoned after a failed verification" in command.confirmed("hand-over", HOSTS[2], code=3).err
    update(served, "dpu-host")
    command.take_back()


@pytest.mark.exhaustive
def test_node_that_died_in_its_update_only_takes_room(world, command):
    command.confirmed("hand-over", *HOSTS[:2], code=0)
    world.set_ready(HOSTS[1], "Unknown")
    world.annotate(HOSTS[1], {mco_rules.STATE: "Working"})
    assert "raise maxUnavailable" in command.waits("take-back")
    world.set_pool("dpu-host", maxUnavailable=2)
    command.take_back()


@pytest.mark.exhaustive
def test_host_without_a_network_is_finished_with_an_outdated_machine_config(world, command):
    command.interrupt_after(2)
    command.hand_over(code=130)
    world.settle()
    world.api.patch(mco.CONFIG, "99-dpu-host-no-open-vswitch", {"spec": {"config": {"storage": None}}})
    command.hand_over()
    assert "hosts prepare` first" in command.confirmed("hand-over", HOSTS[1], code=3).err
