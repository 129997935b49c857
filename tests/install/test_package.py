"""Installing the commands with pip, pipx and uv, from a repository URL, a clone and a wheel."""

import os
import re
import shlex
import shutil
import sys
import zipfile
from functools import cache
from pathlib import Path

import pytest

import dpu_operator
from tests.install import commands
from tests.install.commands import run
from tests.unit.docpages import code_spans, page, rows, section
from tools.programs import binaries, directories
from tools.virtual_dpu.image.keys import tree

OWN = directories.REPOSITORY / ".venv/bin"
OBSERVED = directories.REPOSITORY / "tests/unit/agent/output/observation-1.json"
PACKAGED = {
    "operator/dpu_operator": "dpu_operator", "agent/dpu_agent": "dpu_agent", "shared/dpu_shared": "dpu_shared",
    "systemd": "dpu_operator/systemd", "charts/dpu-network-operator/crd": "dpu_operator/crd",
}  # fmt: skip
"""The repository's directories in the wheel, and their paths there."""
SHOWN = [code_spans(command)[0] for _, command in rows(section(page("install.md"), "## The command"))]
"""The installation commands in the documentation."""
PYENV = [str(folder) for folder in Path.home().glob(".pyenv/versions/*/bin")]
PYTHONS = [
    python
    for release in ("3.11", "3.12", "3.13", "3.14")
    for place in (os.environ["PATH"], *PYENV)
    if (python := shutil.which(f"python{release}", path=place)) and "/shims/" not in python
]
"""pyenv's shims are skipped, because they all start the same version."""
AUTHOR = {f"GIT_{who}_{what}": "tests" for who in ("AUTHOR", "COMMITTER") for what in ("NAME", "EMAIL")}


@pytest.fixture(scope="module")
def repository(tmp_path_factory):
    """A new repository with this checkout's tracked files, including uncommitted changes."""
    folder = tmp_path_factory.mktemp("repository")
    commit = run("git", "stash", "create", cwd=directories.REPOSITORY, **AUTHOR).stdout.strip() or "HEAD"
    run("git", "archive", f"--output={folder}.tar", commit, cwd=directories.REPOSITORY)
    run("tar", "-xf", f"{folder}.tar", cwd=folder)
    for args in ("init --quiet", "add .", "commit --quiet --message=all"):
        run("git", *args.split(), cwd=folder, **AUTHOR)
    return folder


@pytest.fixture(scope="module")
def wheel():
    run("make", "package", cwd=directories.REPOSITORY)
    return directories.REPOSITORY / f"dist/dpu_network_operator-{dpu_operator.__version__}-py3-none-any.whl"


@cache
def rendered():
    return run(OWN / "dpu-operator", "render", cwd=directories.REPOSITORY).stdout


def assert_matches_checkout(folder):
    """Assert that the installed commands match the checkout's byte for byte. A difference would reboot every DPU."""
    assert run(folder / "dpu-operator", "render", cwd=folder).stdout == rendered()
    kubectl = run(binaries.path("kubectl"), "dpu", "--version", cwd=folder, PATH=str(folder))
    assert kubectl.stdout == run(OWN / "dpu-operator", "--version", cwd=folder).stdout
    planned = [run(each / "dpu-agent", "plan", "--from", OBSERVED, cwd=folder).stdout for each in (folder, OWN)]
    assert planned[0] == planned[1]
    assert "NotADpu" in run(folder / "dpu-agent", "apply", "--dry-run", cwd=folder, code=1).stdout


@pytest.mark.long
@pytest.mark.parametrize("source", ["git+URL", "."])
@pytest.mark.parametrize("command", SHOWN)
def test_documented_install_commands_work(command, source, repository, tmp_path):
    folder = tmp_path / "own/bin"
    installer, *args = shlex.split(command.replace("git+URL", source).replace("URL", repository.as_uri()))
    if installer == "pip":  # preinstall the libraries, which pip would take half a minute for
        lock = directories.REPOSITORY / "requirements/operator.txt"
        commands.environment(tmp_path / "own", "pip", "--requirements", lock)
    program = {"pip": folder / "pip", "pipx": OWN / "pipx", "uv": commands.uv()}[installer]
    path = f"{commands.uv().parent}:{os.environ['PATH']}"  # pipx is ten times faster if it finds uv
    chosen = {"UV_TOOL_DIR": "uv", "UV_TOOL_BIN_DIR": "own/bin", "PIPX_HOME": "pipx", "PIPX_BIN_DIR": "own/bin"}
    run(program, *args, cwd=repository, PATH=path, **{name: str(tmp_path / place) for name, place in chosen.items()})
    assert_matches_checkout(folder)


@pytest.mark.long
@pytest.mark.parametrize("python", PYTHONS)
def test_wheel_works_with_each_python(python, wheel, tmp_path):
    assert_matches_checkout(commands.environment(tmp_path / "venv", wheel, python=python))


def test_wheel_contains_all_package_files(wheel):
    wanted = {
        f"{inside}/{file.relative_to(directories.REPOSITORY / folder)}": (
            file.read_bytes(),
            file.stat().st_mode & 0o100,
        )
        for folder, inside in PACKAGED.items()
        for file in tree(directories.REPOSITORY / folder)
    }
    with zipfile.ZipFile(wheel) as archive:
        found = {file.filename: (archive.read(file), file.external_attr >> 16 & 0o100) for file in archive.infolist()}
    assert {name for name in found if ".dist-info/" not in name} == wanted.keys()
    assert [name for name in wanted if found[name] != wanted[name]] == []


def test_sdist_builds_the_same_wheel(repository, tmp_path):
    args = ("build", "--quiet", "--no-build-isolation", "--python", sys.executable, "--out-dir", tmp_path / "by-sdist")
    run(commands.uv(), *args, cwd=repository)
    (by_sdist,) = (tmp_path / "by-sdist").glob("*.whl")
    assert by_sdist.read_bytes() == commands.wheel(tmp_path / "direct", repository).read_bytes()


@pytest.mark.long
def test_agent_service_names_its_missing_extra(wheel, tmp_path):
    agent = commands.environment(tmp_path / "venv", wheel) / "dpu-agent"
    (wanted,) = re.findall(r"Install (\S+\[\w+\])", run(agent, "run", cwd=tmp_path, code=1).stderr)
    requirement = f"{wanted} @ {wheel.as_uri()}"
    run(commands.uv(), "pip", "install", "--quiet", "--python", tmp_path / "venv", requirement, cwd=tmp_path)
    libraries = "import dpu_agent.api.endpoints, dpu_agent.api.http_server, dpu_agent.dpu.ovsdb.worker"
    run(agent.with_name("python"), "-c", libraries, cwd=tmp_path)
