"""A workload that can run only on hosts stays available while they are found by MAC address and handed over."""

from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager

import pytest
import yaml

from dpu_operator.hosts.operator_checks import LONGEST_RECHECK
from dpu_shared.node_report import State
from dpu_shared.steps import Disruption
from tests.cluster.agent_reports import report
from tests.cluster.host_drains import SHOP
from tests.cluster.hosts_command import apply_change_when_permitted
from tests.install.manual_fixtures import ADD_TENANT, pods_on, reader, stage
from tests.install.reader import Reader
from tools.lab.cluster.client import Client
from tools.lab.cluster.informer import Informer
from tools.lab.hosts import sriov_operator
from tools.lab.hosts.workers import mac_of
from tools.lab.lab import DPUS
from tools.lab.tenant.credentials import HOSTS

__all__ = ["reader", "stage"]

DEPLOYMENT, MINIMUM = "apps/v1/Deployment", 5


@contextmanager
def available_replicas(stage):
    """Record each number of available replicas that the Deployment reports during the block."""
    counts, watcher = [], Client(stage.lab.tenant.access("watcher", ("system:masters",), direct=True))

    def record():
        counts.extend(each["status"].get("availableReplicas", 0) for each in informer.items().values())

    informer = Informer(watcher, DEPLOYMENT, record, namespace=SHOP)
    informer.start()
    try:
        yield counts
    finally:
        informer.stop()
        watcher.close()
        informer.join()


@pytest.mark.long
def test_workload_keeps_its_budget_and_reaches_every_host(stage, reader):
    shell, tenant = reader.shell, stage.lab.tenant.admin
    reader.run_block("cat > tenant-1.yaml")
    resource = yaml.safe_load((shell.folder / "tenant-1.yaml").read_text())
    # The lab's pods can't send traffic. tests/cluster/test_spec_hosts.py covers the verification.
    resource["spec"]["hosts"] = {
        "selector": {"matchLabels": {"gpu": "yes"}},
        "maxUnavailable": 10,
        "verification": "Disabled",
    }
    (shell.folder / "tenant-1.yaml").write_text(yaml.safe_dump(resource))
    create = f"create deployment web -n {SHOP} --replicas=21 --image=registry.example.com/web"  # 7 functions per host
    shell.run(f"kubectl --kubeconfig tenant-admin.kubeconfig {create}")
    in_shop = f"kubectl --kubeconfig tenant-admin.kubeconfig -n {SHOP}"
    shell.run(f"{in_shop} create poddisruptionbudget web --selector=app=web --min-available={MINIMUM}")
    # Like a workload that needs the hosts' GPUs, it has no other place.
    shell.run(f"{in_shop} label node {' '.join(HOSTS)} gpu=yes")
    tenant.patch(DEPLOYMENT, "web", {"spec": {"template": {"spec": {"nodeSelector": {"gpu": "yes"}}}}}, SHOP)
    shell.run(f"{in_shop} rollout status deployment web --timeout=3m")

    tenant.delete("v1/ConfigMap", "hardware-offload-config", "openshift-network-operator")  # the lab's has its own name
    tenant.apply(sriov_operator.settings())
    for step in (
        "kind: MachineConfigPool",
        "kubectl label node dpu-0",
        "helm install dpu-network-operator",
        ADD_TENANT,
    ):
        reader.run_block(step)
    stage.wait_condition("MachineConfigApplied", "True")
    macs = {dpu: (mac_of(tenant.get("v1/Node", host)),) for dpu, host in zip(DPUS, HOSTS, strict=True)}
    for dpu in DPUS:
        report(stage, dpu, State.REBOOT_REQUIRED, waits_for=Disruption.LINK_FLAP, host_pf_macs=macs[dpu])

    with available_replicas(stage) as counts, ThreadPoolExecutor(len(DPUS)) as agents:
        shell.run(f"dpu-operator hosts workload {SHOP}/deployment/web --tenant-kubeconfig tenant-admin.kubeconfig")
        page = Reader(shell, pages=("serve-hosts.md",))
        for step in ("patch sriovoperatorconfig", "hosts manifests", "apply --server-side"):
            page.run_block(step)
        # Here spec.hosts is older than the consent, so the status has a failed check until the operator repeats it.
        stage.wait_condition("HostsRolledOut", "False", reason="HandingOver", timeout=LONGEST_RECHECK + 60)
        changes = [
            agents.submit(apply_change_when_permitted, stage, dpu, host, host_pf_macs=macs[dpu])
            for dpu, host in zip(DPUS, HOSTS, strict=True)
        ]
        page.run_block("--wait", **{"12h": "8m"})
    for each in changes:
        each.result()
    stage.wait(lambda: stage.resource()["status"]["state"] == "Ready", "the first column to show Ready")

    assert min(counts) >= MINIMUM
    shell.run(f"{in_shop} rollout status deployment web --timeout=3m")
    stage.wait(lambda: all(pods_on(stage, host) for host in HOSTS), "a pod on every host")
