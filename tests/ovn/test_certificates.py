"""A DPU without a token, with a real ovnkube, its approver and its webhook. See `test_path.py` for how to run it."""

import contextlib
import datetime as dt

import pytest

from tests.cluster.reporter import reporting
from tests.cluster.test_tenant_permissions import CSR, GROUP
from tests.ovn.real.cluster import DPU, HOST, WORKER
from tests.ovn.real.dpu import OVNKUBE
from tests.ovn.real.site import ON_HOST, ON_WORKER
from tests.ovn.real.worker import PODS_NAMESPACE
from tests.ovn.test_path import reboot_host, site
from tools.lab.cluster.client import ApiError, Client
from tools.lab.cluster.kubeconfig import Access
from tools.lab.cluster.pki import Pair, expiry

__all__ = ["site"]

pytestmark = pytest.mark.timeout(900)

USER = f"system:ovn-node:{HOST}"
ALMOST_EXPIRED, EXPIRED = dt.timedelta(seconds=100), dt.timedelta(seconds=-1)


@pytest.fixture(autouse=True)
def agent(site):
    with reporting(site.cluster.lab.infra, DPU, site.dpu.machine.files):
        yield


def current(site):
    """Return the file that ovnkube's link points to. The link may have the path in the container."""
    link = site.dpu.machine.path("/var/lib/ovn-ic/etc/ovnkube-node-certs/ovnkube-client-current.pem")
    return link.with_name(link.readlink().name)


def is_fresh(site):
    return expiry(current(site).read_text()) - dt.datetime.now(dt.UTC) > dt.timedelta(hours=23)


def restart_with(site, lifetime):
    with site.dpu.pod_stopped():
        pair = site.cluster.lab.tenant.authority.client(USER, (GROUP,), lifetime)
        current(site).write_text(pair.cert + pair.key)


def withdraw_token(site):
    assert site.cluster.run("add-tenant", "--dpu-credential=certificate", "--yes").returncode == 0
    mounted = site.dpu.pod.folder("ovnkube-node-bootstrap")
    public = {"anonymous", "ca.crt", "kubeconfig", "server"}
    site.wait(lambda: {each.name for each in mounted.iterdir()} == public, "the removal of the token")


def hand_over(site):
    site.cluster.hosts("prepare")
    site.cluster.hosts("hand-over", HOST, "--timeout=3m")
    site.check_traffic("after the hand-over")


def check_new_pod(site, when):
    """Only a new pod shows that the tenant accepts ovnkube's credential."""
    site.wait(lambda: site.dpu.ready, f"the DPU's pod {when}")
    site.cluster.tenant.delete("v1/Pod", ON_HOST, PODS_NAMESPACE)
    site.wait(lambda: not site.cluster.tenant.find("v1/Pod", ON_HOST, PODS_NAMESPACE), "the removal of the host's pod")
    site.check_traffic(when)


def test_operator_is_needed_only_without_a_valid_certificate(site):
    withdraw_token(site)
    hand_over(site)

    site.cluster.stage.process.kill()
    with site.dpu.pod_stopped():
        reboot_host(site)
    check_new_pod(site, "after a reboot without the operator")
    restart_with(site, ALMOST_EXPIRED)
    site.wait(lambda: is_fresh(site), "ovnkube's own renewal")
    assert USER in {each["spec"]["username"] for each in site.cluster.tenant.list(CSR)}
    check_new_pod(site, "after the renewal")

    restart_with(site, EXPIRED)
    site.wait(current(site).with_name("request.csr").exists, "a request after the expiry")
    site.cluster.stage.process.start()
    check_new_pod(site, "after the operator has returned")
    assert is_fresh(site)


def test_served_dpu_loses_its_token_without_a_restart(site):
    hand_over(site)
    process = site.dpu.pod[OVNKUBE].process
    withdraw_token(site)
    check_new_pod(site, "without the token")
    assert site.dpu.pod[OVNKUBE].process is process


def test_certificate_changes_no_other_node_or_pod(site):
    withdraw_token(site)
    hand_over(site)
    tenant, pair = site.cluster.lab.tenant, current(site).read_text()
    with contextlib.closing(Client(Access(tenant.url, tenant.authority.cert, Pair(pair, pair)))) as thief:
        for kind, name, namespace, metadata in (
            ("v1/Node", WORKER, None, {"annotations": {"k8s.ovn.org/node-encap-ips": '["192.0.2.99"]'}}),
            ("v1/Node", HOST, None, {"annotations": {"machineconfiguration.openshift.io/desiredImage": "os"}}),
            ("v1/Node", HOST, None, {"labels": {"node-role.kubernetes.io/master": ""}}),
            ("v1/Pod", ON_WORKER, PODS_NAMESPACE, {"labels": {"app": "other"}}),
        ):
            with pytest.raises(ApiError, match="denied the request"):
                thief.patch(kind, name, {"metadata": metadata}, namespace, "status")
