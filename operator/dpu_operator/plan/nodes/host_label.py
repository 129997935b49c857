"""The label that makes a tenant leave a node's network to its DPU, and the prerequisites for setting it."""

import enum
import re
from collections.abc import Collection, Iterator
from functools import cached_property

from dpu_operator.model.clusters import TenantCluster, TenantKey
from dpu_operator.model.fields import dig, list_at, map_at, name_of, text_at
from dpu_operator.model.kinds import Obj
from dpu_operator.model.objects import HOST_LABEL
from dpu_operator.model.shell import quoted
from dpu_operator.plan.tenant.topology import detect

DPU_HOST_LABEL = "network.operator.openshift.io/dpu-host"
BGP_LABEL = "k8s.ovn.org/dpu-host"
"""Makes the tenant set the next hop of a host's routes (ovn-kubernetes pkg/clustermanager/routeadvertisements)."""
POOL_LABEL = "node-role.kubernetes.io/dpu-host"
"""On a host that `dpu-operator hosts` has handed over: its machine runs without an Open vSwitch of its own."""
PROGRESS = "dpu.openshift.io/host-state"
"""Node annotation with a `HostProgress` value: the direction of the last `hosts` command, and whether it finished."""
UNVERIFIED = "dpu.openshift.io/unverified"
"""Node annotation from the start of a hand-over until its verification passes, so that no later run skips it."""
FAILED_CHECKS = "dpu.openshift.io/verification-failed"
"""Node annotation during a hand-over: the checks that failed in the host's last verification."""
MOVED_BY = "dpu.openshift.io/moved-by"
"""Node annotation: the OVNKubeConfig for which the operator began the last transition. A command removes it."""
EVICTED = "dpu.openshift.io/evicted"
"""Node annotation: the controllers of the pods that a transition evicts, until their replacements have started."""
SINCE = "dpu.openshift.io/host-state-since"
"""Node annotation: when `PROGRESS` last changed, or the present attempt began. Timeouts count from it."""
ATTEMPT = "dpu.openshift.io/attempt"
"""Node annotation: the `spec.hosts.attempt` under which the operator moves the host."""
FAILURE = "dpu.openshift.io/failure"
"""Node annotation: why that attempt has failed. It is removed when the host finishes, or the next attempt begins."""
WARNINGS = "dpu.openshift.io/warnings"
"""Node annotation: the warnings of the operator's last transition, one on each line."""
_HOSTS_COMMAND_SINCE = (4, 20)
"""The first release that `dpu-operator hosts` supports."""
_RENDERED_FOR_HOSTS = re.compile(r"rendered-dpu-host(-[0-9a-f]+)?")
_LABEL_VALUE = re.compile(r"[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?")
_BLOCKING_EFFECTS = ("NoSchedule", "NoExecute")


class HostProgress(enum.StrEnum):
    """Values of the `PROGRESS` annotation."""

    HANDING_OVER = "HandingOver"
    HANDED_OVER = "HandedOver"
    TAKING_BACK = "TakingBack"
    TAKEN_BACK = "TakenBack"


def hosts_command(verb: str, host: str = "") -> str:
    """Return a verb of `dpu-operator hosts` as a command in a message."""
    command = f"dpu-operator hosts {verb} --tenant-kubeconfig ADMIN {quoted(host) if host else ''}"
    return f"`{command.rstrip()}`"


def is_in_transition(node: Obj) -> bool:
    """Return whether a Node records an unfinished hand-over or take-back."""
    return text_at(node, "metadata", "annotations", PROGRESS) in (HostProgress.HANDING_OVER, HostProgress.TAKING_BACK)


def is_for_hosts(rendered_config: str) -> bool:
    """Return whether the name of a rendered MachineConfig shows that it belongs to the hosts' pool."""
    return _RENDERED_FOR_HOSTS.fullmatch(rendered_config) is not None


def dpu_host_label(tenant: TenantCluster) -> Obj:
    """Return the node affinity expression that selects the tenant's DPU hosts."""
    for_hosts = tenant.object(TenantKey.DPU_HOST_DAEMON_SET)
    for_workers = tenant.object(TenantKey.NODE_DAEMON_SET)
    return find_host_label(for_hosts, for_workers, tenant.offload_config)


