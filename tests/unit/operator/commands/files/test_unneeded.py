"""Unneeded objects are removed from a dump before it is parsed. A needed object must never be removed."""

import json

import pytest
from hypothesis import given
from hypothesis import strategies as st

from dpu_operator.commands.files import yaml_files
from dpu_operator.commands.files.unneeded import blank_unneeded
from tests import libyaml as yaml

NEEDED = {"ConfigMap", "Node"}
TEXTS = st.sampled_from(
    ["", "x", "kind: ConfigMap", "a\nkind: Pod\n- b\n", "---\nkind: Node", "- kind: Pod", "# no", "é"]
)
OBJECTS = st.builds(
    lambda kind, name, space, text: {
        "apiVersion": "v1",
        "data": {"a": text, "namespace": "y"},
        "kind": kind,
        "metadata": {"annotations": {"b": text}, "name": name, **space},
        "z": [text],
    },
    st.sampled_from(["ConfigMap", "Node", "Pod", "Event"]),
    st.sampled_from("abc"),
    st.sampled_from([{}, {"namespace": "x"}, {"namespace": "y"}]),
    TEXTS,
)


def written(objects, layout):
    """Serialize the objects in one of the layouts of `oc get -o yaml`, `oc adm inspect`, people or other tools."""
    match layout:
        case "documents":
            return yaml.safe_dump_all(objects, explicit_start=True)
        case "list":
            return yaml.safe_dump({"apiVersion": "v1", "items": objects, "kind": "List", "metadata": {}})
        case "typed list":
            items = [
                {key: value for key, value in each.items() if key not in ("kind", "apiVersion")} for each in objects
            ]
            kind = objects[0]["kind"] if objects else "Pod"
            return yaml.safe_dump({"apiVersion": "v1", "kind": f"{kind}List", "items": items}, sort_keys=False)
        case "windows":
            return yaml.safe_dump_all(objects, explicit_start=True).replace("\n", "\r\n")
        case "flow":
            return yaml.safe_dump_all(objects, explicit_start=True, default_flow_style=True)
    return "\n---\n".join(json.dumps(each, indent=2) for each in objects)


def needed(text, path, kinds, *spaces):
    path.write_text(text, encoding="utf-8", newline="")
    read = yaml_files.objects(path, kinds, *spaces)
    return [each for each in read if each["kind"] in NEEDED and each["metadata"].get("namespace") != "y"]


@pytest.mark.parametrize(
    "layout",
    [
        pytest.param("documents", marks=pytest.mark.exhaustive),
        "list",
        pytest.param("typed list", marks=pytest.mark.exhaustive),
        pytest.param("windows", marks=pytest.mark.exhaustive),
        pytest.param("flow", marks=pytest.mark.exhaustive),
        pytest.param("json", marks=pytest.mark.exhaustive),
    ],
)
@given(objects=st.lists(OBJECTS, max_size=5))
def test_needed_objects_are_read_in_any_layout(tmp_path_factory, layout, objects):
    path = tmp_path_factory.getbasetemp() / f"{layout}.yaml"
    text = written(objects, layout)
    everything = needed(text, path, None)
    assert needed(text, path, NEEDED) == everything
    assert needed(text, path, NEEDED, {"x"}) == everything


@pytest.mark.parametrize("layout", ["documents", "list", "windows"])
def test_unneeded_kinds_are_blanked_in_place(layout):
    text = written(
        [{"apiVersion": "v1", "kind": kind, "metadata": {"name": "a"}} for kind in ("Pod", "Node", "Pod")], layout
    )
    left = blank_unneeded(text, NEEDED)
    assert (text.count("Pod"), left.count("Pod"), left.count("Node")) == (2, 0, 1)
    assert left.count("\n") == text.count("\n")
    assert left.split("\n").index(next(line for line in left.split("\n") if "kind: Node" in line)) == text[
        : text.index("kind: Node")
    ].count("\n")


@pytest.mark.parametrize("layout", ["documents", "list", "typed list", "windows"])
def test_other_namespaces_are_blanked(layout):
    spaces = ({"namespace": "x"}, {"namespace": "y"}, {})
    objects = [
        {"apiVersion": "v1", "data": {"namespace": "y"}, "kind": "ConfigMap", "metadata": {"name": f"n{at}", **space}}
        for at, space in enumerate(spaces)
    ]
    left = blank_unneeded(written(objects, layout), NEEDED, {"x"})
    assert [f"n{at}" in left for at in range(3)] == [True, False, True]


def test_typed_list_of_another_kind_is_blanked():
    assert blank_unneeded("kind: PodList\nitems:\n- metadata: {name: a}\n", NEEDED).strip() == ""


@pytest.mark.parametrize(
    "text",
    [
        "kind: Pod\nkind: Node\n",  # two objects without a line between them: refused, and not overlooked
        "metadata: {}\n",
        "{kind: Pod}\n",
        "kind: &kind Pod\n",
        "kind: >\n  Pod\n",
        "items:\n  - kind: Pod\nkind: List\n",
        "items:\n- kind: Pod\n  metadata: &m {name: a}\n- kind: Node\n  metadata: *m\nkind: List\n",
    ],
)
def test_unknown_layout_is_left_to_the_parser(text):
    assert blank_unneeded(text, NEEDED) == text
