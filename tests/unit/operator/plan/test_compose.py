"""The whole plan converges from any state, leaves foreign objects alone, and deletes only unused objects."""

import copy
import dataclasses
from functools import cache

import pytest
from hypothesis import given
from hypothesis import strategies as st

from dpu_operator.model.clusters import UNSEEN_TENANT, LinkState, Seen, TenantKey, Visibility
from dpu_operator.model.kinds import CONFIG_MAP, DAEMON_SET, MACHINE_CONFIG, SECRET
from dpu_operator.model.objects import HASH_ANNOTATION, OWNER_ANNOTATION, Ref
from dpu_operator.model.planned import Apply, Delete, Truth
from dpu_operator.observe.scope import OPTIONAL, REQUIRED
from dpu_operator.plan import compose
from dpu_operator.plan.delivery.machineconfig import ref_of
from dpu_operator.plan.diff import retyped
from dpu_operator.plan.ovnkube.script_map import scripts_name
from dpu_operator.plan.removal import removal
from dpu_shared.steps import Disruption
from tests.unit.exhaustive_cases import exhaustive_except
from tests.unit.operator.example_world import (
    IMAGE,
    NAMESPACE,
    OPERAND,
    TREE,
    World,
    central,
    config_map,
    example_tenant,
    foreign,
    healthy,
    secret,
)

NODE_ENV = config_map("ovnkube-node-env")
COPY = config_map("ovnkube-config")


# Situations in which a plan has work to do. Each is also a starting point for the interrupted plans below.


def fresh():
    return World()


def fresh_central():
    world = World(tenant=central())
    world.config["spec"]["ovnKubeImage"] = IMAGE
    return world


def upgraded():
    """The tenant has gone from central OVN to interconnect."""
    world = healthy(central())
    world.tenant = example_tenant()
    return world


def changed():
    """The tenant's settings, its CA and the host configuration have changed."""
    world = healthy()
    world.edit_tenant(
        TenantKey.OVNKUBE_CONFIG,
        lambda obj: obj["data"].update(
            {"ovnkube.conf": obj["data"]["ovnkube.conf"].replace('mtu="1400"', 'mtu="8900"')}
        ),
    )
    world.edit_tenant(TenantKey.ROOT_CA, lambda obj: obj["data"].update({"ca.crt": "another CA"}))
    world.config["spec"]["hostConfig"]["bridge"] = "br-other"
    return world


def modified_by_others():
    """Another client has modified, extended and deleted our objects."""
    world = healthy()
    world.edit(COPY, lambda obj: obj["data"].update({"ovnkube.conf": "mine", "more": "x"}))
    world.edit(config_map(scripts_name()), lambda obj: obj.update({"binaryData": {"more": "eA=="}}))
    world.edit(OPERAND, lambda obj: obj["spec"]["template"]["spec"]["containers"].pop())
    world.edit(ref_of(world.infra()), lambda obj: obj["spec"]["config"]["storage"]["files"].pop())
    world.server.remove(config_map("tenant-cluster-ca.crt"))
    world.server.remove(Ref(SECRET, NAMESPACE, "no-such"))
    return world


def unmapped_and_extended():
    """No DPU has a tenant node, and another client has added a key to the ConfigMap that should be empty."""
    world = healthy()
    for ref in world.nodes():
        world.edit(ref, lambda node: node["metadata"]["annotations"].pop("dpu.openshift.io/tenant-node"))
    world.converge()
    world.edit(NODE_ENV, lambda obj: obj.update({"data": {"dpu-0": "TENANT_K8S_NODE=dpu-host-0"}}))
    return world


SITUATIONS = [fresh, fresh_central, upgraded, changed, modified_by_others, unmapped_and_extended]


def content(world):
    """Return the cluster's objects without the fields that differ between runs."""
    passing = ("uid", "resourceVersion", "generation")
    return {
        ref: {**obj, "metadata": {k: v for k, v in obj["metadata"].items() if k not in passing}}
        for ref, obj in world.server.objects.items()
    }


@cache
def end(start):
    """Return the cluster's objects after one complete plan."""
    world = start()
    world.converge()
    return content(world)


