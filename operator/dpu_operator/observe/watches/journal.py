"""Records which objects of a watch have changed since a point in time."""

from collections.abc import Container

from dpu_operator.model.changes import Change
from dpu_operator.model.kinds import Obj

MOST = 200
"""Maximum objects in a journal. Each entry keeps an old version in memory, and every reader processes it."""


class Journal:
    """The changes to Nodes, or to the pods of one namespace, keyed by name.

    A routine change, such as an agent's report, is recorded only if the object is in `followed` or already in the
    journal. If `followed` is None, all changes are recorded.
    """

    def __init__(self, followed: Container[str] | None = None) -> None:
        self._followed = followed
        self._changes: dict[str, Change] | None = {}

    @property
    def changes(self) -> tuple[Change, ...] | None:
        """One change per object. None if tracking was abandoned, so that any object may have changed."""
        return None if self._changes is None else tuple(self._changes.values())

    def note(self, name: str, before: Obj | None, after: Obj | None, *, routine: bool = False) -> None:
        if self._changes is None:
            return
        earlier = self._changes.get(name)
        if routine and earlier is None and self._followed is not None and name not in self._followed:
            return
        self._changes[name] = Change(name, earlier.before if earlier else before, after)
        came_back = earlier is not None and earlier.after is None and after is not None
        if came_back or len(self._changes) > MOST:
            self.abandon()

    def abandon(self) -> None:
        """Give up tracking, for example after a new list. Readers must then process all objects."""
        self._changes = None
