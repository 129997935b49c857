"""The remedies that request a tenant's consent.

A tenant has one consent, because its OVNKubeConfigs share the operator's account. One that is printed for a single
resource replaces it and locks the others out, so every remedy covers all of them.
"""

FOR_ALL = "with one -f for each OVNKubeConfig of this tenant"
RENEW = (
    f"If the tenant has a consent for spec.hosts, apply the output of `dpu-operator hosts manifests` again, {FOR_ALL}."
)
POLICY_REMEDY = "Print and apply `hosts manifests --named-hosts` again"
"""Part of the printed admission policies, which tenants keep in Git."""


def complete_remedy(message: str) -> str:
    """Return a message that may quote those policies, with their remedy extended to all resources."""
    return message.replace(f"{POLICY_REMEDY}.", f"{POLICY_REMEDY}, {FOR_ALL}.")


def describe_lockout(rejection: str) -> str:
    return f"The operator can't maintain or take back a host of spec.hosts ({rejection.rstrip('.')}). {RENEW}"
