"""Private library interfaces that the two programs depend on.

These tests fail first if a new version removes one. Each such library has an upper version bound in its program's
pyproject.toml.
"""

import inspect
import re
import subprocess
import sys
import tomllib

import pytest
from ovs.db.idl import Idl
from uvicorn import Server

from tests.unit.docpages import ROOT

LIBRARIES = {"agent": ("ovs", "uvicorn"), "operator": ("aiohttp", "kopf", "kubernetes")}


def sets(where, name):
    return re.search(rf"self\.{name}\b.* = ", inspect.getsource(where)) is not None


def test_libraries_have_an_upper_version_bound():
    for folder, names in LIBRARIES.items():
        project = tomllib.loads((ROOT / folder / "pyproject.toml").read_text())["project"]
        for name in names:
            (wanted,) = (each for each in project["dependencies"] if re.match(rf"{name}\b", each))
            assert ",<" in wanted, f"{name} in {folder}/pyproject.toml"


def test_ovsdb_client_exposes_its_session():
    assert sets(Idl.__init__, "_session")


def test_uvicorn_calls_the_overridden_methods():
    source = inspect.getsource(Server)
    assert "with self.capture_signals():" in source
    assert "await self.main_loop()" in source


@pytest.mark.exhaustive
@pytest.mark.parametrize("library", ["kubernetes", "rich"])
def test_status_starts_without_slow_libraries(library):
    code = f"import sys, dpu_operator.cli, dpu_operator.commands.status.wait; print({library!r} in sys.modules)"
    result = subprocess.run([sys.executable, "-c", code], capture_output=True, text=True, check=True).stdout
    assert result == "False\n"
