"""Tests for the hosts that `add-tenant` lets the DPUs act for, and for the DPUs that it shuts out."""

import dataclasses

import pytest

from dpu_operator.commands.add_tenant import revocation
from dpu_operator.commands.add_tenant.admission import Consent, decide
from dpu_operator.model.clusters import Seen, Visibility
from dpu_operator.model.kinds import NODE
from dpu_operator.model.objects import TENANT_NODE_ANNOTATION, Ref
from dpu_shared.errors import UserError
from dpu_shared.node_report import HOST_PF_MACS
from tests.unit.operator.example_world import POOL, healthy

HOSTS = ("dpu-host-0", "dpu-host-1", "dpu-host-2")
MAC = "0c:42:a1:00:00:02"


def decided(world, admitted=HOSTS[:2], **consent):
    role = {"rules": [{"resources": ["users"], "resourceNames": [*(f"system:node:{each}" for each in admitted), "x"]}]}
    return decide(world.infra(), world.tenant, role, Consent(**consent))


def claiming(host):
    """Return a world in which dpu-2 has annotated its own Node."""
    world, annotations = healthy(), {TENANT_NODE_ANNOTATION: host, HOST_PF_MACS: MAC}
    world.edit(Ref(NODE, None, "dpu-2"), lambda node: node["metadata"]["annotations"].update(annotations))
    return world


def test_claim_alone_admits_no_host():
    result = decided(healthy())
    assert (result.hosts, result.new) == (HOSTS[:2], ())
    assert "add --admit dpu-host-2" in result.warnings[0]


@pytest.mark.parametrize("consent", [{"confirms_new": True}, {"admit": HOSTS[2:]}])
def test_confirmed_host_is_admitted(consent):
    result = decided(healthy(), **consent)
    assert (result.hosts, result.new, result.warnings) == (HOSTS, HOSTS[2:], ())


@pytest.mark.parametrize(("written", "new"), [(HOSTS[2], HOSTS[2:]), ("worker-0", ())])
def test_administrators_mapping_needs_no_confirmation(written, new):
    world = healthy()
    world.infra_changes["env_overrides"] = Seen(Visibility.PRESENT, {"data": {"dpu-2": f"TENANT_K8S_NODE={written}"}})
    assert decided(world).new == new


def test_missing_host_is_not_admitted():
    assert decided(claiming("gone"), confirms_new=True).hosts == HOSTS[:2]


def test_control_plane_node_is_never_admitted():
    result = decided(claiming("master-0"), (*HOSTS[:2], "master-1"), confirms_new=True)
    assert (result.hosts, result.removed) == (HOSTS[:2], ("master-1",))
    assert "master-0, which is not admitted: it is a control plane node" in result.warnings[0]


@pytest.mark.parametrize(("name", "message"), [("master-0", "never admitted"), ("worker-0", "No DPU is mapped")])
def test_admit_rejects_unsuitable_nodes(name, message):
    with pytest.raises(UserError, match=message):
        decided(claiming("master-0"), admit=[name])


@pytest.mark.parametrize(("card", "new"), [(MAC, HOSTS[2:]), ("0c:42:a1:00:00:99", ())])
def test_contradicted_claim_needs_the_hosts_name(card, new):
    world = claiming(HOSTS[2])
    world.tenant = dataclasses.replace(world.tenant, card_macs={HOSTS[2]: frozenset({card})})
    assert decided(world, confirms_new=True).new == new
    assert decided(world, admit=HOSTS[2:]).new == HOSTS[2:]


def test_host_without_dpu_is_reported_until_it_is_removed():
    kept = decided(healthy(), (*HOSTS, "old"))
    assert "old" in kept.hosts
    assert "may act for old, but no DPU" in kept.warnings[0]
    removed = decided(healthy(), (*HOSTS, "old"), remove=["old"])
    assert (removed.hosts, removed.removed, removed.warnings) == (HOSTS, ("old",), ())


def test_removal_of_an_unknown_host_is_reported():
    assert "no effect on typo" in decided(healthy(), HOSTS, remove=["typo"]).warnings[0]


def test_shut_out_dpu_cannot_name_another_host():
    assert revocation.hosts_of(["dpu-2"], claiming(HOSTS[0]).infra()) == {HOSTS[2]}


def test_only_dpus_of_the_pool_are_shut_out():
    world = healthy()
    world.edit(Ref(NODE, None, "dpu-2"), lambda node: node["metadata"].update(labels={}))
    with pytest.raises(UserError, match="dpu-2 is not a DPU"):
        revocation.hosts_of(["dpu-2"], world.infra())


@pytest.mark.parametrize(("label", "warned"), [("node-role.kubernetes.io/dpu", False), ("example.com/dpu", True)])
def test_pool_that_a_kubelet_can_join_is_reported(label, warned):
    world = healthy()
    world.edit(POOL, lambda pool: pool["spec"].update(nodeSelector={"matchLabels": {label: ""}}))
    assert bool(list(revocation.warnings(["dpu-2"], world.infra()))) == warned
