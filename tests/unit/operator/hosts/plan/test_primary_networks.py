"""`--primary-networks` gives every host a management function for each network, and never reassigns one in use."""

import pytest

from dpu_operator.hosts.plan.names import DEFAULT_NETWORK_REF, OFFLOAD_REF
from dpu_operator.kube.errors import ApiError
from dpu_operator.model.kinds import SRIOV_POLICY
from dpu_operator.model.objects import RESOURCE_ANNOTATION
from tests.unit.exhaustive_cases import exhaustive_except
from tests.unit.operator.hosts.hand_over_world import HOST, mac_of
from tests.unit.operator.hosts.unprepared_clusters import obj, policy, port
from tests.unit.operator.operator_stage import network_attachment

COUNT = "mgmt-port-resource-count"


@pytest.fixture
def tenant(bare):
    """A tenant of release 4.23, with the attachment that its ovnkube creates."""
    bare.set_release("4.23.1")
    bare.tenant.put(obj(DEFAULT_NETWORK_REF.kind, "default", DEFAULT_NETWORK_REF.namespace, spec={"config": "{}"}))
    return bare


def count(world):
    return world.tenant.objects[OFFLOAD_REF]["data"].get(COUNT)


def ranges(world):
    policies = [each for ref, each in world.tenant.objects.items() if ref.kind == SRIOV_POLICY]
    return sorted(each["spec"]["nicSelector"]["pfNames"][0].partition("#")[2] for each in policies)


def resource(world):
    return world.tenant.objects[DEFAULT_NETWORK_REF]["metadata"].get("annotations", {}).get(RESOURCE_ANNOTATION)


def test_hosts_get_no_further_functions_by_default(tenant, command):
    command.confirmed("prepare", code=0)
    assert (count(tenant), ranges(tenant), resource(tenant)) == (None, ["0-0", "1-7"], None)


def test_number_is_kept_by_later_runs(tenant, command):
    command.confirmed("prepare", "--primary-networks=2", code=0)
    assert "up to date" in command.confirmed("prepare", code=0).out
    assert (count(tenant), ranges(tenant), resource(tenant)) == ("3", ["0-2", "3-7"], "openshift.io/podvf")
    assert tenant.tenant.objects[DEFAULT_NETWORK_REF]["spec"] == {"config": "{}"}


def test_webhook_accepts_each_change_of_the_number(tenant):
    for networks, expected in ((0, ["0-0", "1-7"]), (3, ["0-3", "4-7"]), (1, ["0-1", "2-7"]), (0, ["0-0", "1-7"])):
        assert tenant.apply(tenant.plan(networks=networks)) == {}
        assert ranges(tenant) == expected
    assert count(tenant) == "1"


@pytest.mark.parametrize("writes", exhaustive_except(range(1, 5), 2))
def test_interrupted_change_resumes(tenant, command, writes):
    command.confirmed("prepare", code=0)
    limit = len(tenant.tenant.writes) + writes
    error = ApiError(403, "Forbidden", "no")
    tenant.tenant.refuse = lambda verb, _: error if verb != "list" and len(tenant.tenant.writes) >= limit else None
    command.confirmed("prepare", "--primary-networks=2")
    tenant.tenant.refuse = lambda _verb, _ref: None
    assert tenant.apply(tenant.plan()) == {}
    assert (count(tenant), ranges(tenant)) == ("3", ["0-2", "3-7"])


@pytest.mark.parametrize(("value", "expected"), [("4", "0-3"), ("0", "0-0"), ("four", "0-0"), ("-2", "0-0")])
def test_count_set_by_the_administrator_is_followed(tenant, command, value, expected):
    tenant.tenant.put(obj(OFFLOAD_REF.kind, OFFLOAD_REF.name, OFFLOAD_REF.namespace, data={COUNT: value}))
    command.confirmed("prepare", code=0)
    assert ranges(tenant)[0] == expected


def test_number_changes_only_while_no_host_is_handed_over(tenant, command):
    tenant.prepare()
    command.hand_over()
    assert (
        "take-back --all --tenant-kubeconfig ADMIN` first"
        in command.confirmed("prepare", "--primary-networks=1", code=3).err
    )
    assert count(tenant) is None
    command.confirmed("prepare", "--primary-networks=0", code=0)
    command.take_back()
    command.confirmed("prepare", "--primary-networks=1", code=0)


@pytest.mark.parametrize(
    ("change", "cause"),
    [
        (lambda w: w.set_release("4.22.3"), "Before release 4.23"),
        (lambda w: w.tenant.remove(DEFAULT_NETWORK_REF), "has no NetworkAttachmentDefinition"),
        (lambda w: w.label("worker-0", **{"network.operator.openshift.io/smart-nic": ""}), "worker-0 would also"),
    ],
)
def test_unsuitable_tenant_is_left_unchanged(tenant, command, change, cause):
    change(tenant)
    tenant.tenant.writes.clear()
    assert cause in command.confirmed("prepare", "--primary-networks=1", code=3).err
    assert tenant.tenant.writes == []


def test_card_must_have_two_functions_left_for_a_pod(tenant, command):
    tenant.cards(HOST, port(functions=4, mac=mac_of(0)))
    assert "Raise NUM_OF_VFS" in command("prepare", "--print=yaml", "--primary-networks=2", code=3).err
    command("prepare", "--print=yaml", "--primary-networks=1", code=0)


@pytest.mark.parametrize(("networks", "code"), [(0, 3), (1, 0)])
def test_hand_over_needs_a_function_for_each_network(tenant, command, networks, code):
    tenant.tenant.put(network_attachment())
    command.confirmed("prepare", f"--primary-networks={networks}", code=0)
    tenant.settle()
    outcome = command.hand_over(code=code)
    assert ("room for 0" in outcome.err + outcome.out) is (networks == 0)


def test_hand_over_waits_for_all_management_functions(tenant, command):
    selector = {"kubernetes.io/hostname": HOST}
    tenant.label(HOST, **selector)
    tenant.tenant.put(policy("own", selector, {"pfNames": ["ens1f0np0#0-0"]}, resource="mgmtvf"))
    command.confirmed("prepare", "--primary-networks=1", code=0)
    tenant.settle()
    assert "to offer openshift.io/mgmtvf 2 times" in command.confirmed("hand-over", HOST, code=130).out


def test_removal_leaves_the_attachment_without_our_annotation(tenant, command):
    command.confirmed("prepare", "--primary-networks=1", code=0)
    command.confirmed("remove", code=0)
    assert resource(tenant) is None
