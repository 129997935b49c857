"""The `dpu-lab` command, for using the lab interactively."""

import argparse
import json
import os
import signal
import sys
from collections.abc import Sequence
from pathlib import Path
from typing import Any

from tools.lab import breakage, machines
from tools.lab.cluster.client import ApiError
from tools.lab.cluster.mco import POOL as POOL_KIND
from tools.lab.demo_steps import DemoHooks, Steps, configure_dpus, start_operator
from tools.lab.lab import DPUS, POOL, Lab
from tools.lab.stage import Stage
from tools.programs import binaries, directories, processes
from tools.programs.errors import LabError

PROGRAMS = (*binaries.NEEDED, *binaries.ON_DEMAND)
MOST_HOSTS = 100
EPILOG = """\
getting started:
  dpu-lab up                                 start both clusters (the first run downloads their programs)
  dpu-lab up --operator                      the same with a running operator, ready for `dpu-operator hosts`
  dpu-lab kubectl infra get nodes,mcp        the infra cluster: three DPUs and their pool
  dpu-lab kubectl tenant get nodes           the tenant cluster, whose hosts are ordinary workers
  dpu-lab break tenant-api cut               cut the connection between the operator and the tenant
  dpu-lab break dpu cable --node dpu-1       pull the cable of a DPU
  dpu-lab repair                             undo all faults
  dpu-lab down                               stop the lab

The operator reaches both clusters through the lab's proxies; `dpu-lab kubectl` bypasses them, so that you can watch
the effects of a network fault.
state: $DPU_LAB_DIR or ~/.cache/dpu-network-operator/lab.
programs: from $KUBEBUILDER_ASSETS or PATH, or else kept in $DPU_LAB_CACHE or ~/.cache/dpu-network-operator.
  They are packages of conda-forge and Debian; DPU_LAB_KUBERNETES=1.36 builds that newer version from source.
exit codes: 0 success, 1 failure, 2 invalid command line"""

WAYS = {
    "infra-api": ("cut", "freeze", "slow", "restart"),
    "tenant-api": ("cut", "freeze", "slow", "restart"),
    "credential": ("revoke", "expire"),
    "ca": ("swap",),
    "pool": ("stall", "degrade", "render-fail", "pause"),
    "dpu": ("cable", "power", "agent", "ovnkube"),
}


def _program(name: str) -> str:
    if name not in PROGRAMS:
        raise argparse.ArgumentTypeError(f"{name} is not one of {', '.join(PROGRAMS)}")
    return name


def parser() -> argparse.ArgumentParser:
    top = argparse.ArgumentParser(
        prog="dpu-lab",
        description="Two real Kubernetes control planes on loopback, for developing the DPU network operator.",
        epilog=EPILOG,
        formatter_class=argparse.RawDescriptionHelpFormatter,
    )
    verbs = top.add_subparsers(dest="verb", required=True, metavar="VERB")
    build = verbs.add_parser("build", help="download or build the programs that the lab runs, and print their paths")
    build.add_argument(
        "programs", nargs="*", type=_program, metavar="PROGRAM", help=f"any of {', '.join(PROGRAMS)}; default: all"
    )
    up = verbs.add_parser("up", help="start the lab; it keeps running until `dpu-lab down`")
    up.add_argument("--infra-only", action="store_true", help="do not start a tenant cluster")
    up.add_argument(
        "--operator", action="store_true", help="also run the operator for the tenant, as in docs/quickstart.md"
    )
    up.add_argument(
        "--hosts", type=int, choices=range(len(DPUS), MOST_HOSTS + 1), default=len(DPUS), metavar="NUMBER",
        help=f"how many hosts with a DPU there are, from {len(DPUS)} (the default) to {MOST_HOSTS}",
    )  # fmt: skip
    up.add_argument("--no-wait", action="store_true", help="do not wait until nodes are Ready and pools Updated")
    up.add_argument(
        "--tenant", type=Path, metavar="DIR", help="load the tenant's objects from this directory of YAML files"
    )
    status = verbs.add_parser("status", help="show the running processes, the injected faults and the kubeconfig paths")
    status.add_argument("-o", "--output", choices=("text", "json"), default="text")
    kubectl = verbs.add_parser("kubectl", help="run kubectl as cluster-admin, bypassing injected network faults")
    kubectl.add_argument("cluster", choices=("infra", "tenant"))
    kubectl.add_argument("args", nargs=argparse.REMAINDER, metavar="ARGS")
    breaks = verbs.add_parser(
        "break", help="inject a fault",
        description="\n".join(f"{what}: {' | '.join(ways)}" for what, ways in WAYS.items()),
        formatter_class=argparse.RawDescriptionHelpFormatter,
    )  # fmt: skip
    breaks.add_argument("what", choices=WAYS)
    breaks.add_argument("how", help="see above")
    breaks.add_argument(
        "--ms", type=int, default=500, help="slow: the delay for each chunk of data, in milliseconds (500)"
    )
    breaks.add_argument("--seconds", type=float, default=20, help="expire: the certificate's lifetime, in seconds (20)")
    breaks.add_argument("--node", default=DPUS[0], help=f"degrade, dpu: which DPU ({DPUS[0]})")
    breaks.add_argument(
        "--message", default="broken by dpu-lab", help="degrade, render-fail, ovnkube: the error message to report"
    )
    repairs = verbs.add_parser("repair", aliases=["mend"], help="undo the faults that `break` injected")
    repairs.add_argument("what", choices=(*WAYS, "all"), nargs="?", default="all")
    logs = verbs.add_parser("logs", help="print the log of one program, such as infra/kube-apiserver")
    logs.add_argument("name", nargs="?", help="cluster/program; omit it to list the names")
    logs.add_argument("-f", "--follow", action="store_true")
    logs.add_argument("-n", "--lines", type=int, default=50)
    verbs.add_parser("down", help="stop the lab; its logs are kept until the next `up`")
    return top


