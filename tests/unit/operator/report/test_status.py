"""The status, the Events and the polarity of conditions."""

import datetime as dt
import json
import re
from functools import cache

import pytest

from dpu_operator.model.clusters import TenantKey
from dpu_operator.model.planned import MESSAGE_LIMIT, Condition, Counts, NodeNote, TenantPlan, Truth
from dpu_operator.model.reasons import known_reason
from dpu_operator.report.events import event_for, is_bad, node_event
from dpu_operator.report.status import build_status, changed_conditions, state
from tests import libyaml as yaml
from tests.unit.operator.commands.input_files import CRD
from tests.unit.operator.example_world import GOOD, NAMESPACE, example_config, healthy
from tests.unit.operator.plan.conditions.condition_changes import TRANSITIONS, broken

EARLY = dt.datetime(2026, 5, 20, 12, 0, 0, 123456, tzinfo=dt.UTC)
LATER = EARLY + dt.timedelta(hours=1)


def condition(status="True", reason="Ready", message="All is well.", kind="OvnKubeReady"):
    return Condition(kind, Truth(status), known_reason(reason), message)


def plan(*conditions, **more):
    return TenantPlan(steps=(), conditions=conditions, **more)


def status(*conditions, before=None, now=EARLY, generation=1):
    return build_status(plan(*conditions), before=before or {}, generation=generation, now=now)


@pytest.mark.parametrize(
    ("conditions", "word"),
    [
        ([condition()], "Ready"),
        ([condition(), condition("False", "Reachable", kind="TenantClusterApiServerUnreachable")], "Ready"),
        ([condition("False", "NoMachines")], "NoMachines"),
        ([condition("False", "WaitingForHost")], "WaitingForHost 2/7"),
        ([condition("Unknown", "NotObservedYet")], "NotObservedYet"),
        ([condition(), condition("True", "Updating", kind="Progressing")], "Updating 3/7"),
        ([condition("True", "Updating", kind="Progressing"), condition("True", "Expired", kind="Degraded")], "Expired"),
        ([condition("True", "Unreachable", kind="Degraded")], "TenantUnreachable"),
        (
            [condition("True", "Expired", kind="Degraded"), condition("True", "Removing", kind="Progressing")],
            "Removing",
        ),
        (
            [condition("False", "AsExpected", kind="Degraded"), condition("False", "Settled", kind="Progressing")],
            "Ready",
        ),
    ],
)
def test_state_summarizes_the_conditions(conditions, word):
    counts = Counts(total=7, updated=3, serving=2)
    assert build_status(plan(*conditions, counts=counts), before={}, generation=1, now=EARLY)["state"] == word


@pytest.mark.parametrize(
    ("reason", "of_host", "other", "word"),
    [
        ("HostAwaitsDpu", "HostNotFound", "WaitingForHandOver", "HostNotFound worker-7"),
        ("HostCordoned", "HostCordoned", "WaitingForHandOver", "HostCordoned worker-7"),
        ("HostsPaused", "HostsPaused", "WaitingForHandOver", "HostsPaused"),
        ("HostAwaitsDpu", "HostAwaitsDpu", "NoMachines", "NoMachines"),
    ],
)
def test_state_shows_why_a_host_does_not_start(reason, of_host, other, word):
    conditions = [condition("False", other), condition("False", reason, kind="HostsRolledOut")]
    assert state(conditions, Counts(), {"pending": [{"name": "worker-7", "reason": of_host}]}) == word


def test_condition_has_all_required_fields():
    (written,) = status(condition(), generation=7)["conditions"]
    assert written == {
        "type": "OvnKubeReady",
        "status": "True",
        "reason": "Ready",
        "message": "All is well.",
        "lastTransitionTime": "2026-05-20T12:00:00Z",
        "observedGeneration": 7,
    }


@pytest.mark.parametrize(
    ("after", "since"),
    [
        (condition(), "2026-05-20T12:00:00Z"),
        (condition(reason="NoPodReady", message="Other."), "2026-05-20T12:00:00Z"),
        (condition("False"), "2026-05-20T13:00:00Z"),
        (condition("Unknown"), "2026-05-20T13:00:00Z"),
    ],
)
def test_transition_time_changes_only_with_the_status(after, since):
    (written,) = status(after, before=status(condition()), now=LATER)["conditions"]
    assert written["lastTransitionTime"] == since
    assert (written["reason"], written["message"]) == (after.reason, after.message)


