"""Tests for detecting the tenant's OVN topology and release, and for rejecting unsupported ones."""

import pytest

from dpu_operator.model.clusters import UNSEEN_TENANT, Seen, TenantKey, Visibility
from dpu_operator.plan.tenant.topology import SUPPORT, Topology, describe_supported_releases, detect, minor_of
from tests.unit.operator.plan.plan_inputs import (
    ABSENT,
    FORBIDDEN,
    at_release,
    central_tenant,
    changed,
    example_tenant,
    has_problem_and_hint,
    single_zone_tenant,
    with_object,
)


def test_databases_on_the_node_mean_interconnect():
    found = detect(example_tenant())
    assert (found.topology, found.version, found.supported) == (Topology.INTERCONNECT, "4.20.3", True)
    assert (found.minor, found.settled, found.problem) == ((4, 20), True, None)


def test_ovnkube_master_with_its_service_means_central():
    found = detect(central_tenant())
    assert (found.topology, found.supported) == (Topology.CENTRAL, True)


@pytest.mark.parametrize("word", ["--enable-interconnect", ". /ovnkube-lib/ovnkube-lib.sh"])
def test_interconnect_without_node_dbs_is_single_zone(word):
    tenant, node = changed(single_zone_tenant(), TenantKey.NODE_DAEMON_SET)
    node["spec"]["template"]["spec"]["containers"][1]["command"][2] = word
    found = detect(tenant)
    assert (found.topology, found.supported) == (Topology.SINGLE_ZONE, True)


def test_node_databases_win_during_the_4_14_upgrade():
    tenant = with_object(example_tenant(), TenantKey.MASTER_DAEMON_SET, {"metadata": {"name": "ovnkube-master"}})
    tenant = with_object(tenant, TenantKey.DB_SERVICE, {"metadata": {"name": "ovnkube-db"}})
    assert detect(tenant).topology is Topology.INTERCONNECT


def test_dpu_host_daemon_set_gives_only_the_version():
    tenant, host = changed(example_tenant(), TenantKey.DPU_HOST_DAEMON_SET)
    host["metadata"]["annotations"]["release.openshift.io/version"] = "4.20.4"
    found = detect(tenant)
    assert (found.topology, found.version) == (Topology.INTERCONNECT, "4.20.4")


@pytest.mark.parametrize("visibility", [ABSENT, FORBIDDEN])
def test_version_falls_back_to_ovnkube_node(visibility):
    found = detect(with_object(example_tenant(), TenantKey.DPU_HOST_DAEMON_SET, visibility))
    assert (found.version, found.supported) == ("4.20.3", True)


def test_version_falls_back_to_the_cluster_version():
    tenant = example_tenant()
    for key in (TenantKey.NODE_DAEMON_SET, TenantKey.DPU_HOST_DAEMON_SET):
        tenant, obj = changed(tenant, key)
        del obj["metadata"]["annotations"]["release.openshift.io/version"]
    assert detect(tenant).version == "4.20.3"


@pytest.mark.parametrize(
    ("version", "supported"),
    [("4.14.0", False), ("4.19.30", False), ("4.20.0", True), ("4.21.0-rc.1", True), ("5.2.0-ec.1", True)],
)
def test_interconnect_is_supported_from_4_20_on(version, *, supported):
    found = detect(at_release(example_tenant(), version))
    assert found.supported is supported
    assert found.settled
    assert supported or (
        found.problem.reason == "UnsupportedRelease" and describe_supported_releases() in found.message
    )


@pytest.mark.parametrize(
    ("version", "supported"), [("4.9.1", False), ("4.10.1", True), ("4.13.9", True), ("4.14.0", False)]
)
def test_central_is_supported_from_4_10_to_4_13(version, *, supported):
    assert detect(central_tenant(version)).supported is supported


def test_every_topology_is_in_the_support_table():
    assert {row.topology for row in SUPPORT} == set(Topology)
    assert describe_supported_releases() == "central 4.10 to 4.13, single-zone 4.14, interconnect 4.20 and later"


