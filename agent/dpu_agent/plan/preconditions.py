"""Problems that the agent cannot fix. All are detected before any change is made, and reported together."""

import re
from collections import defaultdict
from collections.abc import Iterator

from dpu_agent.model.decision import Blocks, DpuProblem, Stage
from dpu_agent.model.observation import Configuration, EswitchMode, Observation, PciFunction, Platform, Rules
from dpu_agent.model.reasons import Reason
from dpu_agent.plan.bridge import bridge_state
from dpu_agent.plan.bridge_problems import bridge_problems
from dpu_agent.plan.known_uplink import known_uplink
from dpu_agent.plan.ports import find_unseen, functions, is_dpu, is_dual_port, representors, rules_apply
from dpu_shared.host_config import HostConfig
from dpu_shared.node_report import State

DRIVER = "mlx5_core"
_WAIT_FOR_CONFIG = "Wait until the MachineConfig of the DPU Network Operator is applied; it installs the file."
_TRY_DRY_RUN = "Without a cluster, run `dpu-agent apply --dry-run` on the DPU, which assumes the defaults."
_SHOWN = 4
"""Maximum number of netdevs to list in a message."""
_ADDRESS = re.compile(r"(.+)\.([0-7])")
_BLUEFIELD_2 = (
    "on a BlueField-2, add INTERNAL_CPU_PAGE_SUPPLIER=0 INTERNAL_CPU_ESWITCH_MANAGER=0 INTERNAL_CPU_IB_VPORT0=0"
)
_NIC_MODE = (
    ". In NIC mode the ARM side has no functions: boot the host into a system that has mstconfig, and set "
    f"INTERNAL_CPU_OFFLOAD_ENGINE=0 there first ({_BLUEFIELD_2})."
)
# Two commands, because separated-host mode hides the second one's parameter until the first is stored.
_OPERATING_MODE = (
    "On the DPU, run `mstconfig -d {address} set INTERNAL_CPU_MODEL=1`, then "
    "`mstconfig -d {address} set INTERNAL_CPU_OFFLOAD_ENGINE=0` "
    f"({_BLUEFIELD_2}), and power-cycle the host."
)


def problems(observation: Observation, config: HostConfig | None, stage: Stage) -> tuple[DpuProblem, ...]:
    """Return all problems, in the order in which the user should address them.

    The DPU checks are skipped on a machine that is not a DPU. The Open vSwitch checks are skipped in the early stage,
    before it has started.
    """
    found = [*_platform(observation), *_configuration(observation.configuration), *_managers(observation)]
    if is_dpu(observation.platform):
        found += [*_functions(observation, config, stage), *_eswitches(observation, config)]
        found += [*_rules(observation), *_udev(observation)]
        if stage is Stage.LATE:
            found += bridge_problems(observation, config)
    found += _unseen(observation, stage)
    return tuple(dict.fromkeys(found))


def _configuration(configuration: Configuration) -> Iterator[DpuProblem]:
    if configuration.current is not None:
        if configuration.assumed:
            yield _defaults_assumed(configuration.current)
        return
    reason = Reason.CONFIG_INVALID if configuration.problem else Reason.CONFIG_MISSING
    message = configuration.problem or "There is no configuration file on this machine."
    if configuration.last_good is None:
        hint = configuration.hint or f"{_WAIT_FOR_CONFIG} {_TRY_DRY_RUN}"
        yield DpuProblem(reason, message, hint, State.BLOCKED, Blocks.ALL)
    else:
        message += " The last good configuration remains in effect."
        hint = configuration.hint or _WAIT_FOR_CONFIG
        yield DpuProblem(reason, message, hint, State.DEGRADED, Blocks.NOTHING)


def _defaults_assumed(config: HostConfig) -> DpuProblem:
    return DpuProblem(
        Reason.CONFIG_MISSING,
        "There is no configuration file on this machine, so the defaults are assumed: "
        f"bridge {config.bridge}, hardwareOffload {config.hardware_offload}, maxDisruption {config.max_disruption}.",
        "That is expected without a cluster. The agent changes nothing until the operator configures this DPU.",
        State.BLOCKED,
        Blocks.NOTHING,
    )


def _platform(observation: Observation) -> Iterator[DpuProblem]:
    if is_dpu(observation.platform):
        return
    unseen = find_unseen(observation, "sysfs")
    if observation.functions:
        yield DpuProblem(
            Reason.HOST_WITH_CARD,
            f"This is an {observation.platform.architecture or 'unknown'} host that holds a BlueField card "
            f"({functions(observation)[0].address}), not the DPU on it{_product(observation.platform)}.",
            f"Run the agent on the card's own ARM system, and {_removal_hint(observation.configuration)}.",
            State.BLOCKED,
        )
    elif unseen:
        yield DpuProblem(
            Reason.PLATFORM_UNSEEN,
            f"Could not determine whether this machine is a DPU: {_lowercase_first(unseen.message)}",
            unseen.hint,
            State.DEGRADED,
        )
    else:
        yield DpuProblem(
            Reason.NOT_A_DPU,
            "This machine is not a BlueField DPU, "
            f"according to its firmware and PCI bus{_product(observation.platform)}.",
            f"Run the agent on a DPU's ARM system, and {_removal_hint(observation.configuration)}.",
            State.BLOCKED,
        )


