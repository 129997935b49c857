"""Checks that a host keeps the kubelet settings of its pool, which is the one thing that a custom pool can lose.

The hosts' pool merges the workers' MachineConfigs, including the one that a KubeletConfig generates. But whenever the
machine-config-controller starts, it generates a default kubelet.conf for each pool, and a custom pool's files win
(`MergeMachineConfigs` in MCO's pkg/controller/common/helpers.go). So a KubeletConfig must select both pools.
"""

from collections.abc import Iterator

from dpu_operator.hosts.model import HostSide
from dpu_operator.hosts.plan.checks.result import Finding, failed, warning
from dpu_operator.hosts.plan.names import POOL, POOL_LABELS, POOL_REF
from dpu_operator.model.consent import FOR_ALL
from dpu_operator.model.fields import labels_of, map_at, name_of
from dpu_operator.model.kinds import MACHINE_CONFIG_POOL
from dpu_operator.model.objects import Ref
from dpu_operator.model.shell import quoted
from dpu_operator.plan.delivery.pool_state import selects


def kubelet_configs(side: HostSide, present: str) -> Iterator[Finding]:
    """Fail for each KubeletConfig of the pool `present` that hosts would lose, unless they have one of their own."""
    if side.kubelet_configs is None:
        yield warning(
            "This account may not list kubeletconfigs, so hosts may lose those of the workers unnoticed. "
            f"To grant it, apply the output of `dpu-operator hosts manifests`, {FOR_ALL}."
        )
        return
    if present == POOL or POOL_REF not in side.live:
        return

    def selecting(labels: dict[str, str]) -> set[str]:
        configs = side.kubelet_configs or ()
        return {name_of(each) for each in configs if selects(map_at(each, "spec", "machineConfigPoolSelector"), labels)}

    before = selecting(labels_of(side.live.get(Ref(MACHINE_CONFIG_POOL, None, present), {})))
    after = selecting(labels_of(side.live[POOL_REF]))
    (inherited, own) = POOL_LABELS
    for name in sorted(before - after) if after <= before else ():
        remedy = f"Create a KubeletConfig with the same settings that selects the label {own}."
        if name in selecting(dict.fromkeys(POOL_LABELS, "")):
            remedy = (
                f"Run `kubectl label mcp {POOL} {quoted(inherited)}=`. Its hosts may then reboot once to get them back."
            )
        yield failed(
            f"KubeletConfig {name} selects the pool {present} and not {POOL}, so hosts lose its settings at the "
            f"tenant's next upgrade. {remedy}"
        )
