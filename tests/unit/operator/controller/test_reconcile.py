"""Tests for the reconcile loop of one resource: what it waits for, what it writes, and how it handles failures."""

import asyncio
import contextlib
import copy
import dataclasses
import json
import logging
import time

import pytest

from dpu_operator.commands.render import folder
from dpu_operator.controller import reconcile, wakeups
from dpu_operator.controller.planner import Planner
from dpu_operator.kube.errors import ApiError, Unreachable
from dpu_operator.kube.link import LinkGate
from dpu_operator.kube.listwatch import ListWatch
from dpu_operator.model.clusters import Seen, TenantKey, Visibility, own_conditions
from dpu_operator.model.fields import map_at
from dpu_operator.model.kinds import MACHINE_CONFIG, MACHINE_CONFIG_POOL, NODE
from dpu_operator.model.objects import DPU_LABEL, OWNER_ANNOTATION, Ref
from dpu_operator.observe import credentials
from dpu_operator.observe.watches import pools, resource_watches
from dpu_operator.observe.watches.infra import MachineConfigPools
from dpu_operator.plan import compose
from dpu_operator.plan.delivery.machineconfig import machine_config_name
from tests.unit.operator.api_server import ApiServer
from tests.unit.operator.controller.infra_changes import draining_config, second
from tests.unit.operator.example_world import (
    EXAMPLES,
    IMAGE,
    NAMESPACE,
    OPERAND,
    POOL,
    TENANT_NAMESPACE,
    World,
    central,
    config_map,
    example_config,
    foreign,
    secret,
)
from tests.unit.operator.operator_stage import (
    CONFIG,
    kubeconfig,
    kubeconfig_secret,
    opened,
    stored_objects,
    tenant_objects,
)

COPY = config_map("ovnkube-config")
MACHINES = Ref(MACHINE_CONFIG, None, machine_config_name("dpu"))
TENANT_CONFIG = TenantKey.OVNKUBE_CONFIG.ref(TENANT_NAMESPACE)
GONE = Unreachable("connection refused")
Patch = pytest.MonkeyPatch


def forbid(server, *refs, verb="apply"):
    server.refuse = lambda v, r: ApiError(403, "Forbidden", "not allowed") if v == verb and r in refs else None


# normal operation


async def test_new_resource_writes_each_object_once(monkeypatch):
    async with opened(monkeypatch) as stage:
        await stage.start()
        await stage.settled()
        written = [ref for _, ref, _ in stage.infra.writes[:-1]]
        assert set(written) == {step.ref for step in World().plan().steps}
        assert written[-2:] == [OPERAND, MACHINES]
        assert len(stage.reports()) == 1, "objects that are about to be written are not reported"
        await stage.quiet()
        assert len(stage.infra.writes) == 11, "the watch events for our own writes trigger no reconcile"


async def test_first_status_emits_an_event_per_condition(monkeypatch):
    async with opened(monkeypatch) as stage:
        await stage.start()
        await stage.settled()
        conditions = {c["type"]: c for c in stage.status()["conditions"] if c["type"] != "Reconciling"}
        assert len(stage.infra.events) == len(conditions)
        for event in stage.infra.events:
            kind = event["message"].split("=")[0]
            assert event["message"] == f"{kind}={conditions[kind]['status']}: {conditions[kind]['message']}"
            assert event["reason"] == conditions[kind]["reason"]


@contextlib.asynccontextmanager
async def opened_again(monkeypatch):
    """Yield a second operator, not yet started, on a cluster that the first one has fully reconciled."""
    async with opened(monkeypatch) as first:
        await first.start()
        await first.settled()
        await first.stop()
        infra = first.infra
    async with opened(monkeypatch) as second:
        second.infra.objects = dict(infra.objects)
        second.infra._applied, second.infra._version = infra._applied, infra._version
        yield second


async def test_restart_rewrites_nothing(monkeypatch):
    async with opened_again(monkeypatch) as second:
        await second.start(second.infra.objects[CONFIG])
        await second.until(lambda: second.session._wakeups._ended)
        await second.quiet()
        assert second.infra.writes == []
        assert second.infra.events == []


@contextlib.asynccontextmanager
async def next_operator(monkeypatch, **changed):
    """Start a second operator after changing the given tenant objects. It cannot plan until `hold` is set."""
    async with opened_again(monkeypatch) as second:
        for key, data in changed.items():
            second.edit(
                second.tenant, TenantKey[key].ref(TENANT_NAMESPACE), lambda obj, data=data: obj["data"].update(data)
            )
        hold = asyncio.Event()
        await holding(second.infra, hold, "nodes")
        await second.start(second.infra.objects[CONFIG])
        yield second, hold


async def test_missed_changes_are_copied_before_first_plan(monkeypatch):
    async with next_operator(monkeypatch, OVNKUBE_CONFIG={"v": "1"}) as (stage, hold):
        await stage.until(lambda: values(stage) == ["1"])
        await stage.quiet()
        assert stage.writes() == [f"apply {COPY}"], "nothing else is written, because that needs a plan"
        hold.set()
        await stage.settled()
        assert values(stage) == ["1"]


async def test_no_early_copy_if_the_tenant_ca_changed(monkeypatch):
    async with next_operator(monkeypatch, OVNKUBE_CONFIG={"v": "1"}, ROOT_CA={"ca.crt": "another"}) as (stage, hold):
        await stage.quiet(0.2)
        assert stage.writes() == []
        hold.set()
        await stage.until(lambda: values(stage) == ["1"])


async def test_modified_object_is_restored(monkeypatch):
    async with opened(monkeypatch) as stage:
        await stage.start()
        await stage.settled()
        stage.edit(stage.infra, OPERAND, lambda obj: obj["spec"]["template"]["spec"]["containers"].pop())
        count = len(stage.writes())
        await stage.until(lambda: len(stage.writes()) > count)
        assert stage.writes()[count:] == [f"apply {OPERAND}"]


async def test_status_is_written_only_when_it_changes(monkeypatch):
    async with opened(monkeypatch) as stage:
        await stage.start()
        await stage.settled()
        for _ in range(5):
            before = stage.session._wakeups._ended
            stage.session.wake()
            await stage.until(lambda before=before: stage.session._wakeups._ended > before)
        assert len(stage.reports()) == 1


async def test_modified_status_is_restored(monkeypatch):
    async with opened(monkeypatch) as stage:
        await stage.start()
        await stage.settled()
        correct = stage.status()
        stage.edit(stage.infra, CONFIG, lambda obj: obj["status"]["conditions"].pop())
        stage.session.wake()
        await stage.until(lambda: stage.status() == correct)


async def test_observed_generation_is_the_one_evaluated(monkeypatch):
    async with opened(monkeypatch) as stage:
        stage.controller.images = {}  # without images there is no MachineConfig, so every read of it is a request
        monkeypatch.setattr(pools, "ABSENT_FOR", 0)
        hold, requested = asyncio.Event(), []

        async def gate(ref):
            if ref == MACHINES and f"apply {OPERAND}" in stage.writes():
                requested.append(ref)
                if len(requested) == 2:  # the second snapshot, which adds what only the status needs
                    await hold.wait()

        stage.infra.read_gate = gate
        await stage.start()
        await stage.until(lambda: len(requested) == 2)
        stage.edit(stage.infra, CONFIG, lambda obj: obj["metadata"].update(generation=2))
        await stage.until(lambda: stage.session.watches.config["metadata"]["generation"] == 2)
        hold.set()
        await stage.until(lambda: stage.status().get("observedGeneration") == 2)
        assert [(r["observedGeneration"], r["conditions"][0]["observedGeneration"]) for r in stage.reports()] == [
            (1, 1),
            (2, 2),
        ]