def _removal_hint(configuration: Configuration) -> str:
    """Return how to exclude the node. There is a pool only if a MachineConfig installs the agent."""
    return "remove this node from the DPU " + ("MachineConfigPool" if configuration.at_boot else "role")


def _product(platform: Platform) -> str:
    return f" (product {platform.product_name[:60]!r})" if platform.product_name else ""


def _managers(observation: Observation) -> Iterator[DpuProblem]:
    if observation.other_managers:
        yield DpuProblem(
            Reason.OTHER_MANAGER,
            f"Another program manages this DPU: {', '.join(observation.other_managers)}.",
            "Remove one of the two: a DPU belongs either to NVIDIA DPF or to the DPU Network Operator.",
            State.BLOCKED,
        )


def _functions(observation: Observation, config: HostConfig | None, stage: Stage) -> Iterator[DpuProblem]:
    """Check that all of the card's functions are present and bound to the driver.

    If one PF is in switchdev mode and the other is missing or not, the other's driver times out (Go operator, commit
    217331f). So nothing is changed until the card is complete. A single-port card has only function .0, which counts as
    complete unless the firmware's product name indicates two ports. Once the uplink is in switchdev mode, its bridge is
    repaired regardless of the other function. So is an uplink that is known from an earlier boot.
    """
    found = functions(observation)
    is_uplink_usable = _is_uplink_in_switchdev(observation, config) or _known_uplink_has_driver(observation)
    blocks = Blocks.NOTHING if is_uplink_usable else Blocks.ALL

    is_bus_read = not find_unseen(observation, "sysfs")
    missing = _missing(found, observation.platform)
    if is_bus_read and missing:
        ending = "." if found else _NIC_MODE
        yield DpuProblem(
            Reason.FUNCTION_MISSING,
            f"A physical function of the card is not on the PCI bus: {', '.join(missing)}.",
            f"Look for mlx5_core and PCI errors in `journalctl -k`, and power-cycle the host{ending}",
            State.BLOCKED,
            blocks,
        )
    for function in found:
        if function.driver != DRIVER:
            yield _wrong_driver(function, stage, blocks)


def _is_uplink_in_switchdev(observation: Observation, config: HostConfig | None) -> bool:
    uplink = bridge_state(observation, config.bridge).uplink if config else None
    if uplink is None:
        return False
    return all(function.mode is EswitchMode.SWITCHDEV for function in uplink.functions)


def _known_uplink_has_driver(observation: Observation) -> bool:
    known = known_uplink(observation)
    if known is None:
        return False
    needed = [function for function in functions(observation) if function.address in known.functions]
    return all(function.driver == DRIVER for function in needed)


def _wrong_driver(function: PciFunction, stage: Stage, blocks: Blocks) -> DpuProblem:
    if function.driver:
        message = f"Function {function.address} is bound to {function.driver}, not {DRIVER}."
        hint = f"Unbind the function from {function.driver}, and bind it to {DRIVER}."
        state = State.BLOCKED
    else:
        message = f"Function {function.address} is not bound to {DRIVER}."
        hint = f"See `journalctl -k -g {DRIVER}` for the cause, and bind the function to {DRIVER}."
        # At boot, the driver may still be probing the function.
        state = State.PROGRESSING if stage is Stage.EARLY else State.BLOCKED
    return DpuProblem(Reason.FUNCTION_WITHOUT_DRIVER, message, hint, state, blocks, function.address)


def _missing(found: tuple[PciFunction, ...], platform: Platform) -> list[str]:
    if not found:
        return ["no functions were found"]
    slots: dict[str, set[int]] = defaultdict(set)
    for function in found:
        match = _ADDRESS.fullmatch(function.address)
        if match:
            slots[match[1]].add(int(match[2]))
    gaps = [
        f"{slot}.{number}" for slot, numbers in slots.items() for number in range(max(numbers)) if number not in numbers
    ]
    if not gaps and len(found) == 1 and is_dual_port(platform):
        return [f"the second function of the dual-port card {platform.product_name[:60]!r}"]
    return gaps


