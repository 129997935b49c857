"""Tests for the text of the HTML page that `gather` writes. tests/browser checks it in a real browser."""

import json
import re
from html.parser import HTMLParser

import pytest

from dpu_operator.commands.gather.page import page
from dpu_operator.commands.gather.plan.missing import Group, Missing
from dpu_operator.model.health import State
from tests.unit.operator.commands.gather.summaries import condition, dpu, seen, summary
from tests.unit.operator.plan.health.faults import drained, rebooting, world


class TextExtractor(HTMLParser):
    """Extracts the text that a browser without JavaScript shows, omitting styles, scripts and data."""

    def __init__(self, text):
        super().__init__()
        self.within = []
        self.texts = []
        self.tags = []
        self.feed(text)

    def handle_starttag(self, tag, attrs):
        self.tags.append(tag)
        if tag in ("style", "script"):
            self.within.append(tag)

    def handle_endtag(self, tag):
        if self.within and self.within[-1] == tag:
            self.within.pop()

    def handle_data(self, data):
        if not self.within:
            self.texts.append(data)


def page_text(given):
    return re.sub(r"\s+", " ", "".join(TextExtractor(page(given)).texts))


def read(**changes):
    return page_text(summary(**changes))


@pytest.mark.parametrize(
    ("dpus", "expected"),
    [
        ([], "No DPU was found"),
        ([dpu()], "The only DPU is healthy"),
        ([dpu(broken="node")], "The only DPU is unhealthy"),
        ([dpu("a"), dpu("b")], "All 2 DPUs are healthy"),
        ([dpu("a"), dpu("b", transient=True, broken="node")], "1 of 2 DPUs is healthy, 1 is changing"),
        (
            [dpu("a", transient=True, broken="agent"), dpu("b", broken="node")],
            "1 of 2 DPUs is changing, 1 is unhealthy",
        ),
        ([dpu("a", broken="node"), dpu("b", broken="node")], "None of the 2 DPUs is healthy"),
    ],
)
def test_page_starts_with_the_state_of_the_dpus(dpus, expected):
    assert expected in read(dpus=dpus)


def test_dpus_with_the_same_cause_are_grouped():
    dpus = [dpu(f"dpu-{n}", broken="agent") for n in range(12)] + [dpu("other", broken="node", reason="DpuAway")]
    text = read(dpus=dpus)
    assert "12 DPUs: not reported" in text
    assert "Run repair agent on dpu-0." in text
    assert "on dpu-1." not in text
    assert "1 DPU: DPU away" in text


def test_condition_is_shown_unless_a_dpu_shows_it():
    conditions = [
        condition("HostsConfigured", "False", "NotReported"),
        condition("TenantCredentialsValid", "False", "Expired"),
    ]
    tenant = summary()["tenants"][0] | {"conditions": conditions}
    text = read(tenants=[tenant], dpus=[dpu(broken="agent")])
    assert "1 tenant: expired" in text
    assert "1 tenant: not reported" not in text
    assert "1 tenant: not reported" in read(tenants=[tenant | {"conditions": conditions[:1]}])


@pytest.mark.parametrize(
    ("kind", "status", "reason", "wrong"),
    [
        ("TenantClusterApiServerUnreachable", "True", "Unreachable", True),
        ("TenantClusterApiServerUnreachable", "False", "Unreachable", False),
        ("VersionAligned", "False", "VersionDiffers", True),
        ("VersionAligned", "True", "Aligned", False),
        ("VersionAligned", "False", "Following", False),
        ("VersionAligned", "Unknown", "TenantVersionUnknown", True),
        ("VersionAligned", "False", "WordOfALaterRelease", True),
    ],
)
def test_condition_is_a_fault_only_if_action_is_needed(kind, status, reason, wrong):
    tenant = summary()["tenants"][0] | {"conditions": [condition(kind, status, reason)]}
    assert ("Nothing is wrong" not in read(tenants=[tenant])) is wrong


