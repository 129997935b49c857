"""`status.dependentHosts`, and the condition DeletionProtected."""

import copy
import dataclasses

import pytest

from dpu_operator.model.clusters import UNSEEN_TENANT, Seen, Visibility
from dpu_operator.model.objects import TENANT_NODE_ANNOTATION, ref_of
from dpu_operator.plan.conditions.deletion_protected import POLICIES, TYPE
from dpu_operator.plan.nodes.host_label import DPU_HOST_LABEL, POOL_LABEL, PROGRESS
from tests.unit.operator.example_world import POOL, healthy
from tools import yamlfiles
from tools.lab.stage import CHARTS

ALL = {"count": 3, "summary": "dpu-host-0, dpu-host-1 and dpu-host-2"}
NONE = {"count": 0, "summary": ""}


@pytest.mark.parametrize(
    ("labels", "progress", "expected"),
    [
        ({}, "", NONE),
        ({}, "HandingOver", ALL),
        ({POOL_LABEL: ""}, "", ALL),
        ({DPU_HOST_LABEL: ""}, "", ALL),
        ({}, "TakingBack", ALL),
        ({}, "TakenBack", NONE),
    ],
)
def test_host_counts_until_it_has_its_own_network(labels, progress, expected):
    world = healthy()
    nodes = copy.deepcopy(world.tenant.nodes)
    for node in nodes:
        if DPU_HOST_LABEL in node["metadata"]["labels"]:
            node["metadata"] |= {"labels": labels, "annotations": {PROGRESS: progress}}
    world.tenant = dataclasses.replace(world.tenant, nodes=nodes)
    assert world.plan().dependent_hosts == expected


def test_host_that_has_lost_its_dpu_counts():
    world = healthy()
    world.edit(world.nodes()[0], lambda node: node["metadata"]["annotations"].pop(TENANT_NODE_ANNOTATION))
    assert world.converge().dependent_hosts == ALL


def test_missing_pool_changes_no_record():
    world = healthy()
    world.server.remove(POOL)
    assert world.plan().dependent_hosts is None


def test_unread_tenant_changes_no_record():
    world = healthy()
    world.tenant = UNSEEN_TENANT
    assert world.plan().dependent_hosts is None


def test_first_record_needs_no_tenant():
    world = healthy()
    world.tenant = UNSEEN_TENANT
    del world.config["status"]["dependentHosts"]
    assert world.plan().dependent_hosts == ALL


def protected(changes):
    world = healthy()
    world.config["spec"]["deletionProtection"] = "Enabled"
    shipped = {ref_of(each): each for each in yamlfiles.everything(CHARTS / "policies/deletion.yaml")}
    policies = {ref: Seen(Visibility.PRESENT, shipped[ref]) for ref in POLICIES}
    world.infra_changes["deletion_policies"] = policies | changes
    return world


def test_shipped_policies_are_accepted():
    assert protected({}).condition(TYPE).status == "True"


def test_unread_policy_is_unknown():
    assert protected({POLICIES[0]: Seen()}).condition(TYPE).status == "Unknown"


@pytest.mark.parametrize(
    ("binding", "message"),
    [
        (Seen(Visibility.ABSENT), "is missing"),
        (Seen(Visibility.FORBIDDEN), "may not list"),
        (Seen(Visibility.UNSERVED), "Kubernetes 1.30"),
        (Seen(Visibility.PRESENT, {"spec": {"validationActions": ["Audit"]}}), "lacks the action Deny"),
    ],
)
def test_unenforced_protection_degrades_the_resource(binding, message):
    degraded = protected({POLICIES[-1]: binding}).condition("Degraded")
    assert degraded.reason == "ProtectionNotEnforced"
    assert message in degraded.message