@pytest.mark.parametrize("version", ["", "newest", "4", "v4.20.1", "4.x", "-1.2"])
def test_unparsable_version_is_rejected(version):
    tenant, cluster = changed(at_release(example_tenant(), version), TenantKey.CLUSTER_VERSION)
    cluster["status"]["desired"]["version"] = version
    found = detect(tenant)
    assert (found.supported, found.problem.reason) == (False, "VersionUnreadable")


@pytest.mark.parametrize(
    ("version", "minor"), [("4.20.3", (4, 20)), ("5.2.0-ec.1", (5, 2)), ("4.20.0-0.nightly-2026-01-01", (4, 20))]
)
def test_minor_release_is_read_from_any_version_format(version, minor):
    assert minor_of(version) == minor


@pytest.mark.parametrize("where", ["clusterNetwork", "serviceNetwork"])
def test_ipv6_is_rejected_in_any_network(where):
    tenant, network = changed(example_tenant(), TenantKey.OPERATOR_NETWORK)
    network["spec"][where].append(
        {"cidr": "fd01::/48", "hostPrefix": 64} if where == "clusterNetwork" else "fd02::/112"
    )
    assert (detect(tenant).problem.reason, detect(tenant).supported) == ("UnsupportedIPFamily", False)


@pytest.mark.parametrize("cidr", ["10.128/14", 7, None])
def test_unparsable_network_is_rejected(cidr):
    tenant, network = changed(example_tenant(), TenantKey.OPERATOR_NETWORK)
    network["spec"]["clusterNetwork"][0]["cidr"] = cidr
    assert detect(tenant).problem.reason == "NetworkUnreadable"


def test_hybrid_overlay_is_rejected_by_any_indicator():
    by_annotation, node = changed(example_tenant(), TenantKey.NODE_DAEMON_SET)
    node["metadata"]["annotations"]["networkoperator.openshift.io/hybrid-overlay-status"] = "enabled"
    by_network, network = changed(example_tenant(), TenantKey.OPERATOR_NETWORK)
    network["spec"]["defaultNetwork"]["ovnKubernetesConfig"]["hybridOverlayConfig"] = {}
    by_conf, config = changed(example_tenant(), TenantKey.OVNKUBE_CONFIG)
    config["data"]["ovnkube.conf"] += "\n[hybridoverlay]\nenabled=true\n"
    for tenant in (by_annotation, by_network, by_conf):
        assert detect(tenant).problem.reason == "UnsupportedHybridOverlay"
    node["metadata"]["annotations"]["networkoperator.openshift.io/hybrid-overlay-status"] = "disabled"
    assert detect(by_annotation).supported


def test_other_network_plugin_is_rejected():
    tenant, network = changed(example_tenant(), TenantKey.OPERATOR_NETWORK)
    network["spec"]["defaultNetwork"]["type"] = "OpenShiftSDN"
    found = detect(tenant)
    assert (found.problem.reason, found.topology, found.settled) == ("UnsupportedNetworkPlugin", None, True)


@pytest.mark.parametrize("key", [TenantKey.OPERATOR_NETWORK, TenantKey.NODE_DAEMON_SET])
@pytest.mark.parametrize(
    ("visibility", "reason"),
    [
        (Visibility.UNSEEN, "TenantNotRead"),
        (Visibility.FORBIDDEN, "TenantAccessDenied"),
        (Visibility.UNSERVED, "TenantResourceUnserved"),
    ],
)
def test_unreadable_object_keeps_the_last_known_topology(key, visibility, reason):
    tenant = with_object(example_tenant(), key, Seen(visibility))
    found = detect(tenant, last_known="central")
    assert (found.topology, found.settled, found.supported, found.problem.reason) == (
        Topology.CENTRAL,
        False,
        False,
        reason,
    )
    assert detect(tenant).topology is None
    assert detect(tenant, last_known="nonsense").topology is None


def test_missing_network_object_is_not_defaulted():
    found = detect(with_object(example_tenant(), TenantKey.OPERATOR_NETWORK, ABSENT), last_known="interconnect")
    assert (found.topology, found.settled, found.problem.reason) == (
        Topology.INTERCONNECT,
        False,
        "TenantNetworkMissing",
    )
    assert has_problem_and_hint(found.message)


