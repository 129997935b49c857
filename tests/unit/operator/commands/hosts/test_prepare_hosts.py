"""Tests for the output, writes and prompts of `dpu-operator hosts prepare`."""

import io
import json

import pytest

from dpu_operator.commands.hosts import prepare_hosts
from dpu_operator.kube.errors import ApiError, Unreachable
from dpu_operator.model.kinds import CONFIG_MAP, NODE, SRIOV_POLICY
from dpu_operator.model.objects import Ref
from tests import libyaml as yaml
from tests.unit.operator.cli_runner import CONFIG, is_error_with_hint, run
from tests.unit.operator.hostile_kubeconfigs import good, with_cluster, written
from tests.unit.operator.hosts.unprepared_clusters import HOSTS, Clusters

INFRA = "api.infra.example:6443"


@pytest.fixture
def clusters(monkeypatch, tmp_path):
    """Both simulated clusters, with their kubeconfig files in the working directory."""
    both = Clusters()
    for name in ("infra", "tenant"):
        (tmp_path / name).write_text(with_cluster(server=f"https://api.{name}.example:6443"), encoding="utf-8")
    monkeypatch.setattr(
        prepare_hosts, "Cluster", lambda access, **_: both.infra if access.host == INFRA else both.tenant
    )
    monkeypatch.chdir(tmp_path)
    return both


def prepare(capsys, *options):
    clusters = ("--tenant-kubeconfig=tenant", "--infra-kubeconfig=infra")
    return run(capsys, "hosts", "prepare", "-f", CONFIG, *clusters, *options)


def without_prune_protection(printed):
    """Check that neither Argo CD nor Flux would delete the object, and return it without these annotations."""
    annotations = printed["metadata"]["annotations"]
    assert annotations.pop("argocd.argoproj.io/sync-options") == "Prune=false,Delete=false"
    assert annotations.pop("kustomize.toolkit.fluxcd.io/prune") == "disabled"
    if not annotations:
        del printed["metadata"]["annotations"]
    return printed


def test_prints_manifests_and_writes_nothing(capsys, clusters):
    code, out, err = prepare(capsys, "--print=yaml")
    assert code == 0
    objects = [each for each in yaml.safe_load_all(out) if each]
    for node in (each for each in objects if each["kind"] == "Node"):
        assert node["metadata"]["annotations"].pop("kustomize.toolkit.fluxcd.io/ssa") == "Merge"
    assert list(map(without_prune_protection, objects)) == list(clusters.plan().objects)
    assert out.startswith("# What the hosts of tenant-1/cluster need in the tenant api.tenant.example:6443.\n")
    assert "never `kubectl delete`" in out.partition("---")[0]
    assert "blockDevicePluginUntilConfigured" in err
    assert clusters.tenant.writes == clusters.infra.writes == []


def test_json_has_the_objects_and_host_details(capsys, clusters):
    clusters.cards("dpu-host-1")
    code, out, err = prepare(capsys, "--print=json")
    report = json.loads(out)
    assert (code, err) == (3, "")
    assert list(map(without_prune_protection, report["objects"])) == list(clusters.plan().objects)
    assert [(each["name"], each["dpu"], each["port"], each["virtualFunctions"]) for each in report["hosts"]] == [
        ("dpu-host-0", "dpu-0", "ens1f0np0", 8),
        ("dpu-host-1", "dpu-1", None, None),
        ("dpu-host-2", "dpu-2", "ens1f0np0", 8),
    ]
    (obstacle,) = report["obstacles"]
    assert obstacle["host"] == "dpu-host-1"


def test_second_run_changes_nothing(capsys, clusters):
    code, out, _ = prepare(capsys, "--yes")
    assert code == 0
    assert out.startswith("In the tenant api.tenant.example:6443 this\n  creates MachineConfigPool dpu-host\n")
    applied = len(clusters.tenant.writes)
    assert applied == len(clusters.plan().objects)
    assert prepare(capsys, "--yes")[:2] == (
        0, f"The tenant api.tenant.example:6443 has all {applied} objects up to date.\n",
    )  # fmt: skip
    assert (len(clusters.tenant.writes), clusters.infra.writes) == (applied, [])


def test_only_changed_objects_are_rewritten(capsys, clusters):
    prepare(capsys, "--yes")
    clusters.tenant.writes.clear()
    ref = Ref(CONFIG_MAP, "openshift-network-operator", "hardware-offload-config")
    clusters.tenant.remove(ref)
    _, out, _ = prepare(capsys, "--yes")
    assert clusters.tenant.written() == [f"apply {ref}"]
    assert f"  creates {ref}\n" in out


