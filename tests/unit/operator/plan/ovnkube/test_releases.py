"""Tests for the settings of each supported release: a snapshot, and the rows of the notes' table of arguments.

Table 2.3 of the notes lists the cluster settings that are in the start scripts but not in ovnkube.conf. Each row has a
test here that is named after it.
"""

import os
from pathlib import Path

import pytest

from dpu_operator.model.clusters import Seen, TenantKey, Visibility
from dpu_operator.plan.ovnkube.settings import DpuSettings
from dpu_operator.plan.tenant import ovnkube_conf
from tests import libyaml as yaml
from tests.unit.operator.plan.ovnkube import release_tenants
from tests.unit.operator.plan.plan_inputs import changed, example_infra, has_problem_and_hint, planned, with_object

SNAPSHOTS = Path(__file__).parent / "snapshots"
CENTRAL = ("4.10", "4.11", "4.12", "4.13")
INTERCONNECT = tuple(minor for minor in release_tenants.RELEASES if minor not in (*CENTRAL, "4.14"))

ROWS_2_3 = {
    "gateway-mode": "test_row_gateway_mode",
    "gateway-v4-join-subnet, gateway-v6-join-subnet": "test_row_join_subnets",
    "cluster-manager-v4-transit-switch-subnet, renamed in 4.21": "test_row_transit_subnets",
    "gateway-v4-masquerade-subnet, gateway-v6-masquerade-subnet": "test_row_masquerade_subnets",
    "the features of 4.20 and 4.21": "test_row_features",
    "enable-multicast, disable-snat-multiple-gws, ovn-empty-lb-events, acl-logging-rate-limit, metrics": (
        "test_row_constants"
    ),
    "disable-forwarding": "test_row_disable_forwarding",
    "enable-route-advertisements": "test_row_route_advertisements",
    "enable-evpn, enable-observability, isolation mode, openflow-probe, allow-icmp": "test_row_only_in_the_script",
    "enable-interconnect, zone": "test_row_interconnect_and_zone",
    "encap-ip": "test_row_encap_ip",
    "dpu-node-lease": "test_row_leases",
    "geneve and connection tracking": "test_row_notrack",
}


def served(tenant):
    plan = planned(tenant, example_infra(ovnKubeImage="image"))
    assert plan.desired.problems == ()
    return plan


def conf_text(tenant):
    return served(tenant).one("ConfigMap", "ovnkube-config-dpu")["data"]["ovnkube.conf"]


def conf_settings(tenant):
    return ovnkube_conf.values(ovnkube_conf.parse(conf_text(tenant)))


def feature(tenant, key):
    return conf_settings(tenant).get(("ovnkubernetesfeature", key))


def with_options(minor, *, with_script=False, **options):
    """Return the tenant with these options in Network.operator.openshift.io. By default its script is unreadable."""
    tenant, network = changed(
        release_tenants.tenant_at_release(minor, with_script=with_script), TenantKey.OPERATOR_NETWORK
    )
    network["spec"]["defaultNetwork"]["ovnKubernetesConfig"] |= options
    return tenant


def with_script(minor, **changes):
    tenant, lib = changed(release_tenants.tenant_at_release(minor), TenantKey.SCRIPT_LIB)
    lib["data"]["ovnkube-lib.sh"] = release_tenants.library(minor, **changes)
    return tenant


@pytest.mark.parametrize("minor", release_tenants.RELEASES)
def test_each_releases_settings_match_its_snapshot(minor):
    """To accept a change, run with UPDATE_SNAPSHOTS=1 (see the snapshot's first line), and review the diff."""
    plan = served(release_tenants.tenant_at_release(minor))
    container = plan.pod["containers"][-1]
    shown = {
        "container": container["name"],
        "args": container.get("args", []),
        "env": {e["name"]: e.get("value") or e["valueFrom"]["fieldRef"]["fieldPath"] for e in container["env"]},
        "notes": list(plan.desired.notes),
        "ovnkube.conf": ovnkube_conf.values(
            ovnkube_conf.parse(plan.one("ConfigMap", "ovnkube-config-dpu")["data"]["ovnkube.conf"])
        ),
    }
    sections = {}
    for (section, key), value in sorted(shown["ovnkube.conf"].items()):
        sections.setdefault(section, {})[key] = value
    shown["ovnkube.conf"] = sections
    head = "# Written by UPDATE_SNAPSHOTS=1 pytest tests/unit/operator/plan/ovnkube/test_releases.py\n"
    text = head + yaml.safe_dump(shown, sort_keys=False, width=120)
    path = SNAPSHOTS / f"release-{minor}.yaml"
    if os.environ.get("UPDATE_SNAPSHOTS"):
        path.write_text(text, encoding="utf-8")
    assert yaml.safe_load(path.read_text(encoding="utf-8")) == yaml.safe_load(text)


