"""`dpu-operator status` between simulated clusters: three tenants with three DPUs each."""

import asyncio
import contextlib
import datetime as dt
import json

import pytest

from dpu_operator.commands.status import explain, fleet_reader, names, status
from dpu_operator.commands.status.options import StatusOptions
from dpu_operator.kube.errors import ApiError
from dpu_operator.model.clusters import TenantKey
from dpu_operator.model.health import Subject
from dpu_operator.model.kinds import (
    CONFIG_MAP,
    DAEMON_SET,
    LEASE,
    MACHINE_CONFIG_POOL,
    NODE,
    OVN_KUBE_CONFIG,
    POD,
    SECRET,
)
from dpu_operator.model.objects import Ref
from dpu_operator.plan.nodes.host_label import DPU_HOST_LABEL
from dpu_operator.plan.pods.symptoms import DPU_HOST_ADDR
from dpu_shared import node_report
from dpu_shared.errors import UserError
from tests.unit.operator.api_server import ApiServer
from tests.unit.operator.commands.status.status_rig import (
    SPACES,
    Clusters,
    patch_host,
    run_status,
)
from tests.unit.operator.example_world import TENANT_NAMESPACE
from tests.unit.operator.operator_stage import TIMEOUT, tenant_objects
from tests.unit.operator.plan.partial.fleet_events import merged
from tools.lab.cluster import mco_rules
from tools.programs.waiting import until


@pytest.fixture
def clusters(monkeypatch):
    return Clusters(monkeypatch)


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


async def test_tenants_share_one_index_of_nodes(clusters):
    (first, _), (second, _), _ = await fleet_reader.observe(clusters.infra)
    assert first.nodes is second.nodes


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
        "Unknown", "Node dpu-host-1 runs its own ovnkube, but is not Ready."
    )  # fmt: skip


async def test_progress_names_the_tenant_that_is_waited_for(clusters, capsys, monkeypatch):
    shown = []
    monkeypatch.setattr(status.console, "progress", shown.append)
    held = RequestBlocker(clusters.tenant("tenant-2"), NODE)
    command = asyncio.create_task(status._show(StatusOptions()))
    await until(lambda: shown[-1:] == ["Reading tenant-2/cluster …"])
    held.release()
    assert await command == 0
    assert (shown[-1], tenants_in(capsys.readouterr().out)) == ("", list(SPACES))


@pytest.mark.parametrize(
    ("cluster", "kind", "expected"),
    [
        ("infra", MACHINE_CONFIG_POOL, "may not list MachineConfigPools"),
        ("infra", LEASE, "no evidence that an operator renews its Lease"),
        ("infra", CONFIG_MAP, "no evidence that ConfigMap env-overrides"),
        ("infra", DAEMON_SET, "no evidence that the DPU has a ready pod"),
        ("infra", POD, "The pods could not be read"),
        ("infra", SECRET, "may not be read"),
        ("tenant", NODE, "may not list nodes"),
        ("tenant", DAEMON_SET, "the hosts' label, can be read"),
    ],
    ids=lambda value: getattr(value, "plural", None),
)
async def test_unread_part_is_not_healthy(clusters, capsys, cluster, kind, expected):
    server = clusters.infra if cluster == "infra" else clusters.tenant("tenant-2")
    server.refuse = lambda _, ref: ApiError(403, "Forbidden", "it is forbidden") if ref.kind == kind else None
    code, out, _ = await run_status(capsys, output="json")
    assert (code, expected in out) == (3, True)


@pytest.mark.parametrize("may_list", [True, False])
@pytest.mark.parametrize(("age", "word"), [(10, "renewed"), (50, "ended")])
async def test_lease_is_read_in_any_release(clusters, capsys, may_list, age, word):
    renewed = (dt.datetime.now(dt.UTC) - dt.timedelta(seconds=age)).isoformat()
    tenant = clusters.tenant("tenant-1")
    tenant.put({
        "apiVersion": "coordination.k8s.io/v1", "kind": "Lease",
        "metadata": {"name": "ovn-dpu-dpu-host-1", "namespace": TENANT_NAMESPACE},
        "spec": {"renewTime": renewed, "leaseDurationSeconds": 40},
    })  # fmt: skip
    patch_host(clusters, "tenant-1", {"metadata": {"annotations": {DPU_HOST_ADDR: "{}"}}})
    denial = None if may_list else ApiError(403, "Forbidden", "it is forbidden")
    tenant.refuse = lambda verb, ref: denial if (verb, ref.kind) == ("list", LEASE) else None
    _, out, _ = await run_status(capsys)
    assert [line.split()[5] for line in out.splitlines()[1:4]] == ["-", word, "-"]


