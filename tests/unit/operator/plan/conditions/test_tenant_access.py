"""Tests for the conditions about the tenant's API server and credential, as time passes and the link changes."""

import dataclasses
import datetime as dt

import pytest
from hypothesis import given
from hypothesis import strategies as st

from dpu_operator.model.clusters import (
    UNSEEN_TENANT,
    Credential,
    DpuPermissions,
    LinkState,
    TenantLink,
    Visibility,
)
from dpu_operator.model.course import Course
from dpu_operator.model.planned import Condition, Problem, Truth
from dpu_operator.model.reasons import Reason
from dpu_operator.plan.conditions import tenant_cluster_api_server_unreachable, tenant_credentials_valid
from dpu_operator.plan.conditions.tenant_credentials_valid import wake_at, warning_time
from dpu_operator.plan.ovnkube.namespace_objects import Desired
from dpu_operator.plan.tenant.node_identity import Identity, IdentityMethod
from dpu_operator.report.events import is_bad
from tests.unit.operator.plan.delivery.healthy_infra import NOW, healthy_infra

DAY = dt.timedelta(days=1)
GOOD = Credential(seen=Visibility.PRESENT, expires=NOW + 30 * DAY, issued=NOW - 90 * DAY, what="token")
SERVER = "https://api.tenant.example.com:6443"
UP = TenantLink(LinkState.UP, server=SERVER, since=NOW - DAY)
DOWN = TenantLink(LinkState.DOWN, "connection refused", since=NOW - dt.timedelta(minutes=5), server=SERVER)
REFUSED = TenantLink(LinkState.REFUSED, "", since=NOW, server=SERVER)


def valid(credential=GOOD, link=UP, node=None):
    infra = healthy_infra()
    if node is not None:
        spec = {**infra.config["spec"], "nodeKubeConfigFile": "node-kubeconfig"}
        infra = dataclasses.replace(infra, config={**infra.config, "spec": spec}, node_credential=node)
    return tenant_credentials_valid.condition(
        infra, dataclasses.replace(UNSEEN_TENANT, credential=credential, link=link)
    )


