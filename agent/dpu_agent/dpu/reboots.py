"""A persistent record of the consecutive boots in which the agent requested a reboot.

Without it, an agent whose early stage cannot fix the problem would request a reboot after every boot.
"""

import json
from contextlib import suppress
from pathlib import Path

from dpu_agent.paths import below

FILE = "/var/lib/dpu-network-operator/reboots.json"
_KEPT = 8
"""Maximum number of boots to record."""


def count_requests(root: Path, boot_id: str) -> int:
    """Return the number of earlier boots in the file. A corrupt file counts as empty."""
    return len([each for each in _read(root) if each != boot_id])


def record(root: Path, boot_id: str, *, requested: bool) -> None:
    """Record that this boot requests a reboot, or clear the record. Write errors are ignored."""
    known = _read(root)
    with suppress(OSError):
        path = below(root, FILE)
        if not requested:
            if known:
                path.unlink()
        elif boot_id not in known:
            fresh = path.with_name(f".{path.name}.new")
            fresh.write_text(json.dumps({"boots": [*known, boot_id][-_KEPT:]}) + "\n", encoding="utf-8")
            fresh.replace(path)


def _read(root: Path) -> list[str]:
    try:
        return [str(each) for each in json.loads(below(root, FILE).read_text(encoding="utf-8"))["boots"]]
    except (OSError, ValueError, TypeError, KeyError, RecursionError):
        return []
