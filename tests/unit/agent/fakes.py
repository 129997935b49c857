"""A machine whose parts do what `model.py` says, or fail, hang and lie as told; a clock that only moves when asked."""

from collections.abc import Callable
from dataclasses import dataclass, field, replace

from dpu_agent.loop.reconciler import DpuReconciler
from dpu_agent.loop.retries import Retries
from dpu_agent.machine import Machine, MachineError, Wake
from dpu_agent.model.decision import Stage
from dpu_agent.model.observation import Observation
from dpu_agent.model.steps import (
    Action,
    AddPort,
    InstallRules,
    MovePort,
    NameUplink,
    RecreatePort,
    RemovePort,
    RestartVswitchd,
    SetLink,
    SetOffload,
    SetSwitchdev,
    Step,
    TriggerUdev,
)
from dpu_agent.plan.compose import plan
from dpu_agent.plan.verdict import verdict
from dpu_shared.host_config import PATH
from tests.unit.agent import worlds as w
from tests.unit.agent.model import after

BUSY = MachineError("Can't change mode, E-Switch is busy.", "Take the flows away.", errno=16)
REFUSED = MachineError("Operation not supported.", "Change the card's mode.", errno=95, terminal=True)


class Clock:
    """Monotonic seconds."""

    def __init__(self):
        self.now = 1000.0

    def __call__(self):
        return self.now

    def wait(self, seconds):
        self.now += seconds
        return False


@dataclass
class Watch:
    """A source of events."""

    wake: Wake
    alive: bool = True
    closed: bool = False

    def close(self):
        self.closed = True
        self.alive = False


def _does_nothing(_action):
    return None


@dataclass
class Part:
    """Every part of a machine at once: each call is the step that it serves."""

    world: Observation
    calls: list[Action] = field(default_factory=list)
    before: Callable[[Action], None] = _does_nothing
    """May raise or block: the part says no, or hangs."""
    lies: set[type] = field(default_factory=set)
    """Actions that are accepted and have no effect."""
    lost: set[type] = field(default_factory=set)
    """Actions that have their effect, yet whose answer is lost."""
    watches: dict[str, list[Watch]] = field(default_factory=dict)
    unwatchable: dict[str, MachineError] = field(default_factory=dict)
    queued: MachineError | None = None
    """Why udev does not come to an end with what it has to do."""
    to_come: int = 0
    """How often systemd still says that the boot's early stage has to come or to end."""
    looks: int = 0
    looked: Callable[[Observation], Observation] = lambda world: world
    """What a look shows of the world."""
    closed: bool = False

    def act(self, action):
        self.calls.append(action)
        self.before(action)
        if type(action) not in self.lies:
            self.world = after(self.world, Step(action, ""))
        if type(action) in self.lost:
            raise MachineError("The answer was lost.", "Look again.")

    def observe(self, _machine, configuration):
        self.looks += 1
        return self.looked(replace(self.world, configuration=configuration))

    def emit(self, source):
        for watch in self.watches[source]:
            watch.wake(source)

    def machine(self):
        parts = {name: _Face(self, name) for name in Machine.__dataclass_fields__}
        return Machine(**parts)  # one face for all Protocols


class _Face:
    def __init__(self, part, name):
        self._part = part
        self._name = name

    def set_switchdev(self, function):
        self._part.act(SetSwitchdev(function))

    def set_offload(self, *, enabled, under):
        assert under == self.vswitchd()
        self._part.act(SetOffload(enabled=enabled))

    def vswitchd(self):
        return self._part.world.ovs.vswitchd if self._part.world.ovs else ""

    def add_port(self, bridge, netdev):
        self._part.act(AddPort(bridge, netdev))

    def move_port(self, source, bridge, netdev):
        self._part.act(MovePort(source, bridge, netdev))

    def recreate_port(self, bridge, netdev):
        self._part.act(RecreatePort(bridge, netdev))

    def remove_port(self, bridge, port):
        self._part.act(RemovePort(bridge, port))

    def set_uplink(self, bridge, uplink):
        self._part.act(NameUplink(bridge, uplink))

    def install_rules(self):
        self._part.act(InstallRules())

    def trigger(self, netdev):
        self._part.act(TriggerUdev(netdev))

    def settle(self):
        if self._part.queued:
            raise self._part.queued

    def set_link(self, netdev, *, up, mtu):
        self._part.act(SetLink(netdev, up=up, mtu=mtu))

    def restart_vswitchd(self):
        self._part.act(RestartVswitchd())

    def early(self):
        return self._part.world.early

    def early_stage_pending(self):
        self._part.to_come -= 1
        return self._part.to_come >= 0

    def watch(self, wake):
        if self._name in self._part.unwatchable:
            raise self._part.unwatchable[self._name]
        watch = Watch(wake)
        self._part.watches.setdefault(self._name, []).append(watch)
        return watch

    def close(self):
        self._part.closed = True


@dataclass
class Pipeline:
    """The pure functions as they are, over a machine that isn't."""

    part: Part
    stage: Stage = Stage.LATE

    def observe(self, machine, configuration):
        return self.part.observe(machine, configuration)

    def plan(self, world):
        return plan(world, self.stage)

    def verdict(self, plan, failures=()):
        return verdict(plan, failures)


def configured(root, config=None):
    """A root with the configuration's file; what the worlds of `worlds.py` have, if none is given."""
    wanted = config or w.healthy().configuration.current
    assert wanted is not None
    path = root / PATH.lstrip("/")
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text(wanted.to_json())
    return root


class Bench:
    """A reconciler on a fake machine."""

    def __init__(self, root, world, *, clock=None):
        self.root = configured(root / "root")
        self.clock = clock or Clock()
        self.part = Part(world)
        self.retries = Retries(lambda: 0.0)
        self.lock = root / "run" / "lock"
        self.drained = False
        self.reconciler = DpuReconciler(
            root=self.root,
            machine=self.part.machine(),
            pipeline=Pipeline(self.part),
            retries=self.retries,
            clock=self.clock,
            wait=self.clock.wait,
            lock_path=self.lock,
            drained=lambda: self.drained,
        )

    def turn(self, seconds=0.0):
        self.clock.now += seconds
        self.reconciler.reconcile()
        assert self.reconciler.snapshot is not None
        return self.reconciler.snapshot


def raising(error, kind=object, *, times=1 << 30):
    """A part that says no to actions of a kind, so many times."""
    left = [times]

    def refuse(action):
        if isinstance(action, kind) and left[0]:
            left[0] -= 1
            raise error

    return refuse


def blocking(event):
    """A part that hangs until the event is set."""

    def hang(_action):
        event.wait(60)

    return hang
