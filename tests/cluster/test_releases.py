"""A real API server accepts every field of the objects rendered for each release."""

import copy
import dataclasses
import subprocess

import pytest
import yaml

from dpu_operator.model.clusters import TenantKey
from tests.unit.operator.plan.ovnkube import release_tenants
from tests.unit.operator.plan.plan_inputs import example_infra, planned, with_kubeconfig, with_object
from tools.programs import binaries

NAMESPACE = "rendered"
WEBHOOK = {"metadata": {"name": "network-node-identity.openshift.io"}, "webhooks": [{"name": "node"}]}


@pytest.fixture
def namespace(lab):
    """A namespace with the labels that docs/tenant-accounts.md requires."""
    labels = {"pod-security.kubernetes.io/enforce": "privileged"}
    lab.infra.admin.apply({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": NAMESPACE, "labels": labels}})
    return NAMESPACE


@pytest.mark.parametrize("identity", [False, True], ids=["plain", "node-identity"])
@pytest.mark.parametrize("minor", release_tenants.RELEASES)
def test_rendered_objects_pass_strict_validation(lab, namespace, tmp_path, minor, *, identity):
    """A strict server-side dry run fails on unknown or duplicate fields and on invalid values."""
    infra = example_infra(ovnKubeImage="quay.example.com/ovn-kubernetes@sha256:" + "0" * 64)
    config = copy.deepcopy(infra.config)
    config["metadata"]["namespace"] = namespace
    tenant = release_tenants.tenant_at_release(minor)
    if identity:
        tenant = with_object(tenant, TenantKey.IDENTITY_WEBHOOK, WEBHOOK)
    plan = planned(tenant, with_kubeconfig(dataclasses.replace(infra, config=config)))
    assert plan.desired.problems == ()
    file = tmp_path / "rendered.yaml"
    file.write_text(yaml.safe_dump_all(list(plan.desired.objects)), encoding="utf-8")
    command = [binaries.path("kubectl"), "--kubeconfig", str(lab.infra.admin_kubeconfig), "apply", "-f", str(file)]
    ended = subprocess.run(
        [*command, "--server-side", "--dry-run=server", "--validate=strict"],
        capture_output=True,
        text=True,
        check=False,
    )
    # The certificate of the example's databases is a placeholder.
    error_lines = [line for line in ended.stderr.splitlines() if "failed to find any PEM data" not in line]
    assert (ended.returncode, error_lines) == (0, [])
    assert len(ended.stdout.splitlines()) == len(plan.desired.objects)


def test_strict_validation_catches_unknown_field(lab, namespace, tmp_path):
    daemon_set = copy.deepcopy(planned().daemon_set)
    daemon_set["metadata"]["namespace"] = namespace
    daemon_set["spec"]["template"]["spec"]["containers"][0]["readynessProbe"] = {}
    file = tmp_path / "rendered.yaml"
    file.write_text(yaml.safe_dump(daemon_set), encoding="utf-8")
    command = [binaries.path("kubectl"), "--kubeconfig", str(lab.infra.admin_kubeconfig), "apply", "-f", str(file)]
    ended = subprocess.run(
        [*command, "--server-side", "--dry-run=server", "--validate=strict"],
        capture_output=True,
        text=True,
        check=False,
    )
    assert ended.returncode != 0
    assert "readynessProbe" in ended.stderr
