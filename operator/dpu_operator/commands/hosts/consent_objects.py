"""Renders the objects of a tenant's consent, which `hosts manifests` prints and `add-tenant` can apply."""

from collections.abc import Iterator

from dpu_operator.commands.hosts import operator_rbac
from dpu_operator.commands.hosts.prepare_hosts import protected
from dpu_operator.commands.hosts.shared_consent import SharedConsent
from dpu_operator.hosts.plan import tenant_objects, virtual_functions
from dpu_operator.hosts.plan.account_policies import MATCH_DEFAULTS
from dpu_operator.model.fields import labels_of
from dpu_operator.model.kinds import Obj
from dpu_operator.plan.tenant.topology import Minor


def settings(consent: SharedConsent, minor: Minor | None, host_label: tuple[str, str]) -> Iterator[Obj]:
    """Yield the objects of `hosts prepare` that all hosts share, and that are ours. They are root on the hosts."""
    pool = tenant_objects.pool()
    yield protected(pool | {"spec": pool["spec"] | {"maxUnavailable": consent.max_unavailable()}})
    yield protected(tenant_objects.no_open_vswitch())
    yield protected(tenant_objects.attachment())
    if minor and virtual_functions.has_policies(minor):
        for each in virtual_functions.policies(host_label):
            if constraints := each["spec"].get("matchConstraints"):
                each["spec"]["matchConstraints"] = MATCH_DEFAULTS | constraints
            yield protected(each)


def permissions(consent: SharedConsent, host_label: tuple[str, str], *, named_hosts: bool) -> Iterator[Obj]:
    """Yield the policies, and then the roles that they limit."""
    hosts = consent.named_hosts() if named_hosts else ()
    for each in operator_rbac.objects(consent.verification(), host_label[0], hosts):
        # Only the bindings may be pruned, which withdraws the consent.
        yield each if operator_rbac.BINDING_LABEL in labels_of(each) else protected(each)
