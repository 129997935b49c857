"""A fake machine that follows `machine_model.py` and can be made to fail, hang or ignore actions, and a fake clock."""

from collections.abc import Callable
from contextlib import contextmanager
from dataclasses import dataclass, field, replace

from dpu_agent.loop.reconciler import DpuReconciler
from dpu_agent.loop.retries import Retries
from dpu_agent.machine import Machine, MachineError, WaitBudget, Wake
from dpu_agent.model.decision import Stage
from dpu_agent.model.observation import Flows, Observation
from dpu_agent.model.steps import (
    Action,
    AddPort,
    InstallHostPortService,
    InstallRules,
    KeepPortNumber,
    MovePort,
    NameUplink,
    PurgeFlows,
    RecordHostMac,
    RecreatePort,
    ReleaseNetdev,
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
from dpu_shared.card_report import Firmware, HealthReporter
from dpu_shared.host_config import PATH
from tests.unit.agent import example_machines as w
from tests.unit.agent.machine_model import after

BUSY = MachineError("Can't change mode, E-Switch is busy.", "Take the flows away.", errno=16)
REFUSED = MachineError("Operation not supported.", "Change the card's mode.", errno=95, terminal=True)


class Clock:
    """A fake monotonic clock, in seconds, that advances only when `wait` is called."""

    def __init__(self):
        self.now = 1000.0

    def __call__(self):
        return self.now

    def wait(self, seconds):
        self.now += seconds
        return False


@dataclass
class Watch:
    """A fake event subscription."""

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
    """Implements every interface of a machine. Each call is recorded as the action that it performs."""

    world: Observation
    calls: list[Action] = field(default_factory=list)
    before: Callable[[Action], None] = _does_nothing
    """Called before each action. It may raise or block, to simulate a failure or a hang."""
    lies: set[type] = field(default_factory=set)
    """Actions that are accepted and have no effect."""
    lost: set[type] = field(default_factory=set)
    """Actions that take effect, but whose response is lost."""
    watches: dict[str, list[Watch]] = field(default_factory=dict)
    unwatchable: dict[str, MachineError] = field(default_factory=dict)
    queued: MachineError | None = None
    """The error that `settle` raises, to simulate a udev queue that never empties."""
    to_come: int = 0
    """How many more times systemd reports the boot's early stage as pending."""
    observations: int = 0
    distort: Callable[[Observation], Observation] = lambda world: world
    """Transforms the machine's real state into what an observation returns."""
    qdiscs: set[str] = field(default_factory=set)
    """The netdevs that have an ingress qdisc."""
    closed: bool = False
    budget: WaitBudget | None = None
    health: Callable[[], tuple[HealthReporter, ...]] = lambda: (HealthReporter("fw", healthy=True),)
    flows: Callable[[], Flows] = lambda: Flows(9, 4)

    def act(self, action):
        self.calls.append(action)
        self.before(action)
        if type(action) not in self.lies:
            self.world = after(self.world, Step(action, ""))
        if type(action) in self.lost:
            raise MachineError("The response was lost.", "Observe again.")

    def observe(self, _machine, configuration):
        self.observations += 1
        return self.distort(replace(self.world, configuration=configuration))

    def emit(self, source):
        for watch in self.watches[source]:
            watch.wake(source)

    def machine(self):
        parts = {name: _Face(self, name) for name in Machine.__dataclass_fields__}
        return Machine(**parts)  # one class implements all Protocols


class _Face:
    def __init__(self, part, name):
        self._part = part
        self._name = name

    def limit_waits(self, budget):
        self._part.budget = budget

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

    def keep_port_number(self, bridge, netdev, ofport):
        self._part.act(KeepPortNumber(bridge, netdev, ofport))

    def record_host_mac(self, bridge, mac):
        self._part.act(RecordHostMac(bridge, mac))

    def release(self, netdev):
        self._part.act(ReleaseNetdev(netdev))

    def purge(self):
        self._part.act(PurgeFlows())

    def install_rules(self):
        self._part.act(InstallRules())

    def trigger(self, netdev):
        self._part.act(TriggerUdev(netdev))

    def settle(self, _seconds=None):
        if self._part.queued:
            raise self._part.queued

    def set_link(self, netdev, *, up, mtu):
        self._part.act(SetLink(netdev, up=up, mtu=mtu))

    @contextmanager
    def without_ingress_qdisc(self, netdev):
        removed = self._part.qdiscs & {netdev}
        self._part.qdiscs -= removed
        try:
            yield bool(removed)
        finally:
            self._part.qdiscs |= removed

    def install_host_port_service(self, settings):
        self._part.act(InstallHostPortService(settings=settings))

    def restart_vswitchd(self):
        self._part.act(RestartVswitchd())

    def health(self, _function):
        return self._part.health()

    def firmware(self, _function):
        return Firmware("24.41.1000", "24.41.1000")

    def speed(self, _netdev):
        return 25000

    def recount(self, _uplink, bridge):
        return self._part.flows()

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
    """The real plan and verdict functions, on a fake machine."""

    part: Part
    stage: Stage = Stage.LATE

    def observe(self, machine, configuration):
        return self.part.observe(machine, configuration)

    def plan(self, world):
        return plan(world, self.stage)

    def verdict(self, plan, failures=()):
        return verdict(plan, failures)


def configured(root, config=None):
    """Write the configuration file under `root`. The default is that of `example_machines.py`."""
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
    """Return a `before` hook that raises `error` for the first `times` actions of the given kind."""
    left = [times]

    def refuse(action):
        if isinstance(action, kind) and left[0]:
            left[0] -= 1
            raise error

    return refuse


def blocking(event):
    """Return a `before` hook that blocks until the event is set."""

    def hang(_action):
        event.wait(60)

    return hang
