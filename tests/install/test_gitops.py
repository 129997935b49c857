"""The example in examples/gitops: it is current, and its health check for Argo CD follows the conditions."""

import json
import os
import subprocess

import pytest
import yaml

from dpu_operator import cli
from tools.lab.stage import config
from tools.programs import binaries, debs, directories

GIT = directories.REPOSITORY / "examples" / "gitops"
BINDINGS = ("ClusterRoleBinding", "RoleBinding")


def test_tenants_part_is_what_the_command_prints(capsys):
    assert cli.main(["hosts", "manifests", "-f", str(GIT / "infra" / "ovnkubeconfig.yaml")]) == 0
    assert capsys.readouterr().out == (GIT / "tenant" / "hosts.yaml").read_text()


def test_applications_sync_both_folders():
    applications = yaml.safe_load_all((GIT / "argocd" / "applications.yaml").read_text())
    assert [(GIT / each["spec"]["source"]["path"]).is_dir() for each in applications] == [True, True]


def test_only_the_bindings_are_pruned_and_synced_last():
    for each in yaml.safe_load_all((GIT / "tenant" / "hosts.yaml").read_text()):
        annotations = each["metadata"]["annotations"]
        marks = ("argocd.argoproj.io/sync-wave" in annotations, "argocd.argoproj.io/sync-options" not in annotations)
        assert marks == (each["kind"] in BINDINGS,) * 2, each["kind"]


def test_flux_applies_the_bindings_after_everything_else(tmp_path):
    _, first, second = yaml.safe_load_all((GIT / "flux" / "kustomizations.yaml").read_text())
    (tmp_path / "hosts.yaml").write_text(everything := (GIT / "tenant" / "hosts.yaml").read_text())

    def built(kustomization):
        content = {"resources": ["hosts.yaml"], "patches": kustomization["spec"]["patches"]}
        (tmp_path / "kustomization.yaml").write_text(yaml.safe_dump(content))
        done = subprocess.run([binaries.path("kubectl"), "kustomize", tmp_path], capture_output=True, check=True)
        return sorted(each["kind"] for each in yaml.safe_load_all(done.stdout))

    kinds = sorted(each["kind"] for each in yaml.safe_load_all(everything))
    assert built(first) == [kind for kind in kinds if kind not in BINDINGS]
    assert built(second) == [kind for kind in kinds if kind in BINDINGS]
    assert second["spec"]["dependsOn"] == [{"name": first["metadata"]["name"]}]


def as_lua(value):
    if isinstance(value, dict):
        return "{" + ", ".join(f"{key} = {as_lua(each)}" for key, each in value.items()) + "}"
    return "{" + ", ".join(map(as_lua, value)) + "}" if isinstance(value, list) else json.dumps(value)


@pytest.mark.parametrize(
    ("generation", "conditions", "expected"),
    [
        (1, {"HostsRolledOut": "True HostsMoved"}, "Healthy"),
        (1, {"Available": "False WaitingForHandOver", "HostsRolledOut": "True HostsMoved"}, "Healthy"),
        (2, {}, "Progressing"),
        (1, {"HostsRolledOut": "False HostAwaitsDpu", "Reconciling": "True"}, "Progressing"),
        (1, {"HostsRolledOut": "False HostsPaused"}, "Suspended"),
        (1, {"HostsRolledOut": "False HostsPaused", "Stalled": "True"}, "Degraded"),
    ],
)
def test_health_check_follows_the_conditions(generation, conditions, expected):
    """Argo CD runs it in an implementation of Lua 5.1."""
    (script,) = yaml.safe_load((GIT / "argocd" / "health.yaml").read_text())["data"].values()
    for_openshift = yaml.safe_load((GIT / "argocd" / "health-openshift.yaml").read_text())
    assert [each["check"] for each in for_openshift["spec"]["resourceHealthChecks"]] == [script]
    listed = [
        {"type": name, "status": text.split()[0], "reason": text.split()[-1], "message": "m"}
        for name, text in conditions.items()
    ]
    obj = {"metadata": {"generation": generation}, "status": {"observedGeneration": 1, "conditions": listed}}
    program = f"obj = {as_lua(obj)}\nprint((function()\n{script}\nend)().status)"
    lua = debs.files_of("lua5.1", ("lua5.1",))
    done = subprocess.run(
        [lua.program("lua5.1"), "-"],
        input=program, env=os.environ | lua.environment, capture_output=True, text=True, check=True,
    )  # fmt: skip
    assert done.stdout == f"{expected}\n"


@pytest.mark.parametrize(
    ("hosts", "printed", "omitted"),
    [
        ({"verification": "Disabled"}, "pods/eviction", "dpu-verify"),
        ({"verificationLabels": {"team": "net"}}, '"team"', "MutatingAdmissionPolicy"),
        ({"verificationLabels": {"pod-security.kubernetes.io/enforce": "privileged"}}, "", "kind"),
    ],
)
def test_permissions_follow_the_resource(hosts, printed, omitted, tmp_path, capsys):
    (tmp_path / "config.yaml").write_text(yaml.safe_dump(config(hosts=hosts)))
    assert cli.main(["hosts", "manifests", "-f", str(tmp_path / "config.yaml")]) == (0 if printed else 1)
    output = str(list(yaml.safe_load_all(capsys.readouterr().out)))
    assert (printed in output, omitted in output) == (True, False)


def test_release_4_23_gets_the_policies_for_pods(capsys):
    assert cli.main(["hosts", "manifests", "-f", str(GIT / "infra" / "ovnkubeconfig.yaml"), "--release=4.23"]) == 0
    assert "kind: MutatingAdmissionPolicy\n" in capsys.readouterr().out