# waiting for the first responses


async def holding(server, hold, *kinds):
    async def gate(ref):
        if not kinds or ref.kind.plural in kinds:
            await hold.wait()

    server.read_gate = gate


async def test_hanging_optional_list_delays_writes_until_the_timeout(monkeypatch):
    async with opened(monkeypatch, SYNC_TIMEOUT=0.05) as stage:
        await holding(stage.tenant, asyncio.Event(), "validatingwebhookconfigurations")
        await stage.start()
        await stage.until(lambda: {COPY, OPERAND, MACHINES} <= stage.infra.objects.keys())


@pytest.mark.parametrize(
    ("cluster", "kinds"),
    [
        ("infra", ("configmaps", "nodes")),
        ("tenant", ("configmaps", "nodes")),
        ("tenant", ("validatingwebhookconfigurations",)),
    ],
)
async def test_nothing_is_written_before_first_responses(monkeypatch, caplog, cluster, kinds):
    async with opened(monkeypatch) as stage:
        hold, plan = asyncio.Event(), Planner.plan
        await holding(stage.infra if cluster == "infra" else stage.tenant, hold, *kinds)
        monkeypatch.setattr(Planner, "plan", None)
        await stage.start()
        await stage.quiet()
        assert stage.infra.writes == []
        monkeypatch.setattr(Planner, "plan", plan)
        assert "failed" not in caplog.text, "no plan is computed"
        hold.set()
        await stage.settled()
        assert not stage.reasons() & {"NotObservedYet", "TenantNotRead", "NotProbedYet"}


async def test_only_the_status_waits_for_status_only_inputs(monkeypatch):
    async with opened(monkeypatch) as stage:
        hold = asyncio.Event()
        await holding(stage.tenant, hold, "nodemaintenances")  # a part of the check of the drains' permissions
        await stage.start(draining_config())
        await stage.until(lambda: f"apply {OPERAND}" in stage.writes())
        await stage.quiet()
        assert stage.reports() == []
        hold.set()
        await stage.settled()


async def test_kubeconfig_is_validated_once_per_change(monkeypatch):
    async with opened(monkeypatch) as stage:
        vetted, read = [], credentials.read

        def counted(secret, **names):
            if secret.object is not None:
                vetted.append(names["name"])
            return read(secret, **names)

        monkeypatch.setattr(credentials, "read", counted)
        await stage.start()
        await stage.settled()
        assert len(vetted) == 1
        stage.replace_kubeconfig(kubeconfig(token="another"))
        await stage.until(lambda: len(stage.feeds) == 2)
        await stage.quiet()
        assert len(vetted) == 2


async def test_central_ovn_is_never_reported_as_unknown(monkeypatch):
    """The objects that identify central OVN are watched only after the first plan has requested them."""
    async with opened(monkeypatch, tenant=stored_objects(central())) as stage:
        config = example_config()
        config["spec"]["ovnKubeImage"] = IMAGE
        await stage.start(config)
        await stage.settled()
        assert stage.status()["topology"] == "central"
        assert secret("ovn-cert") in stage.infra.objects
        assert not stage.reasons() & {"NotObservedYet", "TenantNotRead", "NotProbedYet", "TenantObjectsIncomplete"}


async def test_reads_that_a_plan_starts_add_no_pause(monkeypatch):
    """Only the first plan knows that a tenant with central OVN has certificates to read."""
    async with opened(monkeypatch, tenant=stored_objects(central())) as stage:
        monkeypatch.setattr(wakeups, "PAUSE", 3600)
        await stage.start()
        await stage.until(lambda: stage.infra.writes)


async def test_wait_for_a_silent_tenant_times_out(monkeypatch):
    async with opened(monkeypatch, SYNC_TIMEOUT=0.05) as stage:
        hold = asyncio.Event()
        await holding(stage.tenant, hold)
        await stage.start()
        await stage.until(lambda: stage.condition("TenantObjectsSynced") == ("Unknown", "TenantNotRead"))
        assert stage.writes() == []
        hold.set()
        await stage.settled()


async def test_sync_timeout_is_extended_while_lists_arrive(monkeypatch):
    """Many tenants mean hundreds of initial lists, which can take a busy machine longer than one tenant's timeout."""
    last = time.monotonic() + 0.5
    monkeypatch.setattr(LinkGate, "listed", property(lambda _: last, lambda *_: None), raising=False)
    async with opened(monkeypatch, SYNC_TIMEOUT=0.05) as stage:
        await holding(stage.tenant, asyncio.Event())
        await stage.start()
        await stage.until(lambda: "TenantNotRead" in stage.reasons())
        assert time.monotonic() > last


async def test_refused_connection_is_reported_immediately(monkeypatch):
    async with opened(monkeypatch) as stage:
        stage.tenant.cut(GONE)
        await stage.start()
        await stage.until(lambda: stage.condition("TenantClusterApiServerUnreachable") == ("True", "Unreachable"))
        assert stage.writes() == []


async def test_forbidden_namespace_is_reported(monkeypatch):
    async with opened(monkeypatch) as stage:
        stage.infra.refuse = lambda verb, ref: (
            ApiError(403, "Forbidden", "no") if verb in ("list", "watch") and ref.kind.plural == "configmaps" else None
        )
        await stage.start()
        await stage.until(lambda: stage.condition("TenantObjectsSynced") == ("False", "NamespaceForbidden"))
        assert stage.writes() == []


# the tenant's kubeconfig


async def test_new_kubeconfig_is_used_without_losing_state(monkeypatch):
    async with opened(monkeypatch) as stage:
        await stage.start()
        await stage.settled()
        other = ApiServer(folder.load(EXAMPLES / "tenant-4.20").values(), host="other.tenant.example:6443")
        stage.tenants["https://other.tenant.example:6443"] = other
        hold = asyncio.Event()
        await holding(other, hold)
        count = len(stage.infra.writes)
        stage.replace_kubeconfig(kubeconfig("https://other.tenant.example:6443"))
        await stage.until(lambda: len(stage.feeds) == 2)
        await stage.quiet()
        assert len(stage.infra.writes) == count, "its first responses are waited for"
        hold.set()
        stage.edit(other, TENANT_CONFIG, lambda obj: obj["data"].update({"more": "x"}))
        await stage.until(lambda: stage.infra.objects[COPY]["data"].get("more") == "x")
        assert "TenantNotRead" not in stage.reasons()
        assert not [write for write in stage.writes() if write.startswith("delete")]


