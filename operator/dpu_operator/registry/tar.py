"""One file out of a tar archive that comes in pieces, gzipped or not, in bounded memory and bounded work.

`tarfile` wants to read by itself, from something that blocks; here the pieces come from a network and are pushed in.
"""

import zlib
from collections.abc import Iterator

from dpu_operator.registry.errors import RegistryError

BLOCK = 512
PIECE = 256 * 1024
"""Bytes that are unpacked at once."""
NAME_LIMIT = 64 * 1024
"""Bytes of a header that names the next file."""
RECORD_LIMIT = 256
"""Records of a pax header that are searched for the name. Real headers have fewer than ten."""
GZIP = b"\x1f\x8b"
ZSTD = b"\x28\xb5\x2f\xfd"
_GZIP_WINDOW = 31  # zlib's number for gzip with the largest window
_FILE_TYPES = (b"0", b"\0", b"7")


class Unpacker:
    """Undoes gzip where it is one, and refuses to unpack without end.

    Args:
        limit: bytes of unpacked content at most.

    """

    def __init__(self, limit: int) -> None:
        self._left = limit
        self._head: bytes | None = b""
        self._zlib = zlib.decompressobj(_GZIP_WINDOW)
        self._gzip = False

    def feed(self, data: bytes) -> Iterator[bytes]:
        """Some more of the content; gives what that unpacks to, in pieces.

        Raises:
            RegistryError: it is no gzip after all, compressed in another way, or too much.

        """
        if self._head is not None:
            self._head += data
            if len(self._head) < len(ZSTD):
                return
            data, self._head = self._head, None
            self._gzip = data.startswith(GZIP)
            if data.startswith(ZSTD):
                raise RegistryError("a layer is compressed with zstd, which is not supported")
        for piece in self._inflated(data) if self._gzip else (data,):
            self._left -= len(piece)
            if self._left < 0:
                raise RegistryError("a layer unpacks to more than can be a release's")
            yield piece

    def _inflated(self, data: bytes) -> Iterator[bytes]:
        try:
            while data and not self._zlib.eof:
                yield self._zlib.decompress(data, PIECE)
                data = self._zlib.unconsumed_tail
        except zlib.error:
            pass
        else:
            return
        raise RegistryError("a layer is not valid gzip")


class Finder:
    """Looks for one regular file in a tar archive.

    Args:
        path: of the file, without a leading slash.
        limit: bytes that it may have.

    """

    def __init__(self, path: str, *, limit: int) -> None:
        self._path = path
        self._limit = limit
        self._head = b""
        self._skip = 0
        self._rest = -1
        self._long_name = bytearray()
        self._naming = b""
        self._next_name = ""
        self._content = bytearray()
        self.found: bytes | None = None
        """The file's content, once it has come in whole."""
        self._over = False

    @property
    def done(self) -> bool:
        """Whether nothing that follows can matter."""
        return self._over

    def feed(self, data: bytes) -> None:
        """Some more of the archive.

        Raises:
            RegistryError: it is no tar archive, or the file is too long.

        """
        view = memoryview(data)
        while view and not self._over:
            if self._rest >= 0:
                view = self._take(view)
            elif self._skip:
                jump = min(self._skip, len(view))
                self._skip -= jump
                view = view[jump:]
            else:
                wanted = BLOCK - len(self._head)
                self._head += bytes(view[:wanted])
                view = view[wanted:]
                if len(self._head) == BLOCK:
                    head, self._head = self._head, b""
                    self._header(head)

    def _take(self, view: memoryview) -> memoryview:
        """Content that is kept: of the file, or of a header that names the next one."""
        target = self._long_name if self._naming else self._content
        piece = view[: self._rest]
        target += piece
        self._rest -= len(piece)
        if not self._rest:
            self._rest = -1
            if self._naming:
                self._next_name = _name_in(bytes(self._long_name), self._naming) or self._next_name
                self._naming = b""
            else:
                self.found, self._over = bytes(self._content), True
        return view[len(piece) :]

    def _header(self, head: bytes) -> None:
        if not head.strip(b"\0"):
            self._over = True
            return
        size, kind = _size(head), head[156:157]
        padding = -size % BLOCK
        if kind in {b"x", b"L"}:
            self._start(size, kind)
            self._long_name.clear()
            self._skip = padding
            return
        if kind in {b"K", b"g"}:
            self._skip = size + padding
            return
        name, self._next_name = self._next_name or _name(head), ""
        if kind in _FILE_TYPES and name.removeprefix("./").lstrip("/") == self._path:
            self._start(size, b"")
            return
        self._skip = size + padding

    def _start(self, size: int, naming: bytes) -> None:
        limit = NAME_LIMIT if naming else self._limit
        if size > limit:
            raise RegistryError(f"a file of a layer, or its name, is longer than {limit} bytes")
        self._naming, self._rest = naming, size
        if not size and not naming:
            self.found, self._over = b"", True
        elif not size:
            self._rest, self._naming = -1, b""


def _size(head: bytes) -> int:
    """The length of an entry, whose header must be in order: its checksum is what tells a tar archive from noise."""
    try:
        told = int(head[148:156].strip(b"\0 ") or b"-1", 8)
        # longer than 8 GiB comes as a binary number, which nothing here can have
        size = int(head[124:136].strip(b"\0 ") or b"0", 8)
    except ValueError:
        told = size = -1
    if size < 0 or told != sum(head[:148]) + sum(b" " * 8) + sum(head[156:]):
        raise RegistryError("a layer is not a tar archive")
    return size


def _name(head: bytes) -> str:
    name = _text(head[:100])
    # only POSIX's own format has a prefix there
    prefix = _text(head[345:500]) if head[257:263] == b"ustar\0" else ""
    return f"{prefix}/{name}" if prefix else name


def _text(field: bytes) -> str:
    return field.partition(b"\0")[0].decode(errors="replace")


def _name_in(content: bytes, kind: bytes) -> str:
    """The name that a GNU long name or a pax header gives to the next entry; empty where it gives none."""
    if kind == b"L":
        return _text(content)
    for _ in range(RECORD_LIMIT):
        length = content[:20].partition(b" ")[0]
        if not length.isdigit() or not 0 < int(length) <= len(content):
            break
        record, content = content[len(length) + 1 : int(length)], content[int(length) :]
        if record.startswith(b"path="):
            return record[5:].rstrip(b"\n").decode(errors="replace")
    return ""
