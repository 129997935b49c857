"""Tests for pods that lost their network when their host's DPU rebooted.

They are detected by the age of their sandbox, reported with a command to fix them, and recreated if that is enabled.
"""

import dataclasses
import datetime as dt

import pytest

from dpu_operator.model.clusters import DrainPermissions
from dpu_operator.model.planned import Evict, Patch
from dpu_operator.observe.scope import tenant_node
from dpu_operator.plan.maintenance.reboots import BY_DPU, PODS_CHECKED, Rebooted, Reboots
from dpu_operator.plan.tenant.topology import detect
from dpu_shared import node_report
from tests.unit.operator.example_world import NOW, healthy
from tests.unit.operator.plan.health.faults import observed
from tests.unit.operator.plan.maintenance.rebooted_dpus import BOOT, VF, pod, rebooted


def hosts_ovnkube():
    return pod(
        "ovnkube-node-dpu-host-x",
        owner="DaemonSet",
        space="openshift-ovn-kubernetes",
        metadata={
            "name": "ovnkube-node-dpu-host-x",
            "namespace": "openshift-ovn-kubernetes",
            "uid": "uid-ovnkube",
            "labels": {"app": "ovnkube-node-dpu-host"},
            "ownerReferences": [{"kind": "DaemonSet", "controller": True}],
        },
        spec={"hostNetwork": True},
    )


class Site:
    """Three DPUs that serve their hosts after a reboot, and the pods on those hosts."""

    def __init__(self, pods=None, *, recreate=False, missing=()):
        self.world = healthy()
        self.pods = {f"dpu-host-{n}": () for n in range(3)} | (pods or {})
        rebooted(self.world, self.pods)
        self.world.tenant = dataclasses.replace(self.world.tenant, drain_permissions=DrainPermissions(tuple(missing)))
        if recreate:
            self.world.config["spec"]["maintenance"] = {"recreatePods": "Enabled"}

    def write_report(self, dpu, *, boot=BOOT, time=NOW, **others):
        """Write a report as the DPU's agent would."""
        marks = {node_report.BOOT_TIME: boot.isoformat() if boot else "", node_report.TIME: time.isoformat()} | others
        ref = next(ref for ref in self.world.nodes() if ref.name == dpu)
        self.world.edit(ref, lambda node: node["metadata"]["annotations"].update(marks))

    def plan(self):
        self.world.tenant = dataclasses.replace(self.world.tenant, host_pods=self.pods)
        return self.world.plan()

    def condition_text(self):
        found = [c for c in self.plan().conditions if c.type == "HostPodsConnected"]
        return f"{found[0].status} {found[0].reason}: {found[0].message}" if found else ""

    def steps(self):
        work = self.plan().host_work
        return work.steps if work else ()

    def evicted(self):
        return [step.ref.name for step in self.steps() if isinstance(step, Evict)]

    def done(self):
        """Return the DPUs whose hosts have no pod left from before the boot."""
        return [step.ref.name for step in self.steps() if isinstance(step, Patch)]


def test_pods_from_before_the_boot_are_reported():
    site = Site({"dpu-host-0": (pod("web-1"), pod("web-2")), "dpu-host-2": (pod("db"),)})
    assert site.condition_text() == (
        "False NetworkLost: 2 pods on dpu-host-0 have had no network since its DPU dpu-0 rebooted at 2026-05-20 "
        "11:40 UTC. Run in the "
        "tenant: `kubectl delete pod -n shop web-1 web-2`. The same is "
        "true of pods on dpu-host-2."
    )
    assert site.plan().counts.unwell == {"dpu-0": "NetworkLost", "dpu-2": "NetworkLost"}
    notes = {note.node: note.message for note in site.plan().node_notes if note.reason == "NetworkLost"}
    assert notes.keys() == {"dpu-0", "dpu-2"}
    assert "`dpu-operator explain dpu-2`" in notes["dpu-2"]
    assert site.evicted() == []


@pytest.mark.parametrize(
    "kept",
    [
        pod("newer", since=BOOT + dt.timedelta(minutes=3)),
        pod("of-the-host", spec={"hostNetwork": True}),
        pod("ended", status={"phase": "Succeeded"}),
        pod("other-network", metadata={"name": "x", "annotations": {}}),
        pod("of-an-old-kubelet", status={"conditions": []}),
    ],
    ids=lambda each: each["metadata"]["name"],
)
def test_unaffected_pods_stay_and_boot_is_marked_checked(kept):
    site = Site({"dpu-host-0": (kept,)}, recreate=True)
    assert site.condition_text() == "True Connected: No pod has lost its network in a reboot of a DPU."
    assert site.evicted() == []
    assert site.done() == ["dpu-0", "dpu-1", "dpu-2"]
    for ref in site.world.nodes():
        boot = site.world.live(ref)["status"]["nodeInfo"]["bootID"]
        site.write_report(ref.name, **{PODS_CHECKED: boot})
    assert site.plan().host_work is None
    assert site.condition_text().startswith("True")