@pytest.mark.parametrize("start", SITUATIONS)
def test_plan_is_empty_after_all_its_steps(start):
    world = start()
    assert world.plan().steps
    assert world.converge().steps == ()


@pytest.mark.parametrize("tenant", [None, central()], ids=["interconnect", "central"])
def test_a_healthy_world_needs_no_step(tenant):
    assert healthy(tenant).plan().steps == ()


@pytest.mark.parametrize("start", exhaustive_except(SITUATIONS, SITUATIONS[0]))
def test_interrupted_plan_converges_to_the_same_state(start):
    steps = start().plan().steps
    for done in range(len(steps)):
        world = start()
        world.do(steps[:done])
        assert world.converge().steps == ()
        assert content(world) == end(start)


@pytest.mark.exhaustive
@given(data=st.data(), start=st.sampled_from(SITUATIONS))
def test_plan_converges_after_any_subset_of_steps(data, start):
    """Steps that do not depend on each other are carried out at once, so that any of them may be the last one done."""
    world = start()
    steps = data.draw(st.permutations(world.plan().steps))
    world.do(steps[: data.draw(st.integers(0, len(steps)))])
    assert world.converge().steps == ()
    assert content(world) == end(start)


def test_half_finished_step_is_completed():
    """A copy with foreign keys takes two requests, and the operator may crash between them."""
    world = healthy()
    world.edit(COPY, lambda obj: obj["data"].update({"more": "x", "ovnkube.conf": "mine"}))
    (step,) = (step for step in world.plan().steps if step.ref == COPY)
    assert isinstance(step, Apply)
    assert step.drop_keys == ("more",)
    world.server.patch_now(COPY, {"data": {"more": None}})
    assert world.converge().steps == ()
    assert world.live(COPY)["data"] == (world.tenant.object(TenantKey.OVNKUBE_CONFIG) or {})["data"]


def test_secret_is_recreated_only_if_its_type_changes():
    """A Secret's type is immutable, so if the tenant recreates one with another type, its copy must be recreated."""
    secret = {"kind": "Secret", "data": {"tls.key": "YQ=="}}
    assert retyped(secret | {"type": "kubernetes.io/tls"}, secret | {"type": "Opaque"})
    assert not retyped(secret | {"type": "Opaque"}, secret)
    assert not retyped(secret, secret | {"type": "Opaque"})
    assert not retyped({"kind": "ConfigMap", "type": "a"}, {"kind": "ConfigMap"})


def test_plan_is_deterministic_and_mutates_nothing():
    world = modified_by_others()
    infra, tenant = world.infra(), world.tenant
    before = copy.deepcopy((infra, tenant))
    assert compose.plan(infra, tenant, tree=TREE) == compose.plan(infra, tenant, tree=TREE)
    assert (infra, tenant) == before


def test_copies_are_byte_identical():
    world = healthy(central())
    for key, ref in world.plan().copies.items():
        original = world.tenant.object(key) or {}
        assert world.live(ref)["data"] == original["data"]
        assert world.live(ref).get("type") == original.get("type")


def test_no_steps_until_live_objects_are_known():
    world = World(infra_changes={"live_complete": False})
    assert world.plan().steps == ()


def test_only_the_machine_config_reboots_anything():
    steps = World().plan().steps
    reboots = [step for step in steps if step.disruption is not Disruption.NONE]
    assert [(step.ref.kind, step.disruption) for step in reboots] == [(MACHINE_CONFIG, Disruption.REBOOT)]


def test_step_has_a_reason_without_secret_values():
    world = healthy(central())
    world.edit(secret("ovn-cert"), lambda obj: obj["data"].update({"tls.key": "c3dhcHBlZA=="}))
    (step,) = world.plan().steps
    assert (step.ref, step.why) == (secret("ovn-cert"), "data[tls.key] is out of date.")


# foreign objects

