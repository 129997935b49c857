"""The executor writes dependencies first, leaves foreign objects alone, and never logs a Secret's content."""

import asyncio
import gc
import logging
from typing import Any, cast

import pytest

from dpu_operator.apply import executor
from dpu_operator.apply.executor import Executor, FailedStep
from dpu_operator.kube.errors import ApiError, Unreachable
from dpu_operator.model.kinds import CONFIG_MAP, DAEMON_SET, MACHINE_CONFIG, SECRET, Kind
from dpu_operator.model.objects import Ref
from dpu_operator.model.planned import Apply, Delete
from tests.unit.operator.api_server import ApiServer
from tests.unit.operator.example_world import NAMESPACE
from tools import yamlfiles
from tools.programs.directories import REPOSITORY

MARK = "bTRyazNy"
"""The Secret's content, which must not appear in any message."""

INPUT, OTHER = Ref(CONFIG_MAP, NAMESPACE, "input"), Ref(CONFIG_MAP, NAMESPACE, "other")
CERT = Ref(SECRET, NAMESPACE, "ovn-cert")
USER = Ref(DAEMON_SET, NAMESPACE, "user")
MACHINES = Ref(MACHINE_CONFIG, None, "99-dpu")


def object_for(ref, **content):
    meta = {"name": ref.name} | ({"namespace": ref.namespace} if ref.namespace else {})
    made = {"apiVersion": ref.kind.api_version, "kind": ref.kind.kind, "metadata": meta, **content}
    return made | {"spec": {}} if ref.kind == DAEMON_SET else made


def step(ref, **more):
    return Apply(ref, object_for(ref, **more.pop("content", {})), "It does not exist.", **more)


class Run:
    """One execution and the writes that it reported."""

    def __init__(self, server=None):
        self.server = server or ApiServer()
        self.wrote = []
        self._outdated = ()
        self.executor = Executor(
            cast("Any", self.server),
            wrote=lambda ref, obj: self.wrote.append((ref, obj)),
            outdated=lambda s: s.ref in self._outdated,
        )

    async def __call__(self, *steps, outdated=()):
        self._outdated = outdated
        return await self.executor.execute(steps)

    def fails(self, ref, error):
        self.server.refuse = lambda _verb, r: error if r == ref else None


async def test_dependents_are_written_last():
    run = Run()
    assert await run(step(USER), step(MACHINES), step(CERT), step(INPUT)) == ()
    places = [ref for _, ref, _ in run.server.writes]
    assert set(places[:2]) == {CERT, INPUT}
    assert set(places[2:]) == {USER, MACHINES}


async def test_dependents_wait_for_all_inputs():
    run, hold = Run(), asyncio.Event()

    async def gate(ref):
        if ref == INPUT:
            await hold.wait()

    run.server.gate = gate
    task = asyncio.create_task(run(step(USER), step(INPUT), step(OTHER)))
    for _ in range(20):
        await asyncio.sleep(0)
    assert [ref for _, ref, _ in run.server.writes] == [OTHER], "independent steps run concurrently"
    hold.set()
    await task
    assert run.server.writes[-1][1] == USER


async def test_concurrency_is_limited_and_cancellation_stops_new_steps():
    run, under_way = Run(), []

    async def gate(ref):
        under_way.append(ref)
        await asyncio.Event().wait()

    run.server.gate = gate
    task = asyncio.create_task(run(*(step(Ref(CONFIG_MAP, NAMESPACE, f"n{n}")) for n in range(9))))
    for _ in range(20):
        await asyncio.sleep(0)
    assert len(under_way) == executor.WRITES_AT_ONCE
    task.cancel()
    await asyncio.gather(task, return_exceptions=True)
    gc.collect()  # a coroutine that was never awaited would warn here
    assert len(under_way) == executor.WRITES_AT_ONCE
    assert run.server.writes == []


async def test_failed_input_skips_only_dependents():
    run = Run()
    run.fails(INPUT, ApiError(403, "Forbidden", "no"))
    failures = await run(step(INPUT), step(OTHER), step(USER), step(MACHINES))
    assert [failure.step.ref for failure in failures] == [INPUT]
    assert [ref for ref, _ in run.wrote] == [OTHER]


