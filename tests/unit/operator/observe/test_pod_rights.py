"""What is asked about the pods' kubeconfig, when, and what is made of the answers."""

import asyncio

import pytest

from dpu_operator.kube.access import Access
from dpu_operator.kube.errors import ApiError, ClusterError, Unreachable
from dpu_operator.model.clusters import Rights, RightsNeeded
from dpu_operator.observe.watches import asked_rights, pod_rights
from dpu_operator.observe.watches.asked_rights import AskedRights
from tools.programs.waiting import until

NODES = RightsNeeded(impersonate=True, nodes=("a", "b"))
SERVE = RightsNeeded()


def access(fingerprint="one"):
    return Access(server="https://api.tenant.example:6443", ca_pem="", token="x", fingerprint=fingerprint)


class Tenant:
    """A tenant's API server that only reviews access; what it does not allow is in `no`."""

    def __init__(self, access, **_):
        self.access = access

    async def __aenter__(self):
        return self

    async def __aexit__(self, *_):
        closed.append(self.access)

    async def version(self):
        return self._answer({})

    def _answer(self, answer):
        if "credential" in no:
            raise ApiError(401, "Unauthorized", "no")
        return answer

    async def create(self, *_):
        """It can't tell all rights at once, so that each is asked for."""
        return {"status": {"incomplete": True}}

    async def review_access(self, verb, ref, *, subresource=""):
        question = f"{verb} {'/'.join(part for part in (ref.kind.plural, subresource, ref.name) if part)}"
        asked.append((self.access.as_user, question))
        return self._answer(question not in no)


asked = []
closed = []
no = set()


def rights(ask=pod_rights.read, on_change=lambda: None):
    """The rights of a resource's pods, as its watches have them."""
    return AskedRights(Rights(), on_change=on_change, ask=ask, refused=pod_rights.until_refused)


@pytest.fixture(autouse=True)
def _tenant(monkeypatch):
    monkeypatch.setattr(pod_rights, "Cluster", Tenant)
    monkeypatch.setattr(asked_rights, "AGAIN", 0.001)
    yield
    asked.clear()
    closed.clear()
    no.clear()


async def test_with_node_identity_each_mapped_node_and_both_groups_are_asked_for():
    no.add("* *")
    found = await pod_rights.read(access(), NODES)
    assert found == Rights(accepted=True, everything=False, impersonate_nodes=True, request_certificates=True)
    assert sorted(asked) == [
        ("", "* *"),
        ("", "impersonate groups/system:authenticated"),
        ("", "impersonate groups/system:nodes"),
        ("", "impersonate users/system:node:a"),
        ("", "impersonate users/system:node:b"),
        ("system:node:a", "create certificatesigningrequests"),
    ]
    assert len(closed) == 2, "nothing stays open"


async def test_without_it_the_right_to_serve_nodes_is_asked_for():
    no.add("patch nodes/status")
    assert await pod_rights.read(access(), SERVE) == Rights(accepted=True, everything=True, serve_nodes=False)
    assert [question for _, question in asked] == ["* *", "patch nodes/status"]


@pytest.mark.parametrize("refused", ["groups/system:nodes", "groups/system:authenticated", "users/system:node:b"])
async def test_who_may_not_be_impersonated_is_named_and_nobody_is_impersonated_then(refused):
    no.add(f"impersonate {refused}")
    found = await pod_rights.read(access(), NODES)
    assert found.impersonate_nodes is False
    assert found.request_certificates is None
    assert found.refused == (refused.partition("/")[2],)
    assert not [user for user, _ in asked if user], "it would be refused, and that would be in the tenant's audit log"


async def test_a_node_that_may_not_ask_for_certificates_is_told():
    no.add("create certificatesigningrequests")
    found = await pod_rights.read(access(), NODES)
    assert (found.impersonate_nodes, found.request_certificates, found.complete) == (True, False, False)


async def test_without_a_mapped_node_there_is_nobody_to_impersonate():
    found = await pod_rights.read(access(), RightsNeeded(impersonate=True))
    assert found == Rights(accepted=True, everything=True)
    assert found.complete


async def test_a_credential_that_is_refused_is_told_also_when_it_was_good_before(monkeypatch):
    monkeypatch.setattr(pod_rights, "LOOK", 0.001)
    feed = rights()
    feed.want(access(), SERVE)
    await until(lambda: feed.of(access()).accepted)
    no.add("credential")
    await until(lambda: feed.of(access()).accepted is False)
    assert not feed.of(access()).complete
    no.clear()
    await until(lambda: feed.of(access()).accepted)
    await feed.close()


