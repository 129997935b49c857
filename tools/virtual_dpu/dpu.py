"""Helpers to configure, run and query the agent in the virtual DPU."""

import json
import shlex
import subprocess
import sys
from collections.abc import Callable, Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from dpu_agent.api.address import PORT
from dpu_agent.config import LAST_GOOD, UPLINK
from dpu_agent.dpu import early
from dpu_agent.model.observation import OFFLOAD_MARK
from dpu_shared.host_config import PATH, HostConfig, Mode, Offload
from dpu_shared.steps import Disruption
from tools.lab.cluster.controlplane import ControlPlane
from tools.lab.cluster.pki import API_NAME
from tools.lab.kubelet import CURRENT, KubeletFiles
from tools.programs.errors import LabError
from tools.programs.waiting import eventually
from tools.virtual_dpu import paths
from tools.virtual_dpu.gateway_flows import gateway_flows
from tools.virtual_dpu.image import build
from tools.virtual_dpu.qemu.guestagent import Result
from tools.virtual_dpu.qemu.vm import BRIDGE_ADDRESS, HOST, HOST_ADDRESS, KNOBS, WIRE_ADDRESS, DpuVm

UNIT = "agent"
"""The transient unit in which `start` runs the agent. It differs from the real unit, which other tests install."""

# The guest's PID file and log of the agent started by `launch`.
PID = "/run/agent.pid"
LOG = "/run/agent.log"

EARLY_DONE = "The eswitches and udev rules are as configured."
"""The last line that a successful early stage prints."""
HOST_PORT = "c1pf0hpf"
"""The representor of the host's first PF."""
RECORD_MAC = "RecordHostMac br-ex 0c:42:a1:5b:20:00"
INSTALL_SERVICE = "InstallHostPortService"
"""The last two steps of a first configuration, as `short` formats them."""
SOON = 60.0
"""The default timeout in seconds. An emulated guest on a busy machine is slow."""

_NUDGE = "udevadm trigger --action=change /sys/class/net/p1"

Document = Mapping[str, Any]


@dataclass(frozen=True)
class CommandResult:
    """The result of an agent command run with `-o json`."""

    rc: int
    document: Document
    stderr: str

    @property
    def steps(self) -> list[str]:
        """The planned steps, each as its name and arguments (`SetSwitchdev 0000:03:00.0`)."""
        return [short(step) for step in self.document["steps"]]

    @property
    def held(self) -> list[str]:
        """The steps that are needed but held back."""
        return [short(step) for step in self.document["held"]]

    @property
    def done(self) -> list[str]:
        """The steps that this `apply` performed."""
        return [short(step) for step in self.document["done"]]

    @property
    def reasons(self) -> list[str]:
        """The reason of each reported problem."""
        return [str(problem["reason"]) for problem in self.document["problems"]]


def short(step: Document) -> str:
    """Format a step as its name followed by its argument values."""
    return " ".join([step["name"], *(str(value) for value in step["arguments"].values() if value is not None)])


def configure(
    vm: DpuVm,
    *,
    bridge: str = "br-ex",
    offload: Offload = Offload.ENABLED,
    disruption: Disruption = Disruption.NONE,
    mode: Mode = Mode.ENFORCE,
) -> HostConfig:
    """Write the host configuration, as the MachineConfig does."""
    config = HostConfig(bridge=bridge, hardware_offload=offload, max_disruption=disruption, mode=mode)
    vm.write(PATH, config.to_json())
    return config


def command(vm: DpuVm, arguments: str, *, timeout: float = 120, setup: str = "") -> Result:
    """Run an agent command in a process forked from a preloaded interpreter; see `guest/warm.py`.

    `vm.run("dpu-agent ...")` is equivalent but seconds slower; each command is also tested that way. `setup` is Python
    code that runs first in the process, for example to kill the agent between two steps.
    """
    response = _call_server(vm, {"words": shlex.split(arguments), "setup": setup}, timeout=timeout)
    return Result(response["rc"], response["stdout"], response["stderr"])