def test_unsettled_until_dpu_host_daemon_set_is_read():
    tenant = with_object(example_tenant(), TenantKey.DPU_HOST_DAEMON_SET, Seen())
    assert (detect(tenant).settled, detect(tenant).problem.reason) == (False, "TenantNotRead")


@pytest.mark.parametrize("key", [TenantKey.MASTER_DAEMON_SET, TenantKey.DB_SERVICE])
@pytest.mark.parametrize("visibility", list(Visibility))
def test_central_needs_both_master_and_db_service(key, visibility):
    if visibility is Visibility.PRESENT:
        return
    found = detect(with_object(central_tenant(), key, Seen(visibility)), last_known="central")
    assert not found.settled
    assert found.topology is Topology.CENTRAL


def test_tenant_without_ovn_kubernetes_has_no_topology():
    found = detect(with_object(example_tenant(), TenantKey.NODE_DAEMON_SET, ABSENT))
    assert (found.topology, found.settled, found.problem.reason) == (None, False, "OVNKubernetesNotFound")


@pytest.mark.parametrize("containers", [None, [], "text", [None], [{"name": "nbdbs"}], [{"name": 3, "command": 5}]])
def test_malformed_containers_are_not_interconnect(containers):
    tenant, node = changed(example_tenant(), TenantKey.NODE_DAEMON_SET)
    node["spec"]["template"]["spec"]["containers"] = containers
    assert detect(tenant).problem.reason == "OVNKubernetesNotFound"


def test_every_rejection_has_a_message_and_a_hint():
    tenants = [
        UNSEEN_TENANT,
        at_release(example_tenant(), "4.15.1"),
        at_release(example_tenant(), "?"),
        *(
            with_object(example_tenant(), TenantKey.NODE_DAEMON_SET, Seen(s))
            for s in Visibility
            if s is not Visibility.PRESENT
        ),
    ]
    for tenant in tenants:
        found = detect(tenant)
        assert not found.supported
        assert has_problem_and_hint(found.message), found.message


# -- the network operator's two-phase upgrade from 4.13 to 4.14 --------------------------------------------------------


def state(**data):
    return {"metadata": {"name": "ovn-interconnect-configuration"}, "data": data}


def phase(name):
    """Return the tenant at one phase of the upgrade. ovnkube-master exists until the upgrade finishes."""
    temporary = state(**{"zone-mode": "singlezone", "temporary": "true"})
    if name == "before":
        return central_tenant("4.13.42")
    if name == "pre-pulling":  # the DPU hosts are updated immediately; the other nodes wait
        tenant = with_object(central_tenant("4.13.42"), TenantKey.INTERCONNECT_STATE, temporary)
        tenant, host = changed(tenant, TenantKey.DPU_HOST_DAEMON_SET)
        host["metadata"]["annotations"]["release.openshift.io/version"] = "4.14.9"
        return tenant
    if name in {"single zone, nodes", "single zone, done"}:
        return with_object(single_zone_tenant(), TenantKey.INTERCONNECT_STATE, temporary)
    tenant = at_release(example_tenant(), "4.14.9")
    if name == "multizone, nodes":
        tenant = with_object(tenant, TenantKey.INTERCONNECT_STATE, state(**{"ongoing-upgrade": ""}))
        tenant = with_object(tenant, TenantKey.MASTER_DAEMON_SET, {"metadata": {"name": "ovnkube-master"}})
        return with_object(tenant, TenantKey.DB_SERVICE, {"metadata": {"name": "ovnkube-db"}})
    return tenant


@pytest.mark.parametrize(
    ("name", "topology", "version", "supported", "noted"),
    [
        ("before", Topology.CENTRAL, "4.13.42", True, True),
        ("pre-pulling", Topology.CENTRAL, "4.13.42", True, True),
        ("single zone, nodes", Topology.SINGLE_ZONE, "4.14.9", True, True),
        ("multizone, nodes", Topology.INTERCONNECT, "4.14.9", False, False),
        ("after", Topology.INTERCONNECT, "4.14.9", False, False),
    ],
)
def test_each_4_14_upgrade_phase_follows_the_nodes(name, topology, version, *, supported, noted):
    found = detect(phase(name))
    assert (found.topology, found.version, found.supported, found.settled) == (topology, version, supported, True)
    assert bool(found.note) is noted
    assert not noted or has_problem_and_hint(found.note)
    if name == "multizone, nodes":
        assert "second phase" in found.message
        assert has_problem_and_hint(found.message)


