"""The agent in the virtual DPU: its configuration, its commands as a script uses them, and what it answers."""

import json
import shlex
import subprocess
import sys
from collections.abc import Callable, Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from dpu_agent.api.address import PORT
from dpu_agent.config import LAST_GOOD
from dpu_agent.model.observation import OFFLOAD_MARK
from dpu_shared.host_config import PATH, HostConfig, Mode, Offload
from dpu_shared.steps import Disruption
from tools.lab.cluster.controlplane import ControlPlane
from tools.lab.cluster.pki import API_NAME
from tools.lab.kubelet import CURRENT, KubeletFiles
from tools.programs.errors import LabError
from tools.programs.waiting import eventually
from tools.virtual_dpu import paths
from tools.virtual_dpu.image import build
from tools.virtual_dpu.qemu.guestagent import Result
from tools.virtual_dpu.qemu.vm import BRIDGE_ADDRESS, HOST, HOST_ADDRESS, KNOBS, WIRE_ADDRESS, DpuVm

UNIT = "agent"
"""The transient unit in which `start` runs the agent; not the product's own name, which other tests install."""
PID, LOG = "/run/agent.pid", "/run/agent.log"
"""In the guest: the agent that `launch` started, and what it said."""
EARLY_DONE = "The eswitches and udev rules are as configured."
"""The last line of an early stage that went well."""
SOON = 60.0
"""Seconds after which what is waited for counts as never: an emulated guest on a crowded machine is slow."""

_NUDGE = "udevadm trigger --action=change /sys/class/net/p1"

Document = Mapping[str, Any]


@dataclass(frozen=True)
class Said:
    """What a command of the agent said with `-o json`."""

    rc: int
    document: Document
    stderr: str

    @property
    def steps(self) -> list[str]:
        """The steps to do, each by its name and arguments (`SetSwitchdev 0000:03:00.0`)."""
        return [short(step) for step in self.document["steps"]]

    @property
    def held(self) -> list[str]:
        """The steps that are needed and not done."""
        return [short(step) for step in self.document["held"]]

    @property
    def done(self) -> list[str]:
        """The steps that this `apply` has done."""
        return [short(step) for step in self.document["done"]]

    @property
    def reasons(self) -> list[str]:
        """The reasons of the problems."""
        return [str(problem["reason"]) for problem in self.document["problems"]]


def short(step: Document) -> str:
    """A step as one line: its name and its arguments' values."""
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


def command(vm: DpuVm, words: str, *, timeout: float = 120, setup: str = "") -> Result:
    """The agent's command, in a process forked from an interpreter that has imported it: see `guest/warm.py`.

    `vm.run("dpu-agent ...")` is the same and takes seconds longer; each kind of command is tested like that as well.
    `setup` is Python that this process runs first: tests that end the agent between two steps do it from inside.
    """
    answer = _ask(vm, {"words": shlex.split(words), "setup": setup}, timeout=timeout)
    return Result(answer["rc"], answer["stdout"], answer["stderr"])


def said(vm: DpuVm, words: str, *, timeout: float = 120, setup: str = "") -> Said:
    """Run `dpu-agent WORDS -o json`; whatever it exits with, it must have written one JSON object."""
    result = command(vm, f"{words} -o json", timeout=timeout, setup=setup)
    assert result.stdout, f"`dpu-agent {words}` exited with {result.rc} and said only: {result.stderr}"
    return Said(result.rc, json.loads(result.stdout), result.stderr)


def cold(words: str, *, setup: str = "") -> str:
    """The guest's shell command for a command of the agent in an interpreter of its own, as after a boot; see `command`."""
    code = f"{setup}\nimport sys\nfrom dpu_agent.cli import main\nsys.exit(main({shlex.split(words)!r}))"
    return f"PYTHONPATH=/opt/dpu/site exec python3 -c {shlex.quote(code)}"


def begin(vm: DpuVm, words: str, *, log: str, setup: str = "") -> int:
    """Begin a command of the agent and go on; the process id. What it says goes to the guest's file `log`."""
    pid = _ask(vm, {"words": shlex.split(words), "setup": setup, "detach": True, "log": log}, timeout=60)["pid"]
    return int(pid)


def _ask(vm: DpuVm, request: Mapping[str, object], *, timeout: float) -> Any:
    line = shlex.quote(json.dumps(request))
    talk = f"exec 3<>/dev/tcp/127.0.0.1/{build.WARM} && printf '%s\\n' {line} >&3 && cat <&3"
    answer = vm.run(talk, timeout=timeout)
    if not answer.stdout and "Connection refused" in answer.stderr:
        # A guest that has booted since it was saved.
        vm.write("/run/warm.py", paths.SERVER.read_text())
        answer = vm.run(f"{build.SERVE} && {{ {build.SERVES}; {talk}; }}", timeout=timeout)
    assert answer.stdout, f"{request} had no answer: {answer.stderr} {vm.journal('warm')}"
    return json.loads(answer.stdout)


def dry_run(vm: DpuVm, words: str = "") -> Said:
    """`dpu-agent apply --dry-run`."""
    return said(vm, f"apply --dry-run {words}".strip())


