"""Of several links that are broken, the first one is the cause; each is told with what mends it."""

import copy
import dataclasses
import json

import pytest

from dpu_operator.commands.status.plan.chain import ChainState, chains, in_words
from dpu_operator.commands.status.status import _drained, as_data
from dpu_operator.kinds import POD
from dpu_operator.model.clusters import LinkState, Visibility
from dpu_operator.plan.maintenance.cases import HELD_FOR
from dpu_shared.node_report import State as Agent
from tests import libyaml as yaml
from tests.unit.operator.worlds import NAMESPACE, healthy
from tools.lab.cluster import mco_rules

DPU = "dpu-0"


def pod(name):
    return {
        "metadata": {
            "name": f"ovnkube-node-{name}",
            "namespace": NAMESPACE,
            "creationTimestamp": "2026-05-20T11:00:00Z",
        },
        "spec": {"nodeName": name},
        "status": {"conditions": [{"type": "Ready", "status": "True", "lastTransitionTime": "2026-05-20T11:01:00Z"}]},
    }


def world():
    """Every DPU has a pod that is ready."""
    made = healthy()
    made.infra_changes |= {
        "pods": tuple(pod(ref.name) for ref in made.nodes()),
        "pods_visibility": Visibility.PRESENT,
    }
    return made


def chain(seen):
    return next(each for each in chains(seen.infra(), seen.tenant) if each.dpu == DPU)


def test_where_all_is_well_each_link_holds_or_is_not_there_to_be_seen():
    found = chains(world().infra(), world().tenant)
    assert len(found) == 3
    assert [each.broken for each in found] == [None, None, None]
    assert {link.name for each in found for link in each.links if link.state is ChainState.UNKNOWN} == {"lease"}


def node_away(seen):
    def change(node):
        node["status"]["conditions"] = [{"type": "Ready", "status": "Unknown", "message": "Kubelet stopped posting."}]

    seen.edit(next(ref for ref in seen.nodes() if ref.name == DPU), change)


def not_mapped(seen):
    ref = next(ref for ref in seen.nodes() if ref.name == DPU)
    seen.edit(ref, lambda node: node["metadata"]["annotations"].pop("dpu.openshift.io/tenant-node"))


def degraded(seen):
    marks = {
        "machineconfiguration.openshift.io/state": "Degraded",
        "machineconfiguration.openshift.io/reason": "content mismatch",
    }
    ref = next(ref for ref in seen.nodes() if ref.name == DPU)
    seen.edit(ref, lambda node: node["metadata"]["annotations"].update(marks))


def agent_blocked(seen):
    seen.agents(Agent.BLOCKED, "The eswitch is in use.")


def no_pod(seen):
    pods = seen.infra_changes["pods"]
    seen.infra_changes["pods"] = tuple(each for each in pods if each["spec"]["nodeName"] != DPU)


def host_not_ready(seen):
    host_is(seen, {"type": "Ready", "status": "False"})


def host_is(seen, condition):
    host = chain(seen).host
    nodes = [
        {**node, "status": {**node["status"], "conditions": [condition]}} if node["metadata"]["name"] == host else node
        for node in seen.tenant.nodes
    ]
    seen.tenant = dataclasses.replace(seen.tenant, nodes=tuple(nodes))


def rebooting(seen):
    """The machine-config-operator updates a DPU, which has just gone down, and its host has lost its network."""
    node_away(seen)
    host_not_ready(seen)

    def change(node):
        node["metadata"]["annotations"][f"{mco_rules.PREFIX}/currentConfig"] = "rendered-old"
        node["status"]["conditions"][0]["lastTransitionTime"] = "2026-05-20T11:59:00Z"

    seen.edit(seen.nodes()[0], change)
    seen.report()


def drained(seen, *, told_of=DPU):
    """A DPU is cordoned and its host held for it; the condition tells of one DPU only."""
    host = chain(seen).host
    seen.edit(seen.nodes()[0], lambda node: node["spec"].update(unschedulable=True))
    nodes = copy.deepcopy(seen.tenant.nodes)
    held = next(node for node in nodes if node["metadata"]["name"] == host)
    held["metadata"].setdefault("annotations", {})[HELD_FOR] = f"{seen.infra().owner} {DPU}"
    held["spec"]["unschedulable"] = True
    seen.tenant = dataclasses.replace(seen.tenant, nodes=nodes)
    condition = {"type": "HostDrainProceeds", "status": "True", "reason": "HostDraining"}
    condition |= {"message": f"{told_of} is about to go down.", "lastTransitionTime": "2026-05-20T11:59:00Z"}
    seen.config["status"]["conditions"].append(condition)