@pytest.mark.parametrize("minor", INTERCONNECT)
def test_script_without_new_settings_changes_nothing(minor):
    """Otherwise the pods would roll whenever permission to read the script is granted or revoked."""
    plain, blind = release_tenants.tenant_at_release(minor), release_tenants.tenant_at_release(minor, with_script=False)
    if minor == "4.21":  # preconfigured addresses are a feature gate, which is also in its conf
        assert feature(plain, "enable-preconfigured-udn-addresses") == "true"
    assert served(plain).daemon_set == served(blind).daemon_set


def test_every_row_of_table_2_3_is_named_by_a_test():
    missing = [name for name in ROWS_2_3.values() if name not in globals()]
    assert missing == []
    assert len(set(ROWS_2_3.values())) == len(ROWS_2_3)


@pytest.mark.parametrize("minor", release_tenants.RELEASES)
@pytest.mark.parametrize("mode", ["shared", "local"])
def test_row_gateway_mode(minor, mode):
    tenant, config = changed(release_tenants.tenant_at_release(minor), TenantKey.OVNKUBE_CONFIG)
    config["data"]["ovnkube.conf"] = release_tenants.CONFS[minor].replace("mode=shared", f"mode={mode}")
    tenant, node = changed(tenant, TenantKey.NODE_DAEMON_SET)
    container = node["spec"]["template"]["spec"]["containers"][-1]
    container["command"][-1] = container["command"][-1].replace('"shared" ==', f'"{mode}" ==')
    if minor in INTERCONNECT:
        tenant, lib = changed(tenant, TenantKey.SCRIPT_LIB)
        lib["data"]["ovnkube-lib.sh"] = lib["data"]["ovnkube-lib.sh"].replace("-mode shared", f"-mode {mode}")
    assert conf_settings(tenant)["gateway", "mode"] == mode


@pytest.mark.parametrize("minor", release_tenants.RELEASES)
def test_row_join_subnets(minor):
    found = conf_settings(
        with_options(minor, ipv4={"internalJoinSubnet": "100.68.0.0/16"}, v6InternalSubnet="fd98::/64")
    )
    assert found["gateway", "v4-join-subnet"] == "100.68.0.0/16"
    assert found["gateway", "v6-join-subnet"] == "fd98::/64"
    assert not any("join" in key for _, key in conf_settings(release_tenants.tenant_at_release(minor)))


@pytest.mark.parametrize("minor", INTERCONNECT)
def test_row_transit_subnets(minor):
    """The subnet is set under both key names, whichever of the two sources provides it."""
    by_network = with_options(minor, ipv4={"internalTransitSwitchSubnet": "100.69.0.0/16"})
    for tenant in (by_network, with_script(minor, transit="100.69.0.0/16")):
        found = conf_settings(tenant)
        assert found["clustermanager", "v4-transit-switch-subnet"] == "100.69.0.0/16"
        assert found["clustermanager", "v4-transit-subnet"] == "100.69.0.0/16"


@pytest.mark.parametrize("minor", INTERCONNECT)
def test_cluster_settings_override_a_stale_script(minor):
    tenant, network = changed(with_script(minor, transit="100.69.0.0/16"), TenantKey.OPERATOR_NETWORK)
    network["spec"]["defaultNetwork"]["ovnKubernetesConfig"] |= {
        "ipv4": {"internalTransitSwitchSubnet": "100.70.0.0/16"},
        "gatewayConfig": {"ipv4": {"internalMasqueradeSubnet": "169.254.64.0/18"}, "ipForwarding": "Global"},
        "policyAuditConfig": {"rateLimit": 7},
    }
    tenant, config = changed(tenant, TenantKey.OVNKUBE_CONFIG)
    config["data"]["ovnkube.conf"] = config["data"]["ovnkube.conf"].replace("mode=shared", "mode=local")
    found = conf_settings(tenant)
    assert found["clustermanager", "v4-transit-subnet"] == "100.70.0.0/16"
    assert found["gateway", "v4-masquerade-subnet"] == "169.254.64.0/18"
    assert found["logging", "acl-logging-rate-limit"] == "7"
    assert found["gateway", "mode"] == "local"
    assert ("gateway", "disable-forwarding") not in found


