"""The agent's report on a real API server, using a kubelet certificate with Node authorizer and NodeRestriction."""

import asyncio
import contextlib
import copy
import dataclasses
import datetime as dt
import functools
import itertools

import pytest

from dpu_agent.report import kubelet
from dpu_agent.report.node_patch import NodePatcher, PatchError
from dpu_agent.report.node_reporter import NodeReporter, WriteIntervals
from dpu_shared import __version__, node_report
from dpu_shared.host_config import HostConfig
from dpu_shared.node_report import NodeReport, State
from tools.lab.cluster import audit
from tools.lab.cluster.kubeconfig import Access
from tools.lab.kubelet import KubeletFiles
from tools.lab.lab import DPUS
from tools.programs import waiting

NODE = "dpu-1"
NEW = "dpu-new"
"""A Node that exists only while its test runs."""
USER = f"system:node:{NODE}"
READY = NodeReport(
    State.READY, "All is as configured.", "c0ffee", "boot-now", version="0.1.0", host_pf_macs=("aa:bb:cc:dd:ee:ff",)
)
OURS = frozenset(READY.to_annotations())
QUICK = WriteIntervals(heartbeat=3600, spacing=0.1, first_delay=0.05, longest_delay=0.5, local_delay=0.1)
until = functools.partial(waiting.until, every=0.05)  # most probes are API requests


@pytest.fixture(autouse=True)
def clean_nodes(running_lab):
    """Remove the agent's annotations from all Nodes after each test."""
    yield
    admin = running_lab.infra.admin
    for node in DPUS:
        admin.patch("v1/Node", node, {"metadata": {"annotations": dict.fromkeys(OURS)}})
    admin.delete("v1/Node", NEW)


@pytest.fixture
def infra(lab):
    return lab.infra


@pytest.fixture
def files(infra, tmp_path):
    """The kubelet files of dpu-1, pointing at the lab's proxy."""
    made = KubeletFiles(tmp_path / "host")
    made.join(infra.node_access(NODE).at(infra.url))
    return made


@contextlib.asynccontextmanager
async def running(files, pacing=QUICK, timeout=60.0):
    reporter = NodeReporter(files.root, pacing=pacing, timeout=timeout)
    task = asyncio.create_task(reporter.run())
    try:
        yield reporter
    finally:
        task.cancel()
        await asyncio.wait([task])


def notes(infra, node=NODE):
    return infra.admin.get("v1/Node", node)["metadata"].get("annotations") or {}


def state(infra, node=NODE):
    return notes(infra, node).get(node_report.STATE, "")


def send(files, report=READY, *, node=None):
    credentials = kubelet.read(files.root)
    NodePatcher(timeout=10).send(
        dataclasses.replace(credentials, node=node or credentials.node), report.to_annotations()
    )


def without_ours(node):
    """Return a Node without our annotations, heartbeat times, or the fields that every write changes."""
    rest = copy.deepcopy(node)
    for key in ("resourceVersion", "managedFields"):
        del rest["metadata"][key]
    for key in OURS:
        rest["metadata"]["annotations"].pop(key, None)
    for condition in rest["status"]["conditions"]:
        del condition["lastHeartbeatTime"]
    return rest


def test_report_changes_only_own_annotations(infra, files):
    before = infra.admin.get("v1/Node", NODE)
    send(files)
    after = infra.admin.get("v1/Node", NODE)
    assert without_ours(after) == without_ours(before)
    assert {key: after["metadata"]["annotations"][key] for key in OURS} == READY.to_annotations()
    (entry,) = [each for each in after["metadata"]["managedFields"] if each["manager"] == "dpu-agent"]
    assert entry["operation"] == "Update"
    assert "subresource" not in entry
    owned = entry["fieldsV1"]["f:metadata"]["f:annotations"]
    assert {key.removeprefix("f:") for key in owned} - {"."} == OURS
    assert entry["fieldsV1"].keys() == {"f:metadata"}
    assert entry["fieldsV1"]["f:metadata"].keys() == {"f:annotations"}


def test_annotating_another_node_is_forbidden(infra, files):
    before = infra.admin.get("v1/Node", "dpu-2")["metadata"]["annotations"]
    with pytest.raises(PatchError) as caught:
        send(files, node="dpu-2")
    assert "The API server forbids the agent to annotate the Node dpu-2 (HTTP 403: " in caught.value.message
    assert 'node "dpu-1"' in caught.value.message
    assert "Node authorizer" in caught.value.hint
    assert infra.admin.get("v1/Node", "dpu-2")["metadata"]["annotations"] == before


