"""Checks that no MachineHealthCheck replaces a host while it is not Ready during its transition.

Unlike medik8s and the cluster autoscaler, OpenShift's Machine API has no mark that exempts one node. The rules are
`needsRemediation` in the machine-api-operator's pkg/controller/machinehealthcheck/machinehealthcheck_controller.go.
"""

import re
from collections.abc import Iterator

from dpu_operator.hosts.model import Inventory
from dpu_operator.hosts.plan.checks.result import Finding, failed, unread, warning
from dpu_operator.hosts.plan.host_state import MACHINE as MACHINE_ANNOTATION
from dpu_operator.hosts.plan.host_state import HostState
from dpu_operator.model.fields import annotations_of, labels_of, list_at, map_at, name_of, text_at
from dpu_operator.model.kinds import MACHINE, MACHINE_HEALTH_CHECK
from dpu_operator.model.selectors import matches
from dpu_operator.model.shell import quoted
from dpu_operator.plan.health.hosts import HAND_OVER_TIMEOUT

PAUSED = "cluster.x-k8s.io/paused"
_SECONDS = {"h": 3600, "m": 60, "s": 1}


def findings(host: HostState, inventory: Inventory) -> Iterator[Finding]:
    """Fail for each MachineHealthCheck that may act before the host is back."""
    namespace, _, name = text_at(host.annotations, MACHINE_ANNOTATION).partition("/")
    if not name:
        return
    yield from unread(inventory, (MACHINE, MACHINE_HEALTH_CHECK), warning)
    machine = inventory.get(MACHINE, namespace, name)
    for each in inventory.all(MACHINE_HEALTH_CHECK) if machine else ():
        conditions = [rule for rule in list_at(each, "spec", "unhealthyConditions") if text_at(rule, "type") == "Ready"]
        is_quick = any(_seconds(text_at(rule, "timeout")) < HAND_OVER_TIMEOUT.total_seconds() for rule in conditions)
        is_active = PAUSED not in annotations_of(each) and text_at(each, "metadata", "namespace") == namespace
        if is_quick and is_active and matches(map_at(each, "spec", "selector"), labels_of(machine)):
            pause = f"kubectl annotate machinehealthcheck {quoted(name_of(each))} -n {quoted(namespace)} {PAUSED}="
            yield failed(
                f"MachineHealthCheck {name_of(each)} may reboot or replace {host.name} while it is not Ready. "
                f"Pause it until the hosts have moved: `{pause}`."
            )


def _seconds(duration: str) -> float:
    """Return a Go duration such as `1h30m`, without its fractions of a second."""
    parts = re.findall(r"([0-9]{1,9}(?:\.[0-9]{1,9})?)([hms])(?!s)", duration)
    return sum(float(number) * _SECONDS[unit] for number, unit in parts)
