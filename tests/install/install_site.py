"""Starts Helm and both clusters, in which the operator is not installed yet."""

import contextlib
import shutil
from dataclasses import dataclass

from tests import rbac_audit
from tests.install.helm import Helm
from tools import yamlfiles
from tools.lab import operator_run
from tools.lab.cluster import openshift
from tools.lab.lab import Lab
from tools.lab.realnode import RealNode
from tools.lab.stage import CHARTS, INFRA_OVNKUBE, Stage


@dataclass(frozen=True)
class Site:
    """Helm, both clusters, and an infra node that runs the operator's pods."""

    helm: Helm
    stage: Stage
    node: RealNode


@contextlib.contextmanager
def openshift_site(folder, **options):
    """Start a site whose infra cluster also has the types and namespaces that the chart expects of OpenShift."""
    monitoring = openshift.Definitions.read(openshift.MONITORING_FILES, openshift.MONITORING)
    with opened(folder, **options) as made:
        admin = made.stage.lab.infra.admin
        monitoring.install(admin)
        for name in ("openshift-ovn-kubernetes", "openshift-config", "openshift-config-managed"):
            operator_run.namespace(admin, name)
        for path in (INFRA_OVNKUBE, CHARTS / "rbac" / "namespace.yaml"):
            admin.apply(yamlfiles.everything(path)[0])
        monitoring.wait(admin)
        yield made


@contextlib.contextmanager
def opened(folder, *, on_openshift=True, audited=True):
    """Start a site. Without `on_openshift`, the infra cluster has only the built-in Kubernetes types.

    With `audited`, the requests of the product's accounts are saved for `rbac_audit`.
    """
    node = folder / "master-0"
    with Lab(folder, openshift_infra=on_openshift) as lab, RealNode(lab.infra, node) as running:
        yield Site(Helm(folder, lab.infra.direct_kubeconfig), Stage(lab, node), running)
    if audited:
        rbac_audit.save_requests(lab)
    for data in ("infra/etcd", "tenant/etcd"):
        shutil.rmtree(folder / data, ignore_errors=True)
