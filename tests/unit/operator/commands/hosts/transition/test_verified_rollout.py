"""A hand-over of several hosts verifies each with real traffic before it goes on."""

import asyncio

import pytest

from dpu_operator.commands.common.infra_cluster import ClusterUnreachableError
from dpu_operator.commands.hosts.verify.diagnosis import Line, Outcome
from dpu_operator.commands.hosts.verify.plan import Check
from tests.unit.operator.commands.hosts.transition.world import HOST

ALL = ("--hand-over", "--all")
DEAD_NODE_PORT = [Line(Check.NODE_PORT, Outcome.FAILED, "Timed out.")]


@pytest.mark.parametrize(
    ("options", "count"),
    [(ALL, 3), ((*ALL, "--no-verify"), 0), (("--hand-over", HOST), 0), (("--hand-over", HOST, "--verify"), 1)],
)
def test_several_hosts_are_verified_by_default(world, command, options, count):
    command(*options, code=0)
    assert command.verified == list(world.hosts[:count])


def test_verified_hosts_are_skipped_and_a_take_back_verifies_none(world, command):
    command(*ALL, code=0)
    command(*ALL, code=0)
    command("--take-back", "--all", code=0)
    assert command.verified == list(world.hosts)


def test_failed_host_stops_the_others_until_it_passes(world, command):
    command.traffic = lambda host: DEAD_NODE_PORT
    for _ in range(2):
        outcome = command(*ALL, "--max-unavailable=3", code=3)
        assert f"{HOST}: Check NodePort: Timed out." in outcome.err
        assert world.states() == ["HandedOver", None, None]
    command.traffic = lambda host: []
    command(*ALL, code=0)
    assert command.verified == [HOST, HOST, *world.hosts]


def test_warning_is_shown_and_stops_nothing(world, command):
    command.traffic = lambda host: [Line(Check.OFFLOAD, Outcome.WARNING, "No flow is offloaded.")]
    assert f"{HOST}: Check offload: No flow is offloaded." in command(*ALL, code=0).out


def test_interrupted_verification_cleans_up_and_is_repeated(world, command):
    cleaned_up = []

    async def hang(host):
        try:
            await asyncio.Event().wait()
        finally:
            await asyncio.sleep(0)
            cleaned_up.append(host)

    command.traffic = hang
    command(*ALL, code=130)
    assert (cleaned_up, world.states()) == ([HOST], ["HandedOver", None, None])
    command.traffic = lambda host: []
    command(*ALL, code=0)
    assert command.verified == [HOST, *world.hosts]


def test_verification_is_retried_after_an_outage(world, command):
    def fail_once(host):
        command.traffic = lambda host: []
        raise ClusterUnreachableError("The tenant is unreachable.", "Wait.")

    command.traffic = fail_once
    command(*ALL, code=0)
    assert command.verified == [HOST, *world.hosts]


@pytest.mark.parametrize("writes", range(1, 8))
def test_no_interruption_skips_a_verification(world, command, writes):
    command.interrupt_after(writes)
    command("--hand-over", HOST, "--verify")
    command("--hand-over", HOST, "--verify", code=0)
    assert HOST in command.verified


def test_command_to_continue_keeps_the_option(world, command):
    command.interrupt_after(1)
    assert " --hand-over --all --no-verify\n" in command(*ALL, "--no-verify", code=130).err