@pytest.mark.parametrize("minor", release_tenants.RELEASES)
def test_row_masquerade_subnets(minor):
    """The override wins over the annotation, which holds the default. Before 4.17 there is neither."""
    own = {"ipv4": {"internalMasqueradeSubnet": "169.254.64.0/18"}}
    for tenant, expected in (
        (with_options(minor), "169.254.0.0/17"),
        (with_options(minor, gatewayConfig=own), "169.254.64.0/18"),
    ):
        found = conf_settings(tenant).get(("gateway", "v4-masquerade-subnet"))
        assert found == (expected if minor in INTERCONNECT else None)
    assert conf_settings(with_options(minor)).get(("gateway", "v6-masquerade-subnet")) == (
        "fd69::/112" if minor in INTERCONNECT else None
    )


@pytest.mark.parametrize("minor", INTERCONNECT)
def test_row_features(minor):
    """In 4.20 and 4.21 the features are only in the script. They reach the DPUs even if it is unreadable."""
    tenant = release_tenants.tenant_at_release(minor, with_script=False)
    for key in ("egress-ip", "egress-firewall", "egress-qos", "egress-service", "multi-network", "network-segmentation",
                "admin-network-policy", "multi-external-gateway"):  # fmt: skip
        assert feature(tenant, f"enable-{key}") == "true", key
    assert (feature(tenant, "enable-preconfigured-udn-addresses") == "true") is (minor != "4.20")


def test_row_features_that_a_cluster_switches():
    tenant, network = changed(release_tenants.tenant_at_release("4.20", with_script=False), TenantKey.OPERATOR_NETWORK)
    network["spec"]["useMultiNetworkPolicy"] = True
    assert feature(tenant, "enable-multi-networkpolicy") == "true"
    assert feature(release_tenants.tenant_at_release("4.20"), "enable-multi-networkpolicy") is None


@pytest.mark.parametrize("minor", release_tenants.RELEASES)
def test_row_constants(minor):
    plan = served(release_tenants.tenant_at_release(minor))
    found = conf_settings(release_tenants.tenant_at_release(minor))
    assert found["gateway", "disable-snat-multiple-gws"] == "true"
    assert found["metrics", "bind-address"] == "127.0.0.1:29103"
    assert found["metrics", "ovn-metrics-bind-address"] == "127.0.0.1:29105"
    assert found["metrics", "export-ovs-metrics"] == found["metrics", "enable-pprof"] == "true"
    interconnect = minor in INTERCONNECT
    assert ("--enable-multicast" in plan.pod["containers"][-1].get("args", [])) is interconnect
    assert found.get(("kubernetes", "ovn-empty-lb-events")) == ("true" if interconnect else None)
    audit = {"rateLimit": 7}
    limit = conf_settings(with_options(minor, policyAuditConfig=audit)).get(("logging", "acl-logging-rate-limit"))
    assert limit == ("7" if interconnect else None)


@pytest.mark.parametrize("minor", release_tenants.RELEASES)
def test_row_disable_forwarding(minor):
    key = ("gateway", "disable-forwarding")
    assert conf_settings(with_options(minor)).get(key) == ("true" if minor in INTERCONNECT else None)
    assert key not in conf_settings(with_options(minor, gatewayConfig={"ipForwarding": "Global"}))


@pytest.mark.parametrize("minor", INTERCONNECT)
def test_row_route_advertisements(minor):
    assert feature(with_options(minor, routeAdvertisements="Enabled"), "enable-route-advertisements") == "true"
    assert feature(with_options(minor), "enable-route-advertisements") is None


@pytest.mark.parametrize(
    ("advertised", "mode", "dropped"),
    [("Enabled", "local", "false"), ("Enabled", "shared", "true"), ("Disabled", "local", "true")],
)
def test_route_advertisement_can_allow_asymmetric_replies(advertised, mode, dropped):
    tenant, config = changed(with_options("4.22", routeAdvertisements=advertised), TenantKey.OVNKUBE_CONFIG)
    config["data"]["ovnkube.conf"] = release_tenants.CONFS["4.22"].replace("mode=shared", f"mode={mode}")
    assert {"name": "DROP_INVALID", "value": dropped} in served(tenant).container("nbdb")["env"]


@pytest.mark.parametrize("minor", INTERCONNECT)
def test_row_only_in_the_script(minor):
    more = (
        " --enable-evpn --enable-observability --advertised-udn-isolation-mode=loose --openflow-probe=180"
        " --allow-icmp-network-policy=true --enable-dns-name-resolver --egressip-reachability-total-timeout=3"
    )
    found = conf_settings(with_script(minor, more=more))
    assert found["default", "openflow-probe"] == "180"
    features = {key: value for (section, key), value in found.items() if section == "ovnkubernetesfeature"}
    assert features.items() >= {
        "enable-evpn": "true",
        "enable-observability": "true",
        "advertised-udn-isolation-mode": "loose",
        "allow-icmp-network-policy": "true",
        "enable-dns-name-resolver": "true",
        "egressip-reachability-total-timeout": "3",
    }.items()  # fmt: skip


