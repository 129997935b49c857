"""Inputs for plans: the shipped example's tenant and infra cluster, and a tenant with central OVN."""

import base64
import copy
import dataclasses
import datetime as dt
import os
import pickle
from collections import defaultdict
from functools import cache
from importlib import resources
from pathlib import Path

from dpu_operator.model.clusters import UNSEEN_TENANT, Seen, TenantKey, Visibility
from dpu_operator.model.kinds import MACHINE_CONFIG, SECRET
from dpu_operator.model.objects import Ref
from dpu_operator.observe.clusters import Listing, infra_cluster
from dpu_operator.plan.cluster_identity import tenant_id
from dpu_operator.plan.nodes.mapping import NodeMapping, map_nodes
from dpu_operator.plan.ovnkube.image import ImageChoice, choose
from dpu_operator.plan.ovnkube.namespace_objects import Desired, desired_objects
from dpu_operator.plan.tenant.topology import Detection, detect
from tests import libyaml as yaml

ABSENT = Seen(Visibility.ABSENT)
FORBIDDEN = Seen(Visibility.FORBIDDEN)
EXAMPLES = Path(str(resources.files("dpu_operator") / "examples"))
TENANT_IMAGE = "quay.io/openshift-release-dev/ocp-v4.0-art-dev@sha256:" + "4201" * 16
INFRA_IMAGE = "quay.io/openshift-release-dev/ocp-v4.0-art-dev@sha256:" + "a420" * 16


def seen(obj):
    return Seen(Visibility.PRESENT, obj)


@cache
def _pickled(path):
    return pickle.dumps(list(yaml.safe_load_all(path.read_bytes())))


def objects_in(path):
    """Yield fresh copies of the objects in a file or folder. Parsing is cached: it takes longer than most tests."""
    for each in sorted(path.glob("*.yaml")) if path.is_dir() else (path,):
        yield from pickle.loads(_pickled(each))


def tenant_from(folder):
    """Return a tenant whose watches have all completed their first list."""
    found = list(objects_in(folder))
    objects = {}
    for key in TenantKey:
        same = [
            obj
            for obj in found
            if (obj["apiVersion"], obj["kind"], obj["metadata"]["name"])
            == (key.kind.api_version, key.kind.kind, key.object_name)
        ]
        objects[key] = seen(same[0]) if same else ABSENT
    nodes = tuple(obj for obj in found if obj["kind"] == "Node")
    return dataclasses.replace(UNSEEN_TENANT, objects=objects, nodes=nodes, nodes_visibility=Visibility.PRESENT)


def example_tenant():
    return tenant_from(EXAMPLES / "tenant-4.20")


def with_object(tenant, key, value):
    return dataclasses.replace(
        tenant, objects={**tenant.objects, key: value if isinstance(value, Seen) else seen(value)}
    )


def changed(tenant, key):
    """Return the tenant with a copy of that object, and the copy, which the test may modify."""
    obj = copy.deepcopy(tenant.object(key))
    assert obj is not None
    return with_object(tenant, key, obj), obj


def at_release(tenant, version):
    for key in (TenantKey.NODE_DAEMON_SET, TenantKey.DPU_HOST_DAEMON_SET):
        tenant, obj = changed(tenant, key)
        obj["metadata"]["annotations"]["release.openshift.io/version"] = version
    return tenant


def central_tenant(version="4.13.42"):
    """Return the example's tenant as it would be with central OVN."""
    tenant = at_release(example_tenant(), version)
    tenant, node = changed(tenant, TenantKey.NODE_DAEMON_SET)
    node["spec"]["template"]["spec"]["containers"] = [
        {"name": "ovn-controller", "image": TENANT_IMAGE, "command": ["/bin/bash", "-c", "exec ovn-controller"]},
        {"name": "ovnkube-node", "image": TENANT_IMAGE, "command": ["/bin/bash", "-c", "exec /usr/bin/ovnkube"]},
    ]
    tenant, host = changed(tenant, TenantKey.DPU_HOST_DAEMON_SET)
    host["spec"]["template"]["spec"]["containers"][0]["name"] = "ovnkube-node"
    tenant = with_object(tenant, TenantKey.MASTER_DAEMON_SET, {"metadata": {"name": "ovnkube-master"}})
    tenant = with_object(tenant, TenantKey.DB_SERVICE, {"metadata": {"name": "ovnkube-db"}})
    tenant, config = changed(tenant, TenantKey.OVNKUBE_CONFIG)
    text = config["data"]["ovnkube.conf"].replace("enable-network-segmentation", "enable-egress-ip")
    config["data"]["ovnkube.conf"] = text
    return with_object(
        tenant,
        TenantKey.OVN_CERT,
        {
            "apiVersion": "v1",
            "kind": "Secret",
            "metadata": {"name": "ovn-cert", "namespace": "openshift-ovn-kubernetes"},
            "type": "kubernetes.io/tls",
            "data": {"tls.crt": "bm8gY2VydGlmaWNhdGU=", "tls.key": "bm8ga2V5"},
        },
    )


