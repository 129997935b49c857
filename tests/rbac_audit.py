"""Check least privilege: compare the API requests made in all tests with the granted RBAC rules.

The rules are the chart's for the infra cluster, and those from `tenant-rbac` and `hosts manifests` for a tenant.
When a lab stops, it saves these accounts' requests from its audit logs. `python -m tests.rbac_audit` then reports
granted verbs that no test used, and denied requests that no role grants. A request that a test denies on purpose, by
removing a binding, is still granted by some role and is not reported. Unused verbs are reported only with LONG_TESTS=1,
because only the long tests use some.
"""

import json
import os
import re
import sys
import uuid
from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass, field
from typing import NamedTuple

from dpu_operator.commands.gather.observe import objects as gathered
from tools import yamlfiles
from tools.lab.cluster.client import Object
from tools.lab.operator_run import Account
from tools.lab.stage import manifests
from tools.lab.tenant.credentials import HOSTS, OPERATOR, PODS, printed, user_name
from tools.lab.tenant.tenant import NAMESPACE as OVN_NAMESPACE
from tools.programs import directories

SAVED_REQUESTS = directories.REPOSITORY / ".pytest_cache" / "rbac-audit"
OPERAND = "dpu-network-operator-ovnkube-node"
"""A ClusterRole that the operator binds to other accounts but never holds itself."""
GRANTED_BY_OLM = "operatorconditions"
"""OLM creates the Role for this resource, possibly just after the operator's first request.

Our roles need not grant it.
"""
TESTERS = ("dpu-lab", "kubectl")
"""The user agents of the clients with which tests try forbidden requests."""
UNKNOWN_ROLE = "?"
"""A placeholder for the allowing role if the audit log does not name it."""
BOUND_BESIDE = {"dpu-operator-hosts": "dpu-operator", "dpu-operator-hosts (Role)": "dpu-operator (Role)"}
"""Roles that an account never holds without another one. If both allow a request, the audit log names either."""
_ALLOWED = re.compile(r'of ((?:Cluster)?Role) "([^"]+)"')


@dataclass(frozen=True)
class Side:
    """One cluster's product accounts and the roles granted to them."""

    users: tuple[str, ...]
    roles: Callable[[], Iterable[Object]]
    """Returns objects that include the roles."""
    unseen: Mapping[str, str] = field(default_factory=dict)
    """Permissions whose use cannot appear in an audit log, each with the reason."""
    tried: frozenset[tuple[str, str]] = frozenset()
    """Optional lists that no role grants and that a command can do without: a resource, and a name or '' for all."""


def _tenant_roles():
    """Yield the RBAC for the newest tenants and for the oldest, which need the most. One node represents all hosts."""
    for release in ("", "4.13"):
        yield from printed(release, HOSTS[:1], card_macs=True, maintenance=True, taints=True)
    yield from yamlfiles.everything(directories.REPOSITORY / "examples/gitops/tenant/hosts.yaml")


_UNSEEN_FOR_HOSTS = {
    "the API server or OpenShift's admission checks it during another request": (
        ": escalate clusterroles.rbac.authorization.k8s.io dpu-ovnkube",
        ": use securitycontextconstraints.security.openshift.io nonroot-v2",
    ),
    "it follows a list of a type that the lab's tenant does not serve": (
        ": watch machinehealthchecks.machine.openshift.io",
        ": watch machines.machine.openshift.io",
        ": watch machineosbuilds.machineconfiguration.openshift.io",
        ": watch machineosconfigs.machineconfiguration.openshift.io",
        ": watch nodenetworkconfigurationpolicies.nmstate.io",
    ),
    "only if a verification's policy is rejected, which the tests try as a command": (
        ": list baselineadminnetworkpolicies.policy.networking.k8s.io",
    ),
    "only for tenants from 4.23 on, whose hosts the cluster tests prepare as a command": (
        " (Role): create configmaps dpu-hosts",
        " (Role): patch configmaps dpu-hosts",
    ),
}
_FOR_OWNER_REFERENCES = (
    "serviceaccounts ovn-kubernetes-node",
    "rolebindings.rbac.authorization.k8s.io ovn-kubernetes-node-privileged",
    "daemonsets.apps ovnkube-node",
    "daemonsets.apps dpu-agent",
)
SIDES = {
    "infra": Side(
        users=(f"system:serviceaccount:{Account.namespace}:{Account.name}",),
        roles=lambda: (item for path in manifests() for item in yamlfiles.everything(path)),
        unseen={
            f"dpu-network-operator-tenant: bind clusterroles.rbac.authorization.k8s.io {OPERAND}": (
                "the API server checks it when the operator writes the RoleBinding of ovnkube-node's account"
            ),
            **{
                f"dpu-network-operator-tenant: delete {target}": (
                    "admission checks it when the operator restores an owner reference; "
                    "test_recreated_resource_adopts_orphaned_objects fails without it"
                )
                for target in _FOR_OWNER_REFERENCES
            },
        },
    ),
    "tenant": Side(
        users=(user_name(OPERATOR), user_name(PODS)),
        roles=_tenant_roles,
        unseen={
            f"dpu-operator-hosts{permission}": reason
            for reason, permissions in _UNSEEN_FOR_HOSTS.items()
            for permission in permissions
        },
        # `gather` collects more if the account is allowed to read more.
        tried=frozenset(
            {(kind.plural, "") for kind in (*gathered.OF_TENANT, *gathered.OF_TENANT_CLUSTER)}
            | {("namespaces", OVN_NAMESPACE)}
        ),
    ),
}


