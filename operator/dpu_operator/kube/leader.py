"""Leader election, so that only one operator is active in a cluster, however many are installed.

All operators share one Lease. It is renewed rarely, to cost little at rest, and expires late, to survive a short API
server outage. If the holder is known to have exited, the Lease is taken over at once. Clocks are never compared: the
Lease expires when this process has seen it unchanged for its duration while the API server was reachable.
"""

import asyncio
import datetime as dt
import logging
import os
import socket
import time
from dataclasses import dataclass
from typing import Self

from dpu_operator.kube.access import Access
from dpu_operator.kube.client import ApiError, Cluster, ClusterError
from dpu_operator.kube.kubeconfig.own_cluster import SERVICE_ACCOUNT_FOLDER
from dpu_operator.model.fields import condition, text_at
from dpu_operator.model.kinds import LEASE, POD, Obj
from dpu_operator.model.objects import FIELD_MANAGER, Ref

logger = logging.getLogger(__name__)

PLACE = Ref(LEASE, "kube-system", FIELD_MANAGER)
"""The Lease is in a namespace that every cluster has, because operators may be installed in different ones."""
_NODE_LOST = ("DeletionByTaintManager", "DeletionByPodGC")
"""Reasons of a pod's condition DisruptionTarget with which it is deleted although its kubelet may not respond."""


@dataclass(frozen=True, slots=True)
class Times:
    """The election's timing, in seconds."""

    duration: int = 120
    """The Lease expires if it is unchanged for this long. After a node failure, a new pod has to wait as long."""
    margin: float = 15.0
    """Writes stop this long before the Lease expires, because a request may take 10 s."""
    renewal: float = 60.0
    """Between two renewals."""
    again: float = 2.0
    """Between retries, while another operator holds the Lease or the API server is unreachable."""


@dataclass(frozen=True, slots=True)
class Process:
    """An operator process. Its identity in the Lease is `namespace/host/pid`, where a pod's host is its name."""

    namespace: str
    """The pod's namespace, or "" outside a cluster."""
    host: str
    pid: int

    @classmethod
    def this(cls) -> Self:
        try:
            namespace = (SERVICE_ACCOUNT_FOLDER / "namespace").read_text(encoding="utf-8").strip()
        except OSError:
            namespace = ""
        return cls(namespace, socket.gethostname(), os.getpid())

    @classmethod
    def named(cls, identity: str) -> Self:
        """Parse a holder identity. One in any other format is treated as a host name."""
        namespace, _, rest = identity.partition("/")
        host, _, pid = rest.rpartition("/")
        return cls(namespace, host, int(pid)) if host and pid.isdecimal() else cls("", identity, 0)

    @property
    def identity(self) -> str:
        return f"{self.namespace}/{self.host}/{self.pid}"

    @property
    def deployment(self) -> str:
        """The `namespace/name` of its Deployment, if it runs in a pod. Pod names add two suffixes."""
        return f"{self.namespace}/{self.host.rsplit('-', 2)[0]}"

    @property
    def replica_set(self) -> str:
        return self.host.rpartition("-")[0]

    def is_of(self, deployment: str) -> bool:
        return self.deployment == deployment

    def __str__(self) -> str:
        return (
            f"pod {self.host} in namespace {self.namespace}" if self.namespace else f"process {self.pid} on {self.host}"
        )


