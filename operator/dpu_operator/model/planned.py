"""The output of planning: the steps to execute, and the conditions, Events and counts to report."""

import datetime as dt
import enum
from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import NamedTuple, Self

from dpu_operator.model.budget import Budget
from dpu_operator.model.clusters import RequiredPermissions, TenantKey
from dpu_operator.model.dry_runs import DryRuns
from dpu_operator.model.fields import text_at
from dpu_operator.model.image_references import LookupNeeded
from dpu_operator.model.kinds import Obj
from dpu_operator.model.objects import Ref
from dpu_operator.model.reasons import Reason, known_reason
from dpu_operator.model.service import Claim
from dpu_shared.safe_text import bounded
from dpu_shared.steps import Disruption

MESSAGE_LIMIT = 4096
"""Characters in a message. At four bytes each, that is still below the 32,768 that the CRD allows."""


class Truth(enum.StrEnum):
    """The status of a condition."""

    TRUE = "True"
    FALSE = "False"
    UNKNOWN = "Unknown"


@dataclass(frozen=True, slots=True)
class Condition:
    """A status condition. The same `message` appears in the status, the log and an Event."""

    type: str
    status: Truth
    reason: Reason
    message: str

    def __post_init__(self) -> None:
        """Escape and shorten the message: it can quote any text of a tenant, a DPU, a log or a registry."""
        object.__setattr__(self, "message", bounded(self.message, MESSAGE_LIMIT))

    @classmethod
    def from_status(cls, written: Obj) -> Self:
        """Parse an item of `status.conditions`, which another release may have written."""
        kind, status, reason, message = (text_at(written, key) for key in ("type", "status", "reason", "message"))
        return cls(kind, Truth(status) if status in set(Truth) else Truth.UNKNOWN, known_reason(reason), message)


class Problem(NamedTuple):
    """A reason, a message that describes the problem, and a hint on how to fix it.

    In `plan.pods`, both are clauses without a final period, which become part of a message about the DPU.
    """

    reason: Reason
    what: str
    hint: str = ""
    node: str = ""
    """The Node that has this problem, if it is about a single one."""

    @property
    def message(self) -> str:
        return f"{self.what} {self.hint}".strip()


@dataclass(frozen=True, slots=True)
class Apply:
    """A server-side apply. `drop_keys` are keys of `data` that another writer has added to an exact copy."""

    ref: Ref
    object: Obj
    why: str
    replaces: bool = False
    """Whether the object already exists. The operator only replaces objects that it owns."""
    uid: str = ""
    """The UID of the existing object, so that the write fails if it has been replaced in the meantime."""
    source_version: str = ""
    """For a copy: the resourceVersion of the tenant's object. A step for an outdated version is skipped."""
    drop_keys: tuple[str, ...] = ()
    recreate: bool = False
    """Whether the object must be deleted first because an immutable field changes, such as a Secret's type."""
    disruption: Disruption = Disruption.NONE


@dataclass(frozen=True, slots=True)
class Delete:
    """The deletion of an object that the operator owns, with its UID as a precondition."""

    ref: Ref
    uid: str
    why: str
    disruption: Disruption = Disruption.NONE


Step = Apply | Delete


@dataclass(frozen=True, slots=True)
class NodeNote:
    """An Event to post on a Node."""

    node: str
    uid: str
    reason: Reason
    message: str
    warning: bool = False

    def __post_init__(self) -> None:
        """Escape and shorten the message, like that of a Condition."""
        object.__setattr__(self, "message", bounded(self.message, MESSAGE_LIMIT))


@dataclass(frozen=True, slots=True)
class Patch:
    """A JSON merge patch. If the body has a resourceVersion, the patch fails after a concurrent change."""

    ref: Ref
    body: Obj
    why: str
    in_tenant: bool = False
    empty_host: str = ""
    """Precondition: this tenant node is read again just before the write, and must be cordoned and empty."""
    budget: Budget | None = None
    """Precondition: it still has room for this host's drain when the tenant's cordoned nodes are read again."""
    unchanged_dpu: Obj | None = None
    """Precondition: this Node is read again from infra, and has not changed. So the operator's view is current."""
    note: NodeNote | None = None
    """The Event to post on the tenant's Node after the write."""


@dataclass(frozen=True, slots=True)
class Evict:
    """Eviction of a pod in the tenant, which a PodDisruptionBudget may refuse."""

    ref: Ref
    uid: str
    why: str
    is_polled: bool = False
    """Whether no watch shows that the pod is gone."""


HostStep = Patch | Evict | Apply | Delete
"""A step of host maintenance. Here, Apply and Delete refer to objects in the tenant."""


@dataclass(frozen=True, slots=True)
class HostWork:
    """The steps that host maintenance needs now, and what must be observed for it."""

    steps: tuple[HostStep, ...] = ()
    hosts: tuple[str, ...] = ()
    """The tenant nodes whose pods must be watched for a drain."""
    rebooted: tuple[str, ...] = ()
    """The tenant nodes whose pods must be watched because their DPU has rebooted."""
    needs_permissions: bool = True
    """Whether the operator's permissions to drain hosts must be checked."""
    waiting: Mapping[tuple[str, str], dt.datetime] = field(default_factory=dict)
    """(DPU, host) → since when the DPU has been waiting for the drain of its host."""


