"""Serves loaded hosts with an earlier release, and follows the steps that every upgrade and rollback has.

Both operators are real; machines, agents and pods are simulated.
"""

from contextlib import contextmanager

import yaml

from tests.cluster.host_drains import SHOP, cordoned
from tests.install.earlier_releases import Release
from tests.install.helm import RELEASE
from tests.install.manual_fixtures import ADD_TENANT, OFFLOAD_CONFIG, pods_on
from tests.install.reader import Reader
from tests.install.upgrade_fixtures import ADMIN, install, wait_until_served
from tools.lab.cluster.client import name_of
from tools.lab.hosts import sriov_operator
from tools.lab.kubelets.simulated_nodes import SIMULATED_AGENT
from tools.lab.lab import DPUS
from tools.lab.tenant.credentials import HOSTS

TENANT = f"kubectl --kubeconfig {ADMIN}"
REPLICAS = 15
"""Two hosts have only 14 virtual functions for pods, so each of the three gets a pod."""


def serve_with(version, site, stage, reader):
    """Follow the manual of 0.3.0 or 0.4.0, and return that release's command."""
    shell, tenant = reader.shell, stage.lab.tenant.admin
    stage.lab.start_hosts()
    tenant.delete(*OFFLOAD_CONFIG)  # the lab's names its own resource
    tenant.apply(sriov_operator.settings())
    for dpu in DPUS:
        stage.lab.infra.admin.patch("v1/Node", dpu, {"spec": {"taints": None}})  # neither manual has the taint
    earlier = install(version, site, reader).command
    file = shell.folder / "tenant-1.yaml"
    reader.add_fields("drainHosts: Enabled")
    if version == "0.4.0":
        Reader(shell, pages=("upgrade-older.md",)).add_fields("taintHosts: Enabled")
        Reader(shell, pages=("serve-hosts.md",)).run_block("patch sriovoperatorconfig")
    reader.run_block(ADD_TENANT, dpu_operator=earlier)
    for kind in ("MachineConfigApplied", "HostsConfigured"):
        stage.wait_condition(kind, "True", timeout=180)

    resource = yaml.safe_load(file.read_text())
    # The lab's pods can't send traffic.
    resource["spec"]["hosts"] = {"names": list(HOSTS), "maxUnavailable": 2, "verification": "Disabled"}
    file.write_text(yaml.safe_dump(resource))
    shell.run(f"{earlier} hosts manifests -f tenant-1.yaml | {TENANT} apply --server-side -f -")
    shell.run("kubectl apply -f tenant-1.yaml")
    wait_for_rollout(shell)
    shell.run(f"{TENANT} create deployment web -n {SHOP} --replicas=0 --image=registry.example.com/web")
    shell.run(f"{earlier} hosts workload {SHOP}/deployment/web --tenant-kubeconfig {ADMIN} --yes")
    shell.run(f"{TENANT} scale deployment web -n {SHOP} --replicas={REPLICAS}")
    wait_until_loaded(stage, reader)
    return earlier


def upgrade(stage, pages, agents):
    """Follow upgrade.md up to the update of the tenant's accounts."""
    agents.report_boot_times = True
    hosts = hand_overs(stage)
    with drained_reboots(stage, pages, agents):
        pages.run_block("helm upgrade")
        wait_for_dpus(stage, agents)
        assert pages.run_block("agent-version").count(SIMULATED_AGENT) == len(DPUS)
        stage.wait_condition("SystemPodsPlaced", "False")
        system_pods = Reader(pages.shell, pages=("system-pods.md",))
        for step in ("kubectl taint", "kubectl delete pods", "kubectl wait"):
            system_pods.run_block(step)
    with undisturbed(stage, pages, agents):
        pages.run_block(ADD_TENANT)
    assert hand_overs(stage) == hosts


def finish_upgrade(stage, pages, agents):
    """Follow the remaining steps of upgrade.md."""
    with host_reboots(stage, pages):
        pages.run_block("hosts manifests")
        pages.run_block("--server-side")
    with undisturbed(stage, pages, agents):
        pages.add_fields("deletionProtection: Enabled")
        pages.run_block("kubectl apply -f tenant-1.yaml")
        pages.run_block("status --wait", **{"30m": "3m"})
    stage.wait_condition("DeletionProtected", "True")


