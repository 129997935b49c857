"""A host's dependence on its card: with its address on the card, it reaches nothing unless its DPU connects it.

The files are those of Linux 6.12, in drivers/net/ethernet/mellanox/mlx5/core.

| event | the host's port | source |
| --- | --- | --- |
| the DPU's first boot | none until the eswitch is set up | `mlx5_host_pf_init` in ecpf.c |
| a failed mode change | none | `esw_offloads_start` in eswitch_offloads.c |
| the DPU reboots under a running host | returns with the eswitch | `mlx5_health_try_recover` in health.c |
| the host boots first | none until its driver is bound again | `wait_fw_init` in main.c |

The driver waits two hours in a running host, and two minutes at boot (lib/tout.c). The lab's outages are shorter than
either, so it takes the first as never reached and the second as always.
"""

from collections.abc import Collection

from dpu_shared import node_report
from tools.lab.cluster import daemon_rules, mco, mco_rules
from tools.lab.cluster.client import Client, Object, annotations_of, name_of
from tools.lab.hosts.workers import GATEWAY, mac_of
from tools.lab.kubelets import faults, kubelet

DISCONNECTED = "dpu-lab.invalid/host-disconnected"
"""On a DPU's Node: its eswitch is not set up. A simulated DPU loses it when its agent reports that it serves."""
_OFFLINE_IN = "dpu-lab.invalid/offline-in-boot"
"""On a host's Node: the boot in which its driver waits for the DPU."""
_UNBOUND_IN = "dpu-lab.invalid/unbound-in-boot"
"""On a host's Node: the boot in which its driver has given up."""
_REBIND = "dpu-host-rebind.service"


def dpu_in(host: str) -> str:
    """Return the DPU that physically sits in a host, whatever the mapping claims."""
    return host.replace("dpu-host-", "dpu-")


def set_connected(infra: Client, dpu: str, *, connected: bool) -> None:
    """Record whether a DPU passes its host's traffic."""
    infra.patch("v1/Node", dpu, {"metadata": {"annotations": {DISCONNECTED: None if connected else "true"}}})


def step(tenant: Client, infra: Client, hosts: Collection[str]) -> None:
    """Cut off each host whose DPU does not connect it, and bring the others back."""
    dpus = {name_of(node): node for node in infra.list("v1/Node")}
    for name, node in dpus.items():
        if DISCONNECTED in annotations_of(node) and _is_set_up(node):
            set_connected(infra, name, connected=True)
    for host in tenant.list("v1/Node"):
        dpu = dpus.get(dpu_in(name_of(host)))
        if name_of(host) in hosts and dpu is not None:
            _follow(tenant, host, connected=connects_host(dpu) or not _has_address_on_card(host))


def connects_host(dpu: Object) -> bool:
    """Return whether a DPU passes its host's traffic now."""
    notes = annotations_of(dpu)
    is_drained = notes.get(mco_rules.DRAINED) == notes.get(mco_rules.DRAIN)
    is_rebooting = notes.get(mco_rules.STATE) == "Working" and is_drained
    if is_rebooting or faults.NOT_READY in notes:
        return False
    report = _current_report(dpu)
    return _is_set_up(dpu) and not (report and report.cuts_host_off)


def _is_set_up(dpu: Object) -> bool:
    if DISCONNECTED not in annotations_of(dpu):
        return True
    if mco_rules.REAL in annotations_of(dpu):
        return False  # only packets count for a real machine
    report = _current_report(dpu)
    return report is not None and report.can_serve


def _current_report(dpu: Object) -> node_report.NodeReport | None:
    report = node_report.parse(annotations_of(dpu))
    return report if report and report.boot_id == _boot_id(dpu) else None


def _has_address_on_card(host: Object) -> bool:
    gateway = annotations_of(host).get(GATEWAY)
    return gateway is None or mac_of(host) in gateway


def _follow(tenant: Client, host: Object, *, connected: bool) -> None:
    notes = annotations_of(host)
    boot = _boot_id(host)
    if _OFFLINE_IN not in notes:
        if not connected:
            _record(tenant, host, {_OFFLINE_IN: boot}, status="Unknown", reason="NodeStatusUnknown")
    elif not connected:
        if notes[_OFFLINE_IN] != boot:
            _record(tenant, host, {_OFFLINE_IN: boot, _UNBOUND_IN: boot}, status="Unknown", reason="NodeStatusUnknown")
    elif notes.get(_UNBOUND_IN) != boot or _rebinds(tenant, host):
        # The kubelet reports again. Whether the host is Ready then depends on its ovnkube.
        _record(tenant, host, {_OFFLINE_IN: None, _UNBOUND_IN: None}, status="False", reason="KubeletNotReady")


def _rebinds(tenant: Client, host: Object) -> bool:
    config = tenant.find(mco.CONFIG, annotations_of(host)[mco_rules.CURRENT])
    return daemon_rules.starts(_REBIND, config, daemon_rules.masks_of(host))


def _record(tenant: Client, host: Object, notes: Object, *, status: str, reason: str) -> None:
    others = [each for each in host["status"]["conditions"] if each["type"] != "Ready"]
    ready = {"type": "Ready", "status": status, "reason": reason, "lastTransitionTime": kubelet.now()}
    tenant.patch("v1/Node", name_of(host), {"status": {"conditions": [*others, ready]}}, None, "status")
    tenant.patch("v1/Node", name_of(host), {"metadata": {"annotations": notes}})


def _boot_id(node: Object) -> str:
    return str(node["status"].get("nodeInfo", {}).get("bootID", ""))
