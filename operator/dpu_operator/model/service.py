"""What a host can do now, and why. Drains, hand-overs, take-backs, rollouts and taints all decide by this record.

| evidence | observed | service | traffic | new pods |
| --- | --- | --- | --- | --- |
| `OwnNetwork` | the host does not use a DPU | `Unused` | `Flowing` | yes |
| `NoNetwork` | it has no switch, and is not labelled for a DPU | `Unused` | `Lost` | no |
| `ReadyPod` | the DPU and its pod are ready, and nothing below applies | `Served` | `Flowing` | yes |
| `RenewedLease` | the DPU's Node is not Ready or gone, but the Lease is renewed | `Served` | `Flowing` | yes |
| `HostOvnKubeDown` | ovnkube on the host itself is not ready | `Served` | `Flowing` | no |
| `PodsStuck` | all looks ready, but pods of several workloads wait for the DPU | `CutOff` | `Flowing` | no |
| `LeaseAwaitsUpdate` | the Lease has expired, and the DPU's pod is ready but outdated | `CutOff` | `Flowing` | no |
| `LeaseUnused` | it has expired, and the DPU may never have renewed it | `CutOff` | `Unknown` | no |
| `WrongClock` | it has expired, and the DPU's clock is behind | `CutOff` | `Unknown` | no |
| `TenantUnreachable` | the agent can't reach the tenant, and there is no Lease | `CutOff` | `Unknown` | no |
| `OvnKubeStarting` | ovnkube's container is alive, but has not finished starting | `CutOff` | `Unknown` | no |
| `LeaseExpired` | the DPU has stopped renewing the Lease | `CutOff` | `Frozen` | no |
| `OvnKubeDown` | the DPU's pod is missing or not ready | `CutOff` | `Frozen` | no |
| `FaultReported` | the agent reports a fault, such as an uplink without a link | `CutOff` | `Lost` | no |
| `DpuDown` | the DPU's Node is not Ready or gone, and the Lease has expired | `CutOff` | `Lost` | no |
| `DpuRetired` | the DPU has rebooted without its agent, in a deletion | `CutOff` | `Lost` | no |
| `DpuSilent` | the DPU's Node is not Ready, and there is no Lease | `Silent` | `Unknown` | no |
| `NoDpu` | no DPU is mapped to the host, and there is no Lease | `Silent` | `Unknown` | no |
| `Unread` | evidence can't be read, or does not yet show that a fault is over | `Unknown` | `Unknown` | no |
| `NodeOnly` | a command sees the host, but not its DPU | `Unknown` | `Unknown` | yes |

A host that is not Ready, cordoned or tainted starts no pod, whatever the evidence. `plan.health.service` makes the
records, and `budget` counts them.
"""

import datetime as dt
import enum
from collections.abc import Mapping
from typing import NamedTuple, Self


class Service(enum.StrEnum):
    """Whether a new pod on a host would get a network from its DPU now. Unlike a `State`, it has no grace period."""

    SERVED = "Served"
    CUT_OFF = "CutOff"
    SILENT = "Silent"
    """Nothing is heard of the DPU. It may only have lost the infra cluster."""
    UNKNOWN = "Unknown"
    UNUSED = "Unused"
    """The host has its own network, or is being handed over or taken back."""


UNSERVED = (Service.CUT_OFF, Service.SILENT)


class Traffic(enum.StrEnum):
    """The network of the pods that run on a host."""

    FLOWING = "Flowing"
    FROZEN = "Frozen"
    """ovnkube has stopped. Its flows stay, but no longer follow the tenant's Services, pods and policies."""
    LOST = "Lost"
    UNKNOWN = "Unknown"

    @property
    def has_stopped(self) -> bool:
        return self in (Traffic.FROZEN, Traffic.LOST)


