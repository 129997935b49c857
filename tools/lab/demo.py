"""`make demo`: run the operator between two real control planes, up to a pod on a host that its DPU serves.

KEEP=1 leaves everything running. DPU=vm runs one of the DPUs as a virtual machine. The demo also acts as a test: it
fails if the OVNKubeConfig does not become Available.
"""

import json
import os
import shlex
import shutil
import signal
import subprocess
import sys
import tempfile
import textwrap
from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from tools.lab import cli
from tools.lab.cluster import kwok
from tools.lab.cluster.client import Object, kind_of, name_of
from tools.lab.demo_steps import CONFIG_FILE, SPACE, TIMEOUT, DemoHooks, Steps, start_operator, wait
from tools.lab.lab import Lab
from tools.lab.stage import Stage
from tools.lab.tenant.credentials import HOSTS
from tools.programs import binaries, directories
from tools.programs.errors import LabError
from tools.programs.waiting import eventually

WANTED = {
    "TenantClusterApiServerUnreachable": "False",
    "TenantCredentialsValid": "True",
    "TenantObjectsSynced": "True",
    "NodesMapped": "True",
    "VersionAligned": "True",
    "OvnKubeReady": "True",
    "MachineConfigApplied": "True",
    "HostsConfigured": "True",
    "Available": "True",
}
MADE = (
    "v1/ConfigMap", "v1/Secret", "v1/ServiceAccount", "rbac.authorization.k8s.io/v1/RoleBinding", "apps/v1/DaemonSet",
    "machineconfiguration.openshift.io/v1/MachineConfig",
)  # fmt: skip


def main() -> int:
    """Run the demo. Return 0 on success and 130 if interrupted."""
    keep = os.environ.get("KEEP", "") not in ("", "0")
    real = os.environ.get("DPU", "")
    if real not in ("", "vm") or (real and keep):
        raise LabError(
            f"DPU={real}{' with KEEP' if keep else ''} means nothing.",
            "Use `make demo DPU=vm`; the virtual DPU stops when the demo exits.",
        )
    steps = Steps()
    for number in (signal.SIGTERM, signal.SIGHUP):
        signal.signal(number, signal.default_int_handler)  # clean up as for Ctrl-C
    try:
        if not binaries.complete():
            _show_plan(steps)  # something to read while the control planes are built
        binaries.find()
        steps.say("the programs are available: etcd, kube-apiserver, kubectl, …")
        folder = _kept_folder() if keep else Path(tempfile.mkdtemp(prefix="dpu-demo-"))
    except KeyboardInterrupt:
        print("\nInterrupted. Nothing had been started.", file=sys.stderr)
        return 130
    lab = Lab(folder, detach=keep)
    stage = Stage(lab, folder, detach=keep)
    succeeded = False
    code = 0
    try:
        if real:
            from tools.virtual_dpu.demo import virtual_dpu

            with virtual_dpu(steps) as hooks:
                stage = Stage(lab, folder, env=hooks.environment)
                _run_demo(lab, stage, steps, hooks)
        else:
            _run_demo(lab, stage, steps, DemoHooks())
        succeeded = True
    except KeyboardInterrupt:
        print("\nInterrupted: stopping the lab.", file=sys.stderr, flush=True)
        succeeded = not keep
        code = 130
    finally:
        if not (keep and succeeded):
            for number in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):
                signal.signal(number, signal.SIG_IGN)  # a second signal must not interrupt the cleanup
            _end(lab, stage, steps)
        if succeeded and not keep:
            lab.remove()
        elif not succeeded:
            print(f"The logs are in {folder}.", file=sys.stderr)
    if keep and succeeded:
        _print_hints(folder)
    return code


def _kept_folder() -> Path:
    """Clear and return the directory for a lab that keeps running after the demo."""
    folder = directories.state()
    if (folder / "lab.json").exists():
        raise LabError(
            f"A lab is already running in {folder}.",
            "Inspect it with `.venv/bin/dpu-lab status`, or stop it with `.venv/bin/dpu-lab down`.",
        )
    cli.stop_leftovers(folder)
    shutil.rmtree(folder, ignore_errors=True)
    return folder


