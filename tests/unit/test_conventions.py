"""Repository conventions that no linter checks."""

import ast
import operator
import re
import subprocess
import sys
import sysconfig
from collections import Counter
from pathlib import Path

import pytest

from dpu_shared import __version__
from tests import libyaml as yaml

ROOT = Path(__file__).parents[2]
PRODUCTS = ("operator/dpu_operator", "agent/dpu_agent", "shared/dpu_shared")
LINE_LIMIT = 600


def modules():
    return [path for product in PRODUCTS for path in sorted((ROOT / product).rglob("*.py"))]


def test_operator_directory_does_not_shadow_stdlib():
    """An __init__.py there would break every Python program that is started in the repository's root."""
    assert not (ROOT / "operator" / "__init__.py").exists()
    code = "import operator; print(operator.__file__)"
    done = subprocess.run([sys.executable, "-c", code], cwd=ROOT, capture_output=True, text=True, check=True)
    assert Path(done.stdout.strip()).parent == Path(sysconfig.get_path("stdlib"))
    assert operator.add(1, 1) == 2


@pytest.mark.parametrize("folder", ["operator", "agent", "shared"])
def test_workspace_directories_are_not_packages(folder):
    assert not (ROOT / folder / "__init__.py").exists()


def test_modules_stay_within_the_size_limit():
    lengths = {str(path.relative_to(ROOT)): len(path.read_text(encoding="utf-8").splitlines()) for path in modules()}
    assert len(lengths) > 40
    assert {name: length for name, length in lengths.items() if length > LINE_LIMIT} == {}


def test_each_value_has_its_own_assignment():
    rendered = ROOT / "operator/dpu_operator/hosts/verify/probe.py"  # its text is part of a pod
    combined = [
        f"{path.relative_to(ROOT)}:{node.lineno}"
        for path in modules()
        if path != rendered
        for node in ast.walk(ast.parse(path.read_text(encoding="utf-8")))
        if isinstance(node, ast.Assign) and isinstance(node.targets[0], ast.Tuple) and isinstance(node.value, ast.Tuple)
    ]
    assert combined == [], "split each `a, b = x, y` into two statements"


def test_public_class_name_has_one_meaning_in_the_operator():
    sources = (path.read_text(encoding="utf-8") for path in (ROOT / PRODUCTS[0]).rglob("*.py"))
    names = Counter(name for source in sources for name in re.findall(r"^class ([A-Z]\w*)", source, re.MULTILINE))
    assert len(names) > 100
    assert [name for name, count in names.items() if count > 1] == []


def test_chart_has_the_project_version():
    chart = yaml.safe_load((ROOT / "charts/dpu-network-operator/Chart.yaml").read_text(encoding="utf-8"))
    assert (chart["version"], chart["appVersion"]) == (__version__, __version__), "run `make bundle catalog`"


def test_changelog_starts_with_the_project_version():
    headings = re.findall(r"^## (\S+)", (ROOT / "CHANGELOG.md").read_text(encoding="utf-8"), re.MULTILINE)
    assert next(each for each in headings if each != "Unreleased") == __version__


def test_no_requirement_names_a_host():
    """A lock file that names its author's package index does not work for anyone else."""
    files = [path for path in (ROOT / "requirements").rglob("*") if path.is_file()]
    assert [path for path in files if path.suffix == ".txt"]
    named = [
        path.name for path in files if re.search(r"https?://|--(extra-)?index-url", path.read_text(encoding="utf-8"))
    ]
    assert named == []
    assert "uv.lock" in (ROOT / ".gitignore").read_text(encoding="utf-8").split(), (
        "it names hosts, and is not committed"
    )


def test_every_requirement_has_its_hash():
    for path in (ROOT / "requirements").glob("*.txt"):
        text = path.read_text(encoding="utf-8").replace("\\\n", " ")
        pinned = [line for line in text.splitlines() if re.match(r"[A-Za-z0-9]", line)]
        assert [line for line in pinned if "==" not in line or "--hash=sha256:" not in line] == []
