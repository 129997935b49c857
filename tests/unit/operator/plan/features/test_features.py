"""Each network feature is detected, and has the verdict of the tenant's release."""

import copy
import dataclasses
import json

import pytest

from dpu_operator.model.clusters import OvnNetwork, TenantKey, Visibility
from dpu_operator.model.objects import RESOURCE_ANNOTATION
from dpu_operator.observe import networks
from dpu_operator.plan.features.evaluate import evaluate
from dpu_operator.plan.features.table import FEATURES, Verdict
from dpu_operator.plan.features.usage import EGRESS_LABEL, KUBEVIRT_LABEL, Facts
from dpu_operator.plan.nodes.host_label import BGP_LABEL, DPU_HOST_LABEL
from dpu_operator.plan.nodes.mac_addresses import ENCAP_ANNOTATION
from tests.unit.operator.example_world import healthy
from tests.unit.operator.operator_stage import network_attachment
from tests.unit.operator.plan.plan_inputs import changed, example_infra, example_tenant, has_problem_and_hint

HOST = "dpu-host-0"


def tenant(**fields):
    return dataclasses.replace(example_tenant(), **{"networks": (), "multicast_namespaces": (), **fields})


def with_network(topology, *, primary=False, resource="openshift.io/netvf"):
    return tenant(networks=(OvnNetwork("shop/blue", topology, primary, resource=resource),))


def with_options(**options):
    found, network = changed(tenant(), TenantKey.OPERATOR_NETWORK)
    network["spec"]["defaultNetwork"]["ovnKubernetesConfig"] |= options
    return found


def with_transport(transport):
    found, config = changed(tenant(), TenantKey.OVNKUBE_CONFIG)
    config["data"]["ovnkube.conf"] += f"\n[default]\ntransport={transport}\n"
    return found


def metadata(of, name):
    return next(node["metadata"] for node in of.nodes if node["metadata"]["name"] == name)


def labelled(label, *names, of=None):
    found = of or tenant()
    for name in names:
        metadata(found, name)["labels"][label] = ""
    return found


def used(of, minor=(4, 20), *, dpus=(), mapped=None, overrides=None):
    return {each.feature.name: each for each in evaluate(Facts(of, dpus, mapped or {}, overrides), minor).used}


BREAKS, LIMITED, SLOW, WORKS = Verdict.BREAKS, Verdict.LIMITED, Verdict.NOT_OFFLOADED, Verdict.WORKS
CASES = {
    "nothing": (tenant, {}),
    "primary layer 2": (lambda: with_network("layer2", primary=True), {"primary UDN": (BREAKS, BREAKS)}),
    "primary layer 3": (lambda: with_network("layer3", primary=True), {"primary UDN": (BREAKS, BREAKS)}),
    "secondary": (lambda: with_network("layer2"), {"secondary": (LIMITED, LIMITED)}),
    "localnet": (lambda: with_network("localnet"), {"localnet": (LIMITED, LIMITED)}),
    "localnet without a resource": (
        lambda: with_network("localnet", resource=""),
        {"localnet": (LIMITED, LIMITED), "attachment": (LIMITED, LIMITED)},
    ),
    "IPsec": (lambda: with_options(ipsecConfig={"mode": "Full"}), {"IPsec": (BREAKS, BREAKS)}),
    "IPsec without a mode": (lambda: with_options(ipsecConfig={}), {"IPsec": (BREAKS, BREAKS)}),
    "external IPsec": (lambda: with_options(ipsecConfig={"mode": "External"}), {}),
    "disabled IPsec": (lambda: with_options(ipsecConfig={"mode": "Disabled"}), {}),
    "egress by a worker too": (lambda: labelled(EGRESS_LABEL, HOST, "worker-0"), {"EgressIP": (LIMITED, SLOW)}),
    "egress by a host only": (
        lambda: labelled(EGRESS_LABEL, HOST),
        {"EgressIP": (LIMITED, SLOW), "egress node": (BREAKS, WORKS)},
    ),
    "local gateway": (lambda: with_options(gatewayConfig={"routingViaHost": True}), {"gateway": (SLOW, SLOW)}),
    "shared gateway": (lambda: with_options(gatewayConfig={"routingViaHost": False}), {}),
    "multicast": (lambda: tenant(multicast_namespaces=("shop",)), {"multicast": (LIMITED, WORKS)}),
    "KubeVirt": (lambda: labelled(KUBEVIRT_LABEL, "worker-0"), {"migration": (LIMITED, LIMITED)}),
    "BGP": (lambda: with_options(routeAdvertisements="Enabled"), {"BGP": (LIMITED, LIMITED)}),
    "disabled BGP": (lambda: with_options(routeAdvertisements="Disabled"), {}),
    "no overlay": (lambda: with_transport("no-overlay"), {"no overlay": (LIMITED, LIMITED)}),
    "Geneve": (lambda: with_transport("geneve"), {}),
}


