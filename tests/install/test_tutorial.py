"""Run docs/tutorial.md as printed, in the lab of `test_docs.py`, and compare what each command prints with the page.

"Before you begin" is not run here. `test_package.py` installs the command and tests/images builds the images; the
firmware needs a card.
"""

import re
import shutil
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from types import SimpleNamespace

import pytest

from dpu_shared.node_report import State
from dpu_shared.steps import Disruption
from tests.cluster.test_conditions import report
from tests.cluster.test_hosts import apply_change_when_permitted
from tests.cluster.test_spec_hosts import simulated_probes
from tests.install.test_docs import reader, stage
from tests.unit.docpages import blocks, page, without
from tools.lab import machines, system_pods
from tools.lab.hosts import sriov_operator
from tools.lab.lab import DPUS
from tools.lab.tenant.credentials import HOSTS
from tools.programs.waiting import eventually

__all__ = ["reader", "stage"]

END = "--- end of a block ---"


def steps():
    """Return each block of commands, with the output that the page shows after it."""
    found = []
    for language, text in blocks(without(page("tutorial.md"), "## Before you begin")):
        found.append((found.pop()[0], text) if language == "text" else (text, ""))
    return found


def matches(shown, printed):
    """Compare all but the white space. A `…` on the page stands for anything."""
    parts = [re.escape(" ".join(part.split())) for part in shown.split("…")]
    return bool(re.fullmatch(".*".join(parts), " ".join(printed.split())))


@contextmanager
def new_agents(stage):
    """Act as agents that were installed too late in their boot to set the card's mode."""

    def run():
        stage.wait(
            lambda: stage.lab.infra.admin.find("apps/v1/DaemonSet", "ovnkube-node", "tenant-1"), "a tenant", timeout=180
        )
        stage.wait_condition("MachineConfigApplied", "True", timeout=120)
        for dpu in DPUS:
            report(stage, dpu, State.REBOOT_REQUIRED, "The eswitch is in legacy mode.", waits_for=Disruption.LINK_FLAP)
        for dpu, host in zip(DPUS, HOSTS, strict=True):
            apply_change_when_permitted(stage, dpu, host)

    with ThreadPoolExecutor(1) as background:
        agents = background.submit(run)
        yield
    agents.result()


@pytest.fixture
def own_pods(stage):
    """Give both clusters OpenShift's own pods, with replicas on DPUs and on hosts. They must work in the end."""
    infra = stage.lab.infra.admin
    tenant = stage.lab.tenant.admin
    system_pods.set_control_plane_schedulable(tenant, schedulable=False)
    for cluster in (infra, tenant):
        system_pods.install(cluster)
    system_pods.start_dns_pods(tenant)
    stage.wait(lambda: all(map(system_pods.are_scheduled, (infra, tenant))), "the clusters' own pods to have nodes")
    stage.wait(lambda: not system_pods.problems(infra), "the infra cluster's own pods to run")
    system_pods.set_topology(infra, "HighlyAvailable")
    system_pods.add_infra_workers(infra)
    machines.add_host(tenant, tenant.get("v1/Node", "worker-0"), "worker-1", 1)

    def problems():
        return "\n".join([*system_pods.problems(infra), *system_pods.problems(tenant)])

    yield
    eventually(lambda: not problems(), "the clusters' own pods to work", on_timeout=problems)


@pytest.mark.parametrize(
    ("shown", "result"), [("a b\nc", True), ("a … c", True), ("…\nc", True), ("a b", False), ("", False), ("c…", False)]
)
def test_only_marked_output_may_be_left_out(shown, result):
    assert matches(shown, "a   b\nc\n") is result


@pytest.mark.usefixtures("own_pods")
def test_tutorial_prints_what_it_shows(stage, reader):
    shell, tenant = reader.shell, stage.lab.tenant.admin
    shutil.copy(stage.lab.infra.direct_kubeconfig, shell.folder / "infra-admin.kubeconfig")
    tenant.delete("v1/ConfigMap", "hardware-offload-config", "openshift-network-operator")  # a new tenant has none
    tenant.apply(sriov_operator.settings())

    script = "exec 2>&1\n" + f"echo '{END}'\n".join(commands for commands, _ in steps())
    with new_agents(stage), simulated_probes(SimpleNamespace(tenant=tenant), [""]):
        outputs = shell.run(script).split(END)

    for (commands, shown), printed in zip(steps(), outputs, strict=True):
        assert matches(shown, printed), f"{commands}\nprints:{printed}"
    assert {pod["spec"]["nodeName"] for pod in tenant.list("v1/Pod", "demo")} & set(HOSTS)
