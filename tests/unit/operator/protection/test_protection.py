"""Drains, hand-overs, take-backs, rollouts and taints together keep the `rules`, which every step checks."""

import logging
import os
from functools import partial
from unittest import mock

import pytest

from dpu_operator.model.fields import condition
from tests.unit.exhaustive_cases import exhaustive_except
from tests.unit.operator.hosts.hand_over_world import prepared_world
from tests.unit.operator.protection import events
from tests.unit.operator.protection.ground_truth import FALSE_ALARMS, REAL_FAULTS, STUCK, effects, is_cordoned
from tests.unit.operator.protection.rules import work_on
from tests.unit.operator.protection.served_site import running
from tests.unit.operator.waiting_pods import rejected

SEEDS = int(os.environ.get("DPU_SIMULATION_SEEDS", "4"))


@pytest.fixture
def size():
    return 4


@pytest.fixture
def start(size, monkeypatch, caplog):
    yield partial(running, prepared_world(size), monkeypatch)
    assert [each.message for each in caplog.get_records("call") if each.levelno >= logging.ERROR] == []


@pytest.mark.exhaustive
@pytest.mark.parametrize("seed", range(SEEDS))
async def test_random_events_break_no_rule(start, seed):
    options = {"has_leases": seed % 2 == 0, "second": int(seed % 3 == 0), "limit": 2 if seed % 5 == 2 else 1}
    async with start(seed=seed, **options) as site:
        await events.disturb(site, 16)
        assert await events.recover(site), site.describe()


@pytest.mark.parametrize("second", exhaustive_except([0, 1], 1), ids=["one resource", "two resources"])
async def test_drain_waits_for_a_host_that_is_cut_off(start, second):
    async with start(second=second) as site:
        first, *_, last = site.machines
        last.fail("uplink")
        await site.run(100)
        events.reboot_dpu(site, first)
        await site.run(50)
        assert "dpu-host-3 (its DPU dpu-3 does not serve it" in site.message("HostDrainProceeds")
        last.repair()
        assert await site.run(100, until=lambda: work_on(first.node))


@pytest.mark.exhaustive
async def test_stuck_take_backs_exceed_the_limit_by_one_host(start):
    async with start() as site:
        events.block_all_drains(site, None)
        events.take_all_back(site)
        await site.run(1000)
        assert [is_cordoned(each.node) for each in site.machines] == [True, True, False, False]
        assert await events.recover(site)


@pytest.mark.exhaustive
async def test_late_image_evicts_no_host_that_waits_for_it(start):
    async with start(has_leases=False) as site:
        events.upgrade_tenant(site, image_after=500, host_interval=300)
        await site.run(450)
        assert "dpu-0 waits for its ovnkube's update" in site.message("HostTaintsApplied")
        assert await events.recover(site)


@pytest.mark.exhaustive
@pytest.mark.parametrize("size", [4, 20])
async def test_upgrade_to_leases_takes_as_long_in_a_larger_fleet(start):
    async with start(has_leases=False) as site:
        events.upgrade_tenant(site, image_after=0, host_interval=0)
        is_degraded = await site.run(150, until=lambda: condition(site.config(), "Degraded")["reason"] == "LeaseEnded")
        assert not is_degraded
        assert all(each.starts_pods and not effects(each.node) for each in site.machines), site.describe()


@pytest.mark.exhaustive
async def test_release_that_renews_no_lease_reaches_one_dpu(start):
    async with start(has_leases=False) as site:
        site.renews_leases = lambda _: False
        events.upgrade_tenant(site, image_after=200, host_interval=0)
        await site.run(500)
        assert sum(map(site.pools["tenant-1"].has_current_pod, site.machines)) == 1
        assert "has not renewed its host's lease" in site.message("OvnKubeReady")


@pytest.mark.parametrize(("has_leases", "outage"), exhaustive_except([(False, 400), (True, 200)], (False, 400)))
async def test_recovery_evicts_nothing(start, has_leases, outage):
    async with start(has_leases=has_leases) as site:
        site.machines[0].fail("power")
        await site.run(outage)
        assert await events.recover(site)
        assert site.rules.evicted == []


@pytest.mark.exhaustive
@pytest.mark.parametrize(
    "event", [lambda _, machine: machine.reboot_dpu(), events.delete_resource], ids=["reboots", "deletion"]
)
async def test_host_without_a_dpu_keeps_its_taint(start, event):
    async with start(has_leases=False) as site:
        events.remove_card(site, site.machines[3])
        await site.run(100)
        for machine in site.machines[:2]:
            event(site, machine)
        await site.run(200)
        assert effects(site.machines[3].node) == {"NoSchedule"}


@pytest.mark.exhaustive
@pytest.mark.parametrize("fault", [*REAL_FAULTS, *FALSE_ALARMS])
async def test_only_a_real_fault_evicts(start, fault):
    async with start(has_leases=fault != "agent's DNS") as site:
        site.machines[0].fail(fault)
        await site.run(400)
        assert site.rules.evicted == (["dpu-host-0"] if fault in REAL_FAULTS else [])


