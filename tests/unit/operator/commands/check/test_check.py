"""Tests for `dpu-operator check`, which reports what a tenant's kubeconfig may do without showing its content."""

import argparse
import asyncio
import datetime as dt
import io
import json
import socket
import sys
from collections.abc import Callable
from functools import cache

import pytest

from dpu_operator import cli
from dpu_operator.commands.check import check
from dpu_operator.commands.render import folder
from dpu_operator.kube.concurrency import AT_ONCE
from dpu_operator.kube.errors import ApiError, ClusterError, Unreachable
from dpu_operator.model.clusters import TenantKey
from dpu_operator.model.kinds import NODE
from dpu_operator.model.objects import Ref
from dpu_operator.model.permission import WATCH, Need, Permission, every
from dpu_operator.observe.scope import OPTIONAL, REQUIRED
from dpu_shared.errors import UserError
from dpu_shared.kubeconfig import SIZE_LIMIT
from tests.unit.operator.api_server import ApiServer
from tests.unit.operator.cli_runner import is_error_with_hint, run
from tests.unit.operator.example_world import EXAMPLES, TENANT_NAMESPACE
from tests.unit.operator.hostile_kubeconfigs import MARK, good, jwt, with_cluster, written

Capture = pytest.CaptureFixture[str]
TOKEN = f"token-{MARK}"


@cache
def _example_objects():
    return tuple(folder.load(EXAMPLES / "tenant-4.20").values())


class Tenant(ApiServer):
    """A simulated API server with the example tenant's objects."""

    def __init__(self, _):
        super().__init__(_example_objects(), host="api.tenant.example:6443")
        self.refuse = refusals[-1]


Refusal = Callable[[str, Ref], ClusterError | None]
refusals = []


@pytest.fixture(autouse=True)
def _tenant(monkeypatch):
    """By default the example tenant responds and grants every permission except wildcards."""
    refusals[:] = [forbidden(("*", ""))]
    monkeypatch.setattr(check, "Cluster", Tenant)
    yield
    refusals.clear()


@pytest.fixture
def kubeconfig(tmp_path):
    path = tmp_path / "tenant.kubeconfig"
    path.write_text(written(good()), encoding="utf-8")
    return str(path)


def refuse(refusal):
    refusals.append(refusal)


def forbidden(*where):
    every = {*where, ("*", "")}
    return lambda verb, ref: ApiError(403, "Forbidden", "no") if (verb, ref.name) in every else None


def test_sufficient_kubeconfig_exits_0(capsys, kubeconfig):
    code, out, err = run(capsys, "check", "--kubeconfig", kubeconfig)
    assert (code, err) == (0, "")
    assert "responds, v1.33.5" in out
    assert "credential   token, has no known expiry" in out
    for key in REQUIRED:
        assert f"{key.kind.plural} {key.object_name} " in out
    assert "nodes (all)" in out
    assert "secrets ovn-cert" in out


def test_concurrent_requests_are_limited(capsys, kubeconfig, monkeypatch):
    """Otherwise the last connections could time out on a busy machine."""
    pending_reviews = [0]

    class Counting(Tenant):
        async def review_access(self, *arguments, **more):
            pending_reviews.append(pending_reviews[-1] + 1)
            await asyncio.sleep(0)
            allowed = await super().review_access(*arguments, **more)
            pending_reviews.append(pending_reviews[-1] - 1)
            return allowed

    monkeypatch.setattr(check, "Cluster", Counting)
    assert run(capsys, "check", "--kubeconfig", kubeconfig)[0] == 0
    assert 1 < max(pending_reviews) <= AT_ONCE


def test_json_lists_every_object_and_missing_verbs(capsys, kubeconfig):
    code, out, _ = run(capsys, "check", "--kubeconfig", kubeconfig, "-o", "json")
    shown = json.loads(out)
    assert (code, shown["ok"], shown["version"]) == (0, True, "v1.33.5")
    assert shown["credential"] == {"what": "token", "expires": None, "clusterAdministrator": False, "forDpus": False}
    assert {o["resource"] for o in shown["objects"]} >= {"configmaps", "daemonsets", "networks", "nodes", "secrets"}
    nodes = next(o for o in shown["objects"] if o["resource"] == "nodes")
    assert nodes == {
        "group": "", "resource": "nodes", "namespace": None, "name": None, "needed": "always", "there": True,
        "missing": [],
    }  # fmt: skip
    assert len(shown["objects"]) == len(REQUIRED) + 1 + 4 + len(OPTIONAL) + 5
    leases = next(o for o in shown["objects"] if o["resource"] == "leases")
    assert (leases["needed"], leases["there"]) == ("good to know", False)


