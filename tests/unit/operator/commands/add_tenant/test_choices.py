"""Which of a tenant's earlier choices `add-tenant` keeps, and which credentials it can't revoke."""

import base64
import dataclasses
import json
from types import SimpleNamespace

import pytest

from dpu_operator.commands.add_tenant import choices, revocation
from dpu_operator.commands.add_tenant.choices import DpuChoice, TokenChoice
from dpu_operator.model.objects import RENEWAL_ANNOTATION
from dpu_shared.errors import UserError
from dpu_shared.node_certificate import REQUEST
from tests.unit.operator.certificates import annotate_dpu, world_with
from tests.unit.operator.example_world import secret
from tests.unit.operator.hostile_kubeconfigs import with_user
from tests.unit.operator.plan.tenant.identities import CERTIFICATE, SECRET_NAME, infra_with


def options(**given):
    return SimpleNamespace(**{"renewal": None, "days": None, "dpu_credential": None, "shut_out": ()} | given)


def token_of(account, days=30):
    claims = {"sub": f"system:serviceaccount:{account}", "kubernetes.io": {}, "iat": 1, "exp": 1 + days * 86400}
    return with_user(token=f"e30.{base64.urlsafe_b64encode(json.dumps(claims).encode()).decode().rstrip('=')}.e30")


OURS = token_of("dpu-network-operator:dpu-ovnkube")


@pytest.mark.parametrize(
    ("before", "given", "renewed", "days"),
    [
        ("disabled", {}, False, 30),
        ("enabled", {}, True, 30),
        ("", {}, True, 90),
        ("disabled", {"renewal": "on"}, True, 90),
        ("enabled", {"renewal": "off"}, False, 365),
        ("disabled", {"days": 7}, False, 7),
    ],
)
def test_token_settings_stay_unless_an_option_changes_them(before, given, renewed, days):
    infra = infra_with(OURS)
    infra.live[secret(SECRET_NAME)]["metadata"]["annotations"] = {RENEWAL_ANNOTATION: before}
    assert choices.choose_token(options(**given), infra, SECRET_NAME) == TokenChoice(renewed, days)


@pytest.mark.parametrize("identity", [True, False])
def test_new_tenant_with_node_identity_gets_certificates(identity):
    infra = dataclasses.replace(infra_with(), live={})
    assert choices.choose_for_dpus(options(), infra, node_identity=identity) == DpuChoice(certificates=identity)


@pytest.mark.parametrize(
    ("before", "given", "expected"),
    [
        (None, {}, DpuChoice()),
        (None, {"dpu_credential": "certificate"}, DpuChoice(certificates=True, withdraws_token=True)),
        ("token", {"shut_out": ["dpu-0"]}, DpuChoice(generation=1, replaces_pods=True)),
        ("certificate", {"shut_out": ["dpu-0"]}, DpuChoice(certificates=True)),
        ("certificate", {"dpu_credential": "token"}, DpuChoice(generation=1, replaces_pods=True)),
    ],
)
def test_dpus_keep_their_credential_unless_an_option_changes_it(before, given, expected):
    assert choices.choose_for_dpus(options(**given), world_with(before).infra(), node_identity=True) == expected


def test_certificates_need_node_identity():
    with pytest.raises(UserError, match="does not use node identity"):
        choices.choose_for_dpus(options(dpu_credential="certificate"), infra_with(), node_identity=False)


def test_move_names_the_agents_that_cannot_request_a_certificate():
    world = world_with("token")
    annotate_dpu(world, "dpu-0", {REQUEST: ""})
    (warning,) = choices.warnings(DpuChoice(certificates=True, withdraws_token=True), world.infra(), node_identity=True)
    assert ("dpu-0" in warning, "dpu-1" in warning) == (False, True)


STORED = {
    "": OURS,
    "token of ServiceAccount kube-system/admin": token_of("kube-system:admin"),
    "client certificate": with_user(**CERTIFICATE),
    "credential": "not a kubeconfig",
}


@pytest.mark.parametrize("named", STORED)
def test_revocation_names_what_it_cannot_revoke(named):
    infra = infra_with(STORED[named])
    found = [f"the {named} in Secret {SECRET_NAME}" in each for each in revocation.unrevoked(infra, [infra.config])]
    assert found == ([True] if named else [])
