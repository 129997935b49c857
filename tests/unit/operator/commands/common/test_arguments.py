"""The types of the options that take a duration, a time or a number."""

import datetime as dt

import pytest

from dpu_operator import cli


def parsed(line):
    return cli._parse(line.split())


@pytest.mark.parametrize(
    ("text", "seconds"), [("90", 90), ("90s", 90), ("1h30m", 5400), ("2d", 172800), ("1h0m1.5s", 3601)]
)
def test_timeout_is_read_as_seconds(text, seconds):
    assert parsed(f"hosts hand-over --timeout {text}").timeout == seconds


def test_longest_duration_gives_a_valid_time():
    since = parsed("gather --since 99999d999999h99999999m999999999s").since
    assert (dt.datetime.now(dt.UTC) - since).year > 1000


def test_numbers_may_be_at_their_limits():
    assert parsed("hosts prepare --primary-networks 999").primary_networks == 999
    assert parsed("hosts hand-over --max-unavailable 1").max_unavailable == 1


@pytest.mark.parametrize(
    ("line", "message"),
    [
        ("gather --since 30", "add a unit"),
        ("gather --since 999999d", "is not a valid duration"),
        ("gather --since 99999999999d", "is not a valid duration"),
        ("gather --since-time 0001-01-01T00:00:00+05:00", "is not a valid time"),
        ("gather --since-time 2026-12-21T08:00:00", "is not a valid time"),
        ("gather --log-mib 0", "from 1 to"),
        ("gather --max-dpus ²", "is not a valid number"),
        ("hosts prepare --primary-networks 1000", "from 0 to 999"),
    ],
)
def test_invalid_value_is_a_usage_error(line, message, capsys):
    with pytest.raises(SystemExit) as exited:
        parsed(line)
    assert exited.value.code == 2
    assert message in capsys.readouterr().err
