"""Logging setup: one line per record, as text or JSON, tagged with the step that it is about."""

import logging
from typing import Any

from dpu_shared import log_lines


def about(step: str) -> dict[str, Any]:
    """Return the `extra` argument that tags a log record with a step name, such as `AddPort`."""
    return {"step": step}


def configure(*, style: str, debug: bool = False) -> None:
    """Send everything to standard error.

    Args:
        style: `text` or `json`.
        debug: include the agent's debug messages.

    """
    handler = logging.StreamHandler()
    handler.setFormatter(log_lines.formatter(style, subject="step"))
    root = logging.getLogger()
    root.handlers[:] = [handler]
    # Libraries log every message that they send, so show only their warnings.
    root.setLevel(logging.WARNING)
    logging.getLogger("dpu_agent").setLevel(logging.DEBUG if debug else logging.INFO)
