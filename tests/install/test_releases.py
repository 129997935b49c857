"""Follow upgrade-older.md, rollback-older.md, replace-card.md and remove.md, starting from earlier releases.

The lab is that of `test_docs.py`, but each test has its own, and the DPUs' agents report by themselves.
"""

import pytest

from tests.cluster.host_drains import controllers_in, cordoned, run_pod, switch
from tests.install.earlier_releases import Release
from tests.install.helm import RELEASE
from tests.install.manual_fixtures import ADD_TENANT, DPU_LABELS, reader
from tests.install.reader import Reader
from tests.install.upgrade_fixtures import ADMIN, agents, install, site, stage, wait_until_served
from tests.unit.docpages import code_spans, page, section
from tools.lab.cluster import mco
from tools.lab.cluster.client import name_of
from tools.lab.kubelets import simulated_nodes
from tools.lab.lab import DPUS, POOL
from tools.lab.tenant.credentials import HOSTS

__all__ = ["agents", "reader", "site", "stage"]

pytestmark = pytest.mark.long

OURS = ("dpu-network-operator", "dpu.openshift.io", "dpu-operator", "dpu-ovnkube")
"""Strings by which an object shows that it comes from this project."""


def add_tenant_by_hand(release, reader):
    """Follow the steps of tenant-accounts.md, with the accounts that the release prints."""
    earlier = f"{release.command} tenant-rbac --maintenance"
    reader.run_block("> accounts.yaml", **{"dpu-operator tenant-rbac": earlier})
    for step in (
        "apply -f accounts.yaml",
        "kubeconfig dpu-ovnkube tenant-dpus.kubeconfig",
        "create namespace tenant-1",
        "create rolebinding dpu-network-operator-tenant",
        "=tenant-dpus.kubeconfig",
    ):
        reader.run_block(step)
    reader.shell.run("kubectl apply -f tenant-1.yaml")


def reboot_under_load(stage, agents, change):
    """Make a change while each host has a pod. Each DPU must reboot once, and only when its host is empty."""
    for kind in ("MachineConfigApplied", "HostsConfigured", "OvnKubeReady"):
        stage.wait_condition(kind, "True", timeout=120)
    for host in HOSTS:
        run_pod(stage, host, f"on-{host}")
    agents.reboots.clear()
    change()
    stage.wait(lambda: len(agents.reboots) >= len(DPUS), "every DPU to reboot", timeout=90)
    stage.wait(lambda: not any(cordoned(stage, host) for host in HOSTS), "the hosts to be uncordoned", timeout=90)
    stage.wait_condition("MachineConfigApplied", "True")
    assert sorted(agents.reboots) == [(dpu, []) for dpu in DPUS]


def upgrade(reader):
    reader.run_block("--reset-then-reuse-values \\\n    --set images.operator")


@pytest.mark.parametrize("name", ["0.2.0", "59f2e87", "156ae1e"])
def test_upgrade_and_rollback_reboot_no_dpu_under_load(name, site, stage, reader, agents):
    def roll_back():
        reader.run_block("--token-renewal off")
        if name == "156ae1e":
            reader.run_block('"paused":true')
        reader.run_block("helm rollback")
        if name == "156ae1e":
            reader.run_block('"paused":false')

    with controllers_in(stage.lab.tenant):
        add_tenant_by_hand(install(name, site, reader), reader)
        stage.wait_condition("MachineConfigApplied", "True")
        switch(stage, "Enabled")
        stage.wait_condition("DrainGateReady", "True")

        reboot_under_load(stage, agents, lambda: upgrade(reader))
        reader.run_block(ADD_TENANT)
        stage.wait_condition("TenantCredentialsValid", "True")
        reboot_under_load(stage, agents, roll_back)

        (pod,) = stage.lab.infra.admin.list("v1/Pod", RELEASE)
        assert pod["spec"]["containers"][0]["image"] == Release.operator
        stage.wait_condition("DrainGateReady", "True")