def _end(lab: Lab, stage: Stage, steps: Steps) -> None:
    with steps.waiting("stopping the lab"):
        if stage.process.alive():
            stage.process.terminate()
        lab.down()
    (lab.folder / "lab.json").unlink(missing_ok=True)
    steps.say("all started processes have stopped")


def _run_demo(lab: Lab, stage: Stage, steps: Steps, hooks: DemoHooks) -> None:
    with steps.waiting("starting two control planes"):
        lab.up()
        lab.start_hosts()
    steps.say("two control planes are up: infra with three DPUs, and a tenant whose three hosts are ordinary workers")
    start_operator(stage, steps, hooks)
    _hand_over(lab, steps)
    _run_pod(lab, steps)
    hooks.serving(lab, steps)
    for kind, status in WANTED.items():
        wait(stage, steps, kind, status)
    _show(lab, stage.resource(SPACE), hooks.note)


def _hand_over(lab: Lab, steps: Steps) -> None:
    """Run the commands of docs/hosts.md, and show the output for the first host."""
    with steps.waiting("preparing the hosts"):
        _hosts(lab, "--apply")
    steps.say("dpu-operator hosts --apply: the tenant has a pool, SR-IOV policies and a network for its hosts")
    first, *others = HOSTS
    with steps.waiting(f"handing over {first}"):
        output = _hosts(lab, "--hand-over", first)
    steps.say(f"dpu-operator hosts --hand-over {first}:")
    for line in output.splitlines()[1:]:
        if not line.startswith("Waiting"):
            print(" " * 12 + line)
    with steps.waiting(f"handing over {' and '.join(others)}"), ThreadPoolExecutor() as threads:
        list(threads.map(lambda host: _hosts(lab, "--hand-over", host), others))
    steps.say(f"{' and '.join(others)} are handed over, too")


def _run_pod(lab: Lab, steps: Steps) -> None:
    """Deploy a workload, and move it to a host with the command that `hosts --workload` prints."""
    kubectl, admin = binaries.path("kubectl"), lab.tenant.admin
    with steps.waiting("starting a pod"):
        _run(kubectl, f"--kubeconfig={lab.tenant.admin_kubeconfig}", "create", "deployment", "web", "--image=web")
        _run(kubectl, *shlex.split(_hosts(lab, "--workload", "default/deployment/web"))[1:])

        def on_host() -> Object | None:
            pods = admin.list("v1/Pod", "default")
            return next((pod for pod in pods if pod["spec"].get("nodeName") in HOSTS and kwok.is_ready(pod)), None)

        pod = eventually(on_host, "a pod of Deployment web to be ready on a host")
    steps.say(f"pod default/{name_of(pod)} runs on {pod['spec']['nodeName']}, with a virtual function of its DPU")


def _hosts(lab: Lab, *options: str) -> str:
    files = [f"--filename={lab.folder / CONFIG_FILE}", f"--kubeconfig={lab.tenant.admin_kubeconfig}"]
    limit = [f"--timeout={TIMEOUT:.0f}s"] if "--hand-over" in options else []
    infra = f"--infra={lab.infra.admin_kubeconfig}"
    return _run(sys.executable, "-m", "dpu_operator.cli", "hosts", *files, infra, *options, *limit)


def _run(*command: str | Path) -> str:
    done = subprocess.run(command, stdin=subprocess.DEVNULL, capture_output=True, text=True, check=False)
    if done.returncode:
        raise LabError(f"`{shlex.join(map(str, command))}` exited with {done.returncode}.", done.stdout + done.stderr)
    return done.stdout


def _show_plan(steps: Steps) -> None:
    """Show the objects that the operator would create, which needs no cluster."""
    command = [sys.executable, "-m", "dpu_operator.cli", "render", "-o", "json"]
    objects = json.loads(subprocess.run(command, capture_output=True, check=True).stdout)["objects"]
    steps.say("the operator creates these objects for a tenant; `make render` prints them in full:")
    print("\n".join(f"            {each['kind']} {name_of(each)}" for each in objects))
    steps.say("the demo will create them in a real cluster, whose programs must be built first")


