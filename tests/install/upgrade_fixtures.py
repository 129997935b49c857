"""A site for each test, on which an earlier release is installed and serves hosts."""

import pytest

from tests.cluster.host_drains import SHOP
from tests.install.earlier_releases import Agents, Release
from tests.install.install_site import openshift_site
from tools.lab.tenant.credentials import HOSTS
from tools.programs import binaries

ADMIN = "tenant-admin.kubeconfig"


@pytest.fixture
def site(tmp_path_factory):
    """Earlier releases have other roles, so their requests prove nothing about today's."""
    binaries.require_newest_kubernetes()  # a tenant of release 4.23 has MutatingAdmissionPolicies
    with openshift_site(tmp_path_factory.mktemp("site"), audited=False) as made:
        yield made


@pytest.fixture
def stage(site):
    lab = site.stage.lab
    lab.credentials.remove()
    lab.tenant.admin.apply({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": SHOP}})
    return site.stage


@pytest.fixture
def agents(stage):
    with Agents(stage) as running:
        yield running


def install(name, site, reader):
    """Install a release, and prepare its first tenant's file and mapping."""
    release = Release.unpack(name, reader.shell.folder / "earlier")
    release.install(site)
    newer_fields = "  deletionProtection: Enabled\n  maintenance:\n    taintHosts: Enabled\n"
    reader.run_block("cat > tenant-1.yaml", **{newer_fields: ""})
    reader.run_block("kubectl annotate node dpu-$i")
    return release


def wait_until_served(stage, reader):
    stage.wait(lambda: stage.resource()["status"]["state"] == "Ready", "the first column to show Ready", timeout=180)
    stage.wait(
        lambda: reader.run_block("hosts list --tenant").count("  Served") == len(HOSTS), "all hosts", timeout=120
    )
