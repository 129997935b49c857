"""Checks that the DPUs' kubeconfig is for the same cluster as the operator's.

The DPUs' account can't read the tenant's ID, and its token must not be sent to a cluster that may not be its own. But a
token names the key that has signed it, and every ServiceAccount may list its cluster's keys (kubernetes
plugin/pkg/auth/authorizer/rbac/bootstrappolicy, system:service-account-issuer-discovery).
"""

from dataclasses import dataclass, replace

from dpu_operator.kube.access import Access
from dpu_operator.kube.budget import TenantBudget
from dpu_operator.kube.client import ApiError, Cluster, ClusterError
from dpu_operator.kube.kubeconfig.certificates import token_key_id
from dpu_operator.model.clusters import Credential, TenantKey
from dpu_operator.observe.credentials import account_of
from dpu_operator.plan.cluster_identity import cluster_id


@dataclass(frozen=True, slots=True)
class Comparison:
    """`difference` is a clause that shows the kubeconfig to be another cluster's, or '' if nothing does."""

    done: bool = False
    difference: str = ""

    @property
    def complete(self) -> bool:
        """Whether the check need not be repeated."""
        return not self.difference

    def applied_to(self, credential: Credential, secret: str) -> Credential:
        """Return the credential of the DPUs' Secret, rejected if it is another cluster's."""
        if not self.difference:
            return credential
        problem = f"The DPUs' kubeconfig in Secret {secret} {self.difference}."
        return replace(credential, problem=problem, hint="Put the tenant's kubeconfig into it.", other_tenant=True)


def has_same_endpoint(one: Access, other: Access) -> bool:
    return (one.server, one.ca_pem, one.proxy_url) == (other.server, other.ca_pem, other.proxy_url)


async def compare(of_dpus: Access, tenant: tuple[Cluster, str]) -> Comparison:
    """Compare the DPUs' kubeconfig with the tenant, which is given by the operator's client and by its ID.

    Raises:
        ClusterError: the operator's own kubeconfig does not work.

    """
    operator, tenant_id = tenant
    if account_of(of_dpus) and (key := token_key_id(of_dpus.token)):
        keys = await _signing_keys(operator)
        if keys and key not in keys:
            return Comparison(done=True, difference="has a token that the tenant has not signed")
    elif tenant_id and (found := await _cluster_id(of_dpus)) not in ("", tenant_id):
        return Comparison(done=True, difference=f"points to cluster {found}, but the tenant is {tenant_id}")
    return Comparison(done=True)


async def _signing_keys(cluster: Cluster) -> frozenset[str]:
    try:
        return await cluster.signing_keys()
    except ApiError as error:
        if error.status not in (403, 404):
            raise
    return frozenset()


async def _cluster_id(access: Access) -> str:
    """Return '' after any failure: the DPUs may use an address that the operator can't reach."""
    version = TenantKey.CLUSTER_VERSION
    try:
        async with Cluster(access, budget=TenantBudget()) as cluster:
            found, _ = await cluster.list(version.kind, name=version.object_name)
    except ClusterError:
        return ""
    return cluster_id(next(iter(found), None))
