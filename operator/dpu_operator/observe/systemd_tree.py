"""Loads the folder `systemd/`, whose files are shipped to the DPUs."""

from collections.abc import Mapping
from pathlib import Path

from dpu_operator.plan.delivery.machineconfig import Tree, TreeFile
from dpu_shared.errors import UserError

VARIABLE = "DPU_SYSTEMD_TREE"
OURS = Path(__file__).parents[1] / "systemd"
"""Installed with the package. In a clone, it is a symlink to the top-level folder."""


def load_tree(environment: Mapping[str, str]) -> Tree:
    """Return every file except the README, by its absolute path on the DPU.

    Only the executable bit of a file's mode is used. The other bits depend on the clone's umask, and a changed mode
    would reboot every DPU.

    Args:
        environment: the process's environment. `DPU_SYSTEMD_TREE` selects another folder.

    Raises:
        UserError: the folder is missing or empty, or a file cannot be read.

    """
    chosen = environment.get(VARIABLE)
    root = Path(chosen) if chosen else OURS
    remedy = f"Set {VARIABLE} to the folder systemd/ of the DPU Network Operator's source."
    if not root.is_dir():
        raise UserError(f"The DPU's files are not at {root}.", remedy)
    tree: dict[str, TreeFile] = {}
    for path in sorted(root.rglob("*")):
        where = "/" + path.relative_to(root).as_posix()
        if path.is_dir() or where == "/README.md":
            continue
        try:
            executable = bool(path.stat().st_mode & 0o100)
            tree[where] = TreeFile(mode=0o755 if executable else 0o644, contents=path.read_bytes())
        except OSError as error:
            raise UserError(f"{path} cannot be read: {error.strerror}.", remedy) from error
    if not tree:
        raise UserError(f"The folder {root} holds no file for the DPU.", remedy)
    return tree
