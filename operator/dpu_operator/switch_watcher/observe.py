"""Reads Open vSwitch, the netdevs, the northbound database and ovnkube's metrics. It decides nothing."""

import contextlib
import http.client
import json
import os
import re
from pathlib import Path
from typing import Dict, Mapping, Optional, Sequence, Tuple

from .model import GatewayBridge, Netdev, PluggedPort, StaticMac, SwitchState, WatcherMemory, WatcherOptions
from .programs import ProgramError, Row, run, select

_UPLINK = re.compile(r"p\d+")
_HOST_FUNCTION = re.compile(r"(c\d+)?pf\d+")
_VIRTUAL_FUNCTION = re.compile(r"(c\d+)?pf\d+vf\d+")
_START_DURATION = re.compile(rb"^ovnkube_node_ready_duration_seconds (\S+)$", re.MULTILINE)
_QUERIES: Sequence[Row] = (
    {"table": "Open_vSwitch", "columns": ["external_ids", "other_config"]},
    {"table": "Bridge", "columns": ["_uuid", "name", "ports", "external_ids"]},
    {"table": "Port", "columns": ["_uuid", "name", "tag"]},
    {
        "table": "Interface",
        "columns": ["name", "ofport", "mac_in_use", "external_ids"],
        "where": [["type", "!=", "geneve"]],
    },
)


def observe(options: WatcherOptions, memory: WatcherMemory) -> SwitchState:
    # This comes first, so that everything else includes what ovnkube has done during its start.
    has_started = memory.has_started or (memory.may_start and _has_ovnkube_started())
    functions = _read_functions()
    if not any(map(_UPLINK.fullmatch, functions.values())):
        return SwitchState(has_started, has_card=False)

    (switch,), bridges, ports, interfaces = select("/var/run/openvswitch/db.sock", "Open_vSwitch", *_QUERIES)
    return SwitchState(
        has_started,
        has_card=True,
        has_virtual_functions=any(map(_VIRTUAL_FUNCTION.fullmatch, functions.values())),
        bridge=_read_bridge(options.gateway, bridges, ports, interfaces, functions),
        hw_offload=switch["other_config"].get("hw-offload", "false"),
        external_ids=switch["external_ids"],
        ports={row["name"]: _plugged_port(row) for row in interfaces if row["external_ids"].get("iface-id")},
        netdevs=_read_netdevs(),
        functions=functions,
        logical_ports=_read_logical_ports() if options.has_own_zone else None,
    )


def _has_ovnkube_started() -> bool:
    """Return whether ovnkube has recorded the duration of its start (ovn-kubernetes, cmd/ovnkube/ovnkube.go).

    Its health port and its Lease are no evidence. Both work before it connects the existing pods, which can hang.
    """
    connection = http.client.HTTPConnection("127.0.0.1", int(os.environ["METRICS_PORT"]), timeout=4)
    try:
        connection.request("GET", "/metrics")
        found = _START_DURATION.search(connection.getresponse().read())
    except (OSError, http.client.HTTPException):
        return False
    finally:
        connection.close()
    return found is not None and float(found[1]) > 0 and _passes_liveness_probe()


def _passes_liveness_probe() -> bool:
    """The infra cluster's own ovnkube may still have the port of the metrics. The probe checks who responds."""
    try:
        run("bash", str(Path(__file__).with_name("probe.sh")), "ovnkube-alive")
    except ProgramError:
        return False
    return True


def _read_functions() -> Dict[str, str]:
    functions = {}
    for netdev in Path(os.environ["SYS_NET"]).iterdir():
        # The read fails for a netdev that is not a port of a switch.
        with contextlib.suppress(OSError):
            functions[netdev.name] = (netdev / "phys_port_name").read_text(encoding="utf-8").strip()
    return functions


def _read_netdevs() -> Dict[str, Netdev]:
    links = json.loads(run("ip", "-json", "link", "show"))
    return {link["ifname"]: Netdev(link["ifindex"], link["mtu"], "UP" in link["flags"]) for link in links}


def _plugged_port(interface: Row) -> PluggedPort:
    ids = interface["external_ids"]
    return PluggedPort(
        iface_id=ids["iface-id"],
        is_open=_is_open(interface),
        is_installed=ids.get("ovn-installed") == "true",
        sandbox=ids.get("sandbox", ""),
        pod_uid=ids.get("iface-id-ver", ""),
        original_name=ids.get("ovn-orig-mgmt-port-rep-name", ""),
    )


def _is_open(interface: Row) -> bool:
    return interface["ofport"] not in ([], -1)


def _read_bridge(
    gateway: str, bridges: Sequence[Row], ports: Sequence[Row], interfaces: Sequence[Row], functions: Mapping[str, str]
) -> Optional[GatewayBridge]:
    """Find the bridge and the host's port as ovnkube does (ovn-kubernetes, pkg/util/ovs.go, GetDPUHostInterface)."""
    gateway_ports = [port for port in ports if port["name"] == gateway]
    bridge = next((each for each in bridges if each["name"] == gateway or _ports_of(each, gateway_ports)), None)
    if bridge is None:
        return None
    host_ports = [port for port in ports if _HOST_FUNCTION.fullmatch(functions.get(port["name"], ""))]
    host_port = min(_ports_of(bridge, host_ports), key=lambda port: str(port["name"]), default=None)
    opened = {row["name"]: row for row in interfaces if _is_open(row)}
    if host_port is None or host_port["name"] not in opened:
        return None
    return GatewayBridge(
        name=bridge["name"],
        uuid=bridge["_uuid"],
        own_mac=opened.get(bridge["name"], {}).get("mac_in_use") or "",
        host_port=host_port["name"],
        host_number=opened[host_port["name"]]["ofport"],
        host_mac=bridge["external_ids"].get("dpu-host-mac", ""),
        host_tag=None if host_port["tag"] == [] else host_port["tag"],
        next_hop=_read_next_hop(bridge["name"]),
        static_macs=_read_static_macs(bridge["name"]),
    )


def _ports_of(bridge: Row, ports: Sequence[Row]) -> Sequence[Row]:
    uuids = bridge["ports"] if isinstance(bridge["ports"], list) else [bridge["ports"]]
    return [port for port in ports if port["_uuid"] in uuids]


def _read_next_hop(bridge: str) -> str:
    try:
        found = re.search(r"\bvia (\S+)", run("ip", "-4", "route", "show", "default", "dev", bridge))
    except ProgramError:
        return ""
    return found[1] if found else ""


def _read_static_macs(bridge: str) -> Tuple[StaticMac, ...]:
    try:
        table = run("ovs-appctl", "fdb/show", bridge)
    except ProgramError:
        return ()
    return tuple(StaticMac(*line.split()[:3]) for line in table.splitlines() if line.endswith("static"))


def _read_logical_ports() -> Optional[Dict[str, str]]:
    query = {"table": "Logical_Switch_Port", "columns": ["name", "options"], "where": [["type", "!=", "remote"]]}
    try:
        (rows,) = select(os.environ["RUN_OVN"] + "/ovnnb_db.sock", "OVN_Northbound", query)
    except ProgramError:
        return None
    return {row["name"]: row["options"].get("iface-id-ver", "") for row in rows}
