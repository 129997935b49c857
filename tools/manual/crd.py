"""The fields of OVNKubeConfig, from the CRD."""

import re
from collections.abc import Iterator
from typing import Any

from tools import yamlfiles
from tools.manual.markdown import from_plain, paragraph, table
from tools.programs.directories import REPOSITORY

CRD = REPOSITORY / "charts/dpu-network-operator/crd/ovnkubeconfigs.dpu.openshift.io.yaml"

Schema = dict[str, Any]


def render(part: str) -> str:
    """Return a table for `spec` or `status`, and a section for each object in it."""
    (version,) = yamlfiles.everything(CRD)[0]["spec"]["versions"]
    return "\n\n".join(_blocks(part, version["schema"]["openAPIV3Schema"]["properties"][part]))


def _blocks(path: str, schema: Schema) -> Iterator[str]:
    fields = schema["properties"]
    required = schema.get("required", ())
    rows = [
        (f"`{name}`", _facts(each, required=name in required), _summary(f"{path}.{name}", each))
        for name, each in fields.items()
    ]
    terms = [name for name in fields if not name.islower()]  # the others are ordinary words
    if terms and path.startswith("spec"):
        yield f"<!-- search: {' '.join(terms)} -->"
    yield table(("Field", "Type", "Description"), rows)
    for name, each in fields.items():
        if "properties" in _element(each):
            yield f"### {path}.{name}"
            yield paragraph(_description(name, each))
            yield from _blocks(f"{path}.{name}", _element(each))


def _element(schema: Schema) -> Schema:
    element: Schema = schema.get("items", schema)
    return element


def _facts(schema: Schema, *, required: bool) -> str:
    kind = _element(schema)["type"]
    kind = f"list of {kind}s" if "items" in schema else "map" if "additionalProperties" in schema else kind
    return f"{kind}, required" if required else str(kind)


def _summary(path: str, schema: Schema) -> str:
    if "properties" in _element(schema):
        return f"See [{path}](#{path.replace('.', '').lower()})."
    return _description(path.rpartition(".")[2], schema)


def _description(name: str, schema: Schema) -> str:
    """Return the description without the field's name, with which it starts for `kubectl explain`."""
    text = from_plain(re.sub(rf"^{name} (is |are )?", "", schema["description"]))
    if values := schema.get("enum"):
        text = re.sub(rf"\b({'|'.join(values)})\b", r"`\1`", text)
    return text[0].upper() + text[1:]
