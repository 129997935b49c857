"""Tests that a changed kubeconfig rolls the pods, and restarts only an ovnkube that is cut off."""

from http.server import ThreadingHTTPServer

import pytest

from dpu_operator.plan.ovnkube.bootstrap_kubeconfig import bootstrap_secret
from dpu_operator.switch_watcher import tenant_access
from dpu_operator.switch_watcher.tenant_access import AccessResult
from tests.unit.operator.example_world import healthy, secret
from tests.unit.operator.hostile_kubeconfigs import CA, OTHER_CA, b64, with_cluster, with_user
from tests.unit.operator.plan.ovnkube.tenant_api import Proxy, TenantApi, serving
from tests.unit.operator.plan.plan_inputs import example_tenant, planned
from tests.unit.operator.plan.tenant.identities import CERTIFICATE, decoded, infra_with, with_identity


@pytest.mark.parametrize("tenant", [example_tenant, with_identity])
@pytest.mark.parametrize(
    ("text", "rolls"),
    [
        (with_cluster(certificate_authority_data=b64(CA.cert + OTHER_CA.cert)), True),
        (with_cluster(server="https://api.other.example:6443"), True),
        (with_user(**CERTIFICATE), True),
        (with_user(token="renewed"), False),
    ],
    ids=["second CA", "address", "kind of credential", "token"],
)
def test_pods_roll_for_everything_but_a_token(tenant, text, rolls):
    before = planned(tenant(), infra_with()).daemon_set["spec"]["template"]
    after = planned(tenant(), infra_with(text)).daemon_set["spec"]["template"]
    assert (after != before) == rolls


def test_dpus_get_the_tenants_id():
    world = healthy()
    assert decoded(world.live(secret("ovnkube-node-bootstrap")))["tenant-id"] == world.config["status"]["tenantID"]


@pytest.fixture
def api(tmp_path, monkeypatch):
    monkeypatch.setenv("TENANT_K8S_NODE", "dpu-host-0")
    with serving(TenantApi(tmp_path)) as server:
        yield server


@pytest.fixture
def mount(tmp_path_factory):
    def write(kubeconfig):
        folder = tmp_path_factory.mktemp("secret")
        for name, text in decoded(bootstrap_secret(infra_with(kubeconfig), node_identity=False)).items():
            (folder / name).write_text(text)
        return str(folder)

    return write


@pytest.fixture(params=["node identity", "plain kubeconfig"])
def pair(request, tmp_path):
    if request.param == "plain kubeconfig":
        return ""
    node = CA.client("node")
    file = tmp_path / "pair.pem"
    file.write_text(node.cert + node.key)
    return str(file)


@pytest.mark.parametrize(
    ("started", "mounted", "cut_off"),
    [
        ([CA], [CA, OTHER_CA], False),
        ([CA], [OTHER_CA], False),
        ([OTHER_CA], [CA], True),
        ([OTHER_CA], [OTHER_CA], False),
    ],
    ids=["second CA", "wrong new CA", "outdated CA", "both wrong"],
)
def test_only_an_outdated_ca_restarts(api, mount, pair, *, started, mounted, cut_off):
    assert tenant_access.is_cut_off(mount(api.kubeconfig(*started)), mount(api.kubeconfig(*mounted)), pair) == cut_off


def test_new_address_restarts_once_the_old_one_is_gone(api, mount, pair, tmp_path):
    with serving(TenantApi(tmp_path)) as old:
        folders = (mount(old.kubeconfig(CA)), mount(api.kubeconfig(CA)))
        assert not tenant_access.is_cut_off(*folders, pair)
    assert tenant_access.is_cut_off(*folders, pair)


def test_new_credential_restarts_once_the_old_one_is_revoked(api, mount):
    node = CA.client("node")
    user = {"client-certificate-data": b64(node.cert), "client-key-data": b64(node.key)}
    folders = (mount(api.kubeconfig(CA)), mount(api.kubeconfig(CA, user=user)))
    assert not tenant_access.is_cut_off(*folders)
    api.accepted.remove("token")
    assert tenant_access.is_cut_off(*folders)


def test_rejected_credential_restarts_only_if_a_start_replaces_it(api, mount, pair):
    api.accepted.clear()
    assert tenant_access.is_cut_off(mount(api.kubeconfig(OTHER_CA)), mount(api.kubeconfig(CA)), pair) == bool(pair)


@pytest.mark.parametrize(
    "responses",
    [
        [AccessResult.UNREACHABLE, AccessResult.ACCEPTED, AccessResult.ACCEPTED],
        [AccessResult.INCONCLUSIVE, AccessResult.ACCEPTED] * 2,
    ],
    ids=["outage ends", "overload"],
)
def test_trouble_of_the_server_restarts_nothing(monkeypatch, responses):
    remaining = iter(responses)
    monkeypatch.setattr(tenant_access, "query", lambda *_: next(remaining))
    assert not tenant_access.is_cut_off("started", "mounted")


def test_server_name_is_verified(api, mount):
    api.present(CA.server(("api.example",), ()))
    named = api.kubeconfig(CA, options={"tls-server-name": "api.example"})
    assert tenant_access.is_cut_off(mount(api.kubeconfig(CA)), mount(named))


@pytest.mark.parametrize(
    ("password", "response"), [("p%40ss", AccessResult.ACCEPTED), ("wrong", AccessResult.UNREACHABLE)]
)
def test_proxy_is_used(api, mount, password, response):
    with serving(ThreadingHTTPServer(("127.0.0.1", 0), Proxy)) as proxy:
        options = {"proxy-url": f"http://dpu:{password}@127.0.0.1:{proxy.server_port}"}
        assert tenant_access.query(mount(api.kubeconfig(CA, options=options)), "") is response
