"""What the status says of the rights of the pods' kubeconfig, when another kubeconfig takes its place."""

import asyncio

import pytest

from dpu_operator.observe.watches import pod_rights
from tests.unit.operator.stage import CONFIG, kubeconfig, kubeconfig_secret, opened

PATIENCE = 0.5


class Reviewer:
    """A tenant's API server that allows everything but to the token `refused`, and takes its time."""

    refused = ""
    seconds = 0.0

    def __init__(self, access, **_):
        self.token = access.token

    async def __aenter__(self):
        return self

    async def __aexit__(self, *_):
        pass

    async def create(self, *_):
        """It can't tell all rights at once, so that each is asked for."""
        return {"status": {"incomplete": True}}

    async def review_access(self, verb, ref, *, subresource=""):
        await asyncio.sleep(self.seconds)
        return verb != "*" and self.token != self.refused


@pytest.fixture(autouse=True)
def _reset():
    yield
    Reviewer.refused, Reviewer.seconds = "", 0.0


@pytest.mark.parametrize("new_one_may", [True, False])
async def test_a_new_kubeconfig_of_the_pods_is_judged_by_its_own_rights_only(monkeypatch, *, new_one_may):
    async with opened(monkeypatch, SYNC_TIMEOUT=PATIENCE) as stage:
        monkeypatch.setattr(pod_rights, "Cluster", Reviewer)
        Reviewer.refused = "token-m4rk3r" if new_one_may else "another"
        verdicts = {True: ("True", "Valid"), False: ("False", "MayNotServeNodes")}
        await stage.start()
        await stage.until(lambda: stage.condition("TenantCredentialsValid") == verdicts[not new_one_may])
        await stage.settled()
        await asyncio.sleep(PATIENCE)  # the first answers of this tenant are waited for no longer
        said = len(stage.reports())
        Reviewer.seconds = PATIENCE / 5
        stage.infra.put(kubeconfig_secret(kubeconfig(token="another"), "of-the-dpus"))
        stage.edit(stage.infra, CONFIG, lambda obj: obj["spec"].update(nodeKubeConfigFile="of-the-dpus"))
        await stage.until(lambda: stage.condition("TenantCredentialsValid") == verdicts[new_one_may])
        after = [c for status in stage.reports()[said:] for c in status["conditions"]]
        judged = {(c["status"], c["reason"]) for c in after if c["type"] == "TenantCredentialsValid"}
        assert judged == {verdicts[new_one_may]}
