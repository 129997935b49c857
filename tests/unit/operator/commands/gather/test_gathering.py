"""Gathered data is written once and completely, as YAML that every parser reads the same way."""

import subprocess
import tarfile

import pytest
import yaml
from hypothesis import given
from hypothesis import strategies as st

from dpu_operator import cli
from dpu_operator.commands.files.yaml_text import as_yaml
from dpu_operator.commands.gather.destinations import destination
from dpu_shared.errors import UserError
from dpu_shared.yaml_loader import SafeLoader


def test_a_folder_and_an_archive_have_the_same_files(tmp_path):
    for name in ("case", "packed.tar.gz"):
        with destination(tmp_path / name) as to:
            to.write("infra/version", "1\n")
            to.write("summary.json", "{}\n")
    with tarfile.open(tmp_path / "packed.tar.gz") as archive:
        assert archive.getnames() == ["packed", "packed/infra", "packed/infra/version", "packed/summary.json"]
    subprocess.run(["tar", "-xf", tmp_path / "packed.tar.gz", "-C", tmp_path], check=True)
    for name in ("case", "packed"):
        assert (tmp_path / name / "infra/version").read_text() == "1\n"
    assert sorted(path.name for path in tmp_path.iterdir()) == ["case", "packed", "packed.tar.gz"]


def test_nothing_is_overwritten(tmp_path):
    (tmp_path / "mine").write_text("kept")
    (tmp_path / "mine.tar.gz").write_text("kept")
    for path in (tmp_path, tmp_path / "mine.tar.gz", tmp_path / "mine", tmp_path / "mine/in"):
        with pytest.raises(UserError):
            destination(path)
    late = destination(tmp_path / "late.tgz")
    (tmp_path / "late.tgz").write_text("kept")
    with pytest.raises(UserError), late:
        late.write("a", "b")
    assert {path.read_text() for path in tmp_path.iterdir()} == {"kept"}


def test_nonempty_destination_is_rejected_first(tmp_path, capsys):
    (tmp_path / "mine").write_text("kept")
    assert cli.main(["gather", "--dest", str(tmp_path), "--kubeconfig", "there-is-none"]) == 1
    assert f"{tmp_path} is not empty." in capsys.readouterr().err


def test_interrupted_archive_leaves_no_file(tmp_path):
    to = destination(tmp_path / "a.tar.gz")
    to.write("a", "b")
    to.__exit__(KeyboardInterrupt, KeyboardInterrupt(), None)
    assert list(tmp_path.iterdir()) == []


def test_ambiguous_strings_are_quoted():
    """Some YAML parsers read 1e5 as a number and y as a boolean."""
    for value in (
        "1e5",
        "12e45678",
        "0o14",
        "y",
        "n",
        "no",
        "1_000",
        "12:30",
        "2026-12-21",
        "null",
        "",
        " a",
        "=",
        ".5",
        "- a",
    ):
        assert as_yaml({"a": value}) == f'---\na: "{value}"\n'
    assert as_yaml({"a": ["x y", {"b": "c:d"}], "e": "f\n  g\n"}) == "---\na:\n- x y\n- b: c:d\ne: |\n  f\n    g\n"


def test_a_number_with_an_exponent_stays_a_number():
    for value in (5e-324, -1e16, 1e300, 1.5e-7):
        assert yaml.safe_load(as_yaml({"a": value})) == {"a": value}


TEXT = st.text(max_size=9) | st.text("ab-:#\n\t '\"|>&*!%@`?{}[],=\\01eE.~yn_\x85\u2028\ufeff😀", max_size=9)
DATA = st.recursive(
    st.none() | st.booleans() | st.integers() | st.floats(allow_nan=False, allow_infinity=False) | TEXT,
    lambda inner: st.lists(inner, max_size=4) | st.dictionaries(TEXT, inner, max_size=4),
    max_leaves=12,
)


@pytest.mark.exhaustive
@given(st.dictionaries(TEXT, DATA, max_size=4))
def test_any_data_round_trips(data):
    assert yaml.load(as_yaml(data), SafeLoader) == data


def written(place):
    """Return the content of each file of a folder or an archive."""
    if place.is_dir():
        return {str(path.relative_to(place)): path.read_text() for path in place.rglob("*") if path.is_file()}
    with tarfile.open(place) as archive:
        files = [each for each in archive if each.isfile()]
        return {each.name.partition("/")[2]: archive.extractfile(each).read().decode() for each in files}


@pytest.mark.parametrize("name", ["case", "case.tar.gz"])
@pytest.mark.parametrize("path", ["../x", "a/../../x", "{tmp}/x", "a//x", "./x", "", "a\0", "..\\x", "a\x1b"])
def test_path_that_leaves_the_destination_is_rejected(tmp_path, name, path):
    with destination(tmp_path / name) as to, pytest.raises(UserError, match="inside the destination"):
        to.write(path.format(tmp=tmp_path), "text")
    assert written(tmp_path / name) == {}
    assert list(tmp_path.iterdir()) == [tmp_path / name]


@pytest.mark.parametrize("name", ["case", "case.tar.gz"])
def test_long_and_colliding_names_lose_no_file(tmp_path, name):
    long = "n" * 5000
    paths = ["a.yaml", "a.yaml", "A.yaml", "a~1.yaml", "a.yaml/b.yaml", "c.yaml/d.yaml", "c.yaml"]
    paths += [f"{long}/{long}{number}.yaml" for number in (1, 2, 2)]
    with destination(tmp_path / name) as to:
        for number, path in enumerate(paths):
            to.write(path, f"{number}\ud800")
    found = written(tmp_path / name)
    assert sorted(found.values()) == [f"{number}?" for number in range(len(paths))]
    assert found["a.yaml"] == "0?"
    assert len({path.lower() for path in found}) == len(paths)
    assert all(path.endswith(".yaml") and max(map(len, path.split("/"))) <= 255 for path in found)


@pytest.mark.parametrize("character", "\0\x1b\r\x7f\x85\x9b\u061c\u200e\u200f\u2028\u202e\u2066\u2069\uffff", ids=ascii)
def test_yaml_escapes_control_characters_faithfully(character):
    data = {character: f"a{character}", "block": f"a\nb{character}\n"}
    assert character not in as_yaml(data)
    assert yaml.safe_load(as_yaml(data)) == data
