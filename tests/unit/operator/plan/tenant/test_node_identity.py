"""Tests for detecting whether node identity is on or off, and for the credentials that the DPUs get."""

import dataclasses
import itertools
import json

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from dpu_operator.kube.kubeconfig.vetting import vet
from dpu_operator.model.clusters import Credential, Seen, TenantKey, Visibility
from dpu_operator.model.fields import name_of
from dpu_operator.model.planned import Problem
from dpu_operator.model.reasons import Reason
from dpu_operator.plan.ovnkube.bootstrap_kubeconfig import (
    BOOTSTRAP,
    MOUNT,
    PLACEHOLDER,
    bootstrap_ref,
    bootstrap_secret,
)
from dpu_operator.plan.tenant import node_identity
from dpu_operator.plan.tenant.node_identity import IdentityMethod, Webhook, find
from dpu_operator.plan.tenant.topology import Topology, detect
from dpu_shared.errors import UserError
from tests import libyaml as yaml
from tests.unit.operator.hostile_kubeconfigs import (
    CA,
    CLIENT,
    MARK,
    OTHER_CLIENT,
    b64,
    good,
    with_cluster,
    with_user,
    written,
)
from tests.unit.operator.plan.plan_inputs import (
    at_release,
    central_tenant,
    example_infra,
    example_tenant,
    has_problem_and_hint,
    planned,
    single_zone_tenant,
    with_object,
)
from tests.unit.operator.plan.tenant.identities import (
    CERTIFICATE,
    decoded,
    infra_with,
    script_lib,
    webhook,
    with_identity,
    with_init_container,
    without_webhook_access,
)

INTERCONNECT, LIB, WEBHOOK = example_tenant(), TenantKey.SCRIPT_LIB, TenantKey.IDENTITY_WEBHOOK


def found(tenant):
    return find(tenant, detect(tenant))


# -- detection ---------------------------------------------------------------------------------------------------------

STATES = {
    "the webhook is there": (with_identity(), Webhook.ON),
    "the webhook is there, in an unknown format": (
        with_object(INTERCONNECT, WEBHOOK, webhook(webhooks="?")),
        Webhook.ON,
    ),
    "the webhook is there, with nothing in it": (with_object(INTERCONNECT, WEBHOOK, webhook(webhooks=[])), Webhook.OFF),
    "the webhook is not there": (INTERCONNECT, Webhook.OFF),
    "the webhook is not there, and an init container still is": (with_init_container(INTERCONNECT), Webhook.OFF),
    "forbidden, with the init container": (without_webhook_access(with_init_container(INTERCONNECT)), Webhook.ON),
    "forbidden, with another init container": (
        without_webhook_access(with_init_container(INTERCONNECT, "other")),
        Webhook.OFF,
    ),
    "forbidden, the script has it switched on": (
        without_webhook_access(with_object(INTERCONNECT, LIB, script_lib("true"))),
        Webhook.ON,
    ),
    "forbidden, the script has it switched off": (
        without_webhook_access(with_object(INTERCONNECT, LIB, script_lib("false"))),
        Webhook.OFF,
    ),
    "forbidden, the script is not text": (
        without_webhook_access(with_object(INTERCONNECT, LIB, {"data": {"ovnkube-lib.sh": 7}})),
        Webhook.OFF,
    ),
    "forbidden, no other evidence": (without_webhook_access(INTERCONNECT), Webhook.OFF),
    "not observed, with the init container": (
        without_webhook_access(with_init_container(INTERCONNECT), Visibility.UNSEEN),
        Webhook.ON,
    ),
    "not served, with the init container": (
        without_webhook_access(with_init_container(INTERCONNECT), Visibility.UNSERVED),
        Webhook.ON,
    ),
    "central OVN has none": (with_identity(central_tenant()), Webhook.OFF),
    "a single zone has it": (with_identity(single_zone_tenant()), Webhook.ON),
    "a single zone without": (single_zone_tenant(), Webhook.OFF),
}


@pytest.mark.parametrize("case", STATES)
def test_node_identity_is_found(case):
    tenant, on = STATES[case]
    assert found(tenant).webhook is on


def test_undecided_while_nothing_can_be_read():
    """Calls `find` directly, because a plan gets this far only if the topology is known."""
    tenant = dataclasses.replace(without_webhook_access(INTERCONNECT), objects={WEBHOOK: Seen(Visibility.FORBIDDEN)})
    undecided = find(tenant, detect(INTERCONNECT))
    assert (undecided.webhook, undecided.method) == (Webhook.UNKNOWN, IdentityMethod.UNDECIDED)
    assert undecided.problem is not None
    assert has_problem_and_hint(undecided.problem.message)


