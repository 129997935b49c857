"""Run the Operator Lifecycle Manager's two controllers and a catalog against the lab's infra cluster.

They listen on all addresses and on fixed ports, so they run in their own network namespace. Its only route out is a
proxy to the infra API server.
"""

import json
import shutil
import socket
import subprocess
from concurrent.futures import ThreadPoolExecutor

import yaml
from pyroute2 import netns

from tools import yamlfiles
from tools.bundle import SERVICE, bundle, catalog, write
from tools.lab import operator_run
from tools.lab.cluster.client import name_of
from tools.lab.cluster.openshift import wait_established
from tools.lab.cluster.proxy import ProxyThread
from tools.programs import binaries, gobuild, processes
from tools.programs.waiting import eventually

CATALOGS = "openshift-marketplace"
"""OpenShift's namespace for catalogs that are available cluster-wide."""
ADDRESS = "127.0.0.1:50051"
_DEFINITIONS = "deploy/chart/crds"


class Olm:
    """A context manager that runs OLM. `offer` sets the contents of its catalog."""

    def __init__(self, infra, folder):
        self._infra = infra
        self._folder = folder
        self._programs = []
        self._proxy = None

    def __enter__(self):
        """Start OLM, and clean up if that fails."""
        try:
            self._up()
        except BaseException:
            self.__exit__()
            raise
        return self

    def __exit__(self, *_):
        for each in reversed(self._programs):
            each.stop()
        if self._proxy is not None:
            self._proxy.close()

    def _up(self):
        """Install the CRDs, without which the controllers exit, and then start the controllers."""
        admin = self._infra.admin
        items = yamlfiles.everything(gobuild.module_folder("olm", gobuild.OLM) / _DEFINITIONS)
        for item in items:
            admin.create(item)
        for space in (CATALOGS, "operator-lifecycle-manager"):
            operator_run.namespace(admin, space, {})
        self._network = processes.start(
            "network",
            ["unshare", "--net", "sh", "-c", "ip link set lo up && echo up && exec sleep infinity"],
            self._folder,
        )
        self._programs.append(self._network)
        eventually(lambda: "up" in self._network.log_tail(), "a separate network namespace")
        port = self._infra.ports.api
        self._proxy = ProxyThread(port, port, self._listener(port))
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
        for each in self._programs:
            if each.name == "opm":
                each.stop()

    def log_text(self):
        """Return the catalog controller's log."""
        return (self._folder / "catalog.log").read_text()

    def _start(self, name, *arguments):
        enter = ["nsenter", f"--net=/proc/{self._network.pid}/ns/net", "--"]
        env = {"KUBECONFIG": str(self._infra.direct_kubeconfig)}
        self._programs.append(processes.start(name, [*enter, binaries.path(name), *arguments], self._folder, env=env))

    def _listener(self, port):
        """Return a listening socket in OLM's network namespace. Only the thread that creates it has to enter there."""

        def there():
            netns.setns(f"/proc/{self._network.pid}/ns/net")
            return socket.create_server(("127.0.0.1", port))

        with ThreadPoolExecutor(1) as thread:
            return thread.submit(there).result()