class Script:
    """Answers in turn; the last for ever."""

    def __init__(self, *answers):
        self.answers = list(answers)
        self.questions = []

    async def __call__(self, access, needed):
        self.questions.append((access.fingerprint, needed))
        answer = self.answers.pop(0) if len(self.answers) > 1 else self.answers[0]
        if isinstance(answer, ClusterError):
            raise answer
        return answer


GOOD = Rights(everything=False, impersonate_nodes=True, request_certificates=True)
BAD = Rights(everything=False, impersonate_nodes=False, refused=("system:node:b",))


async def test_the_same_question_is_asked_once():
    woken = []
    script = Script(GOOD)
    feed = rights(script, on_change=lambda: woken.append(1))
    before = feed.settled
    feed.want(access(), NODES)
    assert (before, feed.settled) == (True, False), "nothing was asked, then there is something to wait for"
    await until(lambda: feed.of(access()) == GOOD)
    for _ in range(3):
        feed.want(access(), RightsNeeded(impersonate=True, nodes=("a", "b")))
        await asyncio.sleep(0.01)
    assert len(script.questions) == 1
    assert woken == [1]
    assert feed.settled
    await feed.close()


async def test_another_credential_or_another_set_of_nodes_is_another_question():
    script = Script(GOOD)
    feed = rights(script)
    more = RightsNeeded(impersonate=True, nodes=("a", "b", "c"))
    for number, (who, what) in enumerate([("one", NODES), ("one", more), ("two", more), ("two", SERVE)], start=1):
        feed.want(access(who), what)
        await until(lambda number=number: len(script.questions) == number)
    assert script.questions == [("one", NODES), ("one", more), ("two", more), ("two", SERVE)]
    await feed.close()


async def test_a_new_credential_inherits_no_right_and_more_nodes_do_not_forget_any():
    script = Script(GOOD)
    feed = rights(script)
    feed.want(access(), NODES)
    await until(lambda: feed.of(access()) == GOOD)
    feed.want(access(), RightsNeeded(impersonate=True, nodes=("a",)))
    assert feed.of(access()) == GOOD
    assert feed.of(access("two")) == Rights()
    feed.want(access("two"), NODES)
    assert (feed.of(access("two")), feed.of(access())) == (Rights(), Rights())
    await until(lambda: feed.of(access("two")) == GOOD)
    feed.want(None, NODES)
    assert feed.of(access("two")) == Rights(), "there is no kubeconfig that could have it"
    assert feed.settled
    await feed.close()


async def test_while_it_is_not_known_what_is_needed_what_is_known_stays():
    feed = rights(Script(GOOD))
    feed.want(access(), NODES)
    await until(lambda: feed.of(access()) == GOOD)
    feed.want(access(), None)
    assert feed.of(access()) == GOOD
    await feed.close()


async def test_what_is_missing_is_asked_for_again_until_it_is_granted_and_then_no_more():
    woken = []
    script = Script(BAD, BAD, BAD, GOOD)
    feed = rights(script, on_change=lambda: woken.append(feed.of(access())))
    feed.want(access(), NODES)
    await until(lambda: feed.of(access()) == GOOD)
    await asyncio.sleep(0.02)
    assert len(script.questions) == 4
    assert woken == [BAD, GOOD], "the same answer wakes nobody"
    await feed.close()


async def test_a_tenant_that_is_away_takes_no_right_away_and_is_waited_for_longer(monkeypatch):
    monkeypatch.setattr(asked_rights, "AGAIN", 0.02)
    script = Script(BAD, Unreachable("gone"), Unreachable("gone"), GOOD)
    feed = rights(script)
    feed.want(access(), NODES)
    await until(lambda: len(script.questions) == 3)
    assert feed.of(access()) == BAD
    await until(lambda: feed.of(access()) == GOOD)
    await feed.close()


async def test_a_tenant_that_never_answered_keeps_nobody_waiting():
    woken = []
    feed = rights(Script(Unreachable("gone")), on_change=lambda: woken.append(1))
    feed.want(access(), NODES)
    await until(lambda: feed.settled)
    assert (feed.of(access()), woken) == (Rights(), [1])
    await feed.close()
