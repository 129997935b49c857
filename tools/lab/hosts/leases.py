"""A stand-in for the Leases that ovnkube on a DPU renews in the tenant (ovn-kubernetes, pkg/node/dpulease)."""

import contextlib
import datetime as dt
import threading
from collections.abc import Mapping
from typing import Self

from tools.lab.cluster.client import Client, is_ready, name_of
from tools.lab.cluster.informer import CONNECTION_ERRORS
from tools.lab.tenant.tenant import NAMESPACE

LEASE = "coordination.k8s.io/v1/Lease"

# The defaults of --dpu-node-lease-renew-interval and --dpu-node-lease-duration, in seconds.
INTERVAL = 10
DURATION = 40


def renew(tenant: Client, host: str, at: dt.datetime, labels: Mapping[str, str] | None = None) -> None:
    """Create or update a host's Lease."""
    spec = {"holderIdentity": "ovnkube-dpu-node", "leaseDurationSeconds": DURATION, "renewTime": f"{at:%FT%T.%fZ}"}
    metadata = {"name": f"ovn-dpu-{host}", "namespace": NAMESPACE, "labels": dict(labels or {})}
    tenant.apply({"apiVersion": "coordination.k8s.io/v1", "kind": "Lease", "metadata": metadata, "spec": spec})


def create(tenant: Client, host: str, at: dt.datetime) -> None:
    """Create a Lease as the host's own ovnkube does (`newLease` in manager.go)."""
    renew(tenant, host, at)
    tenant.patch(LEASE, f"ovn-dpu-{host}", {"spec": {"acquireTime": f"{at:%FT%T.%fZ}"}}, NAMESPACE)


class LeaseRenewals:
    """Renews the Lease of each host whose DPU is up and has a ready pod. The Leases are deleted at the end.

    `hosts` has the host of each DPU. A DPU in `cut_off` can't reach the tenant.
    """

    def __init__(self, infra: Client, tenant: Client, hosts: Mapping[str, str]) -> None:
        self._infra = infra
        self._tenant = tenant
        self._hosts = hosts
        self.cut_off: set[str] = set()
        self._stop = threading.Event()
        self._thread = threading.Thread(target=self._run, name="dpu-lab-leases", daemon=True)

    def __enter__(self) -> Self:
        """Renew the Leases once, and then start the thread."""
        self._renew_all()
        self._thread.start()
        return self

    def __exit__(self, *_: object) -> None:
        """Stop the thread, and delete the Leases."""
        self._stop.set()
        self._thread.join()
        for host in self._hosts.values():
            self._tenant.delete(LEASE, f"ovn-dpu-{host}", NAMESPACE)

    def _run(self) -> None:
        while not self._stop.wait(INTERVAL):
            with contextlib.suppress(*CONNECTION_ERRORS):
                self._renew_all()

    def _renew_all(self) -> None:
        up = {name_of(node) for node in self._infra.list("v1/Node") if is_ready(node)} - self.cut_off
        for pod in self._infra.list("v1/Pod", labels="app=ovnkube-node"):
            if is_ready(pod) and (dpu := pod["spec"]["nodeName"]) in up and dpu in self._hosts:
                renew(self._tenant, self._hosts[dpu], dt.datetime.now(dt.UTC))
