"""Renders the objects by which a tenant's administrator lets the operator move hosts: roles, and their limits.

Each write that would otherwise amount to the administrator's permissions has a ValidatingAdmissionPolicy, which applies
only to the operator's account.
"""

from collections import defaultdict
from collections.abc import Collection, Iterator, Mapping, Sequence

from dpu_operator.hosts import permissions
from dpu_operator.hosts.plan import account_policies as limits
from dpu_operator.hosts.plan.account_policies import bound, cel, changes_only, keys
from dpu_operator.hosts.plan.names import MANAGER, POOL
from dpu_operator.hosts.plan.refusals import CONTROL_PLANE
from dpu_operator.hosts.plan.steps import NO_SCALE_DOWN
from dpu_operator.hosts.verify import probe_objects
from dpu_operator.model import kinds
from dpu_operator.model.consent import POLICY_REMEDY
from dpu_operator.model.fields import list_at, text_at
from dpu_operator.model.hosts_settings import HostsSettings
from dpu_operator.model.kinds import Kind, Obj
from dpu_operator.model.objects import ACCOUNTS_NAMESPACE, HOST_LABEL, OPERATOR_ACCOUNT, Ref
from dpu_operator.plan.delivery.pool_state import DESIRED_CONFIG, DESIRED_IMAGE
from dpu_operator.plan.maintenance.steps import REMEDIATION
from dpu_operator.plan.nodes.host_label import BGP_LABEL, POOL_LABEL
from dpu_operator.plan.nodes.mac_addresses import GATEWAY_ANNOTATION
from dpu_operator.plan.ovnkube.bootstrap_kubeconfig import GROUPS, node_user
from dpu_operator.plan.pods.symptoms import CHASSIS_ID, DPU_HOST_ADDR, MGMT_PORT

_RBAC = "rbac.authorization.k8s.io"
BINDING_LABEL = "dpu.openshift.io/consent"
NODE_POLICY_REF = Ref(kinds.VALIDATING_POLICY, None, f"{MANAGER}-nodes")
_NAME_IS_IN = "object.metadata.name in "
_SYNC_WAVE = "argocd.argoproj.io/sync-wave"
_ONLY_NAMED = f"only the hosts that the consent names. {POLICY_REMEDY}"
_NON_ROOT = {
    "apiGroups": ["security.openshift.io"],
    "resources": ["securitycontextconstraints"],
    "resourceNames": ["nonroot-v2"],
    "verbs": ["use"],
}
"""The verification's pods name their user, which OpenShift's default constraints forbid."""


def objects(settings: HostsSettings, host_label: str, hosts: Collection[str] = ()) -> Iterator[Obj]:
    """Yield the policies before the roles, so that the account never has the permissions without their limits.

    With `hosts`, the account may change and admit no other node.
    """
    yield from _nodes(host_label, hosts)
    yield from _cards()
    yield from _admission(hosts)
    if settings.verify:
        yield from _verification(settings.verification_labels)
    yield from _roles(verify=bool(settings.verify))


def names_hosts(node_policy: Obj | None) -> bool:
    """Return whether the live policy `NODE_POLICY_REF` limits the account to named hosts."""
    rules = list_at(node_policy, "spec", "validations")
    return any(text_at(rule, "expression").startswith(_NAME_IS_IN) for rule in rules)


def _roles(*, verify: bool) -> Iterator[Obj]:
    resources: dict[tuple[str | None, str, str, tuple[str, ...]], set[str]] = defaultdict(set)
    for each in permissions.needed(verify=verify):
        resources[each.ref.namespace, each.ref.kind.group, each.ref.name, each.verbs].add(each.resource)
    rules: dict[str | None, list[Obj]] = defaultdict(list, {None: [_NON_ROOT] if verify else []})
    for (namespace, group, name, verbs), plurals in resources.items():
        names = {"resourceNames": [name]} if name else {}
        rules[namespace].append({"apiGroups": [group], "resources": sorted(plurals), **names, "verbs": list(verbs)})
    for namespace, granted in rules.items():
        kind = "Role" if namespace else "ClusterRole"
        version = f"{_RBAC}/v1"
        yield {"apiVersion": version, "kind": kind, "metadata": limits.metadata(MANAGER, namespace), "rules": granted}
        yield {
            "apiVersion": version,
            "kind": f"{kind}Binding",
            "metadata": _last(limits.metadata(MANAGER, namespace)),
            "roleRef": {"apiGroup": _RBAC, "kind": kind, "name": MANAGER},
            "subjects": [{"kind": "ServiceAccount", "name": OPERATOR_ACCOUNT, "namespace": ACCOUNTS_NAMESPACE}],
        }


def _last(metadata: Obj) -> Obj:
    """Mark a binding, so that tools can apply it after the policies and delete it before them."""
    return metadata | {"labels": metadata["labels"] | {BINDING_LABEL: ""}, "annotations": {_SYNC_WAVE: "1"}}


