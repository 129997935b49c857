"""`make demo`: between two real control planes, the operator hands hosts over to their DPUs and reports a failure.

KEEP=1 leaves everything running. DPU=vm runs one of the DPUs as a virtual machine. The demo also acts as a test: it
fails if a step does not have its result.
"""

import os
import shutil
import signal
import sys
import tempfile
import textwrap
from pathlib import Path

from tools.lab import breakage, cli
from tools.lab.cluster import openshift
from tools.lab.cluster.client import Object, is_ready, name_of
from tools.lab.demo_steps import (
    CONFIG_FILE,
    SPACE,
    TENANT_KUBECONFIG,
    DemoHooks,
    Steps,
    configure_dpus,
    start_operator,
    wait,
    wrapped,
)
from tools.lab.lab import DPUS, Lab
from tools.lab.stage import Stage
from tools.lab.tenant.credentials import HOSTS
from tools.programs import binaries, directories
from tools.programs.errors import LabError
from tools.programs.waiting import eventually

SCOPE = (
    "Real: the operator and its commands, and two Kubernetes control planes with OpenShift's CRDs. Simulated: the "
    "machines with their kubelets, ovnkube and agents, and OpenShift's machine-config and SR-IOV operators."
)
_IN_TENANT = f"kubectl --kubeconfig {TENANT_KUBECONFIG}"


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
        binaries.find()
        openshift.download()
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
    steps.show(wrapped(f"{SCOPE} {hooks.note}") + "\n")
    with steps.waiting("starting two control planes"):
        lab.up()
        lab.start_hosts(for_rehearsal=True)
        lab.install_dpus()
        lab.credentials.install(nodes=())  # the operator admits the hosts
    steps.say("two clusters are up: infra with three new DPUs, and a tenant whose three hosts are offline behind them")
    # Simulated pods send no traffic, so a verification would prove nothing.
    start_operator(stage, steps, hooks, hosts={"names": list(HOSTS), "maxUnavailable": 2, "verification": "Disabled"})

    steps.show("\n1. One resource selects the hosts. The tenant's administrator consents to their hand-over.")
    steps.run(lab, f"cat {CONFIG_FILE}")
    consent = f"dpu-operator hosts manifests -f {CONFIG_FILE} | {_IN_TENANT} apply --server-side -f -"
    steps.run(lab, consent, shows_output=False)

    steps.show("\n2. The operator configures the DPUs, and hands each host over to its DPU.")
    configure_dpus(stage, steps, hooks)
    _follow_hand_over(stage, steps)
    steps.run(lab, "dpu-operator status")

    steps.show("\n3. A workload gets a virtual function, and so its network from a DPU.")
    _run_pod(lab, steps)
    hooks.serving(lab, steps)

    steps.show(f"\n4. The cable of {DPUS[1]} is pulled.")
    _fail_and_repair(stage, steps)


def _follow_hand_over(stage: Stage, steps: Steps) -> None:
    """Show the operator's Events about hosts, until it has handed all of them over."""
    shown: set[str] = set()

    def finished() -> bool:
        done = stage.conditions(SPACE).get("HostsRolledOut", {}).get("status") == "True"
        for event in stage.lab.infra.admin.list("v1/Event", SPACE, fields="involvedObject.kind=OVNKubeConfig"):
            message = event["message"].removeprefix("HostsRolledOut=False: ")
            if event["reason"] == "HandingOver" and any(host in message for host in HOSTS) and message not in shown:
                shown.add(message)
                steps.say(f"Event: {message}")
        return done

    with steps.waiting("handing the hosts over"):
        stage.wait(finished, "the hosts to be handed over", timeout=120)
    steps.say(f"HostsRolledOut is True: {stage.conditions(SPACE)['HostsRolledOut']['message']}")
    wait(stage, steps, "OvnKubeReady")


def _run_pod(lab: Lab, steps: Steps) -> None:
    """Deploy a workload, and move it to a host with `hosts workload`."""

    def on_host() -> Object | None:
        pods = lab.tenant.admin.list("v1/Pod", "default")
        return next((pod for pod in pods if pod["spec"].get("nodeName") in HOSTS and is_ready(pod)), None)

    steps.run(lab, f"{_IN_TENANT} create deployment web --image=web", shows_output=False)
    workload = f"dpu-operator hosts workload default/deployment/web --tenant-kubeconfig {TENANT_KUBECONFIG}"
    steps.run(lab, f"{workload} --yes", shows_output=False)
    with steps.waiting("starting a pod"):
        pod = eventually(on_host, "a pod of Deployment web to be ready on a host")
    steps.say(f"pod default/{name_of(pod)} runs on {pod['spec']['nodeName']}")


def _fail_and_repair(stage: Stage, steps: Steps) -> None:
    breakage.break_dpu(stage.lab, "cable", breakage.Options(node=DPUS[1]))
    wait(stage, steps, "Degraded")
    steps.run(stage.lab, f"dpu-operator explain {HOSTS[1]}", expected=3)
    breakage.repair(stage.lab, "dpu")
    wait(stage, steps, "Degraded", "False")
    wait(stage, steps, "Available")
    steps.say("the cable is plugged in again")
    steps.run(stage.lab, "kubectl get ovnkubeconfig -A")
    steps.show("")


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
        ("break dpu power --node dpu-1", "cut a DPU's power; `break --help` lists the other faults"),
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
