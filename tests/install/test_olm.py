"""The bundle with the real OLM on a real control plane: install, serve a tenant, upgrade and uninstall.

The commands come from the documentation, except that `opm` serves the catalog directly with embedded manifests, because
no image can be unpacked here. test_bundle.py covers the bundle's own contents.
"""

import contextlib
from dataclasses import dataclass

import pytest
import yaml

from dpu_shared import __version__
from tests import rbac_audit
from tests.cluster import health
from tests.install.helm import IMAGES, RELEASE
from tests.install.install_site import Site
from tests.install.isolated import isolated_programs
from tests.install.olm import ADDRESS, CATALOGS, Olm
from tests.install.olm_bundles import OPERATOR_IMAGE, bind, texts, version
from tests.install.shell import Shell
from tests.unit.docpages import page, section
from tools.bundle import Release
from tools.lab import operator_run
from tools.lab.cluster import audit
from tools.lab.cluster.client import ApiError, Client, name_of
from tools.lab.lab import POOL
from tools.lab.stage import AGENT_IMAGE, CHARTS, CONFIG, PODS_SECRET, TENANT_ROLE, config

pytestmark = pytest.mark.long

OLM = "operators.coreos.com/v1alpha1"
CSV = f"{OLM}/ClusterServiceVersion"
MONITORING = "monitoring.coreos.com/v1"
SERVED = (
    ("apps/v1/DaemonSet", "ovnkube-node", "tenant-1"), (health.MACHINE_CONFIG, health.OURS),
    ("v1/ConfigMap", "ovnkube-config", "tenant-1"),
)  # fmt: skip
REPORTING_RESOURCES = {("ovnkubeconfigs", "status"), ("events", ""), (rbac_audit.GRANTED_BY_OLM, "")}
"""The only resources that the operator writes if everything is already in sync."""


@dataclass
class OlmSite:
    """A site with OLM, and an administrator's shell."""

    site: Site
    olm: Olm
    shell: Shell

    @property
    def admin(self):
        return self.site.stage.lab.infra.admin

    @property
    def pod(self):
        """The name of the operator's only pod."""
        (found,) = self.admin.list("v1/Pod", RELEASE)
        return name_of(found)

    def state(self, version):
        """Return the phase and reason of a version's ClusterServiceVersion."""
        status = (self.admin.find(CSV, f"{RELEASE}.v{version}", RELEASE) or {}).get("status") or {}
        return str(status.get("phase")), str(status.get("reason"))

    def phase(self, version):
        return self.state(version)[0]

    def upgradeable(self):
        """Return the status of the operator's Upgradeable condition, as OLM has recorded it."""
        found = self.admin.get("operators.coreos.com/v2/OperatorCondition", f"{RELEASE}.v{__version__}", RELEASE)
        conditions = {each["type"]: each for each in found.get("status", {}).get("conditions", [])}
        return str(conditions.get("Upgradeable", {}).get("status"))

    def wait(self, condition, what):
        """Wait with a long timeout, because an upgrade takes several reconciles of OLM's controllers."""
        self.site.stage.wait(condition, what, timeout=90)

    def served(self):
        """Return the UID and version of the objects that the DPUs use, to detect any write."""
        found = [self.admin.get(*each)["metadata"] for each in SERVED]
        return [(meta["uid"], str(meta.get("generation", meta["resourceVersion"]))) for meta in found]

    def change_and_reconcile(self, spec):
        """Change the resource's spec and wait until the operator has reconciled it."""
        stage = self.site.stage
        before = stage.resource()["metadata"]["generation"]
        self.admin.patch(CONFIG, "cluster", {"spec": spec}, "tenant-1")
        generation = stage.resource()["metadata"]["generation"]
        assert generation > before, f"the CRD has no field for {spec}"
        self.wait(
            lambda: stage.resource()["status"]["observedGeneration"] == generation,
            "the operator to reconcile the resource",
        )

    def log_text(self):
        """Return the log of all of the operator's pods."""
        return self.site.stage.process.text()

    def show_catalog(self):
        """Run the documented command that creates the CatalogSource."""
        self.shell.run(install()[1].replace("image: $REGISTRY/catalog:v1", f"address: {ADDRESS}"))

    def approve(self):
        """Run the documented commands that install the catalog's version."""
        self.shell.run(install()[2])

    def approve_without_waiting(self):
        """Like `approve`, but without waiting for the new version to run."""
        self.shell.run(install()[2].partition("kubectl wait csv/")[0])

    def roll_back(self, release):
        """Run the documented command that removes only the operator, then install another version."""
        (remove,) = texts(section(section(page("rollback.md"), "## Install the previous version"), "### By OLM"))
        self.shell.run(remove)
        self.olm.offer(release)
        self.approve()


