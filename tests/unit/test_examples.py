"""The files in examples/ are valid and listed. tests/install has those for Helm and for Git."""

import pytest

from dpu_operator import cli
from dpu_operator.hosts.plan.virtual_functions import build_patch
from dpu_operator.plan.delivery.pool_state import of_role
from dpu_operator.plan.diff import differences
from dpu_operator.plan.nodes.host_label import DPU_HOST_LABEL
from tests import libyaml as yaml
from tests.unit.docpages import ROOT, blocks, page
from tools import yamlfiles

EXAMPLES = ROOT / "examples"


def test_every_example_is_listed():
    index = (EXAMPLES / "README.md").read_text()
    assert [path.name for path in EXAMPLES.iterdir() if f"({path.name})" not in index] == ["README.md"]


@pytest.mark.parametrize("path", sorted(EXAMPLES.glob("tenant*.yaml")), ids=lambda path: path.name)
def test_resource_renders(path, capsys):
    dumps = ROOT / "operator/dpu_operator/examples"
    assert cli.main(["render", f"-f{path}", f"--tenant-dir={dumps}/tenant-4.20", f"--infra-dir={dumps}/infra"]) == 0
    assert "kind: DaemonSet" in capsys.readouterr().out


def test_readme_shows_the_example():
    shown = dict(blocks((ROOT / "README.md").read_text()))["yaml"]
    assert yamlfiles.everything(EXAMPLES / "tenant.yaml") == [yaml.safe_load(shown)]


def test_pool_is_the_one_that_init_creates():
    assert yamlfiles.everything(EXAMPLES / "pool.yaml") == [of_role("dpu")]


def test_tutorials_pod_needs_no_further_setting():
    (command,) = [text for _, text in blocks(page("tutorial.md")) if "<<EOF" in text]
    _, deployment = yaml.safe_load_all(command.split("EOF\n")[1])
    template = deployment["spec"]["template"]
    plain = deployment | {"spec": {"template": {"spec": {"containers": [{"name": "hello"}]}}}}
    wanted = build_patch(plain, (DPU_HOST_LABEL, ""))["spec"]["template"]
    del wanted["spec"]["containers"][0]["resources"]["requests"]  # they default to the limits
    assert list(differences(wanted, template)) == []


def test_workload_has_what_the_command_would_add():
    deployment, _ = yamlfiles.everything(EXAMPLES / "workload.yaml")
    plain = deployment | {"spec": {"template": {"spec": {"containers": [{"name": "web"}]}}}}
    template = deployment["spec"]["template"]
    del template["metadata"]["labels"], template["spec"]["containers"][0]["image"]
    assert build_patch(plain, (DPU_HOST_LABEL, ""))["spec"]["template"] == template