@pytest.mark.exhaustive
async def test_host_stays_cordoned_while_its_card_is_replaced(start):
    async with start() as site:
        events.replace_card(site, site.machines[0])
        await site.run(200)
        assert "dpu-host-0 was drained for dpu-0, and stays cordoned" in site.message("HostDrainProceeds")
        assert await events.recover(site)


@pytest.mark.exhaustive
async def test_restart_of_a_hosts_ovnkube_does_not_reopen_it(start):
    async with start() as site:
        machine = site.machines[0]
        events.reboot_dpu(site, machine)
        await site.run(50)
        machine.fail("hang")
        await site.run(300)
        machine.start_host_ovnkube()
        assert not await site.run(60, until=lambda: not is_cordoned(machine.node))


@pytest.mark.exhaustive
async def test_host_without_a_dpu_is_tainted_in_a_shared_tenant(start):
    async with start(has_leases=False, second=1) as site:
        events.remove_card(site, site.machines[0])
        await site.run(20)
        assert [bool(effects(each.node)) for each in site.machines] == [True, False, False, False]


@pytest.mark.exhaustive
async def test_rollout_waits_ten_minutes_for_a_drained_host(start):
    async with start() as site:
        pool = site.pools["tenant-1"]
        events.block_drain(site, site.machines[0])
        events.reboot_dpu(site, site.machines[0])
        await site.run(30)
        events.upgrade_tenant(site, image_after=0)
        await site.run(500)
        assert not any(map(pool.has_current_pod, site.machines))
        assert "for dpu-host-0 to return" in site.message("OvnKubeReady")
        assert await site.run(500, until=lambda: all(map(pool.has_current_pod, site.machines)))


@pytest.mark.exhaustive
async def test_drain_waits_for_a_rollout(start):
    async with start() as site:
        events.upgrade_tenant(site, image_after=0)
        await site.run(20)
        machine = next(each for each in site.machines if each.ovnkube_runs and not site.is_restarting(each))
        events.reboot_dpu(site, machine)
        await site.run(60)
        assert "a rollout is updating its DPU" in site.message("HostDrainProceeds")
        assert await site.run(400, until=lambda: work_on(machine.node))


@pytest.mark.exhaustive
@pytest.mark.parametrize("fault", ["hang", "clock behind"])
async def test_fault_of_all_dpus_is_repaired_within_the_limit(start, fault):
    async with start() as site:
        for machine in site.machines:
            machine.fail(fault)
        await site.run(200)
        for machine in site.machines:
            events.reboot_dpu(site, machine)
        await site.run(50)
        assert [work_on(each.node) for each in site.machines] == ["Drain", "", "", ""]


@pytest.mark.exhaustive
async def test_hosts_of_a_resource_that_is_being_deleted_count(start):
    async with start(second=2) as site:
        site.configure("tenant-2", maintenance={"drainHosts": "Disabled", "taintHosts": "Disabled"})
        await site.run(20)
        events.delete_resource(site, site.machines[3])
        await site.run(120)
        events.reboot_dpu(site, site.machines[0])
        await site.run(20)
        assert "dpu-host-2" in site.message("HostDrainProceeds")


@pytest.mark.exhaustive
async def test_stuck_pods_close_a_host_until_they_start(start):
    async with start() as site:
        machine = site.machines[0]

        def is_closed():
            return effects(machine.node) == {"NoSchedule"} and "recovering" not in str(machine.node["spec"])

        machine.fail(STUCK)
        assert not await site.run(120, until=is_closed)
        assert await site.run(40, until=is_closed)
        site.after(90, site.stop_operator)  # between two of the kubelet's attempts
        site.after(90, site.start_operator)
        site.after(200, partial(events.stop_tenant_api, site, machine))
        assert not await site.run(700, until=lambda: not is_closed())
        machine.repair()
        assert await site.run(100, until=lambda: not effects(machine.node))


@pytest.mark.exhaustive
async def test_stuck_pods_do_not_block_a_rollout(start):
    async with start() as site:
        for machine in site.machines:
            machine.fail(STUCK)
        await site.run(180)
        events.upgrade_tenant(site, image_after=0)
        await site.run(20)
        assert await site.run(500, until=lambda: all(map(site.pools["tenant-1"].has_current_pod, site.machines)))


@pytest.mark.exhaustive
async def test_rejected_pod_is_evicted_once(start):
    async with start() as site:
        site.configure("tenant-1", maintenance={"recreatePods": "Enabled"})
        site.tenant.put(rejected("old-1"))
        site.machines[0].fail("crash")
        with mock.patch.object(site.tenant, "evict", wraps=site.tenant.evict) as evict:
            await site.run(100)
        assert [call.args[0].name for call in evict.call_args_list] == ["old-1"]