def run_json(vm: DpuVm, arguments: str, *, timeout: float = 120, setup: str = "") -> CommandResult:
    """Run `dpu-agent WORDS -o json`. It must print one JSON object, whatever its exit code."""
    result = command(vm, f"{arguments} -o json", timeout=timeout, setup=setup)
    assert result.stdout, f"`dpu-agent {arguments}` exited with {result.rc} and printed only: {result.stderr}"
    return CommandResult(result.rc, json.loads(result.stdout), result.stderr)


def cold(arguments: str, *, setup: str = "") -> str:
    """Return a guest shell command that runs the agent in a new interpreter, as after a boot; see `command`."""
    code = f"{setup}\nimport sys\nfrom dpu_agent.cli import main\nsys.exit(main({shlex.split(arguments)!r}))"
    return f"PYTHONPATH=/opt/dpu/site exec python3 -c {shlex.quote(code)}"


def begin(vm: DpuVm, arguments: str, *, log: str, setup: str = "") -> int:
    """Start an agent command in the background and return its PID. Its output goes to the guest file `log`."""
    pid = _call_server(vm, {"words": shlex.split(arguments), "setup": setup, "detach": True, "log": log}, timeout=60)[
        "pid"
    ]
    return int(pid)


def _call_server(vm: DpuVm, request: Mapping[str, object], *, timeout: float) -> Any:
    line = shlex.quote(json.dumps(request))
    talk = f"exec 3<>/dev/tcp/127.0.0.1/{build.WARM} && printf '%s\\n' {line} >&3 && cat <&3"
    response = vm.run(talk, timeout=timeout)
    if not response.stdout and "Connection refused" in response.stderr:
        # The guest has rebooted since the snapshot, so restart the server.
        vm.write("/run/warm.py", paths.SERVER.read_text())
        response = vm.run(f"{build.SERVE} && {{ {build.SERVES}; {talk}; }}", timeout=timeout)
    assert response.stdout, f"{request} got no response: {response.stderr} {vm.journal('warm')}"
    return json.loads(response.stdout)


def dry_run(vm: DpuVm, arguments: str = "") -> CommandResult:
    """Run `dpu-agent apply --dry-run`."""
    return run_json(vm, f"apply --dry-run {arguments}".strip())


def elsewhere(observation: str, folder: Path) -> CommandResult:
    """Run `dpu-agent plan` on this machine, with the output of `observe` as input."""
    file = folder / "dpu.json"
    file.write_text(observation)
    command = [sys.executable, "-m", "dpu_agent.cli", "plan", "--from", str(file), "-o", "json"]
    result = subprocess.run(command, capture_output=True, text=True, check=False)
    return CommandResult(result.returncode, json.loads(result.stdout), result.stderr)


def apply(vm: DpuVm, arguments: str = "--retry-for 0", *, timeout: float = 120) -> CommandResult:
    """Run `dpu-agent apply`, by default without retries so that failures are reported immediately."""
    return run_json(vm, f"apply {arguments}".strip(), timeout=timeout)


def configured(vm: DpuVm) -> CommandResult:
    """Run `dpu-agent apply` and assert that it ends in the Ready state."""
    response = apply(vm, "--retry-for 30")
    assert response.rc == 0, response.document["message"]
    assert response.document["state"] == "Ready"
    return response


def start(vm: DpuVm, arguments: str = "", *, environment: Mapping[str, str] | None = None) -> None:
    """Start `dpu-agent run` as a unit and wait for its first observation of the machine."""
    vm.service(UNIT, f"exec dpu-agent run {arguments}", environment=environment)
    status(vm, lambda document: True, "the agent's first observation")


def launch(vm: DpuVm) -> None:
    """Start `dpu-agent run` from the preloaded interpreter, without waiting. Its output goes to `LOG`."""
    vm.sh(f"rm -f {LOG} {LOG}.ended")
    vm.write(PID, f"{begin(vm, 'run', log=LOG)}\n")


