"""Tests for LabelSelectors and pool membership."""

from hypothesis import given
from hypothesis import strategies as st

from dpu_operator.plan.delivery.pool_state import members, selects
from tests.unit.operator.plan.selector_strategies import EXPRESSIONS, KEYS, LABELS, VALUES


def single(expression, labels):
    """Evaluate one expression exactly as the Kubernetes documentation describes it."""
    value = labels.get(expression["key"])
    return {
        "In": lambda: value is not None and value in expression["values"],
        "NotIn": lambda: value is None or value not in expression["values"],
        "Exists": lambda: value is not None,
        "DoesNotExist": lambda: value is None,
    }[expression["operator"]]()


@given(LABELS, st.dictionaries(KEYS, VALUES, max_size=2), st.lists(EXPRESSIONS, max_size=3))
def test_a_selector_matches_when_every_requirement_does(labels, plain, expressions):
    selector = {"matchLabels": plain, "matchExpressions": expressions}
    wanted = bool(plain or expressions)
    wanted = wanted and all(labels.get(key) == value for key, value in plain.items())
    assert selects(selector, labels) is (wanted and all(single(each, labels) for each in expressions))


@given(LABELS, EXPRESSIONS)
def test_an_expression_and_its_opposite_never_agree(labels, expression):
    opposite = {"In": "NotIn", "NotIn": "In", "Exists": "DoesNotExist", "DoesNotExist": "Exists"}
    other = {**expression, "operator": opposite[expression["operator"]]}
    one, two = ({"matchExpressions": [each]} for each in (expression, other))
    assert selects(one, labels) is not selects(two, labels)


@given(LABELS)
def test_an_empty_selector_matches_nothing(labels):
    empty = (None, {}, {"matchLabels": {}}, {"matchExpressions": None})
    assert not any(selects(each, labels) for each in empty)


def test_unknown_operator_matches_nothing():
    assert not selects({"matchExpressions": [{"key": "a", "operator": "Gt", "values": ["1"]}]}, {"a": "2"})


def test_members_are_sorted_and_need_the_labels():
    nodes = [{"metadata": {"name": name, "labels": {"dpu": ""}}} for name in ("b", "a")]
    nodes.append({"metadata": {"name": "c"}})
    pool = {"metadata": {"name": "dpu"}, "spec": {"nodeSelector": {"matchLabels": {"dpu": ""}}}}
    assert [node["metadata"]["name"] for node in members(pool, nodes)] == ["a", "b"]
    assert members(None, nodes) == ()
