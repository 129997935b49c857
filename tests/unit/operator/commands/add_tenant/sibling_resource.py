"""A second resource beside the one that `add-tenant` adds."""

from dpu_operator.model.clusters import TenantKey
from dpu_operator.model.kinds import MACHINE_CONFIG_POOL, NODE
from dpu_operator.model.objects import Ref
from tests.unit.operator.account_tokens import token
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
