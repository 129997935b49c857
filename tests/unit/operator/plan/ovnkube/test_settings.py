"""Tests for the DPU's own ovnkube.conf (table 2.3 and sections 1 and 2 of the notes on the real binary)."""

import copy

import pytest
from hypothesis import given
from hypothesis import strategies as st

from dpu_operator.model.clusters import TenantKey
from dpu_operator.plan.ovnkube.settings import dpu_conf
from dpu_operator.plan.tenant import ovnkube_conf
from dpu_operator.plan.tenant.topology import Topology
from dpu_shared.errors import UserError
from tests.unit.operator.plan.plan_inputs import example_tenant
from tests.unit.operator.plan.tenant.conf_strategies import NAMES, VALUES

ANNOTATIONS = {"networkoperator.openshift.io/default-masquerade-network-cidrs": "169.254.0.0/17,fd69::/112"}
NETWORKS = "[default]\ncluster-subnets=10.128.0.0/14/23\n[kubernetes]\nservice-cidrs=172.30.0.0/16\n"
"""A minimal ovnkube.conf."""
TENANT_CONF = (example_tenant().object(TenantKey.OVNKUBE_CONFIG) or {})["data"]["ovnkube.conf"]


def network(**options):
    found = copy.deepcopy(example_tenant().object(TenantKey.OPERATOR_NETWORK))
    assert found is not None
    found["spec"]["defaultNetwork"]["ovnKubernetesConfig"] |= options
    return found


def derive(text=TENANT_CONF, **changes):
    arguments = {
        "topology": Topology.INTERCONNECT,
        "version": "4.20.3",
        "operator_network": network(),
        "daemonset_annotations": ANNOTATIONS,
    }
    return dpu_conf(text, **(arguments | changes))


def values(settings):
    return ovnkube_conf.values(ovnkube_conf.parse(settings.conf))


def test_4_20_gets_the_settings_of_its_start_script():
    found = values(derive())
    assert (
        found.items()
        >= {
            ("default", "mtu"): "1400",
            ("default", "inactivity-probe"): "180000",
            ("kubernetes", "apiserver"): "https://api-int.tenant-1.example.com:6443",
            ("kubernetes", "healthz-bind-address"): "0.0.0.0:10256",
            ("kubernetes", "ovn-empty-lb-events"): "true",
            ("ovnkubernetesfeature", "enable-interconnect"): "true",
            ("ovnkubernetesfeature", "enable-multi-network"): "true",
            ("ovnkubernetesfeature", "enable-network-segmentation"): "true",
            ("ovnkubernetesfeature", "enable-admin-network-policy"): "true",
            ("ovnkubernetesfeature", "enable-egress-ip"): "true",
            ("ovnkubernetesfeature", "enable-egress-firewall"): "true",
            ("ovnkubernetesfeature", "enable-egress-qos"): "true",
            ("ovnkubernetesfeature", "enable-egress-service"): "true",
            ("ovnkubernetesfeature", "enable-multi-external-gateway"): "true",
            ("gateway", "mode"): "shared",
            ("gateway", "interface"): "br-ex",
            ("gateway", "disable-snat-multiple-gws"): "true",
            ("gateway", "disable-forwarding"): "true",
            ("gateway", "v4-masquerade-subnet"): "169.254.0.0/17",
            ("gateway", "v6-masquerade-subnet"): "fd69::/112",
            ("logging", "acl-logging-rate-limit"): "20",
            ("metrics", "bind-address"): "127.0.0.1:29103",
            ("metrics", "ovn-metrics-bind-address"): "127.0.0.1:29105",
            ("ovnkubenode", "mode"): "dpu",
        }.items()
    )
    assert ("ovnkubernetesfeature", "enable-preconfigured-udn-addresses") not in found
    assert derive().flags == ("--enable-multicast",)


def test_fatal_health_check_port_is_omitted_and_noted():
    settings = derive()
    assert ("ovnkubernetesfeature", "egressip-node-healthcheck-port") not in values(settings)
    assert [why.split(":")[0] for why in settings.omitted] == ["egressip-node-healthcheck-port"]
    assert derive(TENANT_CONF.replace("egressip-node-healthcheck-port=9107\n", "")).omitted == ()


