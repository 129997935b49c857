"""How a DPU gets its certificate, and what a stolen one can do, on real API servers.

The start script, the agent's reporter, the operator and the tenant's signer are real.
`tests/pod_path/test_certificates.py` also has the real approver and webhook.
"""

import contextlib

import pytest

from dpu_agent.report.certificate_relay import FOLDERS
from dpu_operator.plan.tenant.dpu_role import SHUT_OUT
from dpu_shared import node_certificate, node_report
from tests.cluster.added_tenant import ROLE, SPACE, add_tenant, added, bare, map_dpu, rejoin, status_of
from tests.cluster.dry_run_writes import create, denial, node
from tests.cluster.reporter import reporting
from tests.cluster.signing_requests import CSR, GROUP, request
from tests.unit.operator.plan.ovnkube.script_box import IdentityBox, stop
from tests.unit.operator.plan.plan_inputs import example_tenant
from tests.unit.operator.plan.tenant.identities import decoded
from tools.lab.cluster.client import Client, annotations_of
from tools.lab.cluster.kubeconfig import Access
from tools.lab.cluster.pki import Pair
from tools.lab.lab import DPUS
from tools.lab.stage import PODS_SECRET, SECRET
from tools.lab.tenant.approver import approving
from tools.lab.tenant.credentials import HOSTS
from tools.lab.tenant.tenant import NAMESPACE
from tools.programs.waiting import eventually

__all__ = ["add_tenant", "added", "bare"]

DPU, HOST = DPUS[2], HOSTS[2]
POLICY = "The ovnkube of a DPU's host may"


def renewal(**spec):
    wanted = request(HOST)[1]
    return "POST", CSR, None, None, wanted | {"spec": wanted["spec"] | spec}


def lease(name):
    return create("coordination.k8s.io/v1", "Lease", NAMESPACE, name)


def ovnkube_of(lab, name):
    return contextlib.closing(Client(lab.tenant.access(f"system:ovn-node:{name}", (GROUP,))))


LIMITED = {
    "the nodes' settings": ("PATCH", "v1/ConfigMap", "ovnkube-config", NAMESPACE, {"data": {"ovnkube.conf": ""}}),
    "the nodes' variables": create("v1", "ConfigMap", NAMESPACE, "env-overrides"),
    "another host's Lease": lease(f"ovn-dpu-{HOSTS[0]}"),
    "the control plane's Lease": lease("ovn-kubernetes-master"),
    "more than a day": renewal(expirationSeconds=86401),
    "the signer's longest time": renewal(expirationSeconds=None),
    "a kubelet's certificate": renewal(signerName="kubernetes.io/kube-apiserver-client-kubelet"),
}


def test_policy_limits_hosts_and_no_other_node(lab):
    lab.credentials.install()
    with ovnkube_of(lab, HOST) as host, ovnkube_of(lab, "worker-0") as worker:
        eventually(lambda: POLICY in denial(host, LIMITED["more than a day"]), "the policy to apply")
        assert [what for what, write in LIMITED.items() if POLICY not in denial(host, write)] == []
        assert [denial(host, write) for write in (renewal(), lease(f"ovn-dpu-{HOST}"))] == ["", ""]
        assert {denial(worker, write) for write in LIMITED.values()} == {""}
        try:
            lab.credentials.install(nodes=())
            eventually(lambda: not denial(host, LIMITED["more than a day"]), "a role without hosts to limit none")
            lab.tenant.admin.delete(*ROLE)
            assert {denial(worker, write) for write in LIMITED.values()} == {""}
        finally:
            lab.credentials.install()


