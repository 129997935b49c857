"""The operator renews both tokens on the real API servers, and gives the DPUs only their tenant's kubeconfig."""

import contextlib
import time

import pytest

from dpu_operator.kube.kubeconfig.certificates import token_claims
from dpu_operator.model.objects import RENEWAL_ANNOTATION
from tests.cluster import health
from tests.cluster.tokens import (
    ACCOUNTS,
    BOOTSTRAP,
    SPACE,
    TEN_MINUTES,
    data,
    give_aged_tokens,
    give_ten_minute_tokens,
    is_accepted,
    token,
    wait_renewed,
)
from tools.lab.cluster.client import ApiError, Client
from tools.lab.cluster.kubeconfig import Access
from tools.lab.stage import PODS_SECRET
from tools.lab.tenant.credentials import NAMESPACE, OPERATOR, PODS, mint

VALID = "TenantCredentialsValid"


def annotate(stage, value):
    for name in ACCOUNTS:
        stage.lab.infra.admin.patch(
            "v1/Secret", name, {"metadata": {"annotations": {RENEWAL_ANNOTATION: value}}}, SPACE
        )


def pods(stage):
    return {pod["metadata"]["uid"] for pod in stage.lab.infra.admin.list("v1/Pod", SPACE, labels="app=ovnkube-node")}


@pytest.fixture
def renewing(stage):
    """The stage. Afterwards, its Secrets are again those of a tenant that was set up by hand."""
    yield stage
    annotate(stage, None)
    stage.lab.credentials.install()


def test_renewal_changes_only_the_tokens(renewing):
    running, mounted = pods(renewing), data(renewing, BOOTSTRAP)
    old = give_aged_tokens(renewing)
    wait_renewed(renewing, old)
    tenant = renewing.lab.tenant
    for name in ACCOUNTS:
        new = token(renewing, name)
        kubeconfig = Access(tenant.url, tenant.authority.cert, token=new).kubeconfig()
        assert data(renewing, name) == {"config": f"# {name}\n{kubeconfig}"}
        assert token_claims(new)["exp"] - token_claims(new)["iat"] == 20 * 86400
        assert (is_accepted(renewing, new), is_accepted(renewing, old[name])) == (True, True)
    renewing.wait_condition(VALID, "True", contains="The operator renews it on")
    assert (data(renewing, BOOTSTRAP) | {"token": ""}, pods(renewing)) == (mounted | {"token": ""}, running)


def test_withdrawn_permission_is_reported_until_it_is_back(renewing):
    renewing.lab.credentials.install(token_renewal=False)
    annotate(renewing, "enabled")
    old = give_aged_tokens(renewing)
    renewing.wait_condition(VALID, "False", reason="RenewalFailed", contains="may not request tokens")
    assert {name: token(renewing, name) for name in ACCOUNTS} == old
    renewing.lab.credentials.install()
    wait_renewed(renewing, old)
    health.wait_healthy(renewing)


def test_account_requests_tokens_for_no_other(stage):
    stage.lab.tenant.admin.apply(
        {"apiVersion": "v1", "kind": "ServiceAccount", "metadata": {"name": "other", "namespace": NAMESPACE}}
    )
    for user, account in ((OPERATOR, "other"), (PODS, PODS), (PODS, OPERATOR)):
        with contextlib.closing(Client(stage.lab.credentials.access(user))) as client, pytest.raises(ApiError) as error:
            mint(client, NAMESPACE, account)
        assert error.value.status == 403


def test_dpus_get_no_kubeconfig_of_another_cluster(stage):
    """The infra cluster stands for the other tenant."""
    mounted, running = data(stage, BOOTSTRAP), pods(stage)
    health.put_kubeconfig(stage, stage.account.access().kubeconfig(), name=PODS_SECRET)
    stage.wait_condition(VALID, "False", reason="WrongTenant", contains=PODS_SECRET)
    assert (data(stage, BOOTSTRAP), pods(stage)) == (mounted, running)

    address = stage.lab.tenant.direct_url
    health.put_kubeconfig(stage, stage.lab.credentials.kubeconfig(PODS, server=address), name=PODS_SECRET)
    stage.wait(lambda: data(stage, BOOTSTRAP)["server"] == address, "another address of the same tenant")


@pytest.mark.long
@pytest.mark.timeout(5 * TEN_MINUTES)
def test_ten_minute_tokens_outlast_three_lifetimes(renewing):
    """The operator is killed at another moment of each renewal."""
    first = tokens = give_ten_minute_tokens(renewing)
    running, end, delay = pods(renewing), time.time() + 3 * TEN_MINUTES, 0.0
    while time.time() < end:
        due = min(token_claims(each)["iat"] for each in tokens.values()) + TEN_MINUTES / 3
        time.sleep(max(0.0, due + delay - time.time()))
        renewing.process.kill()
        assert all(is_accepted(renewing, token(renewing, name)) for name in ACCOUNTS)
        renewing.process.start()
        wait_renewed(renewing, tokens, timeout=TEN_MINUTES / 3)
        health.wait_healthy(renewing)
        tokens, delay = {name: token(renewing, name) for name in ACCOUNTS}, delay + 0.02
    assert not any(is_accepted(renewing, each) for each in first.values())
    assert pods(renewing) == running