def test_new_type_is_added_and_old_type_is_dropped():
    before = status(condition(kind="Old"))
    after = status(condition(kind="New"), before=before, now=LATER)
    assert [(c["type"], c["lastTransitionTime"]) for c in after["conditions"]] == [("New", "2026-05-20T13:00:00Z")]


def test_same_plan_gives_the_same_status_later():
    before = status(condition(), condition("False", kind="Degraded"))
    assert status(condition(), condition("False", kind="Degraded"), before=before, now=LATER) == before


def test_generation_is_the_one_evaluated():
    after = status(condition(), before=status(condition()), generation=2)
    assert after["observedGeneration"] == 2
    assert after["conditions"][0]["observedGeneration"] == 2


def test_status_has_counts_and_at_most_twenty_names():
    names = {f"dpu-{n}": "Blocked" for n in range(50)}
    written = build_status(plan(counts=Counts(50, 40, 30, names)), before={}, generation=1, now=EARLY)
    assert written["dpus"] == {"total": 50, "mapped": 40, "configured": 30, "unwell": list(names)[:20]}


def test_unknown_fact_keeps_its_previous_value():
    known = build_status(plan(facts={"topology": "central", "image": "i"}), before={}, generation=1, now=EARLY)
    assert (known["topology"], known["image"], known["tenantVersion"]) == ("central", "i", "")
    later = build_status(plan(facts={"topology": "", "image": "j"}), before=known, generation=1, now=EARLY)
    assert (later["topology"], later["image"]) == ("central", "j")


def test_a_whole_status_is_small():
    """A resource is limited to 1.5 MiB, and the whole status is rewritten on every change."""
    world = healthy()
    assert set(world.config["status"]) >= {
        "observedGeneration", "conditions", "dpus", "topology", "tenantVersion", "image",
    }  # fmt: skip
    assert len(json.dumps(world.config["status"])) < 8000
    assert [c["type"] for c in world.config["status"]["conditions"]] == list(GOOD)


def schema_violations(value, schema, path="status"):
    """Return the places where a value violates a CRD's schema."""
    match schema["type"]:
        case "object":
            fields = schema["properties"]
            found = [f"{path}.{name} is missing" for name in schema.get("required", ()) if name not in value]
            found += [f"{path}.{name} is unknown" for name in value if name not in fields]
            return found + [
                m for k, v in value.items() if k in fields for m in schema_violations(v, fields[k], f"{path}.{k}")
            ]
        case "array":
            found = [f"{path} is too long"] if len(value) > schema.get("maxItems", 10**6) else []
            return found + [
                m for n, v in enumerate(value) for m in schema_violations(v, schema["items"], f"{path}[{n}]")
            ]
        case "string":
            good = isinstance(value, str) and schema.get("minLength", 0) <= len(value) <= schema.get("maxLength", 10**6)
            good = good and (value in schema["enum"] if "enum" in schema else True)
            return (
                [] if good and re.fullmatch(schema.get("pattern", ".*"), value, re.DOTALL) else [f"{path} does not fit"]
            )
        case "integer":
            return [] if isinstance(value, int) and value >= 0 else [f"{path} does not fit"]
    raise AssertionError(schema)


@cache
def crd_status():
    (crd,) = yaml.safe_load_all(CRD.read_text(encoding="utf-8"))
    return crd["spec"]["versions"][0]["schema"]["openAPIV3Schema"]["properties"]["status"]


@pytest.mark.parametrize("number", range(len(TRANSITIONS)))
def test_every_status_matches_the_crd_schema(number):
    written = build_status(broken(number), before={}, generation=1, now=EARLY)
    assert schema_violations(written, crd_status()) == []


def test_tenant_strings_cannot_make_the_status_invalid():
    world = healthy()
    for key in (TenantKey.NODE_DAEMON_SET, TenantKey.DPU_HOST_DAEMON_SET):
        long = {"release.openshift.io/version": "4.20.3-" + "x" * 200_000}
        world.edit_tenant(key, lambda obj, long=long: obj["metadata"]["annotations"].update(long))
    world.report()
    assert schema_violations(world.config["status"], crd_status()) == []
    assert world.config["status"]["tenantVersion"].endswith("…")
    huge = status(condition(message="x" * 100_000), now=EARLY)
    assert schema_violations(huge, crd_status()) == []
    facts = build_status(plan(facts={"image": "i" * 5000, "topology": "t" * 500}), before={}, generation=1, now=EARLY)
    assert schema_violations(facts, crd_status()) == []