def roll_back(pages):
    """Follow rollback.md until the previous version is installed."""
    pages.run_block('"paused":true')
    assert "InProgress" not in pages.run_block("hosts list")
    pages.run_block('"deletionProtection":null')
    pages.shell.run("sed -i /deletionProtection/d tenant-1.yaml")
    pages.run_block("helm rollback")


def finish_rollback(stage, pages, agents, earlier):
    """Follow the remaining steps of rollback.md, once the hosts have the earlier MachineConfig."""
    (pod,) = stage.lab.infra.admin.list("v1/Pod", RELEASE)
    assert pod["spec"]["containers"][0]["image"] == Release.operator
    hosts = hand_overs(stage)
    with undisturbed(stage, pages, agents):
        pages.run_block('"paused":null')
        wait_for_rollout(pages.shell)
    assert hand_overs(stage) == hosts
    pages.run_block("dpu-operator status", dpu_operator=earlier)


def take_back_and_hand_over(stage, shell):
    """The earlier operator can still move hosts under the newer consent."""
    shell.run(f"{TENANT} scale deployment web -n {SHOP} --replicas=3")
    for take_back, state in ((HOSTS[0], "TakenBack"), ("", "HandedOver")):
        patch = f"spec: {{hosts: {{takeBack: [{take_back}]}}}}"
        shell.run(f"kubectl patch okc cluster -n tenant-1 --type=merge -p '{patch}'")
        stage.wait(lambda state=state: hand_overs(stage)[HOSTS[0]][0] == state, state, timeout=120)


def wait_for_dpus(stage, agents):
    stage.wait(lambda: len(agents.reboots) >= len(DPUS), "every DPU to reboot", timeout=240)


def wait_for_rollout(shell):
    shell.run("kubectl wait okc/cluster -n tenant-1 --for=condition=HostsRolledOut --timeout=4m")


def wait_until_loaded(stage, reader):
    """Wait until every host is served, schedulable, and runs a part of the workload."""
    stage.wait(lambda: not any(cordoned(stage, host) for host in HOSTS), "the hosts to be uncordoned", timeout=120)
    wait_until_served(stage, reader)
    reader.shell.run(f"{TENANT} rollout status deployment web -n {SHOP} --timeout=2m")
    assert all(pods_on(stage, host) for host in HOSTS)


@contextmanager
def drained_reboots(stage, reader, agents):
    """The block must make each DPU reboot once, and only while its host is empty."""
    agents.reboots.clear()
    yield
    wait_for_dpus(stage, agents)
    wait_until_loaded(stage, reader)
    assert sorted(agents.reboots) == [(dpu, []) for dpu in DPUS]


@contextmanager
def host_reboots(stage, reader):
    """The block must make each host reboot for another MachineConfig, and stay handed over."""

    def boots():
        return {boot for _, boot, _ in hand_overs(stage).values()}

    before = boots()
    yield
    stage.wait(lambda: boots().isdisjoint(before), "every host to reboot", timeout=240)
    wait_until_loaded(stage, reader)
    assert {state for state, _, _ in hand_overs(stage).values()} == {"HandedOver"}


@contextmanager
def undisturbed(stage, reader, agents):
    """The block must reboot no DPU, and replace no pod of the workload or of the DPUs' ovnkube."""

    def pods():
        ovnkube = stage.lab.infra.admin.list("v1/Pod", "tenant-1", labels="app=ovnkube-node")
        return {name_of(pod) for pod in (*ovnkube, *stage.lab.tenant.admin.list("v1/Pod", SHOP))}

    before = pods(), list(agents.reboots)
    yield
    wait_until_loaded(stage, reader)
    assert (pods(), agents.reboots) == before


def hand_overs(stage):
    """Return each host's state, boot ID and taints. A take-back or a second hand-over would change them."""
    return {
        name_of(node): (
            node["metadata"]["annotations"]["dpu.openshift.io/host-state"],
            node["status"]["nodeInfo"]["bootID"],
            node["spec"].get("taints"),
        )
        for node in stage.lab.tenant.admin.list("v1/Node")
        if name_of(node) in HOSTS
    }


def dpus_have_token(stage, secret="ovnkube-node-bootstrap"):
    return "token" in stage.lab.infra.admin.get("v1/Secret", secret, "tenant-1")["data"]
