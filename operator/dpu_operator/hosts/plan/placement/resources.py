"""What a pod takes from its node: resources and host ports."""

import math
import re
from collections import Counter
from fractions import Fraction

from dpu_operator.model.fields import list_at, map_at
from dpu_operator.model.kinds import Obj

Amounts = Counter[str]
"""Thousandths of each resource's unit."""
ONE = 1000
HostPort = tuple[str, int, str]
"""The protocol, the number, and the address or an empty string for all addresses."""

_QUANTITY = re.compile(r"\+?([0-9]{1,30}(?:\.[0-9]{0,30})?(?:[eE][+-]?[0-9]{1,2})?)([numkMGTPE]?|[KMGTPE]i)")
_FACTORS = {
    **{suffix: Fraction(1000) ** power for power, suffix in enumerate((*"num", "", *"kMGTPE"), -3)},
    **{f"{suffix}i": Fraction(1024) ** power for power, suffix in enumerate("KMGTPE", 1)},
}


def parse_quantity(quantity: object) -> int:
    """Return a quantity such as `100m` or `64Mi` in thousandths, or 0 if it is not valid."""
    found = _QUANTITY.fullmatch(str(quantity))
    return math.ceil(Fraction(found[1]) * _FACTORS[found[2]] * ONE) if found else 0


def amounts(quantities: Obj) -> Amounts:
    return Counter({name: parse_quantity(value) for name, value in quantities.items()})


def requests(pod: Obj) -> Amounts:
    """Return what the scheduler reserves for a pod (`PodRequests` in k8s.io/component-helpers, resource/helpers.go)."""
    sidecars, peak = Amounts(), Amounts()
    for container in list_at(pod, "spec", "initContainers"):
        peak |= sidecars + _requested(container)
        if container.get("restartPolicy") == "Always":
            sidecars += _requested(container)
    running = sum(map(_requested, list_at(pod, "spec", "containers")), sidecars)
    of_whole_pod = amounts(map_at(pod, "spec", "resources", "requests"))
    return (running | peak | of_whole_pod) + amounts(map_at(pod, "spec", "overhead")) + Counter(pods=ONE)


def _requested(container: Obj) -> Amounts:
    """The API server copies a limit to a missing request only in pods, not in their templates."""
    return amounts(map_at(container, "resources", "limits") | map_at(container, "resources", "requests"))


def host_ports(pod: Obj) -> list[HostPort]:
    ports = (port for container in list_at(pod, "spec", "containers") for port in list_at(container, "ports"))
    return [
        (port.get("protocol", "TCP"), port["hostPort"], port.get("hostIP", "").removeprefix("0.0.0.0"))  # noqa: S104
        for port in ports
        if port.get("hostPort")
    ]


def overlap(one: HostPort, other: HostPort) -> bool:
    return one[:2] == other[:2] and (one[2] == other[2] or not one[2] or not other[2])
