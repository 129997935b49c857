"""Which permissions of the pods' kubeconfig are checked, and when."""

import asyncio

import pytest

from dpu_operator.kube.access import Access
from dpu_operator.kube.errors import ApiError, ClusterError, Unreachable
from dpu_operator.model.clusters import DpuPermissions, RequiredPermissions
from dpu_operator.observe.watches import dpu_permissions, permission_check
from dpu_operator.observe.watches.permission_check import PermissionCheck
from tools.programs.waiting import until

NODES = RequiredPermissions(impersonate=True, nodes=("a", "b"))
SERVE = RequiredPermissions()


def access(fingerprint="one"):
    return Access(server="https://api.tenant.example:6443", ca_pem="", token="x", fingerprint=fingerprint)


class Tenant:
    """A tenant's API server that allows every access review except those in `no`."""

    def __init__(self, access, **_):
        self.access = access

    async def __aenter__(self):
        return self

    async def __aexit__(self, *_):
        closed.append(self.access)

    def _result(self, result):
        if "credential" in no:
            raise ApiError(401, "Unauthorized", "no")
        return result

    async def create(self, *_):
        """It does not support rules reviews, so each permission is reviewed separately."""
        return {"status": {"incomplete": True}}

    async def review_access(self, verb, ref, *, subresource=""):
        permission = f"{verb} {'/'.join(part for part in (ref.kind.plural, subresource, ref.name) if part)}"
        requests.append((self.access.as_user, permission))
        return self._result(permission not in no)


requests = []
closed = []
no = set()


def new_check(check=dpu_permissions.read, on_change=lambda: None):
    """The permission check for a resource's pods, configured as in `ResourceWatches`."""
    return PermissionCheck(DpuPermissions(), on_change=on_change, check=check, interval=dpu_permissions.CHECK_INTERVAL)


@pytest.fixture(autouse=True)
def _tenant(monkeypatch):
    monkeypatch.setattr(dpu_permissions, "Cluster", Tenant)
    monkeypatch.setattr(permission_check, "AGAIN", 0.001)
    yield
    requests.clear()
    closed.clear()
    no.clear()


async def test_node_identity_checks_each_node_and_both_groups():
    no.add("* *")
    found = await dpu_permissions.read(access(), NODES)
    assert found == DpuPermissions(accepted=True, everything=False, impersonate_nodes=True, request_certificates=True)
    assert sorted(requests) == [
        ("", "* *"),
        ("", "impersonate groups/system:authenticated"),
        ("", "impersonate groups/system:nodes"),
        ("", "impersonate users/system:node:a"),
        ("", "impersonate users/system:node:b"),
        ("system:node:a", "create certificatesigningrequests"),
    ]
    assert len(closed) == 2, "no connection stays open"


async def test_without_node_identity_status_patch_is_checked():
    no.add("patch nodes/status")
    assert await dpu_permissions.read(access(), SERVE) == DpuPermissions(
        accepted=True, everything=True, serve_nodes=False
    )
    assert [permission for _, permission in requests] == ["* *", "patch nodes/status"]


@pytest.mark.parametrize("refused", ["groups/system:nodes", "groups/system:authenticated", "users/system:node:b"])
async def test_forbidden_impersonation_is_named_and_not_attempted(refused):
    no.add(f"impersonate {refused}")
    found = await dpu_permissions.read(access(), NODES)
    assert found.impersonate_nodes is False
    assert found.request_certificates is None
    assert found.refused == (refused.partition("/")[2],)
    assert not [user for user, _ in requests if user], (
        "the request would be denied, and the tenant's audit log would record that"
    )


async def test_missing_csr_permission_is_reported():
    no.add("create certificatesigningrequests")
    found = await dpu_permissions.read(access(), NODES)
    assert (found.impersonate_nodes, found.request_certificates, found.complete) == (True, False, False)


async def test_no_impersonation_without_a_mapped_node():
    found = await dpu_permissions.read(access(), RequiredPermissions(impersonate=True))
    assert found == DpuPermissions(accepted=True, everything=True)
    assert found.complete


async def test_revoked_credential_is_reported(monkeypatch):
    monkeypatch.setattr(dpu_permissions, "CHECK_INTERVAL", 0.001)
    feed = new_check()
    feed.want(access(), SERVE)
    await until(lambda: feed.of(access()).accepted)
    no.add("credential")
    await until(lambda: feed.of(access()).accepted is False)
    assert not feed.of(access()).complete
    no.clear()
    await until(lambda: feed.of(access()).accepted)
    await feed.close()