HARMS = [
    (node_away, "node", "Kubelet stopped posting"),
    (not_mapped, "mapping", DPU),
    (degraded, "configuration", "content mismatch"),
    (agent_blocked, "agent", "The eswitch is in use"),
    (no_pod, "ovnkube", "no pod"),
    (host_not_ready, "host", "not Ready in the tenant"),
]


@pytest.mark.parametrize(("harm", "name", "words"), HARMS, ids=[name for _, name, _ in HARMS])
def test_a_broken_link_is_named_with_its_evidence_and_a_remedy(harm, name, words):
    seen = world()
    harm(seen)
    broken = chain(seen).broken
    assert broken is not None
    assert broken.name == name
    assert words in broken.what
    assert broken.reason
    assert broken.remedy


@pytest.mark.parametrize("first", range(len(HARMS) - 1))
def test_of_two_that_are_broken_the_one_that_the_other_rests_upon_is_the_cause(first):
    seen = world()
    host_not_ready(seen)
    HARMS[first][0](seen)
    broken = chain(seen).broken
    assert broken is not None
    assert broken.name == HARMS[first][1]


def test_a_dpu_that_reboots_takes_its_host_along_which_comes_back_with_it():
    seen = world()
    rebooting(seen)
    found = chain(seen)
    assert {link.name for link in found.links if link.moves} == {"node", "configuration", "host"}
    assert found.broken == found.link("node")


def test_an_agent_that_comes_with_the_update_has_not_failed_to_report():
    seen = world()
    rebooting(seen)
    seen.edit(seen.nodes()[0], lambda node: node["metadata"]["annotations"].pop("dpu.openshift.io/agent-state"))
    assert chain(seen).link("agent").reason == "NotReported"
    assert chain(seen).link("agent").moves


@pytest.mark.parametrize(("told_of", "reason"), [(DPU, "HostDraining"), ("dpu-1", "HostDrained")])
def test_a_drain_is_told_of_the_dpu_that_it_is_about(told_of, reason):
    seen = world()
    drained(seen, told_of=told_of)
    drain = chain(seen).link("drain")
    assert (drain.reason, drain.moves) == (reason, True)
    assert DPU in drain.what
    assert "cordoned" in chain(seen).link("host").what


def test_a_cordoned_dpu_waits_while_another_ones_host_is_drained():
    seen = world()
    drained(seen)
    seen.edit(seen.nodes()[1], lambda node: node["spec"].update(unschedulable=True))
    found = chains(seen.infra(), seen.tenant)
    waits = found[1].link("drain")
    assert (waits.reason, waits.what) == ("OtherHostsAway", "dpu-0 is about to go down.")
    assert [_drained(each) for each in found] == [True, False, False]


def test_a_pod_that_has_just_become_ready_after_many_failures_is_not_trusted_yet():
    seen = world()
    failed = {"exitCode": 1, "reason": "Error", "message": "F0520 11:59:40 no such device"}
    container = {"name": "ovnkube-controller", "ready": True, "restartCount": 7, "lastState": {"terminated": failed}}
    first = next(each for each in seen.infra_changes["pods"] if each["spec"]["nodeName"] == DPU)
    first["status"] = {
        "conditions": [{"type": "Ready", "status": "True", "lastTransitionTime": "2026-05-20T11:59:55Z"}],
        "containerStatuses": [container],
    }
    link = chain(seen).link("ovnkube")
    assert (link.state, link.reason) == (ChainState.BROKEN, "OvnKubeFailing")
    assert "may not last" in link.what


def test_a_tenant_that_does_not_answer_breaks_no_link_of_the_dpus():
    seen = world()
    seen.link(LinkState.DOWN, "connection refused")
    assert chain(seen).broken is None
    assert "connection refused" in chain(seen).link("host").what
    assert "can't be read" in chain(seen).link("lease").what


def test_what_programs_get_is_plain_text_in_json_and_yaml():
    seen = world()
    agent_blocked(seen)
    data = as_data(chain(seen))
    assert data["wrong"] == "Blocked"
    assert yaml.safe_load(yaml.safe_dump(data)) == json.loads(json.dumps(data)) == data


def test_a_reason_is_said_in_words():
    assert in_words("WaitingForHost") == "waiting for host"
    assert in_words("OSImageNotBuilt") == "OS image not built"
    assert in_words("OvnKubeFailing") == "ovnkube failing"
    assert in_words("DpuAway") == "DPU away"
    assert POD.kind == in_words("Pod").capitalize()
