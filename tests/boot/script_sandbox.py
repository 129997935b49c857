"""A sandbox for the DPU's scripts: this machine with a private overlay, mounts and image store. Requires root.

It has no running systemd. A `systemctl` stub records its calls and really executes only `enable`.
"""

import io
import json
import platform
import shlex
import shutil
import subprocess
import tarfile
from dataclasses import dataclass

from dpu_operator.observe.systemd_tree import load_tree
from tools.images.registry_server import OCI_CONFIG, OCI_MANIFEST, sha256
from tools.programs import processes, workstation
from tools.programs.errors import LabError
from tools.programs.waiting import eventually

STATE = "/var/lib/dpu-network-operator"
NEEDS = {"podman": "podman", "crun": "crun", "busybox": "busybox-static", "systemctl": "systemd"}
STUBS = "/stubs"
_PATH = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"
_CONTAINERS = """\
[[registry]]
location = "{registry}"
insecure = true
"""
_MIRRORED = """\
[[registry]]
location = "{source}"

[[registry.mirror]]
location = "{mirror}"
insecure = true
pull-from-mirror = "digest-only"
"""
_MOUNTS = """\
set -e
mount -t overlay -o lowerdir=/,upperdir=upper,workdir=work overlay root
mkdir -p root/var/lib/containers
mount --bind containers root/var/lib/containers
for folder in proc sys dev; do mount --rbind /$folder root/$folder; done
mount -t tmpfs tmpfs root/run
echo up
exec sleep infinity
"""


@dataclass(frozen=True)
class Result:
    """The exit code and output of a command."""

    code: int
    out: str
    err: str


class Machine:
    """One sandbox. `folder` must be on a file system that supports an overlay's upper layer, such as a real disk."""

    def __init__(self, folder):
        workstation.require_root("Mounting file systems")
        workstation.require(NEEDS)
        self.folder = folder
        for name in ("upper", "work", "containers", "root"):
            (folder / name).mkdir()
        self._first = processes.start(
            "machine", ["unshare", "--mount", "--propagation", "private", "sh", "-c", _MOUNTS], folder
        )
        try:
            eventually(lambda: "up" in self._first.log_tail() or not self._first.alive(), "its mounts")
        finally:
            if not self._first.alive():
                raise LabError(f"The machine's files can't be mounted: {self._first.log_tail()}", "")
        for path, file in load_tree({}).items():
            self.write(path, file.contents.decode(), mode=file.mode)
        self.stub("systemctl", f'echo "$*" >>/systemctl.log\n[ "$1" != enable ] || PATH={_PATH} exec systemctl "$@"')

    def stop(self):
        self._first.kill()  # also removes its mounts
        for name in ("upper", "work", "containers"):
            shutil.rmtree(self.folder / name, ignore_errors=True)

    def command(self, *command, env=None):
        """Wrap a command so that it runs inside the sandbox."""
        settings = [f"{name}={value}" for name, value in {"PATH": f"{STUBS}:{_PATH}", **(env or {})}.items()]
        enter = ["nsenter", f"--target={self._first.pid}", "--mount", "chroot", str(self.folder / "root")]
        return [*enter, "env", "-i", *settings, *command]

    def run(self, *command, env=None, timeout=60):
        """Run a command and return its result, whatever its exit code."""
        done = subprocess.run(
            self.command(*command, env=env), capture_output=True, text=True, timeout=timeout, check=False, cwd="/"
        )
        return Result(done.returncode, done.stdout, done.stderr)

    def sh(self, script):
        """Run a shell command without the stubs, assert that it succeeds, and return its output."""
        result = self.run("sh", "-c", script, env={"PATH": _PATH})
        assert result.code == 0, f"{script}: {result.err or result.out}"
        return result.out

    def write(self, path, text, *, mode=0o644):
        quoted = shlex.quote(path)
        made = subprocess.run(
            self.command("sh", "-c", f'mkdir -p "$(dirname {quoted})" && cat >{quoted} && chmod {mode:o} {quoted}',
            env={"PATH": _PATH}),
            input=text, text=True, check=False, capture_output=True,
        )  # fmt: skip
        assert made.returncode == 0, made.stderr

    def stub(self, name, script):
        """Install a stub that shadows a real command in PATH."""
        self.write(f"{STUBS}/{name}", f"#!/bin/sh\n{script}\n", mode=0o755)

    def trust(self, registry):
        """Allow plain HTTP for a registry."""
        self.write("/etc/containers/registries.conf", _CONTAINERS.format(registry=registry))

    def mirror(self, source, mirror):
        """Configure a mirror for a source registry."""
        self.write("/etc/containers/registries.conf", mirrored(source, mirror))

    def systemctl_calls(self):
        """Return the arguments of each `systemctl` call since the last check."""
        return self.sh("cat /systemctl.log 2>/dev/null; rm -f /systemctl.log").splitlines()


def mirrored(source, mirror):
    """Return the registries.conf that OpenShift writes for an ImageDigestMirrorSet, but with an insecure mirror."""
    return _MIRRORED.format(source=source, mirror=mirror)


def push(registry, name, agent, *, shell=True):
    """Push an image whose `dpu-agent` is a shell script, and return its reference by digest.

    Like the real image, it has the mount points that the launcher needs.
    """
    packed = io.BytesIO()
    with tarfile.open(fileobj=packed, mode="w") as layer:
        for folder in ("bin", "opt/app/bin", "host", "proc", "sys", "dev", "run", "tmp"):
            entry = tarfile.TarInfo(folder)
            entry.type, entry.mode = tarfile.DIRTYPE, 0o755
            layer.addfile(entry)
        if shell:
            busybox = shutil.which("busybox")
            assert busybox
            layer.add(busybox, "bin/busybox")
            for tool in ("sh", "ls", "cat", "touch", "sleep"):
                entry = tarfile.TarInfo(f"bin/{tool}")
                entry.type, entry.linkname = tarfile.SYMTYPE, "busybox"
                layer.addfile(entry)
        text = f"#!/bin/sh\n{agent}\n".encode()
        entry = tarfile.TarInfo("opt/app/bin/dpu-agent")
        entry.mode, entry.size = 0o755, len(text)
        layer.addfile(entry, io.BytesIO(text))
    content = packed.getvalue()
    config = {
        "architecture": {"x86_64": "amd64", "aarch64": "arm64"}[platform.machine()],
        "os": "linux",
        "rootfs": {"type": "layers", "diff_ids": [sha256(content)]},
    }
    manifest = {
        "schemaVersion": 2,
        "mediaType": OCI_MANIFEST,
        "config": {"mediaType": OCI_CONFIG, **registry.blob(name, json.dumps(config).encode())},
        "layers": [{"mediaType": "application/vnd.oci.image.layer.v1.tar", **registry.blob(name, content)}],
    }
    return f"{registry.host}/{name}@{registry.manifest(name, '', manifest)}"
