"""Pods that request no virtual function wait on a host forever. They are reported, with a way to keep them off."""

import dataclasses
import datetime as dt

import pytest

from tests.unit.operator.example_world import NOW, healthy
from tests.unit.operator.plan.health.faults import record
from tests.unit.operator.plan.maintenance.rebooted_dpus import VF, pod

HOST = "dpu-host-0"


def waiting(name="dns-default-x", *, node=HOST, since=NOW - dt.timedelta(hours=1), **spec):
    """Return a pod that is scheduled to a node but has no network there."""
    scheduled = {"type": "PodScheduled", "status": "True", "lastTransitionTime": f"{since:%Y-%m-%dT%H:%M:%SZ}"}
    plain = {"containers": [{"resources": {"requests": {"cpu": "1"}}}], "nodeName": node}
    status = {"phase": "Pending", "conditions": [scheduled]}
    return pod(name, space="openshift-dns", spec=plain | spec, status=status)


def condition_and_events(*pods):
    world = healthy()
    world.tenant = dataclasses.replace(world.tenant, starting_pods=pods)
    found = [c for c in world.plan().conditions if c.type == "HostPodsConnected"]
    links = {fact.subject: fact for fact in record(world).facts}
    return (f"{found[0].status} {found[0].reason}: {found[0].message}" if found else ""), links.get("pods")


def test_stuck_pods_are_in_the_condition_and_host_record():
    message, link = condition_and_events(waiting(), waiting("canary-y"), waiting(node="dpu-host-1"))
    assert message == (
        "False NoVirtualFunction: 2 pods on dpu-host-0, such as openshift-dns/dns-default-x, get no network: they "
        "request no virtual function. Keep such pods off it, then delete them: run `kubectl taint node dpu-host-0 "
        "dpu.openshift.io/host:NoSchedule` in the tenant. Or let them request one, as "
        "docs/workloads.md shows. The same is "
        "true of pods on dpu-host-1."
    )
    assert link.state == "Unhealthy"
    assert link.message.startswith("2 pods on dpu-host-0,")


@pytest.mark.parametrize(
    "other",
    [
        waiting(since=NOW - dt.timedelta(minutes=1)),
        waiting(node="worker-0"),
        waiting(hostNetwork=True),
        waiting(containers=[{"resources": {"requests": {VF: "1"}}}]),
    ],
    ids=["just created", "no host", "the host's network", "requests one"],
)
def test_starting_or_unaffected_pods_are_not_reported(other):
    assert condition_and_events(other) == ("", None)
