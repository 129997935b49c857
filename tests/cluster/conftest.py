"""Fixtures for tests on real control planes. All of them share one lab and one operator installation.

- `stage`: the operator is running and tenant-1/cluster is healthy. Both are reused from test to test, and faults are
  undone before each one. These tests run first.
- `idle`: the operator is installed but stopped, and there is no OVNKubeConfig. The fixture cleans up afterwards.
"""

from pathlib import Path

import pytest

from tests.cluster import health, outage
from tests.lab.lab_fixtures import lab, lab_logs, running_lab
from tools.lab.stage import Stage
from tools.programs.ports import free_port

__all__ = ["lab", "lab_logs", "running_lab"]

_simulations = []


@pytest.hookimpl(tryfirst=True)
def pytest_collection_modifyitems(items):
    """Run the long outage test first, because it is the slowest, then the tests that share the running operator."""
    here = [index for index, item in enumerate(items) if item.path.parent == Path(__file__).parent]
    ordered = sorted((items[index] for index in here), key=lambda item: (not _cuts(item), not _shares(item)))
    for index, item in zip(here, ordered, strict=True):
        items[index] = item


@pytest.hookimpl(trylast=True)
def pytest_runtest_teardown(nextitem):
    """After the last `stage` test, stop the operator and delete its resource, which later tests do not expect."""
    if _simulations and nextitem is not None and not _shares(nextitem):
        _end(_simulations.pop())


def _cuts(item):
    return "long_outage" in getattr(item, "fixturenames", ())


def _shares(item):
    return "stage" in getattr(item, "fixturenames", ())


def _end(stage):
    health.repair(stage)
    health.clean(stage)
    if stage.process.alive():
        stage.process.terminate()


@pytest.fixture(scope="session")
def installed(running_lab):
    """Install the CRD, account and RBAC, and the namespace tenant-1 with its kubeconfig.

    The operator is not started.
    """
    certificate = running_lab.folder / "metrics"
    running_lab.infra.authority.server().write(certificate, "tls")
    metrics = ("--metrics", f"127.0.0.1:{free_port()}", "--metrics-certificate", str(certificate))
    stage = Stage(running_lab, running_lab.folder, options=metrics)
    stage.install()
    stage.tenant_namespace(kubeconfig=health.good_kubeconfig(stage))
    yield stage
    _simulations.clear()
    if stage.process.alive():
        stage.process.terminate()


@pytest.fixture
def stage(installed):
    """A running operator, with tenant-1/cluster healthy."""
    health.repair(installed)
    health.start_and_wait(installed)
    _simulations[:] = [installed]
    return installed


@pytest.fixture
def idle(installed):
    """An installed but stopped operator, with no OVNKubeConfig. Afterwards, stop it and clean up."""
    _end(installed)
    yield installed
    _end(installed)


@pytest.fixture
def long_outage(installed):
    """A second OVNKubeConfig whose tenant connection can be cut. Tests that use it must also request `stage`."""
    with outage.LongOutage(installed) as cut:
        yield cut
