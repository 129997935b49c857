"""Finds a DPU's tenant node by MAC address. The card's functions have the same addresses on the host and the DPU.

The agent reports the MAC addresses of the host's functions on the DPU's Node. In the tenant, the SR-IOV operator
reports those of each host. If OVN-Kubernetes has run on a host before, its Node also has the gateway's MAC address.
"""

import json
import re
from collections import defaultdict
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass

from dpu_operator.model.clusters import TenantCluster
from dpu_operator.model.fields import list_at, name_of, text_at
from dpu_operator.model.kinds import Obj
from dpu_operator.model.objects import TENANT_NODE_ANNOTATION
from dpu_operator.model.planned import Problem
from dpu_operator.model.prose import listed
from dpu_operator.model.reasons import Reason
from dpu_shared.node_report import HOST_PF_MACS, LENGTH_LIMIT

HOST_ADDRESS_ANNOTATION = "k8s.ovn.org/primary-dpu-host-addr"
GATEWAY_ANNOTATION = "k8s.ovn.org/l3-gateway-config"
ENCAP_ANNOTATION = "k8s.ovn.org/node-encap-ips"

ANNOTATION_LIMIT = 32 * 1024
"""Characters of a JSON annotation on a tenant Node. Real ones have about 300. A longer one is ignored."""
CLAIMANT_LIMIT = 20
"""Nodes or DPUs that are recorded for one MAC address. Two already make it ambiguous."""

_SEPARATORS = re.compile(r"[:.\-\s]")
_TWELVE_DIGITS = re.compile(r"[0-9a-f]{12}")
_SHOWN = 3


@dataclass(frozen=True, slots=True)
class MacMatch:
    """The result of matching one DPU's MAC addresses.

    `tenant_node` is set if exactly one node has one of them (`mac`), and no other DPU reports it. `problem` is set if
    the match is ambiguous. `certain` means that the match comes from the SR-IOV operator. A match by gateway address
    may be outdated, so it is never used to question an explicit mapping.
    """

    tenant_node: str = ""
    mac: str = ""
    problem: Problem | None = None
    certain: bool = False


def normalize(mac: str) -> str:
    """Normalize a MAC address to lower case with colons. Return '' if it is not a valid unicast address.

    The input may use colons, hyphens, dots or no separators. All zeros means that no address is assigned yet.
    """
    digits = _SEPARATORS.sub("", mac.lower())
    if not _TWELVE_DIGITS.fullmatch(digits) or not int(digits, 16) or int(digits[:2], 16) & 1:
        return ""
    return ":".join(digits[i : i + 2] for i in range(0, 12, 2))


def reported(dpu: Obj) -> frozenset[str]:
    """Return the MAC addresses of the host's functions that the DPU's agent reports, in any agent state."""
    text = text_at(dpu, "metadata", "annotations", HOST_PF_MACS)
    if len(text) > LENGTH_LIMIT:  # HostsConfigured reports it
        return frozenset()
    return frozenset(mac for part in text.split(",") if (mac := normalize(part)))


def find(dpus: Iterable[Obj], tenant: TenantCluster) -> dict[str, MacMatch]:
    """Return the match for each DPU whose agent reports MAC addresses."""
    of_dpu = {name_of(dpu): macs for dpu in dpus if (macs := reported(dpu))}
    owners = _owners(of_dpu)
    cards = _owners({node: {normalize(mac) for mac in macs} - {""} for node, macs in tenant.card_macs.items()})
    found = {dpu: _finding(dpu, macs, owners, cards, certain=True) for dpu, macs in of_dpu.items()}
    rest = [dpu for dpu, finding in found.items() if not finding.tenant_node and not finding.problem]
    gateways = _gateways(tenant) if rest else {}
    return found | {dpu: _finding(dpu, of_dpu[dpu], owners, gateways) for dpu in rest}


def _gateways(tenant: TenantCluster) -> dict[str, list[str]]:
    """Return the tenant nodes by gateway MAC address, except those that the SR-IOV operator already reports."""
    others = [node for node in tenant.nodes if not tenant.card_macs.get(name_of(node))]
    return _owners({name_of(node): {mac} for node in others if (mac := gateway_mac(node))})


def gateway_mac(node: Obj) -> str:
    """Return the MAC address of a tenant node's gateway if the host itself recorded it, or ''.

    In DPU mode the DPU records it, on whichever node it is mapped to, so it proves nothing. That case shows in the
    tunnel address, which the DPU writes first and which is not one of the host's. This order was observed in ovnkube.
    """
    tunnels = annotated(node, ENCAP_ANNOTATION)
    own = {text_at(address, "address") for address in list_at(node, "status", "addresses")}
    if not isinstance(tunnels, list) or not tunnels or not all(isinstance(ip, str) and ip in own for ip in tunnels):
        return ""
    return normalize(text_at(annotated(node, GATEWAY_ANNOTATION), "default", "mac-address"))


def annotated(node: Obj, annotation: str) -> object:
    """Return the value of a JSON annotation, or None if it is missing, invalid or longer than ANNOTATION_LIMIT."""
    text = text_at(node, "metadata", "annotations", annotation)
    try:
        return json.loads(text) if 0 < len(text) <= ANNOTATION_LIMIT else None
    except (ValueError, RecursionError):
        return None


def _owners(macs: Mapping[str, Iterable[str]]) -> dict[str, list[str]]:
    """Invert the mapping: return the sorted owners of each MAC address."""
    found: defaultdict[str, list[str]] = defaultdict(list)
    for name in sorted(macs):
        for mac in macs[name]:
            if len(found[mac]) < CLAIMANT_LIMIT:
                found[mac].append(name)
    return found


def _finding(
    dpu: str,
    macs: frozenset[str],
    owners: Mapping[str, list[str]],
    nodes: Mapping[str, list[str]],
    *,
    certain: bool = False,
) -> MacMatch:
    known = [mac for mac in sorted(macs) if mac in nodes]
    matches = sorted({node for mac in known for node in nodes[mac]})
    if not matches:
        return MacMatch()
    if len(matches) > 1:
        what = f"By the MAC addresses of its host's functions ({listed(known)}), {dpu} matches more than one node"
        remedy = f"Annotate the Node with {TENANT_NODE_ANNOTATION}=<the right one>."
        which = _claimants(matches, (nodes[mac] for mac in known))
        return MacMatch(problem=Problem(Reason.MAC_ADDRESS_AMBIGUOUS, f"{what} of the tenant: {which}.", remedy))
    own = [mac for mac in known if owners[mac] == [dpu]]
    if not own:
        others = sorted({name for mac in known for name in owners[mac]} - {dpu})
        which = _claimants(others, (owners[mac] for mac in known))
        what = f"The MAC address {known[0]} of the tenant's node {matches[0]} is reported by {dpu}, and by {which} too"
        remedy = f"Annotate their Nodes with {TENANT_NODE_ANNOTATION}=<the right ones>."
        return MacMatch(problem=Problem(Reason.MAC_ADDRESS_AMBIGUOUS, f"{what}.", remedy))
    return MacMatch(matches[0], own[0], certain=certain)


def _claimants(names: Sequence[str], recorded: Iterable[list[str]]) -> str:
    """List the first names and count the rest, or say "many more" if a `recorded` list reached CLAIMANT_LIMIT."""
    complete = all(len(each) < CLAIMANT_LIMIT for each in recorded)
    return listed(names) if complete else f"{', '.join(names[:_SHOWN])} and many more"
