"""One permission in a cluster, from which both its RBAC rule and its access review follow."""

import enum
from collections import defaultdict
from collections.abc import Iterable
from typing import NamedTuple

from dpu_operator.model.kinds import Kind, Obj
from dpu_operator.model.objects import Ref

WATCH = ("list", "watch")
"""The verbs that a watch needs."""


class Need(enum.StrEnum):
    """When the operator needs a permission. `check` prints these values, in this order."""

    ALWAYS = "always"
    CENTRAL_OVN = "central OVN"
    OPTIONAL = "good to know"
    MAC_ADDRESSES = "by MAC address"


class Permission(NamedTuple):
    """Verbs on the objects of `ref`. An empty name means all, and so does no namespace."""

    ref: Ref
    verbs: tuple[str, ...]
    subresource: str = ""
    need: Need = Need.OPTIONAL
    action: str = ""
    """What a message calls it, after "may not"."""

    @property
    def resource(self) -> str:
        """The resource as an RBAC rule names it, such as `pods/eviction`."""
        plural = self.ref.kind.plural
        return f"{plural}/{self.subresource}" if self.subresource else plural


def every(kind: Kind, namespace: str | None = None) -> Ref:
    """Return the reference to all objects of a kind."""
    return Ref(kind, namespace, "")


def build_rules(permissions: Iterable[Permission]) -> list[Obj]:
    """Return the rules of one role. Permissions that differ only in the object's name share a rule."""
    names_by_rule: dict[tuple[str, str, tuple[str, ...]], list[str]] = defaultdict(list)
    for each in permissions:
        names_by_rule[each.ref.kind.group, each.resource, each.verbs].append(each.ref.name)
    rules = []
    for (group, resource, verbs), names in names_by_rule.items():
        limit = {} if "" in names else {"resourceNames": names}
        rules.append({"apiGroups": [group], "resources": [resource], **limit, "verbs": list(verbs)})
    return rules