async def test_each_result_is_reported():
    server = ApiServer([object_for(OTHER)])
    uid = server.objects[OTHER]["metadata"]["uid"]
    run = Run(server)
    await run(step(INPUT), Delete(OTHER, uid, "It is no longer needed."))
    reported = dict(run.wrote)
    assert reported[OTHER] is None
    assert (reported[INPUT] or {})["metadata"]["resourceVersion"]


async def test_immutable_object_is_deleted_by_uid_and_recreated():
    server = ApiServer([object_for(CERT)])
    uid = server.objects[CERT]["metadata"]["uid"]
    run = Run(server)
    assert await run(step(CERT, replaces=True, recreate=True, uid=uid)) == ()
    assert [verb for verb, _, _ in server.writes] == ["delete", "apply"]
    assert server.objects[CERT]["metadata"]["uid"] != uid
    another = Run(ApiServer([object_for(CERT)]))
    assert len(await another(step(CERT, replaces=True, recreate=True, uid="another-uid"))) == 1
    assert [verb for verb, _, _ in another.server.writes] == ["delete"], "nothing is written after the rejected write"
    assert CERT in another.server.objects


async def test_outdated_step_is_skipped():
    run = Run()
    assert await run(step(INPUT), step(OTHER), outdated=(INPUT,)) == ()
    assert [ref for _, ref, _ in run.server.writes] == [OTHER]


async def test_timeout_is_a_failure_without_a_result():
    run = Run()
    run.fails(INPUT, Unreachable("timed out after 10 s", sent=True))
    (failure,) = await run(step(INPUT))
    assert failure.message == f"ConfigMap {NAMESPACE}/input could not be written (timed out after 10 s)."
    assert run.wrote == []


async def test_failed_deletion_is_described_as_a_deletion():
    run = Run(ApiServer([object_for(INPUT)]))
    run.fails(INPUT, ApiError(403, "Forbidden", "no."))
    (failure,) = await run(Delete(INPUT, "uid-1", "It is no longer needed."))
    assert failure.message == f"ConfigMap {NAMESPACE}/input could not be deleted (HTTP 403 Forbidden: no)."


@pytest.mark.parametrize("ref", [INPUT, CERT], ids=str)
def test_denied_owner_reference_names_the_role_to_update(ref):
    error = ApiError(403, "Forbidden", f"{MARK} is forbidden: cannot set an ownerRef on a resource you can't delete: ,")
    message = FailedStep(step(ref), error).message
    assert "Update ClusterRole dpu-network-operator-tenant" in message
    assert MARK not in message


@pytest.mark.parametrize("ref", [INPUT, CERT], ids=str)
def test_denied_name_points_to_the_outdated_policy(ref):
    policy = yamlfiles.everything(REPOSITORY / "charts/dpu-network-operator/policies/admission.yaml")[0]
    denial = policy["spec"]["validations"][0]["message"]
    message = FailedStep(step(ref), ApiError(422, "Invalid", f"{MARK} denied request: {denial}")).message
    assert "Apply policies/admission.yaml" in message
    assert MARK not in message


async def test_deleting_a_missing_object_succeeds():
    run = Run()
    assert await run(Delete(INPUT, "uid-1", "It is no longer needed.")) == ()
    assert run.wrote == [(INPUT, None)]


async def test_replaced_object_is_not_deleted():
    run = Run(ApiServer([object_for(INPUT)]))
    (failure,) = await run(Delete(INPUT, "uid-of-the-one-before", "It is no longer needed."))
    assert "409" in failure.message
    assert INPUT in run.server.objects


@pytest.mark.parametrize("replaces", [False, True])
async def test_force_is_used_only_for_our_objects(*, replaces):
    requests = []

    class Server(ApiServer):
        async def apply(self, ref, obj, *, force=True):
            requests.append(force)
            return await super().apply(ref, obj, force=force)

    await Run(Server())(step(INPUT, replaces=replaces))
    assert requests == [replaces]


async def test_update_has_a_uid_precondition():
    bodies = []

    class Server(ApiServer):
        async def apply(self, ref, obj, *, force=True):
            bodies.append(obj)
            return await super().apply(ref, obj, force=force)

    run = Run(Server([object_for(INPUT)]))
    uid = run.server.objects[INPUT]["metadata"]["uid"]
    planned = step(INPUT, replaces=True, uid=uid)
    assert await run(planned) == ()
    assert [body["metadata"].get("uid") for body in bodies] == [uid]
    assert "uid" not in planned.object["metadata"], "executing a plan does not modify it"


