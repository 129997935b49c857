"""Splits a parametrized test between `make check` and `make test-more`."""

import pytest


def exhaustive_except(cases, *fast):
    """Return the cases for `parametrize`, with all but those in `fast` marked `exhaustive`.

    A tuple is one value for each argument. With several `parametrize` decorators, a combination is fast only if all
    of its parts are.
    """
    cases = list(cases)
    assert all(case in cases for case in fast), "a fast case is not among the cases"
    return [
        pytest.param(
            *(case if isinstance(case, tuple) else (case,)), marks=() if case in fast else pytest.mark.exhaustive
        )
        for case in cases
    ]
