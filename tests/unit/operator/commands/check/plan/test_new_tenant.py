"""`dpu-operator check -f` before the tenant has been added."""

import pytest
import yaml

from dpu_operator.kube.client import ApiError
from dpu_operator.model.kinds import NAMESPACE, NODE, SECRET, SRIOV_CONFIG
from dpu_operator.model.objects import TENANT_NODE_ANNOTATION, Ref
from tests.unit.operator.checklist import checklist
from tests.unit.operator.cli_runner import run
from tests.unit.operator.operator_stage import kubeconfig


@pytest.fixture
def added(monkeypatch, capsys, tmp_path):
    return checklist(monkeypatch, capsys, tmp_path)


@pytest.fixture
def new(added):
    for ref in [ref for ref in added.infra.objects if ref.kind in (SECRET, NAMESPACE)]:
        added.infra.remove(ref)
    config = yaml.safe_load(added.file.read_text())
    config["spec"]["hosts"] = {"names": ["dpu-host-0"]}
    added.file.write_text(yaml.safe_dump(config))
    return added


@pytest.fixture
def admin(tmp_path):
    (tmp_path / "admin").write_text(kubeconfig())
    return f"--tenant-kubeconfig={tmp_path / 'admin'}"


def states(lines, *names):
    return {lines[name]["state"] for name in names}


def test_administrators_kubeconfig_checks_a_new_tenant(new, admin):
    _, lines = new.check(admin)
    assert states(lines, "namespace", "kubeconfig", "release", "hosts", "hand-over", "features") == {"ok"}
    assert (new.infra.writes, new.tenant.writes) == ([], [])


def test_without_it_the_remedies_name_add_tenant(new):
    code, lines = new.check()
    assert (code, states(lines, "namespace", "kubeconfig"), states(lines, "release")) == (3, {"missing"}, {"unknown"})
    assert "dpu-operator add-tenant" in lines["namespace"]["message"]
    assert "add --tenant-kubeconfig" in lines["kubeconfig"]["message"]


def test_stored_kubeconfig_is_preferred(added, admin):
    assert added.check(admin) == added.check()


@pytest.mark.parametrize(("host", "state"), [("later", "unknown"), ("not a name", "missing"), (None, "missing")])
def test_only_a_host_that_may_still_join_is_no_failure(new, admin, host, state):
    new.infra.patch_now(Ref(NODE, None, "dpu-1"), {"metadata": {"annotations": {TENANT_NODE_ANNOTATION: host}}})
    line = new.check(admin)[1]["hosts"]
    assert (line["state"], "has no node later" in line["message"]) == (state, host == "later")


def test_missing_sriov_operator_is_reported(new, admin):
    new.tenant.refuse = lambda _, ref: ApiError(404, "NotFound", "") if ref.kind == SRIOV_CONFIG else None
    code, lines = new.check(admin)
    assert (code, lines["hand-over"]["state"]) == (3, "missing")
    assert "Install the SR-IOV Network Operator" in lines["hand-over"]["message"]


@pytest.mark.parametrize(
    "arguments", [("-f", "x", "--tenant-kubeconfig=-"), ("--tenant-kubeconfig=x", "--tenant-context=x")], ids=str
)
def test_option_that_would_be_ignored_is_rejected(capsys, arguments):
    assert run(capsys, "check", *arguments)[0] == 2


def test_variable_names_the_administrators_kubeconfig_only_with_a_file(new, admin, monkeypatch, capsys):
    monkeypatch.setenv("DPU_TENANT_KUBECONFIG", admin.partition("=")[2])
    assert new.check()[1]["release"]["state"] == "ok"
    assert run(capsys, "check")[0] == 2