class Evidence(enum.StrEnum):
    """A row of the module's table. `clause` is shown in the tenant too, so it has no details of the infra cluster."""

    service: Service
    traffic: Traffic
    clause: str

    def __new__(cls, value: str, service: Service, traffic: Traffic, clause: str) -> Self:
        """Create a member whose string is `value`."""
        member = str.__new__(cls, value)
        member._value_ = value
        member.service = service
        member.traffic = traffic
        member.clause = clause
        return member

    OWN_NETWORK = "OwnNetwork", Service.UNUSED, Traffic.FLOWING, "it has its own network"
    NO_NETWORK = "NoNetwork", Service.UNUSED, Traffic.LOST, "it has neither its own network nor that of a DPU"
    READY_POD = "ReadyPod", Service.SERVED, Traffic.FLOWING, "{dpu} serves it"
    RENEWED_LEASE = "RenewedLease", Service.SERVED, Traffic.FLOWING, "only its Lease shows that it is served"
    HOST_OVNKUBE_DOWN = "HostOvnKubeDown", Service.SERVED, Traffic.FLOWING, "its own ovnkube is not ready"
    PODS_STUCK = "PodsStuck", Service.CUT_OFF, Traffic.FLOWING, "{dpu} does not connect its new pods"
    LEASE_AWAITS_UPDATE = "LeaseAwaitsUpdate", Service.CUT_OFF, Traffic.FLOWING, "{dpu} waits for its ovnkube's update"
    LEASE_UNUSED = "LeaseUnused", Service.CUT_OFF, Traffic.UNKNOWN, "{dpu} does not renew its Lease"
    WRONG_CLOCK = "WrongClock", Service.CUT_OFF, Traffic.UNKNOWN, "the clock of {dpu} is too far behind for its Lease"
    TENANT_UNREACHABLE = "TenantUnreachable", Service.CUT_OFF, Traffic.UNKNOWN, "{dpu} can't reach the API server"
    OVNKUBE_STARTING = "OvnKubeStarting", Service.CUT_OFF, Traffic.UNKNOWN, "ovnkube on {dpu} has not finished starting"
    LEASE_EXPIRED = "LeaseExpired", Service.CUT_OFF, Traffic.FROZEN, "{dpu} does not serve it: its Lease has expired"
    OVNKUBE_DOWN = "OvnKubeDown", Service.CUT_OFF, Traffic.FROZEN, "{dpu} does not serve it: ovnkube is not ready"
    FAULT_REPORTED = "FaultReported", Service.CUT_OFF, Traffic.LOST, "{dpu} does not serve it: it reports a fault"
    DPU_DOWN = "DpuDown", Service.CUT_OFF, Traffic.LOST, "{dpu} does not serve it: it is down"
    DPU_RETIRED = "DpuRetired", Service.CUT_OFF, Traffic.LOST, "{dpu} no longer serves it"
    DPU_SILENT = "DpuSilent", Service.SILENT, Traffic.UNKNOWN, "{dpu} is silent"
    NO_DPU = "NoDpu", Service.SILENT, Traffic.UNKNOWN, "no DPU serves it"
    UNREAD = "Unread", Service.UNKNOWN, Traffic.UNKNOWN, "{dpu} is not known to serve it"
    NODE_ONLY = "NodeOnly", Service.UNKNOWN, Traffic.UNKNOWN, "{dpu} is not known to serve it"


_WITH_NEW_PODS = (Evidence.OWN_NETWORK, Evidence.READY_POD, Evidence.RENEWED_LEASE, Evidence.NODE_ONLY)


class Work(enum.StrEnum):
    """Planned work on a host or its DPU."""

    DRAIN = "Drain"
    HAND_OVER = "HandOver"
    TAKE_BACK = "TakeBack"
    UPDATE = "Update"
    """The DPU or its pod is updated while the host keeps its pods."""


MOVES = (Work.HAND_OVER, Work.TAKE_BACK)
EMPTYING = (Work.DRAIN, *MOVES)
_WORK_CLAUSES = {
    Work.DRAIN: "it is drained for its DPU",
    Work.HAND_OVER: "it is being handed over",
    Work.TAKE_BACK: "it is being taken back",
    Work.UPDATE: "its DPU is being updated or restarted",
}


