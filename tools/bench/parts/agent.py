"""Agent benchmarks: a dry run, the idle service, and recovery of a deleted port.

The first two run on this machine against a real ovsdb-server, without a card. The third needs a card, so the agent and
its baseline are both measured in the virtual DPU, alternately.
"""

import contextlib
import json
import os
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator
from pathlib import Path
from typing import Any

from tools.bench import process
from tools.bench.environment import say
from tools.bench.figures import percentile, ratio, summary
from tools.programs import directories, processes
from tools.programs.ovs_server import OvsServer
from tools.programs.ports import free_port
from tools.programs.waiting import eventually
from tools.virtual_dpu import dpu
from tools.virtual_dpu.qemu.vm import DpuVm

SETTLE = 20.0
GUEST_SCRIPT = Path(__file__).with_name("guest_port.py")

Raw = dict[str, Any]


@contextlib.contextmanager
def database() -> Iterator[OvsServer]:
    """Run an ovsdb-server in a temporary directory. The agent finds it through OVS_RUNDIR, as the OVS tools do."""
    with tempfile.TemporaryDirectory(prefix="dpu-bench-") as folder:
        server = OvsServer(Path(folder))
        server.create()
        server.start()
        try:
            yield server
        finally:
            server.kill()


def dry_run(*, samples: int) -> tuple[Raw, Raw]:
    """Time a dry run against a baseline: an interpreter that only imports the agent's libraries."""
    say(f"dry run: {samples} times, caches warm")
    agent = [str(Path(sys.executable).with_name("dpu-agent")), "apply", "--dry-run", "-o", "json"]
    floor = [sys.executable, "-c", "import pyroute2, pyudev, ovs.db.idl, uvicorn"]
    times: dict[str, list[float]] = {"agent": [], "floor": []}
    with database() as server:
        environment = os.environ | {"OVS_RUNDIR": str(server.folder)}
        for number in range(samples + 2):
            for side, command in (("agent", agent), ("floor", floor)):
                began = time.monotonic()
                ended = subprocess.run(command, env=environment, capture_output=True, text=True, check=False)
                took = time.monotonic() - began
                if side == "agent":
                    seen = json.loads(ended.stdout)
                    assert not any(each["what"] == "ovsdb" for each in seen["unseen"]), seen["unseen"]
                if number >= 2:  # the first runs only warm the caches
                    times[side].append(took)
    own = percentile(times["agent"], 50)
    other = percentile(times["floor"], 50)
    figures = {"dry_run_ms": round(own * 1000), "dry_run_ratio": ratio(own, other)}
    return figures, {side: summary(each) for side, each in times.items()}


def rest(*, seconds: float) -> tuple[Raw, Raw]:
    """Measure the idle service: its CPU usage over the period and its resident memory at the end."""
    with database() as server:
        port = free_port()
        agent = processes.start(
            "dpu-agent",
            [str(Path(sys.executable).with_name("dpu-agent")), "run", "--listen", str(port)],
            server.folder,
            env={"OVS_RUNDIR": str(server.folder)},
            cwd=directories.REPOSITORY,
        )
        try:
            eventually(lambda: b"dpu_agent_state" in _get(port, "/metrics"), "the agent to respond", timeout=60)
            say(f"agent at rest: settling for {SETTLE:g} s, then {seconds:g} s")
            time.sleep(SETTLE)
            before = process.cpu_seconds(agent.pid)
            began = time.monotonic()
            time.sleep(seconds)
            cpu = (process.cpu_seconds(agent.pid) - before) / (time.monotonic() - began) * 100
            figures = {"rest_rss_mib": process.resident_mib(agent.pid), "rest_cpu_percent": round(cpu, 3)}
            return figures, {"peak_mib": process.resident_mib(agent.pid, "VmHWM"), "seconds": seconds}
        finally:
            agent.stop()


def port_back(*, samples: int) -> tuple[Raw, Raw]:
    """Measure the time from deleting the representor's port until ovs-vswitchd has reopened it, in the virtual DPU.

    The baseline is one `ovs-vsctl add-port`, from its start until the port is open.
    """
    say("a lost port: starting the virtual DPU")
    with DpuVm() as vm:
        dpu.configure(vm)
        vm.insert_card()
        assert dpu.apply(vm, "--stage early --retry-for 30").rc == 0
        vm.bridge()
        vm.sh(
            "ovs-vsctl set Open_vSwitch . other_config:hw-offload=true && systemctl restart openvswitch-switch",
            timeout=120,
        )
        dpu.start(vm)
        dpu.ready(vm)
        vm.write("/run/guest_port.py", GUEST_SCRIPT.read_text())
        say(f"a lost port: {samples} times, and {samples} times by hand")
        found = json.loads(vm.sh(f"python3 /run/guest_port.py {samples}", timeout=60 + samples * 10))
        kib = vm.sh(f"grep VmRSS /proc/$(systemctl show --property=MainPID --value {dpu.UNIT})/status").split()[1]
    figures = {"port_back_ratio": ratio(percentile(found["agent"], 50), percentile(found["bare"], 50))}
    return figures, {side: summary(each) for side, each in found.items()} | {"ready_rss_mib": round(int(kib) / 1024, 1)}


def _get(port: int, path: str) -> bytes:
    import http.client

    connection = http.client.HTTPConnection("127.0.0.1", port, timeout=5)
    try:
        connection.request("GET", path)
        return connection.getresponse().read()
    except OSError:
        return b""
    finally:
        connection.close()
