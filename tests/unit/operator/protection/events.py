"""What happens to a site: faults, upgrades, and the manual's procedures. Each event may begin in any state."""

import asyncio
import contextlib
from functools import partial

from dpu_operator.hosts.command_loop import Rollout
from dpu_operator.hosts.observer import Observer
from dpu_operator.hosts.transition import check_all
from dpu_operator.kube.errors import Unreachable
from dpu_operator.model.fields import annotations_of
from dpu_operator.model.hosts_settings import HostsSettings
from dpu_operator.model.kinds import DAEMON_SET, DISRUPTION_BUDGET, MACHINE_CONFIG
from dpu_shared.errors import UserError
from tests.unit.operator.example_world import TENANT_NAMESPACE
from tests.unit.operator.hosts.hand_over_world import SHOP
from tests.unit.operator.hosts.unprepared_clusters import obj
from tests.unit.operator.protection.ground_truth import (
    FALSE_ALARMS,
    REAL_FAULTS,
    STUCK,
    effects,
    is_cordoned,
    is_terminating,
    stamp,
)
from tests.unit.operator.protection.rules import work_on
from tests.unit.operator.protection.served_site import IMAGE_WITH_LEASES
from tools.lab.cluster import mco, mco_rules
from tools.lab.tenant.upgrade import RELEASE

_NOTICED = 100
"""Seconds between two changes of one machine's faults, so that each leaves its evidence."""


def fail(site, machine):
    """Cause a fault that leaves some evidence. Nothing can be expected of the operator otherwise."""
    if not (_is_settled(site, machine) and machine.faults <= {"clock ahead"}):
        return None
    has_lease = machine.lease and not machine.faults
    faults = [each for each in (*REAL_FAULTS, STUCK, "power", "host's power") if each != "hang" or has_lease]
    return _fail_for_a_while(site, machine, site.random.choice(faults))


def mislead(site, machine):
    if not (_is_settled(site, machine) and machine.faults <= {"uplink"} and machine.ovnkube_runs):
        return None
    return _fail_for_a_while(site, machine, site.random.choice(FALSE_ALARMS))


def _is_settled(site, machine):
    return site.time >= max(machine.changed_at, machine.booted_at) + _NOTICED


def _fail_for_a_while(site, machine, fault):
    machine.fail(fault)
    seconds = site.random.choice((30, 200, 400, 1500))
    site.after(seconds, lambda: machine.repair() if machine.dpu_node else None)
    return f"{fault} for {seconds} s"


def restart_host_ovnkubes(site, _machine):
    for machine in site.machines:
        if machine.lease and machine.lease["spec"]["renewTime"] < stamp(site.time - _NOTICED):
            machine.start_host_ovnkube()


def block_drain(site, machine):
    selector = {"matchLabels": {"app": f"web-{machine.number}"}}
    site.tenant.put(obj(DISRUPTION_BUDGET, f"web-{machine.number}", SHOP, spec={"selector": selector}))


def block_all_drains(site, _machine):
    for machine in site.machines:
        block_drain(site, machine)


def unblock_drains(site, _machine=None):
    for budget in site.tenant.all(DISRUPTION_BUDGET):
        site.tenant.discard(budget)


def upgrade_infra(site, _machine=None):
    files = [{"path": "/etc/release", "contents": {"source": f"data:,{site.time}"}}]
    content = {"ignition": {"version": mco_rules.IGNITION}, "storage": {"files": files}}
    config = obj(MACHINE_CONFIG, "00-worker", spec={"config": content})
    config["metadata"]["labels"] = {mco_rules.ROLE: "worker"}
    site.infra.put(config)


def upgrade_tenant(site, _machine=None, *, image_after=None, host_interval=None):
    """Move to a release with Leases. The hosts follow one by one, and the DPUs' image may arrive late."""
    version = {"annotations": {RELEASE: f"4.21.{site.time}"}}
    for name in ("ovnkube-node", "ovnkube-node-dpu-host"):
        site.tenant.change(site.tenant.find(DAEMON_SET, name, TENANT_NAMESPACE), metadata=version)
    interval = site.random.choice((10, 200)) if host_interval is None else host_interval
    for machine in site.machines:
        site.after(interval * machine.number, partial(_upgrade_host, machine))
    delay = site.random.choice((0, 0, 600)) if image_after is None else image_after
    site.after(delay, partial(_provide_image, site))
    return f"a host every {interval} s, the image after {delay} s"


def _upgrade_host(machine):
    machine.host_needs_lease = True
    machine.start_host_ovnkube()


def _provide_image(site):
    release = annotations_of(site.tenant.find(DAEMON_SET, "ovnkube-node", TENANT_NAMESPACE))[RELEASE]
    own = site.infra.find(DAEMON_SET, "ovnkube-node", TENANT_NAMESPACE)
    image = f"{IMAGE_WITH_LEASES}@sha256:{release.replace('.', ''):0>64}"
    containers = [each | {"image": image} for each in own["spec"]["template"]["spec"]["containers"]]
    spec = {"template": {"spec": {"containers": containers}}}
    site.infra.change(own, metadata={"annotations": {RELEASE: release}}, spec=spec)


def restart_operator(site, _machine):
    seconds = site.random.choice((0, 300))
    site.disturbed_at = max(site.disturbed_at, site.time + seconds)
    site.after(0, site.stop_operator)
    site.after(seconds, site.start_operator)
    return f"after {seconds} s"


def stop_tenant_api(site, _machine):
    if site.time < site.reconnected_at:
        return
    site.tenant.cut(Unreachable("connection refused"))
    site.after(200, site.tenant.repair)
    site.reconnected_at = site.time + 230
    site.disturbed_at = max(site.disturbed_at, site.reconnected_at)