class DpuService(NamedTuple):
    """The part of a record that only the DPU's own resource can observe."""

    evidence: Evidence
    name: str = ""
    is_provisional: bool = False
    """Whether a failure is too recent to distinguish it from a restart."""
    is_updating: bool = False
    is_outdated: bool = False
    """Whether its ovnkube has an earlier revision or release than it should."""
    has_new_pod: bool = False
    """Whether its pod has just become ready for the first time."""
    starts_until: dt.datetime | None = None
    """The end of the time that ovnkube may need after the DPU, its pod or its host has started, if it is to come."""
    changes_at: dt.datetime | None = None
    """When time alone ends `is_provisional`."""


class HostService(NamedTuple):
    """The record of one host."""

    host: str
    dpu: DpuService
    is_ready: bool = True
    is_cordoned: bool = False
    is_tainted: bool = False
    is_evicted: bool = False
    """Whether its taint has the effect `NoExecute`."""
    work: Work | None = None
    has_failed: bool = False
    """Whether its hand-over or take-back has failed."""
    expected_by: dt.datetime | None = None
    """For a host that was emptied only minutes ago, until when a rollout waits for its return."""

    @property
    def evidence(self) -> Evidence:
        return self.dpu.evidence

    @property
    def service(self) -> Service:
        return Service.UNUSED if self.work in MOVES else self.evidence.service

    @property
    def traffic(self) -> Traffic:
        return Traffic.UNKNOWN if self.dpu.is_provisional else self.evidence.traffic

    @property
    def has_network(self) -> bool:
        """Whether there is evidence of a network, which a closed host needs before it is reopened."""
        return self.evidence.service is Service.SERVED or self.evidence is Evidence.OWN_NETWORK

    @property
    def starts_pods(self) -> bool:
        is_closed = self.is_cordoned or self.is_tainted
        return self.evidence in _WITH_NEW_PODS and self.is_ready and not is_closed

    @property
    def is_available(self) -> bool:
        """Whether it can take the pods of another host. Every other host counts against the budget."""
        return self.starts_pods and self.work is None

    @property
    def is_out_of_service(self) -> bool:
        """Whether planned work can take nothing more from it."""
        is_emptied = self.work in MOVES or (self.work is Work.DRAIN and self.is_cordoned)
        return is_emptied or self.is_evicted or not self.is_ready or self.traffic is Traffic.LOST

    @property
    def fault(self) -> Evidence | None:
        """The evidence, if it shows a fault of the DPU that neither a restart nor a rollout is about to end."""
        is_temporary = self.dpu.is_provisional or self.evidence is Evidence.LEASE_AWAITS_UPDATE
        return self.evidence if self.evidence.service is Service.CUT_OFF and not is_temporary else None

    @property
    def evidence_clause(self) -> str:
        return self.evidence.clause.format(dpu=f"its DPU {self.dpu.name}".rstrip())

    @property
    def cause(self) -> str:
        """Why it is not available, as a clause."""
        if self.work is Work.UPDATE and self.starts_pods:
            return "a rollout is updating its DPU, or is about to"
        if self.work is Work.UPDATE and self.fault:
            return self.evidence_clause
        if self.work:
            return _WORK_CLAUSES[self.work] + (", which has failed" if self.has_failed else "")
        if not self.is_ready:
            return "it is not Ready"
        if self.evidence not in _WITH_NEW_PODS:
            return self.evidence_clause
        return "it is cordoned" if self.is_cordoned else "it is tainted"


Services = Mapping[str, HostService]
"""The records of a tenant, by host. A node with its own network has none, unless it is still drained or tainted."""


class Claim(NamedTuple):
    """What one OVNKubeConfig shares with the others of its tenant."""

    hosts: frozenset[str] = frozenset()
    """The tenant nodes that its DPUs are mapped to, whether or not they can serve them yet."""
    impaired: Mapping[str, DpuService] = {}
    """By host, the DPUs that are being updated, or do not simply serve."""

    @property
    def is_unread(self) -> bool:
        """Whether it shows nothing about the service of any host, as before the Leases have been read."""
        unread = {host for host, dpu in self.impaired.items() if dpu.evidence is Evidence.UNREAD}
        return self.hosts <= unread