FOREIGN = [
    foreign("ConfigMap", "ovnkube-config", data={"ovnkube.conf": "foreign"}),
    foreign("ConfigMap", "tenant-cluster-ca.crt"),
    foreign("ConfigMap", "ovnkube-config-dpu"),
    foreign("ConfigMap", scripts_name()),
    foreign("ConfigMap", "ovnkube-node-env"),
    foreign("ServiceAccount", "ovn-kubernetes-node"),
    foreign("DaemonSet", "ovnkube-node", spec={"selector": {}, "template": {"spec": {"containers": []}}}),
    foreign("Secret", "ovn-cert", type="example.com/other", data={"tls.key": "bWluZQ=="}),
]


@pytest.mark.parametrize("obj", FOREIGN, ids=lambda obj: f"{obj['kind']}-{obj['metadata']['name']}")
def test_foreign_object_is_untouched_and_blocks_the_pods(obj):
    world = fresh_central()
    world.server.put(obj)
    (ref,) = (r for r in world.server.objects if (r.kind.kind, r.name, r.namespace) == _place(obj))
    before = copy.deepcopy(world.live(ref))
    plan = world.plan()
    assert ref not in [step.ref for step in plan.steps]
    assert OPERAND not in [step.ref for step in plan.steps]
    assert ref not in plan.copies.values()
    world.converge()
    assert world.live(ref) == before
    if ref.kind != DAEMON_SET:
        assert OPERAND not in world.server.objects


def _place(obj):
    return obj["kind"], obj["metadata"]["name"], NAMESPACE


def test_foreign_machine_config_does_not_block_the_pods():
    world = World()
    ref = ref_of(world.infra())
    world.server.put(
        {"apiVersion": MACHINE_CONFIG.api_version, "kind": "MachineConfig", "metadata": {"name": ref.name}}
    )
    steps = [step.ref for step in world.plan().steps]
    assert ref not in steps
    assert OPERAND in steps


@pytest.mark.parametrize("mark", ["label", "annotation", "owner"])
def test_object_with_only_one_of_our_marks_is_foreign(mark):
    world = healthy()

    def unmark(obj):
        if mark == "label":
            obj["metadata"]["labels"].pop("app.kubernetes.io/managed-by")
        elif mark == "annotation":
            obj["metadata"]["annotations"].pop(OWNER_ANNOTATION)
        else:
            obj["metadata"]["annotations"][OWNER_ANNOTATION] = f"{NAMESPACE}/another"
        obj["data"]["ovnkube.conf"] = "foreign"

    world.edit(COPY, unmark)
    assert world.plan().steps == ()
    assert world.condition("TenantObjectsSynced").reason == "ForeignObject"
    world.tenant = central()  # the same applies with another topology
    assert COPY not in [step.ref for step in world.plan().steps]


def test_object_is_restored_once_the_foreign_one_is_gone():
    world = healthy()
    world.server.remove(COPY)
    world.server.put(FOREIGN[0])
    assert world.plan().steps == ()
    world.server.remove(COPY)
    assert [step.ref for step in world.plan().steps] == [COPY]


# deletion


def test_unneeded_object_is_deleted_by_uid():
    world = upgraded()
    deletions = {step.ref: step for step in world.plan().steps if isinstance(step, Delete)}
    assert set(deletions) == {config_map("ovn-ca"), secret("ovn-cert")}
    for ref, step in deletions.items():
        assert step.uid == world.live(ref)["metadata"]["uid"]
    world.converge()
    assert not set(deletions) & set(world.server.objects)


def test_terminating_object_is_not_deleted_again():
    world = upgraded()
    for ref in (config_map("ovn-ca"), secret("ovn-cert")):
        world.edit(ref, lambda obj: obj["metadata"].update({"deletionTimestamp": "2026-05-20T00:00:00Z"}))
    assert not [step for step in world.plan().steps if isinstance(step, Delete)]


def test_our_obsolete_object_is_pruned_but_foreign_is_not():
    world = healthy()
    old = copy.deepcopy(world.live(COPY))
    old["metadata"] |= {"name": "of-an-older-release"}
    world.server.put(old)
    world.server.put(foreign("ConfigMap", "env-overrides", data={}))
    assert [(type(s), s.ref.name) for s in world.plan().steps] == [(Delete, "of-an-older-release")]


