"""Every permission that a drain uses is checked, and missing ones are named."""

import pytest

from dpu_operator.commands.tenant_rbac import rbac_objects
from dpu_operator.commands.tenant_rbac.rbac_objects import MAINTENANCE, Purpose
from dpu_operator.kube.errors import ApiError
from dpu_operator.model.objects import OPERATOR_ACCOUNT
from dpu_operator.observe.watches import drain_permissions

MAINTENANCES = "nodemaintenances"


class Tenant:
    """A tenant's API server that allows every access review except those in `no`."""

    async def create(self, *_):
        """It does not support rules reviews, so each permission is reviewed separately."""
        return {"status": {"incomplete": True}}

    async def review_access(self, verb, ref, *, subresource=""):
        permission = verb, "/".join(part for part in (ref.kind.plural, subresource) if part)
        requests.append(permission)
        return permission not in no

    async def list(self, kind, *_, **__):
        if kind.plural not in served:
            raise ApiError(404, "NotFound", "the server could not find the requested resource")
        return [], ""


requests = []
no = set()
served = set()


@pytest.fixture(autouse=True)
def _tenant():
    served.add(MAINTENANCES)
    yield
    for each in (requests, no, served):
        each.clear()


async def missing(*refused):
    no.update(refused)
    found = (await drain_permissions.read(Tenant())).missing
    assert found is not None
    return found


async def test_each_printed_permission_is_checked():
    """Except for Events, whose failure blocks nothing, and what only shows the tenant's network features."""
    printed = rbac_objects.objects(Purpose(keys=(), tenant_namespace="ovn", node_role=None, maintenance=True))
    granted = {
        (verb, resource)
        for item in printed
        if item["kind"] == "ClusterRole" and item["metadata"]["name"] in (OPERATOR_ACCOUNT, MAINTENANCE)
        for rule in item["rules"]
        for resource in rule["resources"]
        for verb in rule["verbs"]
        if resource not in ("network-attachment-definitions", "namespaces")
    }
    assert await missing() == ()
    assert set(requests) == granted


@pytest.mark.parametrize(
    ("refused", "what"),
    [
        (("list", "nodes"), "read nodes"),
        (("watch", "nodes"), "read nodes"),
        (("patch", "nodes"), "cordon nodes"),
        (("list", "pods"), "watch pods"),
        (("watch", "pods"), "watch pods"),
        (("create", "pods/eviction"), "evict pods"),
        (("create", MAINTENANCES), "manage NodeMaintenances"),
        (("delete", MAINTENANCES), "manage NodeMaintenances"),
    ],
)
async def test_missing_permissions_are_named(refused, what):
    assert await missing(refused) == (what,)


async def test_hidden_node_maintenances_are_not_required():
    assert await missing(("list", MAINTENANCES), ("create", MAINTENANCES)) == ()


async def test_unserved_node_maintenances_are_not_required():
    served.clear()
    assert await missing(("create", MAINTENANCES)) == ()
