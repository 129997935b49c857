"""The time on an API server, from the Date header of its responses.

Leases, reports and conditions carry times of their cluster. Their age must not depend on the clock of a workstation.
"""

import datetime as dt
import time
from email.utils import parsedate_to_datetime

from dpu_shared.node_report import YEAR_RANGE

_PRECISION = dt.timedelta(seconds=2)
"""The header has whole seconds, and the response takes some time. Within this range, the local clock is more exact."""


class ServerClock:
    """Follows the clock of one server."""

    def __init__(self) -> None:
        self._date = ""
        self._received = 0.0

    def note(self, date: str) -> None:
        """Record the header of a response that has just arrived. It is parsed only when it is needed."""
        self._date = date
        self._received = time.monotonic()

    def now(self) -> dt.datetime:
        """Return the server's time, or the local time if its last response had no valid date."""
        local = dt.datetime.now(dt.UTC)
        try:
            sent = parsedate_to_datetime(self._date)
        except (ValueError, OverflowError):
            return local
        if sent.tzinfo is None or sent.year not in YEAR_RANGE:
            return local
        server = sent.astimezone(dt.UTC) + dt.timedelta(seconds=time.monotonic() - self._received)
        return local if abs(server - local) <= _PRECISION else server
