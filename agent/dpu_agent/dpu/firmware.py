"""Queries the card's firmware settings with the machine's own tools. Nothing here writes a setting.

The tools hold a semaphore of the card, which the driver's recovery needs too, and SIGKILL can leave it locked (mstflint
pull request 1849). That rules out `Commands.run`. A tool that times out gets SIGTERM and is left behind. It inherits
the lock file, so no other query starts until it has exited, even after a restart of the agent.
"""

import fcntl
import os
import re
import signal
import subprocess
from contextlib import suppress

from dpu_agent.dpu.commands import PATH
from dpu_agent.dpu.syscalls import open_anonymous_file
from dpu_agent.paths import Paths, command_prefix
from dpu_shared import firmware
from dpu_shared.card_report import ERROR_LIMIT, TOOLS, Settings

TIMEOUT = 60.0
"""Seconds for one tool. A full query can take 20."""
_OUTPUT_LIMIT = 1 << 20
_NUMBER = re.compile(r"(?:\w+\()?(\d{1,9})\)?")


class _QueryError(Exception):
    """A tool could not be run to its end."""


class FirmwareTools:
    """Runs mstconfig and mstprivhost, or else NVIDIA's equivalents."""

    def __init__(self, paths: Paths, *, search_path: str = PATH, timeout: float = TIMEOUT) -> None:
        self._paths = paths
        self._search_path = search_path
        self._timeout = timeout
        self._process: subprocess.Popen[bytes] | None = None
        self._closed = False

    def read(self, address: str) -> Settings:
        """Return the settings of the card with this PCI function. What can't be read is missing, with the reason."""
        found = Settings(next(filter(self._is_installed, TOOLS), "mstconfig"), address, {}, {})
        try:
            found = found._replace(device=self._device(address))
            output, error = self._run(found.tool, "-d", found.device, "-e", "query")
        except _QueryError as failure:
            return found._replace(error=str(failure))
        # A usable table can precede an error.
        current, next_boot = parse_query(output)
        if not next_boot:
            return found._replace(error=error or f"{found.tool} printed no settings")
        found = found._replace(current=current, next_boot=next_boot, mode=firmware.mode(current), error=error)
        try:
            output, error = self._run(found.restriction_tool, "-d", found.device, "query")
        except _QueryError as failure:
            error = str(failure)
        if error:
            return found._replace(restriction_error=error)
        restricted, rshim_disabled = parse_restriction(output)
        return found._replace(restricted=restricted, rshim_disabled=rshim_disabled)

    def close(self) -> None:
        """Let a running tool exit cleanly. A container runtime kills whatever outlives the agent."""
        self._closed = True
        if process := self._process:
            _terminate(process)
            with suppress(subprocess.TimeoutExpired):
                process.wait(1)

    def _is_installed(self, tool: str) -> bool:
        with suppress(OSError):
            return any(self._paths.file(f"{folder}/{tool}").is_file() for folder in self._search_path.split(":"))
        return False

    def _device(self, address: str) -> str:
        """Return the tools' name for the function. fwctl can taint the kernel, so it is only for lockdown."""
        try:
            lockdown = (self._paths.sys / "kernel/security/lockdown").read_text()
        except OSError:
            return address
        if "[none]" in lockdown:
            return address
        for link in self._paths.sys.glob("class/fwctl/*/device"):
            if link.resolve().name == address:
                return f"/dev/fwctl/{link.parent.name}"
        raise _QueryError("the kernel is in lockdown, which needs the module mlx5_fwctl")

    def _run(self, tool: str, *arguments: str) -> tuple[str, str]:
        """Return the tool's output, and its error or an empty string."""
        if not self._is_installed(tool):
            raise _QueryError(f"{tool} is not installed")
        if self._closed:
            raise _QueryError("the agent is stopping")
        if self._process:
            self._process.poll()  # reaps one that was left behind
        path = self._paths.run / "dpu-agent/firmware.lock"
        try:
            path.parent.mkdir(mode=0o755, parents=True, exist_ok=True)
            # With a pipe for its output, a tool that is left behind would die of SIGPIPE.
            with path.open("ab") as lock, open_anonymous_file(tool) as file:
                fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
                self._process = process = subprocess.Popen(  # noqa: S603 - no shell, and the arguments are our own
                    (*command_prefix(self._paths.root), tool, *arguments),
                    env={"PATH": self._search_path, "LC_ALL": "C.UTF-8"},
                    stdin=subprocess.DEVNULL,
                    stdout=file,
                    stderr=file,
                    pass_fds=(lock.fileno(),),
                    start_new_session=True,
                )
                code = process.wait(self._timeout)
                # Other characters would grow sixfold in the annotation's JSON, which has a size limit.
                output = re.sub(rb"[^ -~\n]", b" ", os.pread(file.fileno(), _OUTPUT_LIMIT, 0)).decode()
        except subprocess.TimeoutExpired as error:
            _terminate(process)
            raise _QueryError(f"{tool} did not finish within {self._timeout:g} s") from error
        except BlockingIOError as error:
            raise _QueryError("an earlier query is still running") from error
        except OSError as error:
            raise _QueryError(f"{tool} cannot be run: {error.strerror}") from error
        return output, f"{tool} exited with {code}: {_error_line(output)}"[:ERROR_LIMIT] if code else ""


def _terminate(process: "subprocess.Popen[bytes]") -> None:
    """Signal the whole group, because mstprivhost runs mstconfig."""
    if process.poll() is None:
        with suppress(ProcessLookupError):
            os.killpg(process.pid, signal.SIGTERM)


def _error_line(output: str) -> str:
    lines = output.strip().splitlines() or ["no output"]
    return next((line for line in lines if line.startswith("-E-")), lines[-1]).removeprefix("-E-").strip(" .:")


def parse_query(output: str) -> tuple[dict[str, int], dict[str, int]]:
    """Return the current and the next-boot values in a table of mstconfig (mstflint, mlxconfig/mlxcfg_ui.cpp).

    The columns depend on the firmware, and their widths on the tool's version. A row's `*` does not mean a pending
    change: it also marks a value that differs from the default.
    """
    values: dict[str, dict[str, int]] = {"Default": {}, "Current": {}, "Next Boot": {}}
    columns: list[str] = []
    for line in output.splitlines():
        name, *cells = re.sub(r"^[* ]*(RO )?", "", line).split() or [""]
        if name == "Configurations:":
            columns = re.findall("|".join(values), line)
        elif name in firmware.WANTED and len(cells) == len(columns):
            for column, cell in zip(columns, cells, strict=True):
                if number := _NUMBER.fullmatch(cell):
                    values[column][name] = int(number[1])
    return values["Current"], values["Next Boot"]


def parse_restriction(output: str) -> tuple[bool, bool]:
    """Return whether mstprivhost shows the host as restricted, and its RShim as disabled."""
    fields = dict(re.findall(r"^(\w+) *: *(\w+)", output, re.MULTILINE))
    return fields.get("level") == "RESTRICTED", fields.get("disable_rshim") == "TRUE"
