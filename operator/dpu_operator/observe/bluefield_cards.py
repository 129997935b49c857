"""The MAC addresses of the BlueField cards in the tenant's hosts, as the tenant's SR-IOV operator reports them."""

from collections.abc import Iterable

from dpu_operator.model.fields import list_at, name_of, text_at
from dpu_operator.model.kinds import Obj
from dpu_shared.pci_ids import MELLANOX, SUPPORTED_BLUEFIELDS


def card_state(state: Obj) -> Obj:
    """Reduce a SriovNetworkNodeState to the MAC addresses of its BlueField functions."""
    cards = [
        {"mac": text_at(interface, "mac").lower()}
        for interface in list_at(state, "status", "interfaces")
        if text_at(interface, "vendor") == MELLANOX and text_at(interface, "deviceID") in SUPPORTED_BLUEFIELDS
    ]
    meta = {k: state["metadata"][k] for k in ("name", "namespace", "resourceVersion") if k in state["metadata"]}
    return {
        **{k: state[k] for k in ("apiVersion", "kind") if k in state},
        "metadata": meta,
        "status": {"interfaces": cards},
    }


def card_macs(states: Iterable[Obj]) -> dict[str, frozenset[str]]:
    """Return the cards' MAC addresses by tenant node. Nodes without a card are omitted."""
    found = {
        name_of(state): frozenset(text_at(card, "mac") for card in list_at(state, "status", "interfaces")) - {""}
        for state in states
    }
    return {name: macs for name, macs in found.items() if macs}
