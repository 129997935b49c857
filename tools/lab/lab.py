"""The `Lab` class, which ties together both clusters, their contents and the simulated controllers."""

import contextlib
import json
import shutil
import sys
import time
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field
from pathlib import Path
from typing import Self

from tools import yamlfiles
from tools.lab.cluster import mco, openshift
from tools.lab.cluster.client import is_ready, name_of, namespace_of
from tools.lab.cluster.controlplane import ControlPlane
from tools.lab.hosts import cards, stand_ins, workers
from tools.lab.kubelets import faults, simulated_nodes
from tools.lab.kubelets.runner import start_kubelets
from tools.lab.tenant.credentials import HOSTS, TenantCredentials, cluster_release
from tools.lab.tenant.tenant import INTERCONNECT, Tenant
from tools.programs import binaries, directories, processes
from tools.programs.errors import LabError
from tools.programs.waiting import eventually

DPUS = ("dpu-0", "dpu-1", "dpu-2")
POOL = "dpu"
_WORKLOAD_CONTROLLERS = ("deployment", "replicaset", "serviceaccount", "disruption")
_CLEANUP_CONTROLLERS = ("garbage-collector", "namespace")


@dataclass
class Timings:
    """When each startup step finished, in seconds since the start."""

    began: float = field(default_factory=time.monotonic)
    steps: dict[str, float] = field(default_factory=dict)
    verbose: bool = False

    def mark(self, what: str) -> None:
        """Record that a step has finished."""
        self.steps[what] = round(time.monotonic() - self.began, 2)
        if self.verbose:
            print(f"dpu-lab: {self.steps[what]:5.1f} s  {what}", file=sys.stderr, flush=True)


