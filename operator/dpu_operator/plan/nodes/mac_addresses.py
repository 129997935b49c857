"""In which tenant node's host a DPU sits, by MAC address: the card shows the same functions to its host and to itself.

The DPU's agent reports the MAC addresses of the host's functions on its Node. In the tenant, its SR-IOV operator reports
those of each host; and where OVN-Kubernetes has served a host before, the MAC address of its gateway is on its Node.
"""

import json
import re
from collections import defaultdict
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass

from dpu_operator.kinds import Obj
from dpu_operator.model.clusters import TenantCluster
from dpu_operator.model.fields import list_at, name_of, text_at
from dpu_operator.model.objects import TENANT_NODE_ANNOTATION
from dpu_operator.model.planned import Problem
from dpu_operator.reasons import Reason
from dpu_shared.node_report import HOST_PF_MACS, LENGTH_LIMIT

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
class Finding:
    """What the MAC addresses of one DPU say.

    Either `tenant_node` is the only node whose host has one of them, and no other DPU has it (`mac` is that address); or
    `problem` says why they are of no use; or no node is known to have one. `certain` means that the tenant's SR-IOV
    operator says so: what a gateway once had is good for a proposal, and no argument against what people say.
    """

    tenant_node: str = ""
    mac: str = ""
    problem: Problem | None = None
    certain: bool = False


def normal(mac: str) -> str:
    """A MAC address as six pairs of lower-case digits with colons; '' for what no single network card can have.

    Colons, hyphens, dots or none are understood. All zeros is what a function has that nobody gave an address yet.
    """
    digits = _SEPARATORS.sub("", mac.lower())
    if not _TWELVE_DIGITS.fullmatch(digits) or not int(digits, 16) or int(digits[:2], 16) & 1:
        return ""
    return ":".join(digits[i : i + 2] for i in range(0, 12, 2))


def reported(dpu: Obj) -> frozenset[str]:
    """The MAC addresses of the host's functions that the agent on this DPU reports, whatever else it reports."""
    text = text_at(dpu, "metadata", "annotations", HOST_PF_MACS)
    if len(text) > LENGTH_LIMIT:  # HostsConfigured reports it
        return frozenset()
    return frozenset(mac for part in text.split(",") if (mac := normal(part)))


def find(dpus: Iterable[Obj], tenant: TenantCluster) -> dict[str, Finding]:
    """What the MAC addresses say of each DPU whose agent reports any."""
    of_dpu = {name_of(dpu): macs for dpu in dpus if (macs := reported(dpu))}
    owners = _owners(of_dpu)
    cards = _owners({node: {normal(mac) for mac in macs} - {""} for node, macs in tenant.card_macs.items()})
    found = {dpu: _finding(dpu, macs, owners, cards, certain=True) for dpu, macs in of_dpu.items()}
    rest = [dpu for dpu, finding in found.items() if not finding.tenant_node and not finding.problem]
    gateways = _gateways(tenant) if rest else {}
    return found | {dpu: _finding(dpu, of_dpu[dpu], owners, gateways) for dpu in rest}


def _gateways(tenant: TenantCluster) -> dict[str, list[str]]:
    """MAC address of a gateway → its tenant nodes; one that the SR-IOV operator knows needs no second witness."""
    others = [node for node in tenant.nodes if not tenant.card_macs.get(name_of(node))]
    return _owners({name_of(node): {mac} for node in others if (mac := gateway_mac(node))})


def gateway_mac(node: Obj) -> str:
    """The MAC address of a tenant node's gateway where its host itself has written it; '' elsewhere.

    In DPU mode it is the DPU that writes it, for whatever node it was told. Before, it writes its own tunnel address to
    the Node, which is none of the host's: the order in which ovnkube does this was found by running it.
    """
    tunnels = annotated(node, ENCAP_ANNOTATION)
    own = {text_at(address, "address") for address in list_at(node, "status", "addresses")}
    if not isinstance(tunnels, list) or not tunnels or not all(isinstance(ip, str) and ip in own for ip in tunnels):
        return ""
    return normal(text_at(annotated(node, GATEWAY_ANNOTATION), "default", "mac-address"))


def annotated(node: Obj, annotation: str) -> object:
    """Return the value of a JSON annotation, or None if it is missing, invalid or longer than ANNOTATION_LIMIT."""
    text = text_at(node, "metadata", "annotations", annotation)
    try:
        return json.loads(text) if len(text) <= ANNOTATION_LIMIT else None
    except (ValueError, RecursionError):
        return None


def _owners(macs: Mapping[str, Iterable[str]]) -> dict[str, list[str]]:
    """MAC address → who has it, in order."""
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
) -> Finding:
    known = [mac for mac in sorted(macs) if mac in nodes]
    there = sorted({node for mac in known for node in nodes[mac]})
    if not there:
        return Finding()
    if len(there) > 1:
        said = f"By the MAC addresses of its host's functions ({some(known)}), {dpu} could sit in more than one node of the "
        remedy = f"Annotate the Node with {TENANT_NODE_ANNOTATION}=<the right one>."
        which = _claimants(there, (nodes[mac] for mac in known))
        return Finding(problem=Problem(Reason.MAC_ADDRESS_AMBIGUOUS, f"{said}tenant: {which}.", remedy))
    own = [mac for mac in known if owners[mac] == [dpu]]
    if not own:
        others = sorted({name for mac in known for name in owners[mac]} - {dpu})
        which = _claimants(others, (owners[mac] for mac in known))
        said = f"The MAC address {known[0]} of the tenant's node {there[0]} is reported by {dpu}, and by {which} too"
        remedy = f"Annotate their Nodes with {TENANT_NODE_ANNOTATION}=<the right ones>."
        return Finding(problem=Problem(Reason.MAC_ADDRESS_AMBIGUOUS, f"{said}.", remedy))
    return Finding(there[0], own[0], certain=certain)


def _claimants(names: Sequence[str], recorded: Iterable[list[str]]) -> str:
    """Like `some`, but without a number if CLAIMANT_LIMIT may have cut one of the recorded lists short."""
    complete = all(len(each) < CLAIMANT_LIMIT for each in recorded)
    return some(names) if complete else f"{', '.join(names[:_SHOWN])} and many more"


def some(names: Sequence[str]) -> str:
    """The first three, and how many more there are."""
    rest = f" and {len(names) - _SHOWN} more" if len(names) > _SHOWN else ""
    return ", ".join(names[:_SHOWN]) + rest
