"""Run commands in the guest through qemu-guest-agent, which exchanges JSON lines over a QEMU socket."""

import base64
import json
import secrets
import socket
import time
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from tools.programs.errors import LabError
from tools.virtual_dpu.qemu.deadline import Deadline


class GuestSilentError(LabError):
    """qemu-guest-agent is not responding, possibly because it has not started yet."""


@dataclass(frozen=True)
class Result:
    """The exit code and output of a guest command."""

    rc: int
    stdout: str
    stderr: str

    @property
    def ok(self) -> bool:
        return self.rc == 0


class GuestAgent:
    """A connection to qemu-guest-agent. It reconnects as needed, because a guest reset drops the connection."""

    def __init__(self, path: Path) -> None:
        self.path = path
        self._socket: socket.socket | None = None
        self._rest = b""

    def close(self) -> None:
        if self._socket is not None:
            self._socket.close()
            self._socket = None

    def execute(self, command: str, *, timeout: float = 20, **arguments: Any) -> Any:
        """Send one guest agent protocol command and return its result."""
        deadline = time.monotonic() + timeout
        try:
            if self._socket is None:
                self._connect(deadline)
            return self._exchange(command, arguments, deadline)
        except (OSError, json.JSONDecodeError) as error:
            self.close()
            raise GuestSilentError(
                f"The guest's agent did not respond to {command} within {timeout:g} s.", str(error)
            ) from error

    def run(self, argv: list[str], *, timeout: float = 60, stdin: bytes | None = None) -> Result:
        """Run a program in the guest and wait for it to exit."""
        arguments: dict[str, Any] = {"path": argv[0], "arg": argv[1:], "capture-output": True}
        if stdin is not None:
            arguments["input-data"] = base64.b64encode(stdin).decode()
        pid = self.execute("guest-exec", **arguments)["pid"]
        deadline = Deadline(timeout)
        pause = 0.005
        while True:
            status = self.execute("guest-exec-status", pid=pid)
            if status["exited"]:
                code = status.get("exitcode", 128 + int(status.get("signal", 0)))
                return Result(int(code), _text(status, "out-data"), _text(status, "err-data"))
            if deadline.over():
                raise LabError(
                    f"In the guest this did not end within {timeout:g} s: {' '.join(argv)}.", "It still runs there."
                )
            time.sleep(pause)
            pause = min(pause * 1.5, 0.1)

    def _connect(self, deadline: float) -> None:
        """Connect, and skip stale responses from an earlier connection by syncing on a random token."""
        self.close()
        connection = socket.socket(socket.AF_UNIX)
        connection.settimeout(max(0.05, deadline - time.monotonic()))
        connection.connect(str(self.path))
        self._socket = connection
        self._rest = b""
        token = secrets.randbelow(2**31)
        # The 0xFF byte makes the guest's parser discard any partial line.
        connection.sendall(b"\xff" + _line("guest-sync-delimited", {"id": token}))
        while True:
            line = self._read(deadline).rpartition(b"\xff")[2]
            try:
                response = json.loads(line)
            except json.JSONDecodeError:
                continue
            if response.get("return") == token:
                return

    def _exchange(self, command: str, arguments: dict[str, Any], deadline: float) -> Any:
        if self._socket is None:
            raise OSError("no connection")
        self._socket.settimeout(max(0.05, deadline - time.monotonic()))
        self._socket.sendall(_line(command, arguments))
        response = json.loads(self._read(deadline))
        if "error" in response:
            raise LabError(f"The guest's agent refused {command}: {response['error'].get('desc')}.", "")
        return response["return"]

    def _read(self, deadline: float) -> bytes:
        while b"\n" not in self._rest:
            if self._socket is None:
                raise OSError("no connection")
            self._socket.settimeout(max(0.05, deadline - time.monotonic()))
            chunk = self._socket.recv(65536)
            if not chunk:
                raise OSError("QEMU closed the connection")
            self._rest += chunk
        line, _, self._rest = self._rest.partition(b"\n")
        return line


def _line(command: str, arguments: dict[str, Any]) -> bytes:
    message: dict[str, Any] = {"execute": command}
    if arguments:
        message["arguments"] = arguments
    return json.dumps(message).encode() + b"\n"


def _text(status: dict[str, Any], name: str) -> str:
    return base64.b64decode(status.get(name, "")).decode(errors="replace")
