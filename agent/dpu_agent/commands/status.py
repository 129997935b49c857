"""`dpu-agent status`: query the running agent, or observe the machine directly if no agent is running."""

import argparse
import json
import sys
from pathlib import Path
from typing import Any

from dpu_agent.api import address
from dpu_agent.api.address import Address
from dpu_agent.commands.printing import Document, show
from dpu_agent.commands.wiring import open_machine, resolve_root
from dpu_agent.output.console import status_text
from dpu_agent.output.documents import SCHEMA_VERSION, status_document
from dpu_agent.paths import Paths
from dpu_agent.plan.compose import plan
from dpu_agent.plan.defaults import with_defaults
from dpu_agent.plan.verdict import assumed_verdict, verdict
from dpu_shared.errors import UserError

_TIMEOUT = 30.0
"""Seconds to wait for the agent. A new agent listens at once, but responds only after importing its HTTP server, which
takes up to 15 s on a slow, busy CPU. After that it responds immediately, so a longer silence means it is stuck."""
_READ_TIMEOUT = 10.0
"""Seconds to wait for the card's telemetry if no agent is running."""
_LIMIT = 16 << 20


def main(arguments: argparse.Namespace) -> int:
    """Print the status. Return 0 if the DPU is ready, and 1 otherwise."""
    where = address.parse(arguments.listen, arguments.socket)
    document = query_agent(where) or _observe_status(resolve_root(arguments))
    show(document, output=arguments.output, text=status_text)
    return 0 if document["ready"] else 1


def query_agent(where: Address) -> dict[str, Any] | None:
    """Return the running agent's status, or None if no agent is listening.

    Raises:
        UserError: the server on that address did not return a status.

    """
    from dpu_agent.commands.client import NotListeningError, get  # noqa: PLC0415 - no other command needs it

    try:
        code, body = get(where, "/status", timeout=_TIMEOUT, limit=_LIMIT)
    except NotListeningError:
        return None
    try:
        document = json.loads(body)
    except ValueError:
        document = None
    if not isinstance(document, dict) or not (code == 200 or "message" in document):
        raise UserError(
            f"The server on {where} is not a dpu-agent.", "Specify the agent's address with --listen or --socket."
        )
    if code != 200:
        raise UserError(str(document["message"]), "The agent is running; see `journalctl -u dpu-agent.service`.")
    if document.get("schemaVersion") != SCHEMA_VERSION or document.get("kind") != "Status":
        raise UserError(
            f"The agent on {where} is from a different release.",
            "Use the dpu-agent command from the agent's own image.",
        )
    return document


def _observe_status(root: Path) -> Document:
    from dpu_agent.dpu.firmware import FirmwareTools  # noqa: PLC0415
    from dpu_agent.loop.telemetry import CardMonitor  # noqa: PLC0415 - not needed if an agent is running

    with open_machine(root) as (machine, observe):
        observation = with_defaults(observe())
        monitor = CardMonitor(machine, read_settings=FirmwareTools(Paths(root)).read)
        monitor.refresh(observation, max_age=0, wait=_READ_TIMEOUT)
        monitor.refresh_settings(observation, wait=None)  # the tools have their own timeout
    found = plan(observation)
    summary = assumed_verdict(found) if observation.configuration.assumed else verdict(found, applying=False)
    sys.stdout.flush()
    return status_document(found, observation, summary, (), telemetry=monitor.latest(observation))
