"""Tests for the agent's command line: exit codes, errors with a hint, and no heavy imports for a dry run."""

import io
import json
import os
import subprocess
import sys
from dataclasses import replace
from pathlib import Path

import pytest

from dpu_agent import cli
from dpu_agent.commands.wiring import open_machine
from dpu_agent.output import replay
from dpu_shared.errors import UserError
from dpu_shared.host_config import Mode
from tests.unit.agent import example_machines as w

HEAVY = ("fastapi", "uvicorn", "pydantic", "starlette", "prometheus_client", "http.client")


def report_only():
    world = w.portless()
    config = world.configuration.current
    assert config is not None
    return replace(world, configuration=replace(world.configuration, current=replace(config, mode=Mode.REPORT_ONLY)))


def observation(tmp_path, world):
    path = tmp_path / "dpu.json"
    path.write_text(replay.to_json(world))
    return str(path)


def run(*arguments, **more):
    return subprocess.run(
        [sys.executable, "-m", "dpu_agent.cli", *arguments],
        capture_output=True,
        text=True,
        timeout=60,
        check=False,
        **more,
    )


@pytest.mark.parametrize(
    ("world", "code"),
    [
        pytest.param(w.healthy(), 0, id="nothing to do"),
        pytest.param(w.portless(), 2, id="changes needed"),
        pytest.param(report_only(), 2, id="changes needed and held"),
        pytest.param(replace(w.healthy(), platform=w.SERVER), 1, id="a problem that the agent cannot fix"),
    ],
)
def test_the_exit_code_of_a_plan(tmp_path, capsys, world, code):
    assert cli.main(["plan", "--from", observation(tmp_path, world)]) == code
    assert cli.main(["plan", "--from", observation(tmp_path, world), "-o", "json"]) == code
    out, err = capsys.readouterr()
    assert out
    assert err == ""


def test_process_flushes_output_and_exits_with_code(tmp_path):
    done = run("plan", "--from", observation(tmp_path, w.portless()), "-o", "json")
    assert (done.returncode, done.stderr, json.loads(done.stdout)["changesNeeded"]) == (2, "", True)


def test_a_plan_reads_standard_input(tmp_path, capsys, monkeypatch):
    monkeypatch.setattr(sys, "stdin", io.TextIOWrapper(io.BytesIO(replay.to_json(w.portless()).encode())))
    assert cli.main(["plan", "--from", "-", "-o", "json"]) == 2
    assert [step["name"] for step in json.loads(capsys.readouterr().out)["steps"]] == ["AddPort"]


@pytest.mark.parametrize("content", [None, b"", b"{", b"\xff", b'{"schemaVersion": 1}'])
def test_invalid_observation_prints_error_and_hint(tmp_path, capsys, content):
    path = tmp_path / "dpu.json"
    if content is not None:
        path.write_bytes(content)
    assert cli.main(["plan", "--from", str(path)]) == 1
    lines = capsys.readouterr().err.splitlines()
    assert len(lines) == 2
    assert lines[0].startswith("error: ")
    assert all(line.endswith(".") for line in lines)


@pytest.mark.parametrize(
    "arguments",
    [
        [], ["fly"], ["plan"], ["apply", "--stage", "never"], ["apply", "--retry-for", "-1"],
        ["apply", "--retry-for", "x"],
        ["apply", "--retry-for", "nan"], ["status", "--nothing"], ["observe", "-o", "yaml"],
        ["run", "--kubelet-kubeconfig", "kubelet.conf"],
    ],
)  # fmt: skip
def test_usage_error_does_not_exit_with_2(capsys, arguments):
    with pytest.raises(SystemExit) as ended:
        cli.main(arguments)
    assert ended.value.code == 1
    lines = capsys.readouterr().err.splitlines()
    assert len(lines) == 2
    assert "--help" in lines[1]


