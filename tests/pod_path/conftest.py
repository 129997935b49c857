"""Fixtures: a site with real neighbours, one for each module, because its network is that of the test's thread."""

import pytest

from tests.pod_path.lab import traffic
from tests.pod_path.lab.pod_path_site import opened


@pytest.fixture(scope="module")
def site(request, tmp_path_factory):
    """A site whose host starts as an ordinary worker. The module's `TENANT_OPTIONS` are passed to `add-tenant`."""
    with opened(tmp_path_factory.mktemp("site"), *getattr(request.module, "TENANT_OPTIONS", ())) as running:
        yield running


@pytest.fixture
def served(site):
    """The host is handed over, and all paths work."""
    if not site.is_handed_over():
        site.hand_over()
    site.wait_dpu_pod()
    traffic.check(site, "through the DPU")