@dataclass(frozen=True, slots=True)
class Renewal:
    """The replacement of the token in a kubeconfig's Secret by a new one of the same account and lifetime."""

    secret: Obj = field(repr=False)
    account: Ref
    lifetime: dt.timedelta
    expected: bool
    """Whether the Secret is known to be set up for renewals, so that a missing permission is a failure."""


@dataclass(frozen=True, slots=True)
class CertificateOrder:
    """A DPU's request for the certificate of its host's ovnkube. The request has not been validated."""

    dpu: str
    host: str
    request: str
    error: str = ""
    """What the DPU's Node shows about earlier attempts."""


@dataclass(frozen=True, slots=True)
class Counts:
    """What `status.dpus` and the printer columns show."""

    total: int = 0
    mapped: int = 0
    configured: int = 0
    unwell: Mapping[str, str] = field(default_factory=dict)
    """The DPUs that need an administrator, each with the category of its problem."""
    without_dpu: tuple[str, ...] = ()
    """The hosts that no DPU serves."""
    hosts: Mapping[str, str] = field(default_factory=dict)
    """DPU → the host that depends on it."""
    unserved: int = 0
    """The number of hosts whose DPU does not serve them, or is silent."""
    tainted: Mapping[str, str] = field(default_factory=dict)
    """Host → the strongest effect of the taint that it has."""
    serving: int = 0
    """The number of DPUs whose ovnkube-node pod is ready."""
    agents: Mapping[str, int] = field(default_factory=dict)
    """The number of agents in each reported state, or in `NotReported` or `StaleReport`."""
    last_heard: dt.datetime | None = None
    """The oldest of the agents' latest report times, or None if no agent has reported."""
    heard: Mapping[str, dt.datetime] = field(default_factory=dict)
    """DPU → the time of its agent's last report, or the creation time of its Node if there is no report."""
    updated: int = 0
    """How many run the pool's rendered configuration."""


@dataclass(frozen=True, slots=True)
class HostsReport:
    """The progress of `spec.hosts`."""

    condition: Condition
    status: Obj
    """The value of `status.hosts`."""
    counts: Mapping[str, int]
    """The number of hosts by state, for the metrics."""


@dataclass(frozen=True, slots=True)
class TenantPlan:
    """The plan for one OVNKubeConfig. `conditions` describe the observed state, before the steps are executed."""

    steps: tuple[Step, ...]
    conditions: tuple[Condition, ...]
    desired: tuple[Obj, ...] = ()
    """All objects that should exist, including those that need no write."""
    obstacle: Problem | None = None
    """Why the ovnkube-node DaemonSet cannot be rendered, or None."""
    facts: Mapping[str, str] = field(default_factory=dict)
    """Short facts for the status: `topology`, `tenantVersion`, `tenantServer`, `tenantID`, `image`."""
    findings: Obj = field(default_factory=lambda: {"facts": [], "hostsWithoutDpu": []})
    """The value of `status.findings`: health facts that commands can't observe themselves."""
    counts: Counts = Counts()
    tenant_keys: tuple[TenantKey, ...] = ()
    """The tenant objects that this topology needs."""
    wants_card_macs: bool = False
    """Whether a DPU's agent reports MAC addresses by which its host could be found in the tenant."""
    wants_host_ovnkube_pods: bool = False
    """Whether the tenant's DaemonSet for hosts counts a pod that is not ready, and does not say which."""
    node_notes: tuple[NodeNote, ...] = ()
    """The Events that currently apply. `report.node_events` skips those that it has already posted."""
    polls_leases: bool = False
    """Whether the tenant has hosts that may have a Lease."""
    wanted_leases: tuple[str, ...] = ()
    """The hosts whose Lease must be current now, because a step depends on it or their DPU is not ready."""
    stuck_hosts: frozenset[str] = frozenset()
    """The hosts with reported stuck pods that the list of the whole tenant does not cover."""
    suspected_hosts: frozenset[str] = frozenset()
    """The hosts whose finished pods should be read."""
    has_hosts: bool = False
    """Whether any tenant node already depends on a DPU, so that its pods may be waiting for a network."""
    required_permissions: RequiredPermissions | None = None
    """The permissions that the DPUs' kubeconfig needs in the tenant, or None if they are not known yet."""
    dry_runs: DryRuns | None = field(default_factory=DryRuns)
    """The writes to hosts that must be tested, or None if the hosts are not known."""
    lookups_needed: tuple[LookupNeeded, ...] = ()
    """The registry lookups that image selection needs, given the results so far."""
    copies: Mapping[TenantKey, Ref] = field(default_factory=dict)
    """Tenant object → its exact copy in the infra cluster, for the copies that the operator may write."""
    wake_at: dt.datetime | None = None
    """When to plan again even if nothing changes, such as when a credential expires."""
    credentials_end: Mapping[str, dt.datetime] = field(default_factory=dict)
    """Kubeconfig Secret → the expiry time of its credential, if known."""
    renewals: tuple[Renewal, ...] = ()
    """The tokens that are due for renewal."""
    certificate_orders: tuple[CertificateOrder, ...] = ()
    claim: Claim | None = None
    """What the tenant's other resources need to know, or None if the DPUs' hosts are not known."""
    dependent_hosts: Obj | None = None
    """The value of `status.dependentHosts`, or None to leave it unchanged."""
    host_work: HostWork | None = None
    """The steps for draining hosts and recreating their pods. None if drains are off and no DPU has rebooted."""
    hosts: HostsReport | None = None
    """None if the resource has no `spec.hosts`, and no host of it is under way."""
