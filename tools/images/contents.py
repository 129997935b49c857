"""Read an image's contents from its OCI archive. Nothing is run or mounted, so any architecture works."""

import json
import re
import tarfile
from collections import Counter
from dataclasses import dataclass
from pathlib import Path
from typing import Any

_SITE = "/site-packages/"
_OURS = "dpu_"
_NATIVE_MODULE = re.compile(r"\.cpython-\w+-(\w+)-linux-\w+\.so$")


@dataclass(frozen=True)
class Image:
    """An image with its layers flattened.

    Args:
        config: the OCI configuration: architecture, user, entry point and labels.
        files: all files by path, without the leading `/`. Later layers override earlier ones.
        pulled: the size of the compressed layers in bytes.
    """

    config: dict[str, Any]
    files: dict[str, tarfile.TarInfo]
    pulled: int

    @property
    def labels(self) -> dict[str, str]:
        labels: dict[str, str] = self.config["config"]["Labels"]
        return labels

    def size(self) -> int:
        """Return the total size of all files in bytes."""
        return sum(file.size for file in self.files.values())

    def machines(self) -> set[str]:
        """Return the machines, such as `aarch64`, of the compiled modules in Python's own library and in packages."""
        return {found[1] for path in self.files if (found := _NATIVE_MODULE.search(path))}

    def parts(self) -> tuple[int, Counter[str], int]:
        """Return the size in bytes of the base image, of each Python package, and of this project's code."""
        packages: Counter[str] = Counter()
        base = ours = 0
        for path, file in self.files.items():
            if not path.startswith("opt/app/"):
                base += file.size
                continue
            package = path.partition(_SITE)[2].partition("/")[0].partition("-")[0] or "bin"
            if package.startswith(_OURS):
                ours += file.size
            else:
                packages[package] += file.size
        return base, packages, ours


def read(archive: Path) -> Image:
    """Read the single image in an OCI archive."""
    with tarfile.open(archive) as outer:

        def blob(digest: str) -> Any:
            return outer.extractfile("blobs/" + digest.replace(":", "/"))

        index = json.load(outer.extractfile("index.json"))  # type: ignore[arg-type]
        manifest = json.load(blob(index["manifests"][0]["digest"]))
        files: dict[str, tarfile.TarInfo] = {}
        for layer in manifest["layers"]:
            with tarfile.open(fileobj=blob(layer["digest"])) as inner:
                files |= {name: file for file in inner if (name := file.name.removeprefix("./").rstrip("/"))}
        return Image(
            json.load(blob(manifest["config"]["digest"])), files, sum(layer["size"] for layer in manifest["layers"])
        )
