"""One connection to ovsdb-server, with a replica of the tables that the agent reads.

Open vSwitch's IDL maintains the replica, but its automatic reconnection is disabled. It would wait up to 8 seconds
between attempts, keep the old schema after an upgrade, and never report that it is disconnected. Instead, the owner of
a lost connection creates a new one.
"""

import errno
import json
import os
import time
from collections.abc import Callable, Generator, Mapping
from typing import Any

import ovs.db.idl
import ovs.jsonrpc
import ovs.stream
from ovs.db.error import Error as OvsdbFault

from dpu_agent.dpu.ovsdb.request import STATUS, not_running_error, timeout_error
from dpu_agent.machine import MachineError

DATABASE = "Open_vSwitch"
NEEDED: Mapping[str, frozenset[str]] = {
    "Open_vSwitch": frozenset({"bridges", "other_config", "external_ids"}),
    "Bridge": frozenset({"name", "ports"}),
    "Port": frozenset({"name", "interfaces", "external_ids", "other_config"}),
    "Interface": frozenset({"name", "type", "ofport", "ofport_request"}),
}
"""Required columns. Open vSwitch has had them since 1.10."""
WANTED: Mapping[str, frozenset[str]] = {
    "Open_vSwitch": frozenset({"next_cfg", "cur_cfg", "ovs_version"}),
    "Bridge": frozenset({"datapath_type", "external_ids"}),
    "Interface": frozenset({"error"}),
}
"""Optional columns, read if the schema has them. Counters are left out, because every update would be an event."""
STALL = 10.0
"""Seconds without a response after which the connection is replaced."""
MESSAGE_LIMIT = 8 << 20
"""Maximum size of a message in bytes. A thousand ports take less than 1 MiB."""

_NO_OVSDB = "Check that the program listening on the socket is ovsdb-server."


def connection_lost_error() -> MachineError:
    """Return the error for a server that exited or closed the connection."""
    return MachineError("The connection to ovsdb-server was lost.", STATUS)


def protocol_error(why: object) -> MachineError:
    """Return the error for a server that does not follow the OVSDB protocol."""
    return MachineError(f"The response from ovsdb-server is invalid: {why}.", _NO_OVSDB)


class OvsdbConnection:
    """One connection. A single thread alternates between `run` and `wait`; `run` raises when the connection is lost."""

    def __init__(self, remote: str) -> None:
        self.remote = remote
        self.ready = False
        """Whether the replica is complete. It stays complete until `run` raises."""
        self.idl: Any = None
        self.loading_at = 0.0
        """When a part of the schema or of the first replica was last read, on the monotonic clock."""
        self._schema_request: _SchemaRequest | None = _SchemaRequest(remote, self._on_data)
        self._sent_at: float | None = time.monotonic()

    def run(self) -> bool:
        """Process pending I/O without blocking, and return whether the replica changed.

        Raises:
            MachineError: the connection is no longer usable.

        """
        try:
            if self._schema_request is not None:
                self._fetch_schema(self._schema_request)
            changed = self._replicate() if self.idl is not None else False
        except MachineError:
            raise
        except (
            ArithmeticError,
            AssertionError,
            AttributeError,
            LookupError,
            OvsdbFault,
            RuntimeError,
            TypeError,
            ValueError,
        ) as error:
            # The IDL trusts its server, so a malformed response can raise any of these.
            raise protocol_error(f"{type(error).__name__}: {error}"[:200]) from error
        if self._sent_at is not None and time.monotonic() - self._sent_at > STALL:
            raise timeout_error(STALL)
        return changed

    def wait(self, poller: Any) -> None:
        """Register with the poller, so that it wakes when `run` has work to do."""
        if self._schema_request is not None:
            self._schema_request.wait(poller)
        elif self.idl is not None:
            self.idl.wait(poller)
        if self._sent_at is not None:
            poller.timer_wait(int((self._sent_at + STALL - time.monotonic()) * 1000) + 1)

    def close(self) -> None:
        """Close the connection."""
        if self._schema_request is not None:
            self._schema_request.close()
        if self.idl is not None:
            self.idl.close()

    def sync(self) -> Generator[None, None, None]:
        """Bring the replica up to date. Yield while waiting for the server.

        The server responds in order and sends earlier updates first. Once it has responded to a read-only transaction,
        the replica therefore contains everything that was committed before that transaction.

        Raises:
            MachineError: the server rejected the read, or the connection was lost before it was sent.

        """
        read = ovs.db.idl.Transaction(self.idl)
        read.add_op({"op": "select", "table": DATABASE, "where": [], "columns": ["_uuid"]})
        status = yield from self.commit(read)
        if status == ovs.db.idl.Transaction.TRY_AGAIN:  # a read cannot conflict, so it was never sent
            raise connection_lost_error()
        if status != ovs.db.idl.Transaction.SUCCESS:
            raise MachineError(f"ovsdb-server rejected a read: {error_message(read)}.", STATUS)

    def commit(self, transaction: Any) -> Generator[None, None, str]:
        """Commit a transaction and return its status. Yield while waiting for the server."""
        self._sent_at = time.monotonic()
        while (status := transaction.commit()) == ovs.db.idl.Transaction.INCOMPLETE:
            yield
        self._sent_at = None
        return str(status)

    def _on_data(self) -> None:
        if not self.ready:
            self.loading_at = time.monotonic()

    def _fetch_schema(self, request: "_SchemaRequest") -> None:
        schema = request.run()
        if schema is not None:
            request.close()
            self._schema_request = None
            self._sent_at = time.monotonic()
            helper = ovs.db.idl.SchemaHelper(schema_json=schema)
            helper.register_all()
            self.idl = ovs.db.idl.Idl(self.remote, helper, leader_only=False)
            self._session.reconnect.set_max_tries(1)

    def _replicate(self) -> bool:
        changed: bool = self.idl.run()
        session = self._session
        if not session.is_alive():
            raise connection_lost_error()
        if session.rpc is not None and not isinstance(session.rpc.stream, _SizeLimitedStream):
            session.rpc.stream = _SizeLimitedStream(session.rpc, self._on_data)
        complete = self.idl.state == ovs.db.idl.Idl.IDL_S_MONITORING
        if self.ready and not complete:  # the database was converted to another schema
            raise MachineError("ovsdb-server changed the database's schema.", "Try again to load the new schema.")
        if complete and not self.ready:
            self.ready = True
            self._sent_at = None
        return changed

    @property
    def _session(self) -> Any:
        return self.idl._session  # noqa: SLF001 - the IDL has no public way to report a lost connection


