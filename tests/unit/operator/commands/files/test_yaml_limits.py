"""Small files that would take unbounded time or memory are rejected."""

import contextlib
import os

import pytest
from hypothesis import given
from hypothesis import strategies as st

from dpu_operator.commands.files import yaml_files
from dpu_operator.commands.files.resource_file import load_config
from dpu_operator.commands.files.yaml_limits import ALIAS_LIMIT, DEPTH_LIMIT, NUMBER_LIMIT
from dpu_operator.commands.render import folder
from dpu_shared.errors import UserError

NODE = "apiVersion: v1\nkind: Node\nmetadata: {name: a}\n"
NESTED = {
    "JSON": lambda depth: "[" * depth + "]" * depth,
    "flow": lambda depth: "--- " + "[" * depth + "]" * depth,
    "block": lambda depth: "- " * depth + "a",
    "alias": lambda depth: f"- &a {'[' * 50}{']' * 50}\n- {'[' * (depth - 51)}*a{']' * (depth - 51)}",
}
PIECES = ("a: ", "- ", "[", "]", "{", "}", ",", "\n", "  ", "&a ", "*a", "<<: ", "? ", "---\n", "x", "0x", "!!bool ",
          "!!int ", "!!timestamp ", "!!set ", "kind: ", "kind: List\nitems: ", NODE)  # fmt: skip


def saved(directory, text):
    path = directory / "object.yaml"
    path.write_text(text)
    return path


@pytest.mark.parametrize("style", NESTED)
def test_nesting_is_read_up_to_the_limit(tmp_path, style):
    assert yaml_files.documents(saved(tmp_path, NESTED[style](DEPTH_LIMIT)))
    with pytest.raises(UserError, match=f"object.yaml is nested too deeply .* {DEPTH_LIMIT} levels"):
        yaml_files.documents(saved(tmp_path, NESTED[style](DEPTH_LIMIT + 1)))


def test_brackets_in_a_comment_hide_no_nesting(tmp_path):
    with pytest.raises(UserError, match="nested too deeply"):
        yaml_files.documents(saved(tmp_path, "# " + "]" * 200_000 + "\n" + "[" * 150_000))


def test_brackets_in_a_string_are_not_nesting(tmp_path):
    assert yaml_files.documents(saved(tmp_path, f"a: '{'[' * 10_000}'"))


def test_aliases_expand_up_to_the_limit(tmp_path):
    def aliases(count):
        return saved(tmp_path, f"- &a [{'x,' * 999}]\n" + "- *a\n" * count)

    assert yaml_files.documents(aliases(ALIAS_LIMIT // 1000))
    with pytest.raises(UserError, match=f"aliases that expand to more than {ALIAS_LIMIT} values"):
        yaml_files.documents(aliases(ALIAS_LIMIT // 1000 + 3))


@pytest.mark.parametrize("level", ["{{kind: List, items: [{}]}}", "{{<<: [{}]}}"], ids=["lists", "merge keys"])
@pytest.mark.parametrize("read", [load_config, yaml_files.objects])
def test_nested_aliases_are_rejected(tmp_path, level, read):
    levels = (f"- &a{n + 1} " + level.format(",".join([f"*a{n}"] * 9)) for n in range(12))
    with pytest.raises(UserError, match="aliases that expand"):
        read(saved(tmp_path, "\n".join(["- &a0 {a: b}", *levels])))


def test_numbers_are_read_up_to_the_limit(tmp_path):
    assert yaml_files.documents(saved(tmp_path, "a: " + "0x".ljust(NUMBER_LIMIT, "f")))
    with pytest.raises(UserError, match=f"number of more than {NUMBER_LIMIT} characters"):
        yaml_files.documents(saved(tmp_path, "a: " + "0x".ljust(NUMBER_LIMIT + 1, "f")))


@pytest.mark.parametrize("value", ["!!bool maybe", "!!timestamp soon", "!!int ''"])
def test_value_that_does_not_match_its_tag_is_rejected(tmp_path, value):
    with pytest.raises(UserError, match="is not valid YAML"):
        yaml_files.documents(saved(tmp_path, f"a: {value}"))


def test_namespace_must_not_be_a_list(tmp_path):
    saved(tmp_path, NODE.replace("name: a", "name: a, namespace: []"))
    with pytest.raises(UserError, match="namespace is not a string"):
        folder.load(tmp_path)


def test_pipe_in_a_folder_is_rejected(tmp_path):
    os.mkfifo(tmp_path / "pipe.yaml")
    with pytest.raises(UserError, match=r"pipe\.yaml is not a regular file"):
        folder.load(tmp_path)


@given(text=st.lists(st.sampled_from(PIECES), max_size=12).map("".join))
def test_any_file_is_read_or_rejected(tmp_path_factory, text):
    directory = tmp_path_factory.getbasetemp() / "any-yaml"
    directory.mkdir(exist_ok=True)
    saved(directory, text)
    with contextlib.suppress(UserError):
        folder.load(directory)
