"""Test namespaces ("spaces"), each with its own empty pool, so that many OVNKubeConfigs can settle quickly.

Such a resource is healthy, except that OvnKubeReady and MachineConfigApplied are False with reason NoMachines.
"""

import contextlib

from dpu_operator.model.clusters import RECONCILING, STALLED
from tests.cluster import health
from tools.lab.cluster import audit, mco
from tools.lab.cluster.client import name_of
from tools.lab.stage import CONFIG, config

SETTLED = {
    "MachineConfigApplied": ("False", "NoMachines"),
    "OvnKubeReady": ("False", "NoMachines"),
    "TenantObjectsSynced": ("True", "Synced"),
    "TenantCredentialsValid": ("True", "Valid"),
    "Progressing": ("False", "Settled"),
}
"""The conditions once the operator has nothing left to do."""


def machine_config(space):
    """Return the name of the MachineConfig for a space's pool."""
    return f"99-{space}-dpu-network-operator"


@contextlib.contextmanager
def spaces(stage, names, kubeconfig=None):
    """Create a namespace and an empty pool for each name. Delete the resources, MachineConfigs and pools on exit."""
    admin = stage.lab.infra.admin
    text = kubeconfig or health.good_kubeconfig(stage)
    for name in names:
        stage.tenant_namespace(name, text)
        admin.apply(mco.pool(name, {"matchLabels": {f"dpu-test.invalid/{name}": ""}}, ["worker", name]))
    for name in names:
        stage.lab.wait_pool(name, machines=0)
    try:
        yield
    finally:
        close(stage, names)


def close(stage, names):
    """Clean up the spaces, with or without a running operator. Namespaces are kept, because deleting them is slow."""
    admin = stage.lab.infra.admin
    names = set(names)
    for item in admin.list(CONFIG):
        space = item["metadata"]["namespace"]
        if space in names:
            admin.delete(CONFIG, name_of(item), space)
            if admin.find(CONFIG, name_of(item), space):
                admin.patch(CONFIG, name_of(item), {"metadata": {"finalizers": None}}, space)
    stage.wait(lambda: not _resources(stage, names), "the resources to be gone")
    for name in names:
        admin.delete(mco.POOL, name)
        admin.delete(health.MACHINE_CONFIG, machine_config(name))


def _resources(stage, names):
    return [item for item in stage.lab.infra.admin.list(CONFIG) if item["metadata"]["namespace"] in names]


def resource(space, name="cluster", **spec):
    """Return an OVNKubeConfig in the space, using the pool of the same name."""
    item = config(space, name)
    item["spec"] |= {"poolName": space, **spec}
    return item


def settled(stage, space, name="cluster"):
    """Return whether a resource's conditions match SETTLED."""
    now = {kind: (each["status"], each["reason"]) for kind, each in stage.conditions(space, name).items()}
    return now.items() >= SETTLED.items()


def events_recorded(stage, space, name="cluster"):
    """Return whether each current condition has its Event. Events are the operator's last writes."""
    item = stage.resource(space, name)
    about = f"involvedObject.uid={item['metadata']['uid']}"
    events = stage.lab.infra.admin.list("v1/Event", space, fields=about)
    recorded = {(each["reason"], each["message"].partition(":")[0]) for each in events}
    # These two only repeat another condition, so they have no Events.
    conditions = [
        each for each in item.get("status", {}).get("conditions", []) if each["type"] not in (STALLED, RECONCILING)
    ]
    return all((each["reason"], f"{each['type']}={each['status']}") in recorded for each in conditions)


@contextlib.contextmanager
def operating(stage):
    """Run the operator for the duration of the block."""
    stage.process.start()
    try:
        yield stage
    finally:
        stage.process.terminate()


def statuses(stage):
    """Return each resource's status by namespace, with observedGeneration zeroed."""
    found = {}
    for item in stage.lab.infra.admin.list(CONFIG):
        status = dict(item["status"], observedGeneration=0)
        status["conditions"] = [each | {"observedGeneration": 0} for each in status["conditions"]]
        found[str(item["metadata"]["namespace"])] = status
    return found


def writes_since(stage, mark, before):
    """Return the operator's writes since `mark`, after making sure that it has reconciled every resource.

    Each resource gets a no-op spec change. The resulting status write is not counted, and must differ from `before`
    only in observedGeneration.
    """
    admin, user = stage.lab.infra.admin, stage.account.user
    for item in admin.list(CONFIG):
        health.new_generation(stage, item)
    stage.wait(lambda: all(is_observed(item) for item in admin.list(CONFIG)), "each resource to be reconciled")
    assert statuses(stage) == before
    writes = audit.writes(stage.lab.infra.audit_log, user=user, since=mark)
    status_writes = {each.namespace: each for each in writes if each.subresource == "status"}
    assert status_writes.keys() == before.keys()
    return [each for each in writes if each not in status_writes.values()]


def is_observed(item):
    """Return whether the status reflects the resource's latest generation."""
    return bool(item["status"].get("observedGeneration") == item["metadata"]["generation"])
