"""Which hosts the dry runs use, and how many requests they take."""

import dataclasses

import pytest

from dpu_operator.kube.errors import ApiError
from dpu_operator.model.dry_runs import DryRuns, HostWrite
from dpu_operator.model.kinds import NODE
from dpu_operator.model.objects import Ref
from dpu_operator.observe.watches import dry_runs
from dpu_operator.plan.dry_runs import plan_dry_runs
from tests.unit.operator.api_server import ApiServer
from tests.unit.operator.example_world import example_config, healthy


class Tenant(ApiServer):
    """Has the Nodes `a` to `g`. `status` returns the HTTP error for a Node's patch, if any."""

    def __init__(self):
        super().__init__([{"apiVersion": "v1", "kind": "Node", "metadata": {"name": name}} for name in "abcdefg"])
        self.watched = {ref.name: node for ref, node in self.objects.items()}
        self.rotation = dry_runs.HostRotation(self.watched.get)
        self.status = lambda _name, _patch: None
        self.tried = ""

    async def merge_patch(self, ref, body, *, dry_run):
        assert dry_run
        self.tried += ref.name
        if status := self.status(ref.name, body):
            raise ApiError(status, "Denied", f"not {ref.name}")
        return await super().merge_patch(ref, body, dry_run=True)

    async def check(self, hosts):
        self.tried = ""
        return (await self.rotation.try_next(self, DryRuns(dict.fromkeys(HostWrite, tuple(hosts))))).messages


@pytest.fixture
def tenant():
    return Tenant()


async def test_own_hosts_rotate_and_new_ones_go_first(tenant):
    tried = []
    for hosts in ("bcdef", "bcdef", "bcdefg", "bcdefg", "bcdefg"):
        assert await tenant.check(hosts) == {}
        tried.append(tenant.tried)
    assert tried == ["bcd", "e", "g", "f", "b"]


async def test_rejected_host_is_tested_until_it_passes(tenant):
    tenant.status = lambda name, _: name == "b" and 422
    for _ in range(3):
        assert await tenant.check("abcd") == dict.fromkeys(HostWrite, "not b")
    tenant.status = lambda *_: None
    assert await tenant.check("abcd") == {}


async def test_rejected_cordon_is_not_blamed_on_the_taint(tenant):
    tenant.status = lambda _, patch: "unschedulable" in str(patch) and 422
    assert await tenant.check("a") == {HostWrite.CORDON: "not a"}


async def test_withdrawn_consent_is_no_lockout(tenant):
    tenant.status = lambda *_: 403
    assert set(await tenant.check("a")) == {HostWrite.TAINT, HostWrite.CORDON}


async def test_changed_node_is_read_again(tenant):
    tenant.patch_now(Ref(NODE, None, "a"), {"metadata": {"labels": {"new": ""}}})
    assert (await tenant.check("a"), tenant.tried) == ({}, "aa")


async def test_command_tests_every_host(tenant):
    tenant.status = lambda name, _: name in "ag" and 422
    found = await dry_runs.try_all(tenant, tenant.watched.values(), DryRuns({HostWrite.TAINT: tuple("bcdefg")}))
    assert found.messages == {HostWrite.TAINT: "not g"}


@pytest.mark.parametrize(
    ("spec", "expected"),
    [
        ({}, {}),
        ({"maintenance": {"drainHosts": "Enabled"}}, {HostWrite.CORDON: ("a", "b")}),
        ({"hosts": {"names": ["b", "c"]}}, {HostWrite.EMPTY: ("b",)}),
        ({"hosts": {"selector": {"matchLabels": {"rack": "7"}}}}, {HostWrite.EMPTY: ("a", "b")}),
    ],
)
def test_only_needed_writes_are_tested(spec, expected):
    config = example_config()
    config["spec"] |= spec
    assert plan_dry_runs(dataclasses.replace(healthy().infra(), config=config), ("a", "b")).hosts == expected