def test_only_transport_geneve_is_omitted():
    geneve = derive(TENANT_CONF + "[default]\ntransport=geneve\n")
    assert ("default", "transport") not in values(geneve)
    assert any(why.startswith("transport=geneve") for why in geneve.omitted)
    other = derive(TENANT_CONF + "[default]\ntransport=no-overlay\n")
    assert values(other)[("default", "transport")] == "no-overlay"
    assert not any(why.startswith("transport") for why in other.omitted)


def test_hybrid_overlay_section_is_omitted():
    settings = derive(TENANT_CONF + "[HybridOverlay]\nenabled=true\ncluster-subnets=10.132.0.0/14\n")
    assert not any(section == "hybridoverlay" for section, _ in values(settings))
    assert "hybridoverlay" not in settings.conf.lower()
    assert any(why.startswith("[hybridoverlay]") for why in settings.omitted)


@pytest.mark.parametrize("version", ["4.22.1", "5.2.0-ec.1"])
def test_features_in_the_conf_are_kept(version):
    text = TENANT_CONF.replace("enable-network-segmentation=true", "enable-egress-ip=false")
    found = values(derive(text, version=version))
    assert found[("ovnkubernetesfeature", "enable-egress-ip")] == "false"
    assert ("ovnkubernetesfeature", "enable-egress-qos") not in found


def test_4_21_enables_preconfigured_addresses():
    assert values(derive(version="4.21.0"))[("ovnkubernetesfeature", "enable-preconfigured-udn-addresses")] == "true"


def test_multi_network_stays_on_for_segmentation():
    off = network()
    off["spec"]["disableMultiNetwork"] = True
    plain = TENANT_CONF.replace("enable-network-segmentation=true\n", "")
    assert ("ovnkubernetesfeature", "enable-multi-network") not in values(derive(plain, operator_network=off))
    assert values(derive(operator_network=off))[("ovnkubernetesfeature", "enable-multi-network")] == "true"


def test_route_advertisements_follow_the_operator_network():
    key = ("ovnkubernetesfeature", "enable-route-advertisements")
    assert key not in values(derive())
    assert values(derive(operator_network=network(routeAdvertisements="Enabled")))[key] == "true"


def test_global_forwarding_is_not_disabled():
    given = network(gatewayConfig={"ipForwarding": "Global"})
    assert ("gateway", "disable-forwarding") not in values(derive(operator_network=given))
    assert "disable-forwarding" not in derive(topology=Topology.CENTRAL, version="4.13.1").conf


def test_join_subnets_come_from_the_newer_field_first():
    old = network(v4InternalSubnet="100.60.0.0/16", v6InternalSubnet="fd90::/64")
    assert values(derive(operator_network=old))[("gateway", "v4-join-subnet")] == "100.60.0.0/16"
    assert values(derive(operator_network=old))[("gateway", "v6-join-subnet")] == "fd90::/64"
    new = network(v4InternalSubnet="100.60.0.0/16", ipv4={"internalJoinSubnet": "100.61.0.0/16"})
    assert values(derive(operator_network=new))[("gateway", "v4-join-subnet")] == "100.61.0.0/16"
    assert ("gateway", "v4-join-subnet") not in values(derive())


def test_transit_subnets_are_written_under_both_names():
    given = network(ipv4={"internalTransitSwitchSubnet": "100.89.0.0/16"})
    found = values(derive(operator_network=given))
    assert found[("clustermanager", "v4-transit-switch-subnet")] == "100.89.0.0/16"
    assert found[("clustermanager", "v4-transit-subnet")] == "100.89.0.0/16"
    assert "transit" not in derive().conf
    assert "transit" not in derive(topology=Topology.CENTRAL, version="4.13.1", operator_network=given).conf


def test_masquerade_override_wins_over_the_annotation():
    given = network(gatewayConfig={"ipv4": {"internalMasqueradeSubnet": "169.254.128.0/17"}})
    found = values(derive(operator_network=given))
    assert found[("gateway", "v4-masquerade-subnet")] == "169.254.128.0/17"
    assert found[("gateway", "v6-masquerade-subnet")] == "fd69::/112"
    assert "masquerade" not in derive(daemonset_annotations={}).conf