def main(argv: Sequence[str] | None = None) -> int:
    """Run the command and return its exit code."""
    args = parser().parse_args(argv)
    actions = {
        "build": build, "up": up, "status": status, "kubectl": kubectl, "break": break_, "repair": repair,
        "mend": repair, "logs": logs, "down": down,
    }  # fmt: skip
    try:
        return actions[args.verb](args)
    except LabError as error:
        print(f"dpu-lab: {error}", file=sys.stderr)
    except ApiError as error:
        print(f"dpu-lab: The API server rejected the request: {error.message} Run `dpu-lab status`.", file=sys.stderr)
    except OSError as error:
        print(f"dpu-lab: {error}. Is the lab up? Run `dpu-lab status`.", file=sys.stderr)
    except KeyboardInterrupt:
        print("dpu-lab: Interrupted.", file=sys.stderr)
    return 1


def build(args: argparse.Namespace) -> int:
    """`dpu-lab build`."""
    for binary in binaries.find(tuple(args.programs) or PROGRAMS).values():
        print(f"{binary.name:24} {binary.origin:18} {binary.path}")
    return 0


def up(args: argparse.Namespace) -> int:
    """`dpu-lab up`."""
    folder = directories.state()
    if (folder / "lab.json").exists() and Lab.attach(folder).running():
        raise LabError(f"A lab is already running in {folder}.", "Use it, or stop it with `dpu-lab down`.")
    if args.tenant is not None and not args.tenant.is_dir():
        raise LabError(
            f"{args.tenant} is not a directory.",
            "Pass a directory of YAML objects, such as the output of `oc adm inspect`.",
        )
    with_hosts = not (args.infra_only or args.tenant)
    if args.operator and not with_hosts:
        raise LabError("--operator needs the lab's own tenant.", "Omit --infra-only and --tenant.")
    if args.hosts != len(DPUS) and not with_hosts:
        raise LabError("--hosts needs the lab's own tenant.", "Omit --infra-only and --tenant.")
    stop_leftovers(folder)
    options = {"tenant_folder": args.tenant} if args.tenant else {}
    lab = Lab(folder, with_tenant=not args.infra_only, detach=True, **options)
    lab.remove()
    lab = Lab(folder, with_tenant=not args.infra_only, detach=True, **options)
    try:
        lab.up(wait=not args.no_wait, verbose=True)
        if not args.infra_only:
            breakage.publish_kubeconfig(lab, lab.credentials.kubeconfig())
        if with_hosts:
            lab.start_hosts(machines.add(lab, args.hosts), timeout=30 + 5 * args.hosts)
        if args.operator:
            stage = Stage(lab, folder, detach=True)
            steps = Steps()
            hooks = DemoHooks()
            start_operator(stage, steps, hooks)
            configure_dpus(stage, steps, hooks)
    except BaseException:
        # Ignore a second Ctrl-C, which would leave part of the lab running.
        signal.signal(signal.SIGINT, signal.SIG_IGN)
        lab.down()
        raise
    print(
        f"The lab is up in {folder}. Explore it with `dpu-lab kubectl infra get nodes,mcp`, "
        "stop it with `dpu-lab down`."
    )
    if args.operator:
        print(f"To run the manual's commands:\n  cd {folder}\n  export KUBECONFIG={lab.infra.admin_kubeconfig}")
    return 0


def stop_leftovers(folder: Path) -> None:
    """Stop any processes that an interrupted lab left running."""
    for note_folder in (folder / "tenant", folder / "infra", folder):
        for process in processes.from_pid_files(note_folder):
            process.stop()


def status(args: argparse.Namespace) -> int:
    """`dpu-lab status`."""
    lab = Lab.attach(directories.state())
    facts = describe(lab)
    if args.output == "json":
        print(json.dumps(facts, indent=1))
    else:
        print_facts(facts)
    return 0 if all(cluster["ready"] for cluster in facts["clusters"].values()) else 1


