"""`dpu-operator status` between simulated clusters: three tenants with three DPUs each."""

import argparse
import asyncio
import contextlib
import copy
import datetime as dt
import gc
import json
import os
import re
import subprocess
import sys

import pytest

from dpu_operator.commands.status import explain, fleet, fleet_dpus, fleet_tenant, status
from dpu_operator.kinds import DAEMON_SET, NODE, OVN_KUBE_CONFIG, POD, SECRET
from dpu_operator.kube.errors import ApiError
from dpu_operator.kube.leader import PLACE
from dpu_operator.model.clusters import TenantKey
from dpu_operator.model.health import Subject
from dpu_operator.model.objects import Ref
from dpu_operator.plan.delivery import pool_state
from dpu_operator.plan.nodes.host_label import DPU_HOST_LABEL
from dpu_shared import node_report
from dpu_shared.errors import UserError
from tests.unit.operator.plan.partial.simulation import merged
from tests.unit.operator.server import ApiServer
from tests.unit.operator.stage import TIMEOUT, kubeconfig, kubeconfig_secret, tenant_objects
from tests.unit.operator.worlds import healthy
from tools.lab.cluster import mco_rules
from tools.lab.cluster.pki import Authority
from tools.programs.waiting import until

SPACES = ("tenant-1", "tenant-2", "tenant-3")


class Infra(ApiServer):
    """Serves pod tables as for `kubectl get -o wide`, and records which pods are read in full."""

    def __init__(self, objects):
        super().__init__(objects)
        self.read_pods = []
        self.prints = True

    async def rows(self, kind, *, label_selector):
        if not self.prints:
            raise ApiError(403, "Forbidden", "pods is forbidden")
        found, _ = await super().list(kind, label_selector=label_selector)
        return [printed(pod) for pod in found]

    async def list(self, kind, namespace=None, **selection):
        if kind == POD:
            self.read_pods.append((namespace, selection.get("name") or ""))
        return await super().list(kind, namespace, **selection)


def printed(pod):
    containers = pod["status"]["containerStatuses"]
    ready = sum(each["ready"] for each in containers)
    return {
        "Name": pod["metadata"]["name"],
        "Ready": f"{ready}/{len(containers)}",
        "Status": "Terminating" if "deletionTimestamp" in pod["metadata"] else pod["status"]["phase"],
        "Node": pod["spec"]["nodeName"],
    }


def pod(space, dpu):
    """Return a healthy pod of the DaemonSet's current revision."""
    turned = {"status": "True", "lastTransitionTime": "2026-05-20T11:00:00Z"}
    return {
        "apiVersion": "v1",
        "kind": "Pod",
        "metadata": {
            "name": f"ovnkube-node-{dpu}",
            "namespace": space,
            "labels": {"app": "ovnkube-node", "controller-revision-hash": "1"},
        },
        "spec": {"nodeName": dpu},
        "status": {
            "phase": "Running",
            "conditions": [{"type": kind, **turned} for kind in ("PodScheduled", "Ready")],
            "containerStatuses": [{"name": "ovnkube-controller", "ready": True, "restartCount": 0}],
        },
    }


def renamed(obj, space):
    """Return the same object for another tenant, which has its own pool."""
    text = json.dumps(obj).replace("tenant-1", space).replace('"dpu"', f'"{space}"')
    text = re.sub(r"\bdpu-(?=[0-9])", f"{space}-dpu-", text)
    return json.loads(text.replace("node-role.kubernetes.io/dpu", f"node-role.kubernetes.io/{space}"))


class Clusters:
    """The infra cluster and three tenants, all healthy."""

    def __init__(self, monkeypatch):
        world = healthy()
        example = [world.config, *world.server.objects.values()]
        self.infra = Infra([
            *(renamed({"apiVersion": "dpu.openshift.io/v1", "kind": "OVNKubeConfig"} | obj, space)
              for space in SPACES for obj in example),
            *(renamed(pod(space, ref.name), space) for space in SPACES for ref in world.nodes()),
            {"apiVersion": "coordination.k8s.io/v1", "kind": "Lease",
             "metadata": {"name": PLACE.name, "namespace": PLACE.namespace},
             "spec": {"holderIdentity": "operators/pod/1", "renewTime": dt.datetime.now(dt.UTC).isoformat()}},
        ])  # fmt: skip
        self.tenants = {}
        for space in SPACES:
            secret = kubeconfig_secret(kubeconfig(f"https://{space}.example:6443"))
            secret["metadata"]["namespace"] = space
            self.infra.put(secret)
            self.tenants[f"{space}.example:6443"] = ApiServer(tenant_objects())
        monkeypatch.setattr(status, "admin_access", lambda *_: None)
        monkeypatch.setattr(status, "Cluster", lambda _: self.infra)
        monkeypatch.setattr(fleet_dpus, "Tables", lambda *_, **__: self.infra)
        monkeypatch.setattr(fleet_tenant, "Cluster", lambda access, **_: self.tenants[access.host])

    def tenant(self, space):
        return self.tenants[f"{space}.example:6443"]

    def edit(self, ref, change):
        obj = copy.deepcopy(self.infra.objects[ref])
        change(obj)
        self.infra.put(obj)


