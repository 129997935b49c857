"""Converts OVSDB rows to the agent's model, and builds the transaction for each change.

A change is built on an up-to-date replica, and does nothing if the database is already correct. It mutates sets instead
of replacing them, so ports added by other programs are never lost. It also verifies the values that it depends on, so
the server rejects the whole transaction if one of them has changed.
"""

import re
from collections.abc import Iterator
from typing import Any

from dpu_agent.machine import MachineError
from dpu_agent.model.observation import HOST_MAC_KEY, OFFLOAD_MARK, OWNER, Bridge, Interface, OvnSettings, Ovs, OvsPort
from dpu_agent.model.port_number import HOST_OFPORT, HOST_OFPORT_KEY

_OFFLOAD = "hw-offload"
_UPLINK = "bridge-uplink"
_HIGHEST_OFPORT = 65279
"""The limit of `ofport_request` in vswitch.ovsschema."""
_AGAIN = "The bridge changed after the plan was made. Try again."


def ovs(idl: Any) -> Ovs:
    """Convert the replica to the model, with everything sorted by name."""
    row = _root(idl)
    if row is None:  # the database is not initialized yet
        return Ovs()
    pending = _value(row, "next_cfg", 0) > _value(row, "cur_cfg", 0)
    return Ovs(
        bridges=tuple(_bridge(bridge) for bridge in _named(row.bridges)),
        hw_offload=row.other_config.get(_OFFLOAD, ""),
        offload_set_under=row.external_ids.get(OFFLOAD_MARK, ""),
        version=_first(_value(row, "ovs_version", []), ""),
        pending=pending,
        ovn=_ovn_settings(row.external_ids),
    )


def _ovn_settings(external_ids: dict[str, str]) -> OvnSettings:
    return OvnSettings(
        encap_ip=external_ids.get("ovn-encap-ip", ""),
        encap_override=external_ids.get("dpu-encap-override", ""),
        gateway_interface=external_ids.get("ovn-gw-interface", ""),
        next_hop=external_ids.get("ovn-gw-nexthop", ""),
        router_subnet=external_ids.get("ovn-gw-router-subnet", ""),
    )


def set_offload(idl: Any, transaction: Any, *, enabled: bool, under: str) -> None:
    """Set hw-offload and its marker, if they differ.

    The commit is durable because the setting takes effect at the next boot and must survive a power cycle. Port changes
    need not be durable, since each boot recreates their bridge.
    """
    row = _root(idl)
    if row is None:
        raise MachineError(
            "The Open vSwitch database is not initialized yet.",
            "Start Open vSwitch, which initializes it: `systemctl start openvswitch`.",
        )
    wanted = "true" if enabled else "false"
    if (row.other_config.get(_OFFLOAD), row.external_ids.get(OFFLOAD_MARK, "")) == (wanted, under):
        return
    if row.other_config.get(_OFFLOAD) != wanted:
        row.verify("other_config")
        row.setkey("other_config", _OFFLOAD, wanted)
    if row.external_ids.get(OFFLOAD_MARK, "") != under:
        row.verify("external_ids")
        if under:
            row.setkey("external_ids", OFFLOAD_MARK, under)
        else:
            row.delkey("external_ids", OFFLOAD_MARK)
    transaction.add_op({"op": "commit", "durable": True})


def add_port(idl: Any, transaction: Any, *, bridge: str, netdev: str) -> None:
    """Add a port. An existing port of that name on this bridge is accepted, regardless of its owner."""
    target = _find_bridge(idl, bridge)
    location = _locate(idl, netdev)
    if location is None:
        _insert(idl, transaction, target, netdev)
    else:
        _expect(location, bridge, netdev)


