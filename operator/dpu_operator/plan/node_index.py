"""Indexes the infra Nodes by name, uid and label, so that one pool's plan need not scan the nodes of all pools."""

from collections import defaultdict
from collections.abc import Iterable, Mapping
from functools import cached_property
from typing import NamedTuple

from dpu_operator.model.changes import Change
from dpu_operator.model.fields import labels_of, name_of, uid_of
from dpu_operator.model.kinds import Obj


class _Index(NamedTuple):
    """Positions in the tuple of nodes. `labels` is keyed by label key, then by value."""

    names: Mapping[str, int]
    uids: frozenset[str]
    labels: Mapping[str, Mapping[str, list[int]]]


class Nodes(tuple[Obj, ...]):  # noqa: SLOT001 - it keeps its index
    """A snapshot of Nodes with an index. Lookups return nodes in their original order."""

    @cached_property
    def _index(self) -> _Index:
        labels: dict[str, dict[str, list[int]]] = defaultdict(lambda: defaultdict(list))
        for position, node in enumerate(self):
            for key, value in labels_of(node).items():
                labels[key][str(value)].append(position)
        names = {name_of(node): position for position, node in enumerate(self)}
        return _Index(names, frozenset(map(uid_of, self)) - {""}, labels)

    def updated(self, nodes: Iterable[Obj], changes: Iterable[Change] | None) -> "Nodes":
        """Return a later snapshot. It reuses this index if `changes` are known and do not affect it."""
        later = Nodes(nodes)
        if changes is not None and all(_indexed_part(before) == _indexed_part(after) for _, before, after in changes):
            later._index = self._index
        return later

    @property
    def uids(self) -> frozenset[str]:
        return self._index.uids

    @property
    def label_keys(self) -> Iterable[str]:
        return self._index.labels.keys()

    def named(self, name: str) -> Obj | None:
        position = self._index.names.get(name)
        return None if position is None else self[position]

    def labels(self, keys: Iterable[str]) -> list[tuple[str, str]]:
        """Return every (key, value) pair that occurs on a node for these keys."""
        return [(key, value) for key in keys for value in self._index.labels.get(key, ())]

    def count_with(self, labels: Iterable[tuple[str, str]]) -> int:
        """Count the occurrences of these labels on all nodes."""
        return sum(map(len, self._positions(labels)))

    def with_any(self, labels: Iterable[tuple[str, str]]) -> list[Obj]:
        """The nodes that have one of these labels."""
        return [self[position] for position in sorted(set().union(*self._positions(labels)))]

    def without(self, key: str) -> list[Obj]:
        """Return the nodes that do not have this label."""
        labelled = self._positions(self.labels([key]))
        return [self[position] for position in sorted(set(range(len(self))).difference(*labelled))]

    def with_a_value(self, keys: Iterable[str]) -> list[Obj]:
        """Return the nodes that have one of these keys with a non-empty value."""
        return self.with_any(label for label in self.labels(keys) if label[1])

    def _positions(self, labels: Iterable[tuple[str, str]]) -> list[list[int]]:
        return [self._index.labels.get(key, {}).get(str(value), []) for key, value in labels]


def indexed(nodes: Iterable[Obj]) -> Nodes:
    """Return the nodes with an index, reusing the one they have."""
    return nodes if isinstance(nodes, Nodes) else Nodes(nodes)


def _indexed_part(node: Obj | None) -> tuple[str, Obj] | None:
    return None if node is None else (uid_of(node), labels_of(node))
