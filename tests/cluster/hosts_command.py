"""Runs `dpu-operator hosts` against a tenant whose hosts are ordinary workers."""

import pytest
import yaml

from dpu_operator import cli
from dpu_shared.node_report import HOST_DRAINED
from tests.cluster.agent_reports import report
from tools.lab.stage import config
from tools.programs.waiting import eventually


@pytest.fixture
def tenant(idle):
    """An admin client for the tenant, whose hosts are ordinary workers."""
    idle.lab.start_hosts()
    yield idle.lab.tenant.admin
    idle.lab.stop_hosts()


@pytest.fixture
def hosts(idle, tenant, tmp_path, capsys):
    """Runs the command with both clusters' admin kubeconfigs."""
    (tmp_path / "config.yaml").write_text(yaml.safe_dump(config()))
    infra, own = idle.lab.infra.admin_kubeconfig, idle.lab.tenant.admin_kubeconfig

    def run(verb, *options):
        files = ("-f", str(tmp_path / "config.yaml"), f"--tenant-kubeconfig={own}", f"--infra-kubeconfig={infra}")
        code = cli.main(["hosts", verb, *files, *options, *([] if verb == "list" else ["--yes"])])
        out, err = capsys.readouterr()
        return code, out + err if code else out

    return run


def apply_change_when_permitted(stage, dpu, host, **reported):
    """Act as the agent after its first installation."""

    def is_permitted():
        node = stage.lab.infra.admin.get("v1/Node", dpu)
        return node["metadata"]["annotations"].get(HOST_DRAINED) == node["status"]["nodeInfo"]["bootID"]

    eventually(is_permitted, "the operator to report that the host is drained", timeout=180)
    assert stage.lab.tenant.admin.get("v1/Node", host)["spec"]["unschedulable"]
    report(stage, dpu, **reported)
