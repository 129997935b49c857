"""Building the lab's programs, with a shell script in place of `go`."""

import signal
import subprocess
import sys

import pytest

from tools.programs import binaries, directories, gobuild, gotoolchain, progress
from tools.programs.errors import LabError
from tools.programs.waiting import eventually

FAKE_GO = """#!/bin/sh
case "$1" in
env) echo go1.26.9; exit ;;
list) printf 'one\\t.\\tgo.mod\\ntwo\\t.\\tgo.mod\\n' | sed "s|\\t[.]\\t|\\t$PWD\\t|"; exit ;;
mod) for file in $FAKE_VENDORED; do mkdir -p "vendor/${file%/*}"; touch "vendor/$file"; done; exit ;;
esac
while [ "$1" != -o ]; do shift; done
echo one; echo half > "$2$FAKE_PROGRAM"; sleep 1
[ "$FAKE_FAILS" ] && { echo "package is broken" >&2; exit 1; }
echo whole > "$2$FAKE_PROGRAM"
"""


@pytest.fixture
def fake_go(tmp_path, monkeypatch):
    go = tmp_path / "go"
    go.write_text(FAKE_GO)
    go.chmod(0o755)
    monkeypatch.setenv("DPU_LAB_CACHE", str(tmp_path / "cache"))
    monkeypatch.setenv("FAKE_PROGRAM", "helm")
    monkeypatch.setattr(gotoolchain, "go", lambda: go)
    monkeypatch.setattr(progress, "TERMINAL_INTERVAL", 0.01)
    monkeypatch.setattr(progress, "LOG_INTERVAL", 0)
    return go


def files(cache):
    """Return the files in the cache that would be treated as finished programs."""
    folders = [folder for folder in (cache / "bin").iterdir() if not folder.name.startswith(".")]
    return sorted(path.name for folder in folders for path in folder.iterdir())


def test_build_shows_its_reason_and_progress_and_is_cached(fake_go, capsys):
    built = gobuild.ensure("helm", "It has no package.")
    assert built.read_text() == "whole\n"
    output = capsys.readouterr().err
    assert output.startswith("dpu-lab: Building Helm from source, once. It has no package.\n")
    assert "[#########...........] compiling Helm" in output
    assert gobuild.ensure("helm") == built
    assert capsys.readouterr().err == ""


def test_single_binary_is_linked_under_each_name(fake_go, monkeypatch):
    monkeypatch.setenv("FAKE_PROGRAM", "controlplane")
    monkeypatch.setenv("FAKE_VENDORED", " ".join(gobuild.MODULES["controlplane"].without))
    built = [gobuild.ensure(name) for name in ("kube-apiserver", "kubectl")]
    assert [(path.name, path.read_text()) for path in built] == [("kube-apiserver", "whole\n"), ("kubectl", "whole\n")]


def test_failed_build_leaves_no_partial_program(fake_go, monkeypatch):
    monkeypatch.setenv("FAKE_FAILS", "1")
    with pytest.raises(LabError, match=r"compiling Helm .*:\none\npackage is broken"):
        gobuild.ensure("helm")
    assert files(directories.cache()) == []


def test_killed_build_leaves_no_partial_program(fake_go):
    code = (
        "from pathlib import Path; from tools.programs import gobuild, gotoolchain\n"
        f"gotoolchain.go = lambda: Path({str(fake_go)!r})\n"
        "gobuild.ensure('helm')"
    )
    run = subprocess.Popen([sys.executable, "-c", code], stderr=subprocess.PIPE, cwd=directories.REPOSITORY)
    assert run.stderr is not None
    half = directories.cache() / "bin"
    eventually(
        lambda: [path.read_text() for path in half.rglob("helm")] == ["half\n"], "a partly built program", every=0.01
    )
    run.send_signal(signal.SIGKILL)
    run.wait()
    run.stderr.close()
    assert files(directories.cache()) == []
    assert gobuild.ensure("helm").read_text() == "whole\n"
    assert files(directories.cache()) == ["helm"]


def test_key_depends_on_module_and_compiler(fake_go, tmp_path):
    newer = tmp_path / "newer"
    newer.write_text(FAKE_GO.replace("1.26.9", "1.26.10"))
    newer.chmod(0o755)
    assert gobuild.key("helm", fake_go) != gobuild.key("helm", newer)
    assert gobuild.key("helm", fake_go) != gobuild.key("controlplane", fake_go)


def test_module_files_contain_no_urls():
    for path in directories.MODULES.rglob("*"):
        if path.is_file() and path.name != "go.sum":
            assert "://" not in path.read_text(), path


@pytest.mark.long
def test_etcd_can_be_built():
    assert binaries.version("etcd", str(gobuild.ensure("etcd"))) >= (3, 6)
