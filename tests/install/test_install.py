"""The chart on a real control plane. The pods of its Deployment and Job run as processes under their own accounts."""

import re
import shutil

import pytest
import yaml

from tests.cluster import health
from tests.install.helm import IMAGES, RELEASE
from tools import yamlfiles
from tools.lab import operator_run
from tools.lab.cluster.client import name_of
from tools.lab.lab import POOL
from tools.lab.stage import CHARTS, CONFIG, config, manifests

pytestmark = pytest.mark.long

CRD = "apiextensions.k8s.io/v1/CustomResourceDefinition", "ovnkubeconfigs.dpu.openshift.io"
SERVING = (("apps/v1/DaemonSet", "ovnkube-node", "tenant-1"), (health.MACHINE_CONFIG, health.OURS))
RBAC = "rbac.authorization.k8s.io/v1"
MONITORING = "monitoring.coreos.com/v1"
KINDS = (
    "v1/ServiceAccount", "apps/v1/Deployment", "batch/v1/Job", f"{RBAC}/ClusterRole", f"{RBAC}/ClusterRoleBinding",
    f"{RBAC}/Role", f"{RBAC}/RoleBinding", "v1/Service", f"{MONITORING}/ServiceMonitor", f"{MONITORING}/PrometheusRule",
)  # fmt: skip
UNINSTALL = ("uninstall", RELEASE, "-n", RELEASE, "--wait")


@pytest.fixture
def serving(site):
    """An installed release that serves a tenant. It is reused between tests if it still exists."""
    stage, admin = site.stage, site.stage.lab.infra.admin
    stage.lab.repair()
    if not site.helm("list", "-q", "-n", RELEASE):
        operator_run.namespace(admin, "tenant-1")
        stage.kubeconfigs()
        site.helm.release("install", "--set", "tenants={tenant-1},monitoring=true")
    if not admin.list(CONFIG):
        admin.create(config())
    stage.wait_condition("MachineConfigApplied", "True")
    return site


def ours(admin):
    """Return the kind and name of every object that has the operator's name."""
    return {f"{kind} {name_of(item)}" for kind in KINDS for item in admin.list(kind) if RELEASE in name_of(item)}


def generations(admin):
    """Return the UID and generation of the objects that configure the DPUs, to detect any change."""
    found = [admin.get(*each)["metadata"] for each in SERVING]
    return [(meta["uid"], meta["generation"]) for meta in found]


def schema(crd):
    return crd["spec"]["versions"][0]["schema"]["openAPIV3Schema"]["properties"]["spec"]["properties"]


def test_upgrade_updates_crd_but_not_dpus(serving, tmp_path):
    admin = serving.stage.lab.infra.admin
    (before,) = admin.list("v1/Pod", RELEASE)
    served = generations(admin)
    newer = shutil.copytree(CHARTS, tmp_path / "newer")
    (file,) = newer.glob("crd/*.yaml")
    (crd,) = yamlfiles.everything(file)
    schema(crd)["news"] = {"type": "string", "description": "Only the newer version has it."}
    file.write_text(yaml.safe_dump(crd))
    serving.helm.release("upgrade", "--set", "env.NEWS=yes", chart=newer)

    admin.patch(CONFIG, "cluster", {"spec": {"news": "understood"}}, "tenant-1")
    assert serving.stage.resource()["spec"]["news"] == "understood"
    serving.stage.wait(lambda: not admin.find("v1/Pod", name_of(before), RELEASE), "the old operator to stop")
    generation = serving.stage.resource()["metadata"]["generation"]
    serving.stage.wait(
        lambda: serving.stage.resource()["status"]["observedGeneration"] == generation,
        "the new operator to reconcile the resource",
    )
    assert generations(admin) == served


def test_second_installation_is_rejected(serving):
    refused = serving.helm.run_unchecked("install", "second", str(CHARTS), "-n", "default", *IMAGES)
    assert refused.returncode == 1
    assert "cannot be imported into the current release" in refused.stderr