def test_later_boot_is_checked_again():
    site = Site({"dpu-host-1": (pod("web-1"),)})
    site.write_report("dpu-1", **{PODS_CHECKED: "the boot before"})
    assert site.condition_text().startswith("False NetworkLost: 1 pod on dpu-host-1 has")


def test_no_condition_without_boot_time_or_pod_access():
    site = Site({"dpu-host-0": (pod("web-1"),)})
    for ref in site.world.nodes():
        site.write_report(ref.name, boot=None)
    assert (site.condition_text(), site.plan().host_work) == ("", None)
    hidden = Site({"dpu-host-0": None})
    assert hidden.condition_text() == ""
    assert hidden.plan().host_work.rebooted == ("dpu-host-0",)  # watched, to notice when access is granted


def test_impossible_recreation_is_explained():
    site = Site({"dpu-host-0": None}, recreate=True)
    assert site.condition_text().startswith("False DrainNotPermitted: The tenant's kubeconfig may not read pods")
    for ref in site.world.nodes():
        site.write_report(ref.name, boot=None)
    assert site.condition_text().startswith("Unknown NotObservedYet: No agent has reported")


def test_boot_time_is_converted_to_the_tenants_clock():
    early = pod("web-1", since=BOOT + dt.timedelta(hours=1))
    site = Site({"dpu-host-0": (early,)})
    ahead = {"boot": BOOT + dt.timedelta(hours=2), "time": NOW + dt.timedelta(hours=2)}
    site.write_report("dpu-0", **ahead)
    assert site.plan().host_work.rebooted == ("dpu-host-1", "dpu-host-2")  # dpu-0's clock is not set yet
    site.write_report("dpu-0", **ahead, **{node_report.CLOCK_OFFSET: "7200"})
    assert site.condition_text().startswith("True")


def test_pods_wait_until_their_dpu_serves():
    site = Site({"dpu-host-0": (pod("web-1"),)}, recreate=True)
    site.world.infra_changes["pods"] = ()
    assert site.condition_text().startswith("False WaitingForDpu: 1 pod on dpu-host-0 ")
    assert site.evicted() == []


def test_slow_dpu_counts_as_serving():
    site = Site({"dpu-host-0": (pod("web-1"),)}, recreate=True)
    site.write_report("dpu-0", **{node_report.STATE: "Degraded"})
    assert site.evicted() == []
    site.write_report("dpu-0", **{node_report.SERVES: "true"})
    assert site.evicted() == ["web-1"]


def test_recreation_waits_for_virtual_functions():
    site = Site({"dpu-host-0": (pod("web-1"),)}, recreate=True)
    for number, evicted in (("0", []), ("8", ["web-1"])):
        nodes = [
            {**node, "status": {**node["status"], "allocatable": {VF: number}}} for node in site.world.tenant.nodes
        ]
        site.world.tenant = dataclasses.replace(site.world.tenant, nodes=tuple(nodes))
        assert site.evicted() == evicted


def test_pods_are_recreated_one_host_at_a_time():
    site = Site(
        {"dpu-host-0": (pod("web-1"), pod("agent", owner="DaemonSet")), "dpu-host-1": (pod("db"),)}, recreate=True
    )
    assert site.evicted() == ["web-1", "agent"]
    assert site.condition_text().startswith("False RecreatingPods: 2 pods on dpu-host-0 ")
    terminating = pod(
        "web-1", metadata={"name": "web-1", "annotations": {BY_DPU: ""}, "deletionTimestamp": "2026-05-20T11:59:00Z"}
    )
    site.pods["dpu-host-0"] = (terminating,)
    assert site.evicted() == []
    assert site.done() == ["dpu-2"]
    site.pods["dpu-host-0"] = ()
    assert site.evicted() == ["db"]
    site.pods["dpu-host-1"] = ()
    assert site.condition_text().startswith("True")


