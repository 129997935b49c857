"""Which policies a failed check names. tests/cluster/test_verify_admission.py covers admission."""

import argparse
import json

import pytest

from dpu_operator.commands.verify import arguments
from dpu_operator.hosts.verify import admission, probe_objects
from dpu_operator.hosts.verify.diagnosis import traffic_lines
from dpu_operator.kube.client import ApiError
from dpu_operator.model.kinds import ADMIN_POLICY, BASELINE_POLICY, EGRESS_FIREWALL, NETWORK_POLICY, POD
from tests.unit.operator.hosts.verify.probed_tenant import HOST, LAYOUT, PASSED, Tenant, cordon, exited, send, tenant

DENY = {"ingress": [{"action": "Deny"}]}
OURS, OTHERS = (
    {"matchExpressions": [{"key": probe_objects.LABEL, "operator": each}]} for each in ("Exists", "DoesNotExist")
)
TIMED_OUT = {"error": "timed out"}


class Restricted(Tenant):
    """A tenant whose clients report these results, and whose account lacks one permission."""

    def __init__(self, results, forbidden=None):
        status = exited(json.dumps(PASSED | results))
        super().__init__(host_client=status, worker_client=status)
        self._forbidden = forbidden

    async def create(self, kind, *rest):
        self._authorize("create", kind)
        return await super().create(kind, *rest)

    async def list(self, kind, *rest, **options):
        self._authorize("list", kind)
        return await super().list(kind, *rest, **options)

    def _authorize(self, verb, kind):
        if (verb, kind) == self._forbidden:
            raise ApiError(403, "Forbidden", f'User "ann" cannot {verb} resource "{kind.plural}"')


async def failure(kind, spec, *, check="worker", result=TIMED_OUT, forbidden=None):
    api = Restricted({check: result}, forbidden)
    api.objects[kind] = [{"kind": kind.kind, "metadata": {"name": "strict"}, "spec": spec}]
    (line,) = [line for line in traffic_lines(LAYOUT, await send(api)) if line.result == "failed"]
    return line.message


@pytest.mark.parametrize(
    ("subject", "rules", "named"),
    [
        ({"namespaces": {}}, DENY, True),
        ({"namespaces": OURS}, {"egress": [{"action": "Deny"}]}, True),
        ({"namespaces": {}}, {"ingress": [{"action": "Pass"}]}, False),
        ({"namespaces": OTHERS}, DENY, False),
        ({"pods": {"namespaceSelector": {}, "podSelector": OURS}}, DENY, True),
        ({"pods": {"namespaceSelector": {}, "podSelector": OTHERS}}, DENY, False),
        ({"pods": {"namespaceSelector": OTHERS, "podSelector": {}}}, DENY, False),
    ],
)
async def test_admin_policy_is_the_first_cause(subject, rules, named):
    message = await failure(ADMIN_POLICY, {"subject": subject, **rules})
    assert ("timed out. This traffic may be blocked by AdminNetworkPolicy strict." in message) == named
    assert "old chassis" in message


@pytest.mark.parametrize(("kind", "spec"), [(NETWORK_POLICY, {"podSelector": {}}), (BASELINE_POLICY, DENY)])
async def test_default_deny_is_named_only_without_our_policy(kind, spec):
    assert "blocked" not in await failure(kind, spec)
    assert f"{kind.kind} strict" in await failure(kind, spec, forbidden=("create", NETWORK_POLICY))


async def test_egress_firewall_is_named_only_for_node_ports():
    spec = {"egress": [{"type": "Deny"}]}
    assert "EgressFirewall strict" in await failure(EGRESS_FIREWALL, spec, check="NodePort")
    assert "blocked" not in await failure(EGRESS_FIREWALL, spec)


async def test_no_policy_is_blamed_for_a_small_mtu():
    assert "blocked" not in await failure(
        ADMIN_POLICY, DENY, check="MTU", result=TIMED_OUT | {"mtu": 1400, "largest": 1300}
    )


async def test_unreadable_policies_are_not_ruled_out():
    assert "may not list them" in await failure(ADMIN_POLICY, {}, forbidden=("list", ADMIN_POLICY))


async def test_missing_permission_is_not_called_a_policy():
    with pytest.raises(admission.RejectedError) as caught:
        await send(Restricted({}, ("create", POD)))
    assert caught.value.hint == "Use the account of the tenant's administrator."


def test_pods_run_on_a_cordoned_and_tainted_host():
    def reserve(node):
        cordon(node)
        node["spec"]["taints"] = [{"key": "gpu", "effect": "NoExecute"}, {"key": "other", "effect": "NoSchedule"}]

    pods = probe_objects.servers(probe_objects.choose(tenant(dpu_host_0=reserve), HOST), "", cluster_ip="")
    tolerated = [(pod["spec"]["nodeName"], each["key"]) for pod in pods for each in pod["spec"]["tolerations"][1:]]
    assert tolerated == [(HOST, "gpu")]


def test_label_option():
    assert [arguments.label(each) for each in ("a.io/b=c_d", "a=")] == [("a.io/b", "c_d"), ("a", "")]
    for text in ("team", "=a", "a=b,c=d", "a=" + "b" * 64):
        with pytest.raises(argparse.ArgumentTypeError, match="not a valid label"):
            arguments.label(text)
