"""The tests can be found from the source, and each test module stands alone."""

import ast
from collections import Counter
from functools import cache

import pytest

from tests.unit.docpages import ROOT

UNIT = ROOT / "tests/unit"
SOURCES = {
    "operator": ROOT / "operator/dpu_operator",
    "agent": ROOT / "agent/dpu_agent",
    "shared": ROOT / "shared/dpu_shared",
    "tools": ROOT / "tools",
}
WHOLE_OPERATOR = UNIT / "operator/protection"
"""These tests run all of the operator's packages together."""


def is_for_pytest(name):
    return name.startswith("test_") or name == "conftest"


@cache
def imported_names(path):
    """Return the full name of each module and member that a file imports."""
    names = []
    for node in ast.walk(ast.parse(path.read_bytes())):
        if isinstance(node, ast.Import):
            names += [alias.name for alias in node.names]
        elif isinstance(node, ast.ImportFrom):
            names += [f"{node.module}.{alias.name}" for alias in node.names]
    return names


def source_folder(test):
    program, *packages = test.parent.relative_to(UNIT).parts
    return SOURCES[program].joinpath(*packages)


def test_each_unit_test_folder_is_a_source_folder():
    tests = [test for test in UNIT.rglob("test_*.py") if test.parent not in (UNIT, WHOLE_OPERATOR)]
    assert tests
    assert {test.parent for test in tests if not source_folder(test).is_dir()} == set()


@pytest.mark.parametrize("program", SOURCES)
def test_unit_test_is_in_the_folder_of_its_module(program):
    """A `test_x.py` is about the source's `x.py` if it imports that, or if that is below the folder that it mirrors."""
    source = SOURCES[program]
    modules = list(source.rglob("*.py"))
    misplaced = {}
    for test in (UNIT / program).rglob("test_*.py"):
        namesakes = [module for module in modules if test.name == f"test_{module.name}"]
        folder = source_folder(test)
        if any(module.parent == folder for module in namesakes):
            continue
        for module in namesakes:
            name = ".".join(module.relative_to(source.parent).with_suffix("").parts)
            is_imported = any(f"{each}.".startswith(f"{name}.") for each in imported_names(test))
            if is_imported or module.is_relative_to(folder):
                misplaced[str(test.relative_to(ROOT))] = name
    assert misplaced == {}


def test_each_helper_has_its_own_name():
    names = Counter(path.stem for path in (ROOT / "tests").rglob("*.py") if not is_for_pytest(path.stem))
    del names["__init__"]
    assert names
    assert [name for name, count in names.items() if count > 1 or f"{name}s" in names] == []


@pytest.mark.parametrize("folder", ["tests", "tools"])
def test_nothing_imports_a_test_module_or_a_conftest(folder):
    """`make release-check` relies on this: after an edit of a test module, it repeats only that module."""
    found = [
        f"{path.relative_to(ROOT)}: {name}"
        for path in (ROOT / folder).rglob("*.py")
        for name in imported_names(path)
        if any(map(is_for_pytest, name.split(".")))
    ]
    assert found == [], "move what they share into a helper module"
