"""Tests for the status when the tenant's administrator revokes permissions during a drain."""

import pytest

from dpu_operator.kube.errors import ApiError
from dpu_operator.model import consent
from dpu_operator.model.kinds import NODE, POD
from dpu_operator.observe.watches import dry_runs, permission_check
from tests.unit.operator.controller.infra_changes import DRAINS, drain, draining_config
from tests.unit.operator.operator_stage import opened


@pytest.mark.parametrize(("verb", "kind"), [("patch", NODE), ("list", POD)], ids=["cordon the host", "read its pods"])
async def test_revoked_permission_is_reported_with_a_fix(monkeypatch, verb, kind):
    async with opened(monkeypatch) as stage:

        def refuse(what, ref):
            return ApiError(403, "Forbidden", "no") if (what, ref.kind) == (verb, kind) else None

        await stage.start(draining_config())
        await stage.until(lambda: stage.condition(DRAINS) == ("True", "NoDrain"))
        stage.tenant.refuse = refuse
        drain(stage)
        await stage.until(lambda: stage.condition(DRAINS) == ("False", "DrainNotPermitted"))
        message = next(c["message"] for c in stage.status()["conditions"] if c["type"] == DRAINS)
        assert "`dpu-operator tenant-rbac --maintenance`" in message
        assert ("cordon nodes" if kind is NODE else "watch pods") in message


async def test_replaced_consent_is_noticed_at_rest(monkeypatch):
    monkeypatch.setattr(dry_runs, "INTERVAL", 2.0)
    monkeypatch.setattr(permission_check, "AGAIN", 1.0)
    config = draining_config()
    config["spec"]["maintenance"]["taintHosts"] = "Enabled"
    denial = ApiError(422, "Invalid", f"{consent.POLICY_REMEDY}.")
    async with opened(monkeypatch) as stage:

        def reasons():
            return stage.condition(DRAINS)[1], stage.condition("HostTaintsApplied")[1]

        await stage.start(config)
        await stage.until(lambda: reasons() == ("NoDrain", "NoTaint"))
        stage.tenant.refuse = lambda verb, ref: denial if (verb, ref.kind) == ("patch", NODE) else None
        await stage.until(lambda: reasons() == ("DrainNotPermitted", "TaintNotPermitted"))
        assert f"{consent.POLICY_REMEDY}, {consent.FOR_ALL}" in str(stage.status())
        stage.tenant.refuse = lambda *_: None
        await stage.until(lambda: reasons() == ("NoDrain", "NoTaint"))
