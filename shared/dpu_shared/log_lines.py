"""Log formatters for both programs: one line per record, as text or JSON, tagged with the record's subject."""

import datetime as dt
import json
import logging

from dpu_shared.safe_text import printable


class TextFormatter(logging.Formatter):
    """Formats a record as `time level subject: message`. A traceback follows on the same line.

    Args:
        subject: the name of the record attribute that identifies what the line is about. It is optional in a record.

    """

    def __init__(self, subject: str) -> None:
        super().__init__()
        self._subject = subject

    def format(self, record: logging.LogRecord) -> str:
        time = dt.datetime.fromtimestamp(record.created, dt.UTC).strftime("%Y-%m-%dT%H:%M:%S.%f")[:-3]
        about = f"{name}: " if (name := getattr(record, self._subject, "")) else ""
        trace = f"\n{self.formatException(record.exc_info)}" if record.exc_info else ""
        return printable(f"{time}Z {record.levelname:<7} {about}{record.getMessage()}{trace}")


class JsonFormatter(logging.Formatter):
    """Formats a record as one JSON object for log collectors. Empty fields are omitted.

    Args:
        subject: the record attribute, and JSON key, that identifies what the line is about.

    """

    def __init__(self, subject: str) -> None:
        super().__init__()
        self._subject = subject

    def format(self, record: logging.LogRecord) -> str:
        line = {
            "time": dt.datetime.fromtimestamp(record.created, dt.UTC).isoformat(timespec="milliseconds"),
            "level": record.levelname.lower(),
            "logger": record.name,
            self._subject: getattr(record, self._subject, ""),
            "message": record.getMessage(),
        }
        if record.exc_info:
            line["exception"] = self.formatException(record.exc_info)
        return json.dumps({key: value for key, value in line.items() if value})


def formatter(style: str, *, subject: str) -> logging.Formatter:
    """Return the formatter for `text` or `json`."""
    return JsonFormatter(subject) if style == "json" else TextFormatter(subject)
