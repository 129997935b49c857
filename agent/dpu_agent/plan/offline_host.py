"""Whether the host is known to have no traffic through the card, so that no step can disrupt it.

The files are those of Linux 6.12, in drivers/net/ethernet/mellanox/mlx5/core. docs/hardware.md says how to confirm
these rules on a card.

| a function's eswitch | the host's traffic on it | source |
| --- | --- | --- |
| not set up, as after each boot or a failed mode change | none: its PF is disabled | ecpf.c, eswitch_offloads.c |
| legacy mode, set up for virtual functions of the DPU | possible | sriov.c, eswitch.c |
| legacy mode, and the firmware has memory for the host's PF | possible, whatever has enabled it | pagealloc.c |
| switchdev mode, all representors down | none: its functions have no link | en_rep.c |
| switchdev mode, a representor is up or can't be read | possible | |
"""

from dpu_agent.model.observation import Flavour, Observation, PciFunction
from dpu_agent.plan.ports import are_netdevs_unread, eswitch_functions, ports


def is_host_offline(observation: Observation) -> bool:
    """Return whether no function can carry the host's traffic. They count together, because a bond may join them."""
    functions = eswitch_functions(observation)
    if not functions or are_netdevs_unread(observation):
        return False
    return not any(describe_host_port(one) or _has_live_representor(observation, one) for one in functions)


def describe_host_port(function: PciFunction) -> str:
    """Describe the evidence that the host has a port on a function outside switchdev mode, or return ''."""
    if function.host_pf_pages:
        return "the host's driver is running on it"
    if function.has_own_vfs:
        return "the DPU's own virtual functions have enabled the host's port on it"
    return ""


def _has_live_representor(observation: Observation, function: PciFunction) -> bool:
    # A netdev that is being renamed is missing from the observation, so only one that was seen to be down counts.
    down = {one.name for one in observation.netdevs if not one.up}
    representors = (port for port in ports(observation, function) if port.flavour is not Flavour.PHYSICAL)
    return any(port.netdev not in down for port in representors)
