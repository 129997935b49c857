"""Follow upgrade.md and rollback.md from release 0.4.0, with a workload on hosts that its `spec.hosts` serves."""

import json

import pytest

from tests.install.manual_fixtures import reader
from tests.install.reader import Reader
from tests.install.served_release import (
    dpus_have_token,
    drained_reboots,
    finish_rollback,
    finish_upgrade,
    hand_overs,
    host_reboots,
    roll_back,
    serve_with,
    take_back_and_hand_over,
    upgrade,
    wait_for_dpus,
)
from tests.install.upgrade_fixtures import agents, site, stage
from tools.lab.lab import DPUS
from tools.lab.tenant.credentials import HOSTS

__all__ = ["agents", "reader", "site", "stage"]

pytestmark = pytest.mark.long

BINDINGS = "_bindings.json"


@pytest.mark.timeout(1800)
def test_hosts_stay_served_through_upgrade_and_rollback(site, stage, reader, agents):
    earlier = serve_with("0.4.0", site, stage, reader)
    pages = Reader(reader.shell, pages=("upgrade.md", "rollback.md"), elsewhere=("### By OLM",))
    variables = node_variables(stage)
    assert BINDINGS not in variables
    assert not dpus_have_token(stage)

    upgrade(stage, pages, agents)
    assert json.loads(node_variables(stage)[BINDINGS]) == dict(zip(DPUS, HOSTS, strict=True))
    finish_upgrade(stage, pages, agents)

    hosts = hand_overs(stage)
    with drained_reboots(stage, pages, agents):
        roll_back(pages)
        wait_for_dpus(stage, agents)
        stage.wait(lambda: hand_overs(stage) == hosts, "the hosts to be uncordoned, without a reboot", timeout=120)
        stage.wait_condition("Degraded", "True", reason="HostsDrifted")
        with host_reboots(stage, pages):
            pages.run_block("hosts manifests", dpu_operator=earlier)
            pages.run_block("--server-side")
    assert node_variables(stage) == variables
    assert not dpus_have_token(stage)
    finish_rollback(stage, pages, agents, earlier)
    assert pages.left == []
    take_back_and_hand_over(stage, pages.shell)


def node_variables(stage):
    return stage.lab.infra.admin.get("v1/ConfigMap", "ovnkube-node-env", "tenant-1")["data"]
