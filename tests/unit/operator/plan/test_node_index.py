"""After any changes, the index of the infra cluster's Nodes gives the same results as a scan of all of them."""

from hypothesis import given
from hypothesis import strategies as st

from dpu_operator.model.changes import Change
from dpu_operator.model.fields import labels_of, name_of, uid_of
from dpu_operator.plan.delivery.pool_state import members, selects
from dpu_operator.plan.node_index import Nodes
from tests.unit.operator.plan.selector_strategies import EXPRESSIONS, LABELS

NAMES = "abcd"
SELECTORS = st.fixed_dictionaries(
    {}, optional={"matchLabels": LABELS, "matchExpressions": st.lists(EXPRESSIONS, max_size=2)}
)
CHANGES = st.tuples(st.sampled_from(NAMES), st.sampled_from(["labelled", "reports", "recreated", "deleted"]), LABELS)


def node(name, labels, uid="first"):
    return {"metadata": {"name": name, "uid": f"{uid} {name}", "labels": labels}}


@given(SELECTORS, st.lists(CHANGES, min_size=1, max_size=8))
def test_index_stays_consistent_after_each_change(selector, changes):
    there = {name: node(name, {"a": ""}) for name in NAMES}
    nodes, pool = Nodes(there.values()), {"spec": {"nodeSelector": selector}}
    for name, what, labels in changes:
        before = there.get(name, node(name, labels))
        there[name] = {
            "labelled": node(name, labels),
            "reports": {"metadata": before["metadata"] | {"annotations": labels}},
            "recreated": node(name, labels_of(before), "second"),
        }.get(what)
        there = {name: each for name, each in there.items() if each}
        nodes = nodes.updated(there.values(), [Change(name, nodes.named(name), there.get(name))])
        assert [nodes.named(name) for name in NAMES] == [there.get(name) for name in NAMES]
        assert nodes.uids == set(map(uid_of, there.values()))
        chosen = [each for each in there.values() if selects(selector, labels_of(each))]
        assert list(members(pool, nodes)) == sorted(chosen, key=name_of)


def test_reordered_list_is_indexed_again():
    first, second = node("a", {"role": ""}), node("b", {})
    later = Nodes([first, second]).updated([second, first], None)
    assert (later.named("a"), later.with_any([("role", "")])) == (first, [first])
