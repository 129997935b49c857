"""Run docs/tutorial.md as printed, in the lab of `test_docs.py`, and compare what each command prints with the page.

Step 1 is not run here: `test_package.py` installs the command, and tests/images builds the images. The firmware needs a
card.
"""

import json
import re
import shutil
import uuid
from types import SimpleNamespace

import pytest
import yaml

from tests.cluster.spec_hosts_site import simulated_probes
from tests.install.cold_cards import agents_on_cold_cards
from tests.install.manual_fixtures import reader, stage
from tests.unit.docpages import blocks, page, section
from tools.lab import machines, system_pods
from tools.lab.cluster import mco_rules
from tools.lab.cluster.client import annotations_of, is_ready, name_of
from tools.lab.hosts import sriov_operator, workers
from tools.lab.tenant.credentials import HOSTS
from tools.programs.waiting import eventually

__all__ = ["reader", "stage"]

END = "--- end of a block ---"
ERASE_VIEW = "\x1b[J"
"""What `console.erase` writes last. Only the text after it stays on the screen."""
BOTH_CLUSTERS = "export KUBECONFIG="
NEW_HOST, *WORKERS = HOSTS
"""Step 5 has both cases: a host that joins the tenant, and hosts that were its workers already."""


def steps(part):
    """Return each block of commands, with the output that the page shows after it."""
    found = []
    for language, text in blocks(part):
        if language == "sh":
            found.append((text, ""))
        elif language == "text":
            found.append((found.pop()[0], text))
    return found


def matches(shown, printed):
    """Compare all but the white space. A `…` on the page stands for anything."""
    parts = [re.escape(" ".join(part.split())) for part in shown.split("…")]
    return bool(re.fullmatch(".*".join(parts), " ".join(printed.split())))


@pytest.fixture
def own_pods(stage):
    """Put OpenShift's own pods on the DPUs. They and the tenant's must work in the end."""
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


def start_tenants_pods(stage):
    """Put the tenant's own pods on its workers, including the hosts among them."""
    tenant = stage.lab.tenant.admin
    tenant.patch("v1/Node", "worker-1", {"spec": {"unschedulable": True}})
    system_pods.install(tenant)
    system_pods.start_dns_pods(tenant)
    stage.wait(lambda: system_pods.are_scheduled(tenant), "the tenant's own pods to have nodes")
    stage.wait(lambda: not system_pods.problems(tenant), "the tenant's own pods to run")
    tenant.patch("v1/Node", "worker-1", {"spec": {"unschedulable": None}})


def join(tenant, node):
    """Register a host's Node, which becomes Ready only behind a configured DPU."""
    tenant.create(workers.as_joined(node, annotations_of(node)[mco_rules.CURRENT]))
    # Admission taints every new node, and no controller in this cluster would remove the taint.
    patch = {"metadata": {"annotations": annotations_of(node)}, "spec": {"taints": None}}
    tenant.patch("v1/Node", name_of(node), patch)


def reboot_workers(tenant):
    for host in WORKERS:
        tenant.patch("v1/Node", host, {"status": {"nodeInfo": {"bootID": str(uuid.uuid4())}}}, None, "status")


def wait_until_workers_are_back(stage):
    """Each has to be Ready only once, because its hand-over may begin before the next one is back."""
    back = set()

    def are_back():
        back.update(name_of(node) for node in stage.lab.tenant.admin.list("v1/Node") if is_ready(node))
        return back.issuperset(WORKERS)

    stage.wait(are_back, "the rebooted hosts to be Ready")


def follow(shell, part):
    """Run the commands of some steps, and compare their output with the page."""
    script = "exec 2>&1\n" + f"echo '{END}'\n".join(commands for commands, _ in part)
    outputs = shell.run(script, interactive=True).split(END)
    for (commands, shown), printed in zip(part, outputs, strict=True):
        assert matches(shown, printed), f"{commands}\nprints:{printed}"


