"""Named example machines to plan for, and helpers that derive variants from them."""

from dataclasses import replace

from dpu_agent.model.observation import (
    OWNER,
    Bridge,
    Configuration,
    EswitchMode,
    Flavour,
    Interface,
    Netdev,
    Observation,
    Ovs,
    OvsPort,
    PciFunction,
    Platform,
    Port,
    Rules,
    Unseen,
)
from dpu_agent.model.reasons import Reason
from dpu_shared.host_config import HostConfig

F0, F1 = "0000:03:00.0", "0000:03:00.1"
VSWITCHD = "7c0ffee0/812/4711"
BLUEFIELD = Platform("aarch64", "BlueField-2 DPU 25GbE, 2-port", acpi_bluefield=True, root_port_vendor="15b3")
SERVER = Platform("x86_64", "PowerEdge R750", root_port_vendor="8086")
MACS = {0: "08:c0:eb:cb:0e:b0", 1: "08:c0:eb:cb:0e:b1"}
"""The MAC addresses of the host's PFs."""


def uplink_port(number, name=""):
    return Port(((3 + number) << 16) | 0xFFFF, Flavour.PHYSICAL, name or f"p{number}", number=number)


def host_pf_port(number, name=""):
    return Port(
        (3 + number) << 16,
        Flavour.PCI_PF,
        name or f"c1pf{number}hpf",
        controller=1,
        external=True,
        pf=number,
        hw_addr=MACS[number],
    )


def host_vf_port(number, vf, name=""):
    index = ((3 + number) << 16) + 1 + vf
    name = name or f"c1pf{number}vf{vf}"
    return Port(index, Flavour.PCI_VF, name, controller=1, external=True, pf=number, vf=vf)


def netdev(name, ifindex, function="", phys_port_name="", **more):
    usual = {"mac": f"02:00:00:00:00:{ifindex:02x}", "mtu": 1500, "up": True, "operstate": "up"}
    if function and phys_port_name:
        usual["phys_switch_id"] = f"aceb0e00cbc0c00{function[-1]}"
    return Netdev(name, ifindex, function=function, phys_port_name=phys_port_name, **(usual | more))


def uplink_on(name):
    return OvsPort(name, (Interface(name, "system", 1),), network_manager=True)


def our_port(name="c1pf0hpf", ofport=3, error=""):
    return OvsPort(name, (Interface(name, "", ofport, error),), owner=OWNER, transient=True)


def in_datapath(name="c1pf0hpf"):
    """Return ovs-vswitchd's error for a netdev that is already in the kernel's datapath under another name."""
    return f"could not add network device {name} to ofproto (File exists)"


def foreign_port(name="c1pf0hpf", ofport=3, error=""):
    return OvsPort(name, (Interface(name, "", ofport, error),), transient=True)


def internal(name):
    return OvsPort(name, (Interface(name, "internal", 65534),), network_manager=True)


def patch(name):
    return OvsPort(name, (Interface(name, "patch", 2),))


def healthy():
    """A two-port card in service: one uplink and the host PF's representor on br-ex, and one VF used by a pod."""
    functions = (
        PciFunction(
            F0, "a2d6", "mlx5_core", EswitchMode.SWITCHDEV, (uplink_port(0), host_pf_port(0), host_vf_port(0, 0))
        ),
        PciFunction(F1, "a2d6", "mlx5_core", EswitchMode.SWITCHDEV, (uplink_port(1), host_pf_port(1))),
    )
    netdevs = (
        netdev("lo", 1, mtu=65536),
        netdev("oob_net0", 2, carries_host=True),
        netdev("tmfifo_net0", 3),
        netdev("p0", 4, F0, "p0"),
        netdev("p1", 5, F1, "p1"),
        netdev("c1pf0hpf", 6, F0, "c1pf0", unmanaged=True),
        netdev("c1pf1hpf", 7, F1, "c1pf1", unmanaged=True, up=False),
        netdev("c1pf0vf0", 8, F0, "c1pf0vf0", unmanaged=True),
        netdev("br-ex", 9, carries_host=True),
    )
    br_ex = Bridge("br-ex", ports=(internal("br-ex"), uplink_on("p0"), patch("patch-br-ex-to-br-int"), our_port()))
    br_int = Bridge("br-int", "system", (internal("br-int"), foreign_port("c1pf0vf0", 7)))
    return Observation(
        boot_id="7c0ffee0",
        platform=BLUEFIELD,
        functions=functions,
        netdevs=netdevs,
        ovs=Ovs((br_ex, br_int), hw_offload="true", vswitchd=VSWITCHD, version="3.5.0"),
        rules=Rules.PRESENT,
        configuration=Configuration(current=HostConfig()),
    )


