"""A hand-over of several hosts verifies each with real traffic before it goes on."""

import asyncio

import pytest

from dpu_operator.hosts.verify.probe_objects import Check
from dpu_operator.kube.user_errors import ClusterUnreachableError
from dpu_operator.model.checks import CheckLine, CheckResult
from dpu_shared.errors import UserError
from tests.unit.exhaustive_cases import exhaustive_except
from tests.unit.operator.hosts.check_findings import DEAD_NODE_PORT
from tests.unit.operator.hosts.hand_over_world import HOST

ALL = ("hand-over", "--all")


@pytest.mark.parametrize(
    ("options", "count"),
    [
        pytest.param(ALL, 3, marks=pytest.mark.exhaustive),
        pytest.param((*ALL, "--no-verify"), 0, marks=pytest.mark.exhaustive),
        (("hand-over", HOST), 0),
        pytest.param(("hand-over", HOST, "--verify"), 1, marks=pytest.mark.exhaustive),
    ],
)
def test_several_hosts_are_verified_by_default(world, command, options, count):
    command.confirmed(*options, code=0)
    assert command.verified == list(world.hosts[:count])


@pytest.mark.exhaustive
def test_verified_hosts_are_skipped_and_a_take_back_verifies_none(world, command):
    command.confirmed(*ALL, code=0)
    command.confirmed(*ALL, code=0)
    command.confirmed("take-back", "--all", code=0)
    assert command.verified == list(world.hosts)


def test_failed_host_stops_the_others_until_it_passes(world, command):
    command.traffic = lambda host: DEAD_NODE_PORT
    for _ in range(2):
        outcome = command.confirmed(*ALL, "--max-unavailable=3", code=3)
        assert f"{HOST}: Check NodePort: Timed out." in outcome.err
        assert world.states() == ["HandingOver", None, None]
    command.traffic = lambda host: []
    command.confirmed(*ALL, code=0)
    assert command.verified == [HOST, HOST, *world.hosts]


@pytest.mark.exhaustive
def test_warning_is_shown_and_stops_nothing(world, command):
    command.traffic = lambda host: [CheckLine(Check.OFFLOAD, CheckResult.WARNING, "No flow is offloaded.")]
    assert f"{HOST}: Check offload: No flow is offloaded." in command.confirmed(*ALL, code=0).out


def test_interrupted_verification_cleans_up_and_is_repeated(world, command):
    cleaned_up = []

    async def hang(host):
        try:
            await asyncio.Event().wait()
        finally:
            await asyncio.sleep(0)
            cleaned_up.append(host)

    command.traffic = hang
    command.confirmed(*ALL, code=130)
    assert (cleaned_up, world.states()) == ([HOST], ["HandingOver", None, None])
    command.traffic = lambda host: []
    command.confirmed(*ALL, code=0)
    assert command.verified == [HOST, *world.hosts]


def test_verification_is_retried_after_an_outage(world, command):
    def fail_once(host):
        command.traffic = lambda host: []
        raise ClusterUnreachableError("The tenant is unreachable.", "Wait.")

    command.traffic = fail_once
    command.confirmed(*ALL, code=0)
    assert command.verified == [HOST, *world.hosts]


@pytest.mark.parametrize("writes", exhaustive_except(range(1, 8), 3))
def test_no_interruption_skips_a_verification(world, command, writes):
    command.interrupt_after(writes)
    command.confirmed("hand-over", HOST, "--verify")
    command.confirmed("hand-over", HOST, "--verify", code=0)
    assert HOST in command.verified


def test_command_to_continue_keeps_the_option(world, command):
    command.interrupt_after(1)
    assert " --yes --all --no-verify\n" in command.confirmed(*ALL, "--no-verify", code=130).err


def test_host_is_cordoned_during_its_verification(world, command):
    command.traffic = lambda host: [] if world.cordoned() else DEAD_NODE_PORT
    command.hand_over("--verify")
    world.assert_served()


@pytest.mark.parametrize(
    "remedy",
    [
        pytest.param("repair", marks=pytest.mark.exhaustive),
        "accept",
        pytest.param("take back", marks=pytest.mark.exhaustive),
    ],
)
def test_failed_host_stays_cordoned_and_is_listed(world, command, remedy):
    command.traffic = lambda host: DEAD_NODE_PORT
    command.hand_over("--verify", code=3)
    command.hand_over(code=3)
    assert world.cordoned()
    assert f"VerificationFailed  Node {HOST} failed its verification (NodePort)." in command("list").out
    if remedy == "repair":
        command.traffic = lambda host: []
        command.hand_over()
    elif remedy == "accept":
        command.hand_over("--no-verify")
    else:
        command.take_back()
    assert not world.cordoned()
    assert not [name for name in world.annotations() if "verifi" in name]


def test_verification_that_cannot_run_fails_the_host(world, command):
    def rejected(host):
        raise UserError("The tenant rejected the namespace.", "Use another account.")

    command.traffic = rejected
    command.hand_over("--verify", code=1)
    assert world.cordoned()
    assert "VerificationFailed" in command("list").out


@pytest.mark.parametrize("cordoned", [False, pytest.param(True, marks=pytest.mark.exhaustive)])
def test_host_that_0_2_0_left_unverified_is_cordoned_if_it_fails(served, command, cordoned):
    served.spec(HOST, unschedulable=cordoned)
    served.annotate(HOST, {"dpu.openshift.io/unverified": ""})
    assert "has not passed its verification" in command("list").out
    command.traffic = lambda host: DEAD_NODE_PORT
    command.hand_over(code=3)
    assert served.cordoned()
    command.traffic = lambda host: []
    command.hand_over()
    served.assert_served(cordoned=cordoned)
    assert served.reboots == ["dpu-host"]


def test_labels_reach_the_verification_and_the_command_to_continue(world, command):
    command.traffic = lambda host: DEAD_NODE_PORT
    options = ("--timeout=60s", "--allow-stranded=all", "--verify-label=team=network")
    assert " ".join(options) in command.confirmed(*ALL, *options, code=3).err
    assert command.verify_labels == {"team": "network"}
