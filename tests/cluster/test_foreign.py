"""A foreign object with one of our names is left alone and reported, and reconciling resumes once it is deleted."""

from dataclasses import dataclass, field

import pytest

from dpu_operator.model.objects import MANAGED_BY_LABEL, OWNER_ANNOTATION
from dpu_operator.plan.diff import is_ours
from dpu_operator.plan.ovnkube.script_map import scripts_name
from tests.cluster import health
from tests.cluster.spaces import machine_config, operating, resource, settled, spaces
from tools.lab.cluster import audit
from tools.lab.cluster.client import Object
from tools.lab.stage import CONFIG, Stage
from tools.lab.tenant.tenant import CENTRAL, INTERCONNECT

pytestmark = pytest.mark.core

IMAGE = "registry.example.com/ovnkube:4.13"
SYNCED, READY, APPLIED = "TenantObjectsSynced", "OvnKubeReady", "MachineConfigApplied"


@dataclass(frozen=True)
class Foreign:
    """An object that exists before the operator wants to create its own."""

    space: str
    kind: str
    name: str
    condition: str
    """The condition that must report the object."""
    more: Object = field(default_factory=dict)
    labels: dict[str, str] = field(default_factory=dict)
    owner: str = ""

    @property
    def item(self):
        """The manifest to create."""
        version, _, kind = self.kind.rpartition("/")
        metadata = {"name": self.name, "labels": {"app": "theirs", **self.labels}}
        if self.owner:
            metadata["annotations"] = {OWNER_ANNOTATION: self.owner}
        if self.place:
            metadata["namespace"] = self.place
        return {"apiVersion": version, "kind": kind, "metadata": metadata, **self.more}

    @property
    def place(self):
        """The object's namespace, or None if it is cluster-scoped."""
        return None if self.kind == health.MACHINE_CONFIG else self.space

    def __str__(self):
        return self.space.removeprefix("foreign-")


def _config_map(space, name, condition, **more):
    return Foreign(f"foreign-{space}", "v1/ConfigMap", name, condition, {"data": {"theirs": "yes"}}, **more)


OURS = {MANAGED_BY_LABEL: "dpu-network-operator"}
_POD = {"nodeSelector": {"theirs": ""}, "containers": [{"name": "theirs", "image": "registry.example.com/theirs"}]}
_THEIRS = {"matchLabels": {"app": "theirs"}}
_BINDING = "rbac.authorization.k8s.io/v1/RoleBinding"
_ROLE = {"apiGroup": "rbac.authorization.k8s.io", "kind": "ClusterRole", "name": "view"}
_IGNITION = {"spec": {"config": {"ignition": {"version": "3.2.0"}}}}
CASES = (
    _config_map("copy", "ovnkube-config", SYNCED),
    _config_map("renamed-copy", "tenant-cluster-ca.crt", SYNCED),
    _config_map("label-only", "ovnkube-config", SYNCED, labels=OURS),
    _config_map("another-owner", "ovnkube-config", SYNCED, labels=OURS, owner="elsewhere/cluster"),
    _config_map("scripts", scripts_name(), READY),
    Foreign("foreign-account", "v1/ServiceAccount", "ovn-kubernetes-node", READY),
    Foreign("foreign-binding", _BINDING, "ovn-kubernetes-node-privileged", READY, {"roleRef": _ROLE}),
    Foreign(
        "foreign-daemonset", "apps/v1/DaemonSet", "ovnkube-node", READY,
        {"spec": {"selector": _THEIRS, "template": {"metadata": {"labels": {"app": "theirs"}}, "spec": _POD}}},
    ),
    Foreign("foreign-mc", health.MACHINE_CONFIG, machine_config("foreign-mc"), APPLIED, _IGNITION),
    Foreign(
        "foreign-mc-label", health.MACHINE_CONFIG, machine_config("foreign-mc-label"), APPLIED, _IGNITION, labels=OURS
    ),
)  # fmt: skip
SECRETS = (
    Foreign("foreign-secret", "v1/Secret", "ovn-cert", SYNCED, {"stringData": {"tls.crt": "theirs"}}),
    Foreign(
        "foreign-secret-type", "v1/Secret", "ovn-cert", SYNCED,
        {"type": "example.com/theirs", "stringData": {"theirs": "yes"}},
    ),
)  # fmt: skip


