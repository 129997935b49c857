"""Nothing is written ahead of the first plan that this plan would not write, whichever answers are still to come."""

import dataclasses
import itertools

import pytest

from dpu_operator.model.clusters import TenantKey, Visibility
from dpu_operator.observe.scope import ALWAYS
from dpu_operator.plan import first_objects
from dpu_operator.plan.tenant.topology import VERSION_ANNOTATION
from tests.unit.operator.worlds import World, central, example_config, foreign


def partly_read(tenant):
    """The tenant with each choice of its answers."""
    for count in range(len(ALWAYS) + 1):
        for unread in itertools.combinations(ALWAYS, count):
            some = dataclasses.replace(tenant, objects={k: v for k, v in tenant.objects.items() if k not in unread})
            yield some
            yield dataclasses.replace(some, nodes=(), nodes_visibility=Visibility.UNSEEN)


def written_ahead(world):
    infra = world.infra()
    return [step for tenant in partly_read(world.tenant) for step in first_objects(infra, tenant)]


@pytest.mark.parametrize(("make", "more"), [(World, ()), (lambda: World(tenant=central()), ("ovn-ca", "ovn-cert"))])
def test_account_scripts_and_copies_are_written_ahead_as_the_plan_has_them(make, more):
    world = make()
    planned = [dataclasses.replace(step, source_version="") for step in world.plan().steps]
    ahead = written_ahead(world)
    assert all(step in planned for step in ahead)
    own = ("ovn-kubernetes-node", "ovn-kubernetes-node-privileged", "ovnkube-node-scripts")
    assert {step.ref.name for step in ahead} == {*own, "ovnkube-config", "tenant-cluster-ca.crt", *more}


def another_plugin(world):
    world.edit_tenant(TenantKey.OPERATOR_NETWORK, lambda obj: obj["spec"]["defaultNetwork"].update(type="Calico"))


def hybrid_overlay(world):
    settings = {"ovnkube.conf": "[hybridoverlay]\nenabled=true\n"}
    world.edit_tenant(TenantKey.OVNKUBE_CONFIG, lambda obj: obj["data"].update(settings))


def hosts_too_old(world):
    world.tenant_object(TenantKey.DPU_HOST_DAEMON_SET, {"metadata": {"annotations": {VERSION_ANNOTATION: "4.19.0"}}})


def infra_itself(world):
    world.tenant = dataclasses.replace(world.tenant, nodes=tuple(world.infra().nodes))


def pool_taken(world):
    older = example_config()
    older["metadata"] |= {"namespace": "other", "uid": "other", "creationTimestamp": "2020-01-01T00:00:00Z"}
    world.infra_changes["others"] = (older,)


def account_of_somebody_else(world):
    world.server.put(foreign("ServiceAccount", "ovn-kubernetes-node"))


def namespace_unread(world):
    world.infra_changes["live_complete"] = False


def infra_nodes_unread(world):
    world.infra_changes["nodes_visibility"] = Visibility.UNSEEN


@pytest.mark.parametrize(
    "case",
    [
        another_plugin, hybrid_overlay, hosts_too_old, infra_itself, pool_taken, account_of_somebody_else,
        namespace_unread, infra_nodes_unread, World.converge,
    ],
)  # fmt: skip
def test_nothing_is_written_ahead_unless_the_resource_is_new_and_can_be_served(case):
    world = World()
    case(world)
    assert written_ahead(world) == []