def test_changing_dpus_have_their_own_section():
    changing = world()
    rebooting(changing)
    text = page_text(seen(changing))
    assert "2 of 3 DPUs are healthy, 1 is changing" in text
    assert re.search("Nothing is wrong.*What is changing.*1 DPU: DPU away.*This usually resolves on its own", text)
    both = page_text(summary(dpus=[dpu("a", broken="agent", transient=True), dpu("b", broken="agent")]))
    assert both.index("Run repair agent on b.") < both.index("What is changing")
    assert "If it persists: Run repair agent on a." in both


def test_drain_is_a_change_not_a_fault():
    draining = world()
    drained(draining)
    assert re.search("Nothing is wrong.*What is changing.*1 DPU: host draining", page_text(seen(draining)))


def test_host_without_dpu_is_a_fault():
    broken = world()
    broken.server.remove(broken.nodes()[0])
    broken.report()
    text = page_text(seen(broken))
    assert "All 2 DPUs are healthy, but the tenant is unhealthy" in text
    assert "1 host: host without DPU" in text


@pytest.mark.parametrize(("state", "heading"), [(State.UNKNOWN, "What is unknown"), (State.WAITING, "What is waiting")])
def test_unknown_and_waiting_have_their_own_sections(state, heading):
    text = read(dpus=[dpu(broken="agent", state=state)])
    assert re.search(f"Nothing is wrong.*{heading}.*1 DPU: not reported", text)
    assert "DPU is healthy" not in text


def test_read_failures_follow_faults_in_groups():
    missing = [
        *(Missing(f"Pod {n} has no log.", Group.POD_LOGS, f"pod-{n}") for n in range(12)),
        *(Missing(f"The {what} failed.", Group.DIAGNOSTICS, "dpu-1") for what in ("status", "plan")),
        *(Missing(f"The {what} are forbidden.", Group.OBJECTS, what) for what in ("leases", "pods")),
        Missing("The only one of its group.", Group.AGENT_LOG, "dpu-1"),
        Missing("One without a group."),
    ]
    text = read(missing=[*missing, missing[0]], dpus=[dpu(broken="agent")])
    assert text.index("Run repair agent") < text.index("Not everything could be read")
    summaries = ("The logs of 12 pods", "The diagnostics of 1 DPU", "2 lists of objects")
    for expected in (*summaries, *(each.message for each in missing)):
        assert text.count(expected) == 1, expected
    assert "The agent's log" not in text


def test_read_failures_qualify_a_healthy_verdict():
    text = read(missing=["The pods may not be listed."])
    assert "The pods may not be listed." in text
    assert "Nothing is wrong in what could be read" in text
    assert "could" not in read()


@pytest.mark.parametrize(("hidden", "expected"), [(True, True), (False, False)])
def test_page_states_whether_names_are_replaced(hidden, expected):
    assert ("Names of nodes and addresses are replaced." in read(hidden=hidden)) is expected


def test_foreign_text_cannot_inject_html():
    evil = "</script><script>alert(1)</script><!--</style>"
    event = {
        "time": "",
        "tenant": evil,
        "object": evil,
        "type": "Normal",
        "reason": evil,
        "message": evil,
        "count": None,
    }
    tenant = {"name": evil, "pool": evil, "release": evil, "conditions": [condition(evil, "False", evil, evil)]}
    given = summary(dpus=[dpu(evil, broken="node", tenant=evil)], tenants=[tenant], events=[event], missing=[evil])
    harmless = json.loads(json.dumps(given).replace(json.dumps(evil)[1:-1], "evil"))
    assert TextExtractor(page(given)).tags == TextExtractor(page(harmless)).tags


def test_unencodable_text_does_not_break_the_page():
    assert page(summary(missing=["half \ud83d a pair"])).encode()


def test_large_fleet_is_deduplicated():
    """Strings that differ only in a DPU's name are stored in the page once."""
    few, many = (summary(dpus=[dpu(f"dpu-{n}") for n in range(count)]) for count in (10, 1010))
    grown = len(page(many)) - len(page(few))
    assert grown < (len(json.dumps(many)) - len(json.dumps(few))) / 5
