"""Tests that the search for planted secrets really finds them."""

import gzip

from tests.unit.operator.commands.gather import planted


def test_percent_sign_in_gzip_data_hides_no_secret():
    packed = gzip.compress(b"the word is hidden-here", mtime=int.from_bytes(b"%41%", "little"))
    assert planted.leaked({"file": packed}, {"hidden-here": "word"}) == ["hidden-here (word) in file"]


def test_broken_archive_is_searched_up_to_the_error():
    packed = bytearray(gzip.compress(b"the word is hidden-here"))
    packed[-8] ^= 1  # corrupt the checksum
    assert planted.leaked({"file": bytes(packed)}, {"hidden-here": "word"}) == ["hidden-here (word) in file"]
