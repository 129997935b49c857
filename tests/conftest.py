"""Settings and fixtures for all tests."""

import gc
import logging
import os
import sys

import pytest
from hypothesis import settings

from tools.programs import workstation

pytest_plugins = ["tests.unavailable"]

os.environ["PATH"] = workstation.search_path()
# Many containers disable bytecode caching. Every worker and subprocess would then recompile its modules.
sys.dont_write_bytecode = False
os.environ.pop("PYTHONDONTWRITEBYTECODE", None)
# No test may reach the developer's own tenant.
os.environ.pop("DPU_TENANT_KUBECONFIG", None)
os.environ.pop("DPU_TENANT_CONTEXT", None)
# Several control planes share few processors. With one thread each, they need a tenth less CPU time.
os.environ.setdefault("GOMAXPROCS", "1")

# No deadline, because timings on a busy machine mean nothing. Use the same examples on every run, so that a change does
# not fail by chance on an unrelated one.
settings.register_profile("few", deadline=None, max_examples=25, derandomize=True)
settings.register_profile("many", deadline=None, max_examples=200, derandomize=True)
settings.load_profile("few")


def pytest_runtest_setup(item):
    if item.get_closest_marker("long") and not os.environ.get("LONG_TESTS"):
        pytest.skip("too slow for every change; `make test-all` or LONG_TESTS=1 runs it")


@pytest.hookimpl(wrapper=True)
def pytest_collection():
    """Exclude the thousands of collected tests from garbage collection, since they live until the end."""
    gc.disable()
    try:
        return (yield)
    finally:
        gc.freeze()
        gc.enable()


@pytest.fixture(scope="session", autouse=True)
def own_kubectl_cache(tmp_path_factory):
    """Otherwise kubectl leaves a folder for each test cluster in the user's ~/.kube."""
    os.environ["KUBECACHEDIR"] = str(tmp_path_factory.mktemp("kubectl-cache"))


@pytest.fixture(autouse=True)
def own_log():
    """Remove log handlers that in-process programs added, because they write to this test's captured stderr."""
    yield
    root = logging.getLogger()
    for handler in root.handlers[:]:
        if type(handler) is logging.StreamHandler:  # pytest's own handlers are subclasses
            root.removeHandler(handler)
