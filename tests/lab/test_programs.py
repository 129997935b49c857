"""Where the lab's programs come from, with a local server in place of conda-forge, and how progress is shown."""

import functools
import hashlib
import http.server
import platform
import subprocess
import threading

import pytest

from tools.programs import binaries, debs, directories, gobuild, gotoolchain, packages, progress, workstation
from tools.programs.errors import LabError
from tools.programs.progress import Progress
from tools.programs.waiting import eventually


class Mirror:
    """A Debian mirror with one package, of etcd."""

    def __init__(self, folder):
        workstation.require({"dpkg-deb": "dpkg"})
        tree = folder / "tree"
        for path, text in {
            "DEBIAN/control": "Package: etcd\nVersion: 1\nArchitecture: all\nMaintainer: none\nDescription: none\n",
            "usr/bin/etcd": "packaged",
        }.items():
            (tree / path).parent.mkdir(parents=True)
            (tree / path).write_text(text)
        self.file = folder / "etcd_3.5.16.deb"
        subprocess.run(["dpkg-deb", "--build", tree, self.file], check=True, capture_output=True)
        self.package = packages.Package(self.file.name, hashlib.sha256(self.file.read_bytes()).hexdigest(), ("etcd",))
        handler = functools.partial(http.server.SimpleHTTPRequestHandler, directory=folder)
        self.server = http.server.ThreadingHTTPServer(("127.0.0.1", 0), handler)
        self.url = f"http://127.0.0.1:{self.server.server_port}"
        self.builds = {}
        """The reason for each program that was built instead."""

    def build(self, name, reason):
        self.builds[name] = reason
        return self.file.with_name(name)


@pytest.fixture
def mirror(tmp_path, monkeypatch):
    made = Mirror(tmp_path)
    threading.Thread(target=made.server.serve_forever, args=(0.01,), daemon=True).start()
    monkeypatch.setenv("DPU_LAB_CACHE", str(tmp_path / "cache"))
    monkeypatch.setenv("CONDA_CHANNEL_ALIAS", made.url)
    monkeypatch.setenv("no_proxy", "127.0.0.1")
    monkeypatch.delenv(binaries.OLDEST_KUBERNETES, raising=False)
    monkeypatch.delenv("KUBEBUILDER_ASSETS", raising=False)
    monkeypatch.setenv("PATH", "/usr/bin:/bin")
    monkeypatch.setattr(binaries, "_find", binaries._find.__wrapped__)
    monkeypatch.setattr(platform, "machine", lambda: "x86_64")
    monkeypatch.setattr(debs.View, "mirror", lambda _: made.url)
    monkeypatch.setattr(packages, "PACKAGES", (made.package, *packages.PACKAGES[1:]))
    monkeypatch.setattr(gobuild, "ensure", made.build)
    yield made
    made.server.shutdown()
    made.server.server_close()


def find(name):
    return binaries.find((name,))[name]


def test_package_is_downloaded_once(mirror):
    found = find("etcd")
    assert (found.origin, found.path.read_text()) == ("Debian", "packaged")
    mirror.file.unlink()
    assert find("etcd") == found
    assert mirror.builds == {}


@pytest.mark.parametrize("content", [b"", b"<html>Please log in</html>"])
def test_package_with_another_hash_is_not_used(mirror, content):
    mirror.file.write_bytes(content)
    assert find("etcd").origin == "built"
    assert f"expected {mirror.package.sha256}" in mirror.builds["etcd"]
    assert {path.suffix for path in (directories.cache() / "packages").iterdir()} == {".lock"}


def test_missing_package_is_the_reason_for_a_build(mirror):
    assert find("kube-scheduler").origin == "built"
    assert f"{mirror.url}/conda-forge/linux-64/kubernetes-server-" in mirror.builds["kube-scheduler"]
    assert "404" in mirror.builds["kube-scheduler"]


def test_other_architecture_is_the_reason_for_a_build(mirror, monkeypatch):
    monkeypatch.setattr(platform, "machine", lambda: "aarch64")
    assert find("etcd").origin == "built"
    assert "no package of etcd for aarch64" in mirror.builds["etcd"]


