"""The services in the hosts' MachineConfig, from `manifests/host`. A change to any of those files reboots every host.

`dpu-host-rebind.service` only binds the driver, because the rest of a boot tolerates a late port:

- nodeip-configuration retries until there is an address, and the kubelet waits for it (MCO's
  templates/common/_base/units/nodeip-configuration.service.yaml).
- The hostname needs no DHCP server, because the first boot has stored it (usr-local-bin-mco-hostname.yaml there).
- The SR-IOV daemon skips a function without a driver, and checks again every 30 seconds (`DiscoverSriovDevices` and
  `DaemonRequeueTime` in sriov-network-operator).
"""

from functools import cache
from importlib import resources

from dpu_operator.model.kinds import Obj
from dpu_operator.plan.delivery.machineconfig import TreeFile, file_entry
from dpu_shared.pci_ids import MELLANOX, SUPPORTED_BLUEFIELDS

UNITS = ("dpu-host-firewall.service", "dpu-host-rebind.service")


def files() -> list[Obj]:
    return [
        file_entry("/etc/nftables/dpu-host-firewall.nft", TreeFile(0o644, _read("dpu-host-firewall.nft"))),
        file_entry("/usr/local/bin/dpu-host-rebind", TreeFile(0o755, _rebind_script())),
    ]


def units() -> list[Obj]:
    return [{"name": name, "enabled": True, "contents": _read(name).decode()} for name in UNITS]


def _rebind_script() -> bytes:
    """Return the script, with its comparison repeated for each supported card."""
    comparison = '"${vendor}:${device}" == '
    alternatives = " || ".join(f"{comparison}0x{MELLANOX}:0x{device}" for device in SUPPORTED_BLUEFIELDS)
    template = _read("dpu-host-rebind.sh").decode()
    return template.replace(f"{comparison}@MELLANOX@:@SUPPORTED_BLUEFIELDS@", alternatives).encode()


@cache
def _read(name: str) -> bytes:
    return resources.files("dpu_operator").joinpath("manifests", "host", name).read_bytes()
