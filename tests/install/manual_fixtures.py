"""The clusters and files with which a reader of the manual starts."""

import pytest

from tests.cluster.host_drains import SHOP
from tests.install.reader import Reader
from tests.install.shell import Shell
from tools.lab.cluster import mco
from tools.lab.cluster.client import name_of
from tools.lab.lab import DPUS, POOL

OFFLOAD_CONFIG = ("v1/ConfigMap", "hardware-offload-config", "openshift-network-operator")
DPU_LABELS = ("network.operator.openshift.io/dpu", "node-role.kubernetes.io/dpu-worker")
ADD_TENANT = "dpu-operator add-tenant -f tenant-1.yaml --tenant-kubeconfig tenant-admin.kubeconfig"
WITH_EARLIER_RELEASE = (
    *("## Wait for the DPUs", "## From 0.4.0", "## From 0.3.0"),
    *("## Before you roll back", "## After the rollback", "## To 0.3.0"),
)
"""The sections that `test_last_release.py` and `test_release_0_3_0.py` follow."""


@pytest.fixture
def stage(site):
    """Two clusters without the objects that the docs create. Tenant hosts can reboot, and their pods can be evicted."""
    lab = site.stage.lab
    lab.credentials.remove()
    lab.infra.admin.delete(mco.POOL, POOL)
    for name in DPUS:
        as_joined = {"metadata": {"labels": dict.fromkeys(DPU_LABELS)}, "spec": {"taints": None}}
        lab.infra.admin.patch("v1/Node", name, as_joined)
    lab.tenant.admin.apply({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": SHOP}})
    lab.start_hosts()
    return site.stage


@pytest.fixture
def reader(site, stage, tmp_path):
    """A reader with the files that the docs assume: one from the tenant's administrator, the others from a registry."""
    (tmp_path / "tenant-admin.kubeconfig").write_text(stage.lab.tenant.admin_kubeconfig.read_text())
    shell = Shell(site.helm, tmp_path)
    shell.record_push()
    return Reader(shell, elsewhere=("### By OLM", *WITH_EARLIER_RELEASE))


def pods_on(stage, host):
    """Return the workload pods."""
    return [name_of(pod) for pod in stage.lab.tenant.admin.list("v1/Pod", SHOP, fields=f"spec.nodeName={host}")]
