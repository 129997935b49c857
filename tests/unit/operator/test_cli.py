"""Tests for the dpu-operator command line: help with examples, errors with a hint, and the documented exit codes."""

import argparse
import json
import os
import re
import shutil
import subprocess
import sys
from functools import cache
from pathlib import Path

import pytest

from dpu_operator import cli
from dpu_operator.commands.render import folder, render
from dpu_operator.controller.metrics_server import Settings
from dpu_operator.model.clusters import TenantKey
from dpu_operator.model.planned import TenantPlan
from dpu_operator.plan.ovnkube.script_map import scripts_name
from dpu_shared.errors import UserError
from tests import libyaml as yaml
from tests.unit.operator.cli_runner import CONFIG, is_error_with_hint, run
from tests.unit.operator.commands.input_files import file, inspected
from tests.unit.operator.example_world import EXAMPLES, TENANT_NAMESPACE
from tests.unit.operator.hostile_kubeconfigs import MARK, b64, good, written
from tests.unit.operator.plan.tenant.identities import decoded, kubeconfig_secret, webhook

TENANT = str(EXAMPLES / "tenant-4.20")
INFRA = str(EXAMPLES / "infra")
PROGRAMS = Path(sys.executable).parent
Capture = pytest.CaptureFixture[str]


@pytest.fixture(autouse=True)
def _clean(monkeypatch):
    for name in [name for name in os.environ if name.startswith("RELATED_IMAGE_") or name == "KUBECONFIG"]:
        monkeypatch.delenv(name)


def kinds(stream):
    return [f"{obj['kind']}/{obj['metadata']['name']}" for obj in yaml.safe_load_all(stream)]


EVERYTHING = [
    "ServiceAccount/ovn-kubernetes-node",
    "RoleBinding/ovn-kubernetes-node-privileged",
    "ConfigMap/ovnkube-config",
    "ConfigMap/tenant-cluster-ca.crt",
    "ConfigMap/ovnkube-config-dpu",
    f"ConfigMap/{scripts_name()}",
    "ConfigMap/ovnkube-node-env",
    "Secret/ovnkube-node-bootstrap",
    "DaemonSet/ovnkube-node",
    "MachineConfig/99-dpu-dpu-network-operator",
]


# render


def test_render_prints_the_example_as_yaml_stream(capsys):
    code, out, err = run(capsys, "render")
    assert (code, err) == (0, "")
    assert kinds(out) == EVERYTHING


def test_render_starts_with_a_summary_in_comments(capsys):
    _, out, _ = run(capsys, "render")
    head = out.partition("---\n")[0].splitlines()
    assert all(line.startswith("# ") for line in head)
    assert "release 4.20" in head[0]
    assert "topology interconnect" in head[0]
    assert any("ConfigMap (5), Secret, DaemonSet" in line for line in head)
    assert any(line.startswith("# TenantObjectsSynced=True") for line in head)


