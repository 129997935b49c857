"""A client for QMP, QEMU's control socket."""

import json
import socket
import time
from pathlib import Path
from typing import Any

from tools.programs.errors import LabError
from tools.virtual_dpu.qemu.deadline import Deadline


def listens(path: Path) -> bool:
    """Return whether QEMU accepts connections on a socket. The socket file appears slightly earlier."""
    with socket.socket(socket.AF_UNIX) as probe:
        return probe.connect_ex(str(path)) == 0


class Qmp:
    """A QMP connection. Events are ignored."""

    def __init__(self, path: Path, *, timeout: float = 120) -> None:
        self._socket = socket.socket(socket.AF_UNIX)
        self._socket.settimeout(timeout)
        try:
            self._socket.connect(str(path))
            self._lines = self._socket.makefile("rb")
            self._lines.readline()
            self.execute("qmp_capabilities")
        except OSError as error:
            self._socket.close()
            raise LabError(f"QEMU does not respond on its control socket: {error}.", "See its log.") from error
        except LabError:
            self.close()
            raise

    def execute(self, command: str, **arguments: Any) -> Any:
        """Send one command and return its result."""
        message: dict[str, Any] = {"execute": command}
        if arguments:
            message["arguments"] = arguments
        try:
            self._socket.sendall(json.dumps(message).encode() + b"\n")
            while line := self._lines.readline():
                response = json.loads(line)
                if "error" in response:
                    raise LabError(f"QEMU refused {command}: {response['error'].get('desc')}.", "")
                if "return" in response:
                    return response["return"]
        except OSError as error:
            raise LabError(f"QEMU did not respond to {command}: {error}.", "See its log.") from error
        raise LabError(f"QEMU exited before it responded to {command}.", "See its log.")

    def wait_status(self, *wanted: str, timeout: float) -> None:
        """Wait until the machine is in one of these states."""
        deadline = Deadline(timeout)
        while (status := self.execute("query-status")["status"]) not in wanted:
            if deadline.over():
                raise LabError(f"The machine stays in state {status}.", "See QEMU's log.")
            time.sleep(0.01)

    def migrate(self, target: str, *, timeout: float) -> None:
        """Save the machine's state to the migration URI `target`."""
        self.execute("migrate", uri=target)
        deadline = Deadline(timeout)
        while (status := self.execute("query-migrate").get("status")) != "completed":
            if status == "failed" or deadline.over():
                raise LabError(f"Saving the machine's state ended as {status}.", "See that the disk has room.")
            time.sleep(0.05)

    def close(self) -> None:
        self._lines.close()
        self._socket.close()
