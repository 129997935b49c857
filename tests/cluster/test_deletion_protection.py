"""What the real API server does with a deletion while hosts are handed over."""

import subprocess

import pytest

from dpu_operator import cli
from dpu_operator.plan.conditions.removing import LEFT_ON_DPUS
from tests.cluster import health
from tests.cluster.spec_hosts_site import FIRST, SECOND, site
from tools import yamlfiles
from tools.lab.cluster.client import kind_of, name_of
from tools.lab.operator_run import namespace
from tools.lab.stage import CHARTS, CONFIG
from tools.programs import binaries

__all__ = ["site"]

RESOURCE = ("okc/cluster", "-n=tenant-1")
NAMESPACE = ("namespace/tenant-1",)
DELETIONS = (
    RESOURCE,
    (*RESOURCE, "--cascade=foreground"),
    (*RESOURCE, "--cascade=orphan"),
    ("--raw=/apis/dpu.openshift.io/v1/namespaces/tenant-1/ovnkubeconfigs",),
    NAMESPACE,
)
DRY_RUN = "--dry-run=server"
ALL_HOSTS = "dpu-host-0, dpu-host-1 and dpu-host-2"


def delete(stage, *words):
    kubectl = (binaries.path("kubectl"), f"--kubeconfig={stage.lab.infra.admin_kubeconfig}")
    return subprocess.run([*kubectl, "delete", "--wait=false", *words], capture_output=True, text=True, check=False)


def set_spec(stage, **fields):
    stage.lab.infra.admin.patch(CONFIG, "cluster", {"spec": fields}, "tenant-1")


def wait_for_response(stage, message):
    """Wait for the API server's cache of the resource, from which the policies for namespaces read."""
    stage.wait(lambda: message in delete(stage, *NAMESPACE, DRY_RUN).stderr, f"the response {message!r}", 60)


def is_released(stage, words):
    """Return whether a deletion would succeed, with only the notice of what stays on the DPUs."""
    done = delete(stage, *words, DRY_RUN)
    return done.returncode == 0 and [LEFT_ON_DPUS in line for line in done.stderr.splitlines()] == [True]


def assert_protected(stage, hosts):
    message = f"provides the network of {hosts}. Take the hosts back"
    wait_for_response(stage, message)
    for words in DELETIONS:
        done = delete(stage, *words)
        assert done.returncode == 1, words
        assert message in done.stderr, words
        assert "Warning" not in done.stderr, words
    assert "deletionTimestamp" not in stage.resource()["metadata"]


def test_deletion_without_the_field_only_warns(stage):
    warning = f"takes the pod network from {ALL_HOSTS}."
    wait_for_response(stage, warning)
    for words in (RESOURCE, NAMESPACE):
        done = delete(stage, *words, DRY_RUN)
        assert done.returncode == 0
        assert warning in done.stderr
    assert "DeletionProtected" not in stage.conditions()


def test_protection_outlasts_the_tenant_and_the_operator(stage):
    set_spec(stage, deletionProtection="Enabled")
    assert_protected(stage, ALL_HOSTS)
    assert cli.main(["delete-all", "--yes", f"--infra-kubeconfig={stage.lab.infra.admin_kubeconfig}"]) == 3

    namespace(stage.lab.infra.admin, "unrelated")
    assert delete(stage, "namespace/unrelated").stderr == ""

    stage.process.terminate()
    assert_protected(stage, ALL_HOSTS)

    stage.lab.tenant.proxy.set("cut")
    stage.process.start()
    stage.wait_condition("TenantClusterApiServerUnreachable", "True")
    assert_protected(stage, ALL_HOSTS)

    set_spec(stage, deletionProtection="Disabled")
    assert delete(stage, *RESOURCE, DRY_RUN).returncode == 0


def test_missing_policy_is_reported(stage):
    admin = stage.lab.infra.admin
    policy = yamlfiles.everything(CHARTS / "policies/deletion.yaml")[0]
    set_spec(stage, deletionProtection="Enabled")
    admin.delete(kind_of(policy), name_of(policy))
    try:
        stage.wait_condition("Degraded", "True", reason="ProtectionNotEnforced", contains="kubectl apply")
    finally:
        admin.apply(policy)
    stage.wait_condition("DeletionProtected", "True")
    stage.wait(lambda: delete(stage, *RESOURCE, DRY_RUN).returncode == 1, "the policy to be in force again")


@pytest.mark.timeout(600)
def test_protection_lasts_from_hand_over_to_take_back(site):
    stage = site.stage
    site.consent()
    set_spec(stage, deletionProtection="Enabled")
    stage.wait_condition("DeletionProtected", "True")
    stage.wait(lambda: is_released(stage, RESOURCE), "the notice", 60)

    site.hold_in_reboot(names=[FIRST])
    assert_protected(stage, FIRST)
    site.release()
    site.wait("HostsMoved")

    site.lab.credentials.install()
    assert site.command("prepare", "--yes") == 0
    assert site.command("hand-over", SECOND, "--yes", "--timeout=3m") == 0
    assert_protected(stage, f"{FIRST} and {SECOND}")

    site.set_hosts(takeBack=[FIRST, SECOND])
    site.wait("HostsMoved")
    assert is_released(stage, RESOURCE), "docs/remove.md waits only for that condition"
    stage.wait(lambda: is_released(stage, NAMESPACE), "the namespace to be released")
    assert delete(stage, *RESOURCE).returncode == 0
    stage.wait(lambda: health.gone(stage), "the resource to be gone", 120)
