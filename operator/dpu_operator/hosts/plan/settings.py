"""The settings in `spec.hosts` of an OVNKubeConfig."""

from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Self

from dpu_operator.model.fields import labels_of, map_at, name_of
from dpu_operator.model.kinds import Obj
from dpu_operator.model.selectors import matches


@dataclass(frozen=True, slots=True, kw_only=True)
class HostsSettings:
    """The fields of `spec.hosts`. The defaults are the CRD's, and select nothing."""

    names: frozenset[str] = frozenset()
    selector: Obj | None = None
    take_back: frozenset[str] = frozenset()
    max_unavailable: int = 1
    verify: bool | None = True
    """None without `spec.hosts`: a host under way is then verified only if it began that way."""
    verification_labels: Mapping[str, str] = field(default_factory=dict)
    allow_stranded: frozenset[str] = frozenset()
    timeout: int = 3600
    paused: bool = False
    attempt: int = 1

    @classmethod
    def from_spec(cls, spec: Obj) -> Self:
        """Read the spec of a valid OVNKubeConfig."""
        hosts, default = map_at(spec, "hosts"), cls()
        return cls(
            names=frozenset(hosts.get("names") or ()),
            selector=hosts.get("selector") or None,
            take_back=frozenset(hosts.get("takeBack") or ()),
            max_unavailable=hosts.get("maxUnavailable") or default.max_unavailable,
            verify=hosts.get("verification") != "Disabled" if "hosts" in spec else None,
            verification_labels=map_at(hosts, "verificationLabels"),
            allow_stranded=frozenset(hosts.get("allowStranded") or ()),
            timeout=hosts.get("timeoutSeconds") or default.timeout,
            paused=bool(hosts.get("paused")),
            attempt=hosts.get("attempt") or default.attempt,
        )

    def selects(self, node: Obj) -> bool:
        return name_of(node) in self.names or matches(self.selector, labels_of(node))
