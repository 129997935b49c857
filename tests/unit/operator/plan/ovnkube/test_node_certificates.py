"""What DPUs with certificates are given, which requests reach the tenant, and which host a DPU may stand for."""

import base64

import pytest
from cryptography import x509

from dpu_operator.hosts.plan.discovery import serving_dpus
from dpu_operator.model.clusters import LinkState, Seen, TenantKey, Visibility
from dpu_operator.model.kinds import NODE
from dpu_operator.model.objects import CREDENTIAL_ANNOTATION, GENERATION_ANNOTATION, TENANT_NODE_ANNOTATION, Ref
from dpu_operator.model.planned import CertificateOrder
from dpu_operator.model.service import Claim
from dpu_operator.plan.nodes.bindings import read_bindings
from dpu_operator.plan.ovnkube.node_certificates import signing_request
from dpu_shared.errors import UserError
from dpu_shared.node_certificate import ERROR, ISSUED, REQUEST
from tests.unit.operator.certificates import SUBJECT, annotate_dpu, annotate_secret, issue, request, world_with
from tests.unit.operator.example_world import NOW, OPERAND, config_map, foreign, secret
from tests.unit.operator.plan.pods.ovnkube_pods import pod

BOOTSTRAP = secret("ovnkube-node-bootstrap")
OWN = request()


@pytest.fixture
def world():
    made = world_with("certificate")
    annotate_dpu(made, "dpu-0", {REQUEST: OWN})
    return made


def ordered(world):
    return [(order.dpu, order.host) for order in world.plan().certificate_orders]


def claim(world, dpu, host):
    annotate_dpu(world, dpu, {TENANT_NODE_ANNOTATION: host})


def test_move_to_certificates_removes_the_token_and_restarts_nothing():
    world = world_with(None)
    files, pods = dict(world.live(BOOTSTRAP)["data"]), world.live(OPERAND)["spec"]
    annotate_secret(world, {CREDENTIAL_ANNOTATION: "certificate"})
    changed = {key for key, _ in files.items() ^ world.live(BOOTSTRAP)["data"].items()}
    assert (changed, world.live(OPERAND)["spec"]) == ({"token", "config", "anonymous"}, pods)
    assert world.plan().steps == ()


@pytest.mark.parametrize(("value", "released"), [(None, False), ("Certificates", False), ("token", True)])
def test_token_is_released_only_on_request(world, value, released):
    annotate_secret(world, {CREDENTIAL_ANNOTATION: value})
    assert ("token" in world.live(BOOTSTRAP)["data"], bool(ordered(world))) == (released, not released)


def test_old_pods_get_certificates_after_a_return_to_the_token(world):
    annotate_secret(world, {CREDENTIAL_ANNOTATION: "token", GENERATION_ANNOTATION: "1"})
    assert "token" not in world.live(BOOTSTRAP)["data"]
    assert ordered(world) == [("dpu-0", "dpu-host-0")]


def test_second_move_to_certificates_needs_bindings_again(world):
    annotate_secret(world, {CREDENTIAL_ANNOTATION: "token", GENERATION_ANNOTATION: "1"})
    annotate_secret(world, {CREDENTIAL_ANNOTATION: "certificate"})
    world.server.remove(config_map("ovnkube-node-env"))
    assert ordered(world) == []


def test_deleted_webhook_does_not_release_the_token(world):
    world.tenant_object(TenantKey.IDENTITY_WEBHOOK, Seen(Visibility.ABSENT))
    assert world.plan().steps == ()
    assert world.condition("TenantCredentialsValid").reason == "KubeconfigUnsuited"


@pytest.mark.parametrize("later", [None, "1", "-3", "x"])
def test_secret_never_returns_to_an_earlier_name(later):
    world = world_with("token")
    for generation in ("2", later):
        annotate_secret(world, {GENERATION_ANNOTATION: generation})
        assert "'ovnkube-node-bootstrap-2'" in str(world.live(OPERAND))
        assert {BOOTSTRAP, secret("ovnkube-node-bootstrap-2")} <= world.server.objects.keys()


ISSUED_CASES = {"valid": issue(OWN), "expired": issue(OWN, NOW), "another key": issue(request()), "garbage": "\ud800"}


@pytest.mark.parametrize("case", ISSUED_CASES)
def test_only_a_valid_certificate_ends_the_order(world, case):
    annotate_dpu(world, "dpu-0", {ISSUED: ISSUED_CASES[case]})
    assert ordered(world) == ([] if case == "valid" else [("dpu-0", "dpu-host-0")])


