"""Tests that the script printed by `completion` makes a real bash complete both programs."""

import shlex
import subprocess

import pytest

from dpu_agent import cli as agent
from dpu_operator import cli as operator

PROGRAMS = {"dpu-operator": operator.main, "dpu-agent": agent.main}


def completed(capsys, line, cwd=".", setup=""):
    """Return the completions that bash offers for the last word of the line."""
    program, *_ = args = line.split(" ")
    assert PROGRAMS[program](["completion", "bash"]) == 0
    script = f"""{capsys.readouterr().out}
        {setup}
        COMP_WORDS=({shlex.join(args)}) COMP_CWORD={len(args) - 1}
        completer=$(complete -p {program} | sed 's/.*-F \\([^ ]*\\).*/\\1/')
        "$completer" {program} {shlex.quote(args[-1])} {shlex.quote(args[-2])}
        printf '%s\\n' "${{COMPREPLY[@]}}"
    """
    done = subprocess.run(["bash", "-c", script], capture_output=True, text=True, check=True, cwd=str(cwd))
    assert done.stderr == ""
    return done.stdout.split()


@pytest.mark.parametrize(
    ("line", "offered"),
    [
        (
            "dpu-operator ",
            {
                "run",
                "render",
                "init",
                "check",
                "status",
                "explain",
                "version",
                "gather",
                "add-tenant",
                "verify",
                "tenant-rbac",
                "hosts",
                "delete-all",
                "completion",
            },
        ),
        ("dpu-agent ", {"run", "apply", "status", "observe", "plan", "completion"}),
        ("dpu-operator re", {"render"}),
        ("dpu-operator hosts ta", {"take-back"}),
        ("dpu-operator render --pri", {"--private-keys"}),
        ("dpu-operator render -o ", {"yaml", "json"}),
        ("dpu-agent apply --stage ", {"early", "late"}),
        ("dpu-agent completion ", {"bash", "zsh"}),
    ],
)
def test_commands_options_and_their_values_are_completed(capsys, line, offered):
    assert set(completed(capsys, line)) - {"-h", "--help", "--version", "--debug"} == offered


def test_paths_are_completed_for_path_options(capsys, tmp_path):
    for name in ("dpu.json", "dpu.d/a"):
        path = tmp_path / name
        path.parent.mkdir(exist_ok=True)
        path.touch()
    assert completed(capsys, "dpu-agent plan --from dp", tmp_path) == ["dpu.d", "dpu.json"]
    assert completed(capsys, "dpu-operator render --tenant dp", tmp_path) == ["dpu.d"]


@pytest.mark.parametrize("program", PROGRAMS)
def test_zsh_has_a_script_of_its_own(capsys, program):
    assert PROGRAMS[program](["completion", "zsh"]) == 0
    assert capsys.readouterr().out.startswith(f"#compdef {program}\n")


@pytest.mark.parametrize(
    ("line", "offered"),
    [("hosts hand-over h", ["hosts-1"]), ("explain ", ["nodes-1", "other"]), ("status --tenant t", ["tenants-1"])],
)
def test_names_are_completed_with_the_programs_output(capsys, line, offered):
    program = 'dpu-operator() { [[ $1 = __names ]] && echo "$2-1 other"; }'
    assert completed(capsys, f"dpu-operator {line}", setup=program) == offered