def error_message(transaction: Any) -> str:
    """Return the server's error message for a rejected transaction."""
    raw = transaction.get_error()
    try:
        parsed = json.loads(raw)
        return f"{parsed['error']}: {parsed['details']}" if "details" in parsed else str(parsed["error"])
    except (ValueError, TypeError, LookupError):
        return str(raw)


class _SchemaRequest:
    """Fetches the server's schema on a separate connection. The IDL needs the schema, but cannot fetch it."""

    def __init__(self, remote: str, on_data: Callable[[], None]) -> None:
        self._remote = remote
        self._on_data = on_data
        self._rpc: Any = None
        self._request = ovs.jsonrpc.Message.create_request("get_schema", [DATABASE])
        self._request.id = "schema"

    def run(self) -> dict[str, Any] | None:
        """Return the schema, reduced to the columns that the agent reads, or None if it has not arrived yet."""
        if self._rpc is None:
            code, stream = ovs.stream.Stream.open(self._remote)
            self._check(code)
            self._rpc = ovs.jsonrpc.Connection(stream)
            self._rpc.stream = _SizeLimitedStream(self._rpc, self._on_data)
            self._rpc.send(self._request)
        self._rpc.run()
        code, message = self._rpc.recv()
        if code == errno.EMSGSIZE:
            raise protocol_error("the schema is too large")
        if code in (errno.EPROTO, errno.EILSEQ):
            raise protocol_error("it is not a JSON-RPC message")
        if code not in (0, errno.EAGAIN):
            raise connection_lost_error()
        if message is None or message.id != self._request.id:  # for example, an echo request
            return None
        if not isinstance(message.result, dict):
            raise MachineError(f"ovsdb-server returned no schema for {DATABASE}: {message.error}.", _NO_OVSDB)
        return _reduce_schema(message.result)

    def wait(self, poller: Any) -> None:
        if self._rpc is None:
            poller.immediate_wake()
        else:
            self._rpc.wait(poller)
            self._rpc.recv_wait(poller)

    def close(self) -> None:
        if self._rpc is not None:
            self._rpc.close()
            self._rpc = None

    def _check(self, code: int) -> None:
        if code == 0:
            return
        place = self._remote.removeprefix("unix:")
        if code == errno.EAGAIN:  # the listen backlog is full
            raise MachineError("ovsdb-server is not responding: it accepts no more connections.", STATUS)
        if code in (errno.EACCES, errno.EPERM):
            raise MachineError(
                f"Cannot connect to ovsdb-server at {place}: {os.strerror(code)}.",
                "Run this as root; in a container, with `--security-opt label=disable`.",
            )
        raise not_running_error(place, code)


def _reduce_schema(schema: dict[str, Any]) -> dict[str, Any]:
    """Reduce the schema to the tables and columns that the agent reads."""
    tables = {}
    for name, needed in NEEDED.items():
        table = schema.get("tables", {}).get(name, {})
        columns = table.get("columns", {})
        missing = sorted(needed - set(columns))
        if missing:
            raise MachineError(
                f"The Open vSwitch database is missing {', '.join(f'{name}.{column}' for column in missing)}.",
                "Use Open vSwitch 2.17 or newer.",
            )
        kept = needed | WANTED.get(name, frozenset())
        tables[name] = table | {"columns": {column: columns[column] for column in columns if column in kept}}
    return {"name": schema.get("name", DATABASE), "version": schema.get("version", "0.0.0"), "tables": tables}


class _SizeLimitedStream:
    """Wraps a stream, and fails it if a single message exceeds `MESSAGE_LIMIT`.

    The library has no limit, and reads a message to its end before it returns, so only the stream can enforce one.
    """

    def __init__(self, rpc: Any, on_data: Callable[[], None]) -> None:
        self._rpc = rpc
        self._on_data = on_data
        self._stream = rpc.stream
        self._parser: Any = None
        self._bytes = 0

    def recv(self, size: int) -> tuple[int, Any]:
        if self._rpc.parser is None or self._rpc.parser is not self._parser:  # each message gets a new parser
            self._parser = self._rpc.parser
            self._bytes = 0
        code, data = self._stream.recv(size)
        self._bytes += len(data)
        if data:
            self._on_data()
        return (errno.EMSGSIZE, "") if self._bytes > MESSAGE_LIMIT else (code, data)

    def __getattr__(self, name: str) -> Any:
        return getattr(self._stream, name)