def _nodes(host_label: str, hosts: Collection[str]) -> Iterator[Obj]:
    labels = [HOST_LABEL, POOL_LABEL, host_label, BGP_LABEL, REMEDIATION]
    removable = [DESIRED_IMAGE, MGMT_PORT, CHASSIS_ID, GATEWAY_ANNOTATION]
    own = f"k.startsWith('dpu.openshift.io/') || k in {cel([DESIRED_CONFIG, DPU_HOST_ADDR, NO_SCALE_DOWN])}"
    desired = f"metadata.?annotations[?'{DESIRED_CONFIG}'].orValue('')"
    rules = {
        "may not change control plane nodes": limits.is_worker(),
        "may change only the labels of hosts": changes_only("labels", f"k in {cel(labels)}"),
        "may change only the annotations of hosts": changes_only("annotations", own, f"k in {cel(removable)}"),
        f"may assign only a configuration of the pools worker and {POOL}": (
            f"object.{desired} == oldObject.{desired} || "
            f"object.{desired}.matches('^rendered-(worker|{POOL})-[0-9a-f]+$')"
        ),
        "may change only the taints of hosts": limits.changes_only_taints(f"{limits.HOST_TAINT} || {limits.UNSERVED}"),
        "may not change a node's owners, provider or networks": limits.unchanged(*limits.NODE_IDENTITY),
    }
    if hosts:
        rules[f"may change {_ONLY_NAMED}"] = _NAME_IS_IN + cel(sorted(hosts))
    yield from bound(_policy("nodes", [kinds.NODE], ["UPDATE"], rules))


def _cards() -> Iterator[Obj]:
    fields = ["nodeSelector", "nicSelector", "numVfs", "resourceName", "deviceType"]
    rules = {
        "may write only the policies of hosts": (
            "object.metadata.name.matches('^dpu-(management|pods)-') && "
            f"object.spec.nodeSelector.exists(k, k == '{HOST_LABEL}')"
        ),
        "may only divide the virtual functions of hosts": (
            # The SR-IOV operator's webhook adds the defaults of priority and isRdma.
            f"object.spec.all(k, k in {cel([*fields, 'priority', 'isRdma'])}) && object.spec.deviceType == 'netdevice'"
        ),
    }
    yield from bound(_policy("cards", [kinds.SRIOV_POLICY], ["CREATE", "UPDATE"], rules))


def _admission(hosts: Collection[str]) -> Iterator[Obj]:
    users = f"r.resources == ['users'] && r.resourceNames.all(n, n.startsWith('{node_user('')}'))"
    groups = f"r.resources == ['groups'] && r.resourceNames == {cel(GROUPS)}"
    rules = {
        "may only let the DPUs act as kubelets": (
            "!has(object.aggregationRule) && object.metadata.?labels == oldObject.metadata.?labels && "
            "object.metadata.?annotations == oldObject.metadata.?annotations && "
            "object.rules.all(r, r.verbs == ['impersonate'] && r.apiGroups == [''] && has(r.resourceNames) && "
            f"size(r.resourceNames) > 0 && (({users}) || ({groups})))"
        )
    }
    if hosts:
        # Those that the administrator has admitted may stay.
        named = cel([*GROUPS, *map(node_user, sorted(hosts))])
        before = "oldObject.rules != null && oldObject.rules.exists(o, n in o.?resourceNames.orValue([]))"
        rules[f"may admit {_ONLY_NAMED}"] = f"object.rules.all(r, r.resourceNames.all(n, n in {named} || ({before})))"
    yield from bound(_policy("admission", [kinds.CLUSTER_ROLE], ["UPDATE"], rules))
    # A policy can't look up a Node, but it can be evaluated once for each Node that its binding selects.
    user = f"'{node_user('')}' + params.metadata.name"
    rules = {"may not admit a control plane node": f"!object.rules.exists(r, ({user}) in r.?resourceNames.orValue([]))"}
    policy = _policy("control-plane", [kinds.CLUSTER_ROLE], ["UPDATE"], rules)
    policy["spec"]["paramKind"] = {"apiVersion": "v1", "kind": "Node"}
    yield policy
    for label in CONTROL_PLANE:
        binding = limits.binding(policy, f"{MANAGER}-{label.partition('/')[2]}")
        selector = {"matchExpressions": [{"key": label, "operator": "Exists"}]}
        binding["spec"]["paramRef"] = {"selector": selector, "parameterNotFoundAction": "Allow"}
        yield binding


def _verification(labels: Mapping[str, str]) -> Iterator[Obj]:
    prefix = probe_objects.NAMESPACE_PREFIX
    metadata = probe_objects.namespace(labels, "")["metadata"]
    rules = {
        f"may create and delete only the namespaces {prefix}*": (
            f"(object == null ? oldObject : object).metadata.name.startsWith('{prefix}')"
        ),
        "may create only restricted namespaces, with the labels of a verification": (
            f"object == null || ({cel(metadata['labels'])}.all(k, object.metadata.?labels[?k] == "
            f"optional.of({cel(metadata['labels'])}[k])) && {keys('object', 'labels')}.all(k, "
            f"k in {cel([*metadata['labels'], 'kubernetes.io/metadata.name'])}) && "
            f"{keys('object', 'annotations')}.all(k, k in {cel(list(metadata['annotations']))}))"
        ),
    }
    yield from bound(_policy("namespaces", [kinds.NAMESPACE], ["CREATE", "DELETE"], rules))
    rules = {
        f"may create objects only in the namespaces {prefix}*": f"request.namespace.startsWith('{prefix}')",
        "may create objects only in restricted namespaces": (
            "namespaceObject.metadata.?labels[?'pod-security.kubernetes.io/enforce'].orValue('') == 'restricted'"
        ),
        "may not claim external addresses": (
            "request.kind.kind != 'Service' || "
            "(dyn(object).spec.type in ['ClusterIP', 'NodePort'] && !has(dyn(object).spec.externalIPs))"
        ),
    }
    created = [kinds.POD, kinds.SERVICE, kinds.SERVICE_ACCOUNT, kinds.NETWORK_POLICY]
    yield from bound(_policy("verification", created, ["CREATE"], rules))


def _policy(name: str, covered: Sequence[Kind], operations: Sequence[str], rules: Mapping[str, str]) -> Obj:
    return limits.policy(f"{MANAGER}-{name}", covered, operations, rules)