def find_host_label(for_hosts: Obj | None, for_workers: Obj | None, offload_config: Obj | None) -> Obj:
    """Return the node affinity expression for DPU hosts, given the tenant's two ovnkube DaemonSets.

    The label is configurable (ConfigMap openshift-network-operator/hardware-offload-config), so it is taken from the
    first expression of DaemonSet ovnkube-node-dpu-host that requires a label. That DaemonSet exists only once there is
    a host. Until then, it is the first label that ovnkube-node excludes, with the value from the ConfigMap.
    """
    for expression in _affinity(for_hosts):
        if text_at(expression, "operator") in ("Exists", "In") and text_at(expression, "key"):
            return expression
    for expression in _affinity(for_workers):
        if text_at(expression, "operator") == "DoesNotExist" and text_at(expression, "key"):
            return _with_configured_value(text_at(expression, "key"), offload_config)
    return _with_configured_value(DPU_HOST_LABEL, offload_config)


def _with_configured_value(key: str, offload_config: Obj | None) -> Obj:
    """Return the expression that the network operator will render for this key.

    It excludes a node from ovnkube-node by the key alone, but counts it as a host only if the value matches too. It
    ignores an invalid label (`bootstrapOVNConfig` in cluster-network-operator's pkg/network/ovn_kubernetes.go).
    """
    configured_key, _, value = text_at(offload_config, "data", "dpu-host-mode-label").partition("=")
    if configured_key == key and _LABEL_VALUE.fullmatch(value):
        return {"key": key, "operator": "In", "values": [value]}
    return {"key": key, "operator": "Exists"}


def as_label(expression: Obj) -> tuple[str, str]:
    """Return the key and value of a label that satisfies a node affinity expression."""
    return text_at(expression, "key"), str(next(iter(list_at(expression, "values")), ""))


def _affinity(daemon_set: Obj | None) -> Iterator[Obj]:
    terms = list_at(
        dig(daemon_set, "spec", "template", "spec", "affinity", "nodeAffinity"),
        "requiredDuringSchedulingIgnoredDuringExecution",
        "nodeSelectorTerms",
    )
    return (expression for term in terms for expression in list_at(term, "matchExpressions"))


def supports_hosts_command(tenant: TenantCluster) -> bool:
    """Return whether `dpu-operator hosts` can hand over this tenant's hosts. An unknown release counts as recent."""
    return (detect(tenant).minor or _HOSTS_COMMAND_SINCE) >= _HOSTS_COMMAND_SINCE


def has_hosts(tenant: TenantCluster) -> bool:
    """Return whether any node has left its network to a DPU."""
    key = text_at(dpu_host_label(tenant), "key")
    return any(key in map_at(node, "metadata", "labels") for node in tenant.nodes)


def ordinary_workers(tenant: TenantCluster, hosts: Collection[str]) -> tuple[str, ...]:
    """Return the schedulable, untainted nodes that are not DPU hosts. The tenant's own pods can run only there."""
    labels = {text_at(dpu_host_label(tenant), "key"), HOST_LABEL}
    return tuple(
        sorted(
            name_of(node)
            for node in tenant.nodes
            if name_of(node) not in hosts
            and not map_at(node, "metadata", "labels").keys() & labels
            and not dig(node, "spec", "unschedulable")
            and not any(dig(taint, "effect") in _BLOCKING_EFFECTS for taint in list_at(node, "spec", "taints"))
        )
    )


class HandOver:
    """Advice for tenant nodes that have a DPU but still run their own network."""

    def __init__(self, tenant: TenantCluster, *, by_operator: bool = False) -> None:
        self._label = dpu_host_label(tenant)
        self._by_operator = by_operator
        self._tenant = tenant

    @cached_property
    def _free(self) -> set[str]:
        return set(ordinary_workers(self._tenant, ()))

    @cached_property
    def _has_hosts_command(self) -> bool:
        return supports_hosts_command(self._tenant)

    def is_last(self, node: Obj) -> bool:
        """Whether the tenant's own pods can run on no other node."""
        return self._free <= {name_of(node)}

    def remedy(self, node: Obj) -> str:
        """Return the instructions for handing this node over."""
        name = name_of(node)
        # A hand-over removes the host's own network, so its DPU must be ready to replace it.
        when = "Hand it over when MachineConfigApplied is True and HostsConfigured is True or WaitingForHandOver"
        if not self._has_hosts_command:
            when = "Hand it over when MachineConfigApplied and HostsConfigured are True"
            pair = "=".join(as_label(self._label))
            return f"{when}: drain it, then run `kubectl label node {quoted(name)} {quoted(pair)}` in the tenant."
        if self._by_operator:
            return "The operator hands it over if spec.hosts selects it. HostsRolledOut shows the progress."
        if HOST_LABEL not in map_at(node, "metadata", "labels"):
            return (
                "Add it to spec.hosts, as docs/serve-hosts.md shows. To move it by command instead, prepare it with "
                f"{hosts_command('prepare')}. {when}: {hosts_command('hand-over', name)}."
            )
        return f"{when}: {hosts_command('hand-over', name)}."
