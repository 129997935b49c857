"""The validation that the operator's client leaves to the API server on apply."""

import pytest

from dpu_operator.kube.client import ApiError, Cluster
from dpu_operator.kube.kubeconfig.vetting import vet
from dpu_operator.model.kinds import CONFIG_MAP, MACHINE_CONFIG, SERVICE_ACCOUNT
from dpu_operator.model.objects import Ref


@pytest.mark.parametrize(
    ("kind", "part"),
    [(CONFIG_MAP, None), (SERVICE_ACCOUNT, "metadata"), (MACHINE_CONFIG, "metadata"), (MACHINE_CONFIG, "spec")],
)
async def test_unknown_field_is_rejected_not_dropped(installed, kind, part):
    ref = Ref(kind, "tenant-1" if kind.namespaced else None, "never-made")
    obj = {"apiVersion": kind.api_version, "kind": kind.kind, "metadata": {"name": ref.name}}
    # Use an administrator, because the admission policy rejects this name for the operator.
    async with Cluster(vet(installed.lab.infra.admin_kubeconfig.read_bytes())) as cluster:
        assert (await cluster.apply(ref, obj, dry_run=True))["metadata"]["name"] == ref.name
        (obj.setdefault(part, {}) if part else obj)["misspelt"] = "x"
        with pytest.raises(ApiError, match="misspelt"):
            await cluster.apply(ref, obj, dry_run=True)
