"""`dpu-operator check -f`: the prerequisites of both clusters."""

import asyncio
import dataclasses

import pytest

from dpu_operator.kube.leader import Process
from dpu_operator.model.kinds import DAEMON_SET, NODE
from dpu_operator.model.objects import TENANT_NODE_ANNOTATION, Ref
from dpu_operator.observe import snapshot
from dpu_operator.plan.nodes.variables import node_env_ref
from dpu_operator.plan.tenant.topology import VERSION_ANNOTATION
from dpu_shared.node_report import HOST_PF_MACS
from tests.unit.operator.api_server import ApiServer
from tests.unit.operator.checklist import checklist
from tests.unit.operator.example_world import NAMESPACE, OPERAND, healthy
from tests.unit.operator.operator_stage import card_report

DPU = Ref(NODE, None, "dpu-1")
MAC = "0c:42:a1:00:00:01"


@pytest.fixture
def checks(monkeypatch, capsys, tmp_path):
    return checklist(monkeypatch, capsys, tmp_path)


def found_by_its_card(node):
    """Remove the DPU's host annotation, and add the host's MAC address as its agent would report it."""
    del node["metadata"]["annotations"][TENANT_NODE_ANNOTATION]
    node["metadata"]["annotations"][HOST_PF_MACS] = MAC


def test_dpu_is_mapped_by_its_card(checks):
    """Like the operator, `check` maps the DPU by the card's MAC address."""
    found_by_its_card(checks.infra.objects[DPU])
    checks.tenant.put(card_report("dpu-host-1", MAC))
    _, lines = checks.check()
    assert lines["hosts"]["state"] == "ok", lines["hosts"]["message"]


def test_mapping_survives_missing_card_reports(checks):
    found_by_its_card(checks.infra.objects[DPU])
    _, lines = checks.check()
    assert lines["hosts"]["state"] == "missing", lines["hosts"]["message"]
    served = healthy()
    served.edit(DPU, found_by_its_card)
    served.tenant = dataclasses.replace(served.tenant, card_macs={"dpu-host-1": frozenset({MAC})})
    served.converge()
    checks.infra.put(served.live(node_env_ref(NAMESPACE)))
    _, lines = checks.check()
    assert lines["hosts"]["state"] == "ok", lines["hosts"]["message"]


def test_infra_may_be_upgraded_before_its_tenant(checks):
    checks.infra.put(healthy().live(OPERAND))
    infras = Ref(DAEMON_SET, "openshift-ovn-kubernetes", "ovnkube-node")
    checks.infra.patch_now(infras, {"metadata": {"annotations": {VERSION_ANNOTATION: "4.21.3"}}})
    _, lines = checks.check()
    assert lines["image"]["state"] == "ok", lines["image"]["message"]
    checks.infra.remove(OPERAND)
    _, lines = checks.check()
    assert lines["image"]["state"] == "unknown", lines["image"]["message"]


def test_operator_images_are_read_from_its_pod():
    variables = [{"name": "RELATED_IMAGE_OVNKUBE", "value": "example.com/ovnkube:v1"}, {"name": "POD_NAME"}]
    pod = {
        "apiVersion": "v1",
        "kind": "Pod",
        "metadata": {"name": "operator-0", "namespace": "operators"},
        "spec": {"containers": [{"name": "operator", "env": variables}]},
    }
    server = ApiServer([pod])
    for name, images in (("operator-0", {"ovnkube": "example.com/ovnkube:v1"}), ("gone", {})):
        assert asyncio.run(snapshot.operator_images(server, Process("operators", name, 1))) == images
