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

from dpu_operator.commands.status import fleet, fleet_dpus, fleet_tenant, status
from dpu_operator.kinds import DAEMON_SET, NODE, OVN_KUBE_CONFIG, POD, SECRET
from dpu_operator.kube.errors import ApiError
from dpu_operator.kube.leader import PLACE
from dpu_operator.model.objects import Ref
from dpu_operator.plan.delivery import pool_state
from dpu_shared.errors import UserError
from tests.unit.operator.server import ApiServer
from tests.unit.operator.stage import PATIENCE, kubeconfig, kubeconfig_secret, tenant_objects
from tests.unit.operator.worlds import healthy
from tools.lab.cluster.pki import Authority
from tools.programs.waiting import until

SPACES = ("tenant-1", "tenant-2", "tenant-3")


class Infra(ApiServer):
    """It prints pods as a kube-apiserver does for `kubectl get -o wide`, and notes which are read in full."""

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
    """One of the DaemonSet's present revision that is well."""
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
    """The same object for another tenant, which has a pool of its own."""
    text = json.dumps(obj).replace("tenant-1", space).replace('"dpu"', f'"{space}"')
    text = re.sub(r"\bdpu-(?=[0-9])", f"{space}-dpu-", text)
    return json.loads(text.replace("node-role.kubernetes.io/dpu", f"node-role.kubernetes.io/{space}"))


class Clusters:
    """Infra and three tenants, with everything well."""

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


async def ask(capsys, **given):
    code = await status._show(arguments(**given))
    said = capsys.readouterr()
    return code, said.out, said.err


def tenants_in(out):
    return list(dict.fromkeys(line.partition("/")[0] for line in out.splitlines() if not line.startswith("TENANT")))


class Held:
    """Requests to one tenant for one kind wait until they are let go."""

    def __init__(self, server, kind):
        self.asked, self._free = asyncio.Event(), asyncio.Event()

        async def gate(ref):
            if ref.kind == kind:
                self.asked.set()
                await self._free.wait()

        server.read_gate = gate

    def let_go(self):
        self._free.set()


async def test_all_dpus_are_shown_by_name_of_their_tenants(clusters, capsys):
    code, out, err = await ask(capsys)
    assert (code, err) == (0, "")
    assert [line.split()[:5] for line in out.splitlines()[1:]] == [
        [f"{space}/cluster", f"{space}-dpu-{number}", f"dpu-host-{number}", "Ready", "Ready"]
        for space in SPACES
        for number in range(3)
    ]


async def test_the_first_tenant_is_shown_while_the_next_one_is_still_being_read(clusters, capsys):
    held = Held(clusters.tenant("tenant-2"), NODE)
    asking = asyncio.create_task(status._show(arguments()))
    await asyncio.wait_for(held.asked.wait(), PATIENCE)
    shown = ""

    def first():
        nonlocal shown
        shown += capsys.readouterr().out
        return tenants_in(shown) == ["tenant-1"]

    await until(first)
    assert not asking.done()
    held.let_go()
    assert await asking == 0
    assert tenants_in(shown + capsys.readouterr().out) == list(SPACES)


async def test_a_silent_tenant_holds_up_no_other_and_comes_last(clusters, capsys, monkeypatch):
    monkeypatch.setattr(fleet, "SILENCE", 0.01)
    held = Held(clusters.tenant("tenant-1"), POD)
    asking = asyncio.create_task(status._show(arguments()))
    shown = ""

    def others():
        nonlocal shown
        shown += capsys.readouterr().out
        return tenants_in(shown) == ["tenant-2", "tenant-3"]

    await until(others)
    held.let_go()
    assert await asking == 0
    assert tenants_in(shown + capsys.readouterr().out) == ["tenant-2", "tenant-3", "tenant-1"]


async def test_more_silent_tenants_than_are_asked_at_once_do_not_wait_for_one_another(clusters, capsys, monkeypatch):
    monkeypatch.setattr(fleet, "SILENCE", 0.01)
    monkeypatch.setattr(fleet, "TENANTS_AT_ONCE", 1)
    monkeypatch.setattr(fleet, "TURN", 0.01)
    all_held = [Held(clusters.tenant(space), POD) for space in SPACES]
    asking = asyncio.create_task(status._show(arguments()))
    for held in all_held:
        await asyncio.wait_for(held.asked.wait(), PATIENCE)
    for held in all_held:
        held.let_go()
    assert await asking == 0
    assert sorted(tenants_in(capsys.readouterr().out)) == list(SPACES)


@pytest.mark.parametrize("kind", [SECRET, NODE], ids=lambda kind: kind.plural)
async def test_an_infra_cluster_that_fails_half_way_is_an_error_and_is_not_waited_for(clusters, capsys, kind):
    async def gate(ref):
        if ref.kind == kind:
            raise ApiError(500, "InternalError", "etcd is away")

    clusters.infra.read_gate = gate
    with pytest.raises(UserError, match="etcd is away"):
        await asyncio.wait_for(ask(capsys), PATIENCE)


async def test_a_program_gets_one_whole_document_in_order_whoever_answers_first(clusters, capsys, monkeypatch):
    monkeypatch.setattr(fleet, "SILENCE", 0.01)
    held = Held(clusters.tenant("tenant-1"), POD)
    asking = asyncio.create_task(status._show(arguments(output="json")))
    await asyncio.wait_for(held.asked.wait(), PATIENCE)
    await asyncio.sleep(0.05)
    held.let_go()
    assert await asking == 0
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
    """Its pod is no longer ready, while all of its containers are said to be."""
    conditions = [{"type": "Ready", "status": "Unknown", "message": "Kubelet stopped posting."}]
    clusters.edit(Ref(NODE, None, "tenant-2-dpu-1"), lambda node: node["status"].update(conditions=conditions))
    clusters.edit(
        Ref(POD, "tenant-2", "ovnkube-node-tenant-2-dpu-1"),
        lambda pod: pod["status"]["conditions"][1].update(status="False"),
    )


