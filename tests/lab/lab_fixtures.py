"""Pytest fixtures for the lab. One lab serves the whole session.

Tests that inject faults use `lab`, which undoes them afterwards. Import the fixtures in a conftest.py with `from
tests.lab.lab_fixtures import lab, running_lab`. Several conftest.py files may do so, and they share one lab.
"""

import os
import shutil

import pytest

from tests import rbac_audit
from tools.lab.lab import Lab
from tools.programs import binaries

_shared = []


@pytest.fixture(scope="session")
def running_lab(request, tmp_path_factory):
    """Both clusters, started once per session, with the newest Kubernetes if any selected test needs it."""
    if _shared:
        # Another conftest.py has also imported this fixture and owns the lab.
        yield _shared[0]
        return
    needs_newest = any(item.get_closest_marker("newest_kubernetes") for item in request.session.items)
    if needs_newest and os.environ.get("LONG_TESTS"):
        binaries.require_newest_kubernetes()
    folder = tmp_path_factory.mktemp("lab")
    with Lab(folder) as lab:
        _shared.append(lab)
        try:
            yield lab
        finally:
            _shared.remove(lab)
    rbac_audit.save_requests(lab)
    for data in ("infra/etcd", "tenant/etcd"):
        shutil.rmtree(folder / data, ignore_errors=True)


@pytest.fixture
def lab(running_lab):
    """The session's lab. Faults are undone after the test."""
    yield running_lab
    running_lab.repair()


@pytest.fixture
def lab_logs(running_lab):
    """The log files of the lab's processes."""
    return sorted(running_lab.folder.rglob("*.log"))