def quick_start(vm: DpuVm) -> None:
    """Like `launch`, but wait for the agent's first observation of the machine."""
    launch(vm)
    status(vm, lambda document: True, "the agent's first observation")


def going(vm: DpuVm) -> None:
    """Insert the card, set up the host side, the wire side and br-ex, and run the agent until it is Ready."""
    vm.insert_card()
    vm.wire_side()
    vm.host_side()
    configure(vm, disruption=Disruption.LINK_FLAP)
    vm.bridge()
    # If hw-offload is already set, the agent does not restart ovs-vswitchd, which is the slowest step.
    vm.sh("ovs-vsctl set open_vswitch . other_config:hw-offload=true")
    quick_start(vm)
    ready(vm)


def join(vm: DpuVm, infra: ControlPlane, node: str, folder: Path) -> None:
    """Install the kubelet's credentials, and add the API server's name to /etc/hosts because it is not in DNS."""
    files = KubeletFiles(folder)
    files.join(infra.node_access(node).at(f"https://{API_NAME}:{infra.ports.api}"))
    vm.sh(f"grep -q {API_NAME} /etc/hosts || echo {HOST} {API_NAME} >>/etc/hosts")
    for file in sorted(folder.rglob("*")):
        if file.is_file() and not file.is_symlink():
            vm.write(f"/{file.relative_to(folder)}", file.read_text(), mode=0o600)
    link = folder / CURRENT.lstrip("/")
    vm.sh(f"ln -sfn {link.readlink()} {CURRENT}")


STOP = f"""(
    [ ! -e /run/systemd/transient/{UNIT}.service ] || systemctl stop {UNIT}
    [ -e {PID} ] || exit 0
    pid=$(cat {PID})
    rm {PID}
    kill $pid 2>/dev/null || exit 0
    for _ in $(seq 300); do [ -e /proc/$pid ] || exit 0; sleep 0.05; done
    exit 1)"""
"""A guest script that sends SIGTERM to the agent, if it is running, and waits for it to exit."""


def stop(vm: DpuVm) -> None:
    """Stop the agent if it is running."""
    vm.sh(STOP)


@dataclass(frozen=True)
class Response:
    """A response from the agent's local HTTP server. The code is 0 if nothing is listening."""

    code: int
    body: str


def _request(path: str) -> str:
    """Return a GET request, escaped for the shell's printf."""
    return f"GET {path} HTTP/1.1\\r\\nHost: localhost\\r\\nConnection: close\\r\\n\\r\\n"


def _parse_response(text: str) -> Response:
    head, _, body = text.replace("\r\n", "\n").partition("\n\n")
    return Response(int(head.split()[1]) if head.startswith("HTTP/") else 0, body)


def get(vm: DpuVm, path: str, *, timeout: float = 20) -> Response:
    """Send a GET request from the guest's shell. The guest has no curl, and Python takes a second to start."""
    talk = f"exec 3<>/dev/tcp/127.0.0.1/{PORT} && printf {shlex.quote(_request(path))} >&3 && exec cat <&3"
    return _parse_response(vm.run(talk, timeout=timeout).stdout)


_NEWS = f"""
poll() {{
    text=
    IFS= read -rd '' text < <(exec 3<>/dev/tcp/127.0.0.1/{PORT} &&
        printf {shlex.quote(_request("/status"))} >&3 && exec cat <&3)
}}
ageless() {{
    body=${{1#*'"state"'}} rest=${{1#*'"reportError"'}}
    REPLY=${{body%%'"heartbeatAge'*}}${{rest%%'"reportAge'*}}${{rest#*'"bootId"'}}
}}
read -rd '' seen
ageless "$seen"
seen=$REPLY
for _ in {{1..25}}; do
    poll 2>/dev/null
    ageless "$text"
    [ "$REPLY" = "$seen" ] || break
    sleep 0.2
done
printf %s "$text"
"""
"""A guest script that prints GET /status once it differs from stdin (ignoring ages), or after five seconds.

Polling from outside the guest, or using unanchored patterns, costs ten times as much of the emulated CPU and starves
the agent.
"""


