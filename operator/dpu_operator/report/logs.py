"""Logging setup: one line for each record, as text or JSON, with the OVNKubeConfig that it is about."""

import contextvars
import logging

from dpu_shared import log_lines

resource: contextvars.ContextVar[str] = contextvars.ContextVar("resource", default="")
"""`namespace/name` of the OVNKubeConfig that the running task works for."""


class _WithResource(logging.Filter):
    def filter(self, record: logging.LogRecord) -> bool:
        record.__dict__["resource"] = resource.get()
        return True


class _DropRetryErrors(logging.Filter):
    """Drops kopf's error about a deletion that is still in progress. The conditions already report that."""

    def filter(self, record: logging.LogRecord) -> bool:
        return not (record.name.startswith("kopf") and "failed temporarily" in record.getMessage())


def configure(*, style: str, verbose: bool) -> None:
    """Log to standard error. `style` is `text` or `json`, and `verbose` enables debug messages."""
    handler = logging.StreamHandler()
    handler.setFormatter(log_lines.formatter(style, subject="resource"))
    handler.addFilter(_WithResource())
    handler.addFilter(_DropRetryErrors())
    root = logging.getLogger()
    root.handlers[:] = [handler]
    root.setLevel(logging.DEBUG if verbose else logging.INFO)
    if not verbose:
        # kopf logs every handler call, which would repeat the operator's own messages.
        logging.getLogger("kopf").setLevel(logging.WARNING)
        logging.getLogger("asyncio").setLevel(logging.WARNING)