def move_port(idl: Any, transaction: Any, *, source: str, bridge: str, netdev: str) -> None:
    """Delete the port from `source` and add it to `bridge`, with the agent's tags and without its old settings."""
    target = _find_bridge(idl, bridge)
    location = _locate(idl, netdev)
    if location is None:
        raise MachineError(f"{netdev} cannot be moved from {source}: it is not on any bridge.", _AGAIN)
    if location[0].name == source and source != bridge:
        _expect(location, source, netdev)
        _delete(transaction, *location)
        _insert(idl, transaction, target, netdev)
    else:
        _expect(location, bridge, netdev)


def recreate_port(idl: Any, transaction: Any, *, bridge: str, netdev: str) -> None:
    """Delete and re-add a port of the agent's if Open vSwitch could not open it."""
    target = _find_bridge(idl, bridge)
    location = _locate(idl, netdev)
    if location is not None:
        _expect(location, bridge, netdev)
        if not any(_failed(interface) for interface in location[1].interfaces):
            return
        _expect_ours(*location)
        _delete(transaction, *location)
    _insert(idl, transaction, target, netdev)


def remove_port(idl: Any, transaction: Any, *, bridge: str, port: str) -> None:
    """Delete a port of the agent's from the bridge, if it exists."""
    for row in _root_bridges(idl):
        for candidate in row.ports:
            if row.name == bridge and candidate.name == port:
                _expect_ours(row, candidate)
                _delete(transaction, row, candidate)


def set_uplink(idl: Any, _transaction: Any, *, bridge: str, uplink: str) -> None:
    """Set `external_ids:bridge-uplink`, leaving the bridge's other keys unchanged."""
    _set_external_id(_find_bridge(idl, bridge), _UPLINK, uplink)


def record_host_mac(idl: Any, _transaction: Any, *, bridge: str, mac: str) -> None:
    """Set the bridge's `HOST_MAC_KEY`."""
    _set_external_id(_find_bridge(idl, bridge), HOST_MAC_KEY, mac)


def keep_port_number(idl: Any, _transaction: Any, *, bridge: str, netdev: str, ofport: int) -> None:
    """Record a port's number on the bridge. If the port is the agent's and requests no number, request this one too."""
    target = _find_bridge(idl, bridge)
    found = [(port, each) for port in target.ports for each in port.interfaces if each.name == netdev]
    if not found or found[0][1].ofport != [ofport]:
        raise MachineError(f"{netdev} no longer has the OpenFlow number {ofport} on {bridge}.", _AGAIN)
    port, interface = found[0]
    _set_external_id(target, HOST_OFPORT_KEY, str(ofport))
    if port.external_ids.get("owner") == OWNER and not interface.ofport_request:
        interface.verify("ofport")  # a request for any other number would renumber the port under traffic
        interface.ofport_request = [ofport]


def _set_external_id(row: Any, key: str, value: str) -> None:
    if row.external_ids.get(key) != value:
        row.verify("external_ids")
        row.setkey("external_ids", key, value)


def _host_ofport(bridge: Any) -> int:
    text = _value(bridge, "external_ids", {}).get(HOST_OFPORT_KEY, "")
    valid = re.fullmatch("[1-9][0-9]{0,4}", text) and int(text) <= _HIGHEST_OFPORT
    return int(text) if valid else HOST_OFPORT


def _bridge(row: Any) -> Bridge:
    return Bridge(
        name=row.name,
        datapath_type=_value(row, "datapath_type", ""),
        ports=tuple(_port(port) for port in _named(row.ports)),
        uplink=_value(row, "external_ids", {}).get(_UPLINK, ""),
        host_ofport=_host_ofport(row),
        host_mac=_value(row, "external_ids", {}).get(HOST_MAC_KEY, ""),
    )


def _port(row: Any) -> OvsPort:
    return OvsPort(
        name=row.name,
        interfaces=tuple(_interface(interface) for interface in _named(row.interfaces)),
        owner=row.external_ids.get("owner", ""),
        transient=row.other_config.get("transient") == "true",
        network_manager="NM.connection.uuid" in row.external_ids,
    )