@pytest.mark.parametrize(
    ("arguments", "expected"),
    [
        (["run", "--listen", "0.0.0.0:9917"], "reachable from other machines"),
        (["status", "--listen", "here"], "has no valid port"),
        (["apply", "--dry-run", "--host-root", "/nowhere"], "/nowhere is not a directory"),
    ],
)
def test_user_error_has_hint_and_no_traceback(capsys, arguments, expected):
    assert cli.main(arguments) == 1
    err = capsys.readouterr().err
    assert expected in err
    assert "Traceback" not in err
    assert len(err.splitlines()) == 2


def test_internal_error_has_traceback_only_with_debug(capsys, monkeypatch, tmp_path):
    def broken(_text):
        raise KeyError("ours")

    monkeypatch.setattr(replay, "from_json", broken)
    arguments = ["plan", "--from", observation(tmp_path, w.healthy())]
    assert cli.main(arguments) == 1
    assert "Traceback" not in capsys.readouterr().err
    assert cli.main([*arguments, "--debug"]) == 1
    assert "Traceback" in capsys.readouterr().err


def test_missing_libraries_are_reported_and_observing_still_works(tmp_path):
    """Uses subprocesses, because this process has already imported the libraries."""
    (tmp_path / "db.sock").touch()
    code = "import sys; sys.modules['ovs'] = None; from dpu_agent import cli; sys.exit(cli.main())"
    dry_run, run = (
        subprocess.run(
            [sys.executable, "-c", code, *command],
            capture_output=True, text=True, timeout=60, check=False, env=os.environ | {"OVS_RUNDIR": str(tmp_path)},
        )
        for command in (["apply", "--dry-run"], ["run"])
    )  # fmt: skip
    assert (dry_run.returncode, dry_run.stderr) == (1, "")
    assert "NotADpu: This machine is not a BlueField DPU" in dry_run.stdout
    assert "OvsUnavailable: Open vSwitch's database can't be read: the Python package ovs" in dry_run.stdout
    assert (run.returncode, run.stdout) == (1, "")
    missing, remedy = run.stderr.splitlines()
    assert missing.startswith("error: This command needs the Python package ovs")
    assert remedy.startswith("Install dpu-network-operator[agent]")


def test_ctrl_c_is_130(monkeypatch, tmp_path):
    def interrupted(_text):
        raise KeyboardInterrupt

    monkeypatch.setattr(replay, "from_json", interrupted)
    assert cli.main(["plan", "--from", observation(tmp_path, w.healthy())]) == 130


@pytest.mark.parametrize("command", [[], ["run"], ["apply"], ["status"], ["observe"], ["plan"]])
def test_every_help_lists_exit_codes(capsys, command):
    with pytest.raises(SystemExit) as ended:
        cli.main([*command, "--help"])
    assert ended.value.code == 0
    assert "exit codes:" in capsys.readouterr().out


def test_the_observation_of_this_machine_can_be_planned_elsewhere(tmp_path, capsys):
    assert cli.main(["observe", "-o", "json"]) == 0
    path = tmp_path / "dpu.json"
    path.write_text(capsys.readouterr().out)
    code = cli.main(["plan", "--from", str(path)])
    planned = capsys.readouterr().out
    assert cli.main(["apply", "--dry-run"]) == code
    assert capsys.readouterr().out == planned


def test_machine_is_closed_after_an_error(monkeypatch):
    closed = []
    from dpu_agent.dpu import real

    class Ovsdb:
        def close(self):
            closed.append(True)

    monkeypatch.setattr(real, "machine", lambda _root: type("M", (), {"ovsdb": Ovsdb()})())
    with pytest.raises(UserError), open_machine(Path("/")):
        raise UserError("It is so.", "Do that.")
    assert closed == [True]