@pytest.mark.parametrize("verb", WATCH)
def test_missing_verb_on_a_required_object_is_named(capsys, kubeconfig, verb):
    refuse(forbidden((verb, "ovnkube-config")))
    code, out, err = run(capsys, "check", "--kubeconfig", kubeconfig)
    assert code == 3
    (line,) = [line for line in out.splitlines() if line.startswith("configmaps ovnkube-config ")]
    assert f"missing {verb} " in line
    assert "`dpu-operator tenant-rbac`" in err
    code, out, _ = run(capsys, "check", "--kubeconfig", kubeconfig, "-o", "json")
    assert (code, json.loads(out)["ok"]) == (3, False)


def test_existence_is_unknown_if_list_is_forbidden(capsys, kubeconfig):
    refuse(forbidden(("list", "ovnkube-config")))
    _, out, _ = run(capsys, "check", "--kubeconfig", kubeconfig, "-o", "json")
    assert [o["there"] for o in json.loads(out)["objects"] if o["name"] == "ovnkube-config"] == [None]


@pytest.mark.parametrize("output", ["text", "json"])
def test_admin_kubeconfig_passes_with_a_warning(capsys, kubeconfig, output):
    refuse(lambda _verb, _ref: None)
    code, out, err = run(capsys, "check", "--kubeconfig", kubeconfig, "-o", output)
    assert code == 0
    if output == "json":
        assert json.loads(out)["credential"]["clusterAdministrator"] is True
    else:
        assert "cluster administrator's credential" in err
        assert "`dpu-operator tenant-rbac`" in err


def test_a_kubeconfig_for_the_dpus_lacks_nothing(capsys, kubeconfig):
    refuse(lambda verb, _: ApiError(403, "Forbidden", "no") if verb in ("*", "list", "watch") else None)
    code, out, err = run(capsys, "check", "--kubeconfig", kubeconfig)
    assert (code, err) == (0, "")
    assert "This is a kubeconfig for the DPUs, for spec.nodeKubeConfigFile" in out
    assert "OBJECT" not in out


def test_optional_permissions_may_be_missing(capsys, kubeconfig):
    names = [key.object_name for key in OPTIONAL]
    by_name = forbidden(*((verb, name) for verb in WATCH for name in names))
    # Two objects have the name `cluster`.
    refuse(lambda verb, ref: None if ref == TenantKey.OPERATOR_NETWORK.ref("") else by_name(verb, ref))
    code, out, err = run(capsys, "check", "--kubeconfig", kubeconfig)
    assert (code, err) == (0, "")
    assert out.count("missing list,watch") == len(names)


def test_central_ovn_permissions_may_be_missing(capsys, kubeconfig):
    refuse(forbidden(*((verb, "ovn-cert") for verb in WATCH)))
    code, out, err = run(capsys, "check", "--kubeconfig", kubeconfig)
    assert (code, err) == (0, "")
    assert "missing list,watch" in out


def test_missing_required_object_exits_3(capsys, kubeconfig):
    code, out, err = run(capsys, "check", "--kubeconfig", kubeconfig, "--tenant-namespace", "elsewhere")
    assert code == 3
    assert "no     ok" in out
    assert err


def test_unserved_resource_type_counts_as_absent(capsys, kubeconfig):
    refuse(lambda verb, ref: ApiError(404, "NotFound", "no") if ref.kind.plural == "clusterversions" else None)

    async def allowed(*_, **__):
        return True

    original = Tenant.review_access
    Tenant.review_access = allowed
    try:
        _, out, _ = run(capsys, "check", "--kubeconfig", kubeconfig, "-o", "json")
    finally:
        Tenant.review_access = original
    assert [o["there"] for o in json.loads(out)["objects"] if o["resource"] == "clusterversions"] == [False]


@pytest.mark.parametrize(
    ("error", "expected"),
    [
        (ApiError(401, "Unauthorized", "Unauthorized"), "rejects this credential (HTTP 401)"),
        (ApiError(503, "ServiceUnavailable", "no"), "returned HTTP 503"),
        (Unreachable("certificate verify failed: unable to get local issuer certificate"), "certificate verify failed"),
    ],
)
def test_server_failure_is_an_error_with_a_hint(capsys, kubeconfig, error, expected):
    refuse(lambda _verb, _ref: error)
    code, out, err = run(capsys, "check", "--kubeconfig", kubeconfig)
    assert (code, out) == (1, "")
    assert is_error_with_hint(err), err
    assert expected in err


def test_dead_server_error_omits_the_token(capsys, tmp_path, monkeypatch):
    from dpu_operator.kube.client import Cluster

    monkeypatch.setattr(check, "Cluster", Cluster)
    with socket.socket() as closed:
        closed.bind(("127.0.0.1", 0))
        path = tmp_path / "k"
        path.write_text(with_cluster(server=f"https://127.0.0.1:{closed.getsockname()[1]}"), encoding="utf-8")
        code, out, err = run(capsys, "--debug", "check", "--kubeconfig", str(path))
    assert (code, out) == (1, "")
    assert is_error_with_hint(err.split("Traceback")[0]), err
    assert "does not respond: connection refused" in err
    assert TOKEN not in err