@pytest.fixture
def certificate(added, tmp_path):
    """The credential that the DPU has obtained. The operator is killed while the tenant has not approved it."""
    infra, tenant = added.lab.infra, added.lab.tenant
    box = IdentityBox(tmp_path / "pod", example_tenant())
    box.mount(decoded(infra.admin.get("v1/Secret", "ovnkube-node-bootstrap", SPACE)))
    box.certs = tmp_path / FOLDERS[0].lstrip("/")
    box.certs.parent.mkdir(parents=True)
    box.maps(HOST)
    infra.admin.patch("v1/Node", DPU, {"metadata": {"annotations": {node_report.STATE: "Ready"}}})

    def annotation(key):
        return annotations_of(infra.admin.get("v1/Node", DPU)).get(key, "")

    with contextlib.ExitStack() as stack:
        tenant.start_controller_manager("csrsigning")
        stack.callback(tenant.stop_program, "kube-controller-manager")
        stack.enter_context(reporting(infra, DPU, tmp_path))
        stack.callback(stop, script := box.start())
        added.wait(lambda: "has not signed" in annotation(node_certificate.ERROR), "the cause of the wait")
        added.process.kill()
        added.process.start()
        with approving(tenant.admin):
            added.wait(lambda: script.poll() == 0, "the certificate")
        added.wait(lambda: not annotation(node_certificate.ISSUED), "the agent to clean up")
    pair = (box.certs / "ovnkube-client-current.pem").read_text()
    return Access(tenant.url, tenant.authority.cert, Pair(pair, pair))


def test_stolen_dpu_is_limited_to_its_host_and_shut_out(added, add_tenant, certificate):
    infra, tenant = added.lab.infra, added.lab.tenant
    kubelet, secrets = infra.access(f"system:node:{DPU}", ("system:nodes",)), f"/api/v1/namespaces/{SPACE}/secrets"
    assert "eyJ" not in str(decoded(infra.admin.get("v1/Secret", "ovnkube-node-bootstrap", SPACE)) | {"ca.crt": ""})
    assert {status_of(kubelet, f"{secrets}/{name}") for name in (SECRET, PODS_SECRET)} == {403}
    assert [status_of(certificate, f"/api/v1/{each}") for each in ("pods", "secrets")] == [200, 403]
    before = infra.admin.get("v1/Node", DPU)

    with contextlib.closing(Client(certificate)) as thief, contextlib.closing(Client(kubelet)) as in_infra:
        assert denial(thief, renewal()) == ""
        assert "forbidden" in denial(thief, node(HOSTS[0], spec={"unschedulable": True}))
        assert "forbidden" in denial(in_infra, node(DPUS[0], annotations={node_certificate.REQUEST: "mine"}))
        assert "forbidden" in denial(in_infra, ("DELETE", "v1/Node", DPU, None, None))
        # SECURITY.md recommends a role in selectors, because the DPU label does not bind a kubelet.
        assert denial(in_infra, node(DPU, labels={"network.operator.openshift.io/dpu": None})) == ""
        assert "forbidden" in denial(in_infra, node(DPU, labels={"node-role.kubernetes.io/control-plane": ""}))
        try:
            map_dpu(added, DPU, HOSTS[0])
            added.wait_condition("NodesMapped", "False", reason="TenantNodeBound", namespace=SPACE)
            assert f"can't renew the certificates of {HOST}" in add_tenant("--shut-out", DPU)[2]
            added.wait(lambda: "its DPU was shut out" in denial(thief, renewal()), "the end of its renewals")
            assert [what for what, write in LIMITED.items() if POLICY not in denial(thief, write)] == []
        finally:
            rejoin(added, before)
        assert add_tenant("--admit", HOST)[0] == 0
        assert "its DPU was shut out" in denial(thief, renewal())
        tenant.admin.patch(*ROLE, {"metadata": {"annotations": {SHUT_OUT: f"{HOST}=2020-01-01T00:00:00Z"}}})
        added.wait_condition("TenantCredentialsValid", "False", reason="ShutOutOverdue", namespace=SPACE)
        assert add_tenant()[0] == 0
        added.wait_condition("TenantCredentialsValid", "True", namespace=SPACE)
        added.wait(lambda: denial(thief, renewal()) == "", "renewals for the host's next DPU")
