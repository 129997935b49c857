"""The card's annotation: its format, its limits, and which changes count as a new report."""

import dataclasses
import json

import pytest
from hypothesis import given
from hypothesis import strategies as st

from dpu_shared import node_report
from dpu_shared.card_report import ITEM_LIMIT, SIZE_LIMIT, TEXT_LIMIT, CardReport, HealthReporter, parse
from dpu_shared.node_report import NodeReport, State
from tests.unit.card_telemetry import UPDATE, card

ANNOTATION = (
    '{"uplink":{"name":"p0","state":"up","speedMbps":25000},"ports":[{"name":"p0","state":"up","speedMbps":25000}],'
    '"functions":[{"address":"0000:03:00.0","firmware":{"running":"24.41.1000","stored":"24.41.1000"},"health":['
    '{"name":"fw","healthy":true,"errors":0,"recoveries":0},'
    '{"name":"fw_fatal","healthy":false,"errors":1,"recoveries":0}]}],"flows":{"total":40,"offloaded":36}}'
)


def test_format_is_stable():
    written = json.loads(card(fatal=True).to_json())
    added = written.pop("hostFlows"), written.pop("members"), written["functions"][0].pop("silent")
    assert (written.pop("podFunctions"), written.pop("settings")) == (None, None)
    assert (written, added) == (json.loads(ANNOTATION), (None, [], False))
    assert parse(ANNOTATION).to_json() == card(fatal=True).to_json()
    assert parse(CardReport().to_json()) == CardReport()


def test_added_keys_are_read_back():
    written = dataclasses.replace(card(outbound=(5, 0), silent=True, p1="down"), pod_functions=3).to_json()
    assert parse(written).to_json() == written


def test_unknown_keys_are_ignored():
    assert parse(ANNOTATION.replace('{"name"', '{"new":1,"name"')).to_json() == card(fatal=True).to_json()


@pytest.mark.parametrize(
    "text",
    [
        "", "null", "[]", "{}", ANNOTATION[:-1], "[" * SIZE_LIMIT, ANNOTATION + " " * SIZE_LIMIT,
        *(ANNOTATION.replace(":40", f":{number}") for number in ("-1", "NaN", "1.5", '"40"', "9" * 400)),
        ANNOTATION.replace("false", '"false"'),
    ],
    ids=lambda text: text[-30:],
)  # fmt: skip
def test_malformed_card_is_dropped_and_keeps_the_state(text):
    found = node_report.parse(NodeReport(State.READY).to_annotations() | {node_report.CARD: text})
    assert (found.state, found.card) == (State.READY, None)


@given(
    st.sampled_from(["uplink", "ports", "functions", "flows", "hostFlows", "members", "podFunctions", "settings"]),
    st.recursive(
        st.none() | st.integers() | st.text(), lambda inner: st.lists(inner) | st.dictionaries(st.text(), inner)
    ),
)
def test_any_value_is_parsed_or_dropped(key, value):
    assert isinstance(parse(json.dumps(json.loads(ANNOTATION) | {key: value})), CardReport | None)


def test_lists_and_names_are_bounded():
    document = json.loads(ANNOTATION)
    document["functions"][0]["health"] *= ITEM_LIMIT
    document["functions"][0]["firmware"]["running"] = "9" * 500
    (function,) = parse(json.dumps(document)).functions
    assert (len(function.health), len(function.firmware.running)) == (ITEM_LIMIT, TEXT_LIMIT)


def test_counters_are_ignored_in_comparisons():
    assert card(flows=(1, 0)) == card()
    assert HealthReporter("fw", healthy=True, errors=3, recoveries=3) == HealthReporter("fw", healthy=True)
    assert card() not in (card(link="down"), card(fatal=True), card(stored=UPDATE))