@pytest.fixture
def clusters(monkeypatch):
    return Clusters(monkeypatch)


def arguments(**given):
    defaults = {"kubeconfig": None, "context": "", "tenant": "", "output": "text", "unwell": False, "watch": False}
    return argparse.Namespace(**defaults | given)


async def run_status(capsys, **given):
    code = await status._show(arguments(**given))
    captured = capsys.readouterr()
    return code, captured.out, captured.err


def tenants_in(out):
    return list(dict.fromkeys(line.partition("/")[0] for line in out.splitlines() if not line.startswith("TENANT")))


class RequestBlocker:
    """Blocks requests to one tenant for one kind until `release` is called."""

    def __init__(self, server, kind):
        self.requested, self._free = asyncio.Event(), asyncio.Event()

        async def gate(ref):
            if ref.kind == kind:
                self.requested.set()
                await self._free.wait()

        server.read_gate = gate

    def release(self):
        self._free.set()


async def test_dpus_are_sorted_by_tenant(clusters, capsys):
    code, out, err = await run_status(capsys)
    assert (code, err) == (0, "")
    assert [line.split()[:5] for line in out.splitlines()[1:]] == [
        [f"{space}/cluster", f"{space}-dpu-{number}", f"dpu-host-{number}", "Ready", "Ready"]
        for space in SPACES
        for number in range(3)
    ]


async def test_agent_warning_is_shown_and_stays_healthy(clusters, capsys):
    message = "The host's network is ready. Warning: The udev rules were edited."
    notes = {node_report.WARNING: "UdevRulesEdited", node_report.MESSAGE: message}
    clusters.edit(Ref(NODE, None, "tenant-1-dpu-0"), lambda node: node["metadata"]["annotations"].update(notes))
    code, out, _ = await run_status(capsys, output="wide")
    assert (code, out.count("agent warning")) == (0, 1)
    assert out.splitlines()[1].endswith(f"tenant-1-dpu-0: {message}")
    tenant = (await status.read_tenants(clusters.infra))[0]
    warned, other = (explain.text(tenant, record) for record in tenant.records[:2])
    assert f"warning agent          tenant-1-dpu-0: {message}" in warned
    assert (warned[-1], other[-1]) == ("The host's network is not affected by the warning.", "Nothing is broken.")


def patch_host(clusters, space, patch):
    tenant = clusters.tenant(space)
    tenant.put(merged(tenant.objects[Ref(NODE, None, "dpu-host-1")], patch))


NOT_READY = {"status": {"conditions": [{"type": "Ready", "status": "False"}]}}


async def test_tenants_own_host_label_hides_no_fault(clusters, capsys):
    relabelled = json.loads(json.dumps(tenant_objects()).replace(DPU_HOST_LABEL, "example.com/has-dpu"))
    clusters.tenants["tenant-2.example:6443"] = ApiServer(relabelled)
    code, out, _ = await run_status(capsys)
    assert (code, "labelled" in out) == (0, False)
    patch_host(clusters, "tenant-2", NOT_READY)
    code, out, _ = await run_status(capsys)
    assert (code, out.count("host not ready")) == (3, 1)


async def test_hosts_of_another_cluster_are_unknown(clusters, capsys):
    version = TenantKey.CLUSTER_VERSION.ref("")
    clusters.tenant("tenant-2").patch_now(version, {"spec": {"clusterID": "other"}})
    code, out, _ = await run_status(capsys, output="json")
    assert (code, out.count("The state of the host is unknown: The kubeconfig points to cluster other")) == (3, 3)


