"""`dpu-operator render`: observe and plan from folders, and print."""

import argparse
import base64
import dataclasses
import datetime as dt
import importlib.resources
import json
import os
import sys
from pathlib import Path

from dpu_operator import plan as planning
from dpu_operator.commands.files.resource_file import config_of
from dpu_operator.commands.render import folder, output
from dpu_operator.kinds import DELIVERIES, MACHINE_CONFIG_POOL, SECRET, Obj
from dpu_operator.model.objects import SRIOV_NAMESPACE, Ref
from dpu_operator.model.planned import Apply, Condition, TenantPlan, Truth
from dpu_operator.observe.related_images import related_images
from dpu_operator.observe.scope import INFRA_OVN_NAMESPACE
from dpu_operator.observe.systemd_tree import load_tree
from dpu_operator.plan.delivery import pool_state
from dpu_operator.reasons import Reason
from dpu_shared import console
from dpu_shared.errors import UserError

_KNOWN = ("TenantObjectsSynced", "NodesMapped", "VersionAligned", "TenantCredentialsValid")
"""What can be known without a cluster that runs. The others tell of machines and pods."""

_IN_THE_WAY = (
    Reason.FOREIGN_OBJECT,
    Reason.INVALID_MACHINE_CONFIG,
    Reason.MACHINE_CONFIG_FOREIGN,
    Reason.POOL_DOES_NOT_SELECT,
    Reason.POOL_INVALID,
)
"""Why the host configuration or the pods would not come to the DPUs, whatever runs there."""

_NO_DIGEST = "sha256:" + 64 * "0"
"""Of the images that nobody has named: what is shown is complete in shape, and can't be taken for the real one."""


def main(arguments: argparse.Namespace) -> int:
    """Print the objects. Returns 3 where something is in the way of the DPUs."""
    plan = _plan(arguments)
    known = _known(plan, arguments)
    problems = [c for c in known if c.status is not Truth.TRUE]
    # What goes into a file or to `kubectl apply` is whole; what is on a screen is seen by others.
    private_keys = not sys.stdout.isatty() if arguments.private_keys is None else arguments.private_keys
    if arguments.output == "json":
        console.show_document(output.as_json(plan, private_keys=private_keys))
    else:
        # the folder stands for a kubeconfig, which is no news
        told = [c for c in known if c in problems or c.type != "TenantCredentialsValid"]
        console.show_document("".join(output.as_yaml(plan, told, private_keys=private_keys)))
    if not any(obj["kind"] == "DaemonSet" for obj in plan.desired):
        raise _unusable(plan)
    for condition in problems:
        console.warn(f"{condition.type}={condition.status} {condition.reason}: {condition.message}")
    return 3 if problems else 0


def _unusable(plan: TenantPlan) -> UserError:
    """Why there is no DaemonSet."""
    where = "See the conditions with -o json."
    if plan.obstacle is None:
        return UserError("The DaemonSet ovnkube-node can't be made.", where)
    return UserError(plan.obstacle.what, plan.obstacle.hint or where)


def _plan(arguments: argparse.Namespace) -> TenantPlan:
    if arguments.filename and not arguments.tenant:
        raise UserError(
            "The objects of that OVNKubeConfig's tenant are missing.",
            "Name their folder with --tenant, or leave out -f to see the example.",
        )
    with importlib.resources.as_file(importlib.resources.files("dpu_operator") / "examples") as examples:
        config = config_of(Path(arguments.filename) if arguments.filename else examples / "ovnkubeconfig.yaml")
        tenant_dir = Path(arguments.tenant) if arguments.tenant else examples / "tenant-4.20"
        tenant_objects = folder.load(tenant_dir, {config["spec"]["tenantNamespace"], SRIOV_NAMESPACE})
        infra_dir = Path(arguments.infra) if arguments.infra else None if arguments.tenant else examples / "infra"
        spaces = {config["metadata"]["namespace"], INFRA_OVN_NAMESPACE}
        infra_objects = folder.load(infra_dir, spaces) if infra_dir else _assumed(config)
    images = {"agent": f"example.com/dpu-agent@{_NO_DIGEST}", **related_images(os.environ)}
    if not infra_dir:
        images = {"ovnkube": f"example.com/ovnkube@{_NO_DIGEST}", **images}
    tenant = folder.tenant_cluster(tenant_objects, namespace=config["spec"]["tenantNamespace"])
    infra_objects = {**infra_objects, **_no_kubeconfig(config)}
    infra = folder.infra_cluster(
        config,
        infra_objects,
        images=images,
        now=dt.datetime.now(dt.UTC),
        delivery=DELIVERIES[arguments.host_configuration],
    )
    tree = load_tree(os.environ)
    plan = planning.plan(infra, tenant, tree=tree)
    # Judged as if it were applied: that nothing is written yet is no news to somebody who asks what would be.
    applied = {step.ref: step.object for step in plan.steps if isinstance(step, Apply)}
    after = planning.plan(dataclasses.replace(infra, live={**infra.live, **applied}), tenant, tree=tree)
    return dataclasses.replace(plan, conditions=after.conditions)


def _assumed(config: Obj) -> dict[Ref, Obj]:
    """A pool as it usually is, where nothing of the infra cluster is given."""
    name = config["spec"]["poolName"]
    return {Ref(MACHINE_CONFIG_POOL, None, name): pool_state.of_role(name)}


def _no_kubeconfig(config: Obj) -> dict[Ref, Obj]:
    """In place of the pods' kubeconfig: what is made of that one is complete in shape, and no credential is printed."""
    namespace, spec = config["metadata"]["namespace"], config["spec"]
    name = spec.get("nodeKubeConfigFile") or spec["kubeConfigFile"]
    cluster = {"server": "https://api.example.com:6443", "certificate-authority-data": _base64("no certificate\n")}
    kubeconfig = {
        "clusters": [{"name": "example", "cluster": cluster}],
        "users": [{"name": "example", "user": {"token": "no-token"}}],
        "contexts": [{"name": "example", "context": {"cluster": "example", "user": "example"}}],
        "current-context": "example",
    }
    metadata = {"name": name, "namespace": namespace}
    data = {"config": _base64(json.dumps(kubeconfig))}
    ref = Ref(SECRET, namespace, name)
    return {ref: {"apiVersion": "v1", "kind": "Secret", "metadata": metadata, "data": data}}


def _base64(text: str) -> str:
    return base64.b64encode(text.encode()).decode()


def _known(plan: TenantPlan, arguments: argparse.Namespace) -> list[Condition]:
    """What can be judged from what was given."""
    unknown = ("NodesMapped",) if arguments.tenant and not arguments.infra else ()
    return [
        c
        for c in plan.conditions
        if (c.type in _KNOWN and c.type not in unknown)
        or (c.type in ("MachineConfigApplied", "OvnKubeReady") and c.reason in _IN_THE_WAY)
    ]
