"""`dpu-operator status` for a large fleet, relative to a client that only repeats its requests."""

import asyncio
import json
import resource
import subprocess
import sys
import time
from pathlib import Path
from typing import Any, NamedTuple
from unittest import mock

from yarl import URL

from dpu_operator.commands.status.status import read_tenants
from dpu_operator.kube.client import Cluster
from dpu_operator.kube.kubeconfig.admin_access import admin_access
from dpu_operator.kube.responses import Response
from tools.bench import status_floor
from tools.bench.environment import Environment, say
from tools.bench.figures import paired_ratio, percentile
from tools.bench.fleet import TENANTS, Fleet
from tools.bench.parts.rest import SETTLE, wait
from tools.bench.status_floor import Recording
from tools.programs import directories

Raw = dict[str, Any]


class Sample(NamedTuple):
    """One process from its start to its exit, including its imports."""

    seconds: float
    cpu_seconds: float


def status(environment: Environment, *, size: int, samples: int) -> tuple[Raw, Raw]:
    """Measure with `size` DPUs in twenty tenants, at rest."""
    with Fleet(environment) as dpus:
        dpus.grow(TENANTS)  # creates the DaemonSets, so that the other DPUs get their pods without the operator
        dpus.grow(size)
        wait(SETTLE, "status: settling", environment)
        return compare(environment.infra.admin_kubeconfig, samples=samples)


def compare(kubeconfig: Path, *, samples: int) -> tuple[Raw, Raw]:
    """Run the command and its floor alternately. The ratio is the median of those of the pairs."""
    recordings = asyncio.run(_record(kubeconfig))
    commands = []
    floors = []
    for _ in range(samples):
        commands.append(_run("dpu_operator.cli", "status", "--kubeconfig", str(kubeconfig)))
        floors.append(_run(status_floor.__name__, stdin=json.dumps(recordings)))
        say(f"status: {commands[-1].seconds} s, and its floor {floors[-1].seconds} s")
    command_seconds = [each.seconds for each in commands]
    floor_seconds = [each.seconds for each in floors]
    figures = {
        "status_ratio": paired_ratio(zip(command_seconds, floor_seconds, strict=True)),
        "status_seconds": percentile(command_seconds, 50),
        "status_floor_seconds": percentile(floor_seconds, 50),
        "status_requests": sum(len(each["requests"]) for each in recordings),
    }
    return figures, {"command": [each._asdict() for each in commands], "floor": [each._asdict() for each in floors]}


async def _record(kubeconfig: Path) -> list[Recording]:
    """Read the fleet as the command does, and return its requests to each cluster."""
    recordings: dict[Cluster, Recording] = {}
    exchange = Cluster._exchange

    async def recorded_exchange(cluster: Cluster, method: str, url: URL, *body: Any) -> Response:
        response = await exchange(cluster, method, url, *body)
        access = cluster.access
        empty = Recording(host=access.host, ca=access.ca_pem, pair=access.pair_pem, token=access.token, requests=[])
        recordings.setdefault(cluster, empty)["requests"].append((url.raw_path_qs, response.status))
        return response

    with mock.patch.object(Cluster, "_exchange", recorded_exchange):
        async with Cluster(admin_access(str(kubeconfig))) as infra:
            tenants = await read_tenants(infra, shows_progress=False)
    if errors := [tenant.read_error for tenant in tenants if tenant.read_error]:
        raise RuntimeError(f"A tenant could not be read: {errors[0]}")
    return list(recordings.values())


def _run(module: str, *arguments: str, stdin: str = "") -> Sample:
    command = [sys.executable, "-m", module, *arguments]
    cpu_before = _cpu_of_children()
    began = time.monotonic()
    done = subprocess.run(command, cwd=directories.REPOSITORY, input=stdin, capture_output=True, text=True, check=False)
    seconds = time.monotonic() - began
    if done.returncode not in (0, 3):  # 3 is a complete table with a DPU that is not healthy
        raise RuntimeError(done.stderr)
    return Sample(round(seconds, 2), round(_cpu_of_children() - cpu_before, 2))


def _cpu_of_children() -> float:
    usage = resource.getrusage(resource.RUSAGE_CHILDREN)
    return usage.ru_utime + usage.ru_stime
