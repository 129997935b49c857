"""The condition DeletionProtected: whether the infra cluster enforces `spec.deletionProtection`."""

from dpu_operator.model.clusters import InfraCluster, Visibility
from dpu_operator.model.fields import list_at
from dpu_operator.model.kinds import VALIDATING_POLICY, VALIDATING_POLICY_BINDING
from dpu_operator.model.objects import Ref
from dpu_operator.model.planned import Condition, Truth
from dpu_operator.model.reasons import Reason

TYPE = "DeletionProtected"
"""True if the infra cluster has the admission policies that reject a deletion while hosts are handed over. Present only
with `spec.deletionProtection: Enabled`."""

POLICY_KINDS = (VALIDATING_POLICY, VALIDATING_POLICY_BINDING)
POLICY_SELECTOR = "dpu.openshift.io/policy=deletion"
POLICIES = tuple(
    Ref(kind, None, f"dpu-network-operator-protect-{subject}")
    for subject in ("resource", "namespace")
    for kind in POLICY_KINDS
)
"""The objects in the chart's policies/deletion.yaml that reject a deletion."""

_INSTALL = (
    "With OLM, run `kubectl apply -f charts/dpu-network-operator/policies`. With Helm, upgrade the release with the "
    "value admissionPolicy=true."
)


def condition(infra: InfraCluster) -> Condition:
    """Report the first policy or binding that is not in force."""
    for ref, seen in infra.deletion_policies.items():
        if seen.visibility is Visibility.UNSEEN:
            return Condition(TYPE, Truth.UNKNOWN, Reason.NOT_OBSERVED_YET, f"{ref} has not been read yet.")
        if seen.visibility is Visibility.FORBIDDEN:
            message = (
                f"spec.deletionProtection can't be confirmed, because the operator may not list {ref.kind.plural}. "
                "Restore its ClusterRole."
            )
            return Condition(TYPE, Truth.FALSE, Reason.PROTECTION_NOT_ENFORCED, message)
        if seen.visibility is Visibility.UNSERVED:
            hint = "Upgrade it to Kubernetes 1.30 (OpenShift 4.17) or later, or remove the field."
            return _not_enforced("the infra cluster does not support admission policies", hint)
        if seen.object is None:
            return _not_enforced(f"{ref} is missing", _INSTALL)
        if ref.kind == VALIDATING_POLICY_BINDING and "Deny" not in list_at(seen.object, "spec", "validationActions"):
            return _not_enforced(f"{ref} lacks the action Deny", _INSTALL)
    message = "This resource and its namespace can't be deleted while a host is handed over."
    return Condition(TYPE, Truth.TRUE, Reason.PROTECTION_ENFORCED, message)


def _not_enforced(cause: str, hint: str) -> Condition:
    message = f"spec.deletionProtection is not enforced, because {cause}. {hint}"
    return Condition(TYPE, Truth.FALSE, Reason.PROTECTION_NOT_ENFORCED, message)
