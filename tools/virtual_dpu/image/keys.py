"""Cache keys: hashes of an artifact's inputs."""

import hashlib
from collections.abc import Iterable
from pathlib import Path


def digest(*parts: str | bytes) -> str:
    """Return a short hash of the parts."""
    total = hashlib.sha256()
    for part in parts:
        content = part.encode() if isinstance(part, str) else part
        total.update(f"{len(content)}:".encode())
        total.update(content)
    return total.hexdigest()[:16]


def of_files(files: Iterable[Path], base: Path) -> str:
    """Return a short hash of the files' names, contents and executable bits."""
    parts: list[str | bytes] = []
    for file in sorted(files):
        parts += [str(file.relative_to(base)), file.read_bytes(), str(file.stat().st_mode & 0o100)]
    return digest(*parts)


def tree(folder: Path) -> list[Path]:
    """Return all files under a directory, except those in `__pycache__`."""
    return [file for file in folder.rglob("*") if file.is_file() and "__pycache__" not in file.parts]
