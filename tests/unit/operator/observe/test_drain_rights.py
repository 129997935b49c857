"""Which rights a drain is said to lack, and that each which it uses is asked for."""

import pytest

from dpu_operator.commands.tenant_rbac import plan as tenant_rbac
from dpu_operator.commands.tenant_rbac.plan import MAINTENANCE, OPERATOR, Purpose
from dpu_operator.kube.access import Access
from dpu_operator.kube.errors import ApiError
from dpu_operator.observe.watches import drain_rights

ACCESS = Access(server="https://api.tenant.example:6443", ca_pem="", token="x", fingerprint="one")
MAINTENANCES = "nodemaintenances"


class Tenant:
    """A tenant's API server that reviews access; what it does not allow is in `no`."""

    def __init__(self, _, **__):
        pass

    async def __aenter__(self):
        return self

    async def __aexit__(self, *_):
        pass

    async def create(self, *_):
        """It can't tell all rights at once, so that each is asked for."""
        return {"status": {"incomplete": True}}

    async def review_access(self, verb, ref, *, subresource=""):
        question = verb, "/".join(part for part in (ref.kind.plural, subresource) if part)
        asked.append(question)
        return question not in no

    async def list(self, kind, *_, **__):
        if kind.plural not in served:
            raise ApiError(404, "NotFound", "the server could not find the requested resource")
        return [], ""


asked = []
no = set()
served = set()


@pytest.fixture(autouse=True)
def _tenant(monkeypatch):
    monkeypatch.setattr(drain_rights, "Cluster", Tenant)
    served.add(MAINTENANCES)
    yield
    for each in (asked, no, served):
        each.clear()


async def missing(*refused):
    no.update(refused)
    found = (await drain_rights.read(ACCESS)).missing
    assert found is not None
    return found


async def test_each_right_of_the_printed_roles_is_asked_for():
    """But for Events: one that may not be written keeps nobody from anything."""
    printed = tenant_rbac.objects(Purpose(keys=(), tenant_namespace="ovn", node_role=None, maintenance=True))
    granted = {
        (verb, resource)
        for item in printed
        if item["kind"] == "ClusterRole" and item["metadata"]["name"] in (OPERATOR, MAINTENANCE)
        for rule in item["rules"]
        for resource in rule["resources"]
        for verb in rule["verbs"]
    }
    assert await missing() == ()
    assert set(asked) == granted


@pytest.mark.parametrize(
    ("refused", "what"),
    [
        (("list", "nodes"), "read nodes"),
        (("watch", "nodes"), "read nodes"),
        (("patch", "nodes"), "cordon nodes"),
        (("list", "pods"), "watch pods"),
        (("watch", "pods"), "watch pods"),
        (("create", "pods/eviction"), "evict pods"),
        (("create", MAINTENANCES), "have nodes maintained by NodeMaintenances"),
        (("delete", MAINTENANCES), "have nodes maintained by NodeMaintenances"),
    ],
)
async def test_each_that_is_missing_is_named(refused, what):
    assert await missing(refused) == (what,)


async def test_who_sees_no_node_maintenances_drains_without_them():
    assert await missing(("list", MAINTENANCES), ("create", MAINTENANCES)) == ()


async def test_where_the_tenant_has_no_node_maintenances_no_right_to_them_is_missing():
    served.clear()
    assert await missing(("create", MAINTENANCES)) == ()
