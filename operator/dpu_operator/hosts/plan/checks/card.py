"""Checks that the card's port and its virtual functions will work without the host's own Open vSwitch.

ovnkube on a host needs an IPv4 address on the port itself, and exits if the address is on a bond or VLAN above it
(`configureGatewayInterfaceFromMgmtPort` and `initGatewayDPUHostPreStart` in ovn-kubernetes' pkg/node).
"""

import re
from collections.abc import Iterator

from dpu_operator.hosts.model import Inventory, Readiness
from dpu_operator.hosts.plan import hand_over, sriov_policies
from dpu_operator.hosts.plan.cards import Port, address_is_elsewhere, gateway
from dpu_operator.hosts.plan.checks.pools import unread_config
from dpu_operator.hosts.plan.checks.result import Finding, failed, pending, unread, warning
from dpu_operator.hosts.plan.host_state import HostState
from dpu_operator.hosts.plan.names import DEVICE_PLUGIN_REF, SRIOV_CONFIG_REF
from dpu_operator.hosts.plan.steps import Wait, quoted
from dpu_operator.hosts.plan.tenant_objects import DEVICE_PLUGIN_GATE, blocks_device_plugin
from dpu_operator.model.fields import dig, list_at, map_at, name_of, text_at
from dpu_operator.model.kinds import NETWORK_CONFIG_POLICY, NETWORK_STATE, SRIOV_NODE_STATE, Obj
from dpu_operator.plan.nodes.mac_addresses import annotated, normalize

SOURCE_ROUTING = "dpu.openshift.io/source-routing"
"""On a host's Node, with the value `configured`: the administrator has added the routes of docs/host-checks.md."""
_BRIDGE = "br-ex"
_HOST_CIDRS = "k8s.ovn.org/host-cidrs"
_NMSTATE_FOLDER = "/etc/nmstate/openshift"


def link(host: HostState, port: Port) -> Iterator[Finding]:
    """Check the port's link, as the SR-IOV operator reports it."""
    name = f"Port {port.name} of {host.name}"
    if text_at(port.interface, "linkType").upper() not in ("", "ETH"):
        yield failed(f"{name} is not in Ethernet mode. Set LINK_TYPE_P1=ETH in the firmware and power-cycle the host.")
    elif text_at(port.interface, "linkAdminState") == "down":
        yield failed(f"{name} is switched off. Give it a NetworkManager connection with an IPv4 address.")
    elif text_at(port.interface, "linkSpeed").startswith("-1"):
        yield failed(f"{name} has no link. Check its cable, and run `dpu-agent status` on its DPU.")


def functions(host: HostState, port: Port) -> Iterator[Finding]:
    """Check that the host has its virtual functions now, and will get them again after its reboot."""
    if text_at(host.cards, "status", "syncStatus") == "Failed":
        error = quoted(text_at(host.cards, "status", "lastSyncError"))
        yield failed(f"{SRIOV_NODE_STATE.kind} {host.name} has failed{error}. Correct the cause first.")
    # A policy that selects hosts by the labels of the hand-over creates its functions only then.
    elif any(sriov_policies.divides(policy, host.labels, port) for policy in host.side.policies):
        yield from map(pending, hand_over.wait_for_functions(host))
    if not list_at(host.side.live.get(DEVICE_PLUGIN_REF), "spec", "template", "spec", "initContainers"):
        return
    cause = "That container needs a Service, which the host does not reach before it has its virtual functions."
    if blocks_device_plugin(host.side.live.get(SRIOV_CONFIG_REF)):
        how = "Turn" if host.by_operator else "Run `dpu-operator hosts prepare`, which turns"
        yield failed(
            f"{DEVICE_PLUGIN_REF} has an init container. {cause} {how} off the feature gate {DEVICE_PLUGIN_GATE}."
        )
    else:
        yield pending(Wait(f"the SR-IOV operator to remove the init container of {DEVICE_PLUGIN_REF}", cause))