def single_zone_tenant():
    tenant = at_release(central_tenant(), "4.14.9")
    tenant, node = changed(tenant, TenantKey.NODE_DAEMON_SET)
    node["spec"]["template"]["spec"]["containers"][1]["command"][2] = "exec /usr/bin/ovnkube --enable-interconnect"
    return tenant


def infra_with(config, **fields):
    """Return an infra cluster with only the given fields. Everything else is unobserved."""
    now = dt.datetime(1970, 1, 1, tzinfo=dt.UTC)
    unseen = infra_cluster(defaultdict(Listing), config, others=(), delivery=MACHINE_CONFIG, now=now)
    return dataclasses.replace(unseen, **fields)


def example_infra(**spec):
    (config,) = objects_in(EXAMPLES / "ovnkubeconfig.yaml")
    config["metadata"] |= {"uid": "0b8f2c3a-0000-4000-8000-000000000001", "generation": 1}
    config["spec"] |= spec
    found = list(objects_in(EXAMPLES / "infra"))
    one = {obj["kind"]: obj for obj in found if obj["kind"] != "Node"}
    infra = infra_with(
        config,
        pool=seen(one["MachineConfigPool"]),
        infra_ovnkube=seen(one["DaemonSet"]),
        env_overrides=ABSENT,
        nodes=tuple(obj for obj in found if obj["kind"] == "Node"),
        nodes_visibility=Visibility.PRESENT,
        live_complete=True,
    )
    return with_kubeconfig(infra)


def pods_kubeconfig(name="tenant-kubeconfig", namespace="tenant-1"):
    """Return a Secret with the tenant's kubeconfig, from which that of the DPUs' pods is derived."""
    config = {
        "clusters": [
            {"name": "c", "cluster": {"server": "https://192.0.2.10:6443", "certificate-authority-data": "Y2E="}}
        ],
        "users": [{"name": "u", "user": {"token": "of-the-pods"}}],
        "contexts": [{"name": "x", "context": {"cluster": "c", "user": "u"}}],
        "current-context": "x",
    }
    data = base64.b64encode(yaml.safe_dump(config).encode()).decode()
    metadata = {"name": name, "namespace": namespace}
    return {"apiVersion": "v1", "kind": "Secret", "metadata": metadata, "data": {"config": data}}


def with_kubeconfig(infra):
    name = infra.config["spec"].get("nodeKubeConfigFile", "tenant-kubeconfig")
    secret = pods_kubeconfig(name, infra.namespace)
    return dataclasses.replace(infra, live={**infra.live, Ref(SECRET, infra.namespace, name): secret})


@dataclasses.dataclass(frozen=True)
class Planned:
    detection: Detection
    mapping: NodeMapping
    image: ImageChoice
    desired: Desired

    def one(self, kind, name):
        found = [obj for obj in self.desired.objects if (obj["kind"], obj["metadata"]["name"]) == (kind, name)]
        assert len(found) == 1, f"{kind} {name} occurs {len(found)} times"
        return found[0]

    @property
    def daemon_set(self):
        return self.one("DaemonSet", "ovnkube-node")

    @property
    def pod(self):
        return self.daemon_set["spec"]["template"]["spec"]

    def container(self, name):
        return next(c for c in self.pod["containers"] + self.pod["initContainers"] if c["name"] == name)

    @property
    def names(self):
        return [f"{obj['kind']}/{obj['metadata']['name']}" for obj in self.desired.objects]

    @property
    def reasons(self):
        return [problem.reason for problem in self.desired.problems]


def planned(tenant=None, infra=None, *, last_known=""):
    tenant = tenant or example_tenant()
    infra = infra or example_infra()
    detection = detect(tenant, last_known=last_known)
    mapping = map_nodes(infra.nodes, tenant=tenant, env_overrides=infra.env_overrides)
    image = choose(infra, tenant, detection, infra.nodes)
    desired = desired_objects(infra, tenant, detection, mapping, infra.nodes, image, tenant_id=tenant_id(tenant))
    return Planned(detection, mapping, image, desired)


def has_problem_and_hint(message):
    """Return whether a message states both what is wrong and what to do about it."""
    return (
        message.endswith(".")
        and message[0].isupper() | message[0].isdigit() | message.startswith("dpu-")
        and ". " in message
    )


def fixture_folders():
    """Return the folders of external tenant fixtures, if DPU_TENANT_FIXTURES is set."""
    root = os.environ.get("DPU_TENANT_FIXTURES")
    return sorted(path for path in Path(root).iterdir() if path.is_dir()) if root else []
