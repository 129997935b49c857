"""What a pod takes from its node: resources and host ports."""

from collections import Counter

from dpu_operator.model.fields import list_at, map_at
from dpu_operator.model.kinds import Obj
from dpu_operator.model.quantities import ONE, parse_quantity

Amounts = Counter[str]
"""Thousandths of each resource's unit."""
HostPort = tuple[str, int, str]
"""The protocol, the number, and the address or an empty string for all addresses."""


def amounts(quantities: Obj) -> Amounts:
    return Counter({name: parse_quantity(value) for name, value in quantities.items()})


def requests(pod: Obj) -> Amounts:
    """Return what the scheduler reserves for a pod (`PodRequests` in k8s.io/component-helpers, resource/helpers.go)."""
    sidecars = Amounts()
    peak = Amounts()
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
