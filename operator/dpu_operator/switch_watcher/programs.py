"""Runs the command-line tools of Open vSwitch, OVN and iproute2."""

import json
import subprocess
from typing import Any, Dict, List

_TIMEOUT = 10

Row = Dict[str, Any]


class ProgramError(Exception):
    """A program is missing, has failed, or has timed out."""


def run(*command: str) -> str:
    """Return the program's output."""
    try:
        return subprocess.check_output(  # noqa: S603 - no shell is involved
            command, stderr=subprocess.PIPE, timeout=_TIMEOUT, encoding="utf-8", errors="replace"
        )
    except subprocess.CalledProcessError as error:
        raise ProgramError(error.stderr.strip() or f"{command[0]} exited with code {error.returncode}") from error
    except subprocess.TimeoutExpired as error:
        raise ProgramError(f"{command[0]} did not finish within {_TIMEOUT} s") from error
    except OSError as error:
        raise ProgramError(f"{command[0]}: {error.strerror}") from error


def select(socket: str, database: str, *queries: Row) -> List[List[Row]]:
    """Return the rows of each query, all from one transaction (RFC 7047, section 5.2.2).

    The server filters the rows. ovs-vsctl and ovn-nbctl would download whole tables, which grow with the tenant.
    """
    operations = [{"op": "select", "where": [], **query} for query in queries]
    output = run("ovsdb-client", "transact", f"unix:{socket}", json.dumps([database, *operations]))
    tables = []
    for result in json.loads(output):
        if "error" in result:
            raise ProgramError(f"{database}: {result['error']}")
        tables.append([{column: _decode(value) for column, value in row.items()} for row in result["rows"]])
    return tables


def _decode(value: Any) -> Any:
    """Convert a value of OVSDB to a dict, list or scalar. A set with one element arrives as that element."""
    if not isinstance(value, list):
        return value
    kind, content = value
    if kind == "map":
        return dict(content)
    if kind == "set":
        return [_decode(element) for element in content]
    return content
