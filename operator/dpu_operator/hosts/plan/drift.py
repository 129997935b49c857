"""Finds what is missing from the preparation of hosts, who may write it, and how the administrator does that."""

from collections.abc import Collection, Iterator

from dpu_operator.hosts.model import HostSide
from dpu_operator.hosts.plan import host_services, tenant_objects, virtual_functions
from dpu_operator.hosts.plan.changes import NeededChange, changes
from dpu_operator.hosts.plan.compose import HostsPlan
from dpu_operator.hosts.plan.host_state import network_label
from dpu_operator.hosts.plan.names import HOSTS_REF, MACHINE_CONFIG_REF, POOL, SHARED
from dpu_operator.model.consent import FOR_ALL
from dpu_operator.model.kinds import NODE, SRIOV_POLICY
from dpu_operator.model.objects import Ref
from dpu_operator.model.prose import listed
from dpu_operator.model.shell import quoted
from dpu_operator.plan.nodes.host_label import DPU_HOST_LABEL
from dpu_operator.plan.tenant.topology import detect


def missing(prepared: HostsPlan, hosts: Collection[str], side: HostSide) -> list[NeededChange]:
    """Return the changes that these hosts need. The labels of shared objects are not among them."""
    found = changes(prepared.objects_for(hosts), side.live)
    if tenant_objects.lacks_only_services(side.live.get(MACHINE_CONFIG_REF)):
        # The update reboots all hosts, so the administrator chooses its time. `recommended` reports it.
        found = tuple(each for each in found if each.ref != MACHINE_CONFIG_REF)
    return [each for each in found if each.ref.kind == NODE or not each.only_labels]


def recommended(side: HostSide, *, by_operator: bool) -> Iterator[str]:
    """Yield a message for each update that hosts should get, but can be served without."""
    if tenant_objects.lacks_only_services(side.live.get(MACHINE_CONFIG_REF)):
        remedy = apply_manifests(side) if by_operator else "Run `dpu-operator hosts prepare`."
        yield (
            f"{MACHINE_CONFIG_REF} lacks {listed(host_services.UNITS)}. So pods with a host's network can reach the "
            f"machine config server, and a host that boots before its DPU stays offline. {remedy} That reboots the "
            f"hosts in MachineConfigPool {POOL}."
        )


def is_writable(ref: Ref) -> bool:
    """Return whether the consent lets the operator write an object of the preparation."""
    return ref.kind in (NODE, SRIOV_POLICY) or ref == HOSTS_REF


def describe(change: NeededChange, side: HostSide) -> str:
    """Return what is wrong with an object that the operator may not write, and the remedy."""
    state = f"is out of date: {listed(change.paths)}" if change.fields else "is missing"
    if change.ref in SHARED:
        return f"{change.ref} {state}. The tenant's administrator must run `{change.command}`."
    return f"{change.ref} {state}. {apply_manifests(side)}"


def apply_manifests(side: HostSide | None = None) -> str:
    """Return the request for the consent, with the options that this tenant needs."""
    words = []
    if side and (minor := detect(side.tenant).minor) and virtual_functions.has_policies(minor):
        words += ["--release", ".".join(map(str, minor))]
    if side and (label := network_label(side.tenant)) != (DPU_HOST_LABEL, ""):
        words += ["--host-label", quoted("=".join(label))]
    command = " ".join(["dpu-operator hosts manifests -f FILE", *words])
    return f"The tenant's administrator must apply the output of `{command}`, {FOR_ALL}."