def rolled_out(clusters):
    """One pod has the new revision, the others have not."""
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
    "all is well": (lambda _: None, []),
    "one pod is not ready": (not_ready, [("tenant-2", "ovnkube-node-tenant-2-dpu-1")]),
    "one node is not ready": (node_not_ready, [("tenant-2", "ovnkube-node-tenant-2-dpu-1")]),
    "a rollout": (rolled_out, [("tenant-2", "")]),
    "a pod is missing": (missing, [("tenant-2", "")]),
}


@pytest.mark.parametrize("state", STATES)
async def test_what_is_printed_of_the_pods_says_the_same_as_the_pods(clusters, capsys, state):
    change, read = STATES[state]
    change(clusters)
    found = await ask(capsys, output="json")
    assert clusters.infra.read_pods == read, "only what is not well is read in full"
    clusters.infra.prints = False
    assert await ask(capsys, output="json") == found
    assert clusters.infra.read_pods == [*read, *((space, "") for space in SPACES)]


async def test_the_names_of_all_dpus_stand_in_columns_although_the_first_lines_come_before_the_last(clusters, capsys):
    _, out, _ = await ask(capsys)
    places = {line.index("dpu-host-") for line in out.splitlines()[1:]}
    assert places == {out.index("HOST")}


async def test_a_longer_word_widens_its_column_from_there_on(clusters, capsys):
    state = {"dpu.openshift.io/agent-state": "RebootRequired"}
    clusters.edit(Ref(NODE, None, "tenant-2-dpu-1"), lambda node: node["metadata"]["annotations"].update(state))
    code, out, _ = await ask(capsys)
    assert code == 3
    lines = out.splitlines()[1:]
    places = [line.index("   yes") for line in lines]
    assert places == sorted(places)
    assert len(set(places[:3])) == len(set(places[3:])) == 1


async def test_what_keeps_a_whole_tenant_from_working_is_said_before_any_tenant_has_answered(clusters, capsys):
    def change(config):
        said = next(each for each in config["status"]["conditions"] if each["type"] == "TenantCredentialsValid")
        said.update(status="False", reason="Expired", message="The token has expired.")

    clusters.edit(Ref(OVN_KUBE_CONFIG, "tenant-3", "cluster"), change)
    held = Held(clusters.tenant("tenant-1"), NODE)
    asking = asyncio.create_task(status._show(arguments()))
    said = ""

    def told():
        nonlocal said
        both = capsys.readouterr()
        assert both.out == ""
        said += both.err
        return "tenant-3/cluster: expired. The token has expired." in said

    await until(told)
    held.let_go()
    assert await asking == 3


async def test_a_watch_prints_each_dpu_that_has_changed_and_nothing_else(clusters, capsys, monkeypatch):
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


async def test_a_reader_that_has_seen_enough_ends_all_requests_without_a_word(clusters, monkeypatch):
    """`dpu-operator status | head -1`."""
    held = Held(clusters.tenant("tenant-2"), NODE)

    def closed(*_, **__):
        raise BrokenPipeError

    complaints = []
    asyncio.get_running_loop().set_exception_handler(lambda _, context: complaints.append(context))
    monkeypatch.setattr(status.console, "show", closed)
    with pytest.raises(BrokenPipeError):
        await status._show(arguments())
    gc.collect()
    assert held.asked.is_set()
    assert (complaints, asyncio.all_tasks() - {asyncio.current_task()}) == ([], set())


async def test_nodes_that_may_not_be_read_are_an_error_in_two_sentences(clusters):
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


@pytest.mark.parametrize(("selector", "asked"), SELECTORS, ids=[asked for _, asked in SELECTORS])
def test_the_server_is_asked_for_the_nodes_that_the_pool_selects(selector, asked):
    assert fleet_dpus.label_selector(selector) == asked
    assert bool(asked) == pool_state.selects_something(selector)


def test_nobody_waits_for_the_system_authorities_that_aiohttp_reads_and_no_connection_needs(tmp_path):
    code = f"""
import os
from dpu_operator import cli
cli.main(["status", "--kubeconfig", {str(tmp_path / "none")!r}])
from aiohttp import connector
print(connector._SSL_CONTEXT_VERIFIED.cert_store_stats()["x509"], os.environ["SSL_CERT_FILE"], "SSL_CERT_DIR" in os.environ)
"""
    environment = {name: value for name, value in os.environ.items() if name != "SSL_CERT_DIR"}
    system = tmp_path / "system.pem"
    system.write_text(Authority.make("system").cert)
    environment["SSL_CERT_FILE"] = str(system)
    told = subprocess.run([sys.executable, "-c", code], capture_output=True, text=True, check=True, env=environment)
    assert told.stdout.split() == ["0", str(system), "False"]


@pytest.mark.parametrize("output", ["text", "wide", "json", "yaml"])
async def test_a_dpus_message_cannot_repaint_the_terminal_or_add_a_line(clusters, capsys, output):
    report = {"dpu.openshift.io/agent-state": "Degraded", "dpu.openshift.io/agent-message": "x\x1b[2J\u202e\nFAKE"}
    clusters.edit(Ref(NODE, None, "tenant-1-dpu-0"), lambda node: node["metadata"]["annotations"].update(report))
    code, out, err = await ask(capsys, output=output)
    assert code == 3
    assert "FAKE" in out or output == "text"
    assert all(line.isprintable() and not line.startswith("FAKE") for line in (out + err).split("\n"))