def test_deleted_tenant_object_removes_its_copy():
    world = healthy()
    world.tenant_object(TenantKey.ROOT_CA, Seen(Visibility.ABSENT))
    steps = world.plan().steps
    assert [(type(step), step.ref) for step in steps] == [(Delete, config_map("tenant-cluster-ca.crt"))]
    world.do(steps)
    assert world.plan().steps == ()
    assert OPERAND in world.server.objects, "the pods that run keep running"
    assert world.condition("TenantObjectsSynced").reason == "TenantObjectMissing"


NOT_KNOWN = [Visibility.UNSEEN, Visibility.FORBIDDEN, Visibility.UNSERVED]


@pytest.mark.parametrize("visibility", NOT_KNOWN)
@pytest.mark.parametrize("key", list(TenantKey), ids=lambda key: key.name)
@pytest.mark.parametrize("tenant", [example_tenant(), central()], ids=["interconnect", "central"])
def test_nothing_is_deleted_while_a_source_is_unreadable(tenant, key, visibility):
    world = healthy(tenant)
    world.tenant_object(key, Seen(visibility))
    assert not [step for step in world.plan().steps if isinstance(step, Delete)]


@pytest.mark.parametrize("tenant", [example_tenant(), central()], ids=["interconnect", "central"])
def test_no_steps_before_the_tenant_is_seen(tenant):
    world = healthy(tenant)
    world.tenant = dataclasses.replace(UNSEEN_TENANT, credential=tenant.credential)
    assert world.plan().steps == ()
    del world.config["status"]  # a newly installed operator does not know the topology either
    assert world.plan().steps == ()


def test_copies_are_repaired_while_tenant_is_unreachable():
    world = healthy()
    world.link(LinkState.DOWN, "timed out after 10 s")
    assert world.plan().steps == ()
    world.server.remove(COPY)
    assert [step.ref for step in world.plan().steps] == [COPY]
    assert world.converge().steps == ()


@pytest.mark.parametrize(
    "change",
    [
        lambda obj: obj["data"].pop("ovnkube.conf"),
        lambda obj: obj.update({"data": ["not", "a", "map"]}),
        lambda obj: obj["data"].update({"ovnkube.conf": "[broken"}),
    ],
    ids=["a key is missing", "not a map", "not an INI file"],
)
def test_unusable_tenant_object_leaves_the_pods_alone(change):
    world = healthy()
    world.edit_tenant(TenantKey.OVNKUBE_CONFIG, change)
    touched = [step.ref for step in world.plan().steps]
    assert OPERAND not in touched
    assert config_map("ovnkube-config-dpu") not in touched
    assert not [step for step in world.plan().steps if isinstance(step, Delete)]


def test_pods_keep_their_image_if_the_release_has_none():
    world = healthy()
    for key in (TenantKey.NODE_DAEMON_SET, TenantKey.DPU_HOST_DAEMON_SET):
        world.edit_tenant(
            key, lambda obj: obj["metadata"]["annotations"].update({"release.openshift.io/version": "4.20.9"})
        )
    world.converge()
    containers = world.live(OPERAND)["spec"]["template"]["spec"]["containers"]
    assert "a420" in containers[0]["image"]
    assert world.condition("VersionAligned").status is Truth.FALSE


# what is watched


def test_every_topology_is_found_by_requested_watches():
    """The operator watches ALWAYS plus each plan's `tenant_keys`. An object that is never requested is never seen."""
    for everything, wanted in ((example_tenant(), "interconnect"), (central(), "central")):
        watched = set(REQUIRED)
        world = World()
        world.config["spec"]["ovnKubeImage"] = IMAGE
        for _ in range(3):
            seen = {key: everything.objects[key] for key in watched if key in everything.objects}
            world.tenant = dataclasses.replace(everything, objects=seen)
            plan = world.plan()
            watched |= set(plan.tenant_keys)
        assert plan.facts["topology"] == wanted
        assert {step.ref for step in plan.steps} >= {OPERAND}


