"""Fixtures for all unit tests of the operator."""

import inspect

import pytest

from tests.clocks import virtual_time  # noqa: F401 - a fixture


@pytest.fixture(autouse=True)
def virtual_time_for_coroutines(request):
    """The fake clusters live in the test's event loop, so no asynchronous test needs real time."""
    if inspect.iscoroutinefunction(request.function):
        request.getfixturevalue("virtual_time")