def infra_as_a_tenant(stage):
    """Return a kubeconfig for the infra cluster, which has all of a tenant's objects but a different OVN config."""
    objects = [copy.deepcopy(obj) for obj in tenant_objects() if obj["kind"] != "Node"]
    for obj in objects:
        if obj["metadata"]["name"] in ("ovnkube-config", "kube-root-ca.crt"):
            obj["data"]["of"] = "infra"
    nodes = [obj for ref, obj in stage.infra.objects.items() if ref.kind == NODE]
    stage.tenants["https://infra.example:6443"] = ApiServer([*objects, *nodes], host="infra.example:6443")
    return kubeconfig("https://infra.example:6443")


async def test_infra_kubeconfig_is_rejected_without_writes(monkeypatch):
    async with opened(monkeypatch) as stage:
        stage.replace_kubeconfig(infra_as_a_tenant(stage))
        await stage.start()
        await stage.until(lambda: stage.condition("TenantCredentialsValid") == ("False", "KubeconfigRefused"))
        assert stage.writes() == []
        assert "to the infra cluster itself: dpu-0 is a node of both" in str(stage.status()["conditions"])


async def test_switch_to_infra_kubeconfig_changes_only_status(monkeypatch):
    async with opened(monkeypatch) as stage:
        await stage.start()
        await stage.settled()
        written = stage.writes()
        stage.replace_kubeconfig(infra_as_a_tenant(stage))
        await stage.until(lambda: stage.condition("TenantCredentialsValid") == ("False", "KubeconfigRefused"))
        await stage.quiet()
        assert stage.writes() == written


def other_tenant(stage, *, hold=()):
    """Add a tenant with another ID, other settings and no Nodes. Its lists of the kinds in `hold` never return."""
    objects = [copy.deepcopy(obj) for obj in tenant_objects() if obj["kind"] != "Node"]
    for obj in objects:
        if obj["metadata"]["name"] in ("ovnkube-config", "kube-root-ca.crt"):
            obj["data"]["of"] = "other"
        if obj["kind"] == "ClusterVersion":
            obj["spec"]["clusterID"] = "other"
    server = stage.tenants["https://other.example:6443"] = ApiServer(objects, host="other.example:6443")
    listed = server.list

    async def held(kind, *args, **options):
        if kind in hold:
            await asyncio.Event().wait()
        return await listed(kind, *args, **options)

    server.list = held
    return server


@pytest.mark.parametrize(
    "hold",
    [(), pytest.param((TenantKey.CLUSTER_VERSION.kind,), marks=pytest.mark.exhaustive)],
    ids=["identified", "unidentified"],
)
async def test_switch_to_another_tenant_and_back_changes_only_status(monkeypatch, hold):
    async with opened(monkeypatch) as stage:
        await stage.start()
        await stage.settled()
        monkeypatch.setattr(resource_watches, "SYNC_TIMEOUT", 0.05)
        written, other = stage.writes(), other_tenant(stage, hold=hold)
        stage.replace_kubeconfig(kubeconfig("https://other.example:6443"))
        await stage.until(lambda: len(stage.feeds) == 2 and stage.session.watches.tenant.nodes.settled)
        stage.edit(other, TENANT_CONFIG, lambda obj: obj["data"].update({"more": "x"}))
        await stage.until(lambda: "more" in stage.session.watches.tenant_object(TenantKey.OVNKUBE_CONFIG)["data"])
        await stage.until(lambda: hold or stage.condition("TenantCredentialsValid") == ("False", "WrongTenant"))
        await stage.quiet()
        stage.replace_kubeconfig(kubeconfig())
        await stage.until(lambda: len(stage.feeds) == 3 and stage.session.watches.verified_client)
        await stage.settled()
        assert stage.writes() == written


async def test_old_state_is_kept_while_new_server_is_silent(monkeypatch):
    async with opened(monkeypatch) as stage:
        await stage.start()
        await stage.settled()
        monkeypatch.setattr(resource_watches, "SYNC_TIMEOUT", 0.05)
        silent = ApiServer(host="silent.tenant.example:6443")
        await holding(silent, asyncio.Event())
        stage.tenants["https://silent.tenant.example:6443"] = silent
        stage.replace_kubeconfig(kubeconfig("https://silent.tenant.example:6443"))
        await stage.until(lambda: stage.condition("TenantClusterApiServerUnreachable")[1] == "NotProbedYet")
        stage.infra.remove(COPY)
        await stage.until(lambda: COPY in stage.infra.objects)
        assert stage.status()["topology"] == "interconnect"
        assert stage.condition("NodesMapped") == ("True", "Mapped")


UNUSABLE_KUBECONFIGS = pytest.mark.parametrize(
    ("text", "reason"), [("garbage", "KubeconfigRefused"), (None, "SecretNotFound")], ids=["refused", "deleted"]
)


async def break_kubeconfig(stage, text, reason):
    """Replace the kubeconfig with `text`, or delete its Secret, and wait until the status reports `reason`."""
    if text is None:
        stage.infra.remove(secret("tenant-kubeconfig"))
    else:
        stage.replace_kubeconfig(text)
    await stage.until(lambda: stage.condition("TenantCredentialsValid") == ("False", reason))


@UNUSABLE_KUBECONFIGS
async def test_unusable_kubeconfig_is_reported_and_copies_stay(monkeypatch, text, reason):
    async with opened(monkeypatch) as stage:
        await stage.start()
        await stage.settled()
        there = {
            ref: obj for ref, obj in stage.infra.objects.items() if ref.kind.plural in ("configmaps", "daemonsets")
        }
        await break_kubeconfig(stage, text, reason)
        assert stage.condition("TenantClusterApiServerUnreachable") == ("Unknown", "NoCredential")
        assert stage.condition("NodesMapped") == ("True", "Mapped")
        await stage.quiet(0.05)
        assert {ref: stage.infra.objects[ref] for ref in there} == there


@UNUSABLE_KUBECONFIGS
async def test_deleted_copy_is_restored_without_a_usable_kubeconfig(monkeypatch, text, reason):
    async with opened(monkeypatch) as stage:
        await stage.start()
        await stage.settled()
        data = stage.infra.objects[COPY]["data"]
        await break_kubeconfig(stage, text, reason)
        stage.infra.remove(COPY)
        await stage.until(lambda: COPY in stage.infra.objects)
        assert stage.infra.objects[COPY]["data"] == data


@UNUSABLE_KUBECONFIGS
async def test_sync_resumes_after_the_kubeconfig_is_repaired(monkeypatch, text, reason):
    async with opened(monkeypatch) as stage:
        await stage.start()
        await stage.settled()
        await break_kubeconfig(stage, text, reason)
        stage.replace_kubeconfig(kubeconfig(token="a-new-one"))
        await stage.until(lambda: stage.condition("TenantCredentialsValid") == ("True", "Valid"))
        await stage.until(lambda: stage.condition("TenantObjectsSynced") == ("True", "Synced"))


async def test_unchanged_kubeconfig_starts_no_new_watches(monkeypatch):
    async with opened(monkeypatch) as stage:
        await stage.start()
        await stage.settled()
        stage.edit(stage.infra, secret("tenant-kubeconfig"), lambda obj: obj["metadata"].update(labels={"a": "b"}))
        await stage.quiet()
        assert len(stage.feeds) == 1