def test_interconnect_does_not_watch_central_objects():
    plan = World().plan()
    assert not {TenantKey.OVN_CA, TenantKey.OVN_CERT, TenantKey.MASTER_DAEMON_SET} & set(plan.tenant_keys)
    assert set(plan.tenant_keys) - set(OPTIONAL) == {TenantKey.OVNKUBE_CONFIG, TenantKey.ROOT_CA}


def test_restart_requests_the_central_ovn_watches_again():
    """The status still shows `central`, but the watches that confirm it must be started again."""
    everything = central()
    world = healthy(everything)
    world.tenant = dataclasses.replace(everything, objects={key: everything.objects[key] for key in REQUIRED})
    assert {TenantKey.MASTER_DAEMON_SET, TenantKey.DB_SERVICE} <= set(world.plan().tenant_keys)


def test_a_copy_step_writes_what_the_plan_would_write():
    world = healthy()
    world.edit_tenant(TenantKey.OVNKUBE_CONFIG, lambda obj: obj["data"].update({"more": "x"}))
    planned = next(step for step in world.plan().steps if step.ref == COPY)
    obj = world.tenant.object(TenantKey.OVNKUBE_CONFIG)
    assert obj is not None
    assert isinstance(planned, Apply)
    short = compose.copy_step(TenantKey.OVNKUBE_CONFIG, obj, COPY, world.config)
    assert (short.object, short.replaces) == (planned.object, True)
    assert short.object["metadata"]["annotations"][HASH_ANNOTATION]


# the MachineConfig


def test_unusable_tenant_causes_no_reboot():
    world = World(tenant=UNSEEN_TENANT)
    assert MACHINE_CONFIG not in [step.ref.kind for step in world.plan().steps]
    assert "waits until the tenant can be used" in world.condition("MachineConfigApplied").message


def test_existing_machine_config_is_updated_without_tenant():
    world = healthy()
    world.tenant = UNSEEN_TENANT
    world.config["spec"]["hostConfig"]["bridge"] = "br-other"
    assert [step.ref for step in world.plan().steps] == [ref_of(world.infra())]


def test_missing_agent_image_is_reported():
    world = World(infra_changes={"images": {}})
    assert MACHINE_CONFIG not in [step.ref.kind for step in world.plan().steps]
    assert "RELATED_IMAGE_AGENT" in world.condition("MachineConfigApplied").message


# two resources


def rival(world, *, created, namespace="elsewhere", pool="dpu"):
    config = copy.deepcopy(world.config)
    config["metadata"] |= {"name": "rival", "namespace": namespace, "uid": "uid-z", "creationTimestamp": created}
    config["spec"]["poolName"] = pool
    return config


OLDER, YOUNGER = "2026-05-01T00:00:00Z", "2026-05-21T00:00:00Z"


@pytest.mark.parametrize(("namespace", "pool"), [("elsewhere", "dpu"), (NAMESPACE, "another")])
def test_newer_resource_reports_the_conflict_and_idles(namespace, pool):
    world = fresh()
    world.infra_changes["others"] = (rival(world, created=OLDER, namespace=namespace, pool=pool),)
    plan = world.plan()
    assert (plan.steps, plan.desired, dict(plan.copies)) == ((), (), {})
    assert {c.type for c in plan.conditions} == set(world_conditions())
    conditions = [
        c for c in plan.conditions if c.type not in ("TenantClusterApiServerUnreachable", "TenantCredentialsValid")
    ]
    assert {c.reason for c in conditions} == {"PoolConflict"}
    assert all(f"{namespace}/rival" in c.message for c in conditions)


def world_conditions():
    return [c.type for c in World().plan().conditions]


@pytest.mark.parametrize(
    ("created", "namespace", "pool"),
    [(YOUNGER, "elsewhere", "dpu"), (YOUNGER, NAMESPACE, "another"), (OLDER, "elsewhere", "another")],
)
def test_older_or_unrelated_resource_is_unaffected(created, namespace, pool):
    world = healthy()
    plan = world.plan()
    world.infra_changes["others"] = (rival(world, created=created, namespace=namespace, pool=pool),)
    assert world.plan() == plan


def test_newer_resource_starts_when_the_older_is_gone():
    world = fresh()
    world.infra_changes["others"] = (rival(world, created=OLDER),)
    world.report()
    del world.infra_changes["others"]
    assert OPERAND in [step.ref for step in world.plan().steps]


