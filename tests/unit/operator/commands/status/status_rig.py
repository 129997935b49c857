"""Runs `dpu-operator status` against an infra cluster and three tenants in memory."""

import copy
import datetime as dt
import json
import re
from functools import cache

from dpu_operator.commands.status import fleet_reader, status
from dpu_operator.commands.status.options import StatusOptions
from dpu_operator.kube.leader import PLACE
from dpu_operator.model.kinds import NODE
from dpu_operator.model.objects import Ref
from dpu_shared import node_report
from tests.unit.operator.api_server import ApiServer
from tests.unit.operator.example_world import healthy
from tests.unit.operator.hosts.unprepared_clusters import copy_of
from tests.unit.operator.operator_stage import kubeconfig, kubeconfig_secret, tenant_objects
from tests.unit.operator.plan.partial.fleet_events import merged

SPACES = ("tenant-1", "tenant-2", "tenant-3")


def pod(space, dpu):
    """Return a healthy pod of the DaemonSet's current revision."""
    turned = {"status": "True", "lastTransitionTime": "2026-05-20T11:00:00Z"}
    return {
        "apiVersion": "v1",
        "kind": "Pod",
        "metadata": {
            "name": f"ovnkube-node-{dpu}",
            "namespace": space,
            "labels": {"app": "ovnkube-node", "controller-revision-hash": "1"},
        },
        "spec": {"nodeName": dpu},
        "status": {
            "phase": "Running",
            "conditions": [{"type": kind, **turned} for kind in ("PodScheduled", "Ready")],
            "containerStatuses": [{"name": "ovnkube-controller", "ready": True, "restartCount": 0}],
        },
    }


def now():
    return dt.datetime.now(dt.UTC).isoformat()


def renamed(obj, space):
    """Return the same object for another tenant, which has its own pool."""
    text = json.dumps(obj).replace("tenant-1", space).replace('"dpu"', f'"{space}"')
    text = re.sub(r"\bdpu-(?=[0-9])", f"{space}-dpu-", text)
    return json.loads(text.replace("node-role.kubernetes.io/dpu", f"node-role.kubernetes.io/{space}"))


@cache
def example_tenant_server():
    return ApiServer(tenant_objects())


class Clusters:
    """The infra cluster and three tenants, all healthy."""

    def __init__(self, monkeypatch):
        world = healthy()
        for ref in world.nodes():
            world.server.patch_now(ref, {"metadata": {"annotations": {node_report.TIME: now()}}})
        example = [world.config, *world.server.objects.values()]
        self.infra = ApiServer([
            *(renamed({"apiVersion": "dpu.openshift.io/v1", "kind": "OVNKubeConfig"} | obj, space)
              for space in SPACES for obj in example),
            *(renamed(pod(space, ref.name), space) for space in SPACES for ref in world.nodes()),
            {"apiVersion": "coordination.k8s.io/v1", "kind": "Lease",
             "metadata": {"name": PLACE.name, "namespace": PLACE.namespace},
             "spec": {"holderIdentity": "operators/pod/1", "renewTime": now()}},
        ])  # fmt: skip
        self.tenants = {}
        for space in SPACES:
            secret = kubeconfig_secret(kubeconfig(f"https://{space}.example:6443"))
            secret["metadata"]["namespace"] = space
            self.infra.put(secret)
            self.tenants[f"{space}.example:6443"] = copy_of(example_tenant_server())
        monkeypatch.setattr(status, "infra_access", lambda *_: None)
        monkeypatch.setattr(status, "Cluster", lambda _: self.infra)
        monkeypatch.setattr(fleet_reader, "Cluster", lambda access, **_: self.tenants[access.host])

    def tenant(self, space):
        return self.tenants[f"{space}.example:6443"]

    def edit(self, ref, change):
        obj = copy.deepcopy(self.infra.objects[ref])
        change(obj)
        self.infra.put(obj)


async def run_status(capsys, **given):
    code = await status._show(StatusOptions(**given))
    captured = capsys.readouterr()
    return code, captured.out, captured.err


def patch_host(clusters, space, patch):
    tenant = clusters.tenant(space)
    tenant.put(merged(tenant.objects[Ref(NODE, None, "dpu-host-1")], patch))
