"""What is to be done for an OVNKubeConfig, and what is said of it: steps, conditions, problems, numbers."""

import datetime as dt
import enum
from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import NamedTuple, Self

from dpu_operator.image_references import LookupNeeded
from dpu_operator.kinds import (
    Obj,
)
from dpu_operator.model.clusters import RightsNeeded, TenantKey
from dpu_operator.model.fields import text_at
from dpu_operator.model.objects import Ref
from dpu_operator.reasons import Reason, known_reason
from dpu_shared.safe_text import bounded
from dpu_shared.steps import Disruption

MESSAGE_LIMIT = 4096
"""Characters in a message. At four bytes each, that is still below the 32,768 that the CRD allows."""


class Truth(enum.StrEnum):
    """The status of a condition, as Kubernetes spells it."""

    TRUE = "True"
    FALSE = "False"
    UNKNOWN = "Unknown"


@dataclass(frozen=True, slots=True)
class Condition:
    """One judgement, recomputed from what is observed now. `message` is shown, logged and put in an Event as it is."""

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
    """Why something is not as it should be: the reason, and a sentence each for what is wrong and what to do."""

    reason: Reason
    what: str
    hint: str = ""

    @property
    def message(self) -> str:
        """Both sentences, as conditions and Events have them."""
        return f"{self.what} {self.hint}".strip()


@dataclass(frozen=True, slots=True)
class Apply:
    """Server-side apply of one object. `drop_keys` are keys of `data` that somebody else added to a byte-for-byte copy."""

    ref: Ref
    object: Obj
    why: str
    replaces: bool = False
    """Whether an object of ours is there already; nothing else is ever replaced."""
    uid: str = ""
    """Of the object that is replaced: the API server refuses the write where another one took its place meanwhile."""
    source_version: str = ""
    """For a copy: resourceVersion of the tenant's object. A step made from an older one is not carried out."""
    drop_keys: tuple[str, ...] = ()
    recreate: bool = False
    """Whether the API server would refuse the change (a Secret's type is immutable), so that the old one goes first."""
    disruption: Disruption = Disruption.NONE


@dataclass(frozen=True, slots=True)
class Delete:
    """Deletion of one object of ours, guarded by its uid."""

    ref: Ref
    uid: str
    why: str
    disruption: Disruption = Disruption.NONE


Step = Apply | Delete


@dataclass(frozen=True, slots=True)
class NodeNote:
    """Something to be said of one DPU, as an Event on its Node."""

    node: str
    uid: str
    """Of the Node."""
    reason: Reason
    message: str
    warning: bool = False

    def __post_init__(self) -> None:
        """Escape and shorten the message, like that of a Condition."""
        object.__setattr__(self, "message", bounded(self.message, MESSAGE_LIMIT))


@dataclass(frozen=True, slots=True)
class Patch:
    """JSON merge patch of an object that exists. With a resourceVersion in it, it is refused where somebody was faster."""

    ref: Ref
    body: Obj
    why: str
    in_tenant: bool = False
    empty_host: str = ""
    """A tenant node that must be cordoned and empty at this very moment, else nothing is done: it is looked at anew."""
    most_held: int = 0
    """How many tenant nodes may be held for their DPUs then, by all OVNKubeConfigs together; 0: it doesn't matter."""
    note: NodeNote | None = None
    """What is to be said on the tenant's Node when it is done."""


@dataclass(frozen=True, slots=True)
class Evict:
    """Eviction of a pod in the tenant, which a PodDisruptionBudget may refuse."""

    ref: Ref
    uid: str
    why: str


HostStep = Patch | Evict | Apply | Delete
"""What is done to hosts and gates. Apply and Delete are for objects in the tenant here."""


@dataclass(frozen=True, slots=True)
class HostWork:
    """What the maintenance of hosts needs now."""

    steps: tuple[HostStep, ...] = ()
    hosts: tuple[str, ...] = ()
    """Tenant nodes whose pods have to be known."""
    rebooted: tuple[str, ...] = ()
    """Tenant nodes whose DPU has rebooted, so that their pods are looked at, too."""
    asks_rights: bool = True
    """Whether it has to be known what the operator may do to hosts."""
    waiting: Mapping[tuple[str, str], dt.datetime] = field(default_factory=dict)
    """DPUs that wait before they go down, each with its host, and since when."""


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
    serving: int = 0
    """How many have a pod of ovnkube-node that is ready."""
    agents: Mapping[str, int] = field(default_factory=dict)
    """How many have an agent of which this is known: the state that it reports, or `NotReported`, or `StaleReport`."""
    last_heard: dt.datetime | None = None
    """When that agent reported which has been silent for longest; None where none has reported."""
    heard: Mapping[str, dt.datetime] = field(default_factory=dict)
    """DPU → when its agent last reported, or, where none ever has, when its Node was made."""
    updated: int = 0
    """How many run the pool's rendered configuration."""


@dataclass(frozen=True, slots=True)
class TenantPlan:
    """What to do, and what to say when it is done. `conditions` are judged on what was observed, before the steps."""

    steps: tuple[Step, ...]
    conditions: tuple[Condition, ...]
    desired: tuple[Obj, ...] = ()
    """All that should exist, whether it must be written or not."""
    obstacle: Problem | None = None
    """Why there can be no DaemonSet of ovnkube-node; None where there is one."""
    facts: Mapping[str, str] = field(default_factory=dict)
    """Short facts for the status: `topology`, `tenantVersion`, `tenantServer`, `image`."""
    findings: Obj = field(default_factory=lambda: {"facts": [], "hostsWithoutDpu": []})
    """The value of `status.findings`."""
    counts: Counts = Counts()
    tenant_keys: tuple[TenantKey, ...] = ()
    """The tenant objects that this topology needs."""
    wants_card_macs: bool = False
    """Whether a DPU's agent reports MAC addresses by which its host could be found in the tenant."""
    node_notes: tuple[NodeNote, ...] = ()
    """What is to be said of single DPUs now; what was said before is not said again by whoever posts it."""
    wanted_leases: tuple[str, ...] = ()
    """Tenant nodes whose health Lease would say more about a DPU that is not ready; few."""
    has_hosts: bool = False
    """Whether some tenant nodes are hosts of DPUs already, so that pods may wait there for a network."""
    rights_needed: RightsNeeded | None = None
    """None while it is not known."""
    lookups_needed: tuple[LookupNeeded, ...] = ()
    """What the choice of the image rests upon, as far as that can be told from the answers so far."""
    copies: Mapping[TenantKey, Ref] = field(default_factory=dict)
    """Tenant object → the place of its byte-for-byte copy, for those that we may write."""
    wake_at: dt.datetime | None = None
    """When time alone will change a condition (a credential's end)."""
    credentials_end: Mapping[str, dt.datetime] = field(default_factory=dict)
    """Secret with a kubeconfig of the tenant → when that ends, where it says so."""
    host_work: HostWork | None = None
    """None where hosts are not drained for their DPUs, and no DPU has rebooted under its host."""
