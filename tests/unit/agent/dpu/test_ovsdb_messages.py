"""ovsdb-server's messages are parsed like Open vSwitch's own parser does, however they are split."""

import json

import ovs.json
import pytest
from hypothesis import given
from hypothesis import strategies as st

from dpu_agent.dpu.ovsdb.messages import MessageParser

TEXTS = st.text(st.characters(exclude_characters="\0", exclude_categories=["Cs"]), max_size=9)
"""Strings as the database allows them: without null characters or lone surrogates."""
VALUES = st.recursive(
    st.none() | st.booleans() | st.integers(-(2**63), 2**63) | TEXTS,
    lambda inner: st.lists(inner, max_size=4) | st.dictionaries(TEXTS, inner, max_size=4),
    max_leaves=10,
)
MESSAGES = st.dictionaries(TEXTS, VALUES, max_size=4)


def read(kind, pieces):
    """Return the first message from this parser, and the unconsumed rest of the last piece."""
    parser = kind()
    for piece in pieces:
        taken = parser.feed(piece)
        if parser.is_done():
            return parser.finish(), piece[taken:]
    return None


@given(first=MESSAGES, second=MESSAGES, size=st.integers(1, 60), ascii_only=st.booleans())
def test_message_boundaries_match_ovs_parser(first, second, size, ascii_only):
    text = " " + "".join(json.dumps(each, ensure_ascii=ascii_only) for each in (first, second))
    pieces = [text[at : at + size] for at in range(0, len(text), size)]
    assert read(MessageParser, pieces) == read(ovs.json.Parser, pieces)
    assert read(MessageParser, pieces)[0] == first


@pytest.mark.parametrize(
    "text", ["\x00garbage", "HTTP/1.1 400 Bad Request\r\n\r\n", "null", "[]", '{"id": 1 "error": null}']
)
def test_invalid_input_is_rejected_immediately(text):
    result, _ = read(MessageParser, [text])
    assert isinstance(result, str)
