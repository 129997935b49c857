"""What the status says when the tenant's administrator takes rights away in the midst of a drain."""

import pytest

from dpu_operator.kinds import NODE, POD
from dpu_operator.kube.errors import ApiError
from dpu_operator.model.objects import Ref
from dpu_operator.observe.watches import drain_rights
from tests.unit.operator.stage import opened
from tests.unit.operator.worlds import example_config

DRAINS = "HostDrainProceeds"


class Asked:
    """The stage's tenant, for who asks it about rights."""

    def __init__(self, server):
        self.review_access, self.list = server.review_access, server.list

    async def create(self, *_):
        """It can't tell all rights at once, so that each is asked for."""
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
    """The machine-config-operator is about to drain it."""

    def change(node):
        node["metadata"].setdefault("annotations", {})["machineconfiguration.openshift.io/desiredDrain"] = "drain-1"
        node.setdefault("spec", {})["unschedulable"] = True

    stage.edit(stage.infra, Ref(NODE, None, dpu), change)


@pytest.mark.parametrize(("verb", "kind"), [("patch", NODE), ("list", POD)], ids=["cordon the host", "read its pods"])
async def test_a_right_that_is_gone_in_the_midst_of_a_drain_is_named_with_its_remedy(monkeypatch, verb, kind):
    async with opened(monkeypatch) as stage:

        def asked(_, **__):
            return Asked(stage.tenant)

        def refuse(what, ref):
            return ApiError(403, "Forbidden", "no") if (what, ref.kind) == (verb, kind) else None

        monkeypatch.setattr(drain_rights, "Cluster", asked)
        await stage.start(draining_config())
        await stage.until(lambda: stage.condition(DRAINS) == ("True", "NoDrain"))
        stage.tenant.refuse = refuse
        drain(stage)
        await stage.until(lambda: stage.condition(DRAINS) == ("False", "DrainNotPermitted"))
        said = next(c["message"] for c in stage.status()["conditions"] if c["type"] == DRAINS)
        assert "`dpu-operator tenant-rbac --maintenance`" in said
        assert ("cordon nodes" if kind is NODE else "watch pods") in said