def status(vm: DpuVm, wanted: Callable[[Document], bool], what: str, *, timeout: float = SOON) -> Document:
    """Wait until the running agent's status satisfies `wanted`, and return it."""
    last = ""

    def poll() -> Document | None:
        nonlocal last
        last = vm.run(_NEWS, stdin=last).stdout
        response = _parse_response(last)
        document = json.loads(response.body) if response.code == 200 else None
        return document if document is not None and wanted(document) else None

    return eventually(poll, what, timeout=timeout, every=0, on_timeout=lambda: f"The last response was {last}.")


def ready(vm: DpuVm, *, timeout: float = SOON) -> Document:
    """Wait until the running agent is Ready without a warning, and return its status."""
    return status(
        vm, lambda document: document["reason"] == "AsConfigured", "the agent to report Ready", timeout=timeout
    )


def wait_for_log(vm: DpuVm, unit: str, pattern: str, *, timeout: float = SOON) -> str:
    """Wait for the first line in a unit's journal of this boot that matches `pattern` (`grep -E`), and return it.

    The wait runs inside the guest, because polling from outside would occupy its CPU.
    """
    journal = f"exec journalctl --boot --follow --lines=all --output=short-monotonic --unit={unit}"
    try:
        return vm.sh(f"grep --extended-regexp --max-count=1 {shlex.quote(pattern)} < <({journal})", timeout=timeout)
    except LabError as error:
        raise LabError(f"{unit} did not log {pattern!r}, but:\n{vm.journal(unit)}", error.problem) from error


def since_power_on(line: str) -> int:
    """Return the timestamp of a line from `wait_for_log`, in microseconds since boot."""
    return int(float(line.strip("[ ").partition("]")[0]) * 1e6)


def metric(vm: DpuVm, line: str) -> float:
    """Return the value of one of the agent's metrics by name and labels, or 0 if it is absent."""
    found = [text for text in get(vm, "/metrics").body.splitlines() if text.startswith(f"{line} ")]
    return float(found[0].rpartition(" ")[2]) if found else 0.0


def grows(vm: DpuVm, line: str, than: float | None = None) -> None:
    """Wait until a metric exceeds `than`, by default its current value."""
    before = metric(vm, line) if than is None else than
    eventually(lambda: metric(vm, line) > before, f"{line} to be more than {before:g}", timeout=SOON)


def nudge(vm: DpuVm) -> None:
    """Wake the agent with a udev event that changes nothing."""
    vm.sh(_NUDGE)


def resync(vm: DpuVm) -> None:
    """Make the agent observe the current state. Wait for two iterations, since the first may have started earlier."""
    vm.sh(f"""turns() {{
            exec 3<>/dev/tcp/127.0.0.1/{PORT}
            printf 'GET /metrics HTTP/1.1\\r\\nHost: localhost\\r\\nConnection: close\\r\\n\\r\\n' >&3
            grep --text '^dpu_agent_turns_total ' <&3
        }}
        for _ in 1 2; do
            before=$(turns)
            {_NUDGE}
            while [ "$(turns)" = "$before" ]; do sleep 0.05; done
        done""")


def sets(vm: DpuVm) -> list[int]:
    """Return how many mode changes each PCI function received."""
    return [int(count) for count in vm.sh(f"cat {KNOBS}/*/sets").split()]


def modes(vm: DpuVm) -> list[str]:
    """Return the card's eswitch mode for each PCI function."""
    return vm.sh(f"cat {KNOBS}/*/mode").split()


def ports(vm: DpuVm, bridge: str = "br-ex") -> list[str]:
    """Return a bridge's ports, sorted."""
    return sorted(vm.sh(f"ovs-vsctl list-ports {bridge}").split())


