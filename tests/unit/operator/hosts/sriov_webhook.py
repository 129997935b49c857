"""A model of how the SR-IOV network operator's webhook validates policies (its pkg/webhook/validate.go).

It is stricter in one respect: a Mellanox port is also limited to the number of virtual functions in its firmware,
because the operator's plugin would otherwise request reboots.
"""

import re

from dpu_operator.model.kinds import NODE, SRIOV_NODE_STATE, SRIOV_POLICY

SUPPORTED = {("15b3", "a2d6"), ("15b3", "a2dc"), ("15b3", "1017"), ("8086", "158b")}
MAX_FUNCTIONS = 128


def objection(policy, objects):
    """Return why the policy is rejected given these cluster objects, or '' if it is accepted."""
    name, spec = policy["metadata"]["name"], policy["spec"]
    if not re.fullmatch(r"[a-zA-Z0-9_]+", spec["resourceName"]):
        return "resourceName may contain only letters, digits and _"
    if not any(spec["nicSelector"].get(key) for key in ("vendor", "deviceID", "pfNames", "rootDevices")):
        return "nicSelector is empty"
    for _, first, last in map(parsed, spec["nicSelector"].get("pfNames", ())):
        if last is not None and not first <= last < spec["numVfs"]:
            return "the range of virtual functions is invalid"
    nodes = [each for ref, each in objects.items() if ref.kind == NODE and selects(spec, each)]
    if not nodes:
        return "nodeSelector selects no node"
    states = {ref.name: each for ref, each in objects.items() if ref.kind == SRIOV_NODE_STATE}
    others = [each for ref, each in objects.items() if ref.kind == SRIOV_POLICY and ref.name != name]
    chosen = []
    for node in nodes:
        ports = states.get(node["metadata"]["name"], {}).get("status", {}).get("interfaces", ())
        mine = [port for port in ports if matches(spec["nicSelector"], port)]
        chosen += mine
        if any(not 0 < spec["numVfs"] <= min(port["totalvfs"], MAX_FUNCTIONS) for port in mine):
            return "a port does not have that many virtual functions"
        for other in others:
            if selects(other["spec"], node) and overlap(spec, other["spec"]):
                return f"the virtual functions overlap with those of {other['metadata']['name']}"
    return "" if chosen else "nicSelector selects no port"


def parsed(name):
    """Parse `ens1f0#0-3` into port, first and last virtual function. The numbers are None for a whole port."""
    port, _, functions = name.partition("#")
    first, _, last = functions.partition("-")
    return (port, int(first), int(last)) if functions else (port, None, None)


def selects(spec, node):
    return spec["nodeSelector"].items() <= node["metadata"].get("labels", {}).items()


def matches(selector, port):
    names = [parsed(name)[0] for name in selector.get("pfNames", ())]
    return (
        selector.get("vendor", port["vendor"]) == port["vendor"]
        and (not names or port["name"] in names)
        and (port["vendor"], port["deviceID"]) in SUPPORTED
    )


def overlap(one, other):
    pairs = [(a, b) for a in one["nicSelector"].get("pfNames", ()) for b in other["nicSelector"].get("pfNames", ())]
    for (port, first, last), (same, begin, end) in ((parsed(a), parsed(b)) for a, b in pairs):
        if port == same and (last is None or end is None or (first <= end and begin <= last)):
            return True
    return False
