"""Runs the stand-ins for a tenant's hosts against a lab: in threads, or as a process that outlives its command."""

import sys
import threading
from collections.abc import Collection
from pathlib import Path
from typing import Self

import yaml

from tools.lab.cluster import mco
from tools.lab.cluster.client import Client
from tools.lab.cluster.informer import CONNECTION_ERRORS, Informer
from tools.lab.cluster.kubeconfig import Access
from tools.lab.hosts import agents, neighbours, probes, sriov_operator


class StandIns:
    """The tenant's machine-config-operator and `neighbours`. It needs what `workers.install` sets up.

    With `for_rehearsal`, it also runs the DPUs' agents and the verification's pods.
    """

    def __init__(self, tenant: Access, infra: Access, hosts: Collection[str], *, for_rehearsal: bool = False) -> None:
        self._hosts = hosts
        self._for_rehearsal = for_rehearsal
        self.only_cordoned = False
        self._tenant = Client(tenant)
        self._infra = Client(infra)
        self._watchers = tenant_watcher, infra_watcher = Client(tenant), Client(infra)
        self._wake = threading.Event()
        self._stop = threading.Event()
        tenant_kinds = ("v1/Node", "v1/Pod", sriov_operator.POLICY, sriov_operator.CONFIG)
        self._informers = [
            *(Informer(tenant_watcher, kind, self._wake.set) for kind in tenant_kinds),
            *(Informer(infra_watcher, kind, self._wake.set) for kind in ("v1/Node", "v1/Pod", "v1/ConfigMap")),
        ]
        self._thread = threading.Thread(target=self._run, name="dpu-lab-hosts", daemon=True)
        self._mco = mco.MachineConfigOperator(tenant)

    def start(self) -> None:
        """Start the threads."""
        self._mco.start()
        for informer in self._informers:
            informer.start()
        self._thread.start()

    def stop(self) -> None:
        """Stop the threads. The objects stay as they are."""
        self._stop.set()
        self._wake.set()
        for informer in self._informers:
            informer.stop()
        for watcher in self._watchers:
            watcher.close()
        for informer in self._informers:
            informer.join()
        self._thread.join()
        self._tenant.close()
        self._infra.close()
        self._mco.stop()

    def __enter__(self) -> Self:
        """Start the threads."""
        self.start()
        return self

    def __exit__(self, *_: object) -> None:
        """Stop the threads."""
        self.stop()

    def _run(self) -> None:
        while self._wake.wait() and not self._stop.is_set():
            self._wake.clear()
            try:
                neighbours.step(self._tenant, self._infra, self._hosts, only_cordoned=self.only_cordoned)
                if self._for_rehearsal:
                    agents.step(self._infra)
                    probes.step(self._tenant)
            except CONNECTION_ERRORS as error:
                if not self._stop.wait(0.2):
                    print(f"hosts: {error}, trying again", file=sys.stderr, flush=True)
                    self._wake.set()


def main(tenant_kubeconfig: str, infra_kubeconfig: str, *hosts: str) -> None:
    """Run until the process is stopped."""
    tenant, infra = (
        Access.read(yaml.safe_load(Path(each).read_text())) for each in (tenant_kubeconfig, infra_kubeconfig)
    )
    with StandIns(tenant, infra, hosts, for_rehearsal=True):
        threading.Event().wait()


if __name__ == "__main__":
    main(*sys.argv[1:])