@pytest.mark.parametrize(
    ("after", "is_change"),
    [
        (condition(), False),
        (condition(message="Another count."), False),
        (condition(reason="NoPodReady"), True),
        (condition("False"), True),
        (condition("Unknown"), True),
        (condition(kind="New"), True),
    ],
)
def test_event_needs_a_new_status_or_reason(*, after, is_change):
    assert changed_conditions(plan(after), status(condition())) == ((after,) if is_change else ())


def test_every_condition_is_new_at_first():
    made = healthy().plan()
    assert changed_conditions(made, {}) == made.conditions


# Events


@pytest.mark.parametrize(
    ("kind", "good"),
    [(kind, status == "True") for kind, status in GOOD.items() if kind != "Progressing"],
)
def test_each_condition_has_its_polarity(*, kind, good):
    assert is_bad(condition("False", kind=kind)) is good
    assert is_bad(condition("True", kind=kind)) is not good
    assert is_bad(condition("Unknown", kind=kind)) is False


@pytest.mark.parametrize("status", ["True", "False", "Unknown"])
def test_progress_is_never_bad(status):
    assert is_bad(condition(status, kind="Progressing")) is False


@pytest.mark.parametrize(
    ("kind", "status", "reason", "bad"),
    [
        ("OvnKubeReady", "False", "RollingOut", False),
        ("OvnKubeReady", "False", "RolloutStopped", True),
        ("DrainGateReady", "False", "GateMissing", False),
        ("Degraded", "True", "GateMissing", True),
    ],
)
def test_transient_reason_warns_only_if_it_persists(*, kind, status, reason, bad):
    assert is_bad(condition(status, kind=kind, reason=reason)) is bad


def test_nothing_is_bad_in_a_healthy_world():
    assert not [c for c in healthy().plan().conditions if is_bad(c)]


def event(c):
    return event_for(c, example_config(), EARLY)


def test_event_names_its_resource_and_condition():
    made = event(condition("False", "NoImage", "No image is known."))
    assert made["message"] == "OvnKubeReady=False: No image is known."
    assert (made["type"], made["reason"]) == ("Warning", "NoImage")
    assert made["involvedObject"] == {
        "apiVersion": "dpu.openshift.io/v1",
        "kind": "OVNKubeConfig",
        "name": "cluster",
        "namespace": NAMESPACE,
        "uid": "uid-of-the-resource",
    }
    assert made["metadata"] == {"generateName": "cluster.", "namespace": NAMESPACE}
    assert made["firstTimestamp"] == made["lastTimestamp"] == "2026-05-20T12:00:00Z"


def test_good_condition_is_a_normal_event():
    assert event(condition())["type"] == "Normal"
    assert event(condition("False", kind="TenantClusterApiServerUnreachable"))["type"] == "Normal"
    assert event(condition("True", kind="TenantClusterApiServerUnreachable"))["type"] == "Warning"


@pytest.mark.parametrize("letter", ["x", "ä", "漢", "🙂"])
def test_event_message_is_cut_to_1024_bytes_of_utf_8(letter):
    message = event(condition(message=letter * 3000))["message"]
    assert 1000 < len(message.encode()) <= 1024
    assert set(message.removeprefix("OvnKubeReady=True: ").removesuffix("…")) == {letter}


@pytest.mark.parametrize("filler", ["x", "\x1b", "😀", "\ud800"], ids=ascii)
def test_status_and_events_are_escaped_and_bounded(filler):
    text = "a\n\u202e" + filler * 100_000
    made = condition(message=text)
    written = build_status(plan(made, facts={"tenantVersion": text}), before={}, generation=1, now=EARLY)
    events = event_for(made, example_config(), EARLY), node_event(NodeNote("dpu-0", "u", made.reason, text), EARLY)
    for message in (made.message, written["tenantVersion"], *(event["message"] for event in events)):
        assert r"a\n\u202e" in message
        assert message.endswith("…")
        assert message.isprintable()
    assert written["conditions"][0]["message"] == made.message
    assert len(made.message) == MESSAGE_LIMIT
    assert len(made.message.encode()) < 32768
    assert all(len(event["message"].encode()) <= 1024 for event in events)