def test_missing_gateway_mode_comes_from_the_network():
    """ovnkube exits if it is given a gateway interface but no mode."""
    for text in (TENANT_CONF.replace("mode=shared\n", ""), TENANT_CONF.replace("mode=shared", "mode=")):
        assert values(derive(text))["gateway", "mode"] == "shared"
        local = network(gatewayConfig={"routingViaHost": True})
        assert values(derive(text, operator_network=local))["gateway", "mode"] == "local"
    assert values(derive(operator_network=local))["gateway", "mode"] == "shared", "ovnkube.conf takes precedence"


def test_disabled_lease_gets_no_duration():
    env = {"OVNKUBE_NODE_LEASE_RENEW_INTERVAL": "0", "OVNKUBE_NODE_LEASE_DURATION": "0"}
    found = values(derive(version="5.2.0", node_env=env))
    assert found["ovnkubenode", "dpu-node-lease-renew-interval"] == "0"
    assert ("ovnkubenode", "dpu-node-lease-duration") not in found


def test_lease_times_follow_the_host_from_4_23():
    env = {"OVNKUBE_NODE_LEASE_RENEW_INTERVAL": "11", "OVNKUBE_NODE_LEASE_DURATION": "44"}
    found = values(derive(version="5.2.0", node_env=env))
    assert found[("ovnkubenode", "dpu-node-lease-renew-interval")] == "11"
    assert found[("ovnkubenode", "dpu-node-lease-duration")] == "44"
    assert "lease" not in derive(version="4.22.0", node_env=env).conf
    assert "lease" not in derive(version="5.2.0", node_env={"OVNKUBE_NODE_LEASE_DURATION": "soon"}).conf


def test_flow_export_and_probe_follow_the_host():
    env = {"IPFIX_COLLECTORS": "192.0.2.99:2055", "IPFIX_SAMPLING": "400", "OVN_CONTROLLER_INACTIVITY_PROBE": "90000"}
    found = values(derive(node_env=env))
    assert found[("monitoring", "ipfix-targets")] == "192.0.2.99:2055"
    assert found[("ipfix", "sampling")] == "400"
    assert found[("default", "inactivity-probe")] == "90000"
    assert "[monitoring]" not in derive().conf


def test_bridge_is_configurable():
    assert values(derive(bridge="br-dpu"))[("gateway", "interface")] == "br-dpu"


def test_interconnect_is_on_for_single_zone_not_central():
    single = derive(topology=Topology.SINGLE_ZONE, version="4.14.1")
    assert values(single)[("ovnkubernetesfeature", "enable-interconnect")] == "true"
    central = derive(topology=Topology.CENTRAL, version="4.13.1")
    assert "interconnect" not in central.conf
    assert central.flags == ()


@pytest.mark.parametrize(("version", "tool"), [("4.20.3", "iptables"), ("4.22.9", "iptables"), ("5.0.0", "nft")])
def test_encap_port_and_notrack_tool_reach_the_script(version, tool):
    settings = derive(TENANT_CONF.replace("6081", "16081"), version=version)
    assert (settings.env["ENCAP_PORT"], settings.env["NOTRACK_TOOL"]) == ("16081", tool)


def test_audit_log_settings_follow_the_tenant():
    audit = {"destination": "libc", "syslogFacility": "local3", "maxFileSize": 7, "maxLogFiles": 2, "rateLimit": 5}
    settings = derive(operator_network=network(policyAuditConfig=audit))
    assert (
        settings.env.items()
        >= {
            "ACL_LOG_DESTINATION": "libc",
            "ACL_LOG_FACILITY": "local3",
            "ACL_LOG_MAX_MB": "7",
            "ACL_LOG_MAX_FILES": "2",
        }.items()
    )
    assert values(settings)[("logging", "acl-logging-rate-limit")] == "5"


