"""What the agent remembers of the uplink, and when that record can be trusted.

The early stage runs before there is a bridge, so only the record shows which functions the host's network needs. It
affects only what is waited for: every function is still configured, and a record that does not fit is ignored.
"""

from dpu_agent.model.observation import EswitchMode, KnownUplink, Observation
from dpu_agent.plan.bridge import bridge_state
from dpu_agent.plan.ports import eswitch_functions, functions, host_pf_macs, is_unread

_HIDE_HOST = (EswitchMode.LEGACY, EswitchMode.NONE)
"""The modes in which the card has no ports for the host's PFs."""


def learn_uplink(observation: Observation) -> KnownUplink | None:
    """Return the record for the observed uplink, or None if there is no single uplink or it is still being built."""
    bridge = _bridge(observation)
    uplink = bridge_state(observation, bridge).uplink
    if uplink is None or observation.network_setup:
        return None
    # The next boot has to wait for a port that is outside its bond now.
    addresses = tuple(one.address for one in (eswitch_functions(observation) if uplink.bond else uplink.functions))
    if not addresses:
        return None
    macs = set(host_pf_macs(observation))
    known = known_uplink(observation)
    if known and any(is_unread(observation, one) or one.mode in _HIDE_HOST for one in functions(observation)):
        macs.update(known.host_pf_macs)
    return KnownUplink(bridge, addresses, _switch_id(observation, addresses[0]), tuple(sorted(macs)))


def known_uplink(observation: Observation) -> KnownUplink | None:
    """Return the record, unless it is about another bridge or card, or names a function that cannot be the uplink's."""
    known = observation.configuration.known_uplink
    if known is None or not known.functions or known.bridge != _bridge(observation):
        return None
    possible = {one.address for one in eswitch_functions(observation)}
    switch_id = _switch_id(observation, known.functions[0])
    other_card = switch_id and known.switch_id and switch_id != known.switch_id
    return known if possible.issuperset(known.functions) and not other_card else None


def unused_functions(observation: Observation) -> frozenset[str]:
    """Return the addresses of the functions that the host's network is known not to need."""
    known = known_uplink(observation)
    return frozenset(one.address for one in functions(observation) if known and one.address not in known.functions)


def known_host_pf_macs(observation: Observation) -> tuple[str, ...]:
    """Like `host_pf_macs`, plus the remembered addresses while a function cannot be read.

    Only devlink has them. The operator finds the host by them, so a restart during a hang must not drop them.
    """
    known = known_uplink(observation)
    if known is None or not any(is_unread(observation, one) for one in functions(observation)):
        return host_pf_macs(observation)
    return tuple(sorted({*host_pf_macs(observation), *known.host_pf_macs}))


def _bridge(observation: Observation) -> str:
    config = observation.configuration.current or observation.configuration.last_good
    return config.bridge if config else ""


def _switch_id(observation: Observation, address: str) -> str:
    return next((one.phys_switch_id for one in observation.netdevs if one.function == address), "")
