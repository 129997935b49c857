"""A guest server that runs agent commands in processes forked from an interpreter that has already imported the agent.

On an emulated CPU, imports take seconds and the command itself a tenth of that. A request is one line of JSON,
`{"words": [...]}`, and so is the response, with the exit code and output. With `"detach": true`, the command runs in
the background and writes to `log`, and the response has its PID; a file next to the log later records when and how it
exited. `"setup"` is Python code to run first in the command's process.
"""

import contextlib
import gc
import json
import os
import signal
import socket
import sys
import tempfile
import time
from pathlib import Path
from types import SimpleNamespace
from typing import Any

sys.path.insert(0, "/opt/dpu/site")
PORT = int(sys.argv[1])


def load() -> None:
    import ovs.db.idl  # noqa: F401
    import pyudev  # noqa: F401
    import uvicorn.lifespan.off  # noqa: F401

    from dpu_agent import cli  # noqa: F401
    from dpu_agent.api import http_server  # noqa: F401
    from dpu_agent.api.endpoints import application
    from dpu_agent.commands import apply, observe, plan, run, status  # noqa: F401
    from dpu_agent.dpu import real
    from dpu_agent.dpu.ovsdb import worker  # noqa: F401
    from dpu_agent.loop import once  # noqa: F401
    from dpu_agent.model.snapshot import STARTING, Counters

    real.machine(Path("/"))
    nobody: Any = SimpleNamespace(
        snapshot=None, counters=Counters(), watching={}, report_age=None, age=lambda: 0.0, verdict=lambda: STARTING
    )
    application(nobody)  # warm up: the first call in a process is twenty times slower
    gc.freeze()  # keep the garbage collector from forcing copies of these objects in forked processes


def command(request: dict[str, Any], stdout: int, stderr: int) -> None:
    """Run the command in this forked process, then exit."""
    from dpu_agent import cli

    os.dup2(stdout, 1)
    os.dup2(stderr, 2)
    os.closerange(3, 1024)  # above all the connection, or the client would wait for this process to exit
    code = 1
    try:
        exec(request.get("setup", ""), {})
        code = cli.main(request["words"])
    except SystemExit as end:
        code = end.code if isinstance(end.code, int) else 1
    finally:
        with contextlib.suppress(BrokenPipeError):
            sys.stdout.flush()
            sys.stderr.flush()
        os._exit(code)


def attached(request: dict[str, Any]) -> dict[str, Any]:
    with tempfile.TemporaryFile() as out, tempfile.TemporaryFile() as err:
        child = os.fork()
        if child == 0:
            command(request, out.fileno(), err.fileno())
        code = os.waitstatus_to_exitcode(os.waitpid(child, 0)[1])
        out.seek(0)
        err.seek(0)
        return {
            "rc": 128 - code if code < 0 else code,
            "stdout": out.read().decode(errors="replace"),
            "stderr": err.read().decode(errors="replace"),
        }


def detached(request: dict[str, Any]) -> dict[str, Any]:
    child = os.fork()
    if child == 0:
        os.setsid()
        log = os.open(request["log"], os.O_CREAT | os.O_APPEND | os.O_WRONLY)
        command(request, log, log)
    return {"pid": child}


def serve(connection: socket.socket) -> None:
    with connection, connection.makefile("rwb") as stream:
        request = json.loads(stream.readline())
        answer = detached(request) if request.get("detach") else attached(request)
        stream.write(json.dumps(answer).encode() + b"\n")
        stream.flush()
    if request.get("detach"):
        _, status = os.waitpid(answer["pid"], 0)
        ended = {"at": time.clock_gettime(time.CLOCK_BOOTTIME), "code": os.waitstatus_to_exitcode(status)}
        unfinished = Path(f"{request['log']}.ending")
        unfinished.write_text(json.dumps(ended))
        unfinished.rename(f"{request['log']}.ended")


def main() -> None:
    load()
    signal.signal(signal.SIGCHLD, signal.SIG_IGN)  # reap children automatically
    listener = socket.create_server(("127.0.0.1", PORT))
    while True:
        connection, _ = listener.accept()
        with connection:
            # This intermediate process is the command's parent and waits for it.
            if os.fork() == 0:
                signal.signal(signal.SIGCHLD, signal.SIG_DFL)
                listener.close()
                serve(connection)
                os._exit(0)


if __name__ == "__main__":
    main()