async def test_explain_does_not_guess_between_hosts_of_the_same_name(clusters):
    patch_host(clusters, "tenant-2", NOT_READY)
    with pytest.raises(UserError, match="tenant-1-dpu-1 in tenant-1/cluster, the host of tenant-2-dpu-1"):
        explain.find(await status.read_tenants(clusters.infra), "dpu-host-1")
    for space, name in (("tenant-2", "dpu-host-1"), ("", "tenant-2-dpu-1")):
        _, record = explain.find(await status.read_tenants(clusters.infra, space), name)
        assert record.cause.reason == "HostNotReady"


async def test_host_whose_node_was_registered_again_is_unhealthy(clusters, capsys):
    def register(pool):
        metadata = {"labels": {DPU_HOST_LABEL: None}, "annotations": {mco_rules.CURRENT: f"rendered-{pool}-5f"}}
        patch_host(clusters, "tenant-2", {"metadata": metadata, **NOT_READY})

    register("dpu-host")
    code, out, _ = await run_status(capsys, output="wide")
    assert (code, "runs without Open vSwitch" in out) == (3, True)
    register("worker")
    _, record = explain.find(await status.read_tenants(clusters.infra), "tenant-2-dpu-1")
    assert (record.state, record.fact(Subject.HOST).message) == (
        "Waiting", "Node dpu-host-1 has its own network, but is not Ready."
    )  # fmt: skip


async def test_first_tenant_is_shown_before_the_next_is_read(clusters, capsys):
    held = RequestBlocker(clusters.tenant("tenant-2"), NODE)
    command = asyncio.create_task(status._show(arguments()))
    await asyncio.wait_for(held.requested.wait(), TIMEOUT)
    shown = ""

    def first():
        nonlocal shown
        shown += capsys.readouterr().out
        return tenants_in(shown) == ["tenant-1"]

    await until(first)
    assert not command.done()
    held.release()
    assert await command == 0
    assert tenants_in(shown + capsys.readouterr().out) == list(SPACES)


async def test_silent_tenant_is_shown_last(clusters, capsys, monkeypatch):
    monkeypatch.setattr(fleet, "SILENCE", 0.01)
    held = RequestBlocker(clusters.tenant("tenant-1"), POD)
    command = asyncio.create_task(status._show(arguments()))
    shown = ""

    def others():
        nonlocal shown
        shown += capsys.readouterr().out
        return tenants_in(shown) == ["tenant-2", "tenant-3"]

    await until(others)
    held.release()
    assert await command == 0
    assert tenants_in(shown + capsys.readouterr().out) == ["tenant-2", "tenant-3", "tenant-1"]


async def test_silent_tenants_free_their_request_slots(clusters, capsys, monkeypatch):
    monkeypatch.setattr(fleet, "SILENCE", 0.01)
    monkeypatch.setattr(fleet, "TENANTS_AT_ONCE", 1)
    monkeypatch.setattr(fleet, "TURN", 0.01)
    all_held = [RequestBlocker(clusters.tenant(space), POD) for space in SPACES]
    command = asyncio.create_task(status._show(arguments()))
    for held in all_held:
        await asyncio.wait_for(held.requested.wait(), TIMEOUT)
    for held in all_held:
        held.release()
    assert await command == 0
    assert sorted(tenants_in(capsys.readouterr().out)) == list(SPACES)


@pytest.mark.parametrize("kind", [SECRET, NODE], ids=lambda kind: kind.plural)
async def test_infra_failure_midway_is_an_immediate_error(clusters, capsys, kind):
    async def gate(ref):
        if ref.kind == kind:
            raise ApiError(500, "InternalError", "etcd is away")

    clusters.infra.read_gate = gate
    with pytest.raises(UserError, match="etcd is away"):
        await asyncio.wait_for(run_status(capsys), TIMEOUT)


async def test_json_is_one_sorted_document(clusters, capsys, monkeypatch):
    monkeypatch.setattr(fleet, "SILENCE", 0.01)
    held = RequestBlocker(clusters.tenant("tenant-1"), POD)
    command = asyncio.create_task(status._show(arguments(output="json")))
    await asyncio.wait_for(held.requested.wait(), TIMEOUT)
    await asyncio.sleep(0.05)
    held.release()
    assert await command == 0
    found = json.loads(capsys.readouterr().out)
    assert [each["tenant"] for each in found["tenants"]] == [f"{space}/cluster" for space in SPACES]
    assert [each["dpu"] for each in found["dpus"]] == [
        f"{space}-dpu-{number}" for space in SPACES for number in range(3)
    ]


