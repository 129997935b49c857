"""The comparison of granted permissions with those that were used."""

import json

from tests import rbac_audit
from tests.rbac_audit import Permission, Side, Use

OPERATOR = "system:serviceaccount:ns:operator"
SIDE = Side((OPERATOR,), list, tried=frozenset({("services", "")}))
BY_CLUSTER_ROLE = (
    'RBAC: allowed by ClusterRoleBinding "x" of ClusterRole "dpu-network-operator.v0.1.0-4d5" to ServiceAccount "y"'
)


def entry(verb, resource, code, reason="", user=OPERATOR, **target):
    notes = {
        "authorization.k8s.io/decision": "allow" if reason else "forbid",
        "authorization.k8s.io/reason": reason,
    }
    return json.dumps(
        {
            "user": {"username": user},
            "userAgent": target.pop("agent", ""),
            "verb": verb,
            "objectRef": {"resource": resource, **target},
            "responseStatus": {"code": code},
            "annotations": notes,
        }
    )


def test_uses_lists_allowed_and_denied_requests(tmp_path):
    log = tmp_path / "audit.log"
    lines = [
        entry("patch", "leases", 201, BY_CLUSTER_ROLE, apiGroup="coordination.k8s.io", name="one"),
        entry("list", "secrets", 403),
        entry("delete", "nodes", 200, BY_CLUSTER_ROLE, user="another user"),
        entry("list", "nodes", 403, agent="dpu-lab"),
        entry("get", "half a line", 200)[:-9],
    ]
    log.write_text("\n".join(lines))
    group = "coordination.k8s.io"
    assert rbac_audit.uses(log, SIDE.users) == {
        Use("dpu-network-operator", "patch", group, "leases", "one"),
        Use("dpu-network-operator", "create", group, "leases", "one"),
        Use("", "list", "", "secrets", ""),
    }


def test_findings_list_unused_and_missing_verbs():
    granted = [Permission("r", "list", "", "pods", ""), Permission("r", "get", "", "pods", "one")]
    seen = {Use("r", "list", "", "pods", ""), Use("", "list", "", "pods", ""), Use("", "get", "", "pods", "two")}
    seen |= {Use("", "list", "", "services", "")}
    found = rbac_audit.findings(SIDE, granted, seen)
    assert found == [
        "granted, and used by no test: r: get pods one",
        "requested, but granted by no role: get pods. two",
    ]
    assert rbac_audit.findings(SIDE, granted, seen, all_tests_ran=False) == found[1:]


def test_request_counts_for_a_role_that_is_bound_beside_the_named_one():
    granted = [Permission(role, "watch", "", "pods", "") for role in ("dpu-operator", "dpu-operator-hosts", "other")]
    found = rbac_audit.findings(SIDE, granted, {Use("dpu-operator", "watch", "", "pods", "")})
    assert found == ["granted, and used by no test: other: watch pods"]


def test_permission_granted_by_olm_is_ignored():
    early = Use("", "patch", "operators.coreos.com", "operatorconditions", "dpu-network-operator.v1")
    assert rbac_audit.findings(SIDE, [], {early}) == []


def test_impersonation_counts_only_as_impersonate(tmp_path):
    line = json.loads(entry("create", "selfsubjectaccessreviews", 201, BY_CLUSTER_ROLE))
    log = tmp_path / "audit.log"
    log.write_text(json.dumps(line | {"impersonatedUser": {"username": "node", "groups": ["nodes"]}}) + "\n")
    seen = rbac_audit.uses(log, SIDE.users)
    granted = [
        Permission("r", "impersonate", "", what, name) for what, name in (("users", "node"), ("groups", "nodes"))
    ]
    assert rbac_audit.findings(SIDE, granted, seen) == []
    assert len(seen) == 2