class Use(NamedTuple):
    """One kind of request, and the role that allowed it."""

    role: str
    """'' if the request was denied."""
    verb: str
    group: str
    resource: str
    """Includes the subresource, as in RBAC rules."""
    name: str


class Permission(NamedTuple):
    """One verb on one resource in one role. An empty name means all objects."""

    role: str
    verb: str
    group: str
    resource: str
    name: str

    def __str__(self):
        kind = f"{self.resource}.{self.group}" if self.group else self.resource
        return f"{self.role}: {self.verb} {kind} {self.name}".rstrip()

    def covers(self, use):
        """Return whether this permission would allow the request, ignoring bindings."""
        return self[1:4] == use[1:4] and self.name in ("", use.name)

    def is_used_by(self, use):
        """Return whether this permission may be the one that allowed the request."""
        return use.role in (self.role, BOUND_BESIDE.get(self.role), UNKNOWN_ROLE) and self.covers(use)


def uses(log, users):
    """Return these users' requests in an audit log."""
    users = frozenset(users)
    with log.open() as lines:
        entries = (json.loads(line) for line in lines if line.endswith("\n") and any(user in line for user in users))
        return {
            use
            for entry in entries
            if entry["user"]["username"] in users and not entry.get("userAgent", "").startswith(TESTERS)
            for use in _uses(entry)
        }


def _uses(entry):
    if acting := entry.get("impersonatedUser"):
        yield Use(UNKNOWN_ROLE, "impersonate", "", "users", acting["username"])
        yield from (Use(UNKNOWN_ROLE, "impersonate", "", "groups", group) for group in acting["groups"])
        return  # the request itself uses the impersonated user's permissions
    target, notes = entry.get("objectRef") or {}, entry.get("annotations") or {}
    allowed = _ALLOWED.search(notes.get("authorization.k8s.io/reason", ""))
    forbidden = notes.get("authorization.k8s.io/decision") == "forbid"
    if not target.get("resource") or not (allowed or forbidden):
        return
    resource = "/".join(filter(None, (target["resource"], target.get("subresource"))))
    # OLM adds a version suffix to role names.
    role = re.sub(r"\.v\d.*", "", allowed[2]) if allowed and not forbidden else ""
    if role.startswith("system:"):
        return
    if allowed and allowed[1] == "Role":
        role += " (Role)"
    made = (entry.get("responseStatus") or {}).get("code") == 201
    for verb in {entry["verb"], *(["create"] if made else [])}:
        yield Use(role, verb, target.get("apiGroup", ""), resource, target.get("name", ""))


def expand_permissions(roles):
    """Expand the roles into individual permissions."""
    found = [
        Permission(
            item["metadata"]["name"] + (" (Role)" if item["kind"] == "Role" else ""), verb, group, resource, name
        )
        for item in roles
        if item["kind"] in ("Role", "ClusterRole") and item["metadata"]["name"] != OPERAND
        for rule in item["rules"]
        for name in rule.get("resourceNames", ("",))
        for group in rule["apiGroups"]
        for resource in rule["resources"]
        for verb in rule["verbs"]
    ]
    return list(dict.fromkeys(found))


def findings(side, granted, seen, *, all_tests_ran=True):
    """Return messages for requests that no role grants and, if all tests ran, for permissions that none used."""
    granted, seen = list(granted), set(seen)
    unused = [permission for permission in granted if not any(map(permission.is_used_by, seen))]
    refused = {use for use in seen if not use.role and not any(permission.covers(use) for permission in granted)}
    return [
        *(f"granted, and used by no test: {each}" for each in unused if all_tests_ran and str(each) not in side.unseen),
        *sorted(
            f"requested, but granted by no role: {use.verb} {use.resource}.{use.group} {use.name}"
            for use in refused
            if use.resource != GRANTED_BY_OLM and not (use.verb == "list" and (use.resource, use.name) in side.tried)
        ),
        *(
            f"has a reason, and is used or not granted: {permission}"
            for permission in side.unseen.keys() - set(map(str, unused))
        ),
    ]


def save_requests(lab):
    """Save a lab's requests for the final comparison."""
    SAVED_REQUESTS.mkdir(parents=True, exist_ok=True)
    seen = {cluster.name: sorted(uses(cluster.audit_log, SIDES[cluster.name].users)) for cluster in lab.clusters}
    (SAVED_REQUESTS / f"{uuid.uuid4()}.json").write_text(json.dumps(seen))


def main():
    """Compare the saved requests of all labs with the granted permissions."""
    notes = [json.loads(path.read_text()) for path in SAVED_REQUESTS.glob("*.json")]
    all_tests_ran = bool(os.environ.get("LONG_TESTS"))
    found = []
    for name, side in SIDES.items():
        granted = expand_permissions(side.roles())
        seen = {Use(*each) for each_note in notes for each in each_note.get(name, ())}
        wrong = findings(side, granted, seen, all_tests_ran=all_tests_ran)
        found += wrong
        summary = f"The product has the permissions that it uses{', and no others' * all_tests_ran} ({len(granted)})."
        print("\n".join(f"{name}: {message}" for message in wrong or [summary]))
    return int(bool(found))


if __name__ == "__main__":
    sys.exit(main())