# -- behaviour per release ---------------------------------------------------------------------------------------------


@pytest.mark.parametrize(
    ("release", "method"),
    [
        ("4.14.9", IdentityMethod.BOOTSTRAP),
        ("4.15.0", IdentityMethod.UNDECIDED),
        ("4.19.3", IdentityMethod.UNDECIDED),
        ("4.20.0-rc.1", IdentityMethod.BOOTSTRAP),
        ("4.21.7", IdentityMethod.BOOTSTRAP),
        ("4.22.1", IdentityMethod.BOOTSTRAP),
        ("5.2.0-ec.1", IdentityMethod.BOOTSTRAP),
    ],
)
def test_releases_that_support_a_bootstrap_kubeconfig(release, method):
    detection = dataclasses.replace(detect(INTERCONNECT), version=release)
    assert find(with_identity(), detection).method is method
    assert find(INTERCONNECT, detection).method is IdentityMethod.KUBECONFIG


def test_unsupported_release_needs_an_administrator():
    detection = dataclasses.replace(detect(INTERCONNECT), version="4.16.3")
    problem = find(with_identity(), detection).problem
    assert problem is not None
    assert has_problem_and_hint(problem.message)
    assert "Upgrade the tenant" in problem.message
    assert node_identity.SWITCH in problem.message


def test_release_table_is_ordered_and_has_evidence():
    rows = node_identity.BOOTSTRAP
    assert all(row.proof for row in rows)
    assert all(a.last is not None and a.last < b.first for a, b in itertools.pairwise(rows))
    assert rows[-1].last is None, "the ovnkube master's pods keep running"


@pytest.mark.parametrize(("release", "noted"), [("4.20.3", True), ("4.21.0", False), ("4.22.1", False)])
def test_limitation_of_4_20_is_noted_but_does_not_block(release, noted):
    tenant = with_identity(at_release(INTERCONNECT, release))
    assert bool(found(tenant).note) is noted
    assert ("primary-dpu-host-addr" in found(tenant).note) is noted
    assert "DaemonSet/ovnkube-node" in planned(tenant, infra_with(ovnKubeImage="image")).names


# -- the Secret -------------------------------------------------------------------------------------------------------


def test_bootstrap_kubeconfig_impersonates_the_kubelet():
    secret = bootstrap_secret(infra_with())
    assert isinstance(secret, dict)
    data = decoded(secret)
    assert set(data) == {"kubeconfig", "server", "ca.crt", "token", "config"}
    config = json.loads(data["kubeconfig"])
    (user,) = config["users"]
    assert user["user"] == {
        "tokenFile": f"{MOUNT}/token",
        "as": f"system:node:{PLACEHOLDER}",
        "as-groups": ["system:nodes", "system:authenticated"],
    }
    (cluster,) = config["clusters"]
    assert cluster["cluster"] == {"server": data["server"], "certificate-authority": f"{MOUNT}/ca.crt"}
    (context,) = config["contexts"]
    assert config["current-context"] == context["name"]
    assert context["context"] == {"cluster": cluster["name"], "user": user["name"]}
    assert data["ca.crt"] == CA.cert
    assert data["token"] == f"token-{MARK}"


def test_client_certificate_works_like_a_token():
    secret = bootstrap_secret(infra_with(with_user(**CERTIFICATE)))
    assert isinstance(secret, dict)
    data = decoded(secret)
    assert (data["tls.crt"], data["tls.key"]) == (CLIENT.cert, CLIENT.key)
    (user,) = json.loads(data["kubeconfig"])["users"]
    assert user["user"]["client-certificate"] == f"{MOUNT}/tls.crt"
    assert user["user"]["client-key"] == f"{MOUNT}/tls.key"
    assert "token" not in data


def test_node_kubeconfig_is_used_if_there_is_one():
    infra = infra_with(with_user(token="of-the-pods"), name="node-kubeconfig", nodeKubeConfigFile="node-kubeconfig")
    secret = bootstrap_secret(infra)
    assert isinstance(secret, dict)
    assert decoded(secret)["token"] == "of-the-pods"


def test_renewed_token_changes_only_the_token():
    """The start script watches the other keys, so a new token restarts no container."""
    one, two = (bootstrap_secret(infra_with(with_user(token=token))) for token in ("one", "two"))
    assert isinstance(one, dict)
    assert isinstance(two, dict)
    before, after = one["data"], two["data"]
    assert {key for key in before if before[key] != after[key]} == {"token"}


def test_secret_is_independent_of_the_dpu_count():
    infra = infra_with()
    fewer = dataclasses.replace(infra, nodes=infra.nodes[:1])
    assert bootstrap_secret(infra) == bootstrap_secret(fewer)


