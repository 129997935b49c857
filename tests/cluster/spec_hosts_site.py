"""A running operator that moves the hosts in `spec.hosts`."""

import json
import subprocess
import threading
from contextlib import contextmanager

import pytest

from dpu_operator import cli
from dpu_operator.hosts.plan.impersonation import admitted_hosts
from tests.cluster.agent_reports import report
from tests.cluster.printed_files import follow_comments
from tools import yamlfiles
from tools.lab.cluster import mco
from tools.lab.cluster.client import kind_of, name_of, namespace_of
from tools.lab.hosts import probes, sriov_operator
from tools.lab.lab import DPUS
from tools.lab.stage import config
from tools.lab.tenant.credentials import HOSTS, PODS
from tools.programs import binaries, directories

GIT = directories.REPOSITORY / "examples" / "gitops"
ROLLED_OUT = "HostsRolledOut"
FIRST, SECOND, THIRD = HOSTS
WRITES = ("create", "patch", "update", "delete")


class Site:
    """A running operator, whose DPUs are ready and whose hosts are ordinary workers that are not admitted."""

    def __init__(self, stage):
        self.stage, self.lab, self.tenant = stage, stage.lab, stage.lab.tenant.admin
        self.machines = mco.Control(self.tenant)

    def kubectl(self, cluster, *words):
        argv = [binaries.path("kubectl"), f"--kubeconfig={cluster.admin_kubeconfig}", *words]
        done = subprocess.run(argv, capture_output=True, text=True, check=False)
        assert done.returncode == 0, done.stdout + done.stderr
        return done.stdout

    def consent(self):
        self.tenant.apply(sriov_operator.settings())
        follow_comments(self.lab.tenant, GIT / "tenant" / "hosts.yaml")

    def standard(self):
        return [kind for kind in ("Stalled", "Reconciling") if kind in self.stage.conditions()]

    def set_hosts(self, **hosts):
        """Replace spec.hosts, or remove it."""
        spec = {"hosts": {"verification": "Disabled"} | hosts} if hosts else {}
        generation = self.lab.infra.admin.apply(config(**spec))["metadata"]["generation"]
        self.stage.wait(lambda: self.status()["observedGeneration"] == generation, "the operator to see the change")

    def status(self):
        return self.stage.resource()["status"]

    def wait(self, reason, contains=""):
        status = {"HostsMoved": "True", "HostsUnknown": "Unknown"}.get(reason, "False")
        return self.stage.wait_condition(ROLLED_OUT, status, reason=reason, contains=contains, timeout=90)

    def states(self):
        nodes = (self.tenant.get("v1/Node", host) for host in HOSTS)
        return [node["metadata"]["annotations"].get("dpu.openshift.io/host-state") for node in nodes]

    def admitted(self):
        return set(admitted_hosts(self.tenant.get("rbac.authorization.k8s.io/v1/ClusterRole", PODS)))

    def requests(self):
        """Return the operator's completed requests to the tenant, without its access reviews."""
        user = self.lab.credentials.operator_user
        lines = (line for line in self.lab.tenant.audit_log.read_text().split("\n")[:-1] if user in line)
        events = (each for each in map(json.loads, lines) if each["user"]["username"] == user)
        return [each for each in events if "reviews" not in each["requestURI"] and each["stage"] == "ResponseComplete"]

    def writes(self):
        return sum(each["verb"] in WRITES and "dryRun" not in each["requestURI"] for each in self.requests())

    def command(self, *words):
        infra, tenant = self.lab.infra.admin_kubeconfig, self.lab.tenant.admin_kubeconfig
        return cli.main(["hosts", *words, f"--infra-kubeconfig={infra}", f"--tenant-kubeconfig={tenant}"])

    def hold_in_reboot(self, **hosts):
        """Start a hand-over whose first host stays in its reboot until `release`."""
        self.machines.stall("dpu-host")
        self.set_hosts(**hosts)
        self.wait("HandingOver", "to update and reboot")

    def release(self):
        self.machines.resume()


@pytest.fixture
def site(idle):
    lab = idle.lab
    lab.start_hosts()
    lab.credentials.install(nodes=())
    idle.process.start()
    lab.infra.admin.apply(config())
    idle.wait_condition("MachineConfigApplied", "True")
    for dpu in DPUS:
        report(idle, dpu)
    idle.wait_condition("HostsConfigured", "True")
    yield Site(idle)
    idle.process.terminate()
    for item in yamlfiles.everything(GIT / "tenant" / "hosts.yaml"):
        lab.tenant.admin.delete(kind_of(item), name_of(item), namespace_of(item))
    lab.stop_hosts()
    lab.credentials.install()


@contextmanager
def simulated_probes(site, error):
    """Complete the verification's client pods. `error[0]` is what the check `worker` reports."""
    stop = threading.Event()

    def simulate():
        while not stop.wait(0.2):
            probes.step(site.tenant, {"worker": error[0]})

    thread = threading.Thread(target=simulate)
    thread.start()
    try:
        yield
    finally:
        stop.set()
        thread.join()