def test_newer_kubernetes_is_built_beside_the_packaged_etcd(mirror, monkeypatch):
    monkeypatch.setenv(binaries.OLDEST_KUBERNETES, binaries.NEWEST)
    assert (find("etcd").origin, find("kube-apiserver").origin) == ("Debian", "built")
    assert mirror.builds == {"kube-apiserver": "kube-apiserver 1.36 is required, and conda-forge has 1.34.3."}


def test_newer_kubernetes_does_not_get_the_old_etcd(mirror, monkeypatch):
    monkeypatch.setenv(binaries.OLDEST_KUBERNETES, binaries.NEWEST)
    mirror.file.unlink()
    assert find("etcd").origin == "built"
    assert "etcd 3.5.13 is required, and conda-forge has 3.4.16." in mirror.builds["etcd"]


def test_etcd_is_requested_from_conda_forge_after_debian(mirror):
    mirror.file.unlink()
    find("etcd")
    assert f"{mirror.url}/conda-forge/linux-64/etcd-" in mirror.builds["etcd"]


def test_packaged_go_can_build_all_modules():
    assert packages.providing("go")[0].version >= gotoolchain.wanted()


@pytest.mark.parametrize("version", ["newest", "1.99", "1.36.3"])
def test_unavailable_version_is_rejected(mirror, monkeypatch, version):
    monkeypatch.setenv(binaries.OLDEST_KUBERNETES, version)
    with pytest.raises(LabError, match=r"Set it to a version up to 1\.36"):
        find("kubectl")


@pytest.mark.parametrize(("version", "origin"), [("3.3.25", "Debian"), ("3.6.1", "KUBEBUILDER_ASSETS")])
def test_own_program_is_used_unless_outdated(mirror, tmp_path, monkeypatch, capsys, *, version, origin):
    own = tmp_path / "etcd"
    own.write_text(f"#!/bin/sh\necho 'etcd Version: {version}'\n")
    own.chmod(0o755)
    monkeypatch.setenv("KUBEBUILDER_ASSETS", str(tmp_path))
    assert find("etcd").origin == origin
    assert ("is 3.3.25, and the lab needs 3.4.13 or newer" in capsys.readouterr().err) == (origin == "Debian")


def test_packaged_kubernetes_has_the_stated_version():
    for name in ("kube-apiserver", "kubectl"):
        assert binaries.version(name, str(packages.program(name)))[:2] == packages.KUBERNETES


class Clock:
    now = 0.0

    def monotonic(self):
        return self.now


@pytest.fixture
def clock(monkeypatch):
    monkeypatch.setattr(progress, "time", Clock())
    monkeypatch.setattr(Progress, "_logged_at", float("-inf"))
    return progress.time


def test_estimate_follows_the_recent_rate(clock):
    task = Progress("compiling")
    task.update(0)
    assert task.line() == "     0 s  [....................] compiling"
    clock.now = 20
    task.update(0.5)
    assert task.line() == "    20 s  [##########..........] compiling, about 20 s left"
    for clock.now in range(40, 221, 20):
        task.update(0.5 + (clock.now - 20) / 2000)
    assert task.line().endswith("compiling, about 13 min left")


def test_log_gets_one_line_in_30_seconds_from_all_tasks(clock, capsys):
    for clock.now in range(0, 61, 5):
        Progress(f"task {clock.now}")._show()
    assert [line.split()[-1] for line in capsys.readouterr().err.splitlines()] == ["0", "30", "60"]


def test_terminal_gets_one_line_that_is_erased(capsys, monkeypatch):
    monkeypatch.setattr("sys.stderr.isatty", lambda: True)
    monkeypatch.setattr(progress, "TERMINAL_INTERVAL", 0.01)
    output = []
    with Progress("downloading " * 50):
        eventually(lambda: output.append(capsys.readouterr().err) or "".join(output).count("\r") > 1, "a redrawn line")
    text = "".join(output) + capsys.readouterr().err
    assert "\n" not in text
    assert text.endswith("\r\x1b[K")
