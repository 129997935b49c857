"""agent/install.sh, which installs the agent on a DPU that is in no cluster."""

import os
import shutil
import subprocess
import sys
from pathlib import Path

import pytest

from dpu_agent.dpu.sysfs import MachineSysfs
from dpu_agent.paths import Paths
from dpu_shared import __version__
from tests.unit.docpages import blocks, page, section
from tools.programs import directories

SCRIPT = directories.REPOSITORY / "agent/install.sh"
RECORDING = directories.REPOSITORY / "tests/unit/agent/recordings/virtual-stock.json"
PYENV = os.pathsep.join(str(folder) for folder in Path.home().glob(".pyenv/versions/*/bin"))


def run(*command, **variables):
    environment = os.environ | {name: str(value) for name, value in variables.items()}
    return subprocess.run(command, env=environment, capture_output=True, text=True, check=False)


def with_python3(folder, python):
    """Return a PATH in which `python3` is this interpreter, and a newer one follows in place of uv's download."""
    folder.mkdir()
    (folder / "python3").symlink_to(python)
    return os.pathsep.join([str(folder), str(Path(sys.executable).resolve().parent), "/usr/bin", "/bin"])


@pytest.mark.long
@pytest.mark.parametrize("release", ["3.10", "3.12"], ids=["python-of-ubuntu-22.04", "python-of-ubuntu-24.04"])
def test_script_installs_a_working_agent(tmp_path, release):
    python = shutil.which(f"python{release}", path=PYENV) or shutil.which(f"python{release}")
    if not python:
        pytest.skip(f"Python {release} is not installed")
    prefix = tmp_path / "root/usr/local"
    path = with_python3(tmp_path / "bin", python)
    for _ in ("install", "upgrade"):
        done = run(SCRIPT, PREFIX=prefix, PATH=path, UV_PYTHON_DOWNLOADS="never")
        assert done.returncode == 0, done.stderr
    agent = prefix / "bin/dpu-agent"
    assert done.stdout.endswith(f"Installed dpu-agent {__version__} as {agent}.\n")
    assert "ovsbr1" in run(agent, "plan", "--from", RECORDING).stdout
    assert run(agent.resolve().with_name("python"), "-c", "import ovs.db.idl, pyroute2, pyudev").stderr == ""

    # The link is absolute, so it would not resolve below another root.
    launcher = tmp_path / "copy/usr/local/bin/dpu-agent"
    launcher.parent.mkdir(parents=True)
    shutil.copy(agent, launcher)
    assert MachineSysfs(Paths(tmp_path / "copy")).other_managers() == ()

    ((_, removal),) = blocks(section(page("one-card.md"), "## Remove the agent"))
    assert run("bash", "-ec", removal.replace("sudo ", "").replace("/usr/local", str(prefix))).returncode == 0
    assert sorted(each.name for each in prefix.rglob("*")) == ["bin", "lib"]


@pytest.mark.long
def test_old_system_gets_the_python_of_ubuntu_24_04(tmp_path):
    """The mirror is an empty folder, so the error shows which Python would have been downloaded."""
    python = shutil.which("python3.10", path=PYENV) or shutil.which("python3.10")
    if not python:
        pytest.skip("Python 3.10 is not installed")
    programs = tmp_path / "bin"
    programs.mkdir()
    (programs / "python3").symlink_to(python)
    for name in ("realpath", "dirname", "mkdir", "mktemp", "rm", "tail", "uname"):
        (programs / name).symlink_to(shutil.which(name))
    done = run(SCRIPT, PREFIX=tmp_path / "local", PATH=programs, UV_PYTHON_INSTALL_MIRROR=tmp_path.as_uri())
    assert done.returncode == 1
    assert "cpython-3.12." in done.stderr
    assert "Let the DPU reach GitHub" in done.stderr


def test_another_dpu_agent_is_kept(tmp_path):
    other = tmp_path / "bin/dpu-agent"
    other.parent.mkdir()
    other.write_text("DPF's")
    done = run(SCRIPT, PREFIX=tmp_path)
    assert done.returncode == 1
    assert f"{other} exists, and this script did not install it." in done.stderr
    assert other.read_text() == "DPF's"
    assert not (tmp_path / "lib").exists()


def test_missing_pip_is_explained(tmp_path):
    done = run(SCRIPT, PREFIX=tmp_path, PATH=with_python3(tmp_path / "path", shutil.which("false")))
    assert done.returncode == 1
    assert "apt-get install python3-pip" in done.stderr
