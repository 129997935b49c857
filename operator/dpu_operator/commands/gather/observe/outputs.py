"""Collects logs, and diagnostics from the agent and Open vSwitch on each DPU."""

import asyncio
import re
import secrets
from collections.abc import AsyncIterator, Iterable, Iterator, Sequence
from dataclasses import dataclass
from importlib import resources
from typing import Any

from dpu_operator.commands.gather.plan.diagnostics import parse_diagnostics
from dpu_operator.commands.gather.plan.layout import join, log_path
from dpu_operator.commands.gather.plan.missing import Group, Missing
from dpu_operator.kube import output
from dpu_operator.kube.client import ApiError, Cluster, ClusterError
from dpu_operator.kube.output import OutputLimits
from dpu_operator.model.fields import full_name, list_at, name_of, text_at
from dpu_operator.model.kinds import POD, Obj
from dpu_operator.model.objects import Ref

AT_ONCE = 24
"""Maximum concurrent requests to nodes through one API server."""
AGENT_UNITS = ("dpu-agent-image", "dpu-agent-boot", "dpu-agent")
"""The agent's systemd units, in the order in which they start."""
_OUTPUT_LIMIT = 8 << 20


@dataclass(frozen=True, slots=True)
class OutputFile:
    """The content of one output file: a log's text or parsed diagnostics. If it is missing, `missing` says why."""

    path: str
    text: str = ""
    data: Any = None
    missing: Missing | None = None
    unreachable: bool = False
    """Whether the node was unreachable, as opposed to rejecting the request."""


class OutputReader:
    """Reads logs and diagnostics from many pods and DPUs with limited concurrency."""

    def __init__(self, cluster: Cluster, limits: OutputLimits) -> None:
        self._cluster = cluster
        self._limits = limits
        self._slots = asyncio.Semaphore(AT_ONCE)

    async def logs(self, pods: Iterable[Obj]) -> AsyncIterator[OutputFile]:
        """Yield the pods' logs as they arrive."""
        async for result in _as_completed([self._logs(pod) for pod in pods]):
            yield result

    async def dpus(self, dpus: Iterable[tuple[str, Sequence[Obj]]], *, units: bool) -> AsyncIterator[OutputFile]:
        """Yield the DPUs' logs and diagnostics as they arrive.

        Args:
            dpus: the node name and the pods of each DPU.
            units: whether the agent runs as systemd units instead of a pod.

        """
        async for result in _as_completed([self._dpu(node, pods, units=units) for node, pods in dpus]):
            yield result

    async def _dpu(self, node: str, pods: Sequence[Obj], *, units: bool) -> list[OutputFile]:
        """Collect everything from one DPU. If it is unreachable, stop after one request to avoid more timeouts."""
        diagnostics = await self._diagnostics(node, pods)
        if diagnostics[0].unreachable:
            return diagnostics
        more = [self._logs(pod) for pod in pods] + ([self._units(node)] if units else [])
        return [*diagnostics, *(result for found in await asyncio.gather(*more) for result in found)]

    async def _logs(self, pod: Obj) -> list[OutputFile]:
        """Collect the logs of a pod. If several are missing, report only the first error."""
        found = await asyncio.gather(*(self._log(pod, *each) for each in containers(pod)))
        missing = [result.missing for result in found if result.missing]
        collected = [result for result in found if not result.missing]
        if missing:
            message = f"{len(missing)} of {len(found)} logs of Pod {full_name(pod)}: {missing[0].message}."
            collected.append(OutputFile("", missing=Missing(message, Group.POD_LOGS, full_name(pod))))
        return collected

    async def _log(self, pod: Obj, container: str, name: str) -> OutputFile:
        ref = Ref(POD, text_at(pod, "metadata", "namespace"), name_of(pod))
        path = log_path(str(ref.namespace), ref.name, container, name)
        async with self._slots:
            try:
                log = await output.container_log(
                    self._cluster, ref, container, self._limits, previous=name == "previous"
                )
            except ClusterError as error:
                return OutputFile(path, missing=Missing(_short(error)))
        return OutputFile(path, _text(log))

    async def _units(self, node: str) -> list[OutputFile]:
        """Combine the journals of the agent's units into one file, with a heading for each."""
        path = join("dpus", node, "agent.log")
        logs: list[str] = []
        async with self._slots:
            for unit in AGENT_UNITS:
                try:
                    log = await output.unit_log(self._cluster, node, unit, self._limits)
                except ClusterError as error:
                    message = f"The agent's log on {node}: {_short(error)}."
                    return [OutputFile(path, missing=Missing(message, Group.AGENT_LOG, node))]
                logs += [f"-- {unit}.service --\n{_text(log)}"] if log else []
        return [OutputFile(path, "\n".join(logs))]

    async def _diagnostics(self, node: str, pods: Sequence[Obj]) -> list[OutputFile]:
        def failed(why: str, *, unreachable: bool = False) -> OutputFile:
            missing = Missing(f"The diagnostics of {node}: {why}.", Group.DIAGNOSTICS, node)
            return OutputFile("", missing=missing, unreachable=unreachable)

        found = diagnostics_container(pods)
        mark = secrets.token_hex(8)
        if found is None:
            return [failed("no container of ovnkube-node runs there")]
        pod, container = found
        script = resources.files(__package__).joinpath("diagnose-dpu.sh").read_text(encoding="utf-8")
        limits = OutputLimits(limit=_OUTPUT_LIMIT, timeout=90)
        async with self._slots:
            try:
                printed = await output.run(self._cluster, pod, container, ("bash", "-c", script, "bash", mark), limits)
            except ClusterError as error:
                return [failed(_short(error), unreachable=not isinstance(error, ApiError) or error.status >= 500)]
        collected = parse_diagnostics(_text(printed), mark)
        files = (OutputFile(join("dpus", node, f"{name}.json"), data=data) for name, data in collected.data.items())
        return [*files, *map(failed, collected.missing)]


def _short(error: ClusterError) -> str:
    """Return the error message without URL queries, which would contain the whole script."""
    return re.sub(r"\?[^\"\s]*", "", str(error))


def _text(raw: bytes) -> str:
    return raw.decode("utf-8", "replace")


async def _as_completed(requests: Sequence[Any]) -> AsyncIterator[OutputFile]:
    for done in asyncio.as_completed(requests):
        for result in await done:
            yield result


def _statuses(pod: Obj) -> Iterator[Obj]:
    for part in ("containerStatuses", "initContainerStatuses"):
        yield from list_at(pod, "status", part)


def containers(pod: Obj) -> list[tuple[str, str]]:
    """Return (container, `current` or `previous`) for each log that a pod has."""
    found = []
    for status in _statuses(pod):
        state = status.get("state") or {}
        last = status.get("lastState") or {}
        if "running" in state or "terminated" in state or "terminated" in last:
            found.append((str(status["name"]), "current"))
        if "terminated" in last:
            found.append((str(status["name"]), "previous"))
    return found


def diagnostics_container(pods: Iterable[Obj]) -> tuple[Ref, str] | None:
    """Choose a running container for the diagnostics script. One that is only waiting can still query the agent."""
    running = [
        (Ref(POD, text_at(pod, "metadata", "namespace"), name_of(pod)), str(status["name"]))
        for pod in pods
        if text_at(pod, "metadata", "labels", "app") == "ovnkube-node"
        for status in _statuses(pod)
        if "running" in (status.get("state") or {})
    ]
    return min(running, key=lambda each: (not each[1].startswith("ovnkube"), each[1] != "ovn-controller"), default=None)