@pytest.mark.parametrize(
    ("text", "reason", "expected"),
    [
        (with_cluster(proxy_url="http://proxy.example:3128"), "KubeconfigUnsuited", "proxy-url"),
        (with_cluster(tls_server_name="api.tenant.example"), "KubeconfigUnsuited", "tls-server-name"),
        (f"{MARK}: [", "NodeKubeconfigUnusable", "can't be read"),
        ("", "NodeKubeconfigUnusable", "can't be read"),
        (written(good() | {"current-context": "another"}), "NodeKubeconfigUnusable", "can't be read"),
        (written(good() | {"users": 7}), "NodeKubeconfigUnusable", "can't be read"),
        (with_cluster(certificate_authority_data="?"), "NodeKubeconfigUnusable", "can't be read"),
    ],
)
def test_unsuitable_kubeconfig_error_omits_its_content(text, reason, expected):
    problem = bootstrap_secret(infra_with(text))
    assert isinstance(problem, Problem)
    assert problem.reason == reason
    assert expected in problem.message
    assert has_problem_and_hint(problem.message)
    assert MARK not in problem.message


def test_rejected_kubeconfig_is_not_parsed_again():
    refused = Credential(seen=Visibility.PRESENT, problem="The kubeconfig uses YAML anchors.", hint="Write values out.")
    problem = bootstrap_secret(dataclasses.replace(infra_with(), node_credential=refused))
    assert problem == Problem(Reason.NODE_KUBECONFIG_UNUSABLE, "The kubeconfig uses YAML anchors.", "Write values out.")


TEXTS = st.text(st.characters(min_codepoint=33, max_codepoint=126), min_size=1, max_size=40)
USERS = st.one_of(
    st.fixed_dictionaries({"token": TEXTS}),
    st.just(CERTIFICATE),
    st.just({"client-certificate-data": b64(OTHER_CLIENT.cert), "client-key-data": b64(OTHER_CLIENT.key)}),
    st.fixed_dictionaries({"token": TEXTS, "as": TEXTS, "exec": TEXTS}),
    st.just({}),
)
CLUSTERS = st.fixed_dictionaries(
    {
        "server": st.sampled_from(
            [
                "https://api.tenant.example:6443",
                "https://192.0.2.5",
                "https://a.example/k8s/",
                "http://x",
                "?",
                PLACEHOLDER,
            ]
        ),
        "certificate-authority-data": st.sampled_from(
            [b64(CA.cert), b64(CA.cert)[:60] + "\n" + b64(CA.cert)[60:], "x", ""]
        ),
    },
    optional={"proxy-url": TEXTS, "tls-server-name": TEXTS, "extensions": st.lists(TEXTS, max_size=2)},
)


@settings(deadline=None)
@given(user=USERS, cluster=CLUSTERS, extra=st.booleans(), name=TEXTS)
def test_secret_holds_only_the_selected_identity(
    user, cluster, extra, name
) :  # fmt: skip
    config = good()
    config["users"], config["clusters"] = [{"name": name, "user": user}], [{"name": name, "cluster": cluster}]
    config["contexts"] = [{"name": name, "context": {"cluster": name, "user": name}}]
    config["current-context"] = name
    if extra:
        config["users"].append({"name": f"{name}-2", "user": {"token": "of-another-user"}})
        config["contexts"].append({"name": f"{name}-2", "context": {"cluster": name, "user": f"{name}-2"}})
    text = yaml.safe_dump(config)
    try:
        access = vet(text)
    except UserError:
        refused = Credential(seen=Visibility.PRESENT, problem="Refused.", hint="Fix it.")
        problem = bootstrap_secret(dataclasses.replace(infra_with(text), node_credential=refused))
        assert problem == Problem(Reason.NODE_KUBECONFIG_UNUSABLE, "Refused.", "Fix it.")
        return
    made = bootstrap_secret(infra_with(text))
    if isinstance(made, Problem):
        assert access.proxy_url or access.tls_server_name or not access.ca_pem
        assert made.reason == "KubeconfigUnsuited"
        return
    data = decoded(made)
    assert data["kubeconfig"].count(PLACEHOLDER) == 1
    assert data.get("token", "") == access.token
    assert bool(data.get("tls.key")) == bool(access.client_key_pem)
    assert "of-another-user" not in str(data)
    if access.token and len(access.token) > 8:
        assert access.token not in data["kubeconfig"]
    assert json.loads(data["kubeconfig"])["clusters"][0]["cluster"]["server"].rstrip("/") == data["server"]


# -- the whole plan ---------------------------------------------------------------------------------------------------