@pytest.mark.parametrize("output", ["yaml", "json"])
def test_private_keys_are_hidden_only_on_a_terminal(capsys, monkeypatch, output):
    key, cert = b64("-----BEGIN PRIVATE KEY-----\nx"), b64("-----BEGIN CERTIFICATE-----\nx")
    data = {"tls.key": key, "tls.crt": cert}
    secret = {"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "ovn-cert"}, "data": data}
    pods = {"apiVersion": "apps/v1", "kind": "DaemonSet", "metadata": {"name": "ovnkube-node"}}
    monkeypatch.setattr(render, "_plan", lambda _: TenantPlan(steps=(), conditions=(), desired=(secret, pods)))

    def shown(*options):
        text = run(capsys, "render", "-o", output, *options)[1]
        assert cert in text
        return text

    assert key in shown()
    assert key not in shown("--no-private-keys")
    monkeypatch.setattr("sys.stdout.isatty", lambda: True)
    assert key not in shown()
    assert key in shown("--private-keys")


@pytest.mark.parametrize("option", ["-f", "--tenant", "--infra"])
def test_empty_path_argument_is_rejected(capsys, option):
    code, out, err = run(capsys, "render", option, "")
    assert (code, out) == (2, "")
    assert "is empty" in err


def test_a_resource_is_read_from_standard_input():
    with Path(CONFIG).open("rb") as config:
        done = subprocess.run(
            [PROGRAMS / "dpu-operator", "render", "-f", "-", "--tenant", TENANT],
            stdin=config,
            capture_output=True,
            check=False,
        )
    assert (done.returncode, done.stderr) == (0, b"")


@pytest.mark.parametrize(
    "command",
    [
        ("dpu-operator", "render"),
        ("dpu-agent", "plan", "--from", str(EXAMPLES.parents[2] / "tests/unit/agent/output/observation-1.json")),
    ],
)
def test_full_disk_is_an_error_with_a_hint(command):
    with Path("/dev/full").open("wb") as full:
        done = subprocess.run(
            [PROGRAMS / command[0], *command[1:]], stdout=full, stderr=subprocess.PIPE, text=True, check=False
        )
    assert done.returncode == 1
    assert is_error_with_hint(done.stderr)
    assert "No space left" in done.stderr


def test_yaml_matches_json_and_scripts_are_readable(capsys):
    _, out, _ = run(capsys, "render")
    _, as_json, _ = run(capsys, "render", "-o", "json")
    assert list(yaml.safe_load_all(out)) == json.loads(as_json)["objects"]
    assert "    #!/bin/bash\n" in out


def test_render_reads_oc_adm_inspect_output(capsys, tmp_path):
    inspected(tmp_path / "tenant", folder.load(EXAMPLES / "tenant-4.20"))
    inspected(tmp_path / "infra", folder.load(EXAMPLES / "infra"))
    folders = ("--tenant", str(tmp_path / "tenant"), "--infra", str(tmp_path / "infra"))
    code, out, err = run(capsys, "render", "-f", CONFIG, *folders)
    assert (code, err) == (0, "")
    assert out == run(capsys, "render")[1]


def test_render_works_without_infra_folder(capsys):
    code, out, err = run(capsys, "render", "-f", CONFIG, "--tenant", TENANT)
    assert (code, err) == (0, "")
    assert kinds(out) == EVERYTHING
    assert "node-role.kubernetes.io/dpu" in out
    assert "example.com/ovnkube@sha256:0000" in out, "the placeholder cannot be mistaken for a real image"


def test_render_works_without_a_resource(capsys):
    assert run(capsys, "render", "--tenant", TENANT) == run(capsys, "render", "-f", CONFIG, "--tenant", TENANT)


def test_render_takes_images_from_the_environment(capsys, monkeypatch):
    monkeypatch.setenv("RELATED_IMAGE_AGENT", "registry.example/agent@sha256:" + 64 * "a")
    monkeypatch.setenv("RELATED_IMAGE_OVNKUBE", "registry.example/ovnkube@sha256:" + 64 * "b")
    _, out, _ = run(capsys, "render", "-f", CONFIG, "--tenant", TENANT)
    images = {container["image"] for container in daemon_set(out)["spec"]["template"]["spec"]["containers"]}
    assert images == {"registry.example/ovnkube@sha256:" + 64 * "b"}
    assert b64("DPU_AGENT_IMAGE=registry.example/agent@sha256:" + 64 * "a" + "\n") in out
    assert 64 * "0" not in out


@pytest.mark.parametrize(
    ("image", "roles", "expected"),
    [
        ("docker://quay.io/x:v1", "[worker, dpu]", "InvalidMachineConfig: The agent's image 'docker://quay.io/x:v1'"),
        ("quay.io/x:v1", "[dpu]", "PoolInvalid: MachineConfigPool dpu does not select"),
        ("quay.io/x:v1", "[worker]", "PoolDoesNotSelect: MachineConfigPool dpu does not select"),
    ],
)
def test_render_explains_a_missing_machine_config(capsys, tmp_path, image, roles, expected):
    infra = shutil.copytree(INFRA, tmp_path / "infra")
    pool = infra / "machineconfigpool-dpu.yaml"
    pool.write_text(pool.read_text().replace("[worker, dpu]", roles))
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv("RELATED_IMAGE_AGENT", image)
        code, out, err = run(capsys, "render", "-f", CONFIG, "--tenant", TENANT, "--infra", str(infra))
    assert (code, "MachineConfig" in kinds(out)) == (3, False)
    assert err.startswith(f"MachineConfigApplied=False {expected}"), err


def daemon_set(stream):
    return next(obj for obj in yaml.safe_load_all(stream) if obj["kind"] == "DaemonSet")


def test_render_json_has_objects_conditions_and_facts(capsys):
    code, out, _ = run(capsys, "render", "-o", "json")
    shown = json.loads(out)
    assert (code, set(shown)) == (0, {"objects", "conditions", "facts"})
    synced = next(c for c in shown["conditions"] if c["type"] == "TenantObjectsSynced")
    assert set(synced) == {"type", "status", "reason", "message"}
    assert synced["status"] == "True", "evaluated as if it were applied"
    assert shown["facts"]["topology"] == "interconnect"


def changed_tenant(target, key, text):
    """Write the example tenant to `target` with one object annotated, or removed if `text` is None."""
    objects = folder.load(EXAMPLES / "tenant-4.20")
    obj = objects.pop(key.ref(TENANT_NAMESPACE))
    inspected(target, objects)
    if text is not None:
        name, value = text.split("=", 1)
        obj["metadata"]["annotations"][name] = value
        file(target, yaml.safe_dump(obj), "changed.yaml")
    return str(target)


@pytest.mark.parametrize(
    ("key", "text", "expected"),
    [
        (TenantKey.NODE_DAEMON_SET, None, "no recognizable OVN-Kubernetes"),
        (TenantKey.NODE_DAEMON_SET, "networkoperator.openshift.io/hybrid-overlay-status=enabled", "hybrid overlay"),
        (TenantKey.DPU_HOST_DAEMON_SET, "release.openshift.io/version=4.16.2", "4.16.2"),
        (TenantKey.OVNKUBE_CONFIG, None, "ConfigMap ovnkube-config does not exist"),
        (TenantKey.OPERATOR_NETWORK, None, "Network.operator.openshift.io"),
    ],
)
def test_unusable_tenant_is_an_error_with_a_hint(capsys, tmp_path, key, text, expected):
    tenant = changed_tenant(tmp_path, key, text)
    code, _, err = run(capsys, "render", "-f", CONFIG, "--tenant", tenant, "--infra", INFRA)
    assert code == 1
    assert is_error_with_hint(err), err
    assert expected in err


def test_unmapped_dpu_exits_3_and_prints_the_objects(capsys, tmp_path):
    objects = folder.load(EXAMPLES / "infra")
    for ref, obj in objects.items():
        if ref.name == "dpu-1":
            del obj["metadata"]["annotations"]["dpu.openshift.io/tenant-node"]
    inspected(tmp_path, objects)
    code, out, err = run(capsys, "render", "-f", CONFIG, "--tenant", TENANT, "--infra", str(tmp_path))
    assert code == 3
    assert kinds(out) == EVERYTHING
    assert err.startswith("NodesMapped=False NotMapped: 2 of 3 DPUs are mapped")
    assert "dpu-1" in err


@pytest.mark.parametrize(
    "arguments",
    [
        ("-f", CONFIG),
        ("--tenant", "/nowhere"),
        ("-f", "/nowhere.yaml", "--tenant", TENANT),
        ("-f", CONFIG, "--tenant", "/nowhere"),
        ("-f", CONFIG, "--tenant", TENANT, "--infra", "/nowhere"),
        ("-f", f"{TENANT}/network-operator-cluster.yaml", "--tenant", TENANT),
    ],
)
def test_unreadable_input_is_an_error_with_a_hint(capsys, arguments):
    code, out, err = run(capsys, "render", *arguments)
    assert (code, out) == (1, "")
    assert is_error_with_hint(err), err


def test_invalid_yaml_is_reported_with_file_and_line(capsys, tmp_path):
    path = file(tmp_path, "a: 1\nb: [\n")
    code, _, err = run(capsys, "render", "-f", CONFIG, "--tenant", str(tmp_path))
    assert code == 1
    assert is_error_with_hint(err)
    assert f"{path} is not valid YAML (line 3)" in err


# the command line


@pytest.mark.parametrize(
    "arguments",
    [
        (),
        ("unknown",),
        ("render", "-o", "xml"),
        ("check", "--kubeconfig", "x", "-o", "yaml"),
        ("check",),
        ("run", "--log-format", "xml"),
        ("render", "--unknown"),
    ],
)
def test_invalid_command_line_exits_2_with_usage(capsys, arguments):
    code, out, err = run(capsys, *arguments)
    assert (code, out) == (2, "")
    assert err.startswith("usage: dpu-operator")


def test_unknown_output_format_lists_the_choices(capsys):
    assert re.search(r"choose from '?yaml'?, '?json'?", run(capsys, "render", "-o", "xml")[2])


@cache
def parsers():
    """Return the main parser and each subcommand's parser, by name."""

    def below(parser):
        return next(action for action in parser._actions if isinstance(action, argparse._SubParsersAction)).choices

    main = cli._parser()
    commands = below(main)
    return {"": main, **commands, **{f"hosts {verb}": parser for verb, parser in below(commands["hosts"]).items()}}


def test_render_with_node_identity_leaks_no_credential(capsys, tmp_path):
    """The infra cluster's folder may contain the real kubeconfig."""
    tenant, infra = tmp_path / "tenant", tmp_path / "infra"
    for source, folder_ in ((TENANT, tenant), (INFRA, infra)):
        shutil.copytree(source, folder_)
    (tenant / "webhook.yaml").write_text(yaml.safe_dump(webhook()))
    (infra / "secret.yaml").write_text(yaml.safe_dump(kubeconfig_secret(written(good()))))
    code, out, err = run(capsys, "render", "-f", CONFIG, "--tenant", str(tenant), "--infra", str(infra))
    assert (code, err) == (0, "")
    objects = {(o["kind"], o["metadata"]["name"]): o for o in yaml.safe_load_all(out)}
    assert ("DaemonSet", "ovnkube-node") in objects
    made = decoded(objects["Secret", "ovnkube-node-bootstrap"])
    assert (made["token"], made["server"]) == ("no-token", "https://api.example.com:6443")
    assert MARK not in out
    assert b64(MARK)[:-2] not in out


@pytest.mark.parametrize("verb", parsers())
def test_help_lists_every_option_and_has_examples(capsys, verb):
    code, out, err = run(capsys, *verb.split(), "--help")
    assert (code, err) == (0, "")
    for action in parsers()[verb]._actions:
        assert action.help == argparse.SUPPRESS or all(option in out for option in action.option_strings), action
        assert action.help or isinstance(action, argparse._SubParsersAction), action
    assert "\nexamples:\n" in out
    assert f"\n  dpu-operator {verb}".rstrip() in out
    assert max(map(len, out.splitlines())) <= 120
    assert out.isascii() or "…" in out


def test_every_command_has_help_with_valid_examples(capsys):
    assert {name.partition(" ")[0] for name in parsers()} == {
        "",
        "run",
        "render",
        "init",
        "check",
        "status",
        "explain",
        "gather",
        "add-tenant",
        "verify",
        "tenant-rbac",
        "hosts",
        "delete-all",
        "completion",
        "version",
    }
    for verb in parsers():
        _, out, _ = run(capsys, *verb.split(), "--help")
        for line in re.findall(
            r"^.*?\bdpu-operator ((?:run|render|init|check|status|explain|tenant-rbac|hosts|delete-all)\b.*)$",
            re.sub(r"\\\n +", "", out.partition("examples:")[2]),
            re.MULTILINE,
        ):
            command = re.split(r"\s{2,}|\s\|\s", line)[0]
            assert callable(parsers()[""].parse_args(command.split()).action)


@pytest.mark.parametrize("cluster", ["tenant", "infra"])
def test_render_accepts_the_released_folder_options_and_all_abbreviations(cluster):
    option, parser = f"--{cluster}-dir", parsers()["render"]
    for length in range(3, len(option) + 1):
        for words in ([option[:length], "folder"], [f"{option[:length]}=folder"]):
            assert getattr(parser.parse_args(words), cluster) == "folder"


def test_help_assigns_every_command_to_a_task():
    by_task = parsers()[""].description.partition("commands by task:")[2]
    assert [name for name in parsers() if name.partition(" ")[0] not in by_task] == []


def test_help_documents_the_exit_codes(capsys):
    _, out, _ = run(capsys, "--help")
    for code in ("0 success", "1 error", "2 invalid command line", "3 the command ran"):
        assert code in " ".join(out.split())


def test_version_matches_the_package(capsys):
    from dpu_operator import __version__

    assert run(capsys, "--version") == (0, f"dpu-operator {__version__}\n", "")


def test_traceback_is_shown_only_with_debug(capsys):
    assert "Traceback" not in run(capsys, "render", "-f", CONFIG)[2]
    assert "Traceback" in run(capsys, "--debug", "render", "-f", CONFIG)[2]


def test_interrupt_exits_130(capsys, monkeypatch):
    def interrupted(_):
        raise KeyboardInterrupt

    monkeypatch.setattr("dpu_operator.commands.render.render.main", interrupted)
    assert run(capsys, "render") == (130, "", "")


# in a subprocess


def process(*arguments):
    command = [sys.executable, "-m", "dpu_operator.cli", *arguments]
    environment = {name: value for name, value in os.environ.items() if name != "PYTHONUNBUFFERED"}
    return subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.PIPE, env=environment)


