"""Writes the output of `gather` to a new folder or a tar archive. Existing files are never overwritten."""

import hashlib
import io
import os
import tarfile
import time
from pathlib import Path, PurePosixPath
from types import TracebackType
from typing import Protocol, Self

from dpu_shared.errors import UserError
from dpu_shared.safe_text import CONTROL

ARCHIVES = (".tar.gz", ".tgz")
NAME_LIMIT = 255
"""Maximum bytes in one path component, as on common file systems."""


class Destination(Protocol):
    """A folder or archive that receives files by relative path."""

    path: Path

    def __enter__(self) -> Self: ...

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, at: TracebackType | None
    ) -> None: ...

    def write(self, path: str, text: str) -> None:
        """Add a file."""


def destination(path: Path) -> Destination:
    """Create an archive or a folder, depending on the path's extension.

    Raises:
        UserError: it cannot be created, or it would overwrite something.

    """
    check_unused(path)
    try:
        return Archive(path) if path.name.endswith(ARCHIVES) else Folder(path)
    except OSError as error:
        raise _unusable(path, error) from None


def check_unused(path: Path) -> None:
    """Check that nothing would be overwritten, without creating anything.

    Raises:
        UserError: the archive exists, or the folder is not empty.

    """
    try:
        if path.name.endswith(ARCHIVES):
            if path.exists():
                raise UserError(f"{path} already exists.", "Name a new file with --dest: nothing is overwritten.")
        elif path.exists() and any(path.iterdir()):
            raise UserError(f"{path} is not empty.", "Name a new folder with --dest: nothing is overwritten.")
    except OSError as error:
        raise _unusable(path, error) from None


def _unusable(path: Path, error: OSError) -> UserError:
    return UserError(f"{path} cannot be created ({error.strerror}).", "Choose another path with --dest.")


class _Paths:
    """Assigns each file a path that is inside the destination and does not collide with another file."""

    def __init__(self) -> None:
        self._files: set[str] = set()
        self._entries: set[str] = set()
        """Files and folders. Both sets are in lower case."""

    def claim(self, path: str) -> str:
        """Return the path with over-long names shortened, and with a number if it is taken.

        Raises:
            UserError: the path could lead out of the destination.

        """
        parts = path.split("/")
        if {"", ".", ".."}.intersection(parts) or "\\" in path or CONTROL.search(path):
            raise UserError(
                f"The path {path[:200]!r} is not a plain path inside the destination, so it was not written.",
                "This is a bug in dpu-operator: please report it.",
            )
        folder = ""
        for part in parts[:-1]:
            folder = f"{_unused(folder, part, self._files)}/"
            self._entries.add(folder[:-1].lower())
        found = _unused(folder, parts[-1], self._entries)
        self._files.add(found.lower())
        self._entries.add(found.lower())
        return found


def _unused(folder: str, name: str, taken: set[str]) -> str:
    """Return a path in the folder that is not taken, ignoring case: archives are unpacked on macOS and Windows too."""
    found = folder + _shorten(name)
    original = PurePosixPath(name)
    number = len(taken)
    while found.lower() in taken:
        found = folder + _shorten(f"{original.stem}~{number}{original.suffix}")
        number += 1
    return found


def _shorten(name: str) -> str:
    """Cut an over-long name. A hash keeps it distinct, and the extension stays for the tools that read it."""
    raw = name.encode()
    if len(raw) <= NAME_LIMIT:
        return name
    end = f"~{hashlib.sha256(raw).hexdigest()[:16]}{PurePosixPath(name).suffix[:8]}"
    return raw[: NAME_LIMIT - len(end.encode())].decode(errors="ignore") + end


class Folder:
    def __init__(self, path: Path) -> None:
        self.path = path
        self._paths = _Paths()
        path.mkdir(parents=True, exist_ok=True)

    def __enter__(self) -> Self:
        return self

    def __exit__(self, kind: type[BaseException] | None, error: BaseException | None, at: TracebackType | None) -> None:
        """Keep the files written so far, even after an interruption."""

    def write(self, path: str, text: str) -> None:
        place = self.path / self._paths.claim(path)
        place.parent.mkdir(parents=True, exist_ok=True)
        with place.open("x", encoding="utf-8", errors="replace") as file:
            file.write(text)


class Archive:
    """A compressed tar file that contains one folder. It gets its final name only when it is complete."""

    def __init__(self, path: Path) -> None:
        self.path = path
        path.parent.mkdir(parents=True, exist_ok=True)
        self._root = path.name.removesuffix(".tgz").removesuffix(".tar.gz")
        self._part = path.with_name(f".{path.name}.{os.getpid()}")
        self._tar = tarfile.open(self._part, "x:gz", compresslevel=5)  # noqa: SIM115 - closed in __exit__
        self._folders: set[str] = set()
        self._paths = _Paths()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, kind: type[BaseException] | None, error: BaseException | None, at: TracebackType | None) -> None:
        """Move the archive to its final name, or remove it after an error."""
        self._tar.close()
        try:
            if kind is None:
                self._publish()
        except FileExistsError:
            raise UserError(
                f"{self.path} was created by another program in the meantime.",
                "Name a new file with --dest: nothing is overwritten.",
            ) from None
        finally:
            self._part.unlink(missing_ok=True)

    def _publish(self) -> None:
        """Give the archive its final name, or raise FileExistsError."""
        try:
            self.path.hardlink_to(self._part)
        except OSError:  # FAT, and many network and shared folders, have no hard links
            self.path.touch(exist_ok=False)
            self._part.replace(self.path)

    def write(self, path: str, text: str) -> None:
        """Add a file after its parent folders, because some tools create only the folders that an archive lists."""
        whole = f"{self._root}/{self._paths.claim(path)}"
        for end in (index for index, letter in enumerate(whole) if letter == "/"):
            if whole[:end] not in self._folders:
                self._folders.add(whole[:end])
                self._add(whole[:end], tarfile.DIRTYPE, 0o755)
        self._add(whole, tarfile.REGTYPE, 0o644, text.encode(errors="replace"))

    def _add(self, name: str, kind: bytes, mode: int, content: bytes = b"") -> None:
        entry = tarfile.TarInfo(name)
        entry.type = kind
        entry.mode = mode
        entry.size = len(content)
        entry.mtime = int(time.time())
        self._tar.addfile(entry, io.BytesIO(content))