def install():
    """Return the documented blocks: images, catalog, subscription, pull secret access and policies."""
    return texts(section(page("install.md"), "### By OLM"))


def uninstall():
    """Return the two documented commands that remove the resources and the operator."""
    (text,) = texts(section(section(page("remove.md"), "## Uninstall the operator"), "### By OLM"))
    return text.splitlines()


@pytest.fixture(scope="module")
def olm_site(site, tmp_path_factory):
    with isolated_programs(site.stage.lab.infra, tmp_path_factory.mktemp("olm")) as programs:
        olm = Olm(site.stage.lab.infra, programs)
        olm.start()
        yield OlmSite(site, olm, Shell(site.helm, tmp_path_factory.mktemp("shell")))


def test_subscribed_operator_reports_missing_permissions(olm_site):
    stage, admin = olm_site.site.stage, olm_site.admin
    olm_site.olm.offer(Release(OPERATOR_IMAGE, AGENT_IMAGE))
    olm_site.show_catalog()
    olm_site.approve()
    assert olm_site.phase(__version__) == "Succeeded"
    for kind in ("v1/Service", f"{MONITORING}/ServiceMonitor", f"{MONITORING}/PrometheusRule"):
        assert [name_of(item) for item in admin.list(kind, RELEASE) if name_of(item).startswith(RELEASE)], kind
    olm_site.shell.run(install()[3])
    olm_site.shell.run(install()[4])

    (example,) = yaml.safe_load(
        admin.get(CSV, f"{RELEASE}.v{__version__}", RELEASE)["metadata"]["annotations"]["alm-examples"]
    )
    operator_run.namespace(admin, "tenant-1")
    stage.kubeconfigs()
    example["metadata"]["namespace"] = "tenant-1"
    example["spec"]["nodeKubeConfigFile"] = PODS_SECRET
    admin.create(example)
    refused = stage.wait_condition("TenantCredentialsValid", "False", reason="SecretForbidden")
    assert f"Bind ClusterRole {TENANT_ROLE}" in refused["message"]

    olm_site.shell.run(bind())
    stage.wait_condition("MachineConfigApplied", "True")
    stage.wait_condition("OvnKubeReady", "True")
    olm_site.wait(lambda: olm_site.upgradeable() == "True", "the OperatorCondition to allow an upgrade")
    assert "Upgradeable=False RolloutUnderWay" in olm_site.log_text()


def test_operator_reads_only_its_tenants_secrets(olm_site):
    with contextlib.closing(Client(operator_run.Account(olm_site.site.stage.lab.infra).access())) as operator:
        assert operator.list("v1/Secret", "tenant-1")
        for space in (None, RELEASE, "default", "openshift-config"):
            with pytest.raises(ApiError, match="403"):
                operator.list("v1/Secret", space)


def test_helm_install_fails_next_to_olm(olm_site):
    refused = olm_site.site.helm.run_unchecked("install", RELEASE, str(CHARTS), "-n", RELEASE, *IMAGES)
    assert refused.returncode == 1
    assert "cannot be imported into the current release" in refused.stderr


def test_operator_works_without_its_catalog(olm_site):
    olm_site.olm.withdraw()
    olm_site.admin.delete(f"{OLM}/CatalogSource", RELEASE, CATALOGS)
    olm_site.wait(
        lambda: "removed client for deleted catalogsource" in olm_site.olm.log_text(),
        "OLM to notice that it is missing",
    )
    olm_site.change_and_reconcile({"maintenance": {"maxUnavailable": 2}})
    assert olm_site.phase(__version__) == "Succeeded"
    olm_site.olm.offer(Release(OPERATOR_IMAGE, AGENT_IMAGE))
    olm_site.show_catalog()


def test_upgrade_waits_for_rollout_and_spares_dpus(olm_site, tmp_path):
    stage, before = olm_site.site.stage, olm_site.pod
    stage.lab.mco.stall(POOL)
    health.set_rolling(stage)
    olm_site.wait(lambda: olm_site.upgradeable() == "False", "the OperatorCondition to report that DPUs are changing")
    served, mark = olm_site.served(), audit.now()
    olm_site.olm.offer(version("90.0.0", tmp_path, news={"maxLength": 20}))
    olm_site.approve_without_waiting()
    held = ("Pending", "OperatorConditionNotUpgradeable")
    olm_site.wait(lambda: olm_site.state("90.0.0") == held, "OLM to hold the new version back")
    assert olm_site.pod == before

    stage.lab.mco.resume()
    olm_site.wait(lambda: olm_site.phase("90.0.0") == "Succeeded", "the new version")
    olm_site.change_and_reconcile({"news": "understood"})
    assert olm_site.pod != before
    assert olm_site.served() == served
    log, user = stage.lab.infra.audit_log, stage.account.user
    assert {
        (each.resource, each.subresource) for each in audit.writes(log, user=user, since=mark)
    } <= REPORTING_RESOURCES
    refused = [each for each in audit.requests(log, user=user, since=mark) if each.code == 403]
    assert [str(each) for each in refused if each.resource != rbac_audit.GRANTED_BY_OLM] == []


