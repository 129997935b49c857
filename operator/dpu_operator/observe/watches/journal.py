"""Which objects of a watch have changed since some moment."""

from collections.abc import Container

from dpu_operator.kinds import Obj
from dpu_operator.model.changes import Change

MOST = 200
"""Objects in a journal. Each is kept as it was, and is looked at by every reader."""


class Journal:
    """The changes of nodes, or of the pods of one namespace: names tell them apart.

    Args:
        followed: the objects whose routine changes are noted, besides those that are in it already; None for all.

    """

    def __init__(self, followed: Container[str] | None = None) -> None:
        self._followed = followed
        self._changes: dict[str, Change] | None = {}

    @property
    def changes(self) -> tuple[Change, ...] | None:
        """One for each object; None where any may have changed, and their order too."""
        return None if self._changes is None else tuple(self._changes.values())

    def note(self, name: str, before: Obj | None, after: Obj | None, *, routine: bool = False) -> None:
        """One more change."""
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
        """It is no longer known what has changed, as after a new list."""
        self._changes = None
