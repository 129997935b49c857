"""Decides when the operator replaces the tokens in a resource's Secrets.

Nothing is stored apart from the tokens: each states when it was issued and when it expires, and its successor gets the
same lifetime. Only tokens of the two accounts of `tenant-rbac` are renewed. Any other credential has another owner.
"""

import datetime as dt

from dpu_operator.model.clusters import Credential, InfraCluster, LinkState, TenantCluster
from dpu_operator.model.kinds import SECRET, SERVICE_ACCOUNT
from dpu_operator.model.objects import ACCOUNTS_NAMESPACE, DPUS_ACCOUNT, OPERATOR_ACCOUNT, Ref
from dpu_operator.model.planned import Renewal

# The values of RENEWAL_ANNOTATION.
ENABLED = "enabled"
DISABLED = "disabled"

RENEWAL_AGE = 1 / 3
"""The share of its lifetime after which a token is renewed."""
LONGEST_AGE = dt.timedelta(hours=12)
"""After a change of its token issuer, OpenShift accepts earlier tokens for 24 hours (cluster-kube-apiserver-operator,
pkg/operator/serviceaccountissuercontroller)."""

ACCOUNTS = tuple(Ref(SERVICE_ACCOUNT, ACCOUNTS_NAMESPACE, name) for name in (DPUS_ACCOUNT, OPERATOR_ACCOUNT))


def due_at(credential: Credential) -> dt.datetime | None:
    """Return when to renew a credential, or None if it is not the operator's to renew."""
    if credential.account not in ACCOUNTS or credential.renewal == DISABLED or not credential.usable:
        return None
    if credential.issued is None or credential.lifetime is None:
        return None
    return credential.issued + min(credential.lifetime * RENEWAL_AGE, LONGEST_AGE)


def renewals(infra: InfraCluster, tenant: TenantCluster) -> tuple[Renewal, ...]:
    """Return the renewals that are due. The DPUs' is first, because the operator's closes the tenant's connections."""
    if tenant.link.state is not LinkState.UP:
        return ()
    due: dict[str, Renewal] = {}
    credentials = (
        (infra.spec.node_kube_config_file, infra.node_credential),
        (infra.spec.kube_config_file, tenant.credential),
    )
    for name, credential in credentials:
        moment = due_at(credential)
        secret = infra.live.get(Ref(SECRET, infra.namespace, name))
        if secret and moment and moment <= infra.now and credential.account and credential.lifetime:
            due[name] = Renewal(secret, credential.account, credential.lifetime, credential.renewal == ENABLED)
    return tuple(due.values())