def test_rejected_eviction_does_not_block_other_hosts():
    site = Site({"dpu-host-0": (pod("web-1"),), "dpu-host-1": (pod("db"),)}, recreate=True)
    site.world.tenant = dataclasses.replace(site.world.tenant, refusals={"uid-web-1": "It would violate the budget."})
    assert site.evicted() == ["web-1", "db"]
    site.pods["dpu-host-1"] = ()
    assert (
        "Pod shop/web-1 can't be evicted (It would violate the budget). Run in the tenant: `kubectl"
        in site.condition_text()
    )


def test_bare_pods_and_vms_are_named_but_not_evicted():
    machine = pod("virt-launcher", owner="VirtualMachineInstance")
    site = Site({"dpu-host-0": (pod("alone", owner=None), machine, pod("web-1"))}, recreate=True)
    assert site.evicted() == ["web-1"]
    site = Site({"dpu-host-0": (pod("alone", owner=None), machine, pod("web-1"))})
    assert (
        "`kubectl delete pod -n shop web-1`. Recreate shop/alone and shop/virt-launcher yourself"
        in site.condition_text()
    )
    site = Site({"dpu-host-0": (pod("alone", owner=None),)}, recreate=True)
    assert "The operator leaves them alone. Recreate shop/alone yourself" in site.condition_text()


@pytest.mark.parametrize(("release", "first"), [("4.20.3", ["ovnkube-node-dpu-host-x"]), ("4.22.0", ["web-1"])])
def test_hosts_ovnkube_is_evicted_first_if_needed(release, first, monkeypatch):
    monkeypatch.setattr("dpu_operator.plan.layout.detect", at_release(release))
    site = Site({"dpu-host-0": (pod("web-1"), hosts_ovnkube())}, recreate=True)
    assert site.evicted() == first


def at_release(release):
    return lambda *args, **others: dataclasses.replace(detect(*args, **others), version=release)


def test_missing_eviction_permission_is_reported():
    site = Site({"dpu-host-0": (pod("web-1"),)}, recreate=True, missing=["evict pods"])
    assert site.evicted() == []
    assert site.condition_text().startswith("False DrainNotPermitted: ")
    assert "tenant-rbac --maintenance" in site.condition_text()
    assert site.plan().host_work.needs_permissions
    assert not Site({"dpu-host-0": (pod("web-1"),)}).plan().host_work.needs_permissions


def test_advice_spares_pods_that_started_after_the_reboot():
    later = BOOT + dt.timedelta(minutes=5)
    healthy = (pod("vm", since=later, owner="VirtualMachineInstance"), pod("bare", since=later, owner=None))
    assert "`kubectl delete pod -n shop web-1`." in Site({"dpu-host-0": (pod("web-1"), *healthy)}).condition_text()


def test_advice_names_a_bounded_number_of_pods():
    message = Site({"dpu-host-0": tuple(pod(f"web-{number}") for number in range(100))}).condition_text()
    assert message.count("web-") == 20
    assert message.endswith("This message then names the next pods.")


@pytest.mark.parametrize(("recreate", "state"), [(False, "Unhealthy"), (True, "Changing")])
def test_commands_see_every_disconnected_host(recreate, state):
    site = Site({"dpu-host-0": (pod("web-1"),), "dpu-host-1": (pod("db-1"), pod("db-2"))}, recreate=recreate)
    site.plan()
    first, second, third = observed(site.world).records
    assert (first.state, second.state, third.state) == (state, state, "Healthy")
    assert second.cause.message.startswith("2 pods on dpu-host-1 ")
    assert ("db-1 db-2`" in second.cause.remedy) != recreate


def test_number_of_watched_hosts_is_bounded():
    site = Site()
    site.pods = {}
    assert site.plan().host_work.rebooted == ("dpu-host-0", "dpu-host-1", "dpu-host-2")
    assert site.condition_text().startswith("Unknown NotObservedYet: ")
    many = Reboots(tuple(Rebooted({}, f"host-{n}", BOOT, serves=True) for n in range(1000)))
    assert len(many.to_read) == 50


def test_node_watch_keeps_allocatable_vfs():
    node = {"metadata": {"name": "x"}, "status": {"allocatable": {VF: "8", "cpu": "64", "kubernetes.io/x": "1"}}}
    assert tenant_node(node)["status"]["allocatable"] == {VF: "8"}


def test_number_of_named_bare_pods_is_bounded():
    message = Site({"dpu-host-0": tuple(pod(f"bare-{number}", owner="") for number in range(25))}).condition_text()
    assert "shop/bare-19 and 5 more yourself" in message