@pytest.mark.parametrize("token", ["token-m4rk3r", "another-token"], ids=["same kubeconfig", "new kubeconfig"])
async def test_new_tenant_namespace_discards_cached_objects(monkeypatch, token):
    async with opened(monkeypatch, SYNC_TIMEOUT=0.05) as stage:
        await stage.start()
        await stage.settled()
        hold = asyncio.Event()
        await holding(stage.tenant, hold)
        stage.infra.put(kubeconfig_secret(kubeconfig(token=token)))
        stage.edit(stage.infra, CONFIG, lambda obj: obj["spec"].update(tenantNamespace="elsewhere"))
        await stage.until(lambda: stage.condition("TenantObjectsSynced") == ("Unknown", "TenantNotRead"))
        hold.set()
        await stage.until(lambda: stage.condition("TenantObjectsSynced")[1] == "OVNKubernetesNotFound")
        assert COPY in stage.infra.objects


# an unreachable tenant's objects do not count as deleted


async def test_unreachable_tenant_changes_only_conditions(monkeypatch):
    async with opened(monkeypatch) as stage:
        await stage.start()
        await stage.settled()
        writes, there = stage.writes(), set(stage.infra.objects)
        stage.tenant.cut(GONE)
        await stage.until(lambda: stage.condition("TenantClusterApiServerUnreachable") == ("True", "Unreachable"))
        assert stage.condition("TenantObjectsSynced") == ("Unknown", "TenantNotAnswering")
        assert (stage.writes(), set(stage.infra.objects)) == (writes, there)
        stage.tenant.remove(TENANT_CONFIG)
        stage.tenant.repair()
        await stage.until(lambda: stage.condition("TenantObjectsSynced") == ("False", "TenantObjectMissing"))
        assert COPY not in stage.infra.objects, "a complete list has now confirmed it"
        assert OPERAND in stage.infra.objects


async def test_denied_tenant_access_changes_only_conditions(monkeypatch):
    async with opened(monkeypatch) as stage:
        await stage.start()
        await stage.settled()
        writes = stage.writes()
        stage.tenant.cut(ApiError(403, "Forbidden", "no"))
        await stage.until(lambda: stage.condition("TenantObjectsSynced") == ("False", "TenantAccessDenied"))
        stage.tenant.cut(ApiError(401, "Unauthorized", "no"))
        await stage.until(lambda: stage.condition("TenantCredentialsValid") == ("False", "Unauthorized"))
        assert stage.writes() == writes


# the fast path, which copies a tenant object without a plan


def slow_plan(monkeypatch):
    """Delay the plan that follows a fast-path copy until after the end of the test."""
    monkeypatch.setattr(wakeups, "PAUSE_AFTER_COPY", 60.0)
    monkeypatch.setattr(wakeups, "COPYING_LIMIT", 60.0)


def values(stage):
    return [body["data"].get("v", "") for verb, ref, body in stage.infra.writes if verb == "apply" and ref == COPY]


async def test_changed_tenant_object_is_copied_without_a_plan(monkeypatch):
    """This includes the first change, which comes just after the copy was created."""
    async with opened(monkeypatch) as stage:
        await stage.start()
        await stage.settled()
        slow_plan(monkeypatch)
        monkeypatch.setattr(Planner, "plan", None)
        for value in "123":
            stage.edit(stage.tenant, TENANT_CONFIG, lambda obj, value=value: obj["data"].update(v=value))
            await stage.until(lambda value=value: values(stage)[-1] == value)
        assert values(stage) == ["", "1", "2", "3"]


async def test_plan_after_a_copy_updates_derived_objects(monkeypatch):
    async with opened(monkeypatch) as stage:
        await stage.start()
        await stage.settled()
        before = stage.infra.objects[OPERAND]["metadata"]["generation"]
        mtu = ('mtu="1400"', 'mtu="8900"')
        stage.edit(
            stage.tenant,
            TENANT_CONFIG,
            lambda obj: obj["data"].update({"ovnkube.conf": obj["data"]["ovnkube.conf"].replace(*mtu)}),
        )
        await stage.until(lambda: stage.infra.objects[OPERAND]["metadata"]["generation"] > before)
        assert mtu[1] in stage.infra.objects[COPY]["data"]["ovnkube.conf"]
        assert "8900" in stage.infra.objects[config_map("ovnkube-config-dpu")]["data"]["ovnkube.conf"]


async def flood(stage, seconds):
    """Change one tenant object in quick succession, and return the number of changes."""
    count, end = 0, asyncio.get_running_loop().time() + seconds
    while asyncio.get_running_loop().time() < end:
        count += 1
        stage.edit(stage.tenant, TENANT_CONFIG, lambda obj, v=str(count): obj["data"].update(v=v))
        await asyncio.sleep(0.004)
    return count


@pytest.mark.exhaustive
async def test_flood_is_copied_at_once_and_planned_afterwards(monkeypatch):
    async with opened(monkeypatch) as stage:
        await stage.start()
        await stage.settled()
        monkeypatch.setattr(wakeups, "PAUSE_AFTER_COPY", 2.0)
        monkeypatch.setattr(wakeups, "COPYING_LIMIT", 60.0)
        before = stage.session._wakeups._ended
        count = await flood(stage, 0.3)
        await stage.until(lambda: values(stage)[-1] == str(count))
        assert stage.session._wakeups._ended == before
        await stage.until(lambda: stage.session._wakeups._ended > before)


async def test_endless_flood_is_still_planned(monkeypatch):
    async with opened(monkeypatch) as stage:
        await stage.start()
        await stage.settled()
        monkeypatch.setattr(wakeups, "PAUSE_AFTER_COPY", 60.0)
        monkeypatch.setattr(wakeups, "COPYING_LIMIT", 0.05)
        before = stage.session._wakeups._ended
        for _ in range(100):
            await flood(stage, 0.1)
            if stage.session._wakeups._ended > before:
                return
        pytest.fail("ten seconds of changes, and never a plan")


@pytest.mark.exhaustive
async def test_rollout_progress_waits_for_the_end_of_a_flood(monkeypatch):
    """Otherwise each rollout would trigger the plan that starts the next one."""
    async with opened(monkeypatch) as stage:
        await stage.start()
        await stage.settled()
        monkeypatch.setattr(wakeups, "COPYING_LIMIT", 60.0)
        monkeypatch.setattr(wakeups, "PAUSE_AFTER_COPY", 2.0)
        before = stage.session._wakeups._ended
        await flood(stage, 0.05)
        stage.edit(stage.infra, OPERAND, lambda obj: obj.update(status={"updatedNumberScheduled": 0}))
        await flood(stage, 0.3)
        assert stage.session._wakeups._ended == before
        await stage.until(lambda: stage.session._wakeups._ended > before)


async def test_deleted_daemon_set_is_restored_during_a_flood(monkeypatch):
    async with opened(monkeypatch) as stage:
        await stage.start()
        await stage.settled()
        slow_plan(monkeypatch)
        count = await flood(stage, 0.02)
        await stage.until(lambda: values(stage)[-1] == str(count))
        stage.infra.remove(OPERAND)
        await stage.until(lambda: OPERAND in stage.infra.objects)


