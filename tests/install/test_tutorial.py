"""Run docs/tutorial.md as printed, in the lab of `test_docs.py`, and compare what each command prints with the page.

"Before you begin" is not run here. `test_package.py` installs the command and tests/images builds the images; the
firmware needs a card.
"""

import re
import shutil
from types import SimpleNamespace

import pytest

from tests.cluster.test_spec_hosts import simulated_probes
from tests.install.cold_cards import agents_on_cold_cards
from tests.install.test_docs import reader, stage
from tests.unit.docpages import blocks, page, without
from tools.lab import machines, system_pods
from tools.lab.cluster import mco_rules
from tools.lab.cluster.client import annotations_of, name_of
from tools.lab.hosts import sriov_operator, workers
from tools.lab.tenant.credentials import HOSTS
from tools.programs.waiting import eventually

__all__ = ["reader", "stage"]

END = "--- end of a block ---"


def steps(part):
    """Return each block of commands, with the output that the page shows after it."""
    found = []
    for language, text in blocks(part):
        found.append((found.pop()[0], text) if language == "text" else (text, ""))
    return found


def matches(shown, printed):
    """Compare all but the white space. A `…` on the page stands for anything."""
    parts = [re.escape(" ".join(part.split())) for part in shown.split("…")]
    return bool(re.fullmatch(".*".join(parts), " ".join(printed.split())))


@pytest.fixture
def own_pods(stage):
    """Put OpenShift's own pods on the DPUs; `join` adds the tenant's. All of them must work in the end."""
    infra = stage.lab.infra.admin
    tenant = stage.lab.tenant.admin
    system_pods.set_control_plane_schedulable(tenant, schedulable=False)
    system_pods.install(infra)
    stage.wait(lambda: system_pods.are_scheduled(infra), "the infra cluster's own pods to have nodes")
    stage.wait(lambda: not system_pods.problems(infra), "the infra cluster's own pods to run")
    system_pods.set_topology(infra, "HighlyAvailable")
    system_pods.add_infra_workers(infra)
    machines.add_host(tenant, tenant.get("v1/Node", "worker-0"), "worker-1", 1)

    def problems():
        return "\n".join([*system_pods.problems(infra), *system_pods.problems(tenant)])

    yield
    eventually(lambda: not problems(), "the clusters' own pods to work", on_timeout=problems)


def join(stage, hosts):
    """Register the hosts' Nodes, which become Ready only behind a configured DPU, and put system pods on them."""
    tenant = stage.lab.tenant.admin
    for node in hosts:
        tenant.create(workers.as_joined(node, annotations_of(node)[mco_rules.CURRENT]))
        # Admission taints every new node, and no controller in this cluster would remove the taint.
        patch = {"metadata": {"annotations": annotations_of(node)}, "spec": {"taints": None}}
        tenant.patch("v1/Node", name_of(node), patch)
    tenant.patch("v1/Node", "worker-1", {"spec": {"unschedulable": True}})
    system_pods.install(tenant)
    system_pods.start_dns_pods(tenant)
    stage.wait(lambda: system_pods.are_scheduled(tenant), "the tenant's own pods to have nodes")
    tenant.patch("v1/Node", "worker-1", {"spec": {"unschedulable": None}})


def follow(shell, text):
    """Run the commands of a part of the page, and compare their output with it."""
    script = "exec 2>&1\n" + f"echo '{END}'\n".join(commands for commands, _ in steps(text))
    outputs = shell.run(script, interactive=True).split(END)
    for (commands, shown), printed in zip(steps(text), outputs, strict=True):
        assert matches(shown, printed), f"{commands}\nprints:{printed}"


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
    for_dpus, for_hosts = without(page("tutorial.md"), "## Before you begin").split("## Step 5: Add the hosts")
    hosts = [tenant.get("v1/Node", host) for host in HOSTS]

    with agents_on_cold_cards(stage.lab, shell.folder), simulated_probes(SimpleNamespace(tenant=tenant), [""]):
        for host in HOSTS:
            tenant.delete("v1/Node", host)
        follow(shell, for_dpus)
        join(stage, hosts)
        follow(shell, for_hosts)

    assert {pod["spec"]["nodeName"] for pod in tenant.list("v1/Pod", "demo")} & set(HOSTS)
