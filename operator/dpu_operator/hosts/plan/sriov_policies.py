"""Renders the policies that divide a host's virtual functions: the first ones for the host, the rest for its pods.

The SR-IOV network operator's webhook rejects a policy whose nodeSelector selects no node, one whose port no selected
node has, and two that claim the same virtual function of a node. So hosts are labelled before their policies are
applied, and each combination of port name and function count gets its own label value and policies.
"""

import re
from collections.abc import Collection, Iterable

from dpu_operator.hosts.model import host_problem
from dpu_operator.hosts.plan.cards import Port
from dpu_operator.hosts.plan.names import PODS, POOL
from dpu_operator.hosts.plan.ownership import is_ours
from dpu_operator.model.fields import dig, list_at, map_at, name_of, text_at
from dpu_operator.model.kinds import NODE, SRIOV_POLICY, Obj
from dpu_operator.model.objects import FIELD_MANAGER, HOST_LABEL, SRIOV_NAMESPACE
from dpu_operator.model.planned import Problem
from dpu_operator.model.shell import quoted
from dpu_operator.plan.delivery.pool_state import role_label
from dpu_operator.plan.nodes.host_label import DPU_HOST_LABEL, hosts_command
from dpu_operator.plan.objects import PART_OF_LABEL
from dpu_shared.pci_ids import MELLANOX

_RANGE = re.compile(r"#\d+-\d+")


def group(port: Port) -> str:
    """Return the label value, which is also the suffix of the policy names, for hosts with this kind of port."""
    return f"{re.sub('[^a-z0-9]+', '-', port.name.lower()).strip('-')}-{port.functions}"


def labelled_node(host: str, port: Port) -> Obj:
    """Return a partial Node with only the host label, for server-side apply."""
    meta = {"name": host, "labels": {HOST_LABEL: group(port)}}
    return {"apiVersion": NODE.api_version, "kind": NODE.kind, "metadata": meta}


def build_policies(port: Port, management: str, count: int) -> tuple[Obj, Obj]:
    """Return both policies for hosts with this kind of port. The host gets `count` functions of resource `management`.

    `eSwitchMode` and `externallyManaged` are omitted: the eswitch belongs to the DPU, and only functions that the
    SR-IOV network operator creates itself are restored after the DPU reboots.
    """
    first = _policy("management", port, f"0-{count - 1}", management)
    return first, _policy("pods", port, f"{count}-{port.functions - 1}", PODS)


def management_count(policies: Iterable[Obj], name: str) -> int:
    """Return the number of functions that our management policy with this name has now, or 1 if there is none."""
    live = next((each for each in policies if name_of(each) == name), None)
    last = str(next(iter(list_at(live, "spec", "nicSelector", "pfNames")), "")).partition("#0-")[2]
    return int(last) + 1 if last.isdecimal() else 1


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


def existing_policies(host: Obj, port: Port, policies: Iterable[Obj], management: str) -> tuple[str, ...] | Problem:
    """Return the administrator's own policies for this port's functions, or an obstacle if they omit the host.

    Args:
        host: the tenant's Node.
        port: the port of its card.
        policies: all policies of the tenant.
        management: the resource of the host's own function.

    """
    labels = map_at(host, "metadata", "labels") | {DPU_HOST_LABEL: "", role_label(POOL): ""}  # after its hand-over
    others = [each for each in policies if not is_ours(each) and divides(each, labels, port)]
    names = tuple(sorted(map(name_of, others)))
    if not others or management in [text_at(each, "spec", "resourceName") for each in others]:
        return names
    return host_problem(
        f"SriovNetworkNodePolicy {names[0]} divides {port.name} of {name_of(host)}, and leaves no function for the "
        "host itself.",
        "Change its nodeSelector or nicSelector so that it no longer selects this port.",
        name_of(host),
    )


def divides(policy: Obj, labels: Obj, port: Port) -> bool:
    """Return whether a policy creates virtual functions on this port of a node with these labels.

    Every field of the nicSelector that is set must match (`SriovNetworkNicSelector.Selected` in the SR-IOV network
    operator's api/v1/helper.go).
    """
    nic = map_at(policy, "spec", "nicSelector")
    interface = port.interface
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
    """Return cleanup instructions for former hosts. Nothing is deleted automatically: functions may be in use.

    Args:
        policies: all policies of the tenant.
        nodes: all Nodes of the tenant.
        hosts: the names of the nodes that a DPU is mapped to.

    """
    groups = {name_of(node): value for node in nodes if (value := text_at(node, "metadata", "labels", HOST_LABEL))}
    in_pool = {name_of(node) for node in nodes if role_label(POOL) in map_at(node, "metadata", "labels")}
    found = [
        f"No DPU of this OVNKubeConfig is mapped to {name}. If no other DPU serves it, "
        + (f"give it its own network with {hosts_command('take-back', name)}, then " if name in in_pool else "")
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
            f"SriovNetworkNodePolicy {name} selects no host. Unless you are about to add one, delete it: "
            f"`kubectl delete sriovnetworknodepolicy {quoted(name)} -n {SRIOV_NAMESPACE}`."
            for name in sorted(unused)
        ),
    )
