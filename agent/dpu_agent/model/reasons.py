"""All reasons that a verdict can have.

`make reference` writes them into the manual. The codes are stable, because scripts and alerts match on them.
"""

import enum
from typing import Self


class Reason(enum.StrEnum):
    """Why a DPU is in its current state: a code for programs, with a meaning and a remedy for users.

    The members are grouped into machine problems, plan progress, and the state of the agent itself.
    """

    passes: bool
    """Whether waiting may be enough."""
    meaning: str
    remedy: str

    def __new__(cls, word: str, passes: bool, meaning: str, remedy: str) -> Self:  # noqa: FBT001 - a table column
        """Create a member whose value is the code."""
        member = str.__new__(cls, word)
        member._value_ = word
        member.passes = passes
        member.meaning = meaning
        member.remedy = remedy
        return member

    # fmt: off
    CONFIG_MISSING = ("ConfigMissing", True,
        "The configuration file is missing: the MachineConfig has not reached this machine, or it is in no cluster.",
        "In a cluster, wait until the pool has applied it; see the condition `MachineConfigApplied`.")
    CONFIG_INVALID = ("ConfigInvalid", False,
        "The configuration file is invalid.",
        "Follow the hint in the message; the MachineConfig installs the correct file.")
    NOT_A_DPU = ("NotADpu", False,
        "This machine is not the ARM side of a BlueField.",
        "Remove the node from the DPU pool.")
    HOST_WITH_CARD = ("HostWithCard", False,
        "This machine is the card's host, not the DPU.",
        "Remove the node from the DPU pool, and run the agent on the card.")
    PLATFORM_UNSEEN = ("PlatformUnseen", False,
        "The agent could not determine whether this machine is a DPU.",
        "Follow the hint in the message.")
    OTHER_MANAGER = ("OtherManager", False,
        "Another program manages this DPU.",
        "Uninstall either that program or this agent.")
    FUNCTION_MISSING = ("FunctionMissing", False,
        "A physical function of the card is not on the PCI bus.",
        "Look for errors in `journalctl -k`, and power-cycle the host.")
    FUNCTION_WITHOUT_DRIVER = ("FunctionWithoutDriver", True,
        "A physical function of the card is not bound to mlx5_core.",
        "See `journalctl -k -g mlx5_core`, and bind the function to the driver.")
    NOT_ESWITCH_MANAGER = ("NotEswitchManager", False,
        "The card is in separated-host or NIC mode, so its ARM side manages no eswitch.",
        "Put the card into DPU mode with `mstconfig`, and power-cycle the host.")
    ESWITCH_UNSEEN = ("EswitchUnseen", True,
        "An eswitch's mode or ports could not be read.",
        "Wait a minute, then run `devlink dev eswitch show pci/0000:03:00.0`, with the address in the message.")
    HOST_PF_PENDING = ("HostPfPending", True,
        "A pending step creates or names the host PF's representor.",
        "Wait, or resolve what is holding the step back.")
    HOST_PF_ABSENT = ("HostPfAbsent", True,
        "The eswitch is in switchdev mode, but the host's PF has no representor.",
        "Check the firmware settings that the message names.")
    SEVERAL_HOST_PFS = ("SeveralHostPfs", False,
        "The uplink's function has several host PFs, or the bridge has their representors.",
        "Use a card with one host, and leave one such representor on the bridge.")
    UDEV_RULES_EDITED = ("UdevRulesEdited", False,
        "The udev rules in /etc differ from the agent's own.",
        "Restore the file from the MachineConfig.")
    UDEV_PENDING = ("UdevPending", True,
        "udev has not yet named a representor.",
        "Wait; if it persists, see `systemctl status systemd-udevd.service`.")
    OVS_UNAVAILABLE = ("OvsUnavailable", False,
        "Open vSwitch's database is not responding.",
        "See `systemctl status ovsdb-server`, and start it.")
    VSWITCHD_DOWN = ("VswitchdDown", False,
        "ovs-vswitchd is not running.",
        "See `systemctl status ovs-vswitchd`, and start it.")
    VSWITCHD_UNRESPONSIVE = ("VswitchdUnresponsive", True,
        "ovs-vswitchd is running but does not respond, so it sets up no new flows.",
        "See `journalctl -u ovs-vswitchd`; if it persists, restart ovs-vswitchd.")
    BRIDGE_ABSENT = ("BridgeAbsent", True,
        "Open vSwitch does not have the configured bridge (yet).",
        "Wait for the service named in the message; if there is none or it has failed, follow the message's hint.")
    BRIDGE_NOT_KERNEL = ("BridgeNotKernel", False,
        "The bridge does not use the kernel's datapath.",
        "Create the bridge without a `datapath_type`.")
    UPLINK_ABSENT = ("UplinkAbsent", True,
        "No port of the card is on the bridge.",
        "As for `BridgeAbsent`; if the bridge has another uplink, replace it with a port of the card.")
    UPLINK_DOWN = ("UplinkDown", True,
        "The bridge's uplink is set down or has no carrier; for a bond, none of its ports has one.",
        "Check the cable, the transceiver and the switch port, or set the link up.")
    SEVERAL_UPLINKS = ("SeveralUplinks", False,
        "Several ports of the card are on the bridge.",
        "Keep only one, or bond them.")
    BOND_DEGRADED = ("BondDegraded", False,
        "A port of the card is missing from the uplink's bond, or LACP has not aggregated it.",
        "Add the port to the bond, or configure the switch ports as one LACP group.")
    LAG_NOT_OFFLOADED = ("LagNotOffloaded", False,
        "The uplink is a bond or VLAN that the card does not offload, so the CPU forwards its traffic slowly.",
        "Follow the hint in the message.")
    NETWORK_PENDING = ("NetworkPending", True,
        "A change would disrupt the service that is building the machine's bridges.",
        "Wait; if it persists, see the log of the service named in the message.")
    PORT_PENDING = ("PortPending", True,
        "ovs-vswitchd has not yet opened the host PF representor's port.",
        "Wait; if it persists, see `journalctl -u ovs-vswitchd`.")
    FOREIGN_PORT_BROKEN = ("ForeignPortBroken", False,
        "The host PF representor's port was not added by the agent, and does not work.",
        "Delete that port from the bridge; the agent then adds its own.")
    UNSEEN = ("Unseen", False,
        "A part of the machine could not be read.",
        "Follow the hint in the message.")

    EARLY_STAGE_FAILED = ("EarlyStageFailed", False,
        "A change that requires a reboot was not made during this boot, so another reboot would not help.",
        "Follow the hint in the message; `journalctl -b -u dpu-agent-boot.service` has more.")
    STEP_FAILED = ("StepFailed", True,
        "A step failed; the agent retries it unless the error is permanent.",
        "Follow the hint in the message.")
    REPORT_ONLY = ("ReportOnly", False,
        "Changes are needed, but the mode is ReportOnly.",
        "Set `spec.hostConfig.mode` to `Enforce`, or make the changes manually.")
    DISRUPTION_LIMIT = ("DisruptionLimit", False,
        "A required change is more disruptive than maxDisruption allows.",
        "Raise `spec.hostConfig.maxDisruption`, or make the change manually.")
    REBOOT_REQUIRED = ("RebootRequired", False,
        "A change is deferred to the next boot, when it disrupts no traffic.",
        "Reboot the DPU when its host can tolerate a network outage.")
    STEPS_PENDING = ("StepsPending", True,
        "Changes are being made.",
        "Wait.")
    AS_CONFIGURED = ("AsConfigured", True,
        "The DPU matches its configuration.",
        "Nothing.")

    STARTING = ("Starting", True,
        "The agent has just started and has not observed the machine yet.",
        "Wait.")
    LOOP_HANGS = ("LoopHangs", False,
        "The agent's reconcile loop is stuck, so the machine's state is unknown.",
        "Run `systemctl restart dpu-agent.service`, and keep its log for a bug report.")
    DEFECT = ("Defect", False,
        "The agent hit an internal error; its log has the details.",
        "Report the bug and attach the log.")
    # fmt: on
