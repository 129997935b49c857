"""Tests for the permissions that the status reports when the pods' kubeconfig is replaced."""

import asyncio

import pytest

from dpu_operator.observe.watches import dpu_permissions
from tests.unit.operator.operator_stage import CONFIG, kubeconfig, kubeconfig_secret, opened

SHORT_TIMEOUT = 0.5


class Reviewer:
    """A slow tenant API server that grants the required permissions to every token except `refused`."""

    refused = ""
    seconds = 0.0

    def __init__(self, access, **_):
        self.token = access.token

    async def __aenter__(self):
        return self

    async def __aexit__(self, *_):
        pass

    async def create(self, *_):
        """Report the rules review as incomplete, which forces a separate review of each permission."""
        return {"status": {"incomplete": True}}

    async def review_access(self, verb, ref, *, subresource=""):
        await asyncio.sleep(self.seconds)
        return verb != "*" and self.token != self.refused


@pytest.fixture(autouse=True)
def _reset():
    yield
    Reviewer.refused, Reviewer.seconds = "", 0.0


@pytest.mark.parametrize("new_one_may", [pytest.param(True, marks=pytest.mark.exhaustive), False])
async def test_new_pod_kubeconfig_gets_its_own_evaluation(monkeypatch, *, new_one_may):
    async with opened(monkeypatch, SYNC_TIMEOUT=SHORT_TIMEOUT) as stage:
        monkeypatch.setattr(dpu_permissions, "Cluster", Reviewer)
        Reviewer.refused = "token-m4rk3r" if new_one_may else "another"
        verdicts = {True: ("True", "Valid"), False: ("False", "MayNotServeNodes")}
        await stage.start()
        await stage.until(lambda: stage.condition("TenantCredentialsValid") == verdicts[not new_one_may])
        await stage.settled()
        await asyncio.sleep(SHORT_TIMEOUT)  # let the grace period for the tenant's first responses expire
        report_count = len(stage.reports())
        Reviewer.seconds = SHORT_TIMEOUT / 5
        stage.infra.put(kubeconfig_secret(kubeconfig(token="another"), "of-the-dpus"))
        stage.edit(stage.infra, CONFIG, lambda obj: obj["spec"].update(nodeKubeConfigFile="of-the-dpus"))
        await stage.until(lambda: stage.condition("TenantCredentialsValid") == verdicts[new_one_may])
        after = [c for status in stage.reports()[report_count:] for c in status["conditions"]]
        evaluated = {(c["status"], c["reason"]) for c in after if c["type"] == "TenantCredentialsValid"}
        assert evaluated == {verdicts[new_one_may]}