async def test_lost_tenant_is_reported_during_a_flood(monkeypatch):
    async with opened(monkeypatch) as stage:
        await stage.start()
        await stage.settled()
        slow_plan(monkeypatch)
        count = await flood(stage, 0.02)
        await stage.until(lambda: values(stage)[-1] == str(count))
        stage.tenant.cut(GONE)
        await stage.until(lambda: stage.condition("TenantClusterApiServerUnreachable") == ("True", "Unreachable"))


async def test_pool_change_is_seen_during_a_flood(monkeypatch):
    async with opened(monkeypatch) as stage:
        await stage.start()
        await stage.settled()
        slow_plan(monkeypatch)
        count = await flood(stage, 0.02)
        await stage.until(lambda: values(stage)[-1] == str(count))
        stage.edit(stage.infra, Ref(MACHINE_CONFIG_POOL, None, "dpu"), lambda obj: obj["spec"].update(paused=True))
        before = stage.session._wakeups._ended
        await stage.until(lambda: stage.session._wakeups._ended > before)


async def test_kubeconfig_change_is_seen_during_a_flood(monkeypatch):
    async with opened(monkeypatch) as stage:
        await stage.start()
        await stage.settled()
        slow_plan(monkeypatch)
        count = await flood(stage, 0.02)
        await stage.until(lambda: values(stage)[-1] == str(count))
        before = stage.session._wakeups._ended
        stage.edit(stage.infra, secret("tenant-kubeconfig"), lambda obj: obj["metadata"].update(labels={"a": "b"}))
        await stage.until(lambda: stage.session._wakeups._ended > before)


async def test_loop_exits_promptly_during_a_flood(monkeypatch):
    async with opened(monkeypatch) as stage:
        await stage.start()
        await stage.settled()
        slow_plan(monkeypatch)
        count = await flood(stage, 0.02)
        await stage.until(lambda: values(stage)[-1] == str(count))
        stage.infra.remove(CONFIG)
        async with asyncio.timeout(5):
            await stage.loops()


@pytest.mark.parametrize("how", ["never ours", "just taken over"])
async def test_fast_path_skips_foreign_objects(monkeypatch, how):
    async with opened(monkeypatch) as stage:
        if how == "never ours":
            stage.infra.put(foreign("ConfigMap", COPY.name, data={"theirs": "x"}))
        await stage.start()
        if how == "never ours":
            await stage.until(lambda: stage.condition("TenantObjectsSynced") == ("False", "ForeignObject"))
        else:
            await stage.settled()
            monkeypatch.setattr(wakeups, "PAUSE", 60.0)  # delay the plan that would notice the takeover
            stage.session.wake()
            await stage.quiet(0.02)
            stage.infra.remove(COPY)
            stage.infra.put(foreign("ConfigMap", COPY.name, data={"theirs": "x"}))
            await stage.until(lambda: "theirs" in map_at(stage.session.watches.namespace.get(COPY).object, "data"))
        theirs = stage.infra.objects[COPY]
        stage.edit(stage.tenant, TENANT_CONFIG, lambda obj: obj["data"].update(v="1"))
        await stage.quiet()
        assert stage.infra.objects[COPY] == theirs


async def test_malformed_tenant_object_is_not_copied(monkeypatch):
    async with opened(monkeypatch) as stage:
        await stage.start()
        await stage.settled()
        before = stage.infra.objects[COPY]
        stage.edit(stage.tenant, TENANT_CONFIG, lambda obj: obj["data"].pop("ovnkube.conf"))
        await stage.until(lambda: stage.condition("TenantObjectsSynced") == ("False", "TenantObjectMalformed"))
        assert stage.infra.objects[COPY] == before


async def test_outdated_step_is_skipped(monkeypatch):
    """The fast path may write a newer copy between planning and execution."""
    async with opened(monkeypatch) as stage:
        await stage.start()
        await stage.settled()
        infra, tenant = await stage.session.watches.infra_cluster(), stage.session.watches.tenant_cluster()
        live = {ref: obj for ref, obj in infra.live.items() if ref != COPY}
        plan = compose.plan(dataclasses.replace(infra, live=live), tenant, tree=stage.controller.tree)
        (step,) = plan.steps
        assert not stage.session._copies.is_outdated(step)
        slow_plan(monkeypatch)
        stage.edit(stage.tenant, TENANT_CONFIG, lambda obj: obj["data"].update(v="new"))
        await stage.until(lambda: values(stage)[-1] == "new")
        assert stage.session._copies.is_outdated(step)
        assert await stage.session._executor.execute(plan.steps) == ()
        assert stage.infra.objects[COPY]["data"]["v"] == "new"


async def test_failed_fast_copy_is_retried_and_reported(monkeypatch):
    async with opened(monkeypatch) as stage:
        await stage.start()
        await stage.settled()
        forbid(stage.infra, COPY)
        stage.edit(stage.tenant, TENANT_CONFIG, lambda obj: obj["data"].update(v="1"))
        await stage.until(lambda: stage.condition("Degraded") == ("True", "WriteFailed"))
        stage.infra.repair()
        stage.session.wake()  # skip the one-second retry delay
        await stage.until(lambda: values(stage)[-1] == "1")


# failures


async def test_failed_write_degrades_and_blocks_dependents(monkeypatch):
    async with opened(monkeypatch) as stage:
        forbid(stage.infra, COPY)
        await stage.start()
        await stage.until(lambda: stage.condition("Degraded") == ("True", "WriteFailed"))
        message = next(c["message"] for c in stage.status()["conditions"] if c["type"] == "Degraded")
        assert message == (
            f"ConfigMap {NAMESPACE}/ovnkube-config could not be written (HTTP 403 Forbidden: not allowed). "
            "The operator will retry."
        )
        assert {OPERAND, MACHINES}.isdisjoint(stage.infra.objects)
        stage.infra.repair()
        stage.session.wake()  # skip the one-second retry delay
        await stage.until(lambda: OPERAND in stage.infra.objects)
        await stage.until(lambda: stage.condition("Degraded")[0] == "False")


async def test_failed_writes_are_retried_with_backoff(monkeypatch):
    delays, wait = [], wakeups.Wakeups.wait

    async def without_delay(self, stop, delay, **options):
        delays.extend([delay] if delay and delay <= reconcile.RETRY_CAP else [])
        await wait(self, stop, delay and 0.002, **options)

    monkeypatch.setattr(wakeups.Wakeups, "wait", without_delay)
    async with opened(monkeypatch) as stage:
        forbid(stage.infra, COPY)
        await stage.start()
        await stage.until(lambda: delays.count(reconcile.RETRY_CAP) > 1)
        first = delays[0]
        assert first < 2
        assert delays == sorted(delays)
        assert len(delays) > 3
        stage.infra.repair()
        await stage.until(lambda: COPY in stage.infra.objects and stage.condition("Degraded")[0] == "False")

        delays.clear()
        forbid(stage.infra, OPERAND)
        stage.infra.remove(OPERAND)
        await stage.until(lambda: delays)
        assert delays[0] == first, "a success resets the backoff"