# removal


def removal_steps(world):
    plan, waits_for = removal(world.infra())
    return [(type(step).__name__, step.ref) for step in plan.steps], waits_for


def test_removal_deletes_machine_config_then_waits():
    world = healthy()
    ours = ref_of(world.infra())
    steps, waits_for = removal_steps(world)
    assert steps == [("Delete", ours)]
    assert waits_for
    world.do(removal(world.infra())[0].steps)
    steps, waits_for = removal_steps(world)
    assert steps == []
    assert "still includes" in waits_for
    world.machine_config_operator()
    assert removal_steps(world) == ([], "")


def test_removal_leaves_namespace_to_garbage_collection():
    world = healthy()
    plan, _ = removal(world.infra())
    assert [step.ref.kind for step in plan.steps] == [MACHINE_CONFIG]
    conditions = {c.type: (str(c.status), c.reason) for c in plan.conditions}
    assert conditions["MachineConfigApplied"] == ("False", "Removing")
    assert conditions["Progressing"] == ("True", "Removing")
    assert conditions["OvnKubeReady"] == ("True", "Ready"), "conditions that are no longer evaluated stay unchanged"
    assert set(conditions) == set(world_conditions())


def test_removal_deletes_the_gates():
    world = healthy()
    world.config["spec"]["maintenance"] = {"drainHosts": "Enabled"}
    world.converge()
    world.infra_changes["live"] = world.server.objects
    names = [ref.name for _, ref in removal_steps(world)[0]]
    assert names == [ref_of(world.infra()).name, "dpu-drain-gate"]


def test_removal_skips_terminating_and_foreign_objects():
    world = healthy()
    ours = ref_of(world.infra())
    world.edit(ours, lambda obj: obj["metadata"].update({"deletionTimestamp": "2026-05-20T00:00:00Z"}))
    steps, waits_for = removal_steps(world)
    assert (steps, bool(waits_for)) == ([], True)
    world = healthy()
    world.edit(ours, lambda obj: obj["metadata"]["annotations"].update({OWNER_ANNOTATION: "elsewhere/rival"}))
    assert removal_steps(world) == ([], "")


def test_removal_does_not_read_the_tenant():
    world = healthy()
    world.tenant = UNSEEN_TENANT
    assert removal_steps(world)[0]
    world.do(removal(world.infra())[0].steps)
    world.machine_config_operator()
    assert removal_steps(world) == ([], "")


def test_removal_waits_while_machine_config_is_unknown():
    world = World(infra_changes={"live_complete": False})
    steps, waits_for = removal_steps(world)
    assert (steps, bool(waits_for)) == ([], True)


# failed writes


def test_failed_writes_show_only_on_degraded():
    plan = healthy().plan()
    after = compose.with_failures(plan, ("ConfigMap tenant-1/x could not be written (HTTP 403 Forbidden: no).",))
    changed_ones = [c for c, before in zip(after.conditions, plan.conditions, strict=True) if c != before]
    assert [(c.type, str(c.status), c.reason) for c in changed_ones] == [("Degraded", "True", "WriteFailed")]
    assert changed_ones[0].message == (
        "ConfigMap tenant-1/x could not be written (HTTP 403 Forbidden: no). The operator will retry."
    )
    assert compose.with_failures(plan, ()) is plan


@pytest.mark.parametrize(("count", "expected"), [(2, "1 other write also failed."), (4, "3 other writes also failed.")])
def test_several_failed_writes_are_counted(count, expected):
    after = compose.with_failures(healthy().plan(), ("A could not be written (x).",) * count)
    message = next(c.message for c in after.conditions if c.type == "Degraded")
    assert message == f"A could not be written (x). The operator will retry. {expected}"


def test_no_step_touches_the_ovn_ca_secret():
    for start in SITUATIONS:
        for step in start().plan().steps:
            assert step.ref != secret("ovn-ca")
            assert step.ref.kind is not CONFIG_MAP or not isinstance(step, Apply) or step.object["kind"] == "ConfigMap"
