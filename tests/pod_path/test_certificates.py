"""A DPU without a token, with a real ovnkube, its approver and its webhook."""

import contextlib
import datetime as dt

import pytest

from tests.nodes.node_site import HOST
from tests.pod_path.lab import traffic
from tests.pod_path.lab.machines import WORKER
from tests.pod_path.lab.workloads import SHOP
from tools.lab.cluster.client import ApiError, Client, name_of
from tools.lab.cluster.kubeconfig import Access
from tools.lab.cluster.pki import Pair, expiry

TENANT_OPTIONS = ("--dpu-credential=certificate",)

pytestmark = [pytest.mark.usefixtures("served"), pytest.mark.timeout(1800)]

CSR = "certificates.k8s.io/v1/CertificateSigningRequest"
USER, GROUP = f"system:ovn-node:{HOST}", "system:ovn-nodes"
ALMOST_EXPIRED, EXPIRED = dt.timedelta(seconds=200), dt.timedelta(seconds=-1)


def current(site):
    """Return the file that ovnkube's link points to. The link may have the path in the container."""
    link = site.dpu.path("/var/lib/ovn-ic/etc/ovnkube-node-certs/ovnkube-client-current.pem")
    return link.with_name(link.readlink().name)


def is_fresh(site):
    return expiry(current(site).read_text()) - dt.datetime.now(dt.UTC) > dt.timedelta(hours=23)


def restart_with(site, lifetime):
    with site.dpu_pod_stopped():
        pair = site.lab.tenant.authority.client(USER, (GROUP,), lifetime)
        current(site).write_text(pair.cert + pair.key)


def check_new_pod(site, when):
    site.wait_dpu_pod()
    traffic.check_new_pod(site, when)


def test_operator_is_needed_only_without_a_valid_certificate(site):
    assert "token" not in site.in_dpu_pod("ls", "/tenant-bootstrap")
    with site.operator_stopped():
        with site.dpu_pod_stopped():
            site.update_host()
        check_new_pod(site, "after a reboot without the operator")
        restart_with(site, ALMOST_EXPIRED)
        site.wait(lambda: is_fresh(site), "ovnkube's own renewal")
        assert USER in {each["spec"]["username"] for each in site.tenant.list(CSR)}
        check_new_pod(site, "after the renewal")

        restart_with(site, EXPIRED)
        site.wait(current(site).with_name("request.csr").exists, "a request after the expiry")
    check_new_pod(site, "after the operator has returned")
    assert is_fresh(site)


def test_certificate_changes_no_other_node_or_pod(site):
    tenant = site.lab.tenant
    pair = current(site).read_text()
    other_pod = name_of(traffic.server(site, traffic.ON_WORKER))
    with contextlib.closing(Client(Access(tenant.url, tenant.authority.cert, Pair(pair, pair)))) as thief:
        for kind, name, namespace, metadata in (
            ("v1/Node", WORKER, None, {"annotations": {"k8s.ovn.org/node-encap-ips": '["192.0.2.99"]'}}),
            ("v1/Node", HOST, None, {"annotations": {"machineconfiguration.openshift.io/desiredImage": "os"}}),
            ("v1/Node", HOST, None, {"labels": {"node-role.kubernetes.io/master": ""}}),
            ("v1/Pod", other_pod, SHOP, {"labels": {"app": "other"}}),
        ):
            with pytest.raises(ApiError, match="denied the request"):
                thief.patch(kind, name, {"metadata": metadata}, namespace, "status")