def describe(lab: Lab) -> dict[str, Any]:
    """Return the lab's state as JSON-compatible data."""
    clusters: dict[str, Any] = {}
    for cluster in lab.clusters:
        programs = [each for each in processes.from_pid_files(cluster.folder) if each.alive()]
        try:
            proxy = vars(cluster.network().state())
        except LabError as error:
            proxy = {"mode": str(error)}
        clusters[cluster.name] = {
            "ready": cluster.admin.ready(),
            "url": cluster.url,
            "proxy": proxy,
            "kubeconfig": str(cluster.admin_kubeconfig),
            "kubeconfig_past_the_proxy": str(cluster.direct_kubeconfig),
            "serving": cluster.serving,
            "audit_log": str(cluster.audit_log),
            "programs": {each.name: {"pid": each.pid, "mib": round(each.resident_mib())} for each in programs},
        }
    facts: dict[str, Any] = {"folder": str(lab.folder), "clusters": clusters}
    if clusters["infra"]["ready"]:
        pool = lab.infra.admin.find(POOL_KIND, POOL) or {}
        facts["pool"] = {
            each["type"]: each["status"] for each in (pool.get("status") or {}).get("conditions") or []
        } | {"paused": bool((pool.get("spec") or {}).get("paused"))}
    return facts


def print_facts(facts: dict[str, Any]) -> None:
    """Print the result of `describe` in human-readable form."""
    for name, cluster in facts["clusters"].items():
        proxy = cluster["proxy"]
        slowed = f" by {proxy['delay_ms']} ms" if proxy.get("delay_ms") else ""
        print(
            f"{name}: {'ready' if cluster['ready'] else 'NOT READY'} at {cluster['url']}, proxy: "
            f"{proxy['mode']}{slowed}"
        )
        print(f"  KUBECONFIG={cluster['kubeconfig']}")
        programs = [f"{each} ({found['pid']}, {found['mib']} MiB)" for each, found in cluster["programs"].items()]
        print(f"  {', '.join(programs) or 'nothing runs'}")
    if "pool" in facts:
        print(f"pool {POOL}: " + ", ".join(f"{kind}={value}" for kind, value in facts["pool"].items()))


def kubectl(args: argparse.Namespace) -> int:
    """`dpu-lab kubectl CLUSTER ARGS`: exec kubectl."""
    lab = Lab.attach(directories.state())
    cluster = lab.infra if args.cluster == "infra" else lab.tenant
    program = binaries.path("kubectl")
    return exec_program(program, f"--kubeconfig={cluster.direct_kubeconfig}", *args.args)


def break_(args: argparse.Namespace) -> int:
    """`dpu-lab break WHAT HOW`."""
    if args.how not in WAYS[args.what]:
        ways = ", ".join(WAYS[args.what])
        print(f"dpu-lab: {args.what} cannot be broken by {args.how!r}. Choose one of: {ways}.", file=sys.stderr)
        return 2
    lab = Lab.attach(directories.state())
    if args.what in ("pool", "dpu") and lab.infra.admin.find("v1/Node", args.node) is None:
        print(f"dpu-lab: There is no DPU {args.node}. `dpu-lab kubectl infra get nodes` lists them.", file=sys.stderr)
        return 2
    options = breakage.Options(args.ms, args.seconds, args.node, args.message)
    if args.what.endswith("-api"):
        print(breakage.break_api(lab, args.what.removesuffix("-api"), args.how, options))
    elif args.what == "credential":
        print(breakage.break_credential(lab, args.how, options))
    elif args.what == "ca":
        print(breakage.break_ca(lab))
    elif args.what == "dpu":
        print(breakage.break_dpu(lab, args.how, options))
    else:
        print(breakage.break_pool(lab, args.how, options))
    return 0


def repair(args: argparse.Namespace) -> int:
    """`dpu-lab repair [WHAT]`."""
    print(breakage.repair(Lab.attach(directories.state()), args.what))
    return 0


def logs(args: argparse.Namespace) -> int:
    """`dpu-lab logs [NAME]`: exec tail."""
    folder = directories.state()
    names = sorted(str(each.relative_to(folder).with_suffix("")) for each in folder.rglob("*.log"))
    if args.name is None:
        print("\n".join(names))
        return 0
    if args.name not in names:
        raise LabError(f"There is no log {args.name} in {folder}.", f"Choose one of: {', '.join(names) or 'none yet'}.")
    follow = ["-f"] if args.follow else []
    return exec_program("tail", f"-n{args.lines}", *follow, str(folder / f"{args.name}.log"))


def down(args: argparse.Namespace) -> int:
    """`dpu-lab down`."""
    folder = directories.state()
    if not folder.exists():
        raise LabError(f"No lab is running in {folder}.", "There is nothing to stop.")
    if (folder / "lab.json").exists():
        Lab.attach(folder).down()
        (folder / "lab.json").unlink()
    stop_leftovers(folder)
    print(f"The lab has stopped. Its logs are in {folder}.")
    return 0


def exec_program(program: str, *arguments: str) -> int:
    """Replace this process with another program, which then handles signals and sets the exit code."""
    sys.stdout.flush()
    os.execvp(program, [program, *arguments])
