"""Both clusters before any host is prepared: three mapped DPUs, and their hosts with reported cards."""

import asyncio
import pickle
from functools import cache

from dpu_operator.commands.render import folder
from dpu_operator.hosts import tenant_reader
from dpu_operator.hosts.plan import compose
from dpu_operator.model.kinds import (
    INFRASTRUCTURE,
    MACHINE_CONFIG_POOL,
    MUTATING_WEBHOOK,
    NODE,
    SRIOV_NODE_STATE,
    SRIOV_POLICY,
)
from dpu_operator.model.objects import SRIOV_NAMESPACE, Ref, ref_of
from dpu_operator.observe import snapshot
from tests.unit.operator.api_server import ApiServer
from tests.unit.operator.example_world import EXAMPLES, TENANT_NAMESPACE, example_config
from tests.unit.operator.hosts.sriov_webhook import objection

HOSTS = ("dpu-host-0", "dpu-host-1", "dpu-host-2")
HOST_LABEL = "network.operator.openshift.io/dpu-host"


def obj(kind, name, namespace=None, **content):
    where = {"namespace": namespace} if namespace else {}
    return {"apiVersion": kind.api_version, "kind": kind.kind, "metadata": {"name": name, **where}, **content}


def port(name="ens1f0np0", functions=8, **fields):
    """A port of a BlueField-2, as the SR-IOV network operator reports it."""
    device = {"vendor": "15b3", "deviceID": "a2d6", "pciAddress": "0000:03:00.0"}
    return {"name": name, "totalvfs": functions, **device, **fields}


def policy(name, selector, nic, *, functions=8, resource="vf"):
    spec = {"nodeSelector": selector, "nicSelector": nic, "numVfs": functions, "resourceName": resource}
    return obj(SRIOV_POLICY, name, SRIOV_NAMESPACE, spec=spec)


def copy_of(server):
    """Return a server that shares no object with this one, so that no test can affect another through a cache."""
    other = server.clone()
    objects = pickle.loads(pickle.dumps(list(server.objects.values())))  # several times faster than `deepcopy`
    other.objects = dict(zip(server.objects, objects, strict=True))
    return other


@cache
def _example(name, host):
    return ApiServer(folder.load(EXAMPLES / name).values(), host=host)


class Clusters:
    """Two API servers that a test can change."""

    def __init__(self):
        self.infra = copy_of(_example("infra", "api.infra.example:6443"))
        self.tenant = copy_of(_example("tenant-4.20", "api.tenant.example:6443"))
        self.tenant.put(obj(INFRASTRUCTURE, "cluster", status={"controlPlaneTopology": "HighlyAvailable"}))
        self.tenant.put(
            obj(
                MACHINE_CONFIG_POOL,
                "worker",
                spec={"nodeSelector": {"matchLabels": {"node-role.kubernetes.io/worker": ""}}},
            )
        )
        for host in HOSTS:
            self.label(host, **{HOST_LABEL: None, "node-role.kubernetes.io/dpu-host": None})
            self.cards(host, port())

    def label(self, node, **labels):
        self.tenant.patch_now(Ref(NODE, None, node), {"metadata": {"labels": labels}})

    def spec(self, node, **spec):
        self.tenant.patch_now(Ref(NODE, None, node), {"spec": spec})

    def annotate_dpu(self, dpu, **annotations):
        self.infra.patch_now(Ref(NODE, None, dpu), {"metadata": {"annotations": annotations}})

    def cards(self, node, *ports):
        self.tenant.put(obj(SRIOV_NODE_STATE, node, SRIOV_NAMESPACE, status={"interfaces": list(ports)}))

    def webhook(self, name):
        self.tenant.put(obj(MUTATING_WEBHOOK, "some", webhooks=[{"name": name}]))

    def remove_nodes(self, *nodes):
        for node in nodes:
            self.tenant.remove(Ref(NODE, None, node))

    def observe(self):
        async def both():
            return (
                await snapshot.infra_cluster(self.infra, example_config()),
                await tenant_reader.read_tenant(self.tenant, namespace=TENANT_NAMESPACE),
            )

        return asyncio.run(both())

    def plan(self, **options):
        return compose.plan(*self.observe(), **options)

    def apply(self, found):
        """Apply the objects in order. Return the SR-IOV network operator webhook's rejections by policy name."""
        rejected = {}
        for each in found.objects:
            ref = ref_of(each)
            reason = objection(each, self.tenant.objects) if ref.kind == SRIOV_POLICY else ""
            if reason:
                rejected[ref.name] = reason
            else:
                self.tenant.apply_now(ref, each)
        return rejected
