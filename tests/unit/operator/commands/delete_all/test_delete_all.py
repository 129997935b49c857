"""Tests for `dpu-operator delete-all` with a slow simulated operator. `tests/install` uses the real one."""

import datetime as dt
import io

import pytest

from dpu_operator.commands.delete_all import delete_all
from dpu_operator.kube.errors import ApiError, Unreachable
from dpu_operator.kube.leader import PLACE
from dpu_operator.model.kinds import LEASE, OVN_KUBE_CONFIG
from dpu_operator.model.objects import Ref
from dpu_operator.plan.conditions.removing import LEFT_ON_DPUS
from tests.unit.operator.api_server import ApiServer
from tests.unit.operator.cli_runner import is_error_with_hint, run
from tests.unit.operator.example_world import example_config
from tests.unit.operator.hostile_kubeconfigs import MARK, good, written

Capture = pytest.CaptureFixture[str]
DELETED = "2026-01-01T00:00:00Z"
OURS = "helm/dpu-network-operator"
SERVER = f"api.{MARK}.example:6443"


def in_space(space):
    config = example_config()
    config["metadata"] |= {"namespace": space, "uid": f"uid-{space}"}
    return config


class Infra(ApiServer):
    """A deletion only marks a resource. Later polls first show what the operator waits for, then the removal."""

    def __init__(self, _=None):
        super().__init__([in_space("tenant-1"), in_space("tenant-2")])
        self.reads = 0
        self.read_gate = self.operate

    async def operate(self, read_ref):
        if read_ref == PLACE:
            return
        self.reads += 1
        for ref, config in list(self.objects.items()):
            if "deletionTimestamp" not in config["metadata"]:
                continue
            if self.reads >= 4:
                self.remove(ref)
            else:
                waits = {"type": "MachineConfigApplied", "reason": "Removing", "message": "Waiting for dpu-0."}
                self.put({**config, "status": {"conditions": [waits]}})

    def delete_now(self, ref, *, uid=None):
        assert uid == self.objects[ref]["metadata"]["uid"]
        self.patch_now(ref, {"metadata": {"deletionTimestamp": DELETED}})


@pytest.fixture
def infra(monkeypatch, tmp_path):
    server = Infra()
    monkeypatch.setattr(delete_all, "PAUSE", 0.0)
    monkeypatch.setattr(delete_all, "Cluster", lambda _access: server)
    (tmp_path / "infra.kubeconfig").write_text(written(good()), encoding="utf-8")
    monkeypatch.setenv("KUBECONFIG", str(tmp_path / "infra.kubeconfig"))
    return server


DELETION_PLAN = (
    f"In the infra cluster {SERVER} this deletes tenant-1/cluster and tenant-2/cluster. Each of their DPUs reboots.\n"
    f"{LEFT_ON_DPUS}\n"
)


def test_deletes_each_once_and_reports_each_wait_once(capsys, infra):
    infra.put(held(f"{OURS}-5d8-x2x/1"))
    code, out, err = run(capsys, "delete-all")
    assert (code, err) == (0, "")
    assert infra.written() == [f"delete {Ref(OVN_KUBE_CONFIG, space, 'cluster')}" for space in ("tenant-1", "tenant-2")]
    assert out.removeprefix(DELETION_PLAN).splitlines() == [
        "tenant-1/cluster: Waiting for the operator to remove the objects that it created.",
        "tenant-2/cluster: Waiting for the operator to remove the objects that it created.",
        "tenant-1/cluster: Waiting for dpu-0.",
        "tenant-2/cluster: Waiting for dpu-0.",
        "There is no OVNKubeConfig left.",
    ]


def test_missing_operator_is_reported(capsys, infra):
    assert "tenant-1/cluster: No operator is running to clean up" in run(capsys, "delete-all")[1]


@pytest.mark.parametrize(
    ("typed", "arguments", "deleted"),
    [("yes\n", [], 2), ("no\n", [], 0), ("", [], 0), ("", ["--yes"], 2)],
)
def test_prompts_for_confirmation_on_a_terminal(  # noqa: PLR0917 - three are fixtures
    capsys, infra, monkeypatch, typed, arguments, deleted
):
    terminal = io.StringIO(typed)
    monkeypatch.setattr(terminal, "isatty", lambda: True)
    monkeypatch.setattr("sys.stdin", terminal)
    code, out, _ = run(capsys, "delete-all", *arguments)
    assert out.startswith(DELETION_PLAN)
    assert (code, len(infra.written())) == (0 if deleted else 1, deleted)