async def test_lost_admission_is_reported(monkeypatch):
    monkeypatch.setattr(dpu_permissions, "CHECK_INTERVAL", 0.001)
    feed = new_check()
    feed.want(access(), RequiredPermissions(impersonate=True, nodes=("a",)))
    await until(lambda: feed.of(access()).impersonate_nodes)
    no.add("impersonate users/system:node:a")
    await until(lambda: feed.of(access()).refused == ("system:node:a",))
    await feed.close()


class ScriptedCheck:
    """Returns the results in order, and then repeats the last one."""

    def __init__(self, *results):
        self.results = list(results)
        self.reviewed = []

    async def __call__(self, access, needed):
        self.reviewed.append((access.fingerprint, needed))
        result = self.results.pop(0) if len(self.results) > 1 else self.results[0]
        if isinstance(result, ClusterError):
            raise result
        return result


GOOD = DpuPermissions(everything=False, impersonate_nodes=True, request_certificates=True)
BAD = DpuPermissions(everything=False, impersonate_nodes=False, refused=("system:node:b",))


async def test_same_check_runs_once():
    woken = []
    script = ScriptedCheck(GOOD)
    feed = new_check(script, on_change=lambda: woken.append(1))
    before = feed.settled
    feed.want(access(), NODES)
    assert (before, feed.settled) == (True, False), "settled until a check starts"
    await until(lambda: feed.of(access()) == GOOD)
    for _ in range(3):
        feed.want(access(), RequiredPermissions(impersonate=True, nodes=("a", "b")))
        await asyncio.sleep(0.01)
    assert len(script.reviewed) == 1
    assert woken == [1]
    assert feed.settled
    await feed.close()


async def test_new_credential_or_nodes_trigger_a_check():
    script = ScriptedCheck(GOOD)
    feed = new_check(script)
    more = RequiredPermissions(impersonate=True, nodes=("a", "b", "c"))
    for number, (who, what) in enumerate([("one", NODES), ("one", more), ("two", more), ("two", SERVE)], start=1):
        feed.want(access(who), what)
        await until(lambda number=number: len(script.reviewed) == number)
    assert script.reviewed == [("one", NODES), ("one", more), ("two", more), ("two", SERVE)]
    await feed.close()


async def test_result_is_reset_only_by_a_new_credential():
    script = ScriptedCheck(GOOD)
    feed = new_check(script)
    feed.want(access(), NODES)
    await until(lambda: feed.of(access()) == GOOD)
    feed.want(access(), RequiredPermissions(impersonate=True, nodes=("a",)))
    assert feed.of(access()) == GOOD
    assert feed.of(access("two")) == DpuPermissions()
    feed.want(access("two"), NODES)
    assert (feed.of(access("two")), feed.of(access())) == (DpuPermissions(), DpuPermissions())
    await until(lambda: feed.of(access("two")) == GOOD)
    feed.want(None, NODES)
    assert feed.of(access("two")) == DpuPermissions(), "there is no kubeconfig that could have it"
    assert feed.settled
    await feed.close()


async def test_unknown_requirement_keeps_the_result():
    feed = new_check(ScriptedCheck(GOOD))
    feed.want(access(), NODES)
    await until(lambda: feed.of(access()) == GOOD)
    feed.want(access(), None)
    assert feed.of(access()) == GOOD
    await feed.close()


async def test_missing_permission_is_rechecked_until_granted():
    woken = []
    script = ScriptedCheck(BAD, BAD, BAD, GOOD)
    feed = new_check(script, on_change=lambda: woken.append(feed.of(access())))
    feed.want(access(), NODES)
    await until(lambda: feed.of(access()) == GOOD)
    await asyncio.sleep(0.02)
    assert len(script.reviewed) == 4
    assert woken == [BAD, GOOD], "an unchanged result is not reported"
    await feed.close()


async def test_outage_keeps_the_result_and_backs_off(monkeypatch):
    monkeypatch.setattr(permission_check, "AGAIN", 0.02)
    script = ScriptedCheck(BAD, Unreachable("gone"), Unreachable("gone"), GOOD)
    feed = new_check(script)
    feed.want(access(), NODES)
    await until(lambda: len(script.reviewed) == 3)
    assert feed.of(access()) == BAD
    await until(lambda: feed.of(access()) == GOOD)
    await feed.close()


async def test_unreachable_tenant_settles_the_check():
    woken = []
    feed = new_check(ScriptedCheck(Unreachable("gone")), on_change=lambda: woken.append(1))
    feed.want(access(), NODES)
    await until(lambda: feed.settled)
    assert (feed.of(access()), woken) == (DpuPermissions(), [1])
    await feed.close()