def elsewhere(observation: str, folder: Path) -> Said:
    """`dpu-agent plan` of what `observe` wrote, on this machine."""
    file = folder / "dpu.json"
    file.write_text(observation)
    command = [sys.executable, "-m", "dpu_agent.cli", "plan", "--from", str(file), "-o", "json"]
    result = subprocess.run(command, capture_output=True, text=True, check=False)
    return Said(result.returncode, json.loads(result.stdout), result.stderr)


def apply(vm: DpuVm, words: str = "--retry-for 0", *, timeout: float = 120) -> Said:
    """`dpu-agent apply`, by default without patience: what does not work at once is told at once."""
    return said(vm, f"apply {words}".strip(), timeout=timeout)


def configured(vm: DpuVm) -> Said:
    """`dpu-agent apply` that has to end with all as configured."""
    answer = apply(vm, "--retry-for 30")
    assert answer.rc == 0, answer.document["message"]
    assert answer.document["state"] == "Ready"
    return answer


def start(vm: DpuVm, words: str = "", *, environment: Mapping[str, str] | None = None) -> None:
    """Start `dpu-agent run` as a unit, and wait until it has looked at the machine once."""
    vm.service(UNIT, f"exec dpu-agent run {words}", environment=environment)
    status(vm, lambda document: True, "the agent's first look")


def launch(vm: DpuVm) -> None:
    """Start `dpu-agent run` quickly (see `command`), and go on; the guest's file `LOG` has what it says."""
    vm.sh(f"rm -f {LOG} {LOG}.ended")
    vm.write(PID, f"{begin(vm, 'run', log=LOG)}\n")


def quick_start(vm: DpuVm) -> None:
    """The same, and wait until it has looked at the machine once."""
    launch(vm)
    status(vm, lambda document: True, "the agent's first look")


def going(vm: DpuVm) -> None:
    """A machine without a card becomes a DPU as configured by the running agent, with both its sides and br-ex."""
    vm.insert_card()
    vm.wire_side()
    vm.host_side()
    configure(vm, disruption=Disruption.LINK_FLAP)
    vm.bridge()
    # What somebody else has set needs no start of ovs-vswitchd, which takes longer than all the rest.
    vm.sh("ovs-vsctl set open_vswitch . other_config:hw-offload=true")
    quick_start(vm)
    ready(vm)


def join(vm: DpuVm, infra: ControlPlane, node: str, folder: Path) -> None:
    """What the kubelet leaves when it has joined, with the API server's name, which no name server has."""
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
"""For the guest's shell: end the agent by SIGTERM, if one runs, and wait for its end."""


def stop(vm: DpuVm) -> None:
    """End the agent, if one runs."""
    vm.sh(STOP)


@dataclass(frozen=True)
class Answer:
    """An answer of the agent's local HTTP; code 0 where nobody listens."""

    code: int
    body: str


def _request(path: str) -> str:
    """One GET, for the shell's printf."""
    return f"GET {path} HTTP/1.1\\r\\nHost: localhost\\r\\nConnection: close\\r\\n\\r\\n"


def _answer(text: str) -> Answer:
    head, _, body = text.replace("\r\n", "\n").partition("\n\n")
    return Answer(int(head.split()[1]) if head.startswith("HTTP/") else 0, body)


def get(vm: DpuVm, path: str, *, timeout: float = 20) -> Answer:
    """One GET, by the guest's shell: the guest has no curl, and a Python costs it a second."""
    talk = f"exec 3<>/dev/tcp/127.0.0.1/{PORT} && printf {shlex.quote(_request(path))} >&3 && exec cat <&3"
    return _answer(vm.run(talk, timeout=timeout).stdout)


_NEWS = f"""
ask() {{ text=; IFS= read -rd '' text < <(exec 3<>/dev/tcp/127.0.0.1/{PORT} && printf {shlex.quote(_request("/status"))} >&3 && exec cat <&3); }}
ageless() {{
    body=${{1#*'"state"'}} rest=${{1#*'"reportError"'}}
    REPLY=${{body%%'"heartbeatAge'*}}${{rest%%'"reportAge'*}}${{rest#*'"bootId"'}}
}}
read -rd '' seen
ageless "$seen"
seen=$REPLY
for _ in {{1..25}}; do
    ask 2>/dev/null
    ageless "$text"
    [ "$REPLY" = "$seen" ] || break
    sleep 0.2
done
printf %s "$text"
"""
"""For the guest's shell: the answer to GET /status as soon as it is another one than stdin has, at the latest after five seconds.

To ask from outside costs the emulated CPU ten times as much, and so does a pattern that is matched at each place: the agent then
lacks it.
"""


def status(vm: DpuVm, wanted: Callable[[Document], bool], what: str, *, timeout: float = SOON) -> Document:
    """The running agent's status, as soon as it is as wanted."""
    last = ""

    def ask() -> Document | None:
        nonlocal last
        last = vm.run(_NEWS, stdin=last).stdout
        answer = _answer(last)
        document = json.loads(answer.body) if answer.code == 200 else None
        return document if document is not None and wanted(document) else None

    return eventually(ask, what, timeout=timeout, every=0, on_timeout=lambda: f"The last answer was {last}.")