@pytest.mark.parametrize("minor", release_tenants.RELEASES)
def test_row_interconnect_and_zone(minor):
    """The zone differs between DPUs. test_scripts.py covers how the start script passes it."""
    assert feature(release_tenants.tenant_at_release(minor), "enable-interconnect") == (
        None if minor in CENTRAL else "true"
    )
    assert "zone" not in {
        key for section, key in conf_settings(release_tenants.tenant_at_release(minor)) if section == "default"
    }


@pytest.mark.parametrize("minor", release_tenants.RELEASES)
def test_row_encap_ip(minor):
    """Each DPU has its own address, which the script finds."""
    plan = served(release_tenants.tenant_at_release(minor))
    assert ("default", "encap-ip") not in conf_settings(release_tenants.tenant_at_release(minor))
    assert "NODE_IP" in {e["name"] for e in plan.pod["containers"][-1]["env"]}


@pytest.mark.parametrize("minor", release_tenants.RELEASES)
def test_row_leases(minor):
    found = conf_settings(release_tenants.tenant_at_release(minor))
    times = (
        found.get(("ovnkubenode", "dpu-node-lease-renew-interval")),
        found.get(("ovnkubenode", "dpu-node-lease-duration")),
    )
    assert times == (("10", "40") if minor in ("4.23", "5.0", "5.2") else (None, None))


@pytest.mark.parametrize(
    ("interval", "duration", "supported"), [("40", "40", False), ("0", "0", True), ("10", "11", True)]
)
def test_invalid_leases_leave_the_pods_unchanged(interval, duration, *, supported):
    tenant, host = changed(release_tenants.tenant_at_release("5.0"), TenantKey.DPU_HOST_DAEMON_SET)
    env = host["spec"]["template"]["spec"]["containers"][-1]["env"]
    env[-2:] = [
        {"name": "OVNKUBE_NODE_LEASE_RENEW_INTERVAL", "value": interval},
        {"name": "OVNKUBE_NODE_LEASE_DURATION", "value": duration},
    ]
    plan = planned(tenant, example_infra(ovnKubeImage="image"))
    assert ("DaemonSet/ovnkube-node" in plan.names) is supported
    assert all(has_problem_and_hint(problem.message) for problem in plan.desired.problems)
    assert bool(plan.desired.problems) is not supported


@pytest.mark.parametrize("minor", release_tenants.RELEASES)
def test_row_notrack(minor):
    tenant, config = changed(release_tenants.tenant_at_release(minor), TenantKey.OVNKUBE_CONFIG)
    config["data"]["ovnkube.conf"] = config["data"]["ovnkube.conf"].replace("6081", "6082")
    env = {e["name"]: e.get("value") for e in served(tenant).pod["containers"][-1]["env"]}
    assert env["ENCAP_PORT"] == "6082"
    assert env["NOTRACK_TOOL"] == ("nft" if minor in ("4.23", "5.0", "5.2") else "iptables")


def test_omitted_settings_are_listed_in_one_note():
    (note,) = served(release_tenants.tenant_at_release("4.23")).desired.notes
    assert "egressip-node-healthcheck-port" in note
    assert "transport=geneve" in note
    assert note.endswith(".")
    assert served(release_tenants.tenant_at_release("4.10")).desired.notes == ()


def test_note_names_a_bounded_number_of_flags():
    many = DpuSettings("", unknown=tuple(f"flag-{n}" for n in range(40)))
    (note,) = many.notes
    assert "--flag-0" in note
    assert "and 30 more" in note


@pytest.mark.parametrize("key", [TenantKey.OVN_CA, TenantKey.OVN_CERT, TenantKey.ROOT_CA])
@pytest.mark.parametrize("visibility", [Visibility.ABSENT, Visibility.FORBIDDEN])
def test_missing_mounted_copy_keeps_the_daemon_set(key, visibility):
    tenant = with_object(release_tenants.tenant_at_release("4.13"), key, Seen(visibility))
    plan = planned(tenant, example_infra(ovnKubeImage="image"))
    assert "DaemonSet/ovnkube-node" not in plan.names
    assert "DaemonSet" in {ref.kind.kind for ref in plan.desired.keep}