VALIDITY = {
    "in use": (
        valid(),
        Truth.TRUE,
        "Valid",
        (
            "The token in Secret tenant-1/tenant-kubeconfig is accepted by the tenant's API server, "
            "and expires on 2026-12-24 at 12:00 UTC."
        ),
    ),
    "without expiry": (
        valid(dataclasses.replace(GOOD, expires=None)),
        Truth.TRUE,
        "Valid",
        "has no known expiry date.",
    ),
    "not observed": (valid(Credential()), Truth.UNKNOWN, "NotObservedYet", "has not been read yet"),
    "missing": (
        valid(Credential(seen=Visibility.ABSENT)),
        Truth.FALSE,
        "SecretNotFound",
        "tenant-1/tenant-kubeconfig does not exist",
    ),
    "missing, with the reader's message": (
        valid(Credential(seen=Visibility.ABSENT, problem="Secret x does not exist.", hint="Create it.")),
        Truth.FALSE,
        "SecretNotFound",
        "Secret x does not exist. Create it.",
    ),
    "not readable": (
        valid(Credential(seen=Visibility.FORBIDDEN)),
        Truth.FALSE,
        "SecretForbidden",
        "Bind ClusterRole dpu-network-operator-tenant",
    ),
    "rejected by validation": (
        valid(Credential(seen=Visibility.PRESENT, problem="the kubeconfig starts a program", hint="use a token.")),
        Truth.FALSE,
        "KubeconfigRefused",
        "The kubeconfig starts a program. Use a token.",
    ),
    "rejected by the tenant": (
        valid(link=REFUSED),
        Truth.FALSE,
        "Unauthorized",
        "is rejected by the tenant's API server. Run `dpu-operator add-tenant",
    ),
    "expired": (
        valid(dataclasses.replace(GOOD, expires=NOW)),
        Truth.FALSE,
        "Expired",
        "expired on 2026-11-24 at 12:00 UTC. Run `dpu-operator add-tenant",
    ),
    "expired and therefore rejected": (
        valid(dataclasses.replace(GOOD, expires=NOW - DAY), REFUSED),
        Truth.FALSE,
        "Expired",
        "expired on 2026-11-23",
    ),
    "about to expire": (
        valid(dataclasses.replace(GOOD, expires=NOW + 7 * DAY)),
        Truth.FALSE,
        "ExpiresSoon",
        "expires on 2026-12-01 at 12:00 UTC.",
    ),
    "not tried": (valid(link=TenantLink()), Truth.UNKNOWN, "NotVerified", "not known whether the tenant accepts it"),
    "while the tenant is unreachable": (
        valid(link=DOWN),
        Truth.UNKNOWN,
        "NotVerified",
        "See TenantClusterApiServerUnreachable.",
    ),
    "about to expire while the tenant is unreachable": (
        valid(dataclasses.replace(GOOD, expires=NOW + DAY), DOWN),
        Truth.FALSE,
        "ExpiresSoon",
        "2026-11-25",
    ),
    "with a good second one": (valid(node=GOOD), Truth.TRUE, "Valid", "tenant-1/tenant-kubeconfig"),
    "about to expire with a good second one": (
        valid(dataclasses.replace(GOOD, expires=NOW + DAY), node=GOOD),
        Truth.FALSE,
        "ExpiresSoon",
        "tenant-1/tenant-kubeconfig expires",
    ),
    "with a second one that is missing": (
        valid(node=Credential(seen=Visibility.ABSENT)),
        Truth.FALSE,
        "SecretNotFound",
        "tenant-1/node-kubeconfig does not exist",
    ),
    "with a second one that expired": (
        valid(node=dataclasses.replace(GOOD, expires=NOW - DAY)),
        Truth.FALSE,
        "Expired",
        "tenant-1/node-kubeconfig expired",
    ),
    "with a second one that is about to expire": (
        valid(node=dataclasses.replace(GOOD, expires=NOW + DAY)),
        Truth.FALSE,
        "ExpiresSoon",
        "tenant-1/node-kubeconfig",
    ),
}


@pytest.mark.parametrize("case", VALIDITY)
def test_credential_condition_for_each_state(case):
    condition, status, reason, expected = VALIDITY[case]
    assert (condition.type, condition.status, condition.reason) == ("TenantCredentialsValid", status, reason)
    assert expected in condition.message
    assert condition.message[0].isupper()
    assert condition.message.endswith(".")


def test_kubeconfig_named_twice_is_evaluated_once():
    infra = healthy_infra()
    spec = {**infra.config["spec"], "nodeKubeConfigFile": infra.config["spec"]["kubeConfigFile"]}
    same = dataclasses.replace(infra, config={**infra.config, "spec": spec})
    assert (
        tenant_credentials_valid.condition(same, dataclasses.replace(UNSEEN_TENANT, credential=GOOD, link=UP)).status
        is Truth.TRUE
    )


def unreachable(link, credential=GOOD):
    return tenant_cluster_api_server_unreachable.condition(
        dataclasses.replace(UNSEEN_TENANT, credential=credential, link=link)
    )


def test_unknown_without_a_probe_or_kubeconfig():
    assert (unreachable(TenantLink()).status, unreachable(TenantLink()).reason) == (Truth.UNKNOWN, "NotProbedYet")
    broken = Credential(seen=Visibility.PRESENT, problem="Bad.", hint="Fix it.")
    assert (unreachable(DOWN, broken).status, unreachable(DOWN, broken).reason) == (Truth.UNKNOWN, "NoCredential")