def not_ready(clusters):
    def change(pod):
        pod["status"]["conditions"][1]["status"] = "False"
        pod["status"]["containerStatuses"][0] |= {"ready": False, "restartCount": 7}

    clusters.edit(Ref(POD, "tenant-2", "ovnkube-node-tenant-2-dpu-1"), change)


def node_not_ready(clusters):
    """Make a node and its pod not ready, while all of the pod's containers still report ready."""
    conditions = [{"type": "Ready", "status": "Unknown", "message": "Kubelet stopped posting."}]
    clusters.edit(Ref(NODE, None, "tenant-2-dpu-1"), lambda node: node["status"].update(conditions=conditions))
    clusters.edit(
        Ref(POD, "tenant-2", "ovnkube-node-tenant-2-dpu-1"),
        lambda pod: pod["status"]["conditions"][1].update(status="False"),
    )


def rolled_out(clusters):
    """Give one pod the new revision, and leave the others on the old one."""
    clusters.edit(Ref(DAEMON_SET, "tenant-2", "ovnkube-node"), lambda ds: ds["status"].update(updatedNumberScheduled=1))
    annotations = {"deprecated.daemonset.template.generation": "2"}
    clusters.edit(
        Ref(DAEMON_SET, "tenant-2", "ovnkube-node"), lambda ds: ds["metadata"]["annotations"].update(annotations)
    )
    labels = {"pod-template-generation": "2", "controller-revision-hash": "2"}
    clusters.edit(
        Ref(POD, "tenant-2", "ovnkube-node-tenant-2-dpu-1"), lambda pod: pod["metadata"]["labels"].update(labels)
    )


def missing(clusters):
    clusters.infra.remove(Ref(POD, "tenant-2", "ovnkube-node-tenant-2-dpu-1"))


STATES = {
    "healthy": (lambda _: None, []),
    "one pod is not ready": (not_ready, [("tenant-2", "ovnkube-node-tenant-2-dpu-1")]),
    "one node is not ready": (node_not_ready, [("tenant-2", "ovnkube-node-tenant-2-dpu-1")]),
    "a rollout": (rolled_out, [("tenant-2", "")]),
    "a pod is missing": (missing, [("tenant-2", "")]),
}


@pytest.mark.parametrize("state", STATES)
async def test_pod_table_gives_the_same_result_as_full_pods(clusters, capsys, state):
    change, read = STATES[state]
    change(clusters)
    found = await run_status(capsys, output="json")
    assert clusters.infra.read_pods == read, "only unhealthy DPUs are read in full"
    clusters.infra.prints = False
    assert await run_status(capsys, output="json") == found
    assert clusters.infra.read_pods == [*read, *((space, "") for space in SPACES)]


async def test_columns_are_aligned_across_tenants(clusters, capsys):
    _, out, _ = await run_status(capsys)
    places = {line.index("dpu-host-") for line in out.splitlines()[1:]}
    assert places == {out.index("HOST")}


async def test_long_value_widens_its_column_for_later_rows(clusters, capsys):
    state = {"dpu.openshift.io/agent-state": "RebootRequired"}
    clusters.edit(Ref(NODE, None, "tenant-2-dpu-1"), lambda node: node["metadata"]["annotations"].update(state))
    code, out, _ = await run_status(capsys)
    assert code == 3
    lines = out.splitlines()[1:]
    places = [line.index("   yes") for line in lines]
    assert places == sorted(places)
    assert len(set(places[:3])) == len(set(places[3:])) == 1


async def test_tenant_problem_is_shown_before_any_response(clusters, capsys):
    def change(config):
        condition = next(each for each in config["status"]["conditions"] if each["type"] == "TenantCredentialsValid")
        condition.update(status="False", reason="Expired", message="The token has expired.")

    clusters.edit(Ref(OVN_KUBE_CONFIG, "tenant-3", "cluster"), change)
    held = RequestBlocker(clusters.tenant("tenant-1"), NODE)
    command = asyncio.create_task(status._show(arguments()))
    condition = ""

    def is_reported():
        nonlocal condition
        both = capsys.readouterr()
        assert both.out == ""
        condition += both.err
        return "tenant-3/cluster: expired. The token has expired." in condition

    await until(is_reported)
    held.release()
    assert await command == 3


