"""Assembles the real implementations of the protocols in `machine.py`.

/sys, /proc, /run and /dev are used directly, and all other paths are below `root`; see `paths.py`.

| part | uses |
| --- | --- |
| devlink, links, card | the kernel, in the network namespace of this process (`--net=host`) |
| ovsdb, datapath | /run/openvswitch, or the directory $OVS_RUNDIR |
| sysfs | /sys, /proc, /run/openvswitch; other agents' files below root |
| udev | /run/udev, /sys; rules in /run/udev/rules.d, and below root in /etc and /usr; `udevadm` of the machine |
| services | `systemctl` of the machine |
"""

import os
from pathlib import Path

from dpu_agent.machine import Machine
from dpu_agent.paths import Paths, default_root

__all__ = ["default_root", "load", "machine"]


def machine(root: Path) -> Machine:
    """Return the machine whose root is mounted at `root` (see `default_root`). This opens nothing yet."""
    # Imported lazily: these load pyroute2, ovs and pyudev, which `dpu-agent plan --from FILE` does not need.
    from dpu_agent.dpu.card import KernelCard  # noqa: PLC0415
    from dpu_agent.dpu.commands import Commands  # noqa: PLC0415
    from dpu_agent.dpu.datapath import VswitchdDatapath  # noqa: PLC0415
    from dpu_agent.dpu.netlink.devlink import KernelDevlink  # noqa: PLC0415
    from dpu_agent.dpu.netlink.links import KernelLinks  # noqa: PLC0415
    from dpu_agent.dpu.ovsdb.database import OvsDatabase, remote  # noqa: PLC0415
    from dpu_agent.dpu.services import Systemd  # noqa: PLC0415
    from dpu_agent.dpu.sysfs import MachineSysfs  # noqa: PLC0415
    from dpu_agent.dpu.udev import MachineUdev  # noqa: PLC0415

    paths = Paths(root)
    commands = Commands(root)
    elsewhere = os.environ.get("OVS_RUNDIR")  # as for Open vSwitch's own programs, and for `remote`
    ovs = Path(elsewhere) if elsewhere else paths.run / "openvswitch"
    return Machine(
        devlink=KernelDevlink(),
        ovsdb=OvsDatabase(remote()),
        sysfs=MachineSysfs(paths, ovs=ovs),
        udev=MachineUdev(paths, commands),
        links=KernelLinks(),
        services=Systemd(commands),
        datapath=VswitchdDatapath(ovs),
        card=KernelCard(paths.sys),
    )


def load() -> None:
    """Preload `ovs`, which is otherwise imported on first use. At boot, the service has idle time for this."""
    import dpu_agent.dpu.ovsdb.worker  # noqa: F401, PLC0415