@pytest.mark.parametrize("error", [ApiError(500, "InternalError", "no"), GONE])
async def test_failed_status_write_is_retried(monkeypatch, caplog, error):
    async with opened(monkeypatch) as stage:
        stage.infra.refuse = lambda verb, ref: error if ref == CONFIG and verb == "patch" else None
        await stage.start()
        await stage.until(lambda: "The status could not be written" in caplog.text)
        assert OPERAND in stage.infra.objects, "the work does not wait for the report"
        assert stage.infra.events == []
        stage.infra.repair()
        stage.session.wake()
        await stage.settled()
        assert len(stage.infra.events) == len(own_conditions(stage.infra.objects[CONFIG]))


async def test_rejected_events_do_not_block_the_loop(monkeypatch, caplog):
    async with opened(monkeypatch) as stage:
        stage.infra.refuse = lambda verb, _ref: ApiError(403, "Forbidden", "no") if verb == "create" else None
        await stage.start()
        await stage.settled()
        assert "An Event could not be written" in caplog.text
        assert len(stage.reports()) == 1


async def test_loop_logs_and_survives_an_unexpected_error(monkeypatch, caplog):
    original, calls = Planner.plan, []

    def fails_once(*arguments, **more):
        calls.append(1)
        if len(calls) == 1:
            raise RuntimeError("a defect")
        return original(*arguments, **more)

    async with opened(monkeypatch) as stage:
        monkeypatch.setattr(Planner, "plan", fails_once)
        await stage.start()
        await stage.until(lambda: "This reconcile failed" in caplog.text)
        stage.session.wake()
        await stage.settled()
        assert "RuntimeError: a defect" in caplog.text


async def test_log_names_the_resource(monkeypatch, caplog):
    caplog.set_level(logging.INFO)
    from dpu_operator.report import logs

    caplog.handler.addFilter(logs._WithResource())
    async with opened(monkeypatch) as stage:
        await stage.start()
        await stage.settled()
        await stage.stop()
    ours = [record for record in caplog.records if record.name.startswith("dpu_operator")]
    assert len(ours) == 10 + len(own_conditions(stage.infra.objects[CONFIG]))
    assert {record.__dict__["resource"] for record in ours} == {f"{NAMESPACE}/cluster"}


async def test_secrets_never_reach_logs_events_or_status(monkeypatch, caplog):
    """The marker is in the kubeconfig, in the tenant's Secret, and in the API server's error message."""
    caplog.set_level(logging.DEBUG)
    mark = "m4rk3r"
    tenant = central()
    cert = copy.deepcopy(tenant.object(TenantKey.OVN_CERT))
    assert cert is not None
    cert["data"] = {"tls.crt": "bTRyazNy", "tls.key": "bTRyazNy", mark: "bTRyazNy"}
    seen = {**tenant.objects, TenantKey.OVN_CERT: Seen(Visibility.PRESENT, cert)}
    async with opened(monkeypatch, tenant=stored_objects(dataclasses.replace(tenant, objects=seen))) as stage:
        config = example_config()
        config["spec"]["ovnKubeImage"] = IMAGE
        quotes = ApiError(422, "Invalid", f"Secret is invalid: {mark} bTRyazNy")
        stage.infra.refuse = lambda verb, ref: quotes if ref == secret("ovn-cert") and verb == "apply" else None
        await stage.start(config)
        await stage.until(lambda: stage.condition("Degraded") == ("True", "WriteFailed"))
        stage.infra.repair()
        stage.session.wake()  # skip the one-second retry delay
        await stage.until(lambda: secret("ovn-cert") in stage.infra.objects)
        stage.edit(stage.infra, secret("ovn-cert"), lambda obj: obj["data"].update({"more": "bTRyazNy"}))
        await stage.until(lambda: "more" not in stage.infra.objects[secret("ovn-cert")]["data"])
        stage.replace_kubeconfig(f"{mark}: [")
        await stage.until(lambda: stage.condition("TenantCredentialsValid")[1] == "KubeconfigRefused")
        shown = json.dumps([stage.reports(), stage.infra.events]) + caplog.text
        assert mark not in shown
        assert "bTRyazNy" not in shown


# shutdown and deletion


async def test_stopped_loop_writes_nothing(monkeypatch):
    async with opened(monkeypatch) as stage:
        await stage.start()
        await stage.settled()
        await stage.stop()
        count = len(stage.infra.writes)
        stage.edit(stage.tenant, TENANT_CONFIG, lambda obj: obj["data"].update(v="1"))
        stage.infra.remove(OPERAND)
        await stage.quiet()
        assert len(stage.infra.writes) == count


async def test_cancelled_loop_cancels_its_waits(monkeypatch):
    async with opened(monkeypatch) as stage:
        await stage.start()
        await stage.settled()
        (loop,) = stage._loops
        before = asyncio.all_tasks()
        loop.cancel()
        await asyncio.gather(loop, return_exceptions=True)
        stage.session.wake = lambda: None  # so that a wake-up cannot finish the waits instead
        await asyncio.sleep(0)
        ended = before - asyncio.all_tasks()
        names = [str(getattr(task.get_coro(), "__qualname__", "")) for task in ended]
        assert (names.count("Controller.run"), names.count("Event.wait")) == (1, 2), (
            "neither on changes nor at shutdown"
        )


async def test_closed_controller_leaks_no_task(monkeypatch):
    async with opened(monkeypatch) as stage:
        before = asyncio.all_tasks()
        await stage.start()
        await stage.settled()
        await stage.close()
        await asyncio.sleep(0)
        assert asyncio.all_tasks() - before == set()


async def deleting(stage):
    await stage.stop()
    stage.edit(stage.infra, CONFIG, lambda obj: obj["metadata"].update(deletionTimestamp="2026-05-20T12:00:00Z"))
    await stage.until(lambda: stage.session.watches.config["metadata"].get("deletionTimestamp"))


def pool_without_us(stage):
    stage.edit(stage.infra, Ref(MACHINE_CONFIG_POOL, None, "dpu"), lambda obj: obj["spec"].pop("configuration", None))
    for ref in [ref for ref in stage.infra.objects if ref.kind == NODE]:
        stage.edit(stage.infra, ref, lambda obj: obj["metadata"]["labels"].pop("node-role.kubernetes.io/dpu"))


async def test_removal_deletes_machine_config_then_waits(monkeypatch):
    async with opened(monkeypatch) as stage:
        await stage.start()
        await stage.settled()
        await deleting(stage)
        assert await stage.remove()
        assert MACHINES not in stage.infra.objects
        assert stage.condition("MachineConfigApplied") == ("False", "Removing")
        pool_without_us(stage)
        await stage.quiet(0.05)
        assert await stage.remove() == ""
        assert OPERAND in stage.infra.objects, "the namespace's objects go by garbage collection"


async def test_removal_finishes_without_namespace_access(monkeypatch):
    """A terminating namespace loses the operator's RoleBinding first, and then waits for our finalizer."""
    async with opened(monkeypatch) as stage:
        config = example_config()
        config["metadata"]["deletionTimestamp"] = "2026-05-20T12:00:00Z"
        config["metadata"]["finalizers"] = ["dpu.openshift.io/finalizer"]
        namespaced = ("configmaps", "secrets", "serviceaccounts", "rolebindings")
        stage.infra.refuse = lambda verb, ref: (
            ApiError(403, "Forbidden", "no") if verb in ("list", "watch") and ref.kind.plural in namespaced else None
        )
        stage.infra.put(machine_config())
        pool_without_us(stage)
        stage.controller.updated(stage.infra.put(config))
        await stage.until(lambda: stage.controller.infra.settled and stage.session.watches.namespace.settled)
        await stage.remove()
        assert MACHINES not in stage.infra.objects
        assert await stage.remove() == ""


