"""The floor: a minimal client that does the operator's job, used as the benchmark's baseline.

`copy` keeps one watch on the tenant cluster and one connection to the infra cluster, and handles each event with one
server-side apply. It does no planning, validation or error handling, so any extra time the operator takes is the
operator's overhead. `apply` performs writes in sequence on request and reports how long each took.

    python -m tools.bench.floor < lines of JSON

The first line is the configuration. The process exits when standard input closes, so it never outlives the benchmark.
"""

import json
import os
import sys
import threading
import time
from typing import Any

from tools.bench.wire import APPLY, Connection
from tools.lab.cluster.kubeconfig import Access

MANAGER = "dpu-bench-floor"
_encode = json.JSONEncoder(separators=(",", ":"), ensure_ascii=False).encode


def copy(tenant: Connection, infra: Connection, config: dict[str, Any]) -> None:
    """Copy each object on every watch event, indefinitely.

    Args:
        tenant: the connection to watch on.
        infra: the connection to write to.
        config: `watch` is the URL to watch; `copies` maps each source name to the apply URL of its copy.
    """
    copies: dict[str, str] = config["copies"]
    for _, line in tenant.watch(config["watch"]):
        event = json.loads(line)
        source = event["object"]
        target = copies.get(source["metadata"]["name"])
        if target is None or event["type"] not in {"ADDED", "MODIFIED"}:
            continue
        name = target.partition("?")[0].rpartition("/")[2]
        wanted = {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": name}, "data": source["data"]}
        infra.request("PATCH", target, _encode(wanted).encode(), APPLY)


def apply(infra: Connection) -> None:
    """Read one list of [URL, object] per input line, apply them in order, and print the seconds each took."""
    for line in sys.stdin:
        writes = [(target, _encode(item).encode()) for target, item in json.loads(line)]
        # Warm up the connection, which may have been idle.
        infra.request("GET", "/version")
        took = []
        for target, body in writes:
            before = time.monotonic()
            infra.request("PATCH", target, body, APPLY)
            took.append(time.monotonic() - before)
        print(json.dumps(took), flush=True)


def main() -> None:
    """Read the configuration, connect, print `ready`, and run the configured mode."""
    config = json.loads(sys.stdin.readline())
    infra = Connection(Access.read(config["infra"]), agent=MANAGER)
    infra.request("GET", "/version")
    if config["mode"] == "apply":
        print("ready", flush=True)
        apply(infra)
        return
    tenant = Connection(Access.read(config["tenant"]), agent=MANAGER)
    threading.Thread(target=_end_with_input, daemon=True).start()
    print("ready", flush=True)
    copy(tenant, infra, config)


def _end_with_input() -> None:
    sys.stdin.read()
    os._exit(0)


if __name__ == "__main__":
    main()