@pytest.mark.parametrize("tenant", [INTERCONNECT, single_zone_tenant()], ids=["interconnect", "single-zone"])
def test_node_identity_mounts_the_bootstrap_secret(tenant):
    plan = planned(with_identity(tenant), infra_with(ovnKubeImage="image"))
    assert name_of(plan.one("Secret", BOOTSTRAP)) == BOOTSTRAP
    volumes = {v["name"]: v for v in plan.pod["volumes"]}
    assert volumes["tenant-bootstrap"] == {
        "name": "tenant-bootstrap",
        "secret": {"secretName": BOOTSTRAP, "defaultMode": 0o400},
    }
    assert "tenant-kubeconfig" not in volumes
    using = [c["name"] for c in plan.pod["containers"] if any(e["name"] == "OVN_IDENTITY" for e in c["env"])]
    assert using == ["ovnkube-controller" if plan.detection.topology is Topology.INTERCONNECT else "ovnkube-node"]
    mounted = {m["name"]: c["name"] for c in plan.pod["containers"] for m in c["volumeMounts"]}
    assert mounted["tenant-bootstrap"] == using[0]
    env = {e["name"]: e.get("value") for e in plan.container(using[0])["env"]}
    assert (env["OVN_IDENTITY"], env["DPU_OWNER"], env["K8S_TOKEN"]) == ("bootstrap", "tenant-1/cluster", "unused")


@pytest.mark.parametrize("tenant", [INTERCONNECT, single_zone_tenant(), with_identity(central_tenant())])
def test_without_node_identity_the_kubeconfig_is_mounted(tenant):
    plan = planned(tenant, infra_with(ovnKubeImage="image"))
    mounts = {m["name"]: m["mountPath"] for c in plan.pod["containers"] for m in c["volumeMounts"]}
    (user,) = json.loads(decoded(plan.one("Secret", BOOTSTRAP))["config"])["users"]
    assert user["user"] == {"tokenFile": f"{mounts['tenant-kubeconfig']}/token"}
    assert "OVN_IDENTITY" not in str(plan.daemon_set)


@pytest.mark.parametrize(
    "text",
    [
        with_cluster(proxy_url="http://proxy.example:3128"),
        with_cluster(tls_server_name="api.tenant.example"),
        with_cluster(certificate_authority_data=""),
        with_user(**CERTIFICATE),
    ],
)
def test_without_node_identity_every_setting_is_kept(text):
    data = decoded(bootstrap_secret(infra_with(text), node_identity=False))
    derived = data["config"].replace('"tokenFile": "/tenant-kubeconfig/token"', f'"token": "{data.get("token")}"')
    assert dataclasses.replace(vet(derived), fingerprint="") == dataclasses.replace(vet(text), fingerprint="")


def test_switch_of_node_identity_keeps_the_files_of_running_pods():
    assert bootstrap_secret(infra_with(), node_identity=False) == bootstrap_secret(infra_with(), node_identity=True)


def test_unverified_kubeconfig_does_not_reach_the_dpus():
    infra = dataclasses.replace(infra_with(), node_credential_unverified=True)
    assert bootstrap_ref("tenant-1") in planned(with_identity(), infra).desired.keep
    delivered = dataclasses.replace(infra, live={**infra.live, bootstrap_ref("tenant-1"): bootstrap_secret(infra)})
    assert not planned(with_identity(), delivered).desired.keep


def test_a_renewed_credential_rolls_no_pod():
    one, two = (planned(with_identity(), infra_with(with_user(token=token))).daemon_set for token in ("one", "two"))
    assert one == two


@pytest.mark.parametrize(
    "broken",
    [
        infra_with(with_cluster(proxy_url="http://proxy.example:3128")),
        infra_with("no kubeconfig"),
        dataclasses.replace(example_infra(), live={}),
    ],
)
def test_running_pods_are_kept_if_the_secret_fails(broken):
    plan = planned(with_identity(), broken)
    assert "DaemonSet/ovnkube-node" not in plan.names
    kept = {f"{ref.kind.kind}/{ref.name}" for ref in plan.desired.keep}
    assert {"DaemonSet/ovnkube-node", f"Secret/{BOOTSTRAP}"} <= kept
    assert plan.reasons[-1] in ("KubeconfigUnsuited", "NodeKubeconfigUnusable")


def test_undecided_identity_keeps_the_running_pods(monkeypatch):
    monkeypatch.setattr(node_identity, "BOOTSTRAP", ())
    plan = planned(with_identity(), infra_with())
    assert "UnsupportedNodeIdentity" in plan.reasons
    kept = {f"{ref.kind.kind}/{ref.name}" for ref in plan.desired.keep}
    assert {"DaemonSet/ovnkube-node", f"Secret/{BOOTSTRAP}"} <= kept
