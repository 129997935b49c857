"""Run a command as an ordinary user, on a system that has only what the README lists. This needs root and Debian.

The system is Debian's essential packages without apt and dpkg. The user gets a copy of the project without `.git`, and
an empty cache. The run fails if the command leaves anything else in the user's home directory.
"""

import argparse
import os
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

from tests import rbac_audit
from tools.programs import artifacts, debs, directories, workstation
from tools.programs.errors import LabError

REQUIRED = ("ca-certificates", "make", "python3-venv")
"""What the README lists."""
OPTIONAL = ("docker-registry", "git", "ignition", "iproute2", "mount", "openvswitch-switch", "systemd", "udev")
"""Without these, `make test` skips some tests."""

USER_ID = 4321
HOME = Path("home/user")
CLONE = HOME / "the project"  # with a space, which breaks careless quoting
CACHE = HOME / ".cache/dpu-network-operator"
_NETWORK_FILES = ("etc/hosts", "etc/resolv.conf", "etc/pip.conf", "etc/ssl/certs/ca-certificates.crt")
_VARIABLES = (
    "CI", "AGAIN", "TERM", "CONDA_CHANNEL_ALIAS", "GOPROXY", "PIP_INDEX_URL", "UV_DEFAULT_INDEX", "SSL_CERT_FILE",
    "http_proxy", "https_proxy", "no_proxy", "HTTP_PROXY", "HTTPS_PROXY", "NO_PROXY",
)  # fmt: skip
_FIXTURES = ("DPU_FIXTURES", "DPU_TENANT_FIXTURES")


def main():
    """Return the command's exit code, or 1 if it has written where it should not."""
    parser = argparse.ArgumentParser(prog="python -m tests.minimal_system", description=__doc__)
    parser.add_argument("--release", default="bookworm", help="the release of Debian (default: %(default)s)")
    parser.add_argument("--optional", action="store_true", help=f"also install {', '.join(OPTIONAL)}")
    parser.add_argument("command", nargs=argparse.REMAINDER, help="the command (default: make test)")
    args = parser.parse_args()
    workstation.require_root("Creating a system")
    workstation.require({"bwrap": "bubblewrap", "git": "git"})
    with tempfile.TemporaryDirectory(prefix="dpu-minimal-") as folder:
        root = Path(folder, "root")
        create_system(root, args.release, (*REQUIRED, *OPTIONAL) if args.optional else REQUIRED)
        copy_project(root)
        code = run(root, args.command or ["make", "test"])
        _keep_audited_requests(root)
        if stray := stray_files(root):
            print(f"error: The command wrote outside the clone and the cache: {', '.join(stray)}", file=sys.stderr)
            return 1
    return code


def create_system(root, release, packages):
    debs.bootstrap(release, packages, root)
    for program in (root / "usr/bin").glob("dpkg*"):
        program.unlink()
    (root / "run/systemd").mkdir(exist_ok=True)  # a booted system has it, and systemd-analyze needs it
    for name in _NETWORK_FILES:
        if Path("/", name).exists():
            shutil.copy(Path("/", name), root / name)
    with (root / "etc/passwd").open("a") as accounts:
        accounts.write(f"user:x:{USER_ID}:{USER_ID}::/{HOME}:/bin/bash\n")


def copy_project(root):
    command = ["git", "ls-files", "-z", "--cached", "--others", "--exclude-standard"]
    listed = artifacts.step("listing the project's files", command, cwd=directories.REPOSITORY)
    for name in listed.split("\0")[:-1]:
        source = directories.REPOSITORY / name
        if os.path.lexists(source):  # git also lists a file whose deletion is not staged
            (root / CLONE / name).parent.mkdir(parents=True, exist_ok=True)
            shutil.copy(source, root / CLONE / name, follow_symlinks=False)
    artifacts.step("giving the copy to the user", ["chown", "-R", f"{USER_ID}:{USER_ID}", root / HOME])


def run(root, command):
    """Return the exit code of a command. Unlike chroot, bubblewrap still lets it create user namespaces."""
    environment = {name: os.environ[name] for name in _VARIABLES if name in os.environ}
    environment |= {"HOME": f"/{HOME}", "PATH": "/usr/local/bin:/usr/bin:/bin", "LANG": "C.UTF-8"}
    mounts = ["--bind", root, "/", "--dev-bind", "/dev", "/dev", "--proc", "/proc", "--ro-bind", "/sys", "/sys"]
    for name in _FIXTURES:
        if name in os.environ:
            environment[name] = f"/mnt/{name}"
            mounts += ["--ro-bind", os.environ[name], environment[name]]
    sandbox = ["bwrap", *mounts, "--unshare-pid", "--die-with-parent", "--chdir", f"/{CLONE}"]
    as_user = ["setpriv", f"--reuid={USER_ID}", f"--regid={USER_ID}", "--clear-groups", "--inh-caps=-all"]
    return subprocess.run([*sandbox, *as_user, *command], env=environment, check=False).returncode


def stray_files(root):
    """Return what the home directory has beside the clone and the cache."""
    found = {path.relative_to(root) for folder in (HOME, CACHE.parent) for path in (root / folder).glob("*")}
    return sorted(f"/{path}" for path in found - {CLONE, CACHE, CACHE.parent})


def _keep_audited_requests(root):
    """The last phase of `make test-more` also checks the requests of `make test`."""
    saved = root / CLONE / rbac_audit.SAVED_REQUESTS.relative_to(directories.REPOSITORY)
    if saved.exists():
        shutil.rmtree(rbac_audit.SAVED_REQUESTS, ignore_errors=True)
        shutil.copytree(saved, rbac_audit.SAVED_REQUESTS)


if __name__ == "__main__":
    try:
        sys.exit(main())
    except LabError as error:
        sys.exit(f"error: {error}")
