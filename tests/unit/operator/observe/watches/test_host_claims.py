"""When a resource's claim wakes the other resources of its tenant."""

import asyncio

import pytest

from dpu_operator.model.service import Claim, DpuService, Evidence
from dpu_operator.observe.watches.host_claims import START_PAUSE, Claimant, HostClaims


def claimant(name, *evidence, tenant="one"):
    """Return a resource with two hosts. Those without `evidence` are served."""
    hosts = (f"{name}-0", f"{name}-1")
    impaired = dict(zip(hosts, map(DpuService, evidence), strict=False))
    return Claimant(name, tenant, Claim(frozenset(hosts), impaired))


@pytest.fixture
def woken():
    return []


@pytest.fixture
def claims(woken):
    claims = HostClaims(woken.append)
    claims.update("first", claimant("first"))
    return claims


async def test_start_of_many_resources_wakes_the_first_once(claims, woken):
    for name in map(str, range(20)):
        claims.update(name, claimant(name, Evidence.UNREAD, Evidence.UNREAD))
        await asyncio.sleep(START_PAUSE / 4)
        claims.update(name, claimant(name))
    await asyncio.sleep(2 * START_PAUSE)
    assert woken.count("first") == 1


async def test_new_claim_is_visible_during_the_pause(claims, woken):
    claims.update("second", claimant("second"))
    assert woken == ["second"]
    assert claims.of_siblings("first") == {"second": claimant("second").claim}


@pytest.mark.parametrize("before", [claimant("second"), claimant("second", Evidence.UNREAD)])
@pytest.mark.parametrize("after", [claimant("second", Evidence.UNREAD, Evidence.OVNKUBE_DOWN), None])
async def test_loss_of_a_served_host_ends_the_pause(claims, woken, before, after):
    claims.update("second", before)
    claims.update("second", after)
    assert "first" in woken
    await asyncio.sleep(2 * START_PAUSE)
    assert woken.count("first") == 1


async def test_claim_in_another_tenant_wakes_no_resource(claims, woken):
    claims.update("second", claimant("second", tenant="two"))
    await asyncio.sleep(2 * START_PAUSE)
    assert woken == []