def test_server_that_rejects_us_is_reachable():
    assert unreachable(UP) == Condition(
        "TenantClusterApiServerUnreachable", Truth.FALSE, "Reachable",
        f"The API server {SERVER} is reachable.",
    )  # fmt: skip
    assert (unreachable(REFUSED).status, unreachable(REFUSED).reason) == (Truth.FALSE, "Reachable")
    assert "rejects the credential" in unreachable(REFUSED).message


def test_unreachable_message_has_time_and_cause():
    condition = unreachable(DOWN)
    assert (condition.status, condition.reason) == (Truth.TRUE, "Unreachable")
    assert condition.message.startswith(
        f"The API server {SERVER} has not responded since 2026-11-24T11:55:00Z (connection refused). "
    )
    assert unreachable(dataclasses.replace(DOWN, message="")).message.startswith(
        f"The API server {SERVER} has not responded since 2026-11-24T11:55:00Z. "
    )


@pytest.mark.parametrize(
    ("why", "advice"),
    {
        "certificate verify failed: self-signed certificate in certificate chain": "with the CA that signed",
        "certificate verify failed: unable to get local issuer certificate": "with the CA that signed",
        "certificate verify failed: Hostname mismatch, certificate is not valid for 'a'.": "tls-server-name",
        "certificate verify failed: certificate has expired": "renew that server's certificate",
        "certificate verify failed: certificate is not yet valid": "clocks",
        "connection refused": "the proxy between the two clusters",
    }.items(),
)
def test_untrusted_certificate_has_its_own_remedy(why, advice):
    assert advice in unreachable(dataclasses.replace(DOWN, message=why)).message


LIFETIMES = st.timedeltas(min_value=dt.timedelta(minutes=1), max_value=dt.timedelta(days=4000))


@given(LIFETIMES)
def test_warns_at_30_days_or_last_tenth_of_lifetime(lifetime):
    end = NOW + lifetime
    assert warning_time(Credential(seen=Visibility.PRESENT, issued=NOW, expires=end)) == end - min(
        30 * DAY, lifetime / 10
    )
    assert warning_time(Credential(seen=Visibility.PRESENT, expires=end)) == end - 30 * DAY


def test_expiry_before_issue_time_warns_at_expiry():
    backwards = Credential(seen=Visibility.PRESENT, issued=NOW, expires=NOW - DAY)
    assert warning_time(backwards) == NOW - DAY


@given(LIFETIMES, st.timedeltas(min_value=-4001 * DAY, max_value=4001 * DAY))
def test_wakes_exactly_when_the_condition_changes(lifetime, age):
    credential = Credential(seen=Visibility.PRESENT, issued=NOW, expires=NOW + lifetime, what="token")
    tick = dt.timedelta(microseconds=1)

    def reason(at):
        infra = dataclasses.replace(healthy_infra(), now=at)
        return tenant_credentials_valid.condition(
            infra, dataclasses.replace(UNSEEN_TENANT, credential=credential, link=UP)
        ).reason

    now = NOW + age
    wake = wake_at(credential, now)
    if wake is None:
        assert reason(now) == "Expired"
        return
    assert wake > now
    assert reason(now) == reason(wake - tick)
    assert reason(wake) != reason(now)


def test_credential_without_expiry_needs_no_wakeup():
    assert wake_at(dataclasses.replace(GOOD, expires=None), NOW) is None


# -- permissions of the pods' kubeconfig -------------------------------------------------------------------------------


def with_permissions(permissions, method=IdentityMethod.KUBECONFIG, *, own=True, unsuited=()):
    """Return the condition for an otherwise valid credential. With `own`, the pods have a separate kubeconfig."""
    infra = dataclasses.replace(healthy_infra(), dpu_permissions=permissions, node_credential=GOOD)
    if own:
        spec = {**infra.config["spec"], "nodeKubeConfigFile": "node-kubeconfig"}
        infra = dataclasses.replace(infra, config={**infra.config, "spec": spec})
    return tenant_credentials_valid.condition(
        infra,
        dataclasses.replace(UNSEEN_TENANT, credential=GOOD, link=UP),
        Desired(identity=Identity(method=method), problems=unsuited),
    )


