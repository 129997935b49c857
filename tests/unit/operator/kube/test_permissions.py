"""Permissions are derived from a rules review, with access reviews as the fallback."""

import pytest

from dpu_operator.kube.errors import ApiError
from dpu_operator.kube.permissions import Permissions
from dpu_operator.model.kinds import NODE, POD, Kind
from dpu_operator.model.objects import Ref

USER = Kind("", "v1", "users", "User", namespaced=False)
ANYTHING = Kind("*", "*", "*", "*", namespaced=False)


def rule(verbs, resources, groups=("",), names=()):
    review = {"verbs": list(verbs), "apiGroups": list(groups), "resources": list(resources)}
    return review | ({"resourceNames": list(names)} if names else {})


class Server:
    """Returns these rules, and grants the access reviews in `allowed`."""

    def __init__(self, status, allowed=()):
        self.status = status
        self.allowed = allowed
        self.requests = []

    async def create(self, kind, namespace, review):
        self.requests.append((kind.plural, namespace))
        if isinstance(self.status, Exception):
            raise self.status
        return {**review, "status": self.status}

    async def review_access(self, verb, ref, *, subresource=""):
        self.requests.append((verb, ref.name))
        return (verb, ref.name) in self.allowed


def complete(*rules):
    return {"resourceRules": list(rules), "incomplete": False}


def impersonated(*names):
    return rule(["impersonate"], ["users"], names=names)


async def test_thousand_names_need_one_request():
    names = [f"system:node:host-{number}" for number in range(1000)]
    server = Server(complete(impersonated(*names)))
    account = Permissions(server)
    assert all([await account.may("impersonate", Ref(USER, None, name)) for name in names])
    assert not await account.may("impersonate", Ref(USER, None, "system:node:another"))
    assert not await account.may("impersonate", Ref(USER, None, "")), "access to some names is not access to all"
    assert len(server.requests) == 1


@pytest.mark.parametrize(
    ("review", "subresource", "may"),
    [
        (rule(["patch"], ["nodes/status"]), "status", True),
        (rule(["patch"], ["*/status"]), "status", True),
        (rule(["*"], ["*"], ["*"]), "status", True),
        (rule(["patch"], ["nodes"]), "", True),
        (rule(["patch"], ["nodes"]), "status", False),
        (rule(["patch"], ["nodes/status"]), "", False),
        (rule(["get"], ["nodes"]), "", False),
        (rule(["patch"], ["nodes"], ["apps"]), "", False),
        (rule(["patch"], ["nodes"], names=["a"]), "", False),
    ],
)
async def test_rules_match_as_in_rbac(review, subresource, may):
    assert await Permissions(Server(complete(review))).may("patch", Ref(NODE, None, ""), subresource=subresource) is may


async def test_administrator_needs_all_verbs_on_all_resources():
    assert await Permissions(Server(complete(rule(["*"], ["*"], ["*"])))).may("*", Ref(ANYTHING, None, ""))
    assert not await Permissions(Server(complete(rule(["*"], ["*"])))).may("*", Ref(ANYTHING, None, ""))


NO_RULES = [
    None,
    "none",
    {},
    {"incomplete": True},
    {"resourceRules": None, "incomplete": False},
    {"resourceRules": ["all"], "incomplete": False},
    {"resourceRules": [{"verbs": 1}], "incomplete": False},
    {"resourceRules": [], "incomplete": True},
    {"resourceRules": [], "incomplete": False, "evaluationError": "the webhook does not answer"},
    ApiError(403, "Forbidden", "no"),
    ApiError(404, "NotFound", "no"),
]


@pytest.mark.parametrize("status", NO_RULES, ids=str)
async def test_incomplete_rules_fall_back_to_access_reviews(status):
    server = Server(status, allowed=[("list", "")])
    account = Permissions(server)
    assert await account.may("list", Ref(POD, None, ""))
    assert not await account.may("delete", Ref(POD, None, ""))
    assert server.requests == [("selfsubjectrulesreviews", None), ("list", ""), ("delete", "")]


async def test_rejected_credential_raises():
    with pytest.raises(ApiError):
        await Permissions(Server(ApiError(401, "Unauthorized", "no"))).may("list", Ref(POD, None, ""))
