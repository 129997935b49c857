"""How the virtual functions of the hosts are divided: the first for the host itself, the others for its pods.

The SR-IOV network operator's webhook refuses a policy whose nodeSelector selects no node, one whose port no selected node
has, and two that claim the same virtual function of a node. So the hosts are labelled before their policies, and hosts
whose port has another name or number of virtual functions get policies and a label's value of their own.
"""

import re
from collections.abc import Collection, Iterable

from dpu_operator.commands.hosts.plan.cards import Port
from dpu_operator.commands.hosts.plan.names import PODS, POOL
from dpu_operator.commands.hosts.plan.obstacle import Obstacle
from dpu_operator.kinds import NODE, SRIOV_POLICY, Obj
from dpu_operator.model.fields import dig, list_at, map_at, name_of, text_at
from dpu_operator.model.objects import FIELD_MANAGER, HOST_LABEL, MELLANOX, SRIOV_NAMESPACE
from dpu_operator.model.shell import quoted
from dpu_operator.plan.delivery.pool_state import role_label
from dpu_operator.plan.nodes.host_label import DPU_HOST_LABEL
from dpu_operator.plan.objects import PART_OF_LABEL

_RANGE = re.compile(r"#\d+-\d+")


def group(port: Port) -> str:
    """What hosts with such a port have in common: the label's value, and the end of their policies' names."""
    return f"{re.sub('[^a-z0-9]+', '-', port.name.lower()).strip('-')}-{port.functions}"


def labelled(host: str, port: Port) -> Obj:
    """The host's Node with no more than our label, as it is applied."""
    meta = {"name": host, "labels": {HOST_LABEL: group(port)}}
    return {"apiVersion": NODE.api_version, "kind": NODE.kind, "metadata": meta}


def divided(port: Port, management: str) -> tuple[Obj, Obj]:
    """Both policies of the hosts with such a port; `management` is the resource by which a host reaches the cluster's network.

    `eSwitchMode` and `externallyManaged` are left out: the eswitch is the DPU's, and only functions that the SR-IOV network
    operator makes itself come back after a reboot of the DPU.
    """
    first = _policy("management", port, "0-0", management)
    return first, _policy("pods", port, f"1-{port.functions - 1}", PODS)


def _policy(purpose: str, port: Port, functions: str, resource: str) -> Obj:
    return {
        "apiVersion": SRIOV_POLICY.api_version,
        "kind": SRIOV_POLICY.kind,
        "metadata": {
            "name": f"dpu-{purpose}-{group(port)}",
            "namespace": SRIOV_NAMESPACE,
            "labels": {PART_OF_LABEL: FIELD_MANAGER},
        },
        "spec": {
            "nodeSelector": {HOST_LABEL: group(port)},
            "nicSelector": {"vendor": MELLANOX, "pfNames": [f"{port.name}#{functions}"]},
            "numVfs": port.functions,
            "resourceName": resource,
            "deviceType": "netdevice",
        },
    }


def by_hand(host: Obj, port: Port, policies: Iterable[Obj], management: str) -> tuple[str, ...] | Obstacle:
    """The policies of somebody else that divide this port already, which must then be enough; none where ours can come.

    Args:
        host: the tenant's Node.
        port: of its card.
        policies: all of the tenant.
        management: the resource of the host's own function.

    """
    labels = map_at(host, "metadata", "labels") | {DPU_HOST_LABEL: "", role_label(POOL): ""}  # after its hand-over
    others = [each for each in policies if not is_ours(each) and divides(each, labels, port)]
    names = tuple(sorted(map(name_of, others)))
    if not others or management in [text_at(each, "spec", "resourceName") for each in others]:
        return names
    return Obstacle(
        f"SriovNetworkNodePolicy {names[0]} divides {port.name} of {name_of(host)}, and leaves no function for the host itself.",
        "Change its nodeSelector or nicSelector so that it no longer selects this port.",
        name_of(host),
    )


def is_ours(policy: Obj) -> bool:
    """Whether it came from here."""
    return map_at(policy, "metadata", "labels").get(PART_OF_LABEL) == FIELD_MANAGER


def divides(policy: Obj, labels: Obj, port: Port) -> bool:
    """Return whether a policy creates virtual functions on this port of a node with these labels.

    Every field of the nicSelector that is set must match (`SriovNetworkNicSelector.Selected` in the SR-IOV network
    operator's api/v1/helper.go).
    """
    nic, interface = map_at(policy, "spec", "nicSelector"), port.interface
    names = {_RANGE.sub("", name) for name in list_at(nic, "pfNames") if isinstance(name, str)}
    devices = list_at(nic, "rootDevices")
    return (
        map_at(policy, "spec", "nodeSelector").items() <= labels.items()
        and bool(dig(policy, "spec", "numVfs"))
        and any(nic.values())
        and all(text_at(nic, key) in ("", text_at(interface, key)) for key in ("vendor", "deviceID", "netFilter"))
        and (not devices or text_at(interface, "pciAddress") in devices)
        and (not names or not names.isdisjoint([port.name, *list_at(interface, "altNames")]))
    )


def leftovers(policies: Iterable[Obj], nodes: Collection[Obj], hosts: Collection[str]) -> tuple[str, ...]:
    """What we made for hosts that are none any more, and how it goes. Nothing is deleted unasked: functions may be in use.

    Args:
        policies: all of the tenant.
        nodes: all of the tenant.
        hosts: the names of those that a DPU is mapped to.

    """
    groups = {name_of(node): value for node in nodes if (value := text_at(node, "metadata", "labels", HOST_LABEL))}
    in_pool = {name_of(node) for node in nodes if role_label(POOL) in map_at(node, "metadata", "labels")}
    found = [
        f"No DPU of this OVNKubeConfig is mapped to {name}. If no other DPU serves it, "
        + (f"give it its own network with --take-back {name}, then " if name in in_pool else "")
        + f"remove its label: `kubectl label node {quoted(name)} {HOST_LABEL}-`."
        for name in sorted(groups.keys() - set(hosts))
    ]
    unused = [
        name_of(policy)
        for policy in policies
        if is_ours(policy) and text_at(policy, "spec", "nodeSelector", HOST_LABEL) not in groups.values()
    ]
    return (
        *found,
        *(
            f"SriovNetworkNodePolicy {name} selects no host. Where it is not about to, delete it: "
            f"`kubectl delete sriovnetworknodepolicy {quoted(name)} -n {SRIOV_NAMESPACE}`."
            for name in sorted(unused)
        ),
    )
