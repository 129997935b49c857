"""The token and the timeout of the client under test."""

import pytest

TOKEN = "t0ken-that-must-not-leak"
SHORT_TIMEOUT = pytest.mark.parametrize("request_timeout", [0.4])
"""Use it with `virtual_time`, or a healthy request may time out too."""
