"""Tests for the table of condition reasons: a CamelCase value for programs, and a meaning and remedy for users."""

import json

from dpu_operator.model.course import Course
from dpu_operator.model.reasons import Reason, known_reason


def test_reason_is_serialized_as_its_value():
    assert f"{Reason.POOL_PAUSED}" == Reason.POOL_PAUSED == "PoolPaused"
    assert json.dumps(Reason.POOL_PAUSED) == '"PoolPaused"'


def test_reasons_are_camel_case():
    assert all(reason[0].isupper() and reason.isalnum() for reason in Reason)


def test_every_problem_reason_has_a_remedy():
    for reason in Reason:
        assert reason.meaning, reason
        assert (reason.remedy == "nothing") is (reason.course is Course.HEALTHY), reason
        if reason.course is Course.TRANSIENT:
            assert reason.remedy.startswith("wait"), f"{reason} resolves on its own"


def test_unknown_reason_of_another_release_is_accepted():
    assert known_reason("PoolPaused") is Reason.POOL_PAUSED
    assert known_reason("OfALaterRelease") is Reason.NOT_OBSERVED_YET