def test_non_node_identity_is_forbidden(infra, files):
    """The identity comes from the certificate, whatever the kubeconfig claims."""
    pair = infra.authority.client(USER)  # a node's user name, but without the nodes group
    files.join(Access(infra.direct_url, infra.trust(), pair))
    with pytest.raises(PatchError, match=r"forbids the agent to annotate the Node dpu-1 \(HTTP 403: "):
        send(files)
    assert state(infra) == ""


async def test_report_waits_for_node_to_be_created(infra, files):
    files.join(infra.node_access(NEW))
    node = {"apiVersion": "v1", "kind": "Node", "metadata": {"name": NEW}}
    async with running(files, dataclasses.replace(QUICK, heartbeat=0.5)) as reporter:
        reporter.submit(READY)
        await until(lambda: reporter.status.failures > 1, "a refusal")
        assert f"The API server has no Node {NEW} (HTTP 404: " in reporter.status.error
        assert "restart the kubelet" in reporter.status.error
        infra.admin.create(node)
        await until(lambda: state(infra, NEW) == "Ready", "the report")
        infra.admin.delete("v1/Node", NEW)
        await until(lambda: reporter.status.failures, "a refusal")
        infra.admin.create(node)
        await until(lambda: state(infra, NEW) == "Ready", "the report")


def short_lived(infra, seconds):
    return infra.authority.client(USER, ("system:nodes",), dt.timedelta(seconds=seconds))


async def test_renewed_certificate_replaces_expired_one(infra, files):
    files.renew(short_lived(infra, 3))
    async with running(files, dataclasses.replace(QUICK, heartbeat=0.2)) as reporter:
        reporter.submit(READY)
        await until(lambda: state(infra) == "Ready", "the report")
        await until(lambda: reporter.status.failures > 1, "the end of the certificate")
        assert "does not accept the kubelet's credential (HTTP 401: Unauthorized)" in reporter.status.error
        assert "oc get csr" in reporter.status.error
        reporter.submit(dataclasses.replace(READY, state=State.DEGRADED))
        files.renew(infra.authority.node(NODE))
        await until(lambda: state(infra) == "Degraded", "the report with the renewed certificate")
        await until(lambda: reporter.status.error == "", "the status to be well")


def patches(infra, since):
    """Return the requests of the kubelet's user, which only the agent uses in this lab."""
    return audit.requests(infra.audit_log, user=USER, since=since)


async def test_heartbeat_is_a_single_patch(infra, files):
    heartbeat = 0.5
    began = audit.now()
    async with running(files, dataclasses.replace(QUICK, heartbeat=heartbeat)) as reporter:
        reporter.submit(READY)
        for _ in range(60):
            await asyncio.sleep(0.05)
            reporter.submit(READY)  # as the daemon does after every observation
    took = (audit.now() - began).total_seconds()
    found = patches(infra, began)
    assert {(each.verb, each.resource, each.name, each.subresource) for each in found} == {("patch", "nodes", NODE, "")}
    assert {each.code for each in found[:-1]} == {200}  # stopping the reporter may cancel the last one
    assert all(each.uri == f"/api/v1/nodes/{NODE}?fieldManager=dpu-agent" for each in found)
    assert {each.agent for each in found} == {f"dpu-agent/{__version__}"}
    assert 2 <= len(found) <= took / heartbeat + 1
    # Allow some slack: the interval starts at a response, and the audit log records arrival times.
    assert min((after.at - before.at).total_seconds() for before, after in itertools.pairwise(found)) > heartbeat * 0.9


async def test_only_latest_report_is_sent_after_outage(infra, files):
    async with running(files) as reporter:
        reporter.submit(READY)
        await until(lambda: state(infra) == "Ready", "the report")
        began = audit.now()
        infra.network().set("cut")
        for index in range(20):
            reporter.submit(dataclasses.replace(READY, state=State.PROGRESSING, message=str(index)))
            await asyncio.sleep(0.1)
        await until(lambda: reporter.status.failures > 2, "some attempts")
        assert "cannot be used: " in reporter.status.error
        assert patches(infra, began) == []
        infra.network().set("pass")
        await until(lambda: state(infra) == "Progressing", "the report")
        await asyncio.sleep(1)
        assert notes(infra)[node_report.MESSAGE] == "19"
        assert [each.code for each in patches(infra, began)] == [200]
        assert reporter.status.failures == 0


