"""The warnings about firmware settings, and the settings in the card's annotation."""

import json
from dataclasses import replace

import pytest

from dpu_shared.card_report import ERROR_LIMIT, SIZE_LIMIT, parse
from dpu_shared.firmware import ENGINE, MODEL, WANTED, mode, warnings
from tests.unit.card_telemetry import card, settings
from tests.unit.docpages import code_spans, page

SET = "`mstconfig -d 0000:03:00.0 set"
WARNINGS = {
    "wrong": (settings(now={"SRIOV_EN": 0, "NUM_OF_VFS": 1}), f"{SET} SRIOV_EN=1 NUM_OF_VFS=8`, and power-cycle"),
    "too many functions": (settings(now={"NUM_OF_VFS": 129}), f"{SET} NUM_OF_VFS=128`"),
    "wrong after a power cycle": (settings(stored={"NUM_OF_VFS": 0}), f"{SET} NUM_OF_VFS=16`."),
    "pending": (settings(stored={"NUM_OF_VFS": 32}), "NUM_OF_VFS from 16 to 32. Power-cycle"),
    "already corrected": (settings(now={ENGINE: 1}, stored={ENGINE: 0}), "from 1 to 0. Power-cycle"),
    "unrestricted": (settings(restricted=False, tool="mlxconfig"), "`mlxprivhost -d 0000:03:00.0 restrict "),
    "restriction unread": (settings(restricted=False, restriction_error="x"), "`mstprivhost -d 0000:03:00.0 query`"),
    "unread": (settings(current={}, next_boot={}, restricted=False, error="no tool"), "unknown (no tool)"),
    "only next-boot values": (settings(current={}), "no current value of"),
}


@pytest.mark.parametrize("case", WARNINGS)
def test_problem_has_one_warning_with_its_remedy(case):
    found, expected = WARNINGS[case]
    (message,) = warnings(found)
    assert expected in message


@pytest.mark.parametrize("now", [{}, {"NUM_OF_VFS": 2}, {"NUM_OF_VFS": 128}, {"LINK_TYPE_P2": 1}, {"; reboot": 1}])
def test_correct_card_has_no_warning(now):
    assert warnings(settings(now=now, not_needed=("LINK_TYPE_P2",))) == []


def test_separated_host_mode_has_its_own_command():
    first, second = warnings(settings(now={MODEL: 0, "SRIOV_EN": 0}))
    assert f"{SET} {MODEL}=1`" in first
    assert f"{SET} SRIOV_EN=1`" in second


def test_mode_follows_the_values():
    cards = ({ENGINE: 0}, {ENGINE: 1}, {MODEL: 0}, {ENGINE: 0, "INTERNAL_CPU_IB_VPORT0": 1}, {MODEL: 1})
    assert [mode(each) for each in cards] == ["DPU", "NIC", "SeparatedHost", "Mixed", "Unknown"]


def reported(**changes):
    return parse(json.dumps(card().to_document() | {"settings": settings().to_document() | changes}))


def test_largest_settings_are_read_back():
    error = '"' * ERROR_LIMIT
    found = settings(device="/dev/fwctl/fwctl0", error=error, restriction_error=error, not_needed=("LINK_TYPE_P2",))
    written = replace(card(p1="up"), functions=card().functions * 4, settings=found)
    assert len(written.to_json()) < SIZE_LIMIT
    assert parse(written.to_json()) == written != replace(written, settings=settings())


@pytest.mark.parametrize(
    "change",
    [{"tool": "rm"}, {"tool": []}, {"device": "0000:03:00.0; x"}, {"device": "-y"}, {"current": {"NUM_OF_VFS": "8 x"}}],
)
def test_malformed_settings_are_dropped_alone(change):
    assert reported(**change) == card()


def test_error_is_bounded_and_cannot_pose_as_a_command():
    assert reported(error="`x`\n" * 200).settings.error == "?x??" * (ERROR_LIMIT // 4)


def test_manual_lists_every_parameter():
    assert set(WANTED) <= set(code_spans(page("firmware.md")))