def machine_config():
    """Return our MachineConfig as an earlier run would have left it."""
    return next(obj for obj in World().plan().desired if obj["kind"] == "MachineConfig")


async def test_removal_does_not_need_the_tenant(monkeypatch):
    async with opened(monkeypatch) as stage:
        await stage.start()
        await stage.settled()
        stage.tenant.cut(GONE)
        await deleting(stage)
        async with asyncio.timeout(5):
            await stage.remove()
            pool_without_us(stage)
            await stage.quiet(0.05)
            assert await stage.remove() == ""


async def test_terminating_namespace_uses_the_last_kubeconfig(monkeypatch):
    """Releasing the hosts needs it, and the Secret may be gone before the operator sees the namespace's deletion."""
    async with opened(monkeypatch) as stage:
        await stage.start()
        await stage.settled()
        stage.edit(stage.infra, CONFIG, lambda config: config["spec"].update(maintenance={"drainHosts": "Enabled"}))
        stage.infra.remove(secret("tenant-kubeconfig"))
        await stage.until(lambda: stage.condition("TenantCredentialsValid") == ("False", "SecretNotFound"))
        watches = stage.session.watches
        infra = await watches.infra_cluster()
        assert watches.tenant_access(infra) is None, "deleting only the Secret is treated as intentional"
        terminating = Seen(Visibility.PRESENT, {"metadata": {"deletionTimestamp": "2026-05-20T12:00:00Z"}})
        assert (
            watches.tenant_access(dataclasses.replace(infra, namespace_object=terminating)).host
            == "api.tenant.example:6443"
        )


async def test_removal_reports_and_retries_a_failed_deletion(monkeypatch):
    async with opened(monkeypatch) as stage:
        await stage.start()
        await stage.settled()
        await deleting(stage)
        stage.infra.refuse = lambda _verb, ref: GONE if ref == CONFIG else None
        assert await stage.remove(), "a failed status write does not block the removal"
        assert MACHINES not in stage.infra.objects
        stage.infra.put(machine_config())
        pools = stage.controller.infra.pools
        assert isinstance(pools, MachineConfigPools)
        await stage.until(lambda: any(pools.machine_configs))
        forbid(stage.infra, MACHINES, verb="delete")
        assert await stage.remove() == f"{MACHINES} could not be deleted (HTTP 403 Forbidden: not allowed)."
        assert stage.condition("Degraded") == ("True", "WriteFailed")
        stage.infra.repair()
        await stage.remove()
        assert MACHINES not in stage.infra.objects


async def test_removal_waits_for_first_infra_responses(monkeypatch):
    async with opened(monkeypatch) as stage:
        hold = asyncio.Event()
        await holding(stage.infra, hold)
        stage.controller.updated(stage.infra.put(example_config()))
        assert "first responses" in await stage.remove()
        hold.set()


async def test_terminating_resource_is_not_reconciled(monkeypatch):
    """Otherwise the MachineConfig that the removal deleted would be recreated."""
    async with opened(monkeypatch) as stage:
        config = example_config()
        config["metadata"]["deletionTimestamp"] = "2026-05-20T12:00:00Z"
        await stage.start(config)
        await stage.until(lambda: stage.session._wakeups._ended)
        await stage.until(lambda: stage.controller.infra.settled and stage.session.watches.namespace.settled)
        stage.session.wake()
        await stage.quiet()
        assert stage.infra.writes == []


async def test_force_deleted_resource_stops_its_loop_cleanly(monkeypatch, caplog):
    async with opened(monkeypatch) as stage:
        await stage.start()
        await stage.settled()
        count = len(stage.infra.writes)
        stage.infra.remove(CONFIG)
        await stage.until(lambda: not stage.controller._reconcilers)
        async with asyncio.timeout(60):
            await stage.loops()
        stage.infra.remove(OPERAND)
        await stage.quiet()
        assert len(stage.infra.writes) == count
        assert "Please report" not in caplog.text


# other infra cluster objects that the loop reads


async def test_unlabelled_foreign_machine_config_is_tracked(monkeypatch):
    """The watch selects on our label, so it alone would never report a foreign MachineConfig or its deletion."""
    async with opened(monkeypatch) as stage:
        theirs = {
            "apiVersion": MACHINE_CONFIG.api_version,
            "kind": "MachineConfig",
            "metadata": {"name": MACHINES.name},
        }
        stage.infra.put(theirs)
        await stage.start()
        await stage.until(lambda: stage.condition("MachineConfigApplied") == ("False", "MachineConfigForeign"))
        await stage.settled()
        assert "spec" not in stage.infra.objects[MACHINES]
        stage.infra.remove(MACHINES)
        await stage.until(lambda: stage.infra.objects.get(MACHINES, {}).get("spec"))
        stage.infra.remove(MACHINES)
        await stage.until(lambda: stage.infra.objects.get(MACHINES, {}).get("spec"))


async def test_rendered_machine_config_is_read_once(monkeypatch):
    """Its name ends in a hash of its content, so it can be cached."""
    async with opened(monkeypatch) as stage:
        name = Ref(MACHINE_CONFIG, None, "rendered-dpu-1")
        read = []

        async def gate(ref):
            read.append(ref)

        stage.infra.read_gate = gate
        stage.infra.put(
            {"apiVersion": MACHINE_CONFIG.api_version, "kind": "MachineConfig", "metadata": {"name": name.name}}
        )
        pool = Ref(MACHINE_CONFIG_POOL, None, "dpu")
        source = {"name": name.name, "source": [{"name": MACHINES.name}]}
        stage.edit(stage.infra, pool, lambda obj: obj["spec"].update(configuration=source))
        await stage.start()
        await stage.settled()
        for _ in range(3):
            before = stage.session._wakeups._ended
            stage.session.wake()
            await stage.until(lambda before=before: stage.session._wakeups._ended > before)
        assert read.count(name) == 1
        assert "does not have" in stage.status()["conditions"][0]["message"]


async def test_each_pools_rendered_config_is_read_once(monkeypatch):
    async with opened(monkeypatch) as stage:
        read = []

        async def gate(ref):
            read.append(ref)

        names = [f"dpu-{number}" for number in range(20)]
        for name in names:
            meta = {"name": f"rendered-{name}"}
            stage.infra.put({"apiVersion": MACHINE_CONFIG.api_version, "kind": "MachineConfig", "metadata": meta})
            pool = copy.deepcopy(stage.infra.objects[Ref(MACHINE_CONFIG_POOL, None, "dpu")])
            pool["metadata"], pool["spec"]["configuration"] = {"name": name}, meta
            stage.infra.put(pool)
        await stage.start()
        await stage.settled()
        stage.infra.read_gate = gate
        pools = stage.controller.infra.pools
        for _ in range(3):
            for name in names:
                rendered = Ref(MACHINE_CONFIG, None, f"rendered-{name}")
                assert (await pools.observe(name, lambda _: ()))[rendered].objects
        assert [ref.name for ref in read if ref.name.startswith("rendered-")] == [f"rendered-{name}" for name in names]


