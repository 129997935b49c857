"""A DPU keeps serving its host when its token is withdrawn."""

import pytest

from tests.pod_path.lab import traffic

TENANT_OPTIONS = ("--dpu-credential=token",)

pytestmark = pytest.mark.usefixtures("served")


def test_served_dpu_loses_its_token_without_a_restart(site):
    container = site.dpu_container_id()
    assert site.run("add-tenant", "--dpu-credential=certificate", "--yes").returncode == 0
    public = {"anonymous", "ca.crt", "kubeconfig", "server", "tenant-id"}
    site.wait(lambda: set(site.in_dpu_pod("ls", "/tenant-bootstrap").split()) == public, "the removal of the token")
    traffic.check_new_pod(site, "without the token")
    assert site.dpu_container_id() == container