def _eswitches(observation: Observation, config: HostConfig | None) -> Iterator[DpuProblem]:
    found = functions(observation)
    able = [each for each in found if each.mode not in (EswitchMode.UNSUPPORTED, EswitchMode.UNKNOWN)]
    all_read = all(each.mode is not EswitchMode.UNKNOWN for each in found)
    if found and all(function.infiniband for function in found):
        yield DpuProblem(
            Reason.NOT_ESWITCH_MANAGER,
            "All ports of the card are in InfiniBand mode, in which there are no eswitches.",
            f"On the DPU, run `mstconfig -d {found[0].address} set LINK_TYPE_P1=ETH`, and power-cycle the host.",
            State.BLOCKED,
        )
        return
    for function in found:
        if function.infiniband:
            continue  # the other port is the DPU's uplink
        if function.mode is EswitchMode.UNSUPPORTED and able:
            # The operating mode applies to the whole card. A satellite PF manages no eswitch, and does not need to.
            if not _is_uplink(observation, function, config):
                continue
            yield DpuProblem(
                Reason.NOT_ESWITCH_MANAGER,
                f"Function {function.address} manages no eswitch, unlike {able[0].address}.",
                f"Compare the two ports' settings, especially LINK_TYPE: `mstconfig -d {function.address} query`.",
                State.BLOCKED,
            )
        elif function.mode is EswitchMode.UNSUPPORTED and (all_read or _is_uplink(observation, function, config)):
            yield DpuProblem(
                Reason.NOT_ESWITCH_MANAGER,
                f"Function {function.address} manages no eswitch: the card is in separated-host or NIC mode.",
                _OPERATING_MODE.format(address=function.address),
                State.BLOCKED,
            )
        elif (
            function.mode is EswitchMode.UNKNOWN
            and function.driver == DRIVER
            and not find_unseen(observation, "devlink", function.address)
        ):
            yield DpuProblem(
                Reason.ESWITCH_UNSEEN,
                f"The eswitch mode of {function.address} could not be read.",
                f"Check the output of `devlink dev eswitch show pci/{function.address}`.",
                State.DEGRADED,
                Blocks.NOTHING,
                function.address,
            )


def _is_uplink(observation: Observation, function: PciFunction, config: HostConfig | None) -> bool:
    uplink = bridge_state(observation, config.bridge).uplink if config else None
    return uplink is not None and function.address in {each.address for each in uplink.functions}


def _rules(observation: Observation) -> Iterator[DpuProblem]:
    if observation.rules is Rules.EDITED:
        yield DpuProblem(
            Reason.UDEV_RULES_EDITED,
            "The udev rules for representors in /etc/udev/rules.d differ from the agent's own.",
            (
                "Restore the file from the MachineConfig; the agent neither overwrites it nor checks its effect."
                if observation.configuration.at_boot
                else "Remove the file so that the agent's own rules apply; "
                "the agent neither overwrites it nor checks its effect."
            ),
            State.DEGRADED,
            Blocks.NOTHING,
        )
    elif observation.rules is Rules.UNKNOWN and not find_unseen(observation, "udev"):
        yield DpuProblem(
            Reason.UNSEEN,
            "The udev rules for representors could not be read.",
            "Check that /etc/udev/rules.d and /run/udev/rules.d are readable.",
            State.DEGRADED,
            Blocks.NOTHING,
        )


def _udev(observation: Observation) -> Iterator[DpuProblem]:
    waiting = [
        one.netdev.name for one in representors(observation) if rules_apply(observation, one) and one.netdev.awaits_udev
    ]
    if waiting:
        more = f" and {len(waiting) - _SHOWN} more" if len(waiting) > _SHOWN else ""
        yield DpuProblem(
            Reason.UDEV_PENDING,
            f"udev has not yet processed {', '.join(waiting[:_SHOWN])}{more}.",
            "Wait; if this persists, see `systemctl status systemd-udevd.service`.",
            State.PROGRESSING,
            Blocks.NOTHING,
        )


def _unseen(observation: Observation, stage: Stage) -> Iterator[DpuProblem]:
    """Report observation errors as problems, so that an incomplete plan is not mistaken for a complete one."""
    addresses = {function.address for function in observation.functions}
    for unseen in observation.unseen:
        if unseen.what == "ovsdb":
            if stage is Stage.EARLY:
                continue
            # On a DPU, `bridge_problems` yields the same problem, and the duplicate is removed.
            reason = Reason.OVS_UNAVAILABLE
            blocks = Blocks.BRIDGE
        elif unseen.what == "vswitchd":
            if stage is Stage.EARLY:
                continue
            reason = Reason.VSWITCHD_UNRESPONSIVE
            blocks = Blocks.NOTHING
        elif unseen.what == "devlink" or unseen.what in addresses:
            reason = Reason.ESWITCH_UNSEEN
            blocks = Blocks.NOTHING
        else:
            reason = Reason.UNSEEN
            blocks = Blocks.NOTHING
        function = unseen.what if unseen.what in addresses else ""
        yield DpuProblem(reason, unseen.message, unseen.hint, State.DEGRADED, blocks, function)


def _lowercase_first(message: str) -> str:
    """Lowercase a message's first letter for use after a colon, unless it starts with a name."""
    head = message[:2]
    return message[:1].lower() + message[1:] if head[1:] != head[1:].upper() else message
