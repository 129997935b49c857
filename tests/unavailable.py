"""A pytest plugin that skips the tests whose programs or privileges this system lacks, and says how to get them.

Such a test raises `UnavailableError`. It still fails if the variable CI is set, or if it has the marker `core`.
"""

import os

import pytest

from tools.programs import workstation
from tools.programs.errors import UnavailableError


@pytest.hookimpl(wrapper=True)
def pytest_runtest_makereport(item, call):
    report = yield
    error = call.excinfo.value if call.excinfo else None
    is_required = os.environ.get("CI") or item.get_closest_marker("core")
    if isinstance(error, UnavailableError) and not is_required:
        report.outcome = "skipped"
        report.longrepr = (str(item.path), item.location[1] + 1, error.problem)
        # Plain data, because a worker of xdist sends its reports to the process that prints the summary.
        report.unavailable = {"packages": list(error.packages), "advice": error.advice}
    return report


def pytest_terminal_summary(terminalreporter):
    skipped = terminalreporter.stats.get("skipped", [])
    needs = [report.unavailable for report in skipped if hasattr(report, "unavailable")]
    if not needs:
        return
    advice = sorted({need["advice"] for need in needs if not need["packages"]})
    if packages := {package for need in needs for package in need["packages"]}:
        advice.append(workstation.install_advice(packages))
    line = f"This system cannot run {len(needs)} of the tests. To include them, {', and '.join(advice)}."
    terminalreporter.write_line(line, yellow=True)