def test_permanent_single_zone_is_not_an_upgrade():
    permanent = state(**{"zone-mode": "singlezone", "definitive": "yes"})
    assert detect(with_object(single_zone_tenant(), TenantKey.INTERCONNECT_STATE, permanent)).note == ""


@pytest.mark.parametrize("data", [None, [], "text", {"temporary": 7}, {"zone-mode": None}])
def test_malformed_interconnect_state_is_ignored(data):
    found = detect(with_object(single_zone_tenant(), TenantKey.INTERCONNECT_STATE, {"data": data}))
    assert found.supported


def test_support_follows_the_dpu_hosts_release():
    tenant, host = changed(at_release(example_tenant(), "4.20.3"), TenantKey.DPU_HOST_DAEMON_SET)
    host["metadata"]["annotations"]["release.openshift.io/version"] = "4.19.9"
    assert (detect(tenant).version, detect(tenant).supported) == ("4.19.9", False)


# -- hosted control planes, and networks that differ from their spec ---------------------------------------------------


def test_hosted_control_plane_is_detected_from_nodes():
    tenant = example_tenant()
    for key in (TenantKey.CONTROL_PLANE, TenantKey.MASTER_DAEMON_SET, TenantKey.DB_SERVICE):
        tenant = with_object(tenant, key, ABSENT)
    assert detect(tenant).supported
    hosted = with_object(central_tenant(), TenantKey.MASTER_DAEMON_SET, ABSENT)
    assert (detect(hosted).supported, detect(hosted).problem.reason) == (False, "OVNKubernetesNotFound")
    assert "HyperShift" in detect(hosted).message


@pytest.mark.parametrize(
    ("old", "new"),
    [
        ("10.128.0.0/14/23", "10.128.0.0/14/23,fd01::/48/64"),
        ("10.128.0.0/14/23", "fd01::/48/64"),
        ("172.30.0.0/16", "172.30.0.0/16,fd02::/112"),
    ],
)
def test_ipv6_is_rejected_while_the_nodes_still_use_it(old, new):
    """While dual stack is being removed, the Network object is ahead of ovnkube's running configuration."""
    tenant, config = changed(example_tenant(), TenantKey.OVNKUBE_CONFIG)
    assert old in config["data"]["ovnkube.conf"]
    config["data"]["ovnkube.conf"] = config["data"]["ovnkube.conf"].replace(old, new)
    assert (detect(tenant).problem.reason, detect(tenant).supported) == ("UnsupportedIPFamily", False)
    assert has_problem_and_hint(detect(tenant).message)


@pytest.mark.parametrize("visibility", [Visibility.FORBIDDEN, Visibility.ABSENT, Visibility.UNSEEN])
def test_an_unreadable_state_or_control_plane_changes_nothing(visibility):
    for tenant in (example_tenant(), central_tenant(), single_zone_tenant()):
        for key in (TenantKey.INTERCONNECT_STATE, TenantKey.CONTROL_PLANE):
            assert detect(with_object(tenant, key, Seen(visibility))) == detect(tenant)


@pytest.mark.parametrize("version", ["4.20.3\x1b[2J", "4.20\n", "4.20.$(echo MARK)", "٤.٢٠.3", "4.20." + "9" * 200])
def test_a_version_outside_the_pattern_is_rejected(version):
    tenant, host = changed(example_tenant(), TenantKey.DPU_HOST_DAEMON_SET)
    host["metadata"]["annotations"]["release.openshift.io/version"] = version
    problem = detect(tenant).problem
    assert problem is not None
    assert problem.reason == "VersionUnreadable"


@pytest.mark.parametrize("suffix", ["", ".0-okd-scos.3", ".0-0.ci.test-2026-05-20-120000-ci-op-x7k2_b-latest", ".3+a"])
def test_versions_of_real_builds_match_the_pattern(suffix):
    assert minor_of(f"4.20{suffix}") == (4, 20)
