"""The running operator renews tokens, and reports why it can't."""

import asyncio
import base64
import contextlib
import datetime as dt

import pytest

from dpu_operator.apply import token_renewer
from dpu_operator.kube.errors import ApiError, Unreachable
from dpu_operator.kube.kubeconfig.vetting import vet
from dpu_operator.model.objects import RENEWAL_ANNOTATION
from tests.unit.operator.account_tokens import DAY, token
from tests.unit.operator.example_world import NOW, example_config, secret
from tests.unit.operator.hostile_kubeconfigs import MARK
from tests.unit.operator.operator_stage import kubeconfig, kubeconfig_secret, later, opened

OPERATOR, DPUS = "tenant-kubeconfig", "tenant-kubeconfig-dpus"
VALID = "TenantCredentialsValid"


class Issuer:
    """The tenant's side of a renewal."""

    def __init__(self, stage, monkeypatch):
        self.stage = stage
        self.permitted, self.accepted = True, True
        self.make = lambda account, seconds: token(account, stage.now, seconds)
        self.requests = []
        self.proceed = asyncio.Event()
        self.proceed.set()
        stage.tenant.access = vet(kubeconfig())
        stage.tenant.create_token, stage.tenant.review_access = self.create_token, self.review_access
        monkeypatch.setattr(token_renewer, "Cluster", self.test_client)

    async def review_access(self, *_, **__):
        return self.permitted

    async def create_token(self, account, *, seconds):
        self.requests.append(account.name)
        await self.proceed.wait()
        return self.make(account.name, seconds), ""

    def test_client(self, *_, **__):
        if not self.accepted:
            raise ApiError(401, "Unauthorized", "Unauthorized")
        return contextlib.nullcontext(self)


def store(stage, name, account, *, age, annotation="enabled"):
    obj = kubeconfig_secret(kubeconfig(token=token(account, NOW - dt.timedelta(days=age))), name)
    obj["metadata"]["annotations"] = {RENEWAL_ANNOTATION: annotation} if annotation else {}
    stage.infra.put(obj)


def issued(stage, name=OPERATOR):
    return vet(base64.b64decode(stage.infra.objects[secret(name)]["data"]["config"])).issued


def message(stage):
    return next(each["message"] for each in stage.status()["conditions"] if each["type"] == VALID)


async def wait(stage, **duration):
    """Let this time pass, and the operator act."""
    await stage.quiet()
    later(stage, dt.timedelta(**duration).total_seconds())
    stage.session.wake()
    await stage.quiet()


async def retry_until(stage, condition):
    def check():
        if not (done := condition()):
            later(stage, 5)
            stage.session.wake()
        return done

    await stage.until(check)


@contextlib.asynccontextmanager
async def tenant(monkeypatch, *, age=31, account="dpu-operator", annotation="enabled"):
    async with opened(monkeypatch) as stage:
        store(stage, OPERATOR, account, age=age, annotation=annotation)
        yield stage, Issuer(stage, monkeypatch)


async def test_both_tokens_are_renewed_after_twelve_hours(monkeypatch):
    async with tenant(monkeypatch, age=0) as (stage, issuer):
        store(stage, DPUS, "dpu-ovnkube", age=0)
        config = example_config()
        config["spec"]["nodeKubeConfigFile"] = DPUS
        await stage.start(config)
        await stage.settled()
        assert (issuer.requests, "renews it on 2026-05-21" in message(stage)) == ([], True)
        await wait(stage, hours=12)
        await stage.until(lambda: issued(stage) == issued(stage, DPUS) == stage.now)
        await stage.settled()
        assert (issuer.requests, stage.condition(VALID)) == (["dpu-ovnkube", "dpu-operator"], ("True", "Valid"))


async def test_operator_recovers_after_two_weeks(monkeypatch):
    async with tenant(monkeypatch, age=30 + 14) as (stage, _):
        await stage.start()
        await stage.until(lambda: issued(stage) == NOW)


@pytest.mark.parametrize(
    ("options", "permitted"),
    [({"annotation": ""}, False), ({"annotation": "disabled"}, True), ({"account": "an-administrator"}, True)],
    ids=["set up by 0.2.0", "disabled", "another account"],
)
async def test_other_tokens_are_left_alone(monkeypatch, options, permitted):
    async with tenant(monkeypatch, **options) as (stage, issuer):
        issuer.permitted = permitted
        await stage.start()
        await stage.settled()
        await wait(stage, hours=2)
        assert (issuer.requests, stage.condition(VALID)) == ([], ("True", "Valid"))