@pytest.mark.parametrize(
    ("error", "reason"), [(ApiError(403, "Forbidden", "no"), "Forbidden"), (GONE, "NotObservedYet")]
)
async def test_unreadable_machine_config_is_not_absent(monkeypatch, error, reason):
    async with opened(monkeypatch) as stage:
        stage.infra.refuse = lambda verb, ref: error if verb == "get" and ref.kind == MACHINE_CONFIG else None
        pool = Ref(MACHINE_CONFIG_POOL, None, "dpu")
        source = {"name": "rendered-dpu-1", "source": [{"name": MACHINES.name}]}
        stage.edit(stage.infra, pool, lambda obj: obj["spec"].update(configuration=source))
        await stage.start()
        await stage.until(lambda: stage.condition("MachineConfigApplied")[0] == "Unknown")
        assert stage.writes() == [], "nothing is done while the current state is unknown"
        stage.infra.put(machine_config())
        await stage.until(lambda: stage.condition("MachineConfigApplied") == ("Unknown", reason))


async def test_node_kubeconfig_is_validated_too(monkeypatch):
    async with opened(monkeypatch) as stage:
        config = example_config()
        config["spec"]["nodeKubeConfigFile"] = "node-kubeconfig"
        await stage.start(config)
        await stage.until(lambda: stage.condition("TenantCredentialsValid") == ("False", "SecretNotFound"))
        stage.infra.put(kubeconfig_secret("garbage", "node-kubeconfig"))
        await stage.until(lambda: stage.condition("TenantCredentialsValid") == ("False", "KubeconfigRefused"))
        stage.infra.put(kubeconfig_secret(kubeconfig(), "node-kubeconfig"))
        await stage.until(lambda: stage.condition("TenantCredentialsValid") == ("True", "Valid"))
        assert len(stage.feeds) == 1, "it is for the DPUs, and not used here"


# several resources


async def test_newer_resource_waits_for_the_older_ones_pool(monkeypatch):
    async with opened(monkeypatch) as stage:
        stage.infra.put(
            {**kubeconfig_secret(kubeconfig()), "metadata": {"name": "tenant-kubeconfig", "namespace": "tenant-2"}}
        )
        other = Ref(CONFIG.kind, "tenant-2", "second")
        await stage.start(example_config(), second())
        await stage.settled()
        await stage.until(lambda: stage.condition("Degraded", other) == ("True", "PoolConflict"))
        assert not [
            ref for ref in stage.infra.objects if ref.namespace == "tenant-2" and ref.kind.plural == "configmaps"
        ]
        stage.infra.remove(CONFIG)
        stage.infra.remove(MACHINES)
        await stage.until(lambda: stage.condition("TenantObjectsSynced", other) == ("True", "Synced"))
        await stage.until(lambda: MACHINES in stage.infra.objects)
        owner = stage.infra.objects[MACHINES]["metadata"]["annotations"][OWNER_ANNOTATION]
        assert owner == "tenant-2/second"


@pytest.mark.parametrize("same_tenant", [True, False])
async def test_host_of_two_resources_is_reported(monkeypatch, same_tenant):
    async with opened(monkeypatch) as stage:
        server = "https://api.tenant.example:6443" if same_tenant else "https://other.example:6443"
        other_tenant(stage).put(stage.tenant.objects[Ref(NODE, None, "dpu-host-0")])
        metadata = {"name": "tenant-kubeconfig", "namespace": "tenant-2"}
        stage.infra.put({**kubeconfig_secret(kubeconfig(server)), "metadata": metadata})
        pool, dpu = (copy.deepcopy(stage.infra.objects[ref]) for ref in (POOL, Ref(NODE, None, "dpu-0")))
        pool["metadata"], pool["spec"]["nodeSelector"] = {"name": "other"}, {"matchLabels": {"pool": "other"}}
        dpu["metadata"] |= {"name": "dpu-9", "uid": "9", "labels": {"pool": "other", DPU_LABEL: ""}}
        config, other = second(), Ref(CONFIG.kind, "tenant-2", "second")
        config["spec"]["poolName"] = "other"
        stage.infra.put(pool)
        stage.infra.put(dpu)
        await stage.start(example_config(), config)
        expected = ("False", "TenantNodeShared") if same_tenant else ("True", "Mapped")
        await stage.until(lambda: stage.condition("NodesMapped", other) == expected)
        await stage.quiet()
        await stage.until(lambda: stage.condition("NodesMapped") == expected)
        assert ("dpu-host-0, and so is a DPU of tenant-2/second" in str(stage.status()["findings"])) is same_tenant
        stage.infra.remove(other)
        await stage.until(lambda: stage.condition("NodesMapped") == ("True", "Mapped"))


async def test_spec_change_wakes_but_status_change_does_not(monkeypatch):
    async with opened(monkeypatch) as stage:
        await stage.start()
        await stage.settled()
        woken = []
        monkeypatch.setattr(stage.session, "wake", lambda: woken.append(1))
        stage.edit(stage.infra, CONFIG, lambda obj: obj["status"].update(topology="x"))
        await stage.quiet(0.05)
        assert woken == []
        stage.edit(stage.infra, CONFIG, lambda obj: obj["spec"]["hostConfig"].update(bridge="br-x"))
        await stage.until(lambda: woken)


async def test_node_deletion_wakes_but_heartbeat_does_not(monkeypatch):
    """Each wake-up is attributed to the event that its watch is handling, so those of the start-up do not count."""
    events, causes, advance = {}, [], ListWatch._advance
    images = [{"names": ["reported-with-a-heartbeat"]}]

    def record_event(watch, obj):
        events.setdefault(asyncio.current_task(), []).append(copy.deepcopy(obj))
        advance(watch, obj)

    def heartbeats(objects):
        return [obj["metadata"]["name"] for obj in objects if map_at(obj, "status").get("images") == images]

    monkeypatch.setattr(ListWatch, "_advance", record_event)
    async with opened(monkeypatch) as stage:
        await stage.start()
        await stage.until(lambda: stage.condition("NodesMapped") == ("True", "Mapped"))
        wake = stage.session._wakeups._any.set

        def record_cause():
            causes.extend(events.get(asyncio.current_task(), [])[-1:])
            wake()

        monkeypatch.setattr(stage.session._wakeups._any, "set", record_cause)
        nodes = [(server, ref) for server in (stage.infra, stage.tenant) for ref in server.objects if ref.kind == NODE]
        for server, ref in nodes:
            stage.edit(server, ref, lambda obj: obj["status"].update(images=images))
        await stage.until(lambda: sum(len(heartbeats(seen)) for seen in events.values()) >= len(nodes))
        assert heartbeats(causes) == []
        stage.infra.remove(Ref(NODE, None, "dpu-2"))
        await stage.until(lambda: stage.status()["dpus"]["total"] == 2)
        assert set(heartbeats(causes)) == {"dpu-2"}, "the deleted Node still has its last status"