@pytest.mark.timeout(1800)
def test_hosts_of_0_2_0_are_upgraded_repaired_and_removed(site, stage, reader, agents):
    stage.lab.start_hosts()
    before = marked_objects(stage)
    earlier = install("0.2.0", site, reader).command
    reader.shell.run(f"{earlier} add-tenant -f tenant-1.yaml --kubeconfig {ADMIN}")
    stage.wait_condition("HostsConfigured", "True", timeout=120)
    for action in ("--apply", "--hand-over --all --no-verify --timeout 5m"):
        reader.shell.run(f"{earlier} hosts -f tenant-1.yaml --kubeconfig {ADMIN} {action}")

    agents.reboots.clear()
    upgrade(reader)
    stage.wait(lambda: len(agents.reboots) == len(DPUS), "every DPU to reboot", timeout=120)
    reader.run_block(ADD_TENANT)
    assert "changes MachineConfig 99-dpu-host-no-open-vswitch" in reader.run_block("hosts prepare --tenant")
    wait_until_served(stage, reader)

    cards = Reader(reader.shell, pages=("replace-card.md",))
    replace_dead_card(stage, cards)
    replace_working_card(stage, cards, reader)
    assert cards.left == []

    reader.run_block("hosts take-back", **{"dpu-host-0": "--all"})
    stage.lab.tenant.stop_program("kube-controller-manager")
    stage.lab.tenant.start_controller_manager("namespace-controller")
    reader.run_block("kubectl delete okc cluster -n tenant-1\n")
    for step in (
        "hosts remove",
        "managed-by=dpu-network-operator",
        "kubectl annotate node dpu-0 dpu-1",
        "helm uninstall",
    ):
        reader.run_block(step)
    reader.run_block("kubectl delete crd")
    named = code_spans(section(page("remove.md"), "### What is left"))
    left = marked_objects(stage) - before
    assert [each for each in left if each[2] not in named and not each[2].startswith("rendered-")] == []


def add_new_card(stage, dpu, host):
    """Steps 2 and 3 of add-host.md. The Node gets the old card's name, so that the pages' commands still apply."""
    node = simulated_nodes.dpu_node(dpu, f"198.51.100.{131 + DPUS.index(dpu)}")
    assert set(DPU_LABELS) <= node["metadata"]["labels"].keys()
    done = mco.done(stage.lab.infra.admin.get(mco.POOL, POOL)["spec"]["configuration"]["name"])
    node["metadata"]["annotations"] |= {"dpu.openshift.io/tenant-node": host, **done}
    stage.lab.infra.admin.create(node)
    stage.wait_condition("HostsConfigured", "True", contains=f"All {len(DPUS)} DPUs", timeout=120)


def replace_dead_card(stage, reader):
    reader.run_block(" cordon", dpu_host_0=HOSTS[1])
    reader.run_block("delete node", dpu_0=DPUS[1])
    stage.wait_condition("Degraded", "True", reason="HostWithoutDpu")
    add_new_card(stage, DPUS[1], HOSTS[1])
    reader.run_block("hosts prepare --tenant")
    reader.run_block("uncordon", dpu_host_0=HOSTS[1])
    wait_until_served(stage, reader)


def replace_working_card(stage, cards, reader):
    reader.run_block("hosts take-back")
    cards.run_block("--ignore-daemonsets")
    cards.run_block("delete node")
    stage.wait_condition("HostsConfigured", "True", contains=f"All {len(DPUS) - 1} DPUs")
    add_new_card(stage, DPUS[0], HOSTS[0])
    cards.run_block("uncordon")
    reader.run_block("hosts prepare --tenant")
    reader.run_block("hand-over dpu-host-0 --timeout")
    wait_until_served(stage, reader)


def marked_objects(stage):
    """Return the cluster, kind and name of each object of any kind that has a trace of this project, except Events."""
    found = set()
    for cluster in stage.lab.clusters:
        groups = [each["preferredVersion"]["groupVersion"] for each in cluster.admin.request("GET", "/apis")["groups"]]
        for path in ("/api/v1", *(f"/apis/{group}" for group in groups)):
            for kind in cluster.admin.request("GET", path)["resources"]:
                if "watch" in kind["verbs"] and kind["kind"] != "Event":
                    for item in cluster.admin.request("GET", f"{path}/{kind['name']}")["items"]:
                        item["metadata"].pop("managedFields", None)
                        if any(mark in str(item) for mark in OURS):
                            found.add((cluster.name, kind["kind"], name_of(item)))
    return found