def address(host: HostState, port: Port, readiness: Readiness) -> Iterator[Finding]:
    """Check that the port will have an IPv4 address of its own."""
    yield from unread_config(host)
    if readiness.network_state_forbidden:
        yield failed(f"This account may not read {NETWORK_STATE.plural}. Use that of the tenant's administrator.")
    name = f"port {port.name} of {host.name}"
    interfaces = list_at(readiness.network_state, "status", "currentState", "interfaces")
    if above := _bond(host, port, interfaces) or _vlan(host, port, interfaces):
        yield failed(
            f"The {name} {above}. ovnkube needs an IPv4 address on the port itself: move the address there. "
            "For the layouts that keep a bond or VLAN, see docs/host-checks.md#bonds-and-vlans."
        )
    elif not normalize(text_at(port.interface, "mac")) or not text_at(gateway(host.node), "mac-address"):
        yield warning(f"The tenant does not report whether the {name} has an IPv4 address. Make sure that it has one.")
    elif address_is_elsewhere(host.node, port):
        elsewhere = f"The address of {host.name} is on another port than {port.name}"
        own = next((each for each in interfaces if dig(each, "name") == port.name), None)
        if not (list_at(own, "ipv4", "address") if own else _ipv4_subnets(host.node) > 1):
            yield failed(f"{elsewhere}, which has none. Give {port.name} an IPv4 address: ovnkube exits without one.")
        elif text_at(host.node, "metadata", "annotations", SOURCE_ROUTING) != "configured":
            yield failed(
                f"{elsewhere}, so its reverse-path filter would drop packets from the pods of other hosts. Move the "
                f"address to {port.name}. Or add the routes in docs/host-checks.md, and annotate the Node with "
                f"{SOURCE_ROUTING}=configured."
            )
        elif own is None:
            yield warning(f"{elsewhere}. Make sure that one of the host's other IPv4 addresses is on {port.name}.")


def _ipv4_subnets(node: Obj) -> int:
    """Count the host's IPv4 addresses, without virtual ones such as the ingress VIP."""
    cidrs = annotated(node, _HOST_CIDRS)
    found = [str(cidr) for cidr in cidrs] if isinstance(cidrs, list) else []
    return sum("." in cidr and not cidr.endswith("/32") for cidr in found)


def _bond(host: HostState, port: Port, interfaces: list[Obj]) -> str:
    for each in interfaces:
        if port.name in list_at(each, "link-aggregation", "port"):
            return f"is in the bond {text_at(each, 'name')}"
    mac = normalize(text_at(port.interface, "mac"))
    for each in list_at(host.cards, "status", "interfaces"):
        if mac and normalize(text_at(each, "mac")) == mac and text_at(each, "name") != port.name:
            return f"shares its MAC address with {text_at(each, 'name')}, so it is in a bond"
    return _kernel_argument(host, port, "bond")


def _vlan(host: HostState, port: Port, interfaces: list[Obj]) -> str:
    for each in interfaces:
        if dig(each, "vlan", "base-iface") == port.name and dig(each, "controller") == _BRIDGE:
            return f"carries the host's address on the VLAN {text_at(each, 'name')}"
    vlan = text_at(gateway(host.node), "vlan-id")
    if vlan.isdecimal() and vlan.strip("0") and not address_is_elsewhere(host.node, port):
        return f"carries the host's address in VLAN {vlan}"
    return _kernel_argument(host, port, "vlan")


def _kernel_argument(host: HostState, port: Port, kind: str) -> str:
    """Look for the port in dracut's `bond=NAME:PORT,PORT` or `vlan=NAME:PORT`."""
    for argument in list_at(host.current_config, "spec", "kernelArguments"):
        if str(argument).startswith(f"{kind}=") and port.name in re.split("[:,]", str(argument))[1:]:
            return f"is under a {kind} by the kernel argument{quoted(str(argument))}"
    return ""


def nmstate(host: HostState, inventory: Inventory) -> Iterator[Finding]:
    """Check that NMState does not define the host's bridge. Unlike the default one, that outlives a reboot.

    The file names are those of MCO's templates/common/_base/files/nmstate-configuration.yaml.
    """
    yield from unread_config(host)
    yield from unread(inventory, [NETWORK_CONFIG_POLICY])
    effect = f"That needs Open vSwitch, so {host.name} would boot without its address."
    paths = {f"{_NMSTATE_FOLDER}/{name}.yml" for name in (host.name.partition(".")[0], "cluster")}
    configs = (host.current_config, host.hosts_config)
    files = {text_at(file, "path") for each in configs for file in list_at(each, "spec", "config", "storage", "files")}
    for path in sorted(paths & files):
        yield failed(
            f"A MachineConfig has NMState build {_BRIDGE} from {path}. {effect} Reinstall the host without that file."
        )
    for policy in inventory.all(NETWORK_CONFIG_POLICY):
        interfaces = list_at(policy, "spec", "desiredState", "interfaces")
        builds = any(dig(each, "name") == _BRIDGE and dig(each, "state") != "absent" for each in interfaces)
        if builds and map_at(policy, "spec", "nodeSelector").items() <= host.labels.items():
            yield failed(
                f"NodeNetworkConfigurationPolicy {name_of(policy)} configures {_BRIDGE}. {effect} Take the host out "
                "of its nodeSelector, and remove the connections that it created there."
            )
