"""Logs, and what the DPUs say of themselves."""

import asyncio
import re
import secrets
from collections.abc import AsyncIterator, Iterable, Iterator, Sequence
from dataclasses import dataclass
from importlib import resources
from typing import Any

from dpu_operator.commands.gather.plan.dpu_answers import answers
from dpu_operator.commands.gather.plan.layout import join, log_path
from dpu_operator.kinds import POD, Obj
from dpu_operator.kube import output
from dpu_operator.kube.client import ApiError, Cluster, ClusterError
from dpu_operator.kube.output import Asked
from dpu_operator.model.fields import list_at, name_of, text_at
from dpu_operator.model.objects import Ref

AT_ONCE = 24
"""Requests that reach nodes, through one API server."""
AGENT_UNITS = ("dpu-agent-image", "dpu-agent-boot", "dpu-agent")
"""In the order in which they start."""
_ANSWER_LIMIT = 8 << 20


@dataclass(frozen=True, slots=True)
class Said:
    """One file: the text of a log, or an answer as data. Or why there is none."""

    path: str
    text: str = ""
    data: Any = None
    missing: str = ""
    unreachable: bool = False
    """Whether the node did not answer, rather than refuse."""


class Listener:
    """Reads logs and answers of many pods and DPUs, a few at once."""

    def __init__(self, cluster: Cluster, asked: Asked) -> None:
        self._cluster = cluster
        self._asked = asked
        self._turns = asyncio.Semaphore(AT_ONCE)

    async def logs(self, pods: Iterable[Obj]) -> AsyncIterator[Said]:
        """The logs of pods, as they come."""
        async for said in _as_they_come([self._logs(pod) for pod in pods]):
            yield said

    async def dpus(self, dpus: Iterable[tuple[str, Sequence[Obj]]], *, units: bool) -> AsyncIterator[Said]:
        """Logs and answers of DPUs, as they come.

        Args:
            dpus: whom to ask, each a node and its pods.
            units: whether the agent is a unit there, and no pod.

        """
        async for said in _as_they_come([self._dpu(node, pods, units=units) for node, pods in dpus]):
            yield said

    async def _dpu(self, node: str, pods: Sequence[Obj], *, units: bool) -> list[Said]:
        """All of one DPU. The first question tells whether it answers at all: each of the others would wait as long."""
        answers_ = await self._answers(node, pods)
        if answers_[0].unreachable:
            return answers_
        more = [self._logs(pod) for pod in pods] + ([self._units(node)] if units else [])
        return [*answers_, *(said for found in await asyncio.gather(*more) for said in found)]

    async def _logs(self, pod: Obj) -> list[Said]:
        """The logs of a pod. Where several are missing, the first says why."""
        found = await asyncio.gather(*(self._log(pod, *each) for each in containers(pod)))
        missing = [said for said in found if said.missing]
        told = [said for said in found if not said.missing]
        if missing:
            where = f"{text_at(pod, 'metadata', 'namespace')}/{name_of(pod)}"
            told.append(Said("", missing=f"{len(missing)} of {len(found)} logs of Pod {where}: {missing[0].missing}."))
        return told

    async def _log(self, pod: Obj, container: str, name: str) -> Said:
        ref = Ref(POD, text_at(pod, "metadata", "namespace"), name_of(pod))
        path = log_path(str(ref.namespace), ref.name, container, name)
        async with self._turns:
            try:
                log = await output.container_log(
                    self._cluster, ref, container, self._asked, previous=name == "previous"
                )
            except ClusterError as error:
                return Said(path, missing=_short(error))
        return Said(path, _text(log))

    async def _units(self, node: str) -> list[Said]:
        """The journals of the agent's units in one file, each under its name."""
        path = join("dpus", node, "agent.log")
        logs: list[str] = []
        async with self._turns:
            for unit in AGENT_UNITS:
                try:
                    log = await output.unit_log(self._cluster, node, unit, self._asked)
                except ClusterError as error:
                    return [Said(path, missing=f"The agent's log on {node}: {_short(error)}.")]
                logs += [f"-- {unit}.service --\n{_text(log)}"] if log else []
        return [Said(path, "\n".join(logs))]

    async def _answers(self, node: str, pods: Sequence[Obj]) -> list[Said]:
        path, mark = join("dpus", node), secrets.token_hex(8)
        found = speaker(pods)
        if found is None:
            return [Said(path, missing=f"What {node} says of itself: no container of ovnkube-node runs there.")]
        pod, container = found
        script = resources.files(__package__).joinpath("ask-dpu.sh").read_text(encoding="utf-8")
        asked = Asked(limit=_ANSWER_LIMIT, patience=90)
        async with self._turns:
            try:
                printed = await output.run(self._cluster, pod, container, ("bash", "-c", script, "bash", mark), asked)
            except ClusterError as error:
                away = not isinstance(error, ApiError) or error.status >= 500
                return [Said(path, missing=f"What {node} says of itself: {_short(error)}.", unreachable=away)]
        told = answers(_text(printed), mark)
        missing = [Said(path, missing=f"What {node} says of itself, {why}.") for why in told.missing]
        return [*(Said(join("dpus", node, f"{name}.json"), data=data) for name, data in told.data.items()), *missing]


def _short(error: ClusterError) -> str:
    """What the server said, without the query of an address: a whole script is in it."""
    return re.sub(r"\?[^\"\s]*", "", str(error))


def _text(raw: bytes) -> str:
    return raw.decode("utf-8", "replace")


async def _as_they_come(asked: Sequence[Any]) -> AsyncIterator[Said]:
    for done in asyncio.as_completed(asked):
        for said in await done:
            yield said


def _statuses(pod: Obj) -> Iterator[Obj]:
    for part in ("containerStatuses", "initContainerStatuses"):
        yield from list_at(pod, "status", part)


def containers(pod: Obj) -> list[tuple[str, str]]:
    """The containers of a pod that have a log, each with its name: `current` or `previous`."""
    found = []
    for status in _statuses(pod):
        state, last = status.get("state") or {}, status.get("lastState") or {}
        if "running" in state or "terminated" in state or "terminated" in last:
            found.append((str(status["name"]), "current"))
        if "terminated" in last:
            found.append((str(status["name"]), "previous"))
    return found


def speaker(pods: Iterable[Obj]) -> tuple[Ref, str] | None:
    """The container that can ask the agent and Open vSwitch; one that only waits can ask the first."""
    running = [
        (Ref(POD, text_at(pod, "metadata", "namespace"), name_of(pod)), str(status["name"]))
        for pod in pods
        if text_at(pod, "metadata", "labels", "app") == "ovnkube-node"
        for status in _statuses(pod)
        if "running" in (status.get("state") or {})
    ]
    return min(running, key=lambda each: (not each[1].startswith("ovnkube"), each[1] != "ovn-controller"), default=None)
