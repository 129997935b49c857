"""Known devlink errors, and a hint for each.

The messages come from mlx5's eswitch_offloads.c and devlink's rate.c. If a kernel words one differently, the hint for
its errno is used.
"""

import errno as errnos
import itertools
import os
from typing import NamedTuple

from pyroute2 import NetlinkError

from dpu_agent.dpu.netlink.channel import kernel_message
from dpu_agent.machine import MachineError


class KnownError(NamedTuple):
    """A known error: its errno, a distinctive part of its message, and how to handle it.

    The message is more reliable than the errno, which varies between kernels or is passed up from a lower layer.
    """

    code: int
    message: str
    terminal: bool
    """Whether the error persists until an administrator changes the machine."""
    hint: str


_HIDDEN_CAUSE = (
    "This message hides the cause of the failure; the agent will retry. If this persists, see `dmesg` for the "
    "firmware's syndrome, and reset or update the firmware."
)
KNOWN = (
    KnownError(
        errnos.EBUSY,
        "E-Switch is busy",
        terminal=False,
        hint="Offloaded flows are using the eswitch; the agent will retry, and removes only those of Open vSwitch. If "
        "this persists, delete the others with `tc qdisc del dev NETDEV ingress`, or reboot the DPU.",
    ),
    KnownError(
        errnos.EBUSY,
        "firmware reset",
        terminal=False,
        hint="Wait for the firmware reset to finish; the agent will retry.",
    ),
    KnownError(
        errnos.EOPNOTSUPP,
        "devlink traps are active",
        terminal=True,
        hint="List the traps with `devlink trap show`, set the action of each to drop, as in "
        "`devlink trap set pci/0000:03:00.0 trap TRAP action drop`, and restart the agent.",
    ),
    KnownError(
        errnos.EOPNOTSUPP,
        "IPsec",
        terminal=True,
        hint="Stop the IPsec service on the DPU, clear its state with `ip xfrm state flush` and `ip xfrm policy "
        "flush`, and restart the agent.",
    ),
    KnownError(
        errnos.EINVAL,
        "net namespace has diverged",
        terminal=True,
        hint="Move the uplink's network interface back into the network namespace of the DPU, and restart the agent.",
    ),
    KnownError(
        errnos.EPERM,
        "Socket Direct",
        terminal=True,
        hint="Turn Socket Direct off in the card's firmware, and power-cycle the host: this kernel has no switchdev "
        "mode for it.",
    ),
    KnownError(
        errnos.EBUSY,
        "Rate node(s) exists",
        terminal=True,
        hint="List the rate nodes with `devlink port function rate show`, delete them, and restart the agent.",
    ),
    KnownError(
        errnos.EINVAL,
        "Failed setting eswitch to offloads",
        terminal=False,
        hint="The firmware rejected the change and the kernel reverted to legacy mode; the agent will retry. If this "
        "persists, see `dmesg` for the firmware's syndrome, and reset or update the firmware.",
    ),
    # In Linux 5.14 and RHEL 9.0 to 9.4, `esw_offloads_start` continues after that failure, and overwrites its message.
    KnownError(errnos.EINVAL, "Inline mode is different between vports", terminal=False, hint=_HIDDEN_CAUSE),
    KnownError(errnos.EINVAL, "Failed setting eswitch back to legacy", terminal=False, hint=_HIDDEN_CAUSE),
    KnownError(
        errnos.EINVAL,
        "SRIOV legacy not enabled",
        terminal=True,
        hint="This is not a DPU's embedded function. Run the agent on the ARM side of the card, on Linux 5.0 or later.",
    ),
    KnownError(
        errnos.EOPNOTSUPP,
        "",
        terminal=True,
        # A function that manages no eswitch does not get here: its mode query returns EswitchMode.UNSUPPORTED.
        hint="The driver or the card's firmware does not support this. See `dmesg`, and update them.",
    ),
    KnownError(
        errnos.EINVAL,
        "",
        terminal=True,
        hint="See `dmesg` for the firmware's syndrome, and reset or update the card's firmware.",
    ),
    KnownError(
        errnos.EBUSY,
        "",
        terminal=False,
        hint="The agent will retry. If this persists, see `dmesg` for what is using the card.",
    ),
    KnownError(
        errnos.ENODEV,
        "",
        terminal=False,
        hint="The driver is restarting or not loaded; the agent will retry. If this persists, see `dmesg` for "
        "mlx5_core.",
    ),
    KnownError(errnos.EPERM, "", terminal=True, hint="Run the agent as root, with the capability CAP_NET_ADMIN."),
)

NO_FAMILY = "Run the agent on the DPU, with a kernel that has devlink (CONFIG_NET_DEVLINK) and the driver mlx5_core."
_DEFAULT_HINT = "See `dmesg` for driver errors; the agent will retry."


def to_machine_error(what: str, error: NetlinkError, *, no_family: bool = False) -> MachineError:
    """Convert a devlink error to a user-facing error.

    Args:
        what: the operation that failed, used as the start of the message.
        error: the kernel's error.
        no_family: whether the failed request was the lookup of the devlink family itself.

    """
    if no_family and error.code == errnos.ENOENT:
        return MachineError(f"{what}: this kernel has no devlink.", NO_FAMILY, errno=error.code, terminal=True)
    extended = kernel_message(error)
    message = f'"{extended}"' if extended else os.strerror(error.code)
    code = "EOPNOTSUPP" if error.code == errnos.EOPNOTSUPP else errnos.errorcode.get(error.code, str(error.code))
    texts = (each for each in KNOWN if each.message and each.message in extended)
    codes = (each for each in KNOWN if not each.message and each.code == error.code)
    known = next(itertools.chain(texts, codes), None)
    return MachineError(
        f"{what}: {message} ({code}).",
        known.hint if known else _DEFAULT_HINT,
        errno=error.code,
        terminal=known.terminal if known else False,
    )
