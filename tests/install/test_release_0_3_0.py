"""Follow the pages for upgrade and rollback from release 0.3.0, with a workload on hosts that it serves."""

import pytest

from tests.install.manual_fixtures import ADD_TENANT, reader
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
    undisturbed,
    upgrade,
    wait_until_loaded,
)
from tests.install.upgrade_fixtures import agents, site, stage
from tools.lab.lab import DPUS

__all__ = ["agents", "reader", "site", "stage"]

pytestmark = pytest.mark.long

PAGES = ("upgrade.md", "upgrade-older.md", "rollback.md", "rollback-older.md")
OTHER_SECTIONS = ("### By OLM", "## From 0.2.0", "## To a version before 0.3.0", "## To an early build of 0.1.0")
NUMBERED_SECRET = "ovnkube-node-bootstrap-1"


@pytest.mark.timeout(1800)
def test_hosts_stay_served_through_upgrade_and_rollback(site, stage, reader, agents):
    earlier = serve_with("0.3.0", site, stage, reader)
    pages = Reader(reader.shell, pages=PAGES, elsewhere=OTHER_SECTIONS)
    assert dpus_have_token(stage)

    upgrade(stage, pages, agents)
    pages.run_block("get sriovoperatorconfig")
    finish_upgrade(stage, pages, agents)
    hosts = hand_overs(stage)

    with undisturbed(stage, pages, agents):
        pages.run_block("--dpu-credential certificate")
        pages.add_fields("taintHosts: Enabled")
        pages.run_block(ADD_TENANT)
        pages.run_block("condition=HostTaintsApplied")
        stage.wait(lambda: not dpus_have_token(stage), "the DPUs to lose the token", timeout=120)
    stage.wait_condition("HostsRolledOut", "True")
    assert hand_overs(stage) == hosts

    use_a_token_for_a_while(stage, pages)
    with drained_reboots(stage, pages, agents):
        assert pages.run_block('@.type=="HostTaintsApplied"')
        pages.run_block('"taintHosts":null')
        stage.wait(lambda: not pages.run_block('@.type=="HostTaintsApplied"'), "the condition to be removed")
        roll_back(pages)
        stage.wait_condition("Degraded", "True", reason="WriteFailed", timeout=120)
        assert NUMBERED_SECRET in pages.run_block("kubectl get secrets")
    assert hand_overs(stage) == hosts
    assert dpus_have_token(stage)
    with host_reboots(stage, pages):
        pages.run_block("hosts prepare", dpu_operator=earlier, prepare="prepare --yes")
    finish_rollback(stage, pages, agents, earlier)
    assert pages.left == []
    take_back_and_hand_over(stage, pages.shell)


def use_a_token_for_a_while(stage, pages):
    """Go back to a token and on to certificates again, which leaves the DPUs' Secret with a number."""

    def pods_with_numbered_secret():
        pods = stage.lab.infra.admin.list("v1/Pod", "tenant-1", labels="app=ovnkube-node")
        return [pod for pod in pods if NUMBERED_SECRET in str(pod["spec"]["volumes"])]

    pages.shell.run(f"{ADD_TENANT} --dpu-credential token")
    stage.wait(lambda: len(pods_with_numbered_secret()) == len(DPUS), "the rollout of the token", timeout=240)
    pages.run_block("--dpu-credential certificate")
    stage.wait(lambda: not dpus_have_token(stage, NUMBERED_SECRET), "the DPUs to lose the token", timeout=120)
    wait_until_loaded(stage, pages)