@pytest.mark.parametrize(
    "change",
    [
        lambda world: world.link(LinkState.DOWN),
        lambda world: world.infra_changes.update(node_credential_unverified=True),
        lambda world: world.server.remove(config_map("ovnkube-node-env")),
        lambda world: world.infra_changes.update(siblings={"other/cluster": Claim(frozenset({"dpu-host-0"}))}),
    ],
    ids=["tenant is down", "token may be another cluster's", "binding is not stored", "another resource has the host"],
)
def test_order_waits(world, change):
    change(world)
    assert ordered(world) == []


def test_wait_quotes_the_tenant(world):
    annotate_dpu(world, "dpu-0", {ERROR: "The tenant has denied it."})
    pods = tuple(pod(f"dpu-{i}", age=60, ready=i > 0) for i in range(3))
    world.infra_changes |= {"pods": pods, "pods_visibility": Visibility.PRESENT}
    for _ in range(3):  # the rollout for node identity
        world.converge()
        world.daemon_set_controller(ready=2)
    found = world.condition("OvnKubeReady")
    assert (found.reason, "The tenant has denied it" in found.message) == ("WaitingForCertificate", True)


FORGED = {
    "another host": request(SUBJECT.replace("host-0", "host-1")),
    "Multus": request("CN=system:multus:dpu-host-0,O=system:multus"),
    "the kubelet": request("CN=system:node:dpu-host-0,O=system:nodes"),
    "a second group": request(f"{SUBJECT},O=system:masters"),
    "a second name": request(f"CN=system:multus:dpu-host-0,{SUBJECT}"),
    "an extension": request(extension=x509.BasicConstraints(ca=True, path_length=None)),
    "cut off": OWN[:200],
    "huge": "\n" * 100_000 + OWN,
}


@pytest.mark.parametrize("case", FORGED)
def test_request_for_anything_else_is_rejected(case):
    with pytest.raises(UserError, match="not one for system:ovn-node:dpu-host-0"):
        signing_request(CertificateOrder("dpu-0", "dpu-host-0", FORGED[case]), NOW)


def test_tenant_gets_only_the_checked_block():
    hidden = FORGED["Multus"].replace("CERTIFICATE REQUEST", "OTHER")
    found = signing_request(CertificateOrder("dpu-0", "dpu-host-0", hidden + OWN), NOW)
    assert base64.b64decode(found["spec"]["request"]).decode() == OWN


def test_dpu_cannot_change_its_host(world):
    world.server.remove(Ref(NODE, None, "dpu-1"))
    for host in ("dpu-host-1", None, "dpu-host-1"):
        claim(world, "dpu-0", host)
        assert (ordered(world), read_bindings(world.infra()).hosts["dpu-0"]) == ([], "dpu-host-0")
    assert "dpu-host-1" not in serving_dpus(world.infra(), world.tenant)
    assert world.condition("NodesMapped").reason == "TenantNodeBound"

    world.server.put(foreign("ConfigMap", "env-overrides", data={"dpu-0": "TENANT_K8S_NODE=dpu-host-1"}))
    world.converge()
    assert ordered(world) == [("dpu-0", "dpu-host-1")]


def test_new_card_gets_the_host_when_the_old_node_is_deleted(world):
    old = Ref(NODE, None, "dpu-0")
    new = world.live(old) | {"metadata": world.live(old)["metadata"] | {"name": "dpu-9"}}
    world.server.put(new)
    claim(world, "dpu-0", None)
    assert ordered(world) == []
    world.server.remove(old)
    world.converge()
    assert ordered(world) == [("dpu-9", "dpu-host-0")]


def test_env_overrides_binds_a_dpu_before_its_hand_over():
    world = world_with("token")
    world.server.put(foreign("ConfigMap", "env-overrides", data={"dpu-0": "TENANT_K8S_NODE=worker-0"}))
    claim(world, "dpu-0", None)
    annotate_secret(world, {CREDENTIAL_ANNOTATION: "certificate"})
    annotate_dpu(world, "dpu-0", {REQUEST: OWN, TENANT_NODE_ANNOTATION: "dpu-host-0"})
    assert (ordered(world), read_bindings(world.infra()).hosts["dpu-0"]) == ([], "worker-0")