async def test_watch_prints_only_changed_dpus(clusters, capsys, monkeypatch):
    monkeypatch.setattr(status, "PACE", 0.01)
    watching = asyncio.create_task(status._show(arguments(watch=True)))
    out = ""

    def lines(number):
        nonlocal out
        out += capsys.readouterr().out
        return len(out.splitlines()) >= number

    await until(lambda: lines(10))
    not_ready(clusters)
    await until(lambda: lines(11))
    await asyncio.sleep(0.05)
    assert not lines(12)
    watching.cancel()
    with contextlib.suppress(asyncio.CancelledError):
        await watching
    assert out.splitlines()[-1].split()[1:5] == ["tenant-2-dpu-1", "dpu-host-1", "Ready", "NotReady"]


async def test_closed_pipe_cancels_requests_quietly(clusters, monkeypatch):
    """As in `dpu-operator status | head -1`."""
    held = RequestBlocker(clusters.tenant("tenant-2"), NODE)

    def closed(*_, **__):
        raise BrokenPipeError

    complaints = []
    asyncio.get_running_loop().set_exception_handler(lambda _, context: complaints.append(context))
    monkeypatch.setattr(status.console, "show", closed)
    with pytest.raises(BrokenPipeError):
        await status._show(arguments())
    gc.collect()
    assert held.requested.is_set()
    assert (complaints, asyncio.all_tasks() - {asyncio.current_task()}) == ([], set())


async def test_forbidden_nodes_are_an_error_with_a_hint(clusters):
    refusal = ApiError(403, "Forbidden", "nodes is forbidden")
    clusters.infra.refuse = lambda _, ref: refusal if ref.kind == NODE else None
    with pytest.raises(UserError, match="rejected the request") as error:
        await status._show(arguments())
    assert "list nodes" in error.value.hint


SELECTORS = [
    ({"matchLabels": {"role/dpu": "", "rack": "7"}}, "role/dpu=,rack=7"),
    ({"matchExpressions": [{"key": "rack", "operator": "In", "values": ["7", "8"]}]}, "rack in (7,8)"),
    (
        {"matchLabels": {"dpu": ""}, "matchExpressions": [{"key": "rack", "operator": "NotIn", "values": ["7"]}]},
        "dpu=,rack notin (7)",
    ),
    (
        {"matchExpressions": [{"key": "dpu", "operator": "Exists"}, {"key": "old", "operator": "DoesNotExist"}]},
        "dpu,!old",
    ),
    ({}, ""),
]


@pytest.mark.parametrize(("selector", "expected"), SELECTORS, ids=[expected for _, expected in SELECTORS])
def test_nodes_are_listed_with_the_pools_selector(selector, expected):
    assert fleet_dpus.label_selector(selector) == expected
    assert bool(expected) == pool_state.selects_something(selector)


def test_system_cas_are_not_loaded_on_aiohttp_import(tmp_path):
    code = f"""
import os
from dpu_operator import cli
cli.main(["status", "--kubeconfig", {str(tmp_path / "none")!r}])
from aiohttp import connector
loaded = connector._SSL_CONTEXT_VERIFIED.cert_store_stats()["x509"]
print(loaded, os.environ["SSL_CERT_FILE"], "SSL_CERT_DIR" in os.environ)
"""
    environment = {name: value for name, value in os.environ.items() if name != "SSL_CERT_DIR"}
    system = tmp_path / "system.pem"
    system.write_text(Authority.make("system").cert)
    environment["SSL_CERT_FILE"] = str(system)
    result = subprocess.run([sys.executable, "-c", code], capture_output=True, text=True, check=True, env=environment)
    assert result.stdout.split() == ["0", str(system), "False"]


@pytest.mark.parametrize("output", ["text", "wide", "json", "yaml"])
async def test_dpu_message_cannot_inject_terminal_controls(clusters, capsys, output):
    report = {"dpu.openshift.io/agent-state": "Degraded", "dpu.openshift.io/agent-message": "x\x1b[2J\u202e\nFAKE"}
    clusters.edit(Ref(NODE, None, "tenant-1-dpu-0"), lambda node: node["metadata"]["annotations"].update(report))
    code, out, err = await run_status(capsys, output=output)
    assert code == 3
    assert "FAKE" in out or output == "text"
    assert all(line.isprintable() and not line.startswith("FAKE") for line in (out + err).split("\n"))