def pause(site, machine):
    pool = site.pools[machine.namespace]

    def set_paused(paused):
        site.configure(machine.namespace, hosts={"paused": paused})
        site.infra.change(pool.pool, spec={"paused": paused})

    set_paused(paused=True)
    site.after(400, partial(set_paused, paused=False))


def switch_taints_off(site, machine):
    site.configure(machine.namespace, maintenance={"taintHosts": "Disabled"})
    site.after(300, partial(site.configure, machine.namespace, maintenance={"taintHosts": "Enabled"}))
    site.disturbed_at = max(site.disturbed_at, site.time + 300)


def take_back(site, machine):
    if config := site.config(machine.namespace):
        listed = {*config["spec"]["hosts"].get("takeBack", ()), machine.host}
        site.configure(machine.namespace, hosts={"takeBack": sorted(listed)})


def take_all_back(site, _machine=None):
    for machine in site.machines:
        take_back(site, machine)


def hand_over_again(site, machine):
    site.configure(machine.namespace, hosts={"takeBack": []})


def take_back_by_command(site, *machines):
    async def run():
        settings = HostsSettings.parse({"maxUnavailable": site.limit})
        names = [each.host for each in machines]
        async with contextlib.aclosing(Observer(site.tenant, None, namespace=TENANT_NAMESPACE)) as clusters:
            with contextlib.suppress(UserError):  # the API server is down
                seen = await clusters.observe(names)
                await Rollout(await check_all(clusters, seen, names, settings), seen, settings).run(
                    clusters, lambda: None
                )

    if all(command.done() for command in site.commands):
        site.commands.append(asyncio.create_task(run()))


def reboot_dpu(site, machine):
    if machine.dpu_node and not is_cordoned(machine.dpu_node):
        site.pools[machine.namespace].drain(machine, machine.reboot_dpu)


def replace_card(site, machine):
    if machine.dpu_node and not is_cordoned(machine.dpu_node):
        site.pools[machine.namespace].drain(machine, partial(remove_card, site, machine))


def remove_card(site, machine, seconds=600):
    """Switch a DPU off and delete its Node. A new card joins under the same name later."""
    pool = site.pools[machine.namespace]
    node = machine.dpu_node
    if node is None:
        return
    machine.faults.clear()
    machine.fail("power")
    pool.drains.pop(machine, None)
    pool.rebooting.discard(machine)
    pool.delete_gate(machine)
    site.infra.discard(node)
    site.infra.discard(machine.pod)

    def join():
        target = mco_rules.target_config(pool.pool)
        annotations = mco.done(target) | {"dpu.openshift.io/tenant-node": machine.host}
        new = {
            "annotations": annotations,
            "uid": f"uid-{machine.dpu}-{site.time}",
            "creationTimestamp": stamp(site.time),
        }
        joined = site.infra.put(node | {"metadata": node["metadata"] | new})
        site.infra.change(joined, spec={"unschedulable": None}, status={"conditions": []})
        machine.repair()
        machine.boot_into(target)

    site.after(seconds, join)


def delete_resource(site, machine):
    if config := site.config(machine.namespace):
        site.infra.change(config, metadata={"deletionTimestamp": stamp(site.time)})
        site.disturbed_at = max(site.disturbed_at, site.time)


WEIGHTS = {
    fail: 16,
    mislead: 8,
    restart_host_ovnkubes: 3,
    block_drain: 2,
    block_all_drains: 2,
    unblock_drains: 1,
    upgrade_infra: 3,
    upgrade_tenant: 4,
    restart_operator: 3,
    stop_tenant_api: 2,
    pause: 1,
    switch_taints_off: 1,
    take_back: 3,
    take_all_back: 2,
    hand_over_again: 3,
    take_back_by_command: 1,
    reboot_dpu: 3,
    replace_card: 2,
    remove_card: 1,
    delete_resource: 1,
}


async def disturb(site, count):
    for _ in range(count):
        (event,) = site.random.choices(list(WEIGHTS), list(WEIGHTS.values()))
        machine = site.random.choice(site.machines)
        detail = event(site, machine)
        site.history.append(f"{site.time} s: {event.__name__} {machine.host} {detail or ''}")
        await site.run(site.random.choice((10, 30, 100, 300)))


async def recover(site):
    """Remove every obstacle, and return whether all work then ends with every host in service."""
    site.history.append(f"{site.time} s: recovery")
    unblock_drains(site)
    for machine in site.machines:
        if machine.faults and machine.dpu_node:
            machine.repair()

    def is_done():
        # As the manual says, the hosts of a deleted resource are taken back by command.
        abandoned = [each for each in site.machines if _is_abandoned(site, each)]
        if abandoned:
            take_back_by_command(site, *abandoned)
        return not abandoned and all(_is_in_service(site, each) for each in site.machines)

    return await site.run(7200, until=is_done)


def _is_abandoned(site, machine):
    config = site.config(machine.namespace)
    return (config is None or is_terminating(config)) and (machine.uses_dpu or work_on(machine.node))


def _is_in_service(site, machine):
    config = site.config(machine.namespace)
    pool = site.pools[machine.namespace]
    if config is not None:
        is_listed = machine.host in config["spec"]["hosts"].get("takeBack", ())
        is_updated = pool.is_updated and pool.has_current_pod(machine)
        if is_terminating(config) or not is_updated or (is_listed and machine.uses_dpu):
            return False
    node = machine.node
    return machine.starts_pods and not (work_on(node) or is_cordoned(node) or effects(node))