def follow_on_a_terminal(shell, command, shown):
    """Compare what a command leaves on the screen."""
    written = shell.on_terminal(command)
    screen = re.sub(r"\x1b\[[0-9;?]*[A-Za-z]", "", written.rpartition(ERASE_VIEW)[2])
    assert matches(shown, screen), f"{command}\nshows:{screen}"


def between(text, first, last):
    return steps(text[text.index(f"## {first}") : text.index(f"## {last}")])


def keep_variables(shell, text):
    """Let the page's variables outlive their part, as they do in the reader's one session."""
    (export,) = [commands for commands, _ in steps(text) if commands.startswith(BOTH_CLUSTERS)]
    assignments = export.replace("$PWD", str(shell.folder)).split()[1:]
    shell.variables |= dict(each.split("=") for each in assignments)


def assert_ready_for_add_tenant(shell):
    """The page promises that `check` works here. It exits with 0 although a host has not joined."""
    checks = json.loads(shell.run("dpu-operator check -f tenant-1.yaml -o json"))["checks"]
    states = {each["name"]: each["state"] for each in checks}
    assert {states[name] for name in ("DPUs", "DPU taint", "DPU pods", "release", "hand-over", "features")} == {"ok"}
    assert states["hosts"] == "unknown"


def assert_nothing_is_left_to_do(shell):
    """The API server's defaults are no difference, and kubectl can still apply the printed consent."""
    pairs = " ".join(f"dpu-{index}={host}" for index, host in enumerate(HOSTS))
    assert "need no change" in shell.run(f"dpu-operator init {pairs}")
    again = json.loads(shell.run("dpu-operator add-tenant -f tenant-1.yaml --grant-consent --dry-run -o json"))
    assert again["changes"]["tenant"] == []
    apply = "kubectl --kubeconfig tenant-admin.kubeconfig apply --server-side --dry-run=server -f -"
    shell.run(f"dpu-operator hosts manifests -f tenant-1.yaml | {apply}")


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
    tenant.apply(sriov_operator.settings(featureGates={"metricsExporter": True}))
    text = page("tutorial.md")
    new_host = tenant.get("v1/Node", NEW_HOST)
    tenant.patch("v1/Node", NEW_HOST, {"spec": {"unschedulable": True}})  # a machine that is not installed has no pods
    start_tenants_pods(stage)
    tenant.delete("v1/Pod", f"dns-default-{NEW_HOST}", "openshift-dns", grace=0)

    with agents_on_cold_cards(stage.lab, shell.folder), simulated_probes(SimpleNamespace(tenant=tenant), [""]):
        tenant.delete("v1/Node", NEW_HOST)
        reboot_workers(tenant)  # the power cycle for the firmware, after which their drivers give up
        follow(shell, between(text, "Step 2", "Step 4"))
        keep_variables(shell, text)
        assert_ready_for_add_tenant(shell)
        add_tenant, wait_for_dpus, wait_for_hosts = between(text, "Step 4", "Step 6")
        follow(shell, [add_tenant])
        follow_on_a_terminal(shell, *wait_for_dpus)
        assert_nothing_is_left_to_do(shell)
        assert not any(is_ready(tenant.get("v1/Node", host)) for host in WORKERS)
        join(tenant, new_host)
        reboot_workers(tenant)
        wait_until_workers_are_back(stage)
        follow_on_a_terminal(shell, *wait_for_hosts)
        follow(shell, between(text, "Step 6", "If a step"))
        assert {pod["spec"]["nodeName"] for pod in tenant.list("v1/Pod", "demo")} & set(HOSTS)
        ((correction, _),) = between(text, "If a step", "Clean up")
        shell.run(correction)
        follow(shell, steps(section(text, "## Clean up")))

    assert yaml.safe_load((shell.folder / "tenant-1.yaml").read_text()) == yaml.safe_load(dict(blocks(text))["yaml"])
    assert tenant.get(sriov_operator.CONFIG, "default", workers.SRIOV)["spec"]["featureGates"]["metricsExporter"]
