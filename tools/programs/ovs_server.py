"""A private ovsdb-server and a userspace ovs-vswitchd for tests, with fault injection.

All sockets, the database and the PID files are in one directory. The system's programs are used if they are installed;
otherwise Debian's packages are unpacked into the cache.
"""

import contextlib
import functools
import json
import os
import shutil
import signal
import socket
import subprocess
import tempfile
from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from tools.programs import debs, processes
from tools.programs.waiting import eventually

TIMEOUT = 60.0
"""Timeout for commands, in seconds."""
PACKAGES = ("openvswitch-switch", "openvswitch-common")


@dataclass(frozen=True)
class Programs:
    """The location of Open vSwitch's programs and the environment that they need."""

    folders: str
    schema: Path
    environment: Mapping[str, str]

    def path(self, name: str) -> str:
        found = shutil.which(name, path=self.folders)
        assert found is not None, f"{name} is not in {self.folders}"
        return found


@functools.cache
def programs() -> Programs:
    """Return the system's programs if they are installed, otherwise those in the cache."""
    found = debs.files_of("ovs-vswitchd", PACKAGES)
    prefix = Path(found.program("ovsdb-tool")).resolve().parents[1]
    return Programs(
        folders=f"{found.search_path}:{found.root / 'usr/lib/openvswitch-switch'}",
        schema=prefix / "share/openvswitch/vswitch.ovsschema",
        environment=found.environment,
    )


class OvsServer:
    """One ovsdb-server, with helpers to run the OVS tools against it."""

    def __init__(self, folder: Path) -> None:
        self.folder = folder
        self.programs = programs()
        self.database = folder / "conf.db"
        self.socket = folder / "db.sock"
        self.remote = f"unix:{self.socket}"
        self.server: processes.Process | None = None
        self.vswitchd: processes.Process | None = None
        self.environment = dict(self.programs.environment) | {
            "OVS_RUNDIR": str(folder),
            "OVS_LOGDIR": str(folder),
            "OVS_DBDIR": str(folder),
        }

    def create(self, schema: Path | None = None) -> None:
        """Replace the database with an empty one."""
        self.database.unlink(missing_ok=True)
        self.run("ovsdb-tool", "create", str(self.database), str(schema or self.programs.schema))

    def start(self) -> None:
        """Start the server and wait until it accepts connections."""
        self.socket.unlink(missing_ok=True)
        self.server = processes.start(
            "ovsdb-server",
            [
                self.programs.path("ovsdb-server"), str(self.database), f"--remote=punix:{self.socket}",
                f"--unixctl={self.folder}/ovsdb.ctl", "--no-chdir",
            ],
            self.folder,
            env=self.environment,
        )  # fmt: skip
        until(self.listens)

    def listens(self) -> bool:
        with socket.socket(socket.AF_UNIX) as probe:
            return probe.connect_ex(str(self.socket)) == 0

    def kill(self) -> None:
        """Simulate a crash with SIGKILL, which leaves the socket file behind."""
        if self.server is not None:
            self.server.kill()
            self.server = None

    def restart(self) -> None:
        self.kill()
        self.start()

    @contextlib.contextmanager
    def hung(self) -> Iterator[None]:
        """Suspend the server with SIGSTOP. The kernel still accepts connections, but nothing responds."""
        assert self.server is not None
        self.server.signal(signal.SIGSTOP)
        try:
            yield
        finally:
            self.server.signal(signal.SIGCONT)

    def start_vswitchd(self) -> None:
        """Start ovs-vswitchd with dummy netdevs and datapath, and wait until it has read the database."""
        self.vswitchd = processes.start(
            "ovs-vswitchd",
            [
                self.programs.path("ovs-vswitchd"), self.remote, "--enable-dummy=override", "--disable-system",
                f"--unixctl={self.folder}/vswitchd.ctl", "--no-chdir",
            ],
            self.folder,
            env=self.environment,
        )  # fmt: skip
        self.vsctl("init", wait=True)

    def stop(self) -> None:
        for process in (self.vswitchd, self.server):
            if process is not None:
                process.kill()
        self.vswitchd = self.server = None

    def vsctl(self, *args: str, wait: bool = False) -> str:
        """Run ovs-vsctl. With `wait`, return only after ovs-vswitchd has applied the change."""
        return self.run(
            "ovs-vsctl", f"--db={self.remote}", f"--timeout={TIMEOUT:g}", *([] if wait else ["--no-wait"]), *args
        )

    def control(self, *args: str) -> str:
        """Run ovs-appctl against ovsdb-server."""
        return self.run("ovs-appctl", "-t", f"{self.folder}/ovsdb.ctl", *args)

    def run(self, name: str, *args: str) -> str:
        done = subprocess.run(
            [self.programs.path(name), *args],
            env=dict(os.environ) | self.environment,
            capture_output=True, text=True, timeout=TIMEOUT, check=False,
        )  # fmt: skip
        assert done.returncode == 0, f"{name} {' '.join(args)}: {done.stderr}"
        return done.stdout.strip()

    def commits(self) -> int:
        """Return the number of records in the database's log, which grows with each transaction that changes it."""
        return self.run("ovsdb-tool", "show-log", str(self.database)).count("record ")

    def ports(self, bridge: str) -> list[str]:
        return sorted(self.vsctl("list-ports", bridge).split())

    def column(self, table: str, record: str, column: str) -> Any:
        """Return a column's value, parsed from JSON."""
        output = json.loads(self.vsctl("--format=json", f"--columns={column}", "list", table, record))
        return output["data"][0][0]


@functools.cache
def _fresh() -> bytes:
    """Return the contents of a database after `ovs-vsctl init`."""
    with tempfile.TemporaryDirectory() as folder:
        made = OvsServer(Path(folder))
        made.create()
        row = ["Open_vSwitch", {"op": "insert", "table": "Open_vSwitch", "row": {}}]
        made.run("ovsdb-tool", "transact", str(made.database), json.dumps(row))
        return made.database.read_bytes()


@contextlib.contextmanager
def ovs_server(folder: Path, *, vswitchd: bool = False) -> Iterator[OvsServer]:
    """Run a server with a newly initialized database."""
    made = OvsServer(folder)
    made.database.write_bytes(_fresh())
    try:
        made.start()
        if vswitchd:
            made.start_vswitchd()
        yield made
    finally:
        made.stop()


def until(condition: Callable[[], bool]) -> None:
    """Wait for a newly started program, polling frequently."""
    eventually(condition, every=0.005)