def first_boot():
    """The same card as the kernel leaves it: legacy eswitches, systemd's names, no rules, NetworkManager's br-ex."""
    functions = (
        PciFunction(F0, "a2d6", "mlx5_core", EswitchMode.LEGACY, (uplink_port(0, "enp3s0f0np0"),)),
        PciFunction(F1, "a2d6", "mlx5_core", EswitchMode.LEGACY, (uplink_port(1, "enp3s0f1np1"),)),
    )
    netdevs = (
        netdev("lo", 1, mtu=65536),
        netdev("enp3s0f0np0", 4, F0, "p0"),
        netdev("enp3s0f1np1", 5, F1, "p1"),
        netdev("br-ex", 9, carries_host=True),
    )
    br_ex = Bridge("br-ex", ports=(internal("br-ex"), uplink_on("enp3s0f0np0")))
    return replace(
        healthy(),
        functions=functions,
        netdevs=netdevs,
        ovs=Ovs((br_ex,), vswitchd=VSWITCHD, version="3.5.0"),
        rules=Rules.ABSENT,
    )


def with_running_host(world):
    """The same card if the host's driver runs on the functions that are not in switchdev mode."""
    functions = tuple(
        one if one.mode is EswitchMode.SWITCHDEV else replace(one, host_pf_pages=4096) for one in world.functions
    )
    return replace(world, functions=functions)


def legacy_in_use():
    """Like `first_boot`, but the host has traffic through the first function."""
    return with_function(first_boot(), F0, host_pf_pages=4096)


def on_bond(world, *, offloaded="switchdev", mode="802.3ad"):
    """The same DPU with a bond of both ports on br-ex, instead of its first port."""
    first, second = (ports[0].netdev for ports in (function.ports for function in world.functions))
    for name in (first, second):
        world = with_netdev(world, name, upper=("bond0",))
    world = replace(
        world, netdevs=(*world.netdevs, netdev("bond0", 40, kind="bond", upper=("ovs-system",), bond_mode=mode))
    )
    world = replace(world, functions=tuple(replace(function, lag=offloaded) for function in world.functions))
    return with_port(without_port(world, "br-ex", first), "br-ex", uplink_on("bond0"))


def on_vlan(world, name=""):
    """The same DPU with a VLAN on br-ex instead of the named uplink (by default the first port)."""
    name = name or world.functions[0].ports[0].netdev
    vlan = f"{name}.100"
    world = with_netdev(world, name, upper=(vlan,))
    world = replace(world, netdevs=(*world.netdevs, netdev(vlan, 41, kind="vlan", upper=("ovs-system",))))
    return with_port(without_port(world, "br-ex", name), "br-ex", uplink_on(vlan))


def early_boot():
    """The same card before NetworkManager and Open vSwitch start: all links are down, and the database is not read."""
    world = first_boot()
    netdevs = tuple(replace(one, up=False, operstate="down") for one in world.netdevs if one.function)
    return replace(world, netdevs=netdevs, ovs=None, rules=Rules.PRESENT)


def ofed_names():
    """The healthy card with MLNX_OFED's netdev names, on a kernel that does not report controller numbers."""
    world = healthy()
    for old, new in (("c1pf0hpf", "pf0hpf"), ("c1pf1hpf", "pf1hpf"), ("c1pf0vf0", "pf0vf0")):
        world = renamed(world, old, new)
    functions = tuple(
        replace(function, ports=tuple(replace(port, controller=None, external=False) for port in function.ports))
        for function in world.functions
    )
    netdevs = tuple(replace(one, phys_port_name=one.phys_port_name.removeprefix("c1")) for one in world.netdevs)
    return replace(world, functions=functions, netdevs=netdevs)