LACKING = {
    "may not write to nodes": (
        with_permissions(DpuPermissions(serve_nodes=False)),
        "MayNotServeNodes",
        "tenant-1/node-kubeconfig may not write to the status",
    ),
    "may not impersonate": (
        with_permissions(
            DpuPermissions(impersonate_nodes=False, refused=("system:node:a", "system:node:b")),
            IdentityMethod.BOOTSTRAP,
        ),
        "MayNotImpersonate",
        "tenant-1/node-kubeconfig may not impersonate system:node:a and system:node:b, which",
    ),
    "may not impersonate many": (
        with_permissions(DpuPermissions(impersonate_nodes=False, refused=tuple("abcde")), IdentityMethod.BOOTSTRAP),
        "MayNotImpersonate",
        "a, b, c and 2 more, which",
    ),
    "is the operator's own and may not impersonate": (
        with_permissions(
            DpuPermissions(impersonate_nodes=False, refused=("system:nodes",)), IdentityMethod.BOOTSTRAP, own=False
        ),
        "MayNotImpersonate",
        "set spec.nodeKubeConfigFile to",
    ),
    "may not request certificates": (
        with_permissions(DpuPermissions(impersonate_nodes=True, request_certificates=False), IdentityMethod.BOOTSTRAP),
        "MayNotRequestCertificates",
        "CertificateSigningRequests",
    ),
}


@pytest.mark.parametrize("case", LACKING)
def test_missing_permission_is_named_with_its_command(case):
    condition, reason, expected = LACKING[case]
    assert (condition.status, condition.reason) == (Truth.FALSE, reason)
    assert expected in condition.message
    assert "`dpu-operator tenant-rbac" in condition.message
    assert condition.message.count(". ") == 1, "the message has a problem and a hint"
    assert condition.reason.course is Course.PERSISTENT, "an administrator has to act"


@pytest.mark.parametrize(
    ("permissions", "method"),
    [
        (DpuPermissions(), IdentityMethod.BOOTSTRAP),
        (DpuPermissions(), IdentityMethod.KUBECONFIG),
        # a result of the other check, from before node identity was switched
        (DpuPermissions(serve_nodes=False), IdentityMethod.BOOTSTRAP),
        (DpuPermissions(impersonate_nodes=False, request_certificates=False), IdentityMethod.KUBECONFIG),
        (DpuPermissions(impersonate_nodes=False, serve_nodes=False), IdentityMethod.UNDECIDED),
        (DpuPermissions(everything=False, impersonate_nodes=True, request_certificates=True), IdentityMethod.BOOTSTRAP),
    ],
)
def test_unneeded_or_unchecked_permission_is_fine(permissions, method):
    assert (with_permissions(permissions, method).status, with_permissions(permissions, method).reason) == (
        Truth.TRUE,
        "Valid",
    )


@pytest.mark.parametrize("own", [True, False])
def test_admin_kubeconfig_is_valid_with_a_warning(own):
    condition = with_permissions(DpuPermissions(everything=True, serve_nodes=True), own=own)
    assert (condition.status, condition.reason) == (Truth.TRUE, "ClusterAdministrator")
    assert f"tenant-1/{'node' if own else 'tenant'}-kubeconfig is a cluster administrator's" in condition.message
    assert "`dpu-operator tenant-rbac" in condition.message
    assert not is_bad(condition), "it works: no Event of type Warning, and Degraded stays False"


def test_kubeconfig_unsuited_to_node_identity_is_reported():
    unsuited = Problem(Reason.KUBECONFIG_UNSUITED, "It has a proxy-url.", "Give another.")
    condition = with_permissions(DpuPermissions(), IdentityMethod.BOOTSTRAP, unsuited=(unsuited,))
    assert (condition.status, condition.reason, condition.message) == (Truth.FALSE, unsuited.reason, unsuited.message)