@pytest.mark.parametrize("case", CASES)
def test_verdicts_in_4_21_and_4_22(case):
    make, expected = CASES[case]
    before, after = used(make(), (4, 21)), used(make(), (4, 22))
    assert {name: (each.support.verdict, after[name].support.verdict) for name, each in before.items()} == expected
    assert all(has_problem_and_hint(each.message) for each in before.values())


def test_older_releases_get_only_the_verdicts_that_cover_them():
    assert used(labelled(EGRESS_LABEL, HOST, of=with_options(ipsecConfig={})), (4, 13)).keys() == {"IPsec"}


def with_primary_networks(*names, functions, resource="openshift.io/podvf"):
    """Return a tenant with one attachment for each name, whose hosts request this many management functions."""
    attachments = (OvnNetwork(f"shop-{i}/net", "layer3", True, name, resource) for i, name in enumerate(names))  # noqa: FBT003
    found, daemon_set = changed(tenant(networks=tuple(attachments)), TenantKey.DPU_HOST_DAEMON_SET)
    limits = {"openshift.io/bf2-mgmt-vf": functions}
    daemon_set["spec"]["template"]["spec"]["containers"][0]["resources"] = {"limits": limits}
    return found


@pytest.mark.parametrize(
    ("names", "functions", "breaks"),
    [
        (["blue"], "1", True),
        (["blue"], "2", False),
        (["blue", "blue"], "2", False),
        (["blue", "red"], "2", True),
        (["blue"], "many", True),
        ([], "1", False),
    ],
)
def test_each_primary_network_needs_a_function_from_4_23_on(names, functions, breaks):
    found = evaluate(Facts(with_primary_networks(*names, functions=functions), (), {}, None), (4, 23))
    assert [each.feature.name for each in found.used if each.needs_attention] == ["UDN count"] * breaks
    assert (found.hold is not None) is breaks


def test_further_functions_do_not_help_before_4_23():
    assert used(with_primary_networks("blue", functions="2"), (4, 22))["primary UDN"].breaks


def test_functions_are_not_counted_before_the_first_host():
    found = with_primary_networks("blue", functions="1")
    objects = {key: seen for key, seen in found.objects.items() if key is not TenantKey.DPU_HOST_DAEMON_SET}
    assert used(dataclasses.replace(found, objects=objects), (4, 23)).keys() == {"primary UDN"}


def test_primary_network_without_a_resource_has_a_limit():
    found = used(with_primary_networks("blue", functions="2", resource=""), (4, 23))
    assert {name: each.support.verdict for name, each in found.items()} == {"primary UDN": WORKS, "UDN pods": LIMITED}


def test_future_host_counts_as_a_host():
    only_worker = labelled(EGRESS_LABEL, "worker-0")
    assert "egress node" not in used(only_worker)
    assert used(only_worker, mapped={"dpu-0": "worker-0"})["egress node"].breaks


def test_hosts_without_the_bgp_label_are_named():
    advertised = labelled(BGP_LABEL, HOST, "dpu-host-1", of=with_options(routeAdvertisements="Enabled"))
    assert used(advertised)["BGP"].evidence.endswith("is missing on dpu-host-2")
    assert "missing" not in used(labelled(BGP_LABEL, "dpu-host-2", of=advertised))["BGP"].message