class Leader:
    """Acquires, renews and releases the Lease.

    Args:
        access: the cluster in which the election takes place.
        me: the candidate. Default: this process.
        times: the election's timing.

    """

    def __init__(self, access: Access, me: Process | None = None, times: Times | None = None) -> None:
        self.waits = "It has just started."
        """Why this operator is not the leader yet, or "" once it is."""
        self.is_successor = False
        """Whether it waits for a pod of its Deployment's previous revision, which stops once this one is ready."""
        self._cluster = Cluster(access)
        self._me = me or Process.this()
        self._times = times or Times()
        self._lease: Obj | None = None
        self._other = ""
        self._problem = ""
        self._certain_until = float("-inf")
        self._became_certain = asyncio.Event()
        self._unchanged: tuple[str, float] = ("", 0.0)
        self._holder_terminates = False
        self._on_lost_node: Process | None = None

    async def acquire(self) -> None:
        """Wait until this operator is the leader."""
        while not await self._try_renew():
            self.waits = self._problem
            await asyncio.sleep(self._times.again)
        self.waits = ""
        logger.info("This operator is now the leader in this cluster.")

    async def hold(self) -> None:
        """Renew the Lease. Returns when another operator has taken it, after which nothing may be written."""
        pause = self._times.renewal
        while not self._other:
            await asyncio.sleep(pause)
            pause = self._times.renewal if await self._try_renew() else self._times.again

    async def confirm(self) -> None:
        """Wait until leadership is certain. This returns at once unless the API server has been down for minutes."""
        while time.monotonic() > self._certain_until:
            self._became_certain.clear()
            await self._became_certain.wait()

    async def release(self) -> None:
        """Release the Lease, so that the next operator starts at once. Nothing may be written afterwards."""
        try:
            if self._lease is not None and not self._other:
                meta = self._lease["metadata"]
                await self._cluster.delete(PLACE, uid=meta["uid"], version=meta["resourceVersion"])
        except ClusterError as error:
            logger.info("%s was not released, so the next operator may wait until it expires. (%s)", PLACE, error)
        finally:
            await self._cluster.close()

    async def _try_renew(self) -> bool:
        """Try to acquire or renew the Lease, and return whether that succeeded."""
        began = time.monotonic()
        problem = ""
        is_successor = False
        try:
            self._other = await self._claim()
            if self._other:
                self._certain_until = float("-inf")
                holder = Process.named(self._other)
                problem = self._describe_wait(holder)
                is_other_revision = self._is_sibling(holder) and holder.replica_set != self._me.replica_set
                is_successor = is_other_revision and not self._holder_terminates
            else:
                self._certain_until = began + self._times.duration - self._times.margin
                self._became_certain.set()
        except ClusterError as error:
            # The holder could not renew during an outage either, so restart the expiry timer.
            self._unchanged = ("", 0.0)
            problem = f"{PLACE}, used for leader election, cannot be acquired: {error}. Retrying."
        if problem and problem != self._problem:
            logger.warning("%s", problem)
        self._problem = problem
        self.is_successor = is_successor
        return not problem

    def _is_sibling(self, holder: Process) -> bool:
        return bool(holder.namespace) and holder.is_of(self._me.deployment)

    def _describe_wait(self, holder: Process) -> str:
        if self._is_sibling(holder):
            return (
                f"Waiting for {holder}, which belongs to the same Deployment, to stop. If its node has failed, "
                "this operator takes over when the Lease expires. No action is needed."
            )
        who = f"Another operator is active in this cluster: {holder}"
        return f"{who}. This one does nothing: uninstall it, and not the one that serves the tenants."

    async def _claim(self) -> str:
        """Write the Lease if it is ours or free. Return the other holder's identity, or "" on success."""
        while True:
            lease = self._lease or await self._read()
            holder = str((lease.get("spec") or {}).get("holderIdentity") or "")
            if holder not in ("", self._me.identity) and not await self._is_gone(Process.named(holder), lease):
                return holder
            now = dt.datetime.now(dt.UTC).strftime("%Y-%m-%dT%H:%M:%S.%fZ")
            spec = {"holderIdentity": self._me.identity, "leaseDurationSeconds": self._times.duration, "renewTime": now}
            seen = {"resourceVersion": lease["metadata"]["resourceVersion"]}
            try:
                self._lease = await self._cluster.merge_patch(PLACE, {"metadata": seen, "spec": spec})
            except ApiError as error:
                if error.status not in {404, 409}:
                    raise
                self._lease = None  # it has changed, so read it again
            else:
                return ""

    async def _read(self) -> Obj:
        """Return the Lease. If there is none, create one without a holder, which is safe to do concurrently."""
        try:
            return await self._cluster.get(PLACE)
        except ApiError as error:
            if error.status != 404:
                raise
        meta = {"name": PLACE.name, "namespace": PLACE.namespace}
        return await self._cluster.apply(PLACE, {"apiVersion": LEASE.api_version, "kind": LEASE.kind, "metadata": meta})

    async def _is_gone(self, holder: Process, lease: Obj) -> bool:
        """Return whether the holder has exited, or has let the Lease expire."""
        if (holder.namespace, holder.host) == (self._me.namespace, self._me.host):
            # A restarted container never gets here: like its predecessor it is PID 1, so the identity is the same.
            return not _is_running(holder.pid)
        if holder.namespace and holder.namespace == self._me.namespace and await self._pod_has_exited(holder):
            return True
        version = str(lease["metadata"]["resourceVersion"])
        now = time.monotonic()
        if self._unchanged[0] != version:
            self._unchanged = (version, now)
        return now - self._unchanged[1] > int(lease["spec"].get("leaseDurationSeconds") or self._times.duration)

    async def _pod_has_exited(self, holder: Process) -> bool:
        """Return whether the holder's pod is deleted or finished. We can only read pods in our own namespace.

        That proves nothing for a pod that was evicted from a lost node, which may only be partitioned.
        """
        try:
            pod = await self._cluster.get(Ref(POD, holder.namespace, holder.host))
        except ApiError as error:
            return error.status == 404 and holder != self._on_lost_node
        self._holder_terminates = bool(text_at(pod, "metadata", "deletionTimestamp"))
        if text_at(condition(pod, "DisruptionTarget"), "reason") in _NODE_LOST:
            self._on_lost_node = holder
        return text_at(pod, "status", "phase") in {"Succeeded", "Failed"} and holder != self._on_lost_node


def _is_running(pid: int) -> bool:
    """Return whether a process with this PID exists on this machine."""
    try:
        os.kill(pid, 0)
    except ProcessLookupError:
        return False
    except PermissionError:
        return True
    return True