async def test_reporter_survives_api_server_restart(infra, files):
    files.join(infra.node_access(NODE))
    async with running(files, dataclasses.replace(QUICK, heartbeat=0.2)) as reporter:
        reporter.submit(READY)
        await until(lambda: state(infra) == "Ready", "the report")
        await asyncio.to_thread(infra.restart_api)
        reporter.submit(dataclasses.replace(READY, state=State.BLOCKED))
        await until(lambda: state(infra) == "Blocked", "the report")
        await until(lambda: reporter.status.error == "", "the status to be well")


async def test_reporter_times_out_on_frozen_api_server(infra, files):
    async with running(files, timeout=5.0) as reporter:
        infra.network().set("freeze")
        reporter.submit(READY)
        await until(lambda: reporter.status.failures, "the write to be given up")
        assert "did not respond in time" in reporter.status.error
        infra.network().set("pass")
        await until(lambda: state(infra) == "Ready", "the report")


async def test_report_from_previous_boot_is_replaced(infra, files):
    send(files, dataclasses.replace(READY, boot_id="boot-before"))
    left = node_report.parse(notes(infra))
    assert left is not None
    assert left.state is State.READY
    assert not node_report.believed(left, config_hash="c0ffee", boot_id="boot-now")
    began = dt.datetime.now(dt.UTC).replace(microsecond=0)
    async with running(files) as reporter:
        reporter.submit(NodeReport(State.PROGRESSING, boot_id="boot-now"))
        await until(lambda: state(infra) == "Progressing", "the first report")
    found = notes(infra)
    assert {key: found[key] for key in OURS - {node_report.TIME, node_report.BOOT_TIME}} == {
        node_report.STATE: "Progressing",
        node_report.MESSAGE: "",
        node_report.CONFIG_HASH: "",
        node_report.BOOT_ID: "boot-now",
        node_report.VERSION: "",
        node_report.WARNING: "",
        node_report.CARD: "",
        node_report.UNDERLAY: "",
        node_report.HOST_PF_MACS: "",
        node_report.UPLINK_PORT: "",
        node_report.UPLINK_MTU: "",
        node_report.BRIDGE_MTU: "",
        node_report.TENANT_API: "",
        node_report.CLOCK_OFFSET: "",
        node_report.WAITS_FOR: "",
        node_report.SERVES: "",
        node_report.CUTS_HOST_OFF: "",
    }
    at = dt.datetime.fromisoformat(found[node_report.TIME])
    assert began <= at <= dt.datetime.now(dt.UTC)


@dataclasses.dataclass
class Agent:
    """The reporting part of the agent on one DPU."""

    reporter: NodeReporter
    report: NodeReport

    def publish(self, **changes):
        self.report = dataclasses.replace(self.report, **changes)
        self.reporter.submit(self.report)


async def test_hosts_configured_follows_agent_reports(stage, tmp_path):
    infra = stage.lab.infra
    config_hash = HostConfig.from_spec(stage.resource()["spec"]["hostConfig"]).config_hash()
    boots = {node: infra.admin.get("v1/Node", node)["status"]["nodeInfo"]["bootID"] for node in DPUS}

    def boot(node, name):
        infra.admin.patch("v1/Node", node, {"status": {"nodeInfo": {"bootID": name}}}, subresource="status")

    async with contextlib.AsyncExitStack() as stack:
        agents = {}
        for node in DPUS:
            files = KubeletFiles(tmp_path / node)
            files.join(infra.node_access(node))
            reporter = await stack.enter_async_context(running(files))
            agents[node] = Agent(reporter, dataclasses.replace(READY, config_hash=config_hash, boot_id=boots[node]))
            agents[node].publish()
        found = await asyncio.to_thread(stage.wait_condition, "HostsConfigured", "True")
        assert "All 3 DPUs report that they are configured." in found["message"]
        stack.callback(boot, NODE, boots[NODE])
        boot(NODE, "boot-after")
        found = await asyncio.to_thread(stage.wait_condition, "HostsConfigured", "False", reason="StaleReport")
        assert f"{NODE}: its agent's report is about another configuration or boot" in found["message"]
        agents[NODE].publish(boot_id="boot-after", state=State.PROGRESSING, message="The eswitch is being set.")
        found = await asyncio.to_thread(stage.wait_condition, "HostsConfigured", "False", reason="Progressing")
        assert f"{NODE}: The eswitch is being set." in found["message"]
        agents[NODE].publish(state=State.READY)
        await asyncio.to_thread(stage.wait_condition, "HostsConfigured", "True")