def untold():
    """The healthy card if devlink reports modes but no ports, so that only netdevs and their port names are known."""
    world = healthy()
    return replace(world, functions=tuple(replace(function, ports=()) for function in world.functions))


def auxiliary(world):
    """The same DPU on Linux 6.3 or later, where a PCI function's devlink instance has no physical port."""
    functions = tuple(
        replace(function, ports=tuple(port for port in function.ports if port.flavour is not Flavour.PHYSICAL))
        for function in world.functions
    )
    return replace(world, functions=functions)


def with_satellites(world, *, external, listed=True):
    """The same DPU with a satellite PF on its own PCI bus, whose representor is on the first function's eswitch.

    Linux 7.2 reports it as external, like a host's PF; later kernels do not.
    """
    port = Port(
        (3 << 16) | 0x8000,
        Flavour.PCI_PF,
        "c2pf0hpf",
        controller=2,
        external=external,
        pf=0,
        hw_addr="02:00:00:00:00:99",
    )
    first = function_of(world, F0)
    world = with_function(world, F0, ports=(*first.ports, port) if listed else ())
    itself = PciFunction("0000:03:00.2", "a2df", "mlx5_core", EswitchMode.UNSUPPORTED)
    netdevs = (
        *world.netdevs,
        netdev("c2pf0hpf", 70, F0, "c2pf0", unmanaged=True),
        netdev("enp3s0f2", 71, itself.address),
    )
    return replace(world, functions=(*world.functions, itself), netdevs=netdevs)


def one_port():
    """A card with a single port."""
    world = healthy()
    return replace(
        world,
        platform=replace(BLUEFIELD, product_name="BlueField-2 E-Series DPU 100GbE, 1-port"),
        functions=world.functions[:1],
        netdevs=tuple(one for one in world.netdevs if one.function != F1),
    )


def server_with_card():
    """The x86 host that the card is installed in. It sees the same PCI IDs as the DPU."""
    function = PciFunction("0000:5e:00.0", "a2d6", "mlx5_core", EswitchMode.LEGACY)
    return Observation(
        boot_id="b007",
        platform=SERVER,
        functions=(function,),
        netdevs=(netdev("enp94s0f0np0", 2, function.address, "p0", carries_host=True),),
        ovs=Ovs(vswitchd=VSWITCHD),
        rules=Rules.PRESENT,
        configuration=Configuration(current=HostConfig()),
    )


# Helpers that return a modified copy of a world.


def configured(world, **changes):
    return replace(world, configuration=Configuration(current=replace(HostConfig(), **changes)))


def with_function(world, address, **changes):
    assert any(function.address == address for function in world.functions)
    return replace(
        world,
        functions=tuple(
            replace(function, **changes) if function.address == address else function for function in world.functions
        ),
    )


def function_of(world, address):
    return next(function for function in world.functions if function.address == address)


def with_netdev(world, name, /, **changes):
    assert any(one.name == name for one in world.netdevs)
    return replace(world, netdevs=tuple(replace(one, **changes) if one.name == name else one for one in world.netdevs))


def renamed(world, old, new):
    """Rename the netdev everywhere, as if it had always had the new name."""
    world = with_netdev(world, old, name=new)
    functions = tuple(
        replace(
            function,
            ports=tuple(replace(port, netdev=new) if port.netdev == old else port for port in function.ports),
        )
        for function in world.functions
    )
    world = replace(world, functions=functions)
    if world.ovs is None:
        return world
    bridges = tuple(
        replace(
            bridge,
            ports=tuple(
                replace(
                    port,
                    name=new if port.name == old else port.name,
                    interfaces=tuple(replace(one, name=new) if one.name == old else one for one in port.interfaces),
                )
                for port in bridge.ports
            ),
        )
        for bridge in world.ovs.bridges
    )
    return with_ovs(world, bridges=bridges)


