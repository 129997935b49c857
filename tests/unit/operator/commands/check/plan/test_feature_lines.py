"""`dpu-operator check -f` lists the tenant's network features."""

import pytest

from dpu_operator.kube.errors import ApiError, Unreachable
from dpu_operator.model.clusters import UNSEEN_TENANT
from dpu_operator.model.kinds import NAMESPACE, NETWORK_ATTACHMENT
from dpu_operator.observe.networks import MULTICAST_ANNOTATION, with_networks
from tests.unit.operator.checklist import checklist
from tests.unit.operator.operator_stage import network_attachment
from tools.lab.hosts import multus


@pytest.fixture
def checks(monkeypatch, capsys, tmp_path):
    return checklist(monkeypatch, capsys, tmp_path)


def multicast(enabled="true"):
    metadata = {"name": "shop", "annotations": {MULTICAST_ANNOTATION: enabled}}
    return {"apiVersion": "v1", "kind": "Namespace", "metadata": metadata}


def fail_lists(checks, kind, error):
    async def gate(ref):
        if ref.kind == kind:
            raise error

    checks.tenant.read_gate = gate


def test_plain_tenant_has_no_feature_lines(checks):
    checks.tenant.put(multicast("false"))
    code, lines = checks.check()
    assert (code, lines["features"]["state"]) == (0, "ok")
    assert "uses 0 network features" in lines["features"]["message"]


@pytest.mark.parametrize(
    ("role", "name", "state", "code"), [("primary", "primary UDN", "missing", 3), ("secondary", "secondary", "ok", 0)]
)
def test_only_a_feature_that_breaks_hosts_fails(checks, role, name, state, code):
    checks.tenant.put(network_attachment(role=role))
    result, lines = checks.check()
    assert (result, lines[name]["state"]) == (code, state)
    assert "(shop/blue)" in lines[name]["message"]


@pytest.mark.parametrize("error", [ApiError(403, "Forbidden", "no"), ApiError(500, "InternalError", "no")])
@pytest.mark.parametrize(("kind", "feature"), [(NETWORK_ATTACHMENT, "primary UDN"), (NAMESPACE, "multicast")])
def test_unreadable_objects_are_not_a_failure(checks, kind, feature, error):
    fail_lists(checks, kind, error)
    code, lines = checks.check()
    assert (code, lines["features"]["state"], lines["release"]["state"]) == (0, "unknown", "ok")
    assert f"could not be checked: {feature}" in lines["features"]["message"]


async def test_list_that_times_out_leaves_only_its_objects_unknown(checks):
    fail_lists(checks, NETWORK_ATTACHMENT, Unreachable("timeout", sent=True))
    tenant = await with_networks(checks.tenant, UNSEEN_TENANT)
    assert (tenant.networks, tenant.multicast_namespaces) == (None, ())


def test_tenant_without_multus_has_no_networks(checks):
    fail_lists(checks, NETWORK_ATTACHMENT, ApiError(404, "NotFound", "no such resource"))
    assert checks.check()[1]["features"]["state"] == "ok"


@pytest.mark.parametrize(
    ("obj", "release", "state", "expected"),
    [
        (multicast(), "4.21.1", "ok", "Nothing changes with 4.21.1"),
        (multicast(), "4.22.1", "ok", "With 4.22.1: Multicast (shop) works."),
        (network_attachment(), "4.21.1", "missing", "another management function"),
    ],
)
def test_upgrade_shows_what_changes(checks, obj, release, state, expected):
    checks.tenant.put(obj)
    line = checks.check("--upgrade-to", release)[1]["changes"]
    assert line["state"] == state
    assert expected in line["message"]


@pytest.mark.parametrize(
    ("resource", "error"),
    [("", multus.NO_DEVICE), ("openshift.io/podvf", multus.DEVICE_IN_USE), ("openshift.io/netvf", "")],
)
def test_attachment_is_named_if_its_pods_cannot_start(checks, resource, error):
    attachment = network_attachment(role="secondary")
    attachment["metadata"]["annotations"] = {multus.RESOURCE: resource} if resource else {}
    pod = {
        "metadata": {"namespace": "shop", "annotations": {multus.NETWORKS: "blue"}},
        "spec": {"containers": [{"resources": {"requests": {"openshift.io/podvf": "2", "openshift.io/netvf": "1"}}}]},
    }
    assert multus.sandbox_error(pod, lambda *_: attachment) == error

    checks.tenant.put(attachment)
    code, lines = checks.check()
    assert code == 0, "the network may be meant for other workers"
    assert ("attachment" in lines) == bool(error)
    if error:
        assert "(shop/blue) has a limit. Its pods can't start on hosts" in lines["attachment"]["message"]