@pytest.mark.parametrize(
    "arguments",
    [
        pytest.param(("render",), marks=pytest.mark.exhaustive),
        ("--help",),
        pytest.param(("render", "--help"), marks=pytest.mark.exhaustive),
    ],
)
def test_closed_pipe_is_not_an_error(arguments):
    """`dpu-operator render | head -1`: the pipe may be closed before anything was written."""
    child = process(*arguments)
    assert child.stdout is not None
    child.stdout.close()
    assert child.stderr is not None
    complaint = child.stderr.read()
    child.stderr.close()
    assert (child.wait(timeout=60), complaint) == (0, b"")


def test_help_and_render_load_neither_kopf_nor_a_client():
    """They should start quickly, and work even if neither library is installed."""
    code = (
        "import sys; from dpu_operator import cli; cli.main(['render']);"
        "sys.exit(', '.join({'kopf', 'kubernetes', 'aiohttp'} & set(sys.modules)) or 0)"
    )
    done = subprocess.run([sys.executable, "-c", code], capture_output=True, timeout=60, check=False)
    assert (done.returncode, done.stderr) == (0, b"")


def test_run_without_cluster_is_an_error_with_a_hint(capsys, monkeypatch):
    monkeypatch.delenv("KUBERNETES_SERVICE_HOST", raising=False)

    monkeypatch.setattr("dpu_operator.report.logs.configure", lambda **_: None)
    code, out, err = run(capsys, "run")
    assert (code, out) == (1, "")
    assert is_error_with_hint(err), err