def _interface(row: Any) -> Interface:
    return Interface(
        name=row.name,
        type=row.type,
        ofport=_first(row.ofport, None),
        error=_first(_value(row, "error", []), ""),
        ofport_request=_first(row.ofport_request, None),
    )


def _failed(row: Any) -> bool:
    interface = _interface(row)
    return bool(interface.error) or (interface.ofport is not None and interface.ofport < 1)


def _root(idl: Any) -> Any:
    return next(iter(idl.tables["Open_vSwitch"].rows.values()), None)


def _root_bridges(idl: Any) -> list[Any]:
    row = _root(idl)
    return _named(row.bridges) if row is not None else []


def _named(rows: list[Any]) -> list[Any]:
    return sorted(rows, key=lambda row: str(row.name))


def _find_bridge(idl: Any, name: str) -> Any:
    for row in _root_bridges(idl):
        if row.name == name:
            return row
    raise MachineError(
        f"Open vSwitch has no bridge {name}.",
        "Wait until ovs-configuration.service or nmstate has built it, or set another one in spec.hostConfig.bridge.",
    )


def _locate(idl: Any, netdev: str) -> tuple[Any, Any] | None:
    """Return the bridge and port that contain a netdev, matching by port name or interface name."""
    for bridge, port in _ports(idl):
        if port.name == netdev or any(interface.name == netdev for interface in port.interfaces):
            return bridge, port
    return None


def _ports(idl: Any) -> Iterator[tuple[Any, Any]]:
    for bridge in _root_bridges(idl):
        for port in _named(bridge.ports):
            yield bridge, port


def _expect(location: tuple[Any, Any], bridge: str, netdev: str) -> None:
    row, port = location
    if row.name != bridge:
        raise MachineError(f"{netdev} is on the bridge {row.name}, not on {bridge}.", _AGAIN)
    if port.name != netdev:
        raise MachineError(
            f"{netdev} is one of several interfaces of the port {port.name} on {bridge}.",
            f"Remove it from {port.name}, or leave the bridge as it is: the agent does not modify bonds.",
        )


def _expect_ours(bridge: Any, port: Any) -> None:
    if port.external_ids.get("owner") != OWNER:
        raise MachineError(
            f"The port {port.name} on {bridge.name} was not added by the agent, so the agent will not remove it.",
            f"Remove it manually if nothing needs it: `ovs-vsctl del-port {bridge.name} {port.name}`.",
        )


def _delete(transaction: Any, bridge: Any, port: Any) -> None:
    """Remove a port from its bridge. The server then garbage-collects the port and its interfaces."""
    bridge.verify("name")  # otherwise, changing a deleted row would silently succeed
    bridge.delvalue("ports", port)
    # The owner must not have changed. `port.verify` would not work: the IDL sends it only if that row is modified.
    transaction.add_op(
        {
            "op": "wait",
            "timeout": 0,
            "table": "Port",
            "where": [["_uuid", "==", ["uuid", str(port.uuid)]]],
            "columns": ["external_ids"],
            "until": "==",
            "rows": [{"external_ids": ["map", [list(pair) for pair in port.external_ids.items()]]}],
        }
    )


def _insert(idl: Any, transaction: Any, bridge: Any, netdev: str) -> None:
    interface = transaction.insert(idl.tables["Interface"])
    interface.name = netdev
    interface.ofport_request = [_host_ofport(bridge)]
    port = transaction.insert(idl.tables["Port"])
    port.name = netdev
    port.interfaces = [interface]
    port.external_ids = {"owner": OWNER}
    port.other_config = {"transient": "true"}
    bridge.verify("name")
    bridge.addvalue("ports", port)


def _value(row: Any, column: str, default: Any) -> Any:
    """Read a column that some schemas lack."""
    return getattr(row, column, default)


def _first(values: list[Any], default: Any) -> Any:
    return values[0] if values else default
