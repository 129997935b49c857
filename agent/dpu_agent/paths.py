"""Locates the machine's files, whether the agent runs directly on the machine or in a container.

/sys, /proc, /run and /dev are bind-mounted at the same paths in the container and in the early stage's root. Everything
else, notably /etc, /usr and /opt, is below the machine's root, which is mounted at /host. /host/run is not used,
because the early stage's bind mount of / is not recursive.
"""

import errno
import os
import stat
import sys
from contextlib import suppress
from pathlib import Path, PurePosixPath
from typing import NamedTuple

_INIT_ROOT = Path("/proc/1/root")
_MOUNTED = Path("/host")
_ENTER = """
import os, sys, warnings  # os.execvp imports warnings, which the new root may lack
root, *command = sys.argv[1:]
os.chroot(root)
os.chdir("/")
try:
    os.execvp(command[0], command)
except OSError as error:
    sys.exit(f"{command[0]}: {error.strerror}")
"""
_LINKS = 40  # as many symbolic links as the kernel follows for one path (ELOOP)


class Paths(NamedTuple):
    """The machine's directories.

    Args:
        root: the machine's root; `/`, or `/host` in the container.
        sys: the machine's /sys.
        proc: the /proc of the host PID namespace.
        run: the machine's /run.

    """

    root: Path
    sys: Path = Path("/sys")
    proc: Path = Path("/proc")
    run: Path = Path("/run")

    def file(self, path: str) -> Path:
        """Translate a path on the machine to a path for this process.

        Raises:
            OSError: see `below`.

        """
        return self.run / path.removeprefix("/run/") if path.startswith("/run/") else below(self.root, path)


def below(root: Path, path: str) -> Path:
    """Resolve a path on the machine below `root`, following symlinks as the machine would.

    Otherwise an absolute symlink (`/etc/systemd/system/x -> /usr/lib/…`) would lead to the container's own files. The
    path need not exist.

    Raises:
        OSError: ELOOP, too many links.

    """
    waiting = [*reversed(PurePosixPath(path).parts)]
    found = root
    followed = 0
    while waiting:
        part = waiting.pop()
        if part in ("/", "//"):
            found = root
        elif part == "..":
            found = found.parent if found != root else root
        else:
            try:
                target = (found / part).readlink()
            except OSError:  # not a symlink, or missing, which the caller finds out on opening it
                found /= part
                continue
            followed += 1
            if followed > _LINKS:
                raise OSError(errno.ELOOP, os.strerror(errno.ELOOP), path)
            waiting.extend(reversed(target.parts))
    return found


def regular_file(path: Path, limit: int) -> bytes | None:
    """Read at most `limit + 1` bytes of a file. Return None if it is not a regular file.

    Raises:
        OSError: the file cannot be read, or is a directory.

    """
    # Without O_NONBLOCK, opening a FIFO would block.
    descriptor = os.open(path, os.O_RDONLY | os.O_NONBLOCK | os.O_CLOEXEC)
    try:
        with os.fdopen(descriptor, "rb", closefd=False) as file:
            return file.read(limit + 1) if stat.S_ISREG(os.fstat(descriptor).st_mode) else None
    finally:
        os.close(descriptor)


def write_atomically(path: Path, content: bytes, *, mode: int = 0o644) -> None:
    """Replace a file, so that even a power failure leaves either its old or its new content.

    Raises:
        OSError: the file cannot be written.

    """
    # A fixed name means that a file left by a crash is overwritten.
    fresh = path.with_name(f".{path.name}.new")
    try:
        path.parent.mkdir(parents=True, exist_ok=True)
        with fresh.open("wb") as file:
            file.write(content)
            file.flush()
            os.fchmod(file.fileno(), mode)
            os.fsync(file.fileno())
        fresh.replace(path)
        sync_directory(path.parent)
    except OSError:
        with suppress(OSError):
            fresh.unlink()
        raise


def sync_directory(folder: Path) -> None:
    """Write a directory's entries to the disk."""
    descriptor = os.open(folder, os.O_RDONLY | os.O_DIRECTORY | os.O_CLOEXEC)
    try:
        os.fsync(descriptor)
    finally:
        os.close(descriptor)


def default_root() -> Path:
    """Return `/host` if the machine's root is mounted there (in a container or the early stage), or else `/`.

    The container shares the host PID namespace, so the root of PID 1 is the machine's root.
    """
    return _MOUNTED if _same(_INIT_ROOT, _MOUNTED) and not _same(_INIT_ROOT, Path("/")) else Path("/")


def user_file(name: str) -> Path:
    """Return the file that the user means by a name on the command line.

    The launcher (systemd/usr/local/bin/dpu-agent) changes the root, and passes the user's directory in DPU_AGENT_CWD.
    A name that the machine lacks is used as it is, so that /dev/stdin and /host/… work too.

    Raises:
        OSError: see `below`.

    """
    directory = os.environ.get("DPU_AGENT_CWD")
    found = Paths(default_root()).file(str(PurePosixPath(directory, name))) if directory else None
    return found if found and found.exists() else Path(name)


def command_prefix(root: Path) -> tuple[str, ...]:
    """Return the command prefix that runs a command in the machine's root, with its mounts.

    Python does the chroot, because a minimal image has neither `chroot` nor `nsenter`. It enters the root of PID 1
    instead of /host, although both are the same directory, for two reasons. All of the machine's mounts are visible
    there. And udevadm and systemctl, which do nothing in a chroot, accept it as the real root (newer systemd compares
    mounts as well as inodes).
    """
    if root == Path("/"):
        return ()
    return (sys.executable, "-ISc", _ENTER, str(_INIT_ROOT if _same(_INIT_ROOT, root) else root))


def _same(one: Path, other: Path) -> bool:
    try:
        return os.path.samestat(one.stat(), other.stat())
    except OSError:
        return False  # missing, or no permission to access the root of PID 1