def test_run_uses_flags_and_environment(capsys, monkeypatch):
    from dpu_operator.commands.run import run as verb

    outputs = {}
    monkeypatch.setenv("RELATED_IMAGE_AGENT", "a@sha256:1")
    monkeypatch.setattr("dpu_operator.report.logs.configure", outputs.update)
    monkeypatch.setattr(verb, "admin_access", lambda path, context, lasting: f"access by {path}, {context}, {lasting}")
    monkeypatch.setattr("dpu_operator.controller.app.run", lambda **arguments: outputs.update(arguments) or 0)
    where = ("--liveness", "http://0.0.0.0:1/x", "--metrics", "[::]:8443", "--metrics-certificate", "/c")
    code, _, _ = run(capsys, "run", "--kubeconfig", "k", "--context", "c", "--log-format", "json", *where)
    assert code == 0
    assert (outputs["style"], outputs["verbose"], outputs["access"]) == ("json", False, "access by k, c, True")
    assert (outputs["images"], outputs["liveness"]) == ({"agent": "a@sha256:1"}, "http://0.0.0.0:1/x")
    assert outputs["metrics"] == Settings(("::", 8443), Path("/c"))
    assert "/etc/systemd/system" in " ".join(outputs["tree"])


@pytest.mark.parametrize("address", ["8443", ":8443", "0.0.0.0:", "0.0.0.0:65536"])
def test_invalid_address_is_rejected_with_an_example(address, capsys):
    with pytest.raises(SystemExit, match="2"):
        cli.main(["run", "--metrics", address])
    assert "use HOST:PORT, such as 0.0.0.0:8443" in capsys.readouterr().err


@pytest.mark.parametrize(
    ("args", "expected"),
    [
        (["-f", "x", "--upgrade-to", "4.21"], "use a full version, such as 4.21.3"),
        (["--kubeconfig", "x", "--upgrade-to", "4.21.3"], "--upgrade-to needs -f"),
    ],
)
def test_upgrade_to_needs_a_file_and_a_full_version(args, expected, capsys):
    with pytest.raises(SystemExit, match="2"):
        cli.main(["check", *args])
    assert expected in capsys.readouterr().err


def test_user_error_prints_message_and_hint(capsys, monkeypatch):
    def broken(_):
        raise UserError("It is broken.", "Fix it.")

    monkeypatch.setattr("dpu_operator.commands.render.render.main", broken)
    assert run(capsys, "render") == (1, "", "error: It is broken.\nFix it.\n")