@pytest.mark.parametrize(
    ("typed", "arguments", "writes"),
    [("yes\n", [], True), ("no\n", [], False), ("", [], False), ("", ["--yes"], True)],
)
def test_terminal_is_shown_changes_and_prompted_first(  # noqa: PLR0917 - three are fixtures
    capsys, clusters, monkeypatch, typed, arguments, writes
):
    terminal = io.StringIO(typed)
    monkeypatch.setattr(terminal, "isatty", lambda: True)
    monkeypatch.setattr("sys.stdin", terminal)
    code, out, err = prepare(capsys, *arguments)
    assert "  creates MachineConfigPool dpu-host\n" in out
    assert (code, bool(clusters.tenant.writes)) == (0 if writes else 1, writes)
    assert writes or "error: Nothing was changed, because you did not confirm.\n" in err


def test_obstacle_prints_a_remedy_and_applies_nothing(capsys, clusters):
    clusters.webhook("ovn.dpu.nvidia.com")
    for options in (("--print=yaml",), ("--yes",)):
        code, out, err = prepare(capsys, *options)
        assert (code, out) == (3, "")
        assert err.endswith("Either manage its hosts only with DPF, or remove DPF first.\n")
    assert clusters.tenant.writes == []


def test_reboot_of_a_pool_member_is_announced(capsys, clusters):
    clusters.label("dpu-host-0", **{"node-role.kubernetes.io/dpu-host": ""})
    assert "# Applying it reboots dpu-host-0." in prepare(capsys, "--print=yaml")[1]
    assert "  reboots dpu-host-0\n" in prepare(capsys, "--yes")[1]
    assert "reboots" not in prepare(capsys, "--print=yaml")[1]


def test_rejected_object_is_named_and_next_run_resumes(capsys, clusters):
    denied = ApiError(400, "BadRequest", "admission webhook denied the request: no NIC")
    clusters.tenant.refuse = lambda verb, ref: denied if (verb, ref.kind) == ("apply", SRIOV_POLICY) else None
    code, _, err = prepare(capsys, "--yes")
    assert code == 1
    assert "rejected SriovNetworkNodePolicy " in err
    assert "denied the request: no NIC.\n" in err
    assert "dpu.openshift.io/host" in clusters.tenant.objects[Ref(NODE, None, HOSTS[0])]["metadata"]["labels"]
    clusters.tenant.repair()
    assert prepare(capsys, "--yes")[0] == 0


def test_missing_sriov_operator_applies_rest_and_exits_3(capsys, clusters):
    absent = ApiError(404, "NotFound", "no such page")
    clusters.tenant.refuse = lambda _, ref: absent if ref.kind.group == "sriovnetwork.openshift.io" else None
    code, out, err = prepare(capsys, "--yes")
    assert code == 3
    assert "Install the SR-IOV Network Operator" in err
    assert "creates MachineConfigPool dpu-host" in out


@pytest.mark.parametrize("cluster", ["infra", "tenant"])
@pytest.mark.parametrize("failure", [ApiError(401, "Unauthorized", "no"), Unreachable("connection refused")])
def test_unreachable_cluster_is_named_with_a_hint(capsys, clusters, cluster, failure):
    getattr(clusters, cluster).cut(failure)
    code, out, err = prepare(capsys, "--print=yaml")
    assert (code, out) == (1, "")
    assert err.startswith(f"error: The {cluster} cluster at api.{cluster}.example:6443 ")
    assert is_error_with_hint(err)


def test_forbidden_read_is_an_error_with_a_hint(capsys, clusters):
    forbidden = ApiError(403, "Forbidden", "no")
    clusters.tenant.refuse = lambda _, ref: forbidden if ref.kind is SRIOV_POLICY else None
    code, _, err = prepare(capsys, "--print=yaml")
    assert (code, is_error_with_hint(err)) == (1, True)
    assert "may not read sriovnetworknodepolicies" in err


def test_infra_kubeconfig_is_rejected_for_the_tenant(capsys, clusters):
    for node in [each for ref, each in clusters.infra.objects.items() if ref.kind is NODE]:
        clusters.tenant.put(node)
    code, out, err = prepare(capsys, "--print=yaml")
    assert (code, out, is_error_with_hint(err)) == (1, "", True)
    assert "to the infra cluster itself" in err
    assert "--tenant-kubeconfig" in err


@pytest.mark.parametrize(
    ("options", "message"),
    [
        (("--tenant-kubeconfig", ""), "is empty"),
        (("-f", ""), "is empty"),
        (("-o", "json"), "unrecognized arguments: -o"),
        (("-f", "-"), "add --yes"),
    ],
)
def test_invalid_command_line_exits_2(capsys, clusters, options, message):
    code, out, err = prepare(capsys, *options)
    assert (code, out, message in err) == (2, "", True)


@pytest.mark.parametrize("text", [b"\xff\xfe\x00", b"kind: Pod\n", b"a: 1\n---\nb: 2\n", written(good()).encode()])
def test_invalid_resource_file_is_an_error_with_a_hint(capsys, clusters, tmp_path, text):
    (tmp_path / "config.yaml").write_bytes(text)
    code, out, err = prepare(capsys, "-f", str(tmp_path / "config.yaml"))
    assert (code, out, is_error_with_hint(err)) == (1, "", True)