@pytest.mark.parametrize(("age", "reason"), [(59, "Valid"), (60, "ExpiresSoon")])
async def test_token_that_is_not_renewed_warns_30_days_ahead(monkeypatch, age, reason):
    async with tenant(monkeypatch, age=age, annotation="disabled") as (stage, _):
        await stage.start()
        await stage.settled()
        assert stage.condition(VALID)[1] == reason


async def test_permission_alone_starts_renewals(monkeypatch):
    async with tenant(monkeypatch, annotation="") as (stage, _):
        await stage.start()
        await stage.until(lambda: issued(stage) == NOW)
        assert stage.infra.objects[secret(OPERATOR)]["metadata"]["annotations"] == {RENEWAL_ANNOTATION: "enabled"}


def unreachable(*_):
    raise Unreachable("the connection was lost", sent=True)


FAULTS = {
    "may not request tokens": {"permitted": False},
    "HTTP 401": {"accepted": False},
    "the connection was lost": {"make": unreachable},
    "returned no valid token": {"make": lambda *_: "a\nexec: b"},
    "has been recreated": {"make": lambda account, _: token(account, NOW, uid="another")},
    "would not last longer": {"make": lambda account, _: token(account, NOW, DAY)},
}


@pytest.mark.parametrize("cause", FAULTS)
async def test_failure_keeps_the_token_and_is_reported_until_it_ends(monkeypatch, caplog, cause):
    async with tenant(monkeypatch) as (stage, issuer):
        working, before = dict(vars(issuer)), issued(stage)
        vars(issuer).update(FAULTS[cause])
        await stage.start()
        await stage.settled()
        assert stage.condition(VALID) == ("True", "Valid"), "one failure is not reported"
        await retry_until(stage, lambda: stage.condition(VALID) == ("False", "RenewalFailed"))
        assert (cause in message(stage), issued(stage)) == (True, before)
        assert MARK not in message(stage) + caplog.text
        vars(issuer).update(working)
        await retry_until(stage, lambda: stage.condition(VALID) == ("True", "Valid"))
        assert issued(stage) > before


async def test_denied_write_is_reported(monkeypatch):
    async with tenant(monkeypatch) as (stage, _):
        denial = ApiError(422, "Invalid", f"denied: {MARK}")
        stage.infra.refuse = lambda _, ref: denial if ref == secret(OPERATOR) else None
        await stage.start()
        await retry_until(stage, lambda: stage.condition(VALID) == ("False", "RenewalFailed"))
        assert ("admission policy" in message(stage), MARK in message(stage)) == (True, False)


async def test_administrators_change_is_not_overwritten(monkeypatch):
    async with tenant(monkeypatch) as (stage, issuer):
        issuer.proceed.clear()
        await stage.start()
        await stage.until(lambda: issuer.requests)
        store(stage, OPERATOR, "dpu-operator", age=0.25)
        issuer.proceed.set()
        await wait(stage, minutes=1)
        assert issued(stage) == NOW - dt.timedelta(days=0.25)


async def test_restored_token_is_reported_and_not_fought_over(monkeypatch):
    async with tenant(monkeypatch) as (stage, issuer):
        await stage.start()
        await stage.until(lambda: issued(stage) == NOW)
        store(stage, OPERATOR, "dpu-operator", age=31)
        await stage.until(lambda: stage.condition(VALID) == ("False", "RenewalFailed"))
        await wait(stage, minutes=59)
        assert ("put the old token back" in message(stage), len(issuer.requests)) == (True, 1)


async def test_tenant_cannot_cause_a_flood_of_renewals(monkeypatch):
    async with tenant(monkeypatch, age=60) as (stage, issuer):
        issuer.make = lambda account, _: token(account, NOW - dt.timedelta(days=60 - len(issuer.requests)))
        await stage.start()
        await stage.until(lambda: issued(stage) == NOW - dt.timedelta(days=59))
        await wait(stage, minutes=59)
        assert len(issuer.requests) == 1
        await wait(stage, minutes=1)
        await stage.until(lambda: len(issuer.requests) == 2)
