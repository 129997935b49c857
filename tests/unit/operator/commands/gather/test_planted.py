"""The search for secrets itself: it must find what it is there to find."""

import gzip

from tests.unit.operator.commands.gather import planted


def test_a_percent_sign_among_compressed_bytes_hides_no_secret_and_ends_no_search():
    packed = gzip.compress(b"the word is hidden-here", mtime=int.from_bytes(b"%41%", "little"))
    assert planted.leaked({"file": packed}, {"hidden-here": "word"}) == ["hidden-here (word) in file"]


def test_a_broken_archive_is_searched_up_to_where_it_breaks():
    packed = bytearray(gzip.compress(b"the word is hidden-here"))
    packed[-8] ^= 1  # its checksum
    assert planted.leaked({"file": bytes(packed)}, {"hidden-here": "word"}) == ["hidden-here (word) in file"]