@dataclass(frozen=True)
class Scenario:
    """A running operator, with foreign objects in the places where it wants to write."""

    stage: Stage
    before: dict[str, Object]
    """The foreign objects by space."""


@pytest.fixture(scope="module")
def scenario(installed):
    """Create a space for each case, with the foreign object first and then the OVNKubeConfig."""
    with spaces(installed, [each.space for each in CASES + SECRETS]), operating(installed):
        yield Scenario(installed, _begin(installed, CASES))


@pytest.fixture(scope="module")
def central(scenario):
    """Like `scenario`, for a tenant with the central topology, which needs a Secret."""
    lab = scenario.stage.lab
    lab.refill_tenant(CENTRAL)
    try:
        yield Scenario(scenario.stage, _begin(scenario.stage, SECRETS, ovnKubeImage=IMAGE))
    finally:
        lab.refill_tenant(INTERCONNECT)


def _begin(stage, cases, **spec):
    admin = stage.lab.infra.admin
    before = {each.space: admin.create(each.item) for each in cases}
    for each in cases:
        if each.kind.endswith("/DaemonSet"):
            stage.wait(lambda each=each: "observedGeneration" in _get(stage, each)["status"], "its controller")
            before[each.space] = _get(stage, each)
    for each in cases:
        admin.create(resource(each.space, **spec))
    return before


@pytest.mark.parametrize("foreign", CASES, ids=str)
def test_foreign_object_with_our_name_is_kept_and_reported(scenario, foreign):
    _assert_kept_and_reported(scenario, foreign)


@pytest.mark.parametrize("foreign", SECRETS, ids=str)
def test_foreign_secret_is_kept_and_reported(central, foreign):
    _assert_kept_and_reported(central, foreign)


def _assert_kept_and_reported(scenario, foreign):
    stage, before, admin = scenario.stage, scenario.before[foreign.space], scenario.stage.lab.infra.admin
    reason = "MachineConfigForeign" if foreign.condition == APPLIED else "ForeignObject"
    condition = stage.wait_condition(foreign.condition, "False", reason=reason, namespace=foreign.space)
    assert condition["message"].startswith(f"{before['kind']} {foreign.name} exists")
    assert condition["message"].endswith("left alone. Rename or delete it.")
    stage.wait(lambda: quiet(stage), "the operator to be idle, because foreign changes trigger every resource")
    assert stage.conditions(foreign.space)["Degraded"]["status"] == "True"
    # Pods that would mount a foreign object must not start.
    made = {each["metadata"]["name"] for each in admin.list("apps/v1/DaemonSet", foreign.space)}
    assert made == (set() if foreign.condition != APPLIED and "daemonset" not in foreign.space else {"ovnkube-node"})
    assert _get(stage, foreign) == before
    tried = audit.writes(stage.lab.infra.audit_log, user=stage.account.user)
    assert not [each for each in tried if (each.name, each.namespace) == (foreign.name, foreign.place or "")]

    # Once the object is deleted, the operator continues.
    admin.delete(foreign.kind, foreign.name, foreign.place)
    stage.wait(lambda: settled(stage, foreign.space), f"{foreign.space} to proceed")
    after = _get(stage, foreign)
    assert is_ours(after, f"{foreign.space}/cluster")
    assert after["metadata"]["uid"] != before["metadata"]["uid"]
    assert "theirs" not in str(after)


def quiet(stage):
    """Return whether every resource has Progressing=False."""
    items = stage.lab.infra.admin.list(CONFIG)
    conditions = [each for item in items for each in item.get("status", {}).get("conditions", [])]
    return [each["status"] for each in conditions if each["type"] == "Progressing"] == ["False"] * len(items)


def _get(stage, foreign):
    return stage.lab.infra.admin.get(foreign.kind, foreign.name, foreign.place)
