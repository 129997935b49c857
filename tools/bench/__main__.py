"""Command line of the benchmark. The last line of standard output is one JSON object with the results."""

import argparse
import json
import os
import signal
import sys
from contextlib import nullcontext
from pathlib import Path
from types import FrameType

from tools.bench.base import checked_out
from tools.bench.environment import say
from tools.bench.figures import table
from tools.bench.fleet import TENANTS
from tools.bench.run import FLEET_DPUS, PARTS, measure
from tools.programs.errors import LabError


def main(argv: list[str] | None = None) -> int:
    """Run the benchmark, print the results and clean up.

    Exit with 1 if a part failed; a missed target is only reported.
    """
    options = _parser().parse_args(argv)
    # Allow bytecode caching: an installed program does not compile its modules at every start.
    os.environ.pop("PYTHONDONTWRITEBYTECODE", None)
    for number in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):
        signal.signal(number, _interrupt)
    try:
        if options.realtime:
            use_realtime_priority()
        switches = [f"--{name}" for name in ("quick", "realtime") if getattr(options, name)]
        with checked_out(options.base, switches) if options.base else nullcontext() as base:
            result = measure(options.only, quick=options.quick, dpus=options.dpus, base=base)
        result["realtime"] = options.realtime
    except KeyboardInterrupt:
        say("interrupted; all started processes have been stopped")
        return 130
    except LabError as error:
        print(f"error: {error.problem}\n{error.remedy}", file=sys.stderr)
        return 1
    if options.output:
        options.output.write_text(json.dumps(result, indent=2) + "\n")
    print(*table(result, result.get("base")), sep="\n", file=sys.stderr)
    for part, why in result.get("base", {}).get("broken", {}).items():
        say(f"{options.base} has no results for {part}: {why}")
    for part, why in result["broken"].items():
        say(f"BROKEN: {part}: {why} (to rerun: python -m tools.bench --only {part})")
    print(json.dumps(result))
    return 1 if result["broken"] else 0


def use_realtime_priority() -> None:
    """Give this process and its children realtime scheduling priority.

    Millisecond percentiles are meaningless on a busy machine. The operator, the floor and both clusters are all child
    processes, so none of them gets an advantage.
    """
    try:
        os.sched_setscheduler(0, os.SCHED_RR, os.sched_param(1))
    except OSError as error:
        raise LabError(
            f"Cannot use realtime scheduling: {error.strerror}.", "Run as root, or omit --realtime."
        ) from error


def _parser() -> argparse.ArgumentParser:
    parser = argparse.ArgumentParser(
        prog="python -m tools.bench",
        description="Benchmark the operator on two real control planes against a minimal client that does the same "
        "job, and the agent on this machine and in the virtual DPU. Progress goes to standard error; "
        "the last line of standard output is one JSON object.",
    )
    parser.add_argument(
        "--only", type=_parts, default=list(PARTS), metavar="PART,…", help=f"any of {', '.join(PARTS)}; default: all"
    )
    parser.add_argument(
        "--quick",
        action="store_true",
        help="take fewer samples and wait less; the results are not reliable, and the JSON marks them as quick",
    )
    parser.add_argument(
        "--realtime",
        action="store_true",
        help="use realtime scheduling (SCHED_RR; needs root), for a machine that is shared with other workloads",
    )
    parser.add_argument(
        "--base",
        metavar="COMMIT",
        help="first measure each part at this commit, with that commit's benchmark, and show both results side by side",
    )
    parser.add_argument(
        "--dpus",
        type=_dpus,
        metavar="NUMBER",
        help=f"grow the fleet part from {FLEET_DPUS} DPUs to this number; "
        "the lab needs about 3 GiB of memory per thousand DPUs",
    )
    parser.add_argument("-o", "--output", type=Path, metavar="FILE", help="also write the indented JSON to this file")
    return parser


def _parts(text: str) -> list[str]:
    chosen = text.split(",")
    if unknown := set(chosen) - set(PARTS):
        raise argparse.ArgumentTypeError(f"{', '.join(sorted(unknown))}: not one of {', '.join(PARTS)}")
    return chosen


def _dpus(text: str) -> int:
    if not text.isdecimal() or int(text) <= FLEET_DPUS or int(text) % TENANTS:
        raise argparse.ArgumentTypeError(
            f"{text}: not a multiple of {TENANTS} (the number of tenants) that is above {FLEET_DPUS}"
        )
    return int(text)


def _interrupt(_: int, __: FrameType | None) -> None:
    raise KeyboardInterrupt


if __name__ == "__main__":
    sys.exit(main())