@pytest.mark.exhaustive
def test_dry_run_imports_nothing_heavy(tmp_path):
    code = (
        "import sys\nfrom dpu_agent import cli\ncli.main(['apply', '--dry-run'])\n"
        f"print([name for name in {('ovs', *HEAVY)!r} if name in sys.modules], file=sys.stderr)"
    )
    environment = os.environ | {"OVS_RUNDIR": str(tmp_path)}
    done = subprocess.run(
        [sys.executable, "-c", code], capture_output=True, text=True, timeout=60, check=True, env=environment
    )
    assert done.stderr.splitlines()[-1] == "[]"


def test_early_stage_does_not_load_documents_or_telemetry():
    code = (
        "import sys, dpu_agent.cli, dpu_agent.commands.apply, dpu_agent.loop.once\n"
        "print([n for n in sys.modules if n.startswith(('dpu_agent.output', 'dpu_agent.model.telemetry'))])"
    )
    done = subprocess.run([sys.executable, "-c", code], capture_output=True, text=True, timeout=60, check=True)
    assert done.stdout == "[]\n"


def test_cli_module_has_minimal_imports():
    code = (
        "import sys\nimport dpu_agent.cli\n"
        "print([n for n in sys.modules if n.startswith(('dpu_', 'ovs', 'pyr', 'asy'))])"
    )
    done = subprocess.run([sys.executable, "-c", code], capture_output=True, text=True, timeout=60, check=True)
    names = json.loads(done.stdout.replace("'", '"'))
    assert sorted(names) == [
        "dpu_agent",
        "dpu_agent.api",
        "dpu_agent.api.address",
        "dpu_agent.cli",
        "dpu_shared",
        "dpu_shared.console",
        "dpu_shared.errors",
        "dpu_shared.help_text",
        "dpu_shared.safe_text",
    ]


def test_broken_pipe_is_not_an_error(tmp_path):
    read, write = os.pipe()
    os.close(read)
    with os.fdopen(write, "w") as pipe:
        done = subprocess.run(
            [sys.executable, "-m", "dpu_agent.cli", "plan", "--from", observation(tmp_path, w.healthy())],
            stdout=pipe, stderr=subprocess.PIPE, text=True, timeout=60, check=False,
        )  # fmt: skip
    assert done.stderr == ""
    assert done.returncode == 0


def test_a_dry_run_writes_nothing_anywhere(tmp_path):
    done = run("apply", "--dry-run", "--host-root", str(tmp_path))
    assert done.returncode == 1
    assert done.stderr == ""
    assert list(tmp_path.iterdir()) == []


def test_apply_on_a_non_dpu_writes_nothing(tmp_path):
    done = run("apply", "--host-root", str(tmp_path), "-o", "json", "--retry-for", "0")
    assert done.returncode == 1
    result = json.loads(done.stdout)
    assert (result["kind"], result["done"], result["ready"]) == ("Result", [], False)
    assert list(tmp_path.iterdir()) == []


@pytest.mark.parametrize("name", ["dpu.json", "../root/dpu.json", "/root/dpu.json", "{root}/root/dpu.json"])
def test_plan_reads_the_machines_file_under_the_launcher(monkeypatch, tmp_path, name):
    (tmp_path / "root").mkdir()
    (tmp_path / "root/dpu.json").write_text(replay.to_json(w.healthy()))
    monkeypatch.setattr("dpu_agent.paths.default_root", lambda: tmp_path)
    monkeypatch.setenv("DPU_AGENT_CWD", "/root")
    assert cli.main(["plan", "--from", name.format(root=tmp_path)]) == 0


def test_status_without_an_agent_claims_no_progress(monkeypatch, tmp_path, capsys):
    monkeypatch.setattr("dpu_agent.commands.wiring.observe", lambda *_: w.portless())
    assert cli.main(["status", "--socket", str(tmp_path / "none")]) == 1
    shown = capsys.readouterr().out
    assert "Changes are needed, but no agent is running: add c1pf0hpf to br-ex." in shown
    assert "In progress" not in shown
