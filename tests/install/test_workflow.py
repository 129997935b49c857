"""The workflow for a public forge is valid, and calls the targets that contributors and `.ci/run` call."""

import re

from tests.install import commands
from tests.unit.docpages import ROOT
from tools.programs import packages

WORKFLOW = ROOT / ".github/workflows/ci.yaml"


def targets(path):
    return {name for line in re.findall(r"\bmake ([a-z -]+)", path.read_text()) for name in line.split()}


def test_workflow_passes_actionlint():
    assert commands.run(packages.packaged_or_own("actionlint"), WORKFLOW, cwd=ROOT).stdout == ""


def test_workflow_calls_the_same_targets():
    assert targets(WORKFLOW) == {"check", "docs", *targets(ROOT / ".ci/run")}
