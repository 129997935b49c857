"""The commands on other platforms and Python builds, and how they report a bug of their own."""

import base64
import errno
import os
import socket
import subprocess
import sys
import tarfile
import tempfile
from pathlib import Path
from unittest.mock import Mock

import pytest

from dpu_operator import cli
from dpu_operator.commands.files import yaml_files, yaml_limits
from dpu_operator.commands.gather.destinations import Archive
from dpu_shared import tls
from dpu_shared.errors import UserError
from tests.unit.operator.hostile_kubeconfigs import CLIENT, good, written

WITHOUT_LIBYAML = "sys.modules['yaml._yaml'] = None"
BUILDS = {
    "no memfd": "vars(os).pop('memfd_create', None)",
    "sockets of macOS": "socket.TCP_KEEPALIVE = vars(socket).pop('TCP_KEEPIDLE'); del socket.TCP_USER_TIMEOUT",
    "no libyaml": WITHOUT_LIBYAML,
    "no optional modules": "sys.modules.update(dict.fromkeys(['_lzma', '_bz2', '_zstd', '_ctypes', '_sqlite3']))",
}
READERS = [("status", "--infra-kubeconfig"), ("check", "--kubeconfig")]


def run_after(preparation, *arguments):
    script = f"import os, socket, sys; {preparation}; from dpu_operator.cli import main; sys.exit(main())"
    return subprocess.run([sys.executable, "-c", script, *arguments], capture_output=True, text=True, check=False)


@pytest.fixture
def kubeconfig(tmp_path):
    """A valid kubeconfig with a client certificate, for a port that refuses connections."""
    config = good()
    pair = {"client-certificate-data": CLIENT.cert, "client-key-data": CLIENT.key}
    config["users"][0]["user"] = {field: base64.b64encode(pem.encode()).decode() for field, pem in pair.items()}
    with socket.socket() as closed:
        closed.bind(("127.0.0.1", 0))
        config["clusters"][0]["cluster"]["server"] = f"https://127.0.0.1:{closed.getsockname()[1]}"
        (tmp_path / "config").write_text(written(config))
        yield str(tmp_path / "config")


@pytest.mark.parametrize("command", READERS)
def test_command_connects_with_a_minimal_python(kubeconfig, command):
    done = run_after("; ".join(BUILDS.values()), *command, kubeconfig)
    assert "connection refused" in done.stderr


def test_render_is_the_same_without_libyaml(capsys):
    assert cli.main(["render"]) == 0
    assert run_after(WITHOUT_LIBYAML, "render").stdout == capsys.readouterr().out


@pytest.mark.parametrize("kind", [AttributeError, ValueError])
@pytest.mark.parametrize("command", READERS)
def test_bug_is_reported_as_one_without_the_key(kubeconfig, command, kind, monkeypatch, capsys):
    def broken_loader(context, pem):
        raise kind(pem)

    monkeypatch.setattr(tls, "load_pair", broken_loader)
    assert cli.main(["--debug", *command, kubeconfig]) == 1
    shown = capsys.readouterr().err
    assert shown.startswith("error: Internal error while")
    assert f"in broken_loader\n{kind.__name__}" in shown
    assert CLIENT.key.splitlines()[1] not in shown


def test_debug_shows_the_original_connection_error(kubeconfig, capsys):
    assert cli.main(["--debug", "check", "--kubeconfig", kubeconfig]) == 1
    assert "ConnectionRefusedError" in capsys.readouterr().err


@pytest.mark.parametrize("command", READERS)
def test_missing_temporary_folder_is_reported(kubeconfig, command, monkeypatch, tmp_path, capsys):
    monkeypatch.delattr(os, "memfd_create", raising=False)
    monkeypatch.setattr(tls, "_TMPFS", str(tmp_path / "missing"))
    monkeypatch.setattr(tempfile, "tempdir", str(tmp_path / "missing"))
    assert cli.main([*command, kubeconfig]) == 1
    assert "set TMPDIR" in capsys.readouterr().err


def test_bug_is_not_reported_as_invalid_yaml(kubeconfig, monkeypatch):
    monkeypatch.setattr(yaml_limits, "check_yaml", Mock(side_effect=AttributeError))
    with pytest.raises(AttributeError):
        yaml_files.documents(Path(kubeconfig))


def test_archive_needs_no_hard_links(tmp_path, monkeypatch):
    monkeypatch.setattr(Path, "hardlink_to", Mock(side_effect=OSError(errno.EPERM, "")))
    path = tmp_path / "case.tgz"
    with Archive(path) as archive:
        archive.write("first", "")
    with pytest.raises(UserError, match="created by another program"), Archive(path) as archive:
        archive.write("second", "")
    assert list(tmp_path.iterdir()) == [path]
    with tarfile.open(path) as tar:
        assert tar.getnames() == ["case", "case/first"]
