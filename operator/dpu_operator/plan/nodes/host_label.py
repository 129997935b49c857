"""The label by which a tenant leaves a node's network to its DPU, and what has to be so before a node gets it."""

import enum
from collections.abc import Collection, Iterator
from functools import cached_property

from dpu_operator.kinds import Obj
from dpu_operator.model.clusters import TenantCluster, TenantKey
from dpu_operator.model.fields import dig, list_at, map_at, name_of, text_at
from dpu_operator.model.objects import HOST_LABEL
from dpu_operator.model.shell import quoted
from dpu_operator.plan.tenant.topology import detect

DPU_HOST_LABEL = "network.operator.openshift.io/dpu-host"
POOL_LABEL = "node-role.kubernetes.io/dpu-host"
"""On a host that `dpu-operator hosts` has handed over: its machine runs without an Open vSwitch of its own."""
PROGRESS = "dpu.openshift.io/host-state"
"""Node annotation with a `Progress` value: the direction of the last `hosts` command, and whether it finished."""
_BY_COMMAND = (4, 20)
"""The first release for which `dpu-operator hosts` knows what hosts need."""
HOSTS_COMMAND = "dpu-operator hosts -f FILE --kubeconfig ADMIN"
_KEEPS_AWAY = ("NoSchedule", "NoExecute")


class Progress(enum.StrEnum):
    """Values of the `PROGRESS` annotation."""

    HANDING_OVER = "HandingOver"
    HANDED_OVER = "HandedOver"
    TAKING_BACK = "TakingBack"
    TAKEN_BACK = "TakenBack"


def dpu_host_label(tenant: TenantCluster) -> Obj:
    """The affinity expression by which the tenant picks the hosts of DPUs.

    The label can be another one (ConfigMap openshift-network-operator/hardware-offload-config), so it is taken from
    DaemonSet ovnkube-node-dpu-host where that can be read: its first expression that asks for a label. Before there is a first
    host there is no such DaemonSet, and ovnkube-node names the label, off which it keeps before all others.
    """
    for expression in _affinity(tenant, TenantKey.DPU_HOST_DAEMON_SET):
        if text_at(expression, "operator") in ("Exists", "In") and text_at(expression, "key"):
            return expression
    for expression in _affinity(tenant, TenantKey.NODE_DAEMON_SET):
        if text_at(expression, "operator") == "DoesNotExist" and text_at(expression, "key"):
            return {"key": text_at(expression, "key"), "operator": "Exists"}
    return {"key": DPU_HOST_LABEL, "operator": "Exists"}


def _affinity(tenant: TenantCluster, key: TenantKey) -> Iterator[Obj]:
    terms = list_at(
        dig(tenant.object(key), "spec", "template", "spec", "affinity", "nodeAffinity"),
        "requiredDuringSchedulingIgnoredDuringExecution",
        "nodeSelectorTerms",
    )
    return (expression for term in terms for expression in list_at(term, "matchExpressions"))


def has_hosts(tenant: TenantCluster) -> bool:
    """Return whether any node has left its network to a DPU."""
    key = text_at(dpu_host_label(tenant), "key")
    return any(key in map_at(node, "metadata", "labels") for node in tenant.nodes)


def places(tenant: TenantCluster, hosts: Collection[str]) -> tuple[str, ...]:
    """Where the tenant's own pods can run: on what is no host, not even of another OVNKubeConfig, and takes every pod."""
    labels = {text_at(dpu_host_label(tenant), "key"), HOST_LABEL}
    return tuple(
        sorted(
            name_of(node)
            for node in tenant.nodes
            if name_of(node) not in hosts
            and not map_at(node, "metadata", "labels").keys() & labels
            and not dig(node, "spec", "unschedulable")
            and not any(dig(taint, "effect") in _KEEPS_AWAY for taint in list_at(node, "spec", "taints"))
        )
    )


class HandOver:
    """What to do with nodes that have a DPU, and do their own network still."""

    def __init__(self, tenant: TenantCluster) -> None:
        self._label = dpu_host_label(tenant)
        self._tenant = tenant

    @cached_property
    def _free(self) -> set[str]:
        return set(places(self._tenant, ()))

    @cached_property
    def _by_command(self) -> bool:
        return (detect(self._tenant).minor or _BY_COMMAND) >= _BY_COMMAND

    def is_last(self, node: Obj) -> bool:
        """Whether the tenant's own pods can run on no other node."""
        return self._free <= {name_of(node)}

    def remedy(self, node: Obj) -> str:
        """For one of them."""
        name = name_of(node)
        # It takes the host's own network away, so that its DPU must be ready to give it another.
        when = "Hand it over when MachineConfigApplied and HostsConfigured are True"
        if not self._by_command:
            key, value = text_at(self._label, "key"), next(iter(list_at(self._label, "values")), "")
            pair = f"{key}={value}"
            return f"{when}: drain it, then run `kubectl label node {quoted(name)} {quoted(pair)}` in the tenant."
        if HOST_LABEL not in map_at(node, "metadata", "labels"):
            return f"Prepare it by `{HOSTS_COMMAND} --apply`. {when}: `{HOSTS_COMMAND} --hand-over {quoted(name)}`."
        return f"{when}: `{HOSTS_COMMAND} --hand-over {quoted(name)}`."
