"""Kill the operator after each write of a first reconcile. The next start must reach the same final state."""

import asyncio
import json
import re
import urllib.parse
from collections import Counter, defaultdict
from contextlib import ExitStack, suppress

import pytest

from dpu_operator.model.objects import HASH_ANNOTATION
from tests.cluster import health
from tests.cluster.spaces import events_recorded, machine_config, resource, settled, spaces, statuses, writes_since
from tools.lab.cluster import audit
from tools.lab.cluster.client import kind_of, name_of
from tools.lab.cluster.writegate import WriteGate
from tools.lab.stage import CONFIG, Stage
from tools.programs.errors import LabError
from tools.programs.waiting import eventually

pytestmark = pytest.mark.long

MOST = 60
"""Upper bound for the writes of a first reconcile. It makes 25 to 30, depending on the timing of pool updates."""
SPACES = [f"crash-{number:02}" for number in range(MOST)]
AT_ONCE = 6
"""Resources created per batch. With more, they slow each other down and report extra intermediate states."""
_SPACE = re.compile(r"/namespaces/(crash-\d\d)/|/machineconfigs/99-(crash-\d\d)-")

Write = tuple[str, str]
"""Method and path."""


def space_for_path(path):
    """Return the test space that a write belongs to, or ''."""
    found = _SPACE.search(path)
    return (found[1] or found[2]) if found else ""


class QuotaGate(WriteGate):
    """A write gate with a separate quota per space, taken from its name: crash-07 gets 7 writes.

    The resources share no objects, so killing one operator once covers a crash after 0, 1, 2, … writes.
    """

    def __init__(self, cluster, token):
        super().__init__(cluster, token)
        self.done = defaultdict(list)
        """The completed writes of each space."""
        self.held = set()
        self._let_in = Counter()

    def stopped(self, space):
        """Return whether the space has used its quota and a further write is blocked."""
        return space in self.held and len(self.done[space]) == int(space[-2:])

    def _counts(self, request):
        return False  # disable the base class's counting; `_handle` counts per space

    async def _handle(self, request):
        space = space_for_path(request.path) if super()._counts(request) else ""
        if not space:
            return await super()._handle(request)
        if self._let_in[space] >= int(space[-2:]):
            self.held.add(space)
            await asyncio.Event().wait()  # block until the operator is killed
        self._let_in[space] += 1
        response = await super()._handle(request)
        self.done[space].append((request.method, request.path))
        return response


@pytest.fixture
def cleanup(idle):
    """An ExitStack that cleans up the test's spaces."""
    with ExitStack() as opened:
        yield opened


def test_converges_after_a_kill_at_any_write(idle, cleanup, tmp_path):
    stopped, whole = killed_after_each_write(idle, cleanup, tmp_path)
    assert {space: len(writes) for space, writes in stopped.items()} == {space: int(space[-2:]) for space in stopped}
    assert int(whole[-2:]) > 20, "too few writes to cover the objects, the status and the Events"

    restarted = audit.now()
    idle.process.start()
    for space in [*stopped, whole]:
        idle.wait(lambda space=space: settled(idle, space), f"{space} to settle", timeout=60)

    expected = normalized_objects(idle, whole)
    for space in stopped:
        with suppress(LabError):
            eventually(lambda space=space: normalized_objects(idle, space) == expected, "the last report", timeout=5)
        assert normalized_objects(idle, space) == expected, f"{space} differs from the result of an uninterrupted run"
    log, user = idle.lab.infra.audit_log, idle.account.user
    after = [
        (each.verb, urllib.parse.urlsplit(each.uri).path) for each in audit.writes(log, user=user, since=restarted)
    ]
    assert not [write for write in after if space_for_path(write[1]) == whole], "a completed write was repeated"
    before = [write for writes in stopped.values() for write in writes]
    count = Counter(path for _, path in before + after if is_object(path))
    assert not [path for path, times in count.items() if times > 1], "an up-to-date object was rewritten"
    assert {verb for verb, _ in after} == {"patch", "create"}


def test_restart_of_settled_operator_writes_nothing(idle):
    health.start_and_wait(idle)
    idle.wait(lambda: events_recorded(idle, "tenant-1"), "its Events, which are written last")
    before, mark = statuses(idle), audit.now()
    idle.process.restart()
    assert writes_since(idle, mark, before) == []


def killed_after_each_write(stage, cleanup, folder):
    """Create a resource in each space until one finishes within its quota, then kill the operator.

    Return the completed writes of each blocked space, and the name of a space that was not blocked.
    """
    with QuotaGate(stage.lab.infra, stage.account.token()) as gate:
        gated = Stage(stage.lab, folder)
        gated.account.write_kubeconfig(gated.kubeconfig, gate.access())
        gated.process.start()
        try:
            for first in range(0, MOST, AT_ONCE):
                batch = SPACES[first : first + AT_ONCE]
                cleanup.enter_context(spaces(stage, batch))
                for space in batch:
                    stage.lab.infra.admin.create(resource(space))
                for space in batch:
                    gated.wait(lambda space=space: gate.stopped(space) or finished(gated, space), f"{space} to stop")
                undisturbed = [space for space in batch if space not in gate.held]
                if undisturbed:
                    break
        finally:
            gated.process.kill()
        assert undisturbed, f"a first reconcile makes {MOST} writes or more: raise MOST"
        return {space: list(gate.done[space]) for space in SPACES if space in gate.held}, undisturbed[0]


def finished(stage, space):
    """Return whether the operator has nothing left to write for the space."""
    return settled(stage, space) and events_recorded(stage, space)


def is_object(path):
    """Return whether a write is for an object or the finalizer, as opposed to a status or an Event."""
    return not path.endswith(("/status", "/events"))


def normalized_objects(stage, space):
    """Return a space's objects, MachineConfig and status as JSON, normalized so that spaces can be compared."""
    admin = stage.lab.infra.admin
    items = [item for kind in health.MADE_KINDS for item in admin.list(kind, space)]
    items += [item for item in admin.list(health.MACHINE_CONFIG) if name_of(item) == machine_config(space)]
    items += admin.list(CONFIG, space)
    bare = [_strip_volatile_fields(item) for item in sorted(items, key=lambda item: (kind_of(item), name_of(item)))]
    text = json.dumps(bare, indent=1, sort_keys=True).replace(space, "SPACE")
    return re.sub(r"rendered-SPACE-[0-9a-f]{32}", "RENDERED", text)


def _strip_volatile_fields(item):
    """Strip the fields that differ between equivalent objects: UIDs, versions, times and hashes of them."""
    dropped = ("uid", "resourceVersion", "creationTimestamp", "managedFields", "generation")
    meta = {key: value for key, value in item["metadata"].items() if key not in dropped}
    notes = {key: value for key, value in meta.get("annotations", {}).items() if key != HASH_ANNOTATION}
    meta |= {"annotations": notes, "ownerReferences": [each | {"uid": ""} for each in meta.get("ownerReferences", [])]}
    conditions = [each | {"lastTransitionTime": ""} for each in item.get("status", {}).get("conditions", [])]
    status = {"status": item["status"] | {"conditions": conditions}} if "status" in item else {}
    return {**item, "metadata": meta, **status}
