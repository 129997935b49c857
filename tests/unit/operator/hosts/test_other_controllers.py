"""A transition keeps other controllers off its host, and the host keeps what it had as a worker."""

import json
from urllib.parse import unquote

import pytest

from dpu_operator.hosts.plan.names import SRIOV_CONFIG_REF
from dpu_operator.hosts.plan.steps import NO_SCALE_DOWN
from dpu_operator.kube.errors import ApiError
from dpu_operator.model.kinds import KUBELET_CONFIG, MACHINE, MACHINE_HEALTH_CHECK
from dpu_operator.plan.maintenance.steps import REMEDIATION
from tests.unit.operator.hosts.hand_over_world import HOST
from tests.unit.operator.hosts.unprepared_clusters import obj
from tools.lab.cluster import mco, mco_rules

API = "openshift-machine-api"
WORKER, HOSTS = (f"pools.operator.machineconfiguration.openshift.io/{name}" for name in ("worker", "dpu-host"))


def exemptions(world):
    return world.labels().get(REMEDIATION), world.annotations().get(NO_SCALE_DOWN)


def while_in_transition(world, command, verb):
    """Run a transition, and return the exemptions that the host had during it."""
    seen = set()
    command.meanwhile = lambda: world.states()[0] in ("HandingOver", "TakingBack") and seen.add(exemptions(world))
    command.confirmed(verb, HOST, code=0)
    return seen


@pytest.fixture
def machine(world):
    found = obj(MACHINE, "worker-a", API)
    found["metadata"]["labels"] = {"role": "worker"}
    world.tenant.put(found)
    world.annotate(HOST, {"machine.openshift.io/machine": f"{API}/worker-a"})


def test_host_is_exempt_only_during_a_transition(world, command, machine):
    for verb in ("hand-over", "take-back"):
        assert while_in_transition(world, command, verb) == {("true", "true")}
        assert exemptions(world) == (None, None)


def test_administrators_exemptions_stay(world, command, machine):
    world.label(HOST, **{REMEDIATION: "true"})
    world.annotate(HOST, {NO_SCALE_DOWN: "true"})
    command.hand_over()
    assert exemptions(world) == ("true", "true")


def test_consent_of_0_3_0_only_loses_the_exemption_from_the_autoscaler(world, command, machine):
    patch_now = world.tenant.patch_now

    def by_policy(ref, body, **options):
        if NO_SCALE_DOWN in body.get("metadata", {}).get("annotations", {}):
            raise ApiError(422, "Invalid", "The DPU operator may change only the annotations of hosts.")
        return patch_now(ref, body, **options)

    world.tenant.patch_now = by_policy
    assert while_in_transition(world, command, "hand-over") == {("true", None)}


@pytest.mark.parametrize(
    ("role", "condition", "timeout", "annotations", "code"),
    [
        ("worker", "Ready", "300s", {}, 3),
        ("worker", "Ready", "29m59.5s", {}, 3),
        ("worker", "Ready", "1h0m", {}, 0),
        ("worker", "Ready", "300s", {"cluster.x-k8s.io/paused": ""}, 0),
        ("worker", "Terminating", "0s", {}, 0),
        ("infra", "Ready", "300s", {}, 0),
    ],
)
def test_machine_health_check_must_be_paused(  # noqa: PLR0917
    world, command, machine, role, condition, timeout, annotations, code
):
    rules = [{"type": condition, "status": "False", "timeout": timeout}]
    spec = {"selector": {"matchLabels": {"role": role}}, "unhealthyConditions": rules}
    check = obj(MACHINE_HEALTH_CHECK, "workers", API, spec=spec)
    check["metadata"]["annotations"] = annotations
    world.tenant.put(check)
    assert ("kubectl annotate machinehealthcheck workers" in command.hand_over("--dry-run", code=code).out) == bool(
        code
    )


def kubelet_config(world, name, label):
    spec = {"machineConfigPoolSelector": {"matchLabels": {label: ""}}, "kubeletConfig": {"maxPods": 500}}
    world.tenant.put(obj(KUBELET_CONFIG, name, spec=spec))


def max_pods_after_an_upgrade(world):
    mco.Control(world.api).restart_controller()
    world.settle()
    config = world.api.get(mco.CONFIG, mco_rules.target_config(world.api.get(mco.POOL, "dpu-host")))
    (file,) = (each for each in config["spec"]["config"]["storage"]["files"] if each["path"] == mco_rules.KUBELET_CONF)
    return json.loads(unquote(file["contents"]["source"].removeprefix("data:,")))["maxPods"]


@pytest.mark.parametrize(
    ("label", "change", "remedy"),
    [
        (WORKER, "", ""),
        (WORKER, "pool of 0.3.0", "kubectl label mcp dpu-host"),
        ("machineconfiguration.openshift.io/mco-built-in", "", "Create a KubeletConfig"),
        ("machineconfiguration.openshift.io/mco-built-in", "own copy", ""),
    ],
)
def test_check_fails_exactly_if_hosts_would_lose_a_kubelet_config(world, command, label, change, remedy):
    kubelet_config(world, "large", label)
    if change == "own copy":
        kubelet_config(world, "large-hosts", HOSTS)
    elif change:
        world.api.patch(mco.POOL, "dpu-host", {"metadata": {"labels": {WORKER: None}}})
    assert remedy in command.hand_over("--dry-run", code=3 if remedy else 0).out
    assert max_pods_after_an_upgrade(world) == (250 if remedy else 500)


def test_systemd_mode_is_rejected_but_allows_a_take_back(served, command):
    served.tenant.patch_now(SRIOV_CONFIG_REF, {"spec": {"configurationMode": "systemd"}})
    for words in (("prepare",), ("hand-over", served.hosts[1])):
        assert "Set configurationMode to daemon" in command.confirmed(*words, code=3).err
    command.take_back()