COLUMNS: Mapping[str, tuple[str, ...]] = {
    "Open_vSwitch": ("bridges", "other_config", "external_ids"),
    "Bridge": ("name", "ports", "datapath_type", "other_config", "external_ids"),
    "Port": ("name", "interfaces", "other_config", "external_ids"),
    "Interface": ("name", "type", "options", "other_config", "external_ids"),
}
"""The columns that hold configuration, as opposed to the status and counters that ovs-vswitchd writes."""


def database(vm: DpuVm) -> str:
    """Return a sorted dump of the configuration in the OVS database, including row UUIDs."""
    operations = [
        {"op": "select", "table": table, "where": [], "columns": ["_uuid", *columns]}
        for table, columns in COLUMNS.items()
    ]
    request = json.dumps(["Open_vSwitch", *operations])
    responses = json.loads(vm.sh(f"ovsdb-client query {shlex.quote(request)}"))
    rows = [sorted(json.dumps(row, sort_keys=True) for row in response["rows"]) for response in responses]
    return "\n".join(line for table in rows for line in table) + "\n"


def pings(vm: DpuVm) -> None:
    """Assert that the host's PF can reach the DPU's bridge and the uplink network, and that the uplink can reach it."""
    for namespace, address in (("host", BRIDGE_ADDRESS), ("host", WIRE_ADDRESS), ("wire", HOST_ADDRESS)):
        # Retry, because Open vSwitch drops frames while it opens a port.
        vm.sh(f"for _ in $(seq 12); do ip netns exec {namespace} ping -q -c 1 -W 5 {address} && exit 0; done; exit 1")


def install_gateway_flows(vm: DpuVm, uplink: str = "p0") -> int:
    """Replace plain switching in br-ex with flows like ovnkube's, and return the host's port number in them."""
    numbers = vm.sh(f"ovs-vsctl get interface {uplink} ofport -- get interface {HOST_PORT} ofport").split()
    mac = vm.sh(f"devlink port show {HOST_PORT}").partition("hw_addr ")[2].split()[0]
    flows = gateway_flows(uplink=int(numbers[0]), host=int(numbers[1]), mac=mac)
    vm.sh(f"ovs-ofctl -O OpenFlow13 --bundle replace-flows br-ex - <<<{shlex.quote(flows)}")
    return int(numbers[1])


def host_reaches_wire(vm: DpuVm, *, seconds: int = 60) -> bool:
    """Return whether one of the host's pings to the uplink's network gets a reply within this time."""
    # ping exits as soon as ARP has failed, whatever its own deadline is.
    ping = f"ip netns exec host ping -q -c 1 -i 0.5 -w 2 {WIRE_ADDRESS}"
    return vm.run(f"until {ping}; do ((SECONDS < {seconds})) || exit; done", timeout=seconds + SOON).ok


def as_new(vm: DpuVm) -> DpuVm:
    """Reset the guest: remove the agent, card, configuration, udev rules, bridges, namespaces and hw-offload setting.

    A running ovs-vswitchd keeps offload active. Restarting it would take ten times as long as the rest of the reset.
    """
    vm.sh(f"""set -e
        {STOP}
        rm -f {PATH} {LAST_GOOD} {UPLINK} /run/{early.FILE}
        rm -rf /etc/dpu-host-port /usr/local/bin/dpu-host-port /etc/systemd/system/{{,*/}}dpu-host-port.service
        for bridge in $(ovs-vsctl list-br); do ovs-vsctl del-br "$bridge"; done
        ovs-vsctl --if-exists remove open_vswitch . other_config hw-offload \
            -- remove open_vswitch . external_ids {OFFLOAD_MARK}
        for namespace in $(ls /run/netns 2>/dev/null); do ip netns del "$namespace"; done
        if [ -d {KNOBS} ]; then rmmod virtual_bluefield; fi
        rm -f /run/udev/rules.d/82-*.rules /etc/udev/rules.d/82-*.rules
        udevadm control --reload""")
    return vm
