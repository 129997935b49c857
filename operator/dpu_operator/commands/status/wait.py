"""`dpu-operator status --wait`: shows the progress until every tenant is done, or needs an administrator."""

import asyncio
import contextlib
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import replace

from dpu_operator.commands.common.access import infra_access
from dpu_operator.commands.status import fleet_reader, status, wrapping
from dpu_operator.commands.status.options import StatusOptions
from dpu_operator.commands.status.plan import verdict
from dpu_operator.commands.status.plan.tenant import TenantStatus
from dpu_operator.commands.status.plan.verdict import Outcome, TenantVerdict
from dpu_operator.commands.status.plan.wait_limits import LIMITS, Streak
from dpu_operator.kube.client import Cluster
from dpu_operator.kube.user_errors import ClusterUnreachableError, LoginError
from dpu_operator.model.prose import listed
from dpu_shared import console
from dpu_shared.errors import UserError

PACE = 2.0
"""Seconds between two observations."""
_WAITING = "Waiting. Ctrl-C stops only this command, not the operator."
_NEXT_STEP = "Fix the cause above, and run this command again. The operator can take two minutes to notice a fix."
"""It has no watch for some causes, such as a missing permission."""

Display = Callable[[Sequence[TenantStatus], str, str], None]
"""Shows the tenants, the elapsed time, and why the infra cluster can't be read now, if that is so."""


def main(options: StatusOptions) -> int:
    """Run the command. Return 0 when all is done, 3 if an administrator has to act, and 4 after the timeout."""
    return asyncio.run(run(options))


async def run(options: StatusOptions) -> int:
    async with Cluster(infra_access(options)) as cluster:
        waiter = _Waiter(cluster, options.tenant or "", ignores_hosts=options.goal == "dpus")
        with _display(options) as display:
            try:
                async with asyncio.timeout(options.timeout or None):
                    code = await waiter.follow(display)
            except TimeoutError:
                code = 4
    if waiter.tenants or options.output in ("json", "yaml"):
        status.show_once(waiter.tenants, options, with_troubles=False)
    _conclude(waiter, code, has_summary=status.has_summary(options))
    return code


class _Waiter:
    """Observes the tenants again and again, and remembers for how long each has had its outcome."""

    def __init__(self, cluster: Cluster, selection: str, *, ignores_hosts: bool) -> None:
        self._cluster = cluster
        self._selection = selection
        self._ignores_hosts = ignores_hosts
        self._clock = asyncio.get_running_loop().time
        self._began = self._clock()
        self._streaks: dict[str, Streak] = {}
        self._failing_since: float | None = None
        self.tenants: Sequence[TenantStatus] = ()
        self.verdicts: Mapping[str, TenantVerdict] = {}
        self.read_error = ""

    @property
    def elapsed(self) -> str:
        """The time since the start, as kubectl writes a duration."""
        minutes, seconds = divmod(int(self._clock() - self._began), 60)
        hours, minutes = divmod(minutes, 60)
        if hours:
            return f"{hours}h{minutes:02}m"
        return f"{minutes}m{seconds:02}s" if minutes else f"{seconds}s"

    async def follow(self, display: Display) -> int:
        """Return 0 or 3 as soon as one of them is certain."""
        while True:
            await self._observe()
            if not self.read_error:
                if all(each.outcome is Outcome.DONE for each in self.verdicts.values()):
                    return 0
                if any(each.ends_wait(self._clock()) for each in self._streaks.values()):
                    return 3
            display(self.tenants, self.elapsed, self.read_error)
            await asyncio.sleep(PACE)

    async def _observe(self) -> None:
        try:
            self.tenants = await self._read()
        except UserError as error:
            self._tolerate(error)
            outcomes = dict.fromkeys(self._streaks, Outcome.INTERRUPTED)
        else:
            self._failing_since = None
            self.read_error = ""
            self.verdicts = {tenant.name: verdict.evaluate(tenant) for tenant in self.tenants}
            outcomes = {name: each.outcome for name, each in self.verdicts.items()}
        now = self._clock()
        self._streaks = {
            name: self._streaks.get(name, Streak(outcome, now)).after(outcome, now)
            for name, outcome in outcomes.items()
        }

    async def _read(self) -> Sequence[TenantStatus]:
        """Return the tenants. There are none only at the end of their deletion."""
        found: Sequence[TenantStatus] = ()
        with contextlib.suppress(fleet_reader.NoResourceError):
            found = await status.read_tenants(self._cluster, self._selection, shows_progress=False)
        if found or (self.tenants and all(map(verdict.is_being_deleted, self.tenants))):
            return [replace(each, ignores_hosts=self._ignores_hosts) for each in found]
        raise fleet_reader.NoResourceError(self._selection)

    def _tolerate(self, error: UserError) -> None:
        """Raise the error, unless it may be part of a short outage.

        An API server that has just started also denies requests and lacks types, so after one good read any error may.
        """
        is_outage = isinstance(error, ClusterUnreachableError) and not isinstance(error, LoginError)
        if self._failing_since is None:
            self._failing_since = self._clock()
        if not (is_outage or self.tenants) or self._clock() >= self._failing_since + LIMITS[Outcome.INTERRUPTED]:
            raise error
        self.read_error = error.message


@contextlib.contextmanager
def _display(options: StatusOptions) -> Iterator[Display]:
    if not status.has_summary(options):
        yield _Log().update
        return
    from dpu_operator.commands.status import screen  # noqa: PLC0415 - only a terminal needs rich

    view = screen.LiveView(unwell=options.unwell)
    yield lambda tenants, elapsed, error: view.redraw(tenants, f"[{elapsed}] {error or _WAITING}")
    view.close()  # after Ctrl-C or an error, the last state stays on the screen


class _Log:
    """Writes each new message to standard error, for a pipe or a file."""

    def __init__(self) -> None:
        self._before: list[str] = []

    def update(self, tenants: Sequence[TenantStatus], elapsed: str, error: str) -> None:
        lines = [f"{each.name}: {message}" for each in tenants for message in verdict.evaluate(each).messages]
        lines = [error] if error else lines
        console.warn(*(f"[{elapsed}] {line}" for line in lines if line not in self._before))
        self._before = lines


def _conclude(waiter: _Waiter, code: int, *, has_summary: bool) -> None:
    """Write the result to standard error. On a terminal, the summary above it has the causes already."""
    unfinished = {name: each for name, each in waiter.verdicts.items() if each.outcome is not Outcome.DONE}
    names = listed(list(unfinished))
    if code == 0:
        lines = [f"Ready after {waiter.elapsed}." if waiter.tenants else "The OVNKubeConfig has been deleted."]
    elif code == 3:
        lines = [f"error: Action is required for {names}.", _NEXT_STEP]
    else:
        cause = waiter.read_error or (f"Not ready: {names}." if names else "The infra cluster has not responded.")
        lines = [f"error: Timed out after {waiter.elapsed}. {cause}", "The timeout does not stop the operator."]
    if has_summary:
        console.warn("", *(part for line in lines for part in wrapping.wrap(line, wrapping.terminal_width())))
    else:
        console.warn(*(f"{name}: {message}" for name, each in unfinished.items() for message in each.messages), *lines)
