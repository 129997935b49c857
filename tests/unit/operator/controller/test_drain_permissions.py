"""Tests for the status when the tenant's administrator revokes permissions during a drain."""

import pytest

from dpu_operator.kube.errors import ApiError
from dpu_operator.model.kinds import NODE, POD
from dpu_operator.model.objects import Ref
from dpu_operator.observe.watches import drain_permissions
from tests.unit.operator.stage import opened
from tests.unit.operator.worlds import example_config

DRAINS = "HostDrainProceeds"


class ReviewClient:
    """A client for permission checks that forwards them to the simulated tenant."""

    def __init__(self, server):
        self.review_access, self.list = server.review_access, server.list

    async def create(self, *_):
        """Report the rules review as incomplete, which forces a separate review of each permission."""
        return {"status": {"incomplete": True}}

    async def __aenter__(self):
        return self

    async def __aexit__(self, *_):
        pass


def draining_config():
    config = example_config()
    config["spec"]["maintenance"] = {"drainHosts": "Enabled"}
    return config


def drain(stage, dpu="dpu-0"):
    """Mark the DPU as the machine-config-operator does before it drains a node."""

    def change(node):
        node["metadata"].setdefault("annotations", {})["machineconfiguration.openshift.io/desiredDrain"] = "drain-1"
        node.setdefault("spec", {})["unschedulable"] = True

    stage.edit(stage.infra, Ref(NODE, None, dpu), change)


@pytest.mark.parametrize(("verb", "kind"), [("patch", NODE), ("list", POD)], ids=["cordon the host", "read its pods"])
async def test_revoked_permission_is_reported_with_a_fix(monkeypatch, verb, kind):
    async with opened(monkeypatch) as stage:

        def create_client(_, **__):
            return ReviewClient(stage.tenant)

        def refuse(what, ref):
            return ApiError(403, "Forbidden", "no") if (what, ref.kind) == (verb, kind) else None

        monkeypatch.setattr(drain_permissions, "Cluster", create_client)
        await stage.start(draining_config())
        await stage.until(lambda: stage.condition(DRAINS) == ("True", "NoDrain"))
        stage.tenant.refuse = refuse
        drain(stage)
        await stage.until(lambda: stage.condition(DRAINS) == ("False", "DrainNotPermitted"))
        message = next(c["message"] for c in stage.status()["conditions"] if c["type"] == DRAINS)
        assert "`dpu-operator tenant-rbac --maintenance`" in message
        assert ("cordon nodes" if kind is NODE else "watch pods") in message
