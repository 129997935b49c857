"""Follow docs/ten-commands.md from two empty clusters to a pod on every host, in the lab of `test_docs.py`."""

from concurrent.futures import ThreadPoolExecutor

from dpu_shared.node_report import State
from dpu_shared.steps import Disruption
from tests.cluster.test_conditions import report
from tests.cluster.test_hosts import apply_change_when_permitted
from tests.cluster.test_maintenance import SHOP
from tests.install.test_docs import pods_on, reader, stage
from tests.unit.docpages import blocks, page
from tools.lab.hosts.workers import mac_of
from tools.lab.lab import DPUS
from tools.lab.tenant.credentials import HOSTS

__all__ = ["reader", "stage"]


def test_ten_commands_put_a_pod_on_every_host(stage, reader):
    texts = install, admit, hand_over, move = [text for _, text in blocks(page("ten-commands.md"))]
    commands = "".join(texts).replace("\\\n", "").splitlines()
    assert len(commands) <= 10
    assert not any(host in command for host in HOSTS for command in commands)

    shell, tenant = reader.shell, stage.lab.tenant.admin
    reader.run_block("cat > tenant-1.yaml")
    (shell.folder / "pool.yaml").write_text(reader.skip_block("kind: MachineConfigPool", "the page applies the file"))
    create = f"create deployment web -n {SHOP} --replicas=21 --image=registry.example.com/web"  # 7 functions per host
    shell.run(f"kubectl --kubeconfig tenant-admin.kubeconfig {create}")

    shell.run(install)
    stage.wait_condition("MachineConfigApplied", "True")
    macs = {dpu: (mac_of(tenant.get("v1/Node", host)),) for dpu, host in zip(DPUS, HOSTS, strict=True)}
    for dpu in DPUS:
        report(stage, dpu, State.REBOOT_REQUIRED, waits_for=Disruption.LINK_FLAP, host_pf_macs=macs[dpu])
    shell.run(admit.replace("24h", "2m"))

    with ThreadPoolExecutor(len(DPUS)) as agents:
        changes = [
            agents.submit(apply_change_when_permitted, stage, dpu, host, host_pf_macs=macs[dpu])
            for dpu, host in zip(DPUS, HOSTS, strict=True)
        ]
        # The lab's pods can't send traffic. tests/ovn/test_verify.py covers the verification.
        assert shell.run(hand_over.replace("--timeout 45m", "--timeout 3m --no-verify")).endswith(
            "3 of 3 hosts done.\n"
        )
    for each in changes:
        each.result()
    stage.wait(lambda: stage.resource()["status"]["state"] == "Ready", "the first column to show Ready")

    shell.run(move)
    stage.wait(lambda: all(pods_on(stage, host) for host in HOSTS), "a pod on every host")