def _show(lab: Lab, resource: Object, note: str) -> None:
    width = min(shutil.get_terminal_size((120, 24)).columns, 120)
    print("\n$ kubectl get ovnkubeconfig -A", flush=True)
    kubectl = [binaries.path("kubectl"), "--kubeconfig", str(lab.infra.admin_kubeconfig)]
    subprocess.run([*kubectl, "get", "ovnkubeconfig", "-A"], check=True)
    print(f"\nThe conditions of {SPACE}/{name_of(resource)}:\n")
    for line in table(resource["status"]["conditions"], width):
        print(line)
    print()
    if note:
        print("\n".join(wrapped(note, width)))
    made = [
        f"{kind_of(item).rpartition('/')[2]} {name_of(item)}".replace(" ", "\N{NO-BREAK SPACE}")
        for kind in MADE
        for item in lab.infra.admin.list(kind, labels="app.kubernetes.io/managed-by=dpu-network-operator")
    ]
    print("\n".join(wrapped(f"The operator has created: {', '.join(made)}.", width)).replace("\N{NO-BREAK SPACE}", " "))
    print(flush=True)


def wrapped(text: str, width: int) -> list[str]:
    """Wrap text to this width without splitting words, so that names stay intact."""
    return textwrap.wrap(text, width, break_long_words=False, break_on_hyphens=False) or [""]


def table(conditions: Sequence[Object], width: int) -> list[str]:
    """Format the conditions as a table. On a narrow terminal, each message goes below its row."""
    rows = [("TYPE", "STATUS", "REASON", "MESSAGE")]
    rows += [(each["type"], each["status"], each["reason"], each["message"]) for each in conditions]
    sizes = [max(len(row[column]) for row in rows) for column in range(3)]
    heads = ["  " + "  ".join(word.ljust(size) for word, size in zip(row[:3], sizes, strict=True)) for row in rows]
    left = len(heads[0]) + 2
    beside = width - left >= 48
    lines: list[str] = []
    for head, (*_, message) in zip(heads, rows, strict=True):
        first, *rest = wrapped(message, width - left if beside else width - 6)
        if beside:
            lines += [f"{head}  {first}", *(" " * left + line for line in rest)]
        else:
            lines += [head.rstrip(), *(" " * 6 + line for line in (first, *rest))]
    return lines


def _print_hints(folder: Path) -> None:
    program = directories.REPOSITORY / ".venv/bin/dpu-lab"
    shown = program.relative_to(Path.cwd()) if program.is_relative_to(Path.cwd()) else program
    lab = f"DPU_LAB_DIR={folder} {shown}" if os.environ.get("DPU_LAB_DIR") else str(shown)
    hints = (
        ("status", "the running processes and injected faults"),
        ("kubectl infra get okc -A -o wide", "the resource; all of kubectl's usual arguments work"),
        (f"kubectl infra describe okc cluster -n {SPACE}", "its conditions and their history (Events)"),
        ("kubectl tenant get nodes", "the other cluster"),
        ("break tenant-api cut", "cut the connection: Unreachable within 5 s, nothing else changes"),
        ("repair", "undo all faults"),
        ("logs operator -f", "the operator's log; Ctrl-C stops following it"),
        ("down", "stop the lab and the operator"),
    )
    width = max(len(command) for command, _ in hints)
    print(f"The lab is still running in {folder}. Explore it, break it, repair it, or stop it:\n")
    for command, what in hints:
        print(f"  {lab} {command:<{width}}  {what}")


if __name__ == "__main__":
    try:
        sys.exit(main())
    except LabError as error:
        print(f"error: {error}", file=sys.stderr)
        for note in getattr(error, "__notes__", ()):
            print(textwrap.indent(note.strip(), "  "), file=sys.stderr)
        sys.exit(1)