async def test_concurrently_created_object_is_not_overwritten():
    theirs = object_for(INPUT, data={"a": "theirs"})
    run = Run(ApiServer([theirs]))
    before = run.server.objects[INPUT]
    (failure,) = await run(step(INPUT, content={"data": {"a": "ours"}}))
    assert isinstance(failure.error, ApiError)
    assert failure.error.conflict
    assert run.server.objects[INPUT] == before


@pytest.mark.parametrize(
    ("ref", "desired", "live"),
    [
        (INPUT, {"data": {"a": "1"}}, {"data": {"a": "1", "more": "x"}}),
        (INPUT, {"data": {"a": "1"}}, {"data": {"a": "1"}, "binaryData": {"more": "eA=="}}),
        (INPUT, {"binaryData": {"a": "eA=="}}, {"binaryData": {"a": "eA=="}, "data": {"more": "x"}}),
        (INPUT, {}, {"data": {"more": "x"}}),
        (INPUT, {"binaryData": {"more": "eA=="}}, {"data": {"more": "x"}}),
        (CERT, {"data": {"a": "eA=="}}, {"data": {"a": "eA==", "more": "eA=="}}),
    ],
)
async def test_extra_keys_are_removed_from_a_copy(ref, desired, live):
    server = ApiServer([object_for(ref, **live)])
    assert await Run(server)(step(ref, content=desired, replaces=True, drop_keys=("more",))) == ()
    after = server.objects[ref]
    assert {field: after.get(field) for field in ("data", "binaryData")} == {
        field: desired.get(field) for field in ("data", "binaryData")
    }


async def test_secret_is_not_patched_in_binary_data():
    server = ApiServer([object_for(CERT, data={"more": "eA=="})])
    await Run(server)(step(CERT, content={"data": {"a": "eA=="}}, replaces=True, drop_keys=("more",)))
    assert server.writes[0][2] == {"data": {"more": None}}


async def test_step_without_extra_keys_is_one_request():
    run = Run()
    await run(step(INPUT))
    assert run.server.written() == [f"apply {INPUT}"]


QUOTES = f'Secret "ovn-cert" is invalid: data[tls.key]: Invalid value: "{MARK}"'


@pytest.mark.parametrize("status", [400, 403, 409, 422, 500])
async def test_server_message_about_a_secret_is_omitted(status, caplog):
    caplog.set_level(logging.DEBUG)
    run = Run()
    run.fails(CERT, ApiError(status, "Invalid", QUOTES))
    failures = await run(step(CERT, content={"data": {"tls.key": MARK}}))
    assert failures[0].message == f"Secret {NAMESPACE}/ovn-cert could not be written (HTTP {status} Invalid)."
    assert MARK not in caplog.text
    assert MARK not in failures[0].message


async def test_server_message_about_a_secret_deletion_is_omitted(caplog):
    caplog.set_level(logging.DEBUG)
    run = Run(ApiServer([object_for(CERT)]))
    run.fails(CERT, ApiError(422, "Invalid", QUOTES))
    (failure,) = await run(Delete(CERT, "uid-1", "It is no longer needed."))
    assert MARK not in failure.message + caplog.text


async def test_success_is_logged_without_content(caplog):
    caplog.set_level(logging.DEBUG)
    run = Run()
    await run(step(CERT, content={"data": {"tls.key": MARK}}))
    assert caplog.messages == [f"Secret {NAMESPACE}/ovn-cert: It does not exist."]


async def test_other_kind_named_secret_keeps_its_message():
    other = Kind("example.com", "v1", "secrets", "Secret")
    failure = FailedStep(step(Ref(other, NAMESPACE, "x")), ApiError(403, "Forbidden", "no"))
    assert failure.message.endswith("could not be written (HTTP 403 Forbidden: no).")


async def test_apply_works_without_an_executor():
    server = ApiServer()
    response = await executor.apply(step(INPUT), cast("Any", server))
    assert response["metadata"]["uid"]
