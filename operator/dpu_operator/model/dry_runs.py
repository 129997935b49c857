"""The writes to its hosts that a resource tests as dry runs, and their results."""

import enum
from collections.abc import Mapping
from dataclasses import dataclass, field


class HostWrite(enum.Enum):
    """A write to a host's Node."""

    TAINT = enum.auto()
    CORDON = enum.auto()
    EMPTY = enum.auto()
    """Changes nothing, so it fails only if a policy excludes the Node altogether. It stands for `spec.hosts`."""


@dataclass(frozen=True, slots=True)
class DryRuns:
    """What to test. A change of any field starts a new test."""

    hosts: Mapping[HostWrite, tuple[str, ...]] = field(default_factory=dict)
    """The hosts for each write that the resource needs."""
    siblings: Mapping[str, object] = field(default_factory=dict)
    """`spec.hosts` of the tenant's other resources. A new consent usually precedes their change."""


@dataclass(frozen=True, slots=True)
class Rejections:
    """The tenant's response to each write that it would reject."""

    messages: Mapping[HostWrite, str] = field(default_factory=dict)

    def of(self, write: HostWrite) -> str:
        return self.messages.get(write, "")

    @property
    def complete(self) -> bool:
        return not self.messages