class Lab:
    """Two clusters in one directory. `with Lab(folder) as lab` starts and stops them."""

    def __init__(
        self,
        folder: Path,
        *,
        with_tenant: bool = True,
        detach: bool = False,
        tenant_folder: Path = INTERCONNECT,
        openshift_infra: bool = True,
    ) -> None:
        self.folder = folder
        self.detach = detach
        self.openshift_infra = openshift_infra
        self.tenant_folder = tenant_folder
        self.infra = ControlPlane("infra", folder / "infra", controllers=True, detach=detach)
        self._tenant = (
            ControlPlane("tenant", folder / "tenant", controllers=False, detach=detach) if with_tenant else None
        )
        self.mco = mco.Control(self.infra.admin)
        self._mco: mco.MachineConfigOperator | None = None
        self._stand_ins: stand_ins.StandIns | None = None
        self._contents: Tenant | None = None
        self._credentials: TenantCredentials | None = None
        self.timings = Timings()

    # -- parts --------------------------------------------------------------------------------------------------

    @property
    def clusters(self) -> tuple[ControlPlane, ...]:
        """The infra cluster, and the tenant cluster if there is one."""
        return (self.infra, self._tenant) if self._tenant else (self.infra,)

    @property
    def tenant(self) -> ControlPlane:
        """The tenant cluster. Raises LabError if the lab has none."""
        if self._tenant is None:
            raise LabError("This lab has no tenant cluster.", "Run `dpu-lab down`, then `dpu-lab up`.")
        return self._tenant

    @property
    def contents(self) -> Tenant:
        """The objects in the tenant cluster."""
        if self._contents is None:
            self._contents = Tenant(self.tenant.admin, self.tenant.authority.cert)
        return self._contents

    @property
    def credentials(self) -> TenantCredentials:
        """The accounts in the tenant cluster."""
        if self._credentials is None:
            self._credentials = TenantCredentials(self.tenant)
        return self._credentials

    # -- lifecycle ----------------------------------------------------------------------------------------------

    def up(self, *, wait: bool = True, verbose: bool = False) -> Timings:
        """Start everything. Steps without dependencies come first, so that the two clusters start in parallel."""
        took = self.timings = Timings(verbose=verbose)
        binaries.find()
        took.mark("programs found")
        for cluster in self.clusters:
            cluster.start_etcd()
        for cluster in self.clusters:
            cluster.wait_etcd()
            cluster.start_api()
            cluster.start_proxy()
        took.mark("etcd healthy")
        definitions = openshift.Definitions.read(openshift.INFRA_FILES if self.openshift_infra else ())
        self._start_infra(definitions)
        took.mark("infra API ready, controllers and kubelets started")
        if self._tenant is not None:
            self._start_tenant(self._tenant)
            took.mark("tenant API ready and populated")
        if self.openshift_infra:
            definitions.wait(self.infra.admin)
            openshift.install_pool_policy(self.infra.admin)
            mco.create_default_pools(self.infra.admin)
            self._start_mco()
            took.mark("OpenShift's CRDs, pools and their operator")
        if wait:
            self.wait()
            took.mark("nodes Ready and pools Updated")
        (self.folder / "lab.json").write_text(json.dumps({"tenant": self._tenant is not None, "took": took.steps}))
        return took

    def _start_infra(self, definitions: openshift.Definitions) -> None:
        self.infra.wait_api()
        self.infra.start_controllers()
        definitions.install(self.infra.admin)
        start_kubelets(self.infra)
        nodes = [simulated_nodes.dpu_node(name, f"198.51.100.{31 + index}") for index, name in enumerate(DPUS)]
        simulated_nodes.add_nodes(self.infra.admin, nodes)

    def _start_tenant(self, tenant: ControlPlane) -> None:
        self._fill_tenant(tenant)
        self.credentials.install()

    def _fill_tenant(self, tenant: ControlPlane) -> None:
        of_openshift = openshift.Definitions.read(openshift.TENANT_FILES)
        definitions = openshift.Definitions((*of_openshift.items, *workers.multus_types()))
        tenant.wait_api()
        definitions.install(tenant.admin)
        definitions.wait(tenant.admin)
        self.contents.load(self.tenant_folder)

    def start_hosts(self, hosts: Sequence[str] = HOSTS, *, timeout: float = 30, for_rehearsal: bool = False) -> None:
        """Turn the tenant's hosts into ordinary workers that can be handed over, and let the tenant run Deployments.

        Without this, the hosts are Nodes that look handed over and never change, which is all that most tests need.
        Their DPUs connect them, as NVIDIA's own system does, until `install_dpus`.

        Tests write the agents' reports and the verification's results, and delete what they have created. With
        `for_rehearsal`, and in a detached lab, the lab does all that by itself.
        """
        workers.install(self.tenant.admin, hosts)
        controllers = [*_WORKLOAD_CONTROLLERS]
        if for_rehearsal or self.detach:
            controllers += _CLEANUP_CONTROLLERS
        self.tenant.start_controller_manager(",".join(f"{name}-controller" for name in controllers))
        self.tenant.start_scheduler()
        if self.detach:
            kubeconfigs = [str(cluster.folder / "mco.kubeconfig") for cluster in (self.tenant, self.infra)]
            processes.start(
                "hosts", [sys.executable, "-m", stand_ins.__name__, *kubeconfigs, *hosts], self.tenant.folder,
                detach=True, cwd=directories.REPOSITORY,
            )  # fmt: skip
        else:
            tenant, infra = (
                cluster.access("dpu-lab-hosts", ("system:masters",), direct=True)
                for cluster in (self.tenant, self.infra)
            )
            self._stand_ins = stand_ins.StandIns(tenant, infra, hosts, for_rehearsal=for_rehearsal)
            self._stand_ins.start()

        def running() -> bool:
            pods = self.tenant.admin.list("v1/Pod", labels="app=ovnkube-node")
            return sum(map(is_ready, pods)) == len(hosts)

        eventually(running, "the hosts to run their own ovnkube", timeout=timeout)

    def install_dpus(self, hosts: Sequence[str] = HOSTS) -> None:
        """Replace NVIDIA's system on these hosts' DPUs with plain RHCOS, which cuts them off until the agent runs."""
        for host in hosts:
            cards.set_connected(self.infra.admin, cards.dpu_in(host), connected=False)
        eventually(
            lambda: not any(is_ready(self.tenant.admin.get("v1/Node", host)) for host in hosts),
            "the hosts to lose their network",
        )

    def simulate_only_cordoned_hosts(self) -> None:
        """Leave the other hosts as they are from now on. A pass over a hundred hosts takes seconds."""
        if self._stand_ins is None:
            raise LabError("The hosts are not simulated by a thread of this process.", "Call `start_hosts` first.")
        self._stand_ins.only_cordoned = True

    def stop_hosts(self) -> None:
        """Undo `start_hosts` while the lab keeps running. `repair` restores the Nodes."""
        if self._stand_ins is not None:
            self._stand_ins.stop()
            self._stand_ins = None
        for name in ("kube-scheduler", "kube-controller-manager"):
            self.tenant.stop_program(name)
        for pod in self.tenant.admin.list("v1/Pod"):
            self.tenant.admin.delete("v1/Pod", name_of(pod), namespace_of(pod), grace=0)
        for pod in self.infra.admin.list("v1/Pod", labels="app=ovnkube-node"):
            self.infra.admin.delete("v1/Pod", name_of(pod), namespace_of(pod), grace=0)
        workers.remove(self.tenant.admin)

    @contextlib.contextmanager
    def without_mco(self) -> Iterator[None]:
        """Stop the machine-config-operator for the duration of the block. It must be running as a thread."""
        if self._mco is None:
            raise LabError(
                "The machine-config-operator is not running as a thread of this process.", "Start a separate lab."
            )
        self._mco.stop()
        try:
            yield
        finally:
            self._start_mco()

    def _start_mco(self) -> None:
        if self.detach:
            config = str(self.infra.folder / "mco.kubeconfig")
            processes.start(
                "machine-config-operator", [sys.executable, "-m", "tools.lab.cluster.mco", "--kubeconfig", config],
                self.infra.folder, detach=True, cwd=directories.REPOSITORY,
            )  # fmt: skip
            return
        access = self.infra.access("dpu-lab-mco", ("system:masters",), direct=True)
        self._mco = mco.MachineConfigOperator(access)
        self._mco.start()

    def wait(self, timeout: float = 60) -> None:
        """Wait until the nodes are Ready and both pools are Updated, with all DPUs in their pool."""
        simulated_nodes.wait_nodes_ready(self.infra.admin, DPUS, timeout)
        if not self.openshift_infra:
            return
        self.wait_pool(POOL, machines=len(DPUS), timeout=timeout)
        self.wait_pool("worker", machines=0, timeout=timeout)

    def wait_pool(self, name: str = POOL, *, machines: int = len(DPUS), timeout: float = 30) -> None:
        """Wait until all of a pool's machines run the configuration in its spec."""

        def updated() -> bool:
            pool = self.infra.admin.get(mco.POOL, name)
            status = pool.get("status") or {}
            conditions = {each["type"]: each["status"] for each in status.get("conditions") or []}
            target = (pool["spec"].get("configuration") or {}).get("name")
            same = target is not None and (status.get("configuration") or {}).get("name") == target
            return same and conditions.get("Updated") == "True" and status["machineCount"] == machines

        eventually(updated, f"the pool {name} to be Updated with {machines} machines", timeout=timeout)

    def repair(self) -> None:
        """Undo all injected faults; this is cheap if there are none. Tests must delete their own infra objects."""
        for cluster in self.clusters:
            cluster.network().set("pass")
        self.mco.resume()
        for name in (POOL, "worker"):
            self.mco.pause(name, paused=False)
        faults.undo_all(self.infra.admin)
        if self._tenant is None:
            return
        if self.tenant.serving != "server":
            self.credentials.swap_ca_back()
        self.contents.restore()
        self.credentials.install()

    def refill_tenant(self, folder: Path) -> None:
        """Replace the tenant's objects.

        Permissions for the new release are installed first, so no request is denied.
        """
        versions = (item for item in yamlfiles.everything(folder) if item.get("kind") == "ClusterVersion")
        self.credentials.install(release=cluster_release(next(versions, None)))
        self.contents.load(folder)

    def down(self) -> None:
        """Stop all processes and threads that this lab started."""
        for stand_in in (self._stand_ins, self._mco):
            if stand_in is not None:
                stand_in.stop()
        for cluster in reversed(self.clusters):
            cluster.stop()
        for process in processes.from_pid_files(self.folder):
            process.stop()

    def remove(self) -> None:
        """Delete the lab's data."""
        shutil.rmtree(self.folder, ignore_errors=True)

    def __enter__(self) -> Self:
        """Start the lab, and clean up if that fails."""
        try:
            self.up()
        except BaseException:
            self.down()
            raise
        return self

    def __exit__(self, *_: object) -> None:
        self.down()

    @classmethod
    def attach(cls, folder: Path) -> "Lab":
        """Return the lab that an earlier `dpu-lab up` left running."""
        noted = folder / "lab.json"
        if not noted.exists():
            raise LabError(f"No lab is running in {folder}.", "Start one with `dpu-lab up`.")
        lab = cls(folder, with_tenant=json.loads(noted.read_text())["tenant"], detach=True)
        for cluster in lab.clusters:
            cluster.attach()
        return lab

    def running(self) -> list[processes.Process]:
        """Return the lab's running processes."""
        folders = [self.folder, *(cluster.folder for cluster in self.clusters)]
        return [each for folder in folders for each in processes.from_pid_files(folder) if each.alive()]
