"""The entry point of `dpu-operator render`: load the folders, run the plan, and print it."""

import base64
import dataclasses
import datetime as dt
import importlib.resources
import json
import os
import sys
from pathlib import Path

from dpu_operator.commands.files.resource_file import load_config
from dpu_operator.commands.render import folder, output
from dpu_operator.commands.render.options import RenderOptions
from dpu_operator.model.kinds import DELIVERIES, MACHINE_CONFIG_POOL, SECRET, Obj
from dpu_operator.model.objects import SRIOV_NAMESPACE, Ref
from dpu_operator.model.planned import Apply, Condition, TenantPlan, Truth
from dpu_operator.model.reasons import Reason
from dpu_operator.model.spec import ResourceSpec
from dpu_operator.observe.related_images import related_images
from dpu_operator.observe.scope import INFRA_OVN_NAMESPACE
from dpu_operator.observe.systemd_tree import load_tree
from dpu_operator.plan import compose
from dpu_operator.plan.delivery import pool_state
from dpu_shared import console
from dpu_shared.errors import UserError

_OFFLINE_CONDITIONS = ("TenantObjectsSynced", "NodesMapped", "VersionAligned", "TenantCredentialsValid")
"""The conditions that can be evaluated without a live cluster. The others depend on machines and pods."""

_BLOCKING_REASONS = (
    Reason.FOREIGN_OBJECT,
    Reason.INVALID_MACHINE_CONFIG,
    Reason.MACHINE_CONFIG_FOREIGN,
    Reason.POOL_DOES_NOT_SELECT,
    Reason.POOL_INVALID,
)
"""Reasons that block the host configuration or the pods, regardless of what is running on the DPUs."""

_PLACEHOLDER_DIGEST = "sha256:" + 64 * "0"
"""The digest of placeholder images. It has a valid format, but cannot be mistaken for a real one."""


def main(options: RenderOptions) -> int:
    """Print the objects. Return 3 if a problem would keep the DPUs from running."""
    plan = _plan(options)
    known = _offline_conditions(plan, options)
    problems = [c for c in known if c.status is not Truth.TRUE]
    # Files and `kubectl apply` need the keys, but other people may see a terminal.
    private_keys = not sys.stdout.isatty() if options.private_keys is None else options.private_keys
    if options.output == "json":
        console.show_document(output.as_json(plan, private_keys=private_keys))
    else:
        # The folder replaces the kubeconfig, so valid credentials are not worth reporting.
        shown = [c for c in known if c in problems or c.type != "TenantCredentialsValid"]
        console.show_document("".join(output.as_yaml(plan, shown, private_keys=private_keys)))
    if not any(obj["kind"] == "DaemonSet" for obj in plan.desired):
        raise _missing_daemonset_error(plan)
    for condition in problems:
        console.warn(f"{condition.type}={condition.status} {condition.reason}: {condition.message}")
    return 3 if problems else 0


def _missing_daemonset_error(plan: TenantPlan) -> UserError:
    """Return an error that explains why the plan has no DaemonSet."""
    where = "See the conditions with -o json."
    if plan.obstacle is None:
        return UserError("The DaemonSet ovnkube-node cannot be rendered.", where)
    return UserError(plan.obstacle.what, plan.obstacle.hint or where)


def _plan(options: RenderOptions) -> TenantPlan:
    if options.filename and not options.tenant:
        raise UserError(
            "The objects of that OVNKubeConfig's tenant are missing.",
            "Name their folder with --tenant-dir, or leave out -f to see the example.",
        )
    with importlib.resources.as_file(importlib.resources.files("dpu_operator") / "examples") as examples:
        config = load_config(Path(options.filename) if options.filename else examples / "ovnkubeconfig.yaml")
        tenant_dir = Path(options.tenant) if options.tenant else examples / "tenant-4.20"
        tenant_objects = folder.load(tenant_dir, {ResourceSpec.of(config).tenant_namespace, SRIOV_NAMESPACE})
        infra_dir = Path(options.infra) if options.infra else None if options.tenant else examples / "infra"
        spaces = {config["metadata"]["namespace"], INFRA_OVN_NAMESPACE}
        infra_objects = folder.load(infra_dir, spaces) if infra_dir else _default_pool(config)
    images = {"agent": f"example.com/dpu-agent@{_PLACEHOLDER_DIGEST}", **related_images(os.environ)}
    if not infra_dir:
        images = {"ovnkube": f"example.com/ovnkube@{_PLACEHOLDER_DIGEST}", **images}
    tenant = folder.tenant_cluster(tenant_objects, namespace=ResourceSpec.of(config).tenant_namespace)
    infra_objects = {**infra_objects, **_placeholder_kubeconfig(config)}
    infra = folder.infra_cluster(
        config,
        infra_objects,
        images=images,
        now=dt.datetime.now(dt.UTC),
        delivery=DELIVERIES[options.host_configuration],
    )
    tree = load_tree(os.environ)
    plan = compose.plan(infra, tenant, tree=tree)
    # Evaluate the conditions as if the plan had been applied. Otherwise they would only report missing objects.
    applied = {step.ref: step.object for step in plan.steps if isinstance(step, Apply)}
    after = compose.plan(dataclasses.replace(infra, live={**infra.live, **applied}), tenant, tree=tree)
    return dataclasses.replace(plan, conditions=after.conditions)


def _default_pool(config: Obj) -> dict[Ref, Obj]:
    """Return a typical MachineConfigPool, for use without --infra-dir."""
    name = ResourceSpec.of(config).pool_name
    return {Ref(MACHINE_CONFIG_POOL, None, name): pool_state.of_role(name)}


def _placeholder_kubeconfig(config: Obj) -> dict[Ref, Obj]:
    """Return a placeholder for the pods' kubeconfig Secret, so the output is complete but has no real credentials."""
    namespace = config["metadata"]["namespace"]
    name = ResourceSpec.of(config).dpus_secret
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


def _offline_conditions(plan: TenantPlan, options: RenderOptions) -> list[Condition]:
    """Return the conditions that can be evaluated from the given folders."""
    unknown = ("NodesMapped",) if options.tenant and not options.infra else ()
    return [
        c
        for c in plan.conditions
        if (c.type in _OFFLINE_CONDITIONS and c.type not in unknown)
        or (c.type in ("MachineConfigApplied", "OvnKubeReady") and c.reason in _BLOCKING_REASONS)
    ]
