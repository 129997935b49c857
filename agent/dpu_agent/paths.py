"""Where the machine's files are for this process: on the machine itself, or in the agent's container.

/sys, /proc, /run and /dev are bound into the container (and into the early stage's root) as themselves, so they are
read where they are. All else, above all /etc, /usr and /opt, is the machine's only below its root, which is mounted at
/host there. /host/run is not used: the early stage's bind of / does not bring what is mounted below it.
"""

import errno
import os
import stat
import sys
from dataclasses import dataclass
from pathlib import Path, PurePosixPath

_INIT_ROOT = Path("/proc/1/root")
_MOUNTED = Path("/host")
_ENTER = """
import os, sys, warnings  # of which os.execvp has need, and which the other root may lack
root, *command = sys.argv[1:]
os.chroot(root)
os.chdir("/")
try:
    os.execvp(command[0], command)
except OSError as error:
    sys.exit(f"{command[0]}: {error.strerror}")
"""
_LINKS = 40  # as many symbolic links as the kernel follows for one path (ELOOP)


@dataclass(frozen=True, slots=True)
class Paths:
    """The machine's folders.

    Args:
        root: the machine's root; `/`, or `/host` in the container.
        sys: the machine's /sys.
        proc: the machine's /proc, of the process ids of the machine.
        run: the machine's /run.

    """

    root: Path
    sys: Path = Path("/sys")
    proc: Path = Path("/proc")
    run: Path = Path("/run")

    def file(self, path: str) -> Path:
        """Where a file of the machine is, by its path there.

        Raises:
            OSError: see `below`.

        """
        return self.run / path.removeprefix("/run/") if path.startswith("/run/") else below(self.root, path)


def below(root: Path, path: str) -> Path:
    """A path of the machine, below its root, with its symbolic links followed as the machine would follow them.

    An absolute link (`/etc/systemd/system/x -> /usr/lib/…`) would lead into the container's own files otherwise.
    The path need not exist.

    Raises:
        OSError: ELOOP, too many links.

    """
    waiting = [*reversed(PurePosixPath(path).parts)]
    found, followed = root, 0
    while waiting:
        part = waiting.pop()
        if part in ("/", "//"):
            found = root
        elif part == "..":
            found = found.parent if found != root else root
        else:
            try:
                target = (found / part).readlink()
            except OSError:  # no link, or not there at all: whoever opens it learns that
                found /= part
                continue
            followed += 1
            if followed > _LINKS:
                raise OSError(errno.ELOOP, os.strerror(errno.ELOOP), path)
            waiting.extend(reversed(target.parts))
    return found


def regular_file(path: Path, limit: int) -> bytes | None:
    """What a file holds, one byte more than the limit at most; None where something else than a regular file is there.

    Raises:
        OSError: it can't be read, or is a folder.

    """
    # Not blocking: a FIFO in the file's place would hold up whoever opens it.
    descriptor = os.open(path, os.O_RDONLY | os.O_NONBLOCK | os.O_CLOEXEC)
    try:
        with os.fdopen(descriptor, "rb", closefd=False) as file:
            return file.read(limit + 1) if stat.S_ISREG(os.fstat(descriptor).st_mode) else None
    finally:
        os.close(descriptor)


def default_root() -> Path:
    """`/host` in a container (or the early stage's root) where the machine's root is mounted there, else `/`.

    Process 1 is the machine's own (the container shares its process ids), so its root tells which is which.
    """
    return _MOUNTED if _same(_INIT_ROOT, _MOUNTED) and not _same(_INIT_ROOT, Path("/")) else Path("/")


def command_prefix(root: Path) -> tuple[str, ...]:
    """What runs a command among the machine's own files, with its mounts.

    It is Python that changes the root, since a small image has neither `chroot` nor `nsenter`. It goes to the root of
    process 1 and not to /host, although both are the same folder: all the machine's mounts are below the former, and udevadm
    and systemctl, which do nothing in a chroot, take it for the root that it is (newer systemd compares mounts, not only
    inodes).
    """
    if root == Path("/"):
        return ()
    return (sys.executable, "-ISc", _ENTER, str(_INIT_ROOT if _same(_INIT_ROOT, root) else root))


def _same(one: Path, other: Path) -> bool:
    try:
        return os.path.samestat(one.stat(), other.stat())
    except OSError:
        return False  # not there, or (of process 1) not ours to look at
