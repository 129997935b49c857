"""Validates values by the schema in the OVNKubeConfig's CRD.

It implements only the keywords and CEL rules that the CRD uses. test_crd_schema.py fails if the CRD gains another.
"""

import re
from collections.abc import Callable, Collection, Mapping
from difflib import get_close_matches
from functools import cache
from pathlib import Path
from typing import Any

import yaml

from dpu_operator.model.kinds import Obj
from dpu_shared.errors import UserError
from dpu_shared.yaml_loader import SafeLoader

CRD = Path(__file__).parents[2] / "crd/ovnkubeconfigs.dpu.openshift.io.yaml"
"""The folder is a symbolic link to that of the chart. A wheel contains the file itself."""
_TYPES: Mapping[str, Any] = {"object": dict, "array": list, "string": str, "integer": int, "boolean": bool}
_TYPE_NAMES = {bool: "a boolean", int: "a number", float: "a number", type(None): "empty"}
_SIZES = {"maxLength": "characters", "maxItems": "items", "maxProperties": "entries"}
_CEL_RULES: Mapping[str, Callable[[Any], object]] = {
    "self == oldSelf": lambda _: True,  # applies only to updates
    "!(self in ['master', 'worker', 'arbiter'])": lambda pool: pool not in ("master", "worker", "arbiter"),
    "!has(self.evictAfterSeconds) || has(self.taintHosts)":
        lambda fields: "evictAfterSeconds" not in fields or "taintHosts" in fields,
    "(has(self.matchLabels) && size(self.matchLabels) > 0) || "
    "(has(self.matchExpressions) && size(self.matchExpressions) > 0)":
        lambda selector: selector.get("matchLabels") or selector.get("matchExpressions"),
    "(self.operator in ['In', 'NotIn']) == (has(self.values) && size(self.values) > 0)":
        lambda term: (term["operator"] in ("In", "NotIn")) == bool(term.get("values")),
}  # fmt: skip


@cache
def load_spec() -> Obj:
    """Return the schema of `spec`."""
    (version,) = yaml.load(CRD.read_bytes(), Loader=SafeLoader)["spec"]["versions"]  # noqa: S506 - it is safe
    return dict(version["schema"]["openAPIV3Schema"]["properties"]["spec"])


def compile_rule(rule: str) -> Callable[[Any], object]:
    """Return the Python equivalent of a CEL rule, or raise KeyError."""
    if pattern := re.fullmatch(r"self\.matches\('([^'\\]*)\$'\)", rule):
        return re.compile(rf"{pattern[1]}\Z").search  # Python's $ would also match before a final newline
    return _CEL_RULES[rule]


def without_nulls(fields: Obj) -> Obj:
    return {key: value for key, value in fields.items() if value is not None}


def with_defaults(value: Any, schema: Obj) -> Any:
    """Fill in the defaults. An object that has no default itself, such as `spec.hosts`, stays as written."""
    if "properties" not in schema:
        return value
    stated = without_nulls(value)
    return stated | {
        key: with_defaults(stated.get(key, field["default"]), field)
        for key, field in schema["properties"].items()
        if "default" in field
    }


def validate(path: Path, name: str, value: Any, schema: Obj) -> None:
    """Raise a UserError for the first violation in the field `name` of the file `path`."""
    if problem := _value_problem(value, schema):
        message, hint = problem
        raise UserError(f"In {path}, {name} {message}.", hint)
    if fields := schema.get("properties"):
        reject_unknown_fields(path, f"{name}.", value, fields)  # first, because a missing field may be misspelled
        value = without_nulls(value)
        _require_fields(path, name, value, schema)
    _validate_items(path, name, value, schema)
    _validate_rules(path, name, value, schema)  # last, because the rules rely on the items' types


def _require_fields(path: Path, name: str, value: Obj, schema: Obj) -> None:
    for key in schema.get("required", ()):
        if key not in value:
            raise UserError(f"The OVNKubeConfig in {path} has no {name}.{key}.", f"Add {name}.{key}.")


def _validate_items(path: Path, name: str, value: Any, schema: Obj) -> None:
    if isinstance(value, dict):
        fields = schema.get("properties")
        for key, item in value.items():
            validate(path, f"a key of {name}", key, {"type": "string", "minLength": 1})
            item_schema = fields[key] if fields else schema["additionalProperties"]
            validate(path, f"{name}.{key}", item, item_schema)
    elif isinstance(value, list):
        for index, item in enumerate(value):
            validate(path, f"{name}[{index}]", item, schema["items"])


def _validate_rules(path: Path, name: str, value: Any, schema: Obj) -> None:
    for rule in schema.get("x-kubernetes-validations", ()):
        is_satisfied = compile_rule(rule["rule"])
        if is_satisfied(value):
            continue
        # The CRD's messages have the form "<field> <problem>: <remedy>".
        field, _, rest = rule["message"].partition(" ")
        message, _, remedy = rest.partition(": ")
        subject = f"{name}.{field}" if field in schema.get("properties", ()) else name
        hint = remedy[0].upper() + remedy[1:] if remedy else f"Add or remove {field}."
        raise UserError(f"In {path}, {subject} {message.rstrip('.')}.", hint)


def reject_unknown_fields(
    path: Path, prefix: str, mapping: Obj, fields: Collection[str], shown: Collection[str] = ()
) -> None:
    """Raise a UserError with the closest valid field, or else with those in `shown`, by default all."""
    by_lower = {field.lower(): field for field in fields}
    for key in (key for key in mapping if key not in fields):
        hint = f"Valid fields: {', '.join(shown or fields)}."
        if close := get_close_matches(str(key).lower(), by_lower, n=1, cutoff=0.75):
            hint = f"The closest valid field is {by_lower[close[0]]}."
        raise UserError(f"In {path}, {prefix}{key} is not a field of an OVNKubeConfig.", hint)


def _value_problem(value: Any, schema: Obj) -> tuple[str, str] | None:
    """Check a value's type, range and size, but not its members. Return the problem and its remedy."""
    expected = _TYPES[schema["type"]]
    if (choices := schema.get("enum")) and value not in choices:
        return f"must be {', '.join(choices[:-1])} or {choices[-1]}", "Write one of these exact values."
    if expected is int and not (type(value) is int and schema["minimum"] <= value <= schema["maximum"]):
        return f"must be an integer from {schema['minimum']} to {schema['maximum']}", "Write such a number, unquoted."
    if not isinstance(value, expected):
        what = _TYPE_NAMES.get(type(value), "not a string")
        keys = f" Valid fields: {', '.join(schema['properties'])}." if "properties" in schema else ""
        return {
            str: (f"is {what}", "Use a string, in quotes if YAML would read it as another type."),
            bool: ("must be true or false", "Write it without quotes."),
            list: ("must be a list", "Put the items in brackets, as in [a, b], even if there is only one."),
            dict: ("must be a mapping", f"Write indented `key: value` lines below it.{keys}"),
        }[expected]
    for keyword, unit in _SIZES.items():
        if keyword in schema and len(value) > schema[keyword]:
            return f"has {len(value)} {unit}", f"Write at most {schema[keyword]}."
    if "minLength" in schema and len(value) < schema["minLength"]:
        return "is too short", f"Write {schema['minLength']} or more characters."
    return None