@pytest.mark.parametrize("operator", ["", " ", "dpu-network-operator", "/name", "space/", "a/b/c"])
def test_invalid_operator_name_deletes_nothing(capsys, infra, operator):
    code, out, err = run(capsys, "delete-all", "--operator", operator)
    assert (code, out, infra.written()) == (2, "", [])
    assert "use NAMESPACE/NAME" in err


def held(holder):
    now = dt.datetime.now(dt.UTC).isoformat()
    meta = {"name": PLACE.name, "namespace": PLACE.namespace}
    spec = {"holderIdentity": holder, "renewTime": now}
    return {"apiVersion": LEASE.api_version, "kind": LEASE.kind, "metadata": meta, "spec": spec}


@pytest.mark.parametrize(
    "other", ["olm/dpu-network-operator-5d8-x2x", "helm/dpu-network-operator-olm-5d8-x2x", "/laptop"]
)
def test_inactive_installation_deletes_nothing(capsys, infra, other):
    """The active operator may be OLM's, in this or another namespace, or one started from a terminal."""
    infra.put(held(f"{other}/1"))
    code, out, err = run(capsys, "delete-all", "--operator", OURS)
    assert (code, err, infra.written()) == (0, "", [])
    assert out.startswith(f"{DELETION_PLAN}Another operator is running in this cluster: ")
    assert out.endswith(". It serves the tenants, so nothing is deleted.\n")


def test_operator_is_found_without_listing_leases(capsys, infra):
    infra.put(held(f"{OURS}-5d8-x2x/1"))
    infra.refuse = lambda verb, ref: ApiError(403, "Forbidden", "no") if (verb, ref.kind) == ("list", LEASE) else None
    code, out, _ = run(capsys, "delete-all", "--operator", OURS)
    assert (code, "It is not running" in out, len(infra.written())) == (0, False, 2)


def test_nothing_is_deleted_until_the_operator_runs(capsys, infra):
    reads = 0

    async def starts(ref):
        nonlocal reads
        reads += ref == PLACE
        if reads == 3 and ref == PLACE:
            assert infra.written() == []
            infra.put(held(f"{OURS}-5d8-x2x/1"))
        await infra.operate(ref)

    infra.read_gate = starts
    code, out, _ = run(capsys, "delete-all", "--operator", OURS)
    assert code == 0
    assert f"{OURS}: It is not running, so it cannot clean up. Nothing is deleted until it is.\n" in out
    assert out.endswith("There is no OVNKubeConfig left.\n")
    assert len(infra.written()) == 2


def test_cluster_without_the_crd_has_no_resources(capsys, infra):
    infra.refuse = lambda verb, _: ApiError(404, "NotFound", "no such page") if verb == "list" else None
    assert run(capsys, "delete-all") == (0, "There is no OVNKubeConfig left.\n", "")


def test_concurrent_deletion_is_not_an_error(capsys, infra):
    errors = [ApiError(404, "NotFound", "gone"), ApiError(409, "Conflict", "another one")]
    infra.refuse = lambda verb, _: errors.pop() if verb == "delete" and errors else None
    assert run(capsys, "delete-all")[0] == 0


@pytest.mark.parametrize("failure", [ApiError(403, "Forbidden", "no"), Unreachable("no response")])
def test_api_failure_exits_1_with_a_hint(capsys, infra, failure):
    infra.refuse = lambda verb, _: failure if verb == "delete" else None
    code, _, err = run(capsys, "delete-all")
    assert code == 1
    assert is_error_with_hint(err)


def set_hosts(infra, summary, protection):
    change = {"spec": {"deletionProtection": protection}, "status": {"dependentHosts": {"summary": summary}}}
    infra.patch_now(Ref(OVN_KUBE_CONFIG, "tenant-2", "cluster"), change)


def test_warns_about_served_hosts(capsys, infra):
    set_hosts(infra, "dpu-host-0", None)
    code, _, err = run(capsys, "delete-all")
    assert code == 0
    assert "Deleting tenant-2/cluster takes the pod network from dpu-host-0." in err


def test_one_protected_resource_keeps_all(capsys, infra):
    set_hosts(infra, "dpu-host-0", "Enabled")
    code, _, err = run(capsys, "delete-all", "--yes")
    assert (code, infra.written()) == (3, [])
    assert "tenant-2/cluster is protected from deletion" in err


def test_protected_resource_without_hosts_is_deleted(capsys, infra):
    set_hosts(infra, "", "Enabled")
    code, _, err = run(capsys, "delete-all")
    assert (code, err) == (0, "")


def test_protection_does_not_hold_another_installation(capsys, infra):
    set_hosts(infra, "dpu-host-0", "Enabled")
    infra.put(held("olm/dpu-network-operator-5d8-x2x/1"))
    assert run(capsys, "delete-all", "--operator", OURS)[0] == 0
