"""Each release's rendered container, started by its script, runs in a strict model of that release's ovnkube."""

import pytest

from dpu_operator.model.clusters import TenantKey
from tests.unit.operator.plan.ovnkube import release_tenants
from tests.unit.operator.plan.ovnkube.ovnkube_model import BUILDS, BUILDS_BY_RELEASE, FLAGS, Start
from tests.unit.operator.plan.ovnkube.script_box import Box
from tests.unit.operator.plan.plan_inputs import changed, example_infra, planned, with_kubeconfig, with_object

pytestmark = pytest.mark.exhaustive
STARTS = [(minor, build) for minor in release_tenants.RELEASES for build in BUILDS_BY_RELEASE[minor]]
ALL_FLAGS = frozenset.union(*FLAGS.values())
VARIABLES = {
    "GATEWAY_NEXTHOP": "198.51.100.1",
    "GATEWAY_ROUTER_SUBNET": "192.0.2.0/24",
    "MGMT_IFNAME": "c1pf0vf3",
    "OVN_KUBE_LOG_LEVEL": "5",
}


def start(folder, tenant, build, **variables):
    """Return what the container passes to this build of ovnkube. Unknown flags are rejected as by the real one."""
    plan = planned(tenant, with_kubeconfig(example_infra(ovnKubeImage="image")))
    assert plan.desired.problems == ()
    container = plan.pod["containers"][-1]
    box = Box(folder, plan, container["name"])
    box.refused = tuple(ALL_FLAGS - FLAGS[build] | {"bootstrap-kubeconfig"} - FLAGS[build])
    env_lines = plan.one("ConfigMap", "ovnkube-node-env")["data"]["dpu-0"].splitlines()
    box.maps(**dict(line.split("=", 1) for line in env_lines), **variables)
    for name in ("server", "ca.crt", "kubeconfig"):
        (folder / name).write_text(name, encoding="utf-8")
    box.env |= {
        "BOOTSTRAP_DIR": str(folder),
        "BOOTSTRAP_FILE": str(folder / "written"),
        "CERT_DIR": str(folder / "certs"),
        "K8S_NODE_DPU": "dpu-host-0",
    }
    code, out = box.run()
    assert code == 0, out
    (call,) = box.calls("ovnkube")
    text = plan.one("ConfigMap", "ovnkube-config-dpu")["data"]["ovnkube.conf"]
    return Start(build, call, text, box.env, [m["mountPath"] for m in container["volumeMounts"]])


@pytest.mark.parametrize(("minor", "build"), STARTS)
@pytest.mark.parametrize("variables", [{}, VARIABLES], ids=["plain", "with-variables"])
def test_every_release_starts(tmp_path, minor, build, variables):
    assert start(tmp_path, release_tenants.tenant_at_release(minor), build, **variables).problems() == []


@pytest.mark.parametrize(("minor", "build"), [s for s in STARTS if s[1] != "2022-12"])
def test_every_release_with_node_identity_starts(tmp_path, minor, build):
    webhook = {"metadata": {"name": "network-node-identity.openshift.io"}, "webhooks": [{"name": "node"}]}
    found = start(
        tmp_path, with_object(release_tenants.tenant_at_release(minor), TenantKey.IDENTITY_WEBHOOK, webhook), build
    )
    assert found.problems() == []
    assert "bootstrap-kubeconfig" in found.flags
    assert "k8s-kubeconfig" not in found.flags, "it would take precedence"


@pytest.mark.parametrize(("minor", "build"), [s for s in STARTS if s[1] != "2022-12" and s[0] != "4.14"])
def test_release_starts_without_access_to_its_script(tmp_path, minor, build):
    assert start(tmp_path, release_tenants.tenant_at_release(minor, with_script=False), build).problems() == []


@pytest.mark.parametrize(("minor", "build"), STARTS)
def test_every_release_starts_with_custom_subnets(tmp_path, minor, build):
    tenant, network = changed(release_tenants.tenant_at_release(minor), TenantKey.OPERATOR_NETWORK)
    options = network["spec"]["defaultNetwork"]["ovnKubernetesConfig"]
    options |= {
        "ipv4": {"internalJoinSubnet": "100.68.0.0/16", "internalTransitSwitchSubnet": "100.69.0.0/16"},
        "gatewayConfig": {"ipv4": {"internalMasqueradeSubnet": "169.254.64.0/18"}, "ipForwarding": "Global"},
    }
    found = start(tmp_path, tenant, build)
    assert found.problems() == []
    assert found.get("gateway", "v4-join-subnet") == "100.68.0.0/16"
    if "nb-address" not in found.flags:
        key = "v4-transit-switch-subnet" if build == "v1.1.0" else "v4-transit-subnet"
        assert found.get("clustermanager", key) == "100.69.0.0/16"


def test_model_rejects_what_real_builds_reject(tmp_path):
    """Otherwise the tests above would prove nothing."""
    good = start(tmp_path, release_tenants.tenant_at_release("4.22"), "v1.3.0")
    wrong = {
        "flag provided but not defined": Start("v1.3.0", [*good.arguments, "--enable-nothing"], good.conf, good.env),
        "invalid transport": Start("v1.3.0", good.arguments, good.conf + "[default]\ntransport=geneve\n", good.env),
        "Health checking": Start(
            "v1.3.0",
            good.arguments,
            good.conf + "[OVNKubernetesFeature]\negressip-node-healthcheck-port=9107\n",
            good.env,
        ),
        "hybrid overlay": Start("v1.3.0", good.arguments, good.conf + "[hybridoverlay]\nenabled=true\n", good.env),
        "failed to parse bool": Start("v1.3.0", good.arguments, good.conf + "[gateway]\nnodeport=maybe\n", good.env),
        "failed to parse int": Start("v1.3.0", good.arguments, good.conf + "[default]\nmtu=big\n", good.env),
        "invalid dpu-node-lease": Start(
            "v1.3.0", good.arguments, good.conf + "[ovnkubenode]\ndpu-node-lease-duration=5\n", good.env
        ),
        "overlaps": Start("v1.3.0", good.arguments, good.conf + "[gateway]\nv4-join-subnet=100.88.1.0/24\n", good.env),
        "silent loss": Start("v1.3.0", [w for w in good.arguments if w != "--zone"][:-1], good.conf, good.env),
        "POD_NAME": Start("v1.3.0", good.arguments, good.conf, {**good.env, "POD_NAME": ""}),
        "'token'": Start("v1.3.0", good.arguments, good.conf, {**good.env, "K8S_TOKEN": ""}),
        "must not be provided": Start(
            "v1.3.0", [*good.arguments, "--ovnkube-node-mgmt-port-netdev", "c1pf0vf0"], good.conf, good.env
        ),
        "IPv6": Start("v1.3.0", good.arguments, good.conf + '[default]\ncluster-subnets="fd01::/48/64"\n', good.env),
    }
    assert good.problems() == []
    for expected, bad in wrong.items():
        if expected == "silent loss":
            bad.flags.pop("zone", None)
        assert any(expected in problem for problem in bad.problems()), expected


def test_every_build_belongs_to_a_release():
    assert {build for builds in BUILDS_BY_RELEASE.values() for build in builds} == set(BUILDS)