def with_ovs(world, **changes):
    assert world.ovs is not None
    return replace(world, ovs=replace(world.ovs, **changes))


def with_bridge(world, name, /, **changes):
    assert world.ovs is not None
    bridges = tuple(replace(one, **changes) if one.name == name else one for one in world.ovs.bridges)
    return with_ovs(world, bridges=bridges)


def ports_of(world, bridge):
    assert world.ovs is not None
    return next(one.ports for one in world.ovs.bridges if one.name == bridge)


def with_port(world, bridge, port):
    """Add the port to the bridge, replacing any port of the same name."""
    kept = tuple(one for one in ports_of(world, bridge) if one.name != port.name)
    return with_bridge(world, bridge, ports=(*kept, port))


def with_interface(world, name, /, **changes):
    for bridge in world.ovs.bridges:
        for port in bridge.ports:
            if name in {one.name for one in port.interfaces}:
                interfaces = tuple(replace(one, **changes) if one.name == name else one for one in port.interfaces)
                return with_port(world, bridge.name, replace(port, interfaces=interfaces))
    raise AssertionError(f"{name} is on no bridge")


def without_port(world, bridge, name):
    return with_bridge(world, bridge, ports=tuple(one for one in ports_of(world, bridge) if one.name != name))


def portless():
    """A healthy DPU that has lost the port of its host PF's representor."""
    return without_port(healthy(), "br-ex", "c1pf0hpf")


def without_host_pf(world, address):
    """Remove the host PF's representor, as if the host were powered off."""
    gone = {port.netdev for port in function_of(world, address).ports if port.flavour is Flavour.PCI_PF}
    ports = tuple(port for port in function_of(world, address).ports if port.flavour is not Flavour.PCI_PF)
    world = replace(world, netdevs=tuple(one for one in world.netdevs if one.name not in gone))
    return with_function(world, address, ports=ports)


def legacy(world, address):
    """Put the function back in legacy mode: its representors disappear, and Open vSwitch loses their ports."""
    function = function_of(world, address)
    gone = {port.netdev for port in function.ports if port.flavour is not Flavour.PHYSICAL}
    world = with_function(
        world,
        address,
        mode=EswitchMode.LEGACY,
        ports=tuple(port for port in function.ports if port.flavour is Flavour.PHYSICAL),
    )
    return lost(replace(world, netdevs=tuple(one for one in world.netdevs if one.name not in gone)), gone)


def lost(world, names):
    """Give the named ports the error that ovs-vswitchd reports when a netdev disappears."""
    if world.ovs is None:
        return world
    bridges = tuple(
        replace(bridge, ports=tuple(_lost(port, names) for port in bridge.ports)) for bridge in world.ovs.bridges
    )
    return with_ovs(world, bridges=bridges)


def _lost(port, names):
    interfaces = tuple(
        replace(one, ofport=-1, error=f"could not open network device {one.name} (No such device)")
        if one.name in names
        else one
        for one in port.interfaces
    )
    return replace(port, interfaces=interfaces)


def unseen(world, what):
    return replace(
        world,
        unseen=(*world.unseen, Unseen(what, f"The part {what} did not respond.", f"Look after {what}.")),
    )


# Helpers to inspect plans and problems.


def reasons(plan):
    return [str(problem.reason) for problem in plan.problems]


def problem_of(plan, reason):
    """Return the only problem with this reason, and check that it has a message and a hint."""
    (found,) = [problem for problem in plan.problems if problem.reason == reason]
    assert is_well_formed(found.message, found.hint)
    assert found.reason in set(Reason)
    return found


def is_well_formed(message, hint):
    return all(text[:1].strip() and text.endswith(".") and not text.endswith("..") for text in (message, hint))


def actions(plan):
    return [step.action for step in plan.steps]


def held(plan):
    return [step.action for step in plan.held]


def blocks(plan, reason):
    return problem_of(plan, reason).blocks
