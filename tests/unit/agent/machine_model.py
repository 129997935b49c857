"""A pure model of a machine: how each step changes its state, and which states are impossible."""

from collections import Counter
from dataclasses import replace
from typing import assert_never

from dpu_agent.model.observation import OWNER, EswitchMode, Flavour, Interface, OvsPort, Rules
from dpu_agent.model.port_number import HOST_OFPORT
from dpu_agent.model.steps import (
    AddPort,
    InstallHostPortService,
    InstallRules,
    KeepPortNumber,
    MovePort,
    NameUplink,
    PurgeFlows,
    ReattachBond,
    RecordHostMac,
    RecreatePort,
    ReleaseNetdev,
    RemovePort,
    RestartVswitchd,
    SetLink,
    SetOffload,
    SetSwitchdev,
    TriggerUdev,
)
from tests.unit.agent import example_machines


class ImpossibleError(AssertionError):
    """No real machine could be in this state, or would accept this step."""


class UselessError(AssertionError):
    """A step that changed nothing."""


def after(world, step):
    """Return the state after the step has run and the machine has settled.

    Raises:
        ImpossibleError: a real machine would reject the step.
        UselessError: the step changed nothing.

    """
    changed = settled(_after(world, step))
    check(changed)
    if changed == world:
        raise UselessError(step)
    return changed


def _after(world, step):
    match step.action:
        case SetSwitchdev(function):
            return _switchdev(world, function)
        case InstallRules():
            _need(world.rules is not Rules.EDITED, "what is in /etc wins over /run")
            return replace(world, rules=Rules.PRESENT)
        case TriggerUdev(name):
            return _triggered(world, name)
        case SetOffload(enabled):
            ovs = _ovs(world)
            return example_machines.with_ovs(
                world, hw_offload="true" if enabled else "false", offload_set_under=ovs.vswitchd
            )
        case RestartVswitchd():
            before = _ovs(world).vswitchd
            _need(bool(before), "nothing to restart")
            return _reopened(example_machines.with_ovs(world, vswitchd=before + "+1"))
        case SetLink(name, up, mtu):
            one = _netdev(world, name)
            return example_machines.with_netdev(world, name, up=up or one.up, mtu=one.mtu if mtu is None else mtu)
        case AddPort(bridge, name):
            _need(name not in _interfaces(world), f"{name} is on a bridge")
            return _added(world, bridge, name)
        case MovePort(source, bridge, name):
            (port,) = [
                port for port in example_machines.ports_of(world, source) if name in {i.name for i in port.interfaces}
            ]
            return _added(example_machines.without_port(world, source, port.name), bridge, name)
        case RecreatePort(bridge, name):
            _need(not _held_by_kernel(world, name), f"{name} is refused again: the kernel's datapath has it already")
            return _added(example_machines.without_port(world, bridge, name), bridge, name)
        case RemovePort(bridge, port):
            _need(port in {one.name for one in example_machines.ports_of(world, bridge)}, f"{port} is not there")
            return example_machines.without_port(world, bridge, port)
        case NameUplink(bridge, uplink):
            _need(uplink in {one.name for one in example_machines.ports_of(world, bridge)}, f"{uplink} is not there")
            return example_machines.with_bridge(world, bridge, uplink=uplink)
        case PurgeFlows():
            return replace(world, dead_flows=0)
        case ReattachBond(name, block):
            return replace(example_machines.with_netdev(world, name, ingress_block=block), dead_flows=0)
        case ReleaseNetdev(name):
            if name not in _interfaces(world):
                return example_machines.with_netdev(world, name, upper=())
            _need(_held_by_kernel(world, name), f"{name} would be removed from the datapath under traffic")
            return example_machines.with_interface(world, name, ofport=None, error="")
        case KeepPortNumber(bridge, name, ofport):
            (port,) = [
                port for port in example_machines.ports_of(world, bridge) if name in {i.name for i in port.interfaces}
            ]
            _need(port.interfaces[0].ofport == ofport, f"{name} would be renumbered under traffic")
            if port.owner == OWNER and port.interfaces[0].ofport_request is None:
                world = example_machines.with_interface(world, name, ofport_request=ofport)
            return example_machines.with_bridge(world, bridge, host_ofport=ofport)
        case RecordHostMac(bridge, mac):
            return example_machines.with_bridge(world, bridge, host_mac=mac)
        case InstallHostPortService(settings=settings):
            return replace(world, host_port_settings=settings)
        case _:
            assert_never(step.action)


def settled(world):
    """Simulate ovs-vswitchd applying the database: a port works if its netdev exists."""
    if world.ovs is None or not world.ovs.vswitchd:
        return world
    there = {one.name for one in world.netdevs}
    bridges = tuple(
        replace(bridge, ports=tuple(_opened(port, there) for port in bridge.ports)) for bridge in world.ovs.bridges
    )
    return example_machines.with_ovs(world, bridges=bridges)


def _reopened(world):
    """Simulate a restart of ovs-vswitchd, which retries all ports. Those in the datapath under another name fail."""
    bridges = tuple(
        replace(
            bridge,
            ports=tuple(
                replace(
                    port,
                    interfaces=tuple(
                        replace(one, ofport=None, error="")
                        if one.type in ("", "system") and "(File exists)" not in one.error
                        else one
                        for one in port.interfaces
                    ),
                )
                for port in bridge.ports
            ),
        )
        for bridge in _ovs(world).bridges
    )
    return example_machines.with_ovs(world, bridges=bridges)


