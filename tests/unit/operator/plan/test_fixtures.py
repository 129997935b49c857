"""Runs the whole plan on the shipped example and on every external tenant folder in DPU_TENANT_FIXTURES."""

import dataclasses
import json

import pytest

from dpu_operator.model.objects import TENANT_NODE_ANNOTATION
from dpu_operator.plan.tenant import ovnkube_conf
from tests import libyaml as yaml
from tests.unit.operator.plan.plan_inputs import (
    EXAMPLES,
    example_infra,
    fixture_folders,
    planned,
    tenant_from,
    with_kubeconfig,
)

FOLDERS = [EXAMPLES / "tenant-4.20", *fixture_folders()]

AS_KEYS = {
    "acl-logging-rate-limit": ("logging", "acl-logging-rate-limit"),
    "disable-forwarding": ("gateway", "disable-forwarding"),
    "disable-snat-multiple-gws": ("gateway", "disable-snat-multiple-gws"),
    "export-ovs-metrics": ("metrics", "export-ovs-metrics"),
    "gateway-mode": ("gateway", "mode"),
    "gateway-interface": ("gateway", "interface"),
    "inactivity-probe": ("default", "inactivity-probe"),
    "metrics-bind-address": ("metrics", "bind-address"),
    "metrics-enable-config-duration": ("metrics", "enable-config-duration"),
    "metrics-enable-pprof": ("metrics", "enable-pprof"),
    "ovn-empty-lb-events": ("kubernetes", "ovn-empty-lb-events"),
    "ovn-metrics-bind-address": ("metrics", "ovn-metrics-bind-address"),
    "gateway-v4-masquerade-subnet": ("gateway", "v4-masquerade-subnet"),
    "gateway-v6-masquerade-subnet": ("gateway", "v6-masquerade-subnet"),
}
BY_SCRIPT = {"init-node", "init-ovnkube-controller", "config-file", "loglevel", "zone"}
# On a DPU these flags would refer to the infra kubelet; see section 4.4.
NOT_ON_A_DPU = {"bootstrap-kubeconfig", "cert-dir", "cert-duration"}


def infra_for(tenant):
    """Return the example's infra cluster with only the DPUs whose hosts exist in this tenant."""
    infra = with_kubeconfig(example_infra(ovnKubeImage="image"))
    hosts = {
        n["metadata"]["name"]
        for n in tenant.nodes
        if "network.operator.openshift.io/dpu-host" in n["metadata"]["labels"]
    }
    nodes = tuple(n for n in infra.nodes if n["metadata"]["annotations"][TENANT_NODE_ANNOTATION] in hosts)
    return dataclasses.replace(infra, nodes=nodes)


@pytest.fixture(params=FOLDERS, ids=lambda path: path.name)
def folder(request):
    return request.param


@pytest.fixture
def plan(folder):
    tenant = tenant_from(folder)
    return planned(tenant, infra_for(tenant))


def test_unmodified_tenant_is_fully_served(plan):
    assert plan.detection.supported, plan.detection.message
    assert plan.desired.problems == ()
    assert plan.desired.keep == frozenset()
    assert plan.names[-1] == "DaemonSet/ovnkube-node"
    assert plan.mapping.problems == {}


@pytest.mark.parametrize("folder", fixture_folders(), ids=lambda path: path.name)
def test_every_cluster_wide_setting_reaches_the_dpu(folder, plan):
    """Each external tenant comes with the flags that its own ovnkube gets. The shipped example has no such record."""
    file = folder / "_expected-flags.json"
    flags = json.loads(file.read_text(encoding="utf-8"))["ovnkube-node"]["ovnkubeArgs"]
    assert flags
    settings = ovnkube_conf.values(
        ovnkube_conf.parse(plan.one("ConfigMap", "ovnkube-config-dpu")["data"]["ovnkube.conf"])
    )
    ours = {word.removeprefix("--").partition("=")[0]: word for word in plan.pod["containers"][-1].get("args", [])}
    for flag in flags:
        name, _, value = flag.removeprefix("--").replace(" ", "=", 1).partition("=")
        if name in BY_SCRIPT | NOT_ON_A_DPU:
            continue
        if name in ours:
            assert ours[name].partition("=")[2] == value, flag
        else:
            key = AS_KEYS.get(name, ("ovnkubernetesfeature", name))
            assert settings.get(key) == (value or "true"), flag


def test_the_objects_are_plain_yaml(plan):
    shown = list(plan.desired.objects)
    assert list(yaml.safe_load_all(yaml.safe_dump_all(shown))) == shown
