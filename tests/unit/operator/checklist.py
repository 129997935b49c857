"""Runs `dpu-operator check -f` against two simulated API servers, as an administrator would."""

import dataclasses
import json
import shutil
from pathlib import Path

import pytest

from dpu_operator import cli
from dpu_operator.commands.check import check, prerequisites
from dpu_operator.observe import snapshot
from dpu_operator.observe.snapshot import Installed
from dpu_operator.observe.watches import dpu_permissions
from dpu_operator.plan.pods import admission
from tests.unit.operator.api_server import ApiServer
from tests.unit.operator.example_world import EXAMPLES, NAMESPACE, example_infra
from tests.unit.operator.operator_stage import kubeconfig, kubeconfig_secret, tenant_objects
from tools.lab.operator_run import operator_environment


@dataclasses.dataclass
class Checklist:
    """The two simulated clusters, and a way to run `check` against them."""

    infra: ApiServer
    tenant: ApiServer
    own: str
    capsys: pytest.CaptureFixture
    file: Path

    def allow(self, *repositories):
        """Let the tenant choose images from these repositories."""
        text = (EXAMPLES / "ovnkubeconfig.yaml").read_text()
        self.file.write_text(text.replace("\nspec:\n", f"\nspec:\n  allowedImageRepositories: {list(repositories)}\n"))

    def check(self, *args):
        """Run `check`. Return its exit code and its results, keyed by check name."""
        argv = ["check", "-f", str(self.file), "--infra", self.own, "-o", "json", *args]
        code = cli.main(argv)
        document = json.loads(self.capsys.readouterr().out)
        return code, {line["name"]: line for line in document["checks"]}


def checklist(monkeypatch, capsys, folder):
    """Return a Checklist whose clusters hold the objects of the shipped example."""
    space = {"name": NAMESPACE, "labels": {admission.ENFORCE: "privileged"}}
    infra = ApiServer([
        *example_infra(), kubeconfig_secret(kubeconfig()), {"apiVersion": "v1", "kind": "Namespace", "metadata": space}
    ])  # fmt: skip
    tenant = ApiServer(tenant_objects(), host="api.tenant.example:6443")

    async def installed(*_, **__):
        return Installed()

    for module in (prerequisites, check, dpu_permissions):
        monkeypatch.setattr(module, "Cluster", lambda access, **_: tenant if "tenant" in access.server else infra)
    monkeypatch.setattr(snapshot, "installed", installed)
    # The proxy setting makes every registry outside this machine unreachable.
    monkeypatch.setenv("HTTPS_PROXY", operator_environment()["HTTPS_PROXY"])
    own = folder / "kubeconfig"
    own.write_text(kubeconfig().replace("api.tenant.example", "api.infra.example"))
    file = Path(shutil.copy(EXAMPLES / "ovnkubeconfig.yaml", folder))
    return Checklist(infra, tenant, str(own), capsys, file)