def _opened(port, there):
    def opened(one):
        if one.ofport is not None or one.error or one.type not in ("", "system"):
            return one
        if one.name in there:
            return replace(one, ofport=one.ofport_request or 11)
        return replace(one, ofport=-1, error=f"could not open network device {one.name} (No such device)")

    return replace(port, interfaces=tuple(opened(one) for one in port.interfaces))


def _switchdev(world, address):
    function = example_machines.function_of(world, address)
    _need(function.mode in (EswitchMode.LEGACY, EswitchMode.NONE), f"{address} is {function.mode}")
    number = int(address[-1])
    port = example_machines.host_pf_port(number)
    kernel_name = f"enp3s0f{number}nc1pf{number}"
    ruled = world.rules is Rules.PRESENT
    name = f"c1pf{number}hpf" if ruled else kernel_name
    highest = max((one.ifindex for one in world.netdevs), default=1)
    new = example_machines.netdev(name, highest + 1, address, f"c1pf{number}", up=False, unmanaged=ruled)
    ports = (*function.ports, replace(port, netdev=name))
    world = example_machines.with_function(
        world, address, mode=EswitchMode.SWITCHDEV, ports=ports, host_pf_pages=0, has_own_vfs=False
    )
    return replace(world, netdevs=(*world.netdevs, new))


def _triggered(world, name):
    """Apply our udev rules to a representor: replace systemd's name, and mark it as unmanaged by NetworkManager."""
    _need(world.rules is Rules.PRESENT, "no rules to apply")
    one = _netdev(world, name)
    function, port = _port_of(world, name)
    new = name
    if name.startswith(("en", "eth")):
        new = f"c1pf{port.pf}hpf" if port.flavour is Flavour.PCI_PF else f"c1pf{port.pf}vf{port.vf}"
    ports = tuple(replace(other, netdev=new) if other == port else other for other in function.ports)
    world = example_machines.with_function(world, function.address, ports=ports)
    world = example_machines.with_netdev(world, one.name, name=new, unmanaged=True)
    return example_machines.lost(world, {name}) if new != name else world


def _port_of(world, name):
    for function in world.functions:
        for port in function.ports:
            if port.netdev == name and port.flavour in (Flavour.PCI_PF, Flavour.PCI_VF):
                return function, port
    raise ImpossibleError(f"{name} is no representor")


def _added(world, bridge, name):
    (number,) = [one.host_ofport or HOST_OFPORT for one in _ovs(world).bridges if one.name == bridge]
    port = OvsPort(name, (Interface(name, ofport_request=number),), owner=OWNER, transient=True)
    _need(name not in {one.name for one in example_machines.ports_of(world, bridge)}, f"a port {name} is on {bridge}")
    return example_machines.with_port(world, bridge, port)


def _held_by_kernel(world, name):
    found = (one for bridge in _ovs(world).bridges for port in bridge.ports for one in port.interfaces)
    return any(one.name == name and "(File exists)" in one.error for one in found)


def _netdev(world, name):
    for one in world.netdevs:
        if one.name == name:
            return one
    raise ImpossibleError(f"there is no {name}")


def _ovs(world):
    if world.ovs is None:
        raise ImpossibleError("no database")
    return world.ovs


def _interfaces(world):
    return [one.name for bridge in _ovs(world).bridges for port in bridge.ports for one in port.interfaces]


def _need(condition, why):
    if not condition:
        raise ImpossibleError(why)


def check(world):
    """Reject a state that no real machine can be in, because a test of it would prove nothing.

    Raises:
        ImpossibleError: the state is inconsistent.

    """
    _once("function", (function.address for function in world.functions))
    _once("netdev", (one.name for one in world.netdevs))
    _once("ifindex", (one.ifindex for one in world.netdevs))
    _once("port of a netdev", (port.netdev for function in world.functions for port in function.ports if port.netdev))
    for function in world.functions:
        _once("port index", (port.index for port in function.ports))
        hosts = [port for port in function.ports if port.flavour in (Flavour.PCI_PF, Flavour.PCI_VF)]
        _need(not hosts or function.mode is EswitchMode.SWITCHDEV, f"representors in mode {function.mode}")
        _need(function.mode is EswitchMode.UNKNOWN or bool(function.driver), "an eswitch needs a driver")
    if world.ovs is None:
        return
    _once("bridge", (bridge.name for bridge in world.ovs.bridges))
    _once("port", (port.name for bridge in world.ovs.bridges for port in bridge.ports))
    _once("interface", _interfaces(world))
    there = {one.name for one in world.netdevs}
    for bridge in world.ovs.bridges:
        for port in bridge.ports:
            for one in port.interfaces:
                _need(not one.error or (one.ofport or -1) < 0, f"{one.name} has an error and works")
                works = one.ofport is not None and one.ofport > 0
                system = one.type in ("", "system")
                _need(not works or not system or one.name in there, f"{one.name} works without a netdev")


def _once(what, names):
    twice = [name for name, count in Counter(names).items() if count > 1]
    _need(not twice, f"{what} twice: {twice}")