@pytest.mark.parametrize(
    ("addresses", "variable", "published", "handed_over", "breaks"),
    [
        (["192.0.2.7", "2001:db8::7"], "", "", True, False),
        (["2001:db8::7", "192.0.2.7"], "", "", True, True),
        (["2001:db8::7"], "NODE_IP=192.0.2.7", "", True, False),
        (["2001:db8::7"], "", "192.0.2.7", True, False),
        (["2001:db8::7"], "", "2001:db8::7", True, True),
        (["2001:db8::7"], "", "192.0.2.10", False, True),
    ],
)
def test_ipv6_on_a_dpu_matters_only_as_its_tunnel_address(addresses, variable, published, *, handed_over, breaks):
    of, dpu = tenant(), copy.deepcopy(example_infra().nodes[0])
    dpu["status"]["addresses"] = [{"type": "InternalIP", "address": each} for each in addresses]
    metadata(of, HOST)["annotations"][ENCAP_ANNOTATION] = json.dumps([published])
    if not handed_over:
        del metadata(of, HOST)["labels"][DPU_HOST_LABEL]
    found = used(of, dpus=(dpu,), mapped={"dpu-0": HOST}, overrides={"data": {"dpu-0": variable}})
    assert ("DPU IPv6" in found) is breaks


@pytest.mark.parametrize(
    ("unread", "names"),
    [
        ({}, []),
        ({"networks": None}, ["primary UDN", "secondary", "attachment", "localnet"]),
        ({"multicast_namespaces": None}, ["multicast"]),
        ({"nodes": (), "nodes_visibility": Visibility.FORBIDDEN}, ["EgressIP", "egress node", "migration"]),
    ],
)
def test_unread_objects_leave_their_features_unchecked(unread, names):
    found = evaluate(Facts(tenant(**unread), (), {}, None), (4, 20))
    assert (found.used, [each.name for each in found.unchecked]) == ((), names)


OVN = {"type": "ovn-k8s-cni-overlay", "topology": "layer2"}


@pytest.mark.parametrize(
    ("config", "expected"),
    [
        (json.dumps(OVN | {"role": "primary"}), [("layer2", True)]),
        (json.dumps({"plugins": [OVN | {"role": "primary"}]}), [("layer2", True)]),
        (json.dumps(OVN), [("layer2", False)]),
        (json.dumps({"type": "ovn-k8s-cni-overlay"}), []),
        (json.dumps(OVN | {"type": "macvlan", "role": "primary"}), []),
        (json.dumps(OVN | {"topology": ["layer2"]}), []),
        ("", []),
        ("[1]", []),
        pytest.param("[" * 100_000, [], id="deeply nested"),
    ],
)
def test_attachment_is_read_as_ovnkube_reads_it(config, expected):
    found = networks.ovn_networks([networks.attachment(network_attachment() | {"spec": {"config": config}})])
    assert found == tuple(OvnNetwork("shop/blue", *each) for each in expected)


def test_attachment_has_its_network_and_resource():
    annotated = network_attachment()
    annotated["metadata"]["annotations"] = {RESOURCE_ANNOTATION: "openshift.io/podvf"}
    found = networks.ovn_networks(map(networks.attachment, (network_attachment(), annotated)))
    assert [(each.network, each.resource) for each in found] == [("shop_blue", ""), ("shop_blue", "openshift.io/podvf")]


def test_status_notes_a_limit():
    world = healthy()
    assert "FRR" not in world.condition("TenantObjectsSynced").message
    network = with_options(routeAdvertisements="Enabled").object(TenantKey.OPERATOR_NETWORK)
    world.tenant_object(TenantKey.OPERATOR_NETWORK, network)
    world.converge()
    assert "Run FRR on the DPUs" in world.condition("TenantObjectsSynced").message


def test_table_is_well_formed():
    assert len({feature.name for feature in FEATURES}) == len(FEATURES)
    for feature in FEATURES:
        releases = [each.since for each in feature.support]
        assert releases == sorted(set(releases))
        assert all(each.source for each in feature.support)
