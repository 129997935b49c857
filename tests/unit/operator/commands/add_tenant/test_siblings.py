"""`add-tenant` in a tenant that has a second OVNKubeConfig."""

import pytest

from dpu_operator.model.clusters import TenantKey
from dpu_operator.model.kinds import MACHINE_CONFIG_POOL, NODE
from dpu_operator.model.objects import Ref
from tests.unit.operator.controller.test_token_renewal import token
from tests.unit.operator.example_world import NOW, example_config
from tests.unit.operator.hosts.unprepared_clusters import obj
from tests.unit.operator.operator_stage import kubeconfig, kubeconfig_secret

SERVER = "https://api.tenant.example:6443"


def add_sibling(site, *, tenant_id=None, account="dpu-operator", server=SERVER):
    """Move the third DPU to the pool of a second resource."""
    site.add_tenant()
    labels = {"node-role.kubernetes.io/second": ""}
    site.infra.put(obj(MACHINE_CONFIG_POOL, "second", spec={"nodeSelector": {"matchLabels": labels}}))
    for value in (None, labels):
        site.infra.patch_now(Ref(NODE, None, "dpu-2"), {"metadata": {"labels": value}})
    own_id = site.tenant.objects[TenantKey.CLUSTER_VERSION.ref("")]["spec"]["clusterID"]
    config = example_config() | {"status": {"tenantID": tenant_id or own_id}}
    config["spec"]["poolName"] = "second"
    for each in (config, kubeconfig_secret(kubeconfig(server, token(account, NOW)))):
        site.infra.put(each | {"metadata": {"name": each["metadata"]["name"], "namespace": "tenant-2"}})


@pytest.mark.parametrize(("tenant_id", "reported"), [(None, False), ("another", True)])
def test_siblings_host_is_not_reported_as_unused(site, tenant_id, reported):
    add_sibling(site, tenant_id=tenant_id)
    assert ("may act for dpu-host-2, but no DPU" in site.add_tenant()) == reported


@pytest.mark.parametrize(("server", "option"), [(SERVER, ""), ("https://b.example:1", " --server https://b.example:1")])
def test_revocation_prints_the_siblings_command(site, server, option):
    add_sibling(site, server=server)
    assert "tenant-2" not in site.add_tenant()
    assert (
        "kubectl get ovnkubeconfig cluster -n tenant-2 --context 'my infra' -o yaml | "
        f"dpu-operator add-tenant -f - --infra-context 'my infra' --tenant-kubeconfig admin{option} --yes\n"
    ) in site.add_tenant("--revoke", "--infra-context=my infra")


@pytest.mark.parametrize("other", [{"tenant_id": "another"}, {"account": "its-own"}], ids=str)
def test_resource_that_keeps_its_tokens_is_not_named(site, other):
    add_sibling(site, **other)
    assert "tenant-2" not in site.add_tenant("--revoke")
