"""Virtual DPU fixtures, test ordering and failure reports for this directory."""

import pytest

from tests.dpu.dpu_fixtures import describe, dpu_place, dpu_vm, running_dpu_vm, shared_dpu_vm
from tools.programs.errors import LabError
from tools.virtual_dpu.qemu.vm import DpuVm

ORDER = ("running_dpu_vm", "shared_dpu_vm", "dpu_vm")
"""Tests that use the first of these fixtures run last. Tests that use none of them run first."""

LAST_RESORT = 1200
"""Timeout per test in seconds. It excludes fixtures, which may have to build the virtual DPU."""

__all__ = ["dpu_place", "dpu_vm", "running_dpu_vm", "shared_dpu_vm"]


def pytest_collection_modifyitems(items):
    """Order the tests to reuse the virtual DPU, and add a fallback timeout for waits that have none.

    Tests that start a DPU in another process run first, because they would wait for this process's lock. The slow tests
    that reboot come next. Tests that share a DPU run together, ending with those that need it configured.
    """

    def place(item):
        fixtures = getattr(item, "fixturenames", ())
        return [*(name in fixtures for name in ORDER), "member" not in fixtures]

    items.sort(key=place)
    for item in items:
        if "/tests/dpu/" in item.path.as_posix():
            item.add_marker(pytest.mark.timeout(LAST_RESORT, func_only=True))


@pytest.hookimpl(wrapper=True)
def pytest_runtest_makereport(item):
    """Attach the guest's logs to the report of a failed test."""
    report = yield
    if report.when == "call" and report.failed:
        arguments = getattr(item, "funcargs", {})
        for vm in arguments.values():
            if isinstance(vm, DpuVm):
                try:
                    report.sections += describe(vm)
                except LabError as error:
                    report.sections.append(("the virtual DPU", f"It does not respond: {error}"))
                break
    return report
