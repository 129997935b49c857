"""A tenant whose MachineConfig lacks the hosts' services keeps working until its administrator updates it."""

import pytest

from dpu_operator.hosts.plan.names import MACHINE_CONFIG_REF
from dpu_operator.hosts.plan.tenant_objects import no_open_vswitch
from tests.unit.operator.hosts.hand_over_world import HOST
from tests.unit.operator.hosts.released_objects import machine_config_of_0_2_0, machine_config_of_0_4_0

REBIND = "dpu-host-rebind.service"


def install(world, config):
    world.tenant.patch_now(MACHINE_CONFIG_REF, {"spec": config["spec"]})
    world.settle()


async def test_operator_warns_until_the_services_are_added(world, operator):
    install(world, machine_config_of_0_4_0())
    await operator.reaches("HostsMoved", names=[HOST])
    await operator.settles()
    assert world.reboots == ["dpu-host"]
    assert [names for message, names in operator.checks("warning").items() if REBIND in message] == [[HOST]]

    install(world, no_open_vswitch())
    await operator.settles()
    assert REBIND not in str(operator.status)


async def test_other_difference_still_stops_a_hand_over(world, operator):
    install(world, machine_config_of_0_2_0())
    await operator.reaches("HostCheckFailed", names=[HOST])
    assert world.reboots == []


@pytest.mark.exhaustive
def test_command_warns_and_prepare_announces_the_reboot(world, command):
    install(world, machine_config_of_0_4_0())
    outcome = command.hand_over()
    assert REBIND in outcome.out + outcome.err
    assert f"  reboots {HOST}\n" in command.confirmed("prepare", code=0).out
