"""Runs `udevadm` and `systemctl`, the two tools for which the agent has no direct API."""

import errno
from pathlib import Path
from typing import NamedTuple

from dpu_agent.machine import MachineError
from dpu_agent.paths import command_prefix

PATH = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"


class Commands(NamedTuple):
    """Runs commands in the machine's root file system, with a timeout.

    Args:
        root: the machine's root; see `paths.command_prefix`.
        path: the search path for commands, in the format of $PATH.

    """

    root: Path
    path: str = PATH

    def run(self, *command: str, seconds: float, hint: str) -> str:
        """Run a command and return its output.

        Raises:
            MachineError: the command is missing, fails (the message has its last output line), or times out. On a
                timeout (ETIMEDOUT) it is killed, but the operation that it requested may still happen.

        """
        import subprocess  # noqa: PLC0415 - saves a dry run 10 ms

        name = " ".join(command[:2])
        argv = (*command_prefix(self.root), *command)
        try:
            done = subprocess.run(  # noqa: S603 - no shell, and only this package supplies commands
                argv,
                env={"PATH": self.path, "LC_ALL": "C.UTF-8"},
                stdin=subprocess.DEVNULL,
                stdout=subprocess.PIPE,
                stderr=subprocess.STDOUT,
                timeout=seconds,
                check=False,
            )
        except subprocess.TimeoutExpired as error:
            message = f"`{name}` did not finish within {seconds:g} s."
            raise MachineError(message, hint, errno=errno.ETIMEDOUT) from error
        except OSError as error:
            raise MachineError(f"`{name}` cannot be run: {error.strerror}.", hint, errno=error.errno) from error
        output = done.stdout.decode(errors="replace").strip()
        if done.returncode:
            lines = output.splitlines()
            last_line = lines[-1].rstrip(".") if lines else "no output"
            raise MachineError(f"`{name}` failed with exit status {done.returncode}: {last_line}.", hint)
        return output
