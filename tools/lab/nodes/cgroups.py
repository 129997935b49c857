"""The cgroup that a node gets as its own root, in each hierarchy of cgroups v1 or in the single one of v2."""

import os
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from tools.programs.errors import LabError
from tools.programs.waiting import eventually

MOUNTS = Path("/sys/fs/cgroup")
_V1 = {"cpu", "cpuacct", "cpuset", "memory", "devices", "freezer", "blkio", "pids", "name=systemd"}
_V2 = {"cpu", "memory", "pids"}
"""The controllers that the kubelet, runc and systemd need in each version."""


def is_v2() -> bool:
    return (MOUNTS / "cgroup.controllers").exists()


def parents() -> dict[str, Path]:
    """Return the cgroups to create a node's in, by the hierarchy's controllers, such as `cpu,cpuacct`; '' for v2.

    Raises:
        LabError: a controller is not available. Enabling it would be a global setting.
    """
    own = dict(line.split(":", 2)[1:] for line in Path("/proc/self/cgroup").read_text().splitlines())
    if is_v2():
        # A cgroup with processes can't pass controllers on, unless it is the root. So the node is our sibling.
        found = {"": MOUNTS / Path(own[""]).parent.relative_to("/")}
        missing = _V2 - set((found[""] / "cgroup.subtree_control").read_text().split())
    else:
        used = [names for names in own if _V1 & set(names.split(","))]
        found = {names: MOUNTS / names.removeprefix("name=") / own[names].lstrip("/") for names in used}
        missing = _V1 - {name for names in used for name in names.split(",")}
    if missing:
        raise LabError(
            f"A kubelet needs the cgroup controllers {', '.join(sorted(missing))}, which this process can't delegate.",
            "Run this with `systemd-run --scope --property=Delegate=yes`, and not in a container.",
        )
    return found


@contextmanager
def delegated(name: str, owner: int) -> Iterator[dict[str, Path]]:
    """Create cgroups that belong to the user `owner`, and remove them and all that is below them after the block."""
    groups = {controllers: parent / name for controllers, parent in parents().items()}
    try:
        for controllers, group in groups.items():
            group.mkdir()
            if "cpuset" in controllers.split(","):  # in v1, a new cpuset is empty and accepts no process
                for file in ("cpuset.cpus", "cpuset.mems"):
                    (group / file).write_text((group.parent / file).read_text())
            for path in (group, *group.iterdir()):
                os.chown(path, owner, owner)
        yield groups
    finally:
        for group in groups.values():
            _remove(group)


def _remove(group: Path) -> None:
    def removed() -> bool:
        for folder, _, _ in os.walk(group, topdown=False):
            Path(folder).rmdir()
        return True

    # A cgroup is busy until the kernel has released its last process.
    eventually(removed, f"the cgroup {group} to be empty", retry=(OSError,))
