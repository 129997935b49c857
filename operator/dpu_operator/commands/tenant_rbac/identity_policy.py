"""Builds the admission policy that limits what the certificate of a host's ovnkube allows, and so a stolen DPU.

The tenant lets every ovnkube write the ConfigMaps with all nodes' start scripts, and all Leases beside them
(cluster-network-operator, bindata/network/ovn-kubernetes/common/002-rbac-node.yaml), and signs its certificates for up
to a year. ovnkube needs none of that. The policy's parameter is the DPUs' ClusterRole, which names the hosts.
"""

from dpu_operator.hosts.plan import account_policies as limits
from dpu_operator.model.kinds import CLUSTER_ROLE, CONFIG_MAP, LEASE, SIGNING_REQUEST, Obj
from dpu_operator.model.objects import DPUS_ACCOUNT
from dpu_operator.plan.ovnkube.bootstrap_kubeconfig import node_user
from dpu_operator.plan.ovnkube.node_certificates import SIGNER, USER_PREFIX
from dpu_operator.plan.tenant.dpu_role import SHUT_OUT
from dpu_shared.node_certificate import LIFETIME

_HOST = f"request.userInfo.username.substring({len(USER_PREFIX)})"
_IS_SHUT_OUT = f"(',' + params.metadata.?annotations[?'{SHUT_OUT}'].orValue('')).contains(',' + {_HOST} + '=')"
_IS_ADMITTED = (
    f"(params.rules != null && params.rules.exists(r, ('{node_user('')}' + {_HOST}) in r.?resourceNames.orValue([])))"
)


def objects(tenant_namespace: str) -> tuple[Obj, Obj]:
    """Return the policy and its binding."""
    unless = "request.kind.kind !="
    rules = {
        "may not write ConfigMaps": f"{unless} '{CONFIG_MAP.kind}'",
        "may write only its own Lease": f"{unless} '{LEASE.kind}' || object.metadata.name == 'ovn-dpu-' + {_HOST}",
        "may request only client certificates for up to a day": (
            f"{unless} '{SIGNING_REQUEST.kind}' || (dyn(object).spec.signerName == '{SIGNER}' && "
            "has(dyn(object).spec.expirationSeconds) && "
            f"dyn(object).spec.expirationSeconds <= {LIFETIME.total_seconds():.0f})"
        ),
        "may not renew its certificate, because its DPU was shut out": (
            f"{unless} '{SIGNING_REQUEST.kind}' || !{_IS_SHUT_OUT}"
        ),
    }
    is_host = f"request.userInfo.username.startsWith('{USER_PREFIX}') && ({_IS_SHUT_OUT} || {_IS_ADMITTED})"
    user = limits.User("The ovnkube of a DPU's host", "is-a-host", is_host)
    policy = limits.policy(DPUS_ACCOUNT, [CONFIG_MAP, LEASE, SIGNING_REQUEST], ["CREATE", "UPDATE"], rules, user)
    # Objects without a namespace always match.
    selector = {"matchLabels": {"kubernetes.io/metadata.name": tenant_namespace}}
    policy["spec"]["matchConstraints"]["namespaceSelector"] = selector
    policy["spec"]["paramKind"] = {"apiVersion": CLUSTER_ROLE.api_version, "kind": CLUSTER_ROLE.kind}
    binding = limits.binding(policy, DPUS_ACCOUNT)
    binding["spec"]["paramRef"] = {"name": DPUS_ACCOUNT, "parameterNotFoundAction": "Allow"}
    return policy, binding