@pytest.mark.parametrize("output", ["text", "json"])
def test_the_token_is_never_printed(capsys, kubeconfig, output):
    for refusal in (forbidden(), forbidden(("list", "ovn-cert"))):
        refuse(refusal)
        _, out, err = run(capsys, "--debug", "check", "--kubeconfig", kubeconfig, "-o", output)
        assert TOKEN not in out + err


@pytest.mark.parametrize(
    "text", ["", f"{MARK}: [", written(good() | {"users": []}), with_cluster(insecure_skip_tls_verify=True)]
)
def test_rejected_kubeconfig_error_omits_its_content(capsys, tmp_path, text):
    path = tmp_path / "k"
    path.write_text(text, encoding="utf-8")
    code, out, err = run(capsys, "--debug", "check", "--kubeconfig", str(path))
    assert (code, out) == (1, "")
    assert is_error_with_hint(err.split("Traceback")[0]), err
    assert MARK not in err


def test_missing_kubeconfig_is_named(capsys, tmp_path):
    code, _, err = run(capsys, "check", "--kubeconfig", str(tmp_path / "nowhere"))
    assert code == 1
    assert is_error_with_hint(err)
    assert "nowhere cannot be read (No such file or directory)" in err


def test_kubeconfig_is_read_from_standard_input(capsys, monkeypatch):
    monkeypatch.setattr(sys, "stdin", io.TextIOWrapper(io.BytesIO(written(good()).encode())))
    assert run(capsys, "check", "--kubeconfig", "-")[0] == 0


def with_end(tmp_path, end):
    config = good()
    at = int((dt.datetime.now(dt.UTC) + end).timestamp())
    config["users"][0]["user"]["token"] = jwt({"exp": at, "iat": at - 10**7})
    path = tmp_path / "k"
    path.write_text(written(config), encoding="utf-8")
    return str(path)


def test_expiry_is_shown_with_the_days_left(capsys, tmp_path):
    path = with_end(tmp_path, dt.timedelta(days=10, minutes=5))
    code, out, _ = run(capsys, "check", "--kubeconfig", path)
    assert code == 0
    assert "(in 10.0 days)" in out
    _, out, _ = run(capsys, "check", "--kubeconfig", path, "-o", "json")
    assert dt.datetime.fromisoformat(json.loads(out)["credential"]["expires"]).tzinfo is not None


def test_expired_credential_exits_3_even_if_accepted(capsys, tmp_path):
    code, out, _ = run(capsys, "check", "--kubeconfig", with_end(tmp_path, dt.timedelta(days=-1)))
    assert code == 3
    assert "expired on" in out


def test_every_watched_object_is_checked():
    """The output covers every tenant object that any plan may request."""
    checked = {*REQUIRED, *check._CENTRAL, *OPTIONAL}
    assert checked == set(TenantKey)


def test_every_granted_permission_is_checked(capsys, tmp_path):
    """Uses the `tenant-rbac` roles for the oldest tenants, which need the most permissions."""
    config = good()
    account = {"sub": "system:serviceaccount:dpu-network-operator:dpu-operator", "kubernetes.io": {}}
    config["users"][0]["user"]["token"] = jwt(account)
    path = tmp_path / "k"
    path.write_text(written(config), encoding="utf-8")
    _, out, _ = run(capsys, "check", "--kubeconfig", str(path), "-o", "json")
    checked = {(each["resource"], each["name"]) for each in json.loads(out)["objects"]}
    example = str(EXAMPLES / "ovnkubeconfig.yaml")
    _, out, _ = run(capsys, "tenant-rbac", "-f", example, "--release", "4.13", "--card-macs", "-o", "json")
    granted = {
        (resource, name)
        for item in json.loads(out)["items"]
        if item["kind"] in ("Role", "ClusterRole")
        for rule in item["rules"]
        for resource in rule["resources"]
        for name in rule.get("resourceNames", [None])
    }
    assert granted <= checked


def test_only_required_objects_can_fail_the_check():
    def line(*, needed="always", missing=(), exists=True):
        return check.ReadPermission(Permission(every(NODE), WATCH, need=Need(needed)), missing, exists)

    assert not line().bad
    assert line(missing=("get",)).bad
    assert line(exists=False).bad
    assert not line(exists=None).bad
    assert not line(needed="central OVN", missing=("get",), exists=False).bad


def test_default_namespace_matches_the_api(capsys):
    arguments = cli._parser().parse_args(["check", "--kubeconfig", "x"])
    assert isinstance(arguments, argparse.Namespace)
    assert arguments.tenant_namespace == TENANT_NAMESPACE


def test_oversized_kubeconfig_is_not_read_to_the_end(monkeypatch):
    stream = io.BytesIO(b"#" * 3 * SIZE_LIMIT)
    monkeypatch.setattr("sys.stdin", io.TextIOWrapper(stream))
    with pytest.raises(UserError, match="larger than 1 MiB"):
        check.main("-", None)
    assert stream.tell() == SIZE_LIMIT + 1
