"""The settings in `spec.hosts` of an OVNKubeConfig, which a command takes from its options."""

from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field
from functools import cached_property
from typing import Self

from dpu_operator.model.fields import labels_of, list_at, map_at, name_of
from dpu_operator.model.kinds import Obj
from dpu_operator.model.selectors import CPU_LABELS, is_label, matches

_RESERVED_LABELS = (
    "pod-security.kubernetes.io/",
    "security.openshift.io/",
    "openshift.io/run-level",
    "kubernetes.io/metadata.name",
)
"""Prefixes of the labels that decide which pods a namespace admits, and the one that has its name."""


@dataclass(frozen=True, kw_only=True)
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
    """Seconds for each host. A command without --timeout has 0."""
    paused: bool = False
    attempt: int = 1

    @classmethod
    def parse(cls, hosts: Obj) -> Self:
        default = cls()
        return cls(
            names=frozenset(hosts.get("names") or ()),
            selector=hosts.get("selector") or None,
            take_back=frozenset(hosts.get("takeBack") or ()),
            max_unavailable=hosts.get("maxUnavailable") or default.max_unavailable,
            verify=hosts.get("verification") != "Disabled",
            verification_labels=map_at(hosts, "verificationLabels"),
            allow_stranded=frozenset(hosts.get("allowStranded") or ()),
            timeout=hosts.get("timeoutSeconds") or default.timeout,
            paused=bool(hosts.get("paused")),
            attempt=hosts.get("attempt") or default.attempt,
        )

    @property
    def named(self) -> frozenset[str]:
        """The hosts that are listed by name, for either direction."""
        return self.names | self.take_back

    @cached_property
    def problem(self) -> str:
        """Why a label cannot work as written, with the remedy, or an empty string."""
        return next(self._problems(), "")

    def _problems(self) -> Iterator[str]:
        selected = list(map_at(self.selector, "matchLabels").items())
        for each in list_at(self.selector, "matchExpressions"):
            selected += [(each["key"], value) for value in each.get("values") or [""]]
        for name, labels in (("selector", selected), ("verificationLabels", self.verification_labels.items())):
            for label in (f"{key}={value}" for key, value in labels):
                if not is_label(label):
                    yield (
                        f"spec.hosts.{name} has {label!r}, which is not a valid label. Write names and values with "
                        "letters, digits, '-', '_' and '.', and begin and end them with a letter or a digit."
                    )
        for key in (key for key, _ in selected if CPU_LABELS.match(key)):
            yield (
                f"spec.hosts.selector has {key}, but the operator does not keep labels of CPU "
                "and kernel features. Select the hosts by name or by another label."
            )
        for key in (key for key in self.verification_labels if key.startswith(_RESERVED_LABELS)):
            yield (
                f"The label {key} could let the operator run privileged pods in the tenant, or is set by Kubernetes. "
                "Remove it from spec.hosts.verificationLabels."
            )

    def selects(self, node: Obj) -> bool:
        return name_of(node) in self.names or matches(self.selector, labels_of(node))
