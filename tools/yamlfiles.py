"""Read YAML into plain objects. It uses libyaml because OpenShift's CRDs total a megabyte."""

from collections.abc import Iterator
from pathlib import Path

import yaml

from tools.lab.cluster.client import Object

_LOADER: type[yaml.SafeLoader] | type[yaml.CSafeLoader] = getattr(yaml, "CSafeLoader", yaml.SafeLoader)


def documents(path: Path) -> Iterator[Object]:
    """Yield the objects in a file, expanding any List into its items."""
    for document in yaml.load_all(path.read_text(), Loader=_LOADER):
        if not document:
            continue
        if str(document.get("kind", "")).endswith("List") and "items" in document:
            yield from document["items"]
        else:
            yield document


def everything(path: Path) -> list[Object]:
    """Return the objects in a file, or in all YAML files under a directory in file name order."""
    files = [path] if path.is_file() else sorted([*path.rglob("*.yaml"), *path.rglob("*.yml")])
    return [item for file in files for item in documents(file)]