@pytest.mark.parametrize(
    "change",
    [
        {"conf_text": "not a setting"},
        {"conf_text": NETWORKS + "[default]\nencap-port=many\n"},
        {"conf_text": NETWORKS + "[default]\nencap-port=70000\n"},
        {"conf_text": ""},
        {"conf_text": NETWORKS.replace("service-cidrs", "# ")},
        {"conf_text": NETWORKS.replace("10.128.0.0/14/23", "")},
        {"operator_network": network(ipv4={"internalJoinSubnet": "100.64/16"})},
        {"operator_network": network(ipv4={"internalTransitSwitchSubnet": "fd97::/64"})},
        {"daemonset_annotations": {next(iter(ANNOTATIONS)): "most of it"}},
    ],
)
def test_unparsable_input_is_rejected_with_a_hint(change):
    text = change.pop("conf_text", TENANT_CONF)
    with pytest.raises(UserError) as caught:
        derive(text, **change)
    assert caught.value.message.endswith(".")
    assert caught.value.hint.endswith(".")


SECTIONS = st.dictionaries(
    NAMES | st.sampled_from(["default", "hybridoverlay", "ovnkubernetesfeature"]),
    st.dictionaries(
        NAMES | st.sampled_from(["transport", "egressip-node-healthcheck-port"]), VALUES, min_size=1, max_size=4
    ),
    min_size=1,
    max_size=3,
)


@given(SECTIONS)
def test_unsupported_keys_are_dropped_and_unknown_keys_kept(sections):
    text = ovnkube_conf.render((), sections) + NETWORKS
    before = ovnkube_conf.values(ovnkube_conf.parse(text))
    after = values(derive(text))
    assert ("ovnkubernetesfeature", "egressip-node-healthcheck-port") not in after
    assert after.get(("default", "transport"), "").lower() != "geneve"
    assert not any(section == "hybridoverlay" for section, _ in after)
    ours = set(values(derive(NETWORKS)))
    for key, value in before.items():
        stays = key[0] != "hybridoverlay" and key[1] not in ("transport", "egressip-node-healthcheck-port")
        if stays and key not in ours:
            assert after[key] == value


@given(SECTIONS)
def test_deriving_is_idempotent(sections):
    once = derive(ovnkube_conf.render((), sections) + NETWORKS)
    assert values(derive(once.conf)) == values(once)


@pytest.mark.parametrize(
    "line",
    [
        "[default]\nmtu=big",
        "[gateway]\nnodeport=perhaps",
        "[gateway]\nmode=none",
        "[ovnkubernetesfeature]\nenable-egress-ip=",
    ],
)
def test_fatal_value_is_rejected_with_a_hint(line):
    with pytest.raises(UserError) as caught:
        derive(f"{TENANT_CONF}\n{line}\n")
    assert line.rpartition("\n")[2].partition("=")[0] in caught.value.message
    assert caught.value.hint.endswith(".")


def test_host_only_settings_are_omitted_and_noted():
    text = "[ovnkubenode]\nmgmt-port-netdev=ens1f0v0\nmgmt-port-dp-resource-name=a/b\n[kubernetes]\ncert-dir=/etc/x\n"
    settings = derive(TENANT_CONF + text)
    assert "mgmt-port" not in settings.conf
    assert "cert-dir" not in settings.conf
    assert {why.partition(":")[0] for why in settings.omitted} >= {"mgmt-port-netdev", "cert-dir"}


@pytest.mark.parametrize("field", ["destination", "syslogFacility"])
@pytest.mark.parametrize("value", ["$(K8S_NODE)", "a b", "a\n", "'", "--help", "x" * 256])
def test_an_unsafe_audit_setting_is_rejected_by_name(field, value):
    with pytest.raises(UserError, match=f"policyAuditConfig.{field}"):
        derive(operator_network=network(policyAuditConfig={field: value}))


@pytest.mark.parametrize("value", ["libc", "null", "udp:192.0.2.1:514", "udp:[fd00::1]:514", "unix:/var/run/log.sock"])
def test_documented_audit_destinations_are_passed_on(value):
    found = derive(operator_network=network(policyAuditConfig={"destination": value}))
    assert found.env["ACL_LOG_DESTINATION"] == value


@pytest.mark.parametrize("digits", ["٤٠", "9" * 5000], ids=["Arabic", "long"])
def test_a_number_that_ovnkube_cannot_read_is_ignored(digits):
    env = {"OVNKUBE_NODE_LEASE_DURATION": digits, "OVN_CONTROLLER_INACTIVITY_PROBE": digits}
    assert derive(version="4.23.0", node_env=env) == derive(version="4.23.0")
