"""The operator restores its objects' owner references, for which OpenShift's admission requires `delete`."""

import contextlib
import dataclasses

from tests.cluster import health
from tests.cluster.spaces import operating
from tools import yamlfiles
from tools.lab.cluster.client import ApiError, Client
from tools.lab.stage import CHARTS, CONFIG, config

SPACE = "tenant-1"
DAEMON_SET = "apps/v1/DaemonSet"
ACCOUNT = ("v1/ServiceAccount", "ovn-kubernetes-node")
DISOWNED = {"metadata": {"ownerReferences": None}}


def metadata(stage):
    """Return the metadata of each object that the operator has created, by kind and name."""
    admin = stage.lab.infra.admin
    return {each: admin.get(*each, SPACE)["metadata"] for each in health.created_objects(stage, SPACE)}


def uids(stage):
    return {each: meta["uid"] for each, meta in metadata(stage).items()}


def wait_owned(stage):
    owner = stage.resource()["metadata"]["uid"]

    def is_owned(meta):
        return [each["uid"] for each in meta.get("ownerReferences", [])] == [owner]

    stage.wait(lambda: all(map(is_owned, metadata(stage).values())), "every object to have its owner", timeout=60)


def may_delete(stage, kind, name):
    """Return whether the operator's token may delete an object, using a dry run."""
    with contextlib.closing(Client(stage.account.access())) as token:
        try:
            token.request("DELETE", token.resource(kind).path(SPACE, name), query="dryRun=All")
        except ApiError as error:
            if error.status not in (403, 404):
                raise
            return error.status == 404
    return True


def test_lost_owner_references_are_restored(stage):
    before = uids(stage)
    for each in before:
        stage.lab.infra.admin.patch(*each, DISOWNED, SPACE)
    wait_owned(stage)
    assert uids(stage) == before


def test_outdated_role_is_reported_with_a_remedy(stage):
    admin = stage.lab.infra.admin
    (role,) = yamlfiles.everything(CHARTS / "rbac/tenant-role.yaml")
    try:
        admin.apply(role | {"rules": [rule for rule in role["rules"] if rule["verbs"] != ["delete"]]})
        stage.wait(lambda: not may_delete(stage, *ACCOUNT), "the outdated role to be in force")
        admin.patch(*ACCOUNT, DISOWNED, SPACE)
        stage.wait_condition("Degraded", "True", reason="WriteFailed", contains="apply rbac/tenant-role.yaml")
    finally:
        admin.apply(role)
    wait_owned(stage)
    stage.wait_condition("Degraded", "False")


def test_token_deletes_no_other_object_of_these_kinds(stage):
    kinds = (ACCOUNT[0], "rbac.authorization.k8s.io/v1/RoleBinding", DAEMON_SET)
    assert [kind for kind in kinds if may_delete(stage, kind, "other")] == []


def test_recreated_resource_adopts_orphaned_objects(idle):
    """The agent runs as a DaemonSet here, to cover that object too. No node has its role, so no pod starts."""
    admin = idle.lab.infra.admin
    stage = dataclasses.replace(idle, options=("--host-configuration", "DaemonSet"))
    with operating(stage):
        admin.create(config())
        stage.wait_condition("OvnKubeReady", "False", reason="NoMachines")
    before = uids(stage)
    assert (DAEMON_SET, "dpu-agent") in before

    admin.patch(CONFIG, "cluster", {"metadata": {"finalizers": None}}, SPACE)
    admin.request("DELETE", admin.resource(CONFIG).path(SPACE, "cluster"), {"propagationPolicy": "Orphan"})
    stage.wait(lambda: health.gone(stage), "the resource to be gone", health.COLLECTED_WITHIN)
    admin.create(config())
    with operating(stage):
        wait_owned(stage)
    assert uids(stage) == before
