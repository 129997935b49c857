"""Run the Operator Lifecycle Manager's two controllers and a catalog against the lab's infra cluster."""

import json
import shutil
import subprocess

import yaml

from tools import yamlfiles
from tools.bundle import SERVICE, bundle, catalog, write
from tools.lab import operator_run
from tools.lab.cluster.client import name_of
from tools.lab.cluster.openshift import wait_established
from tools.programs import binaries, gobuild

CATALOGS = "openshift-marketplace"
"""OpenShift's namespace for catalogs that are available cluster-wide."""
ADDRESS = "127.0.0.1:50051"
_DEFINITIONS = "deploy/chart/crds"


class Olm:
    """OLM, among isolated `programs`. `offer` sets the contents of its catalog."""

    def __init__(self, infra, programs):
        self._infra = infra
        self._programs = programs
        self._folder = programs.folder

    def start(self):
        """Install the CRDs, without which the controllers exit, and then start the controllers."""
        admin = self._infra.admin
        items = yamlfiles.everything(gobuild.module_folder("olm", gobuild.OLM) / _DEFINITIONS)
        for item in items:
            admin.create(item)
        for space in (CATALOGS, "operator-lifecycle-manager"):
            operator_run.namespace(admin, space, {})
        wait_established(admin, {name_of(each) for each in items})
        # OLM does not watch an operator's Upgradeable condition. By default it rechecks every five minutes.
        self._start("olm", "--namespace=operator-lifecycle-manager", "--interval=5s")
        # The default InstallPlan timeout of one minute is too short for a busy machine.
        self._start("catalog", f"--namespace={CATALOGS}", "--install-plan-retry-timeout=10m")

    def offer(self, release):
        """Serve this release instead of the previous one, as a new catalog image would.

        The manifests are embedded in the catalog, so no bundle image has to be unpacked.
        """
        made = bundle(release)
        served = self._folder / "served"
        shutil.rmtree(served, ignore_errors=True)
        write(made, self._folder)
        package, channel, _ = yaml.safe_load_all(*catalog(yaml.safe_load(made[SERVICE]), "").values())
        rendered = subprocess.run(
            [binaries.path("opm"), "render", str(self._folder / "bundle"), "-o", "json"],
            capture_output=True,
            check=True,
        )
        served.mkdir()
        for name, item in {"package": package, "channel": channel, "bundle": json.loads(rendered.stdout)}.items():
            (served / f"{name}.json").write_text(json.dumps(item))
        self.withdraw()
        self._start("opm", "serve", str(served), f"--port={ADDRESS.rpartition(':')[2]}", "--pprof-addr=")

    def withdraw(self):
        """Stop serving the catalog."""
        self._programs.stop("opm")

    def log_text(self):
        """Return the catalog controller's log."""
        return (self._folder / "catalog.log").read_text()

    def _start(self, name, *arguments):
        self._programs.start(name, binaries.path(name), *arguments)