def ready(vm: DpuVm, *, timeout: float = SOON) -> Document:
    """The running agent's status, as soon as it says Ready."""
    return status(vm, lambda document: bool(document["ready"]), "the agent to say Ready", timeout=timeout)


def says(vm: DpuVm, unit: str, pattern: str, *, timeout: float = SOON) -> str:
    """The first line of a unit's journal in this boot that matches (as for `grep -E`), as soon as it appears.

    The guest waits for it by itself: to be asked again and again takes one of its processors.
    """
    journal = f"exec journalctl --boot --follow --lines=all --output=short-monotonic --unit={unit}"
    try:
        return vm.sh(f"grep --extended-regexp --max-count=1 {shlex.quote(pattern)} < <({journal})", timeout=timeout)
    except LabError as error:
        raise LabError(f"{unit} did not say {pattern!r}, but:\n{vm.journal(unit)}", error.problem) from error


def since_power_on(line: str) -> int:
    """When a line that `says` found was written, in microseconds."""
    return int(float(line.strip("[ ").partition("]")[0]) * 1e6)


def metric(vm: DpuVm, line: str) -> float:
    """A sample of the running agent's metrics by its name and labels; 0 where there is none."""
    found = [text for text in get(vm, "/metrics").body.splitlines() if text.startswith(f"{line} ")]
    return float(found[0].rpartition(" ")[2]) if found else 0.0


def grows(vm: DpuVm, line: str, than: float | None = None) -> None:
    """Until a sample of the metrics is more than it was, by default than it is now."""
    before = metric(vm, line) if than is None else than
    eventually(lambda: metric(vm, line) > before, f"{line} to be more than {before:g}", timeout=SOON)


def nudge(vm: DpuVm) -> None:
    """Wake the agent, by an event of a netdev that says nothing of what there is to see."""
    vm.sh(_NUDGE)


def look(vm: DpuVm) -> None:
    """Have the running agent look at the machine as it is now: the first turn that ends may have begun before, hence two."""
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
    """How often each function was asked for a mode."""
    return [int(count) for count in vm.sh(f"cat {KNOBS}/*/sets").split()]


def modes(vm: DpuVm) -> list[str]:
    """Each function's mode, as the card has it."""
    return vm.sh(f"cat {KNOBS}/*/mode").split()


def ports(vm: DpuVm, bridge: str = "br-ex") -> list[str]:
    """The ports of a bridge, sorted."""
    return sorted(vm.sh(f"ovs-vsctl list-ports {bridge}").split())


COLUMNS: Mapping[str, tuple[str, ...]] = {
    "Open_vSwitch": ("bridges", "other_config", "external_ids"),
    "Bridge": ("name", "ports", "datapath_type", "other_config", "external_ids"),
    "Port": ("name", "interfaces", "other_config", "external_ids"),
    "Interface": ("name", "type", "options", "other_config", "external_ids"),
}
"""What configures Open vSwitch, and not what ovs-vswitchd notes and counts."""


def database(vm: DpuVm) -> str:
    """The rows of Open vSwitch's database, each with its identity."""
    operations = [
        {"op": "select", "table": table, "where": [], "columns": ["_uuid", *columns]}
        for table, columns in COLUMNS.items()
    ]
    request = json.dumps(["Open_vSwitch", *operations])
    answers = json.loads(vm.sh(f"ovsdb-client query {shlex.quote(request)}"))
    rows = [sorted(json.dumps(row, sort_keys=True) for row in answer["rows"]) for answer in answers]
    return "\n".join(line for table in rows for line in table) + "\n"


def pings(vm: DpuVm) -> None:
    """Frames of the host's PF reach the DPU's bridge and the network behind its uplink, and theirs the host."""
    for namespace, address in (("host", BRIDGE_ADDRESS), ("host", WIRE_ADDRESS), ("wire", HOST_ADDRESS)):
        # Open vSwitch loses frames while it opens a port.
        vm.sh(f"for _ in $(seq 12); do ip netns exec {namespace} ping -q -c 1 -W 5 {address} && exit 0; done; exit 1")


def as_new(vm: DpuVm) -> DpuVm:
    """Undo what agents and tests did: no agent, card, configuration, rules, bridges, namespaces, and hw-offload not set.

    An ovs-vswitchd that has hw-offload in force keeps it: another start takes it ten times as long as all the rest here.
    """
    vm.sh(f"""set -e
        {STOP}
        rm -f {PATH} {LAST_GOOD}
        for bridge in $(ovs-vsctl list-br); do ovs-vsctl del-br "$bridge"; done
        ovs-vsctl --if-exists remove open_vswitch . other_config hw-offload -- remove open_vswitch . external_ids {OFFLOAD_MARK}
        for namespace in $(ls /run/netns 2>/dev/null); do ip netns del "$namespace"; done
        if [ -d {KNOBS} ]; then rmmod virtual_bluefield; fi
        rm -f /run/udev/rules.d/82-*.rules /etc/udev/rules.d/82-*.rules
        udevadm control --reload""")
    return vm
