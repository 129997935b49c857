"""Parses ovsdb-server's messages with the standard library.

Open vSwitch's parser works character by character in Python and takes 40 times as long. That matters because the first
messages are large: the server sends its whole schema, then every port.
"""

import json
from typing import Any

_CUT = 10
"""A parse error this close to the end of the input may just be a truncated token, such as `true` or `\\u00e9`."""


class MessageParser:
    """A replacement for `ovs.json.Parser` that parses one message from incrementally received input."""

    def __init__(self) -> None:
        self._text = ""
        self._message: Any = None

    def feed(self, text: str) -> int:
        """Consume the input up to the end of the message, and return the number of characters consumed."""
        self._text += text
        message = self._text.lstrip()
        if message and not message.startswith("{"):
            self._message = "not a JSON object"
            return len(text)
        try:
            self._message, end = json.JSONDecoder().raw_decode(message)
        except json.JSONDecodeError as error:
            if error.pos < len(message) - _CUT and not error.msg.startswith("Unterminated string"):
                self._message = str(error)
            return len(text)
        return len(text) - (len(message) - end)

    def is_done(self) -> bool:
        """Return whether the message is complete or known to be invalid."""
        return self._message is not None

    def finish(self) -> Any:
        """Return the message, or an error string if it is invalid."""
        return self._message