def test_bad_upgrades_are_blocked_or_rolled_back(olm_site, tmp_path):
    served, before = olm_site.served(), olm_site.pod
    olm_site.olm.offer(version("91.0.0", tmp_path, news={"maxLength": 5}, arguments="stumble"))
    olm_site.approve_without_waiting()

    def refused():
        plans = olm_site.admin.list(f"{OLM}/InstallPlan", RELEASE)
        messages = [str(plan["status"].get("message")) for plan in plans]
        return any('"tenant-1/cluster": updated validation is too restrictive' in each for each in messages)

    olm_site.wait(refused, "OLM to name the resource")
    olm_site.change_and_reconcile({"news": "served on"})
    assert olm_site.pod == before

    olm_site.change_and_reconcile({"news": "short"})
    olm_site.wait(
        lambda: "invalid choice: 'stumble'" in olm_site.log_text(), "OLM to retry, and the new operator to exit"
    )
    assert olm_site.phase("91.0.0") != "Succeeded"
    assert olm_site.served() == served

    olm_site.roll_back(Release(OPERATOR_IMAGE, AGENT_IMAGE))
    assert olm_site.phase(__version__) == "Succeeded"
    olm_site.change_and_reconcile({"maintenance": None})
    assert "news" not in olm_site.site.stage.resource()["spec"]


def test_uninstall_removes_resources_first(olm_site):
    olm_site.shell.run(uninstall()[0])
    assert olm_site.admin.list(CONFIG) == []
    assert health.OURS not in health.rendered_from(olm_site.site.stage)


def test_tenant_keeps_running_without_operator(olm_site):
    olm_site.admin.create(config())
    olm_site.site.stage.wait_condition("MachineConfigApplied", "True")
    served = olm_site.served()
    olm_site.shell.run(uninstall()[1])
    olm_site.wait(lambda: not olm_site.admin.list("v1/Pod", RELEASE), "the operator to be gone")
    assert olm_site.served() == served

    (by_hand,) = texts(section(page("remove.md"), "### Without an operator"))
    olm_site.shell.run(by_hand)
    olm_site.wait(lambda: not olm_site.admin.list(CONFIG), "the resource to be deleted without an operator")
    olm_site.wait(lambda: olm_site.admin.find(*SERVED[0]) is None, "the DPUs' pods to be deleted")
    assert olm_site.admin.find(*SERVED[1]) is None


def test_olm_takes_over_from_helm_without_loss(olm_site):
    helm, stage, admin = olm_site.site.helm, olm_site.site.stage, olm_site.admin
    olm_site.wait(
        lambda: admin.find("v1/ServiceAccount", RELEASE, RELEASE) is None,
        "the ServiceAccount that OLM created to be deleted",
    )
    helm.release("install", "--take-ownership", "--set", "tenants={tenant-1}")
    admin.create(config())
    stage.wait_condition("MachineConfigApplied", "True")
    served, first = olm_site.served(), olm_site.pod
    olm_site.approve_without_waiting()
    acts = f"Another operator is active in this cluster: pod {first} in namespace {RELEASE}."
    olm_site.wait(lambda: acts in olm_site.log_text(), "the OLM-installed operator to report the leader")
    assert olm_site.phase(__version__) == "Installing"

    admin.patch("apps/v1/Deployment", RELEASE, {"spec": {"replicas": 0}}, RELEASE)  # as if its node were down
    olm_site.wait(lambda: olm_site.phase(__version__) == "Succeeded", "the OLM-installed operator to become the leader")
    helm("uninstall", RELEASE, "-n", RELEASE, "--wait", "--timeout=60s")
    assert "so nothing is deleted" in (stage.folder / "removal.log").read_text()
    assert "deletionTimestamp" not in stage.resource()["metadata"]
    assert olm_site.served() == served

    olm_site.roll_back(Release(OPERATOR_IMAGE, AGENT_IMAGE))  # the Helm uninstall removed the shared objects
    olm_site.shell.run(bind())
    olm_site.change_and_reconcile({"maintenance": {"maxUnavailable": 2}})
