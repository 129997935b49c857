"""Decides which tenant nodes the DPUs' account may impersonate.

A DPU can write its own Node's annotations, including the name of its host and the MAC addresses. The account then acts
as that node's kubelet, and gets the Secrets and tokens of its pods. So a DPU's claim alone admits nothing.
"""

from collections.abc import Collection
from dataclasses import dataclass

from dpu_operator.hosts.plan.discovery import Host, find_hosts
from dpu_operator.hosts.plan.impersonation import ROLE_REF, admitted_hosts, impersonation_rules
from dpu_operator.hosts.plan.refusals import CONTROL_PLANE
from dpu_operator.model.clusters import InfraCluster, TenantCluster
from dpu_operator.model.fields import annotations_of, labels_of, name_of
from dpu_operator.model.kinds import Obj
from dpu_operator.model.prose import listed
from dpu_operator.model.shell import quoted
from dpu_operator.plan.nodes import mac_addresses
from dpu_operator.plan.nodes.overrides import TENANT_NODE_VARIABLE, override_variables
from dpu_operator.plan.tenant.dpu_role import withdrawn_hosts
from dpu_shared.errors import UserError


@dataclass(frozen=True, slots=True)
class Consent:
    """What the administrator has decided about hosts."""

    admit: Collection[str] = ()
    remove: Collection[str] = ()
    confirms_new: bool = False
    """Whether the administrator confirms the list of new hosts as a whole."""
    shut_out: Collection[str] = ()
    """The hosts whose certificates a stolen DPU has."""


@dataclass(frozen=True, slots=True)
class Admission:
    """The admitted hosts, and how they differ from those in the tenant's role. All names are sorted."""

    hosts: tuple[str, ...] = ()
    new: tuple[str, ...] = ()
    removed: tuple[str, ...] = ()
    warnings: tuple[str, ...] = ()
    withdrawn: tuple[str, ...] = ()
    """The hosts that this or an earlier run has removed, which the operator must not admit again."""


def decide(
    infra: InfraCluster, tenant: TenantCluster, role: Obj | None, consent: Consent, *, of_siblings: Collection[str] = ()
) -> Admission:
    """Return the hosts to admit. `role` is the DPUs' ClusterRole in the tenant, if it exists.

    The tenant's other resources share that role. `of_siblings` are the hosts of their DPUs.

    Raises:
        UserError: `consent` names a node that can't be admitted.

    """
    before = set(admitted_hosts(role))
    mapped = {host.name: host for host in find_hosts(infra, tenant)[0]}
    control_plane = {name_of(node) for node in tenant.nodes if any(each in labels_of(node) for each in CONTROL_PLANE)}
    for name in consent.admit:
        if name in control_plane:
            raise UserError(f"{name} is a control plane node, which is never admitted.", "Map its DPU to a worker.")
        if name not in mapped:
            raise UserError(f"No DPU is mapped to {name}.", "`dpu-operator status` shows each DPU's host.")
    hosts = (before | set(consent.admit)) - control_plane - set(consent.remove)
    warnings = []
    for name, host in mapped.items():
        claim = f"{name_of(host.dpu)} is mapped to {name}, which is not admitted"
        option = f"If that is its host, add --admit {quoted(name)}."
        if name in control_plane:
            warnings.append(f"{claim}: it is a control plane node. Correct the mapping, and check who has set it.")
        elif name in hosts or name in consent.remove:
            continue
        elif _is_contradicted(host, tenant):
            warnings.append(f"{claim}: the tenant reports other MAC addresses for that host's card. {option}")
        elif consent.confirms_new or _is_mapped_by_administrator(host, infra):
            hosts.add(name)
        else:
            warnings.append(f"{claim}: a DPU can make that claim itself. {option}")
    # These stay, because a card may be under repair.
    if idle := sorted(hosts.difference(mapped, of_siblings)):
        warnings.append(
            f"The DPUs may act for {listed(idle, 20)}, but no DPU is mapped there. "
            "Remove a host that needs no DPU with --remove-host."
        )
    if unknown := sorted(set(consent.remove) - before - mapped.keys()):
        warnings.append(f"--remove-host has no effect on {listed(unknown, 20)}: not among the admitted hosts.")
    withdrawn = withdrawn_hosts(role) | set(consent.remove).difference(unknown) | set(consent.shut_out)
    return Admission(
        hosts=tuple(sorted(hosts)),
        new=tuple(sorted(hosts - before)),
        removed=tuple(sorted(before - hosts)),
        warnings=tuple(warnings),
        withdrawn=tuple(sorted(withdrawn - hosts)),
    )


def rebase_role(wanted: Obj, admission: Admission, *, read: Obj, live: Obj) -> Obj:
    """Return the role to apply on top of `live`, in which the operator may have admitted hosts since it was `read`.

    Raises:
        UserError: another run has removed hosts meanwhile, which this one would undo.

    """
    if annotations_of(live) != annotations_of(read):
        raise UserError(f"Another administrator or tool has just changed {ROLE_REF}.", "Run this command again.")
    hosts = {*admitted_hosts(live), *admission.new}.difference(admission.removed, admission.withdrawn)
    metadata = wanted["metadata"] | {"resourceVersion": live["metadata"]["resourceVersion"]}
    return wanted | {"metadata": metadata, "rules": impersonation_rules(hosts)}


def _is_contradicted(host: Host, tenant: TenantCluster) -> bool:
    """Return whether the host's SR-IOV operator reports another card than the DPU's agent does."""
    claimed = mac_addresses.reported(host.dpu)
    found = tenant.card_macs.get(host.name)
    return bool(claimed and found and claimed.isdisjoint(found))


def _is_mapped_by_administrator(host: Host, infra: InfraCluster) -> bool:
    """Return whether ConfigMap env-overrides, which no DPU can write, has this mapping."""
    return override_variables(infra.env_overrides.object, name_of(host.dpu)).get(TENANT_NODE_VARIABLE) == host.name
