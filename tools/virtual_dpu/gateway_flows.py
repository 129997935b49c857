"""The flows with which ovnkube carries a host's traffic through the external bridge.

Plain switching finds a port wherever it is. These flows name the ports by number and the host by its MAC address, as
those of ovn-kubernetes do (go-controller/pkg/node/bridgeconfig/bridgeflows.go). Services are left out.

This module imports nothing, because the stand-in for ovnkube also uses it, in the guest.
"""

_ZONE = 64000

# The connection marks that decide where a reply goes, since the host and OVN's router share both addresses.
_FROM_OVN = 1
_FROM_HOST = 2


def gateway_flows(*, uplink: int, host: int, mac: str, patch: int | None = None, vlan: int = 0) -> str:
    """Return the input of `ovs-ofctl replace-flows`.

    Args:
        uplink: the uplink's OpenFlow port number.
        host: that of the host PF's representor.
        mac: the host's MAC address.
        patch: that of the patch port to br-int, or None without OVN.
        vlan: the gateway's VLAN, or 0.

    """
    tagged, push, pop = (f"dl_vlan={vlan},", f"mod_vlan_vid:{vlan},", "strip_vlan,") if vlan else ("", "", "")
    commit = f"ct(commit,zone={_ZONE},exec(set_field:{{}}->ct_mark))"
    flows = [
        f"table=0,priority=100,in_port={host},ip,actions={commit.format(_FROM_HOST)},{push}output:{uplink}",
        f"table=0,priority=50,ip,dl_dst={mac},actions=ct(zone={_ZONE},nat,table=1)",
        "table=0,priority=0,actions=NORMAL",
        f"table=1,priority=10,{tagged}dl_dst={mac},actions={pop}output:{host}",
        "table=1,priority=0,actions=NORMAL",
    ]
    if patch is not None:
        flows += [
            f"table=0,priority=100,in_port={patch},dl_src={mac},ip,actions={commit.format(_FROM_OVN)},output:{uplink}",
            f"table=0,priority=10,{tagged}dl_dst={mac},actions=output:{patch},NORMAL",
            f"table=0,priority=10,in_port={patch},dl_src={mac},actions=NORMAL",
            f"table=0,priority=9,in_port={patch},actions=drop",
            f"table=1,priority=100,ip,ct_state=+trk+est,ct_mark={_FROM_OVN},actions=output:{patch}",
        ]
    return "".join(f"{flow}\n" for flow in flows)