async def test_names_sort_by_their_numbers(clusters, capsys):
    node = clusters.infra.objects[Ref(NODE, None, "tenant-1-dpu-0")]
    clusters.infra.put(merged(node, {"metadata": {"name": "tenant-1-dpu-10"}}))
    _, out, _ = await run_status(capsys, tenant="tenant-1")
    assert [line.split()[1].rpartition("-")[2] for line in out.splitlines()[1:]] == ["0", "1", "2", "10"]


@pytest.mark.parametrize("kind", [SECRET, NODE], ids=lambda kind: kind.plural)
async def test_infra_failure_midway_is_an_immediate_error(clusters, capsys, kind):
    async def gate(ref):
        if ref.kind == kind:
            raise ApiError(500, "InternalError", "etcd is away")

    clusters.infra.read_gate = gate
    with pytest.raises(UserError, match="etcd is away"):
        await asyncio.wait_for(run_status(capsys), TIMEOUT)


async def test_json_is_one_sorted_document(clusters, capsys):
    assert await status._show(StatusOptions(output="json")) == 0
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


async def test_columns_are_aligned_across_tenants(clusters, capsys):
    _, out, _ = await run_status(capsys)
    places = {line.index("dpu-host-") for line in out.splitlines()[1:]}
    assert places == {out.index("HOST")}


async def test_long_value_widens_its_column(clusters, capsys):
    state = {"dpu.openshift.io/agent-state": "RebootRequired"}
    clusters.edit(Ref(NODE, None, "tenant-2-dpu-1"), lambda node: node["metadata"]["annotations"].update(state))
    code, out, _ = await run_status(capsys)
    assert code == 3
    lines = out.splitlines()[1:]
    places = [line.index("   yes") for line in lines]
    assert len(set(places)) == 1


async def test_tenant_problem_goes_to_standard_error(clusters, capsys):
    def change(config):
        condition = next(each for each in config["status"]["conditions"] if each["type"] == "TenantCredentialsValid")
        condition.update(status="False", reason="Expired", message="The token has expired.")

    clusters.edit(Ref(OVN_KUBE_CONFIG, "tenant-3", "cluster"), change)
    code, _, err = await run_status(capsys)
    assert (code, err) == (3, "tenant-3/cluster: expired. The token has expired.\n")


async def test_watch_prints_only_changed_dpus(clusters, capsys, monkeypatch):
    monkeypatch.setattr(status, "PACE", 0.01)
    watching = asyncio.create_task(status._show(StatusOptions(watch=True)))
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


async def test_forbidden_nodes_are_an_error_with_a_hint(clusters):
    refusal = ApiError(403, "Forbidden", "nodes is forbidden")
    clusters.infra.refuse = lambda _, ref: refusal if ref.kind == NODE else None
    with pytest.raises(UserError, match="rejected the request") as error:
        await status._show(StatusOptions())
    assert "list nodes" in error.value.hint


@pytest.mark.parametrize("output", ["text", "wide", "json", "yaml"])
async def test_dpu_message_cannot_inject_terminal_controls(clusters, capsys, output):
    report = {"dpu.openshift.io/agent-state": "Degraded", "dpu.openshift.io/agent-message": "x\x1b[2J\u202e\nFAKE"}
    clusters.edit(Ref(NODE, None, "tenant-1-dpu-0"), lambda node: node["metadata"]["annotations"].update(report))
    code, out, err = await run_status(capsys, output=output)
    assert code == 3
    assert "FAKE" in out or output == "text"
    assert all(line.isprintable() and not line.startswith("FAKE") for line in (out + err).split("\n"))


@pytest.mark.parametrize(
    ("kind", "expected"),
    [
        ("tenants", sorted(SPACES)),
        ("hosts", ["dpu-host-0", "dpu-host-1", "dpu-host-2"]),
        ("dpus", [f"{space}-dpu-{number}" for space in sorted(SPACES) for number in range(3)]),
    ],
)
def test_names_for_completion_come_from_the_typed_cluster(clusters, monkeypatch, capsys, kind, expected):
    used = []
    monkeypatch.setattr(names, "infra_access", used.append)
    monkeypatch.setattr(names, "Cluster", lambda _: clusters.infra)
    assert names.main(kind, ["dpu-operator", "verify", "--infra-context", "=", "lab", "dpu"]) == 0
    assert (capsys.readouterr().out.split(), used[0].infra_context) == (expected, "lab")
