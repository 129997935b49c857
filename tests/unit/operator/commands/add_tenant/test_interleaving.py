"""What `add-tenant` reports is still true after the operator has reacted, between any two writes and from old data."""

import asyncio
import dataclasses

import pytest

from dpu_operator.hosts.plan.impersonation import ROLE_REF, impersonation_rules
from dpu_operator.model.kinds import CONFIG_MAP
from dpu_operator.plan.ovnkube.bootstrap_kubeconfig import BOOTSTRAP
from dpu_operator.plan.tenant.dpu_role import WITHDRAWN
from tests.unit.operator.commands.add_tenant.add_tenant_rig import HOSTS, OF_DPUS, OF_OPERATOR
from tests.unit.operator.example_world import NAMESPACE, secret
from tests.unit.operator.hosts.unprepared_clusters import obj
from tests.unit.operator.operator_stage import CONFIG

SHUT_OUT = ("--shut-out", "dpu-2")
NUMBERED = f"{BOOTSTRAP}-1"


@pytest.fixture(params=["", "config", "infra", "tenant", "config infra tenant"], ids=lambda each: each or "current")
def race(site, request):
    """Return a function that runs the command beside the operator. The parameter names the watches that are stuck."""

    def run(*options):
        asyncio.run(site.react())
        stuck = {part: getattr(site.view(), part) for part in request.param.split()}

        async def react(_ref=None):
            await site.react(dataclasses.replace(site.view(), **stuck))

        site.before_each_write(react)
        output = site.add_tenant(*options)
        site.before_each_write(None)
        asyncio.run(react())
        asyncio.run(site.react())
        return output

    site.infra.put(obj(CONFIG_MAP, "ovnkube-node-env", NAMESPACE, data={"dpu-2": f"TENANT_K8S_NODE={HOSTS[2]}"}))
    return run


@pytest.mark.parametrize("options", [SHUT_OUT, ("--remove-host", HOSTS[2])], ids=["shut out", "removed"])
def test_removed_host_stays_removed(site, race, options):
    site.add_tenant()
    assert f"no longer lets the DPUs act for {HOSTS[2]}" in race(*options)
    assert site.admitted() == HOSTS[:2]


@pytest.mark.parametrize("secrets", [1, 2])
def test_shut_out_dpu_sees_no_new_token(site, race, secrets):
    site.add_tenant("--dpu-credential=token")
    old = {site.stored_token(OF_OPERATOR), site.stored_token(OF_DPUS)}
    if secrets == 1:
        site.infra.patch_now(CONFIG, {"spec": {"nodeKubeConfigFile": None}})
        site.infra.remove(secret(OF_DPUS))
    race(*SHUT_OUT)
    assert site.given_tokens(BOOTSTRAP) < old
    assert site.given_tokens(NUMBERED) == {site.stored_token(OF_DPUS)} - old


def test_move_to_certificates_gives_out_no_new_token(site, race):
    site.add_tenant("--dpu-credential=token")
    old = site.stored_token(OF_DPUS)
    race("--dpu-credential=certificate")
    assert site.given_tokens(BOOTSTRAP) == {old} != {site.stored_token(OF_DPUS)}
    assert "token" not in site.infra.objects[secret(BOOTSTRAP)]["data"]


def test_return_to_the_token_uses_only_the_new_secret(site, race):
    site.add_tenant()
    race("--dpu-credential=token")
    assert (site.given_tokens(BOOTSTRAP), site.given_tokens(NUMBERED)) == (set(), {site.stored_token(OF_DPUS)})


def test_late_admission_does_not_undo_a_removal(site):
    site.add_tenant()
    site.tenant.patch_now(ROLE_REF, {"rules": impersonation_rules(HOSTS[1:])})
    before = site.view()
    site.add_tenant("--remove-host", HOSTS[2])
    asyncio.run(site.react(before))
    asyncio.run(site.react())
    assert site.admitted() == HOSTS[:2]


def test_operators_admission_during_the_command_is_kept(site):
    site.add_tenant()
    site.tenant.patch_now(ROLE_REF, {"rules": impersonation_rules(HOSTS[:1])})

    async def admit(ref):
        if ref == ROLE_REF:
            await site.react()

    site.before_each_write(admit)
    site.add_tenant("--remove-host", HOSTS[2])
    assert site.admitted() == HOSTS[:2]


def test_concurrent_removal_is_not_undone(site):
    site.add_tenant()
    removal = {"metadata": {"annotations": {WITHDRAWN: HOSTS[0]}}, "rules": impersonation_rules(HOSTS[1:])}

    async def remove(_ref):
        site.tenant.patch_now(ROLE_REF, removal)

    site.before_each_write(remove)
    assert "Run this command again" in site.add_tenant("--remove-host", HOSTS[2], code=1)
    assert site.admitted() == HOSTS[1:]


def test_removal_lasts_until_the_host_is_admitted(site):
    site.add_tenant()
    site.add_tenant(*(f"--remove-host={host}" for host in HOSTS))
    site.add_tenant()
    asyncio.run(site.react())
    assert site.admitted() == []

    site.add_tenant("--admit", HOSTS[0])
    site.tenant.patch_now(ROLE_REF, {"rules": []})
    asyncio.run(site.react())
    assert site.admitted() == HOSTS[:1]