def test_uninstall_fails_for_a_protected_tenant(serving):
    admin = serving.stage.lab.infra.admin
    admin.patch(CONFIG, "cluster", {"spec": {"deletionProtection": "Enabled"}}, "tenant-1")
    serving.stage.wait_condition("DeletionProtected", "True")

    refused = serving.helm.run_unchecked(*UNINSTALL, "--timeout=120s")
    assert refused.returncode == 1
    assert "PodFailurePolicy" in refused.stderr, "it fails at once, and not by its timeout"
    assert "deletionTimestamp" not in serving.stage.resource()["metadata"]
    assert f"apps/v1/Deployment {RELEASE}" in ours(admin)

    serving.helm("rollback", RELEASE, "1", "-n", RELEASE)
    assert "STATUS: deployed" in serving.helm("status", RELEASE, "-n", RELEASE)

    admin.patch(CONFIG, "cluster", {"spec": {"deletionProtection": "Disabled"}}, "tenant-1")
    serving.helm(*UNINSTALL, "--timeout=120s")
    assert admin.list(CONFIG) == []


def test_uninstall_waits_for_dpus_and_keeps_crd(serving):
    """The first uninstall is interrupted. The operator stays, and a second uninstall completes the removal."""
    admin, lab = serving.stage.lab.infra.admin, serving.stage.lab
    lab.mco.pause(POOL)
    with serving.helm.running(*UNINSTALL, "--timeout=120s") as interrupted:
        serving.stage.wait(
            lambda: "the pool is paused" in serving.stage.conditions()["MachineConfigApplied"]["message"],
            "the removal to wait for the pool",
        )
        assert interrupted.poll() is None
    assert f"apps/v1/Deployment {RELEASE}" in ours(admin)

    lab.mco.pause(POOL, paused=False)
    assert "CustomResourceDefinition" in serving.helm(*UNINSTALL, "--timeout=60s")
    assert ours(admin) == set()
    assert admin.list(CONFIG) == []
    assert health.OURS not in health.rendered_from(serving.stage)


def test_reinstall_adopts_kept_tenants(serving):
    admin = serving.stage.lab.infra.admin
    served = generations(admin)
    serving.helm(*UNINSTALL, "--no-hooks")
    assert generations(admin) == served
    for item in (each for path in manifests() for each in yamlfiles.documents(path)):
        admin.apply(item)  # some administrators apply the manifests by hand
    serving.helm.release("install", "--take-ownership", "--set", "tenants={tenant-1}")
    admin.delete(*SERVING[0])
    serving.stage.wait(lambda: admin.find(*SERVING[0]), "the operator to recreate the missing objects")


def test_upgrade_does_not_wait_for_a_pod_that_never_terminates(serving, tmp_path):
    """A finalizer keeps the first pod, as a failed node does. Its chart has the strategy of version 0.2.0."""
    admin = serving.stage.lab.infra.admin
    released = shutil.copytree(CHARTS, tmp_path / "released")
    file = released / "templates" / "deployment.yaml"
    file.write_text(re.sub(r"type: RollingUpdate\n(?: {4}.*\n)+", "type: Recreate\n", file.read_text()))
    serving.helm.release("upgrade", "--reuse-values", chart=released)
    assert admin.get("apps/v1/Deployment", RELEASE, RELEASE)["spec"]["strategy"] == {"type": "Recreate"}
    (pod,) = admin.list("v1/Pod", RELEASE)
    stuck = {
        "apiVersion": "v1",
        "kind": "Pod",
        "metadata": {
            "name": "on-a-failed-node",
            "namespace": RELEASE,
            "finalizers": ["dpu-lab.invalid/failed-node"],
            **{key: pod["metadata"][key] for key in ("labels", "ownerReferences")},
        },
        "spec": {**pod["spec"], "nodeName": "", "schedulerName": "none"},
    }
    admin.create(stuck)
    admin.delete("v1/Pod", "on-a-failed-node", RELEASE)
    try:
        serving.helm.release("upgrade", "--reuse-values", "--set", "env.UPGRADED=yes")

        def leader():
            lease = admin.find("coordination.k8s.io/v1/Lease", RELEASE, "kube-system") or {}
            return lease.get("spec", {}).get("holderIdentity") or name_of(pod)

        serving.stage.wait(lambda: name_of(pod) not in leader(), "the new operator to take over")
    finally:
        admin.patch("v1/Pod", "on-a-failed-node", {"metadata": {"finalizers": None}}, RELEASE)
