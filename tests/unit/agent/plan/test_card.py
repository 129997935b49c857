"""What the card's report derives from an observation."""

from dpu_agent.model.observation import Bridge, Interface, OvsPort
from dpu_agent.model.telemetry import CardReadings
from dpu_agent.plan.card import card_report
from tests.unit.agent import example_machines as w


def pod_functions(*bridges):
    return card_report(w.with_ovs(w.healthy(), bridges=bridges), CardReadings(), None).pod_functions


def test_only_representors_of_pods_are_counted():
    others = {
        "br-int": "internal",
        "ovn-5f2a-0": "geneve",
        "patch-br-int": "patch",
        "ovn-k8s-mp0": "",
        "ovn-k8s-mp1": "",
    }
    types = others | {"c1pf0vf3": "", "c1pf0vf4": "system"}
    ports = tuple(OvsPort(name, (Interface(name, kind),)) for name, kind in types.items())
    assert pod_functions(Bridge(name="br-int", ports=ports)) == 2


def test_count_is_unknown_without_the_bridge_of_ovn():
    assert pod_functions() is None
