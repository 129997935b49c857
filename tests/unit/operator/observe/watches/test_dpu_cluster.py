"""The DPUs' kubeconfig is compared with the tenant, and its token is sent to no other server."""

import base64
import contextlib
import json
from types import SimpleNamespace

import pytest

from dpu_operator.kube.access import Access
from dpu_operator.kube.errors import ApiError, Unreachable
from dpu_operator.observe.watches import dpu_cluster
from tests.unit.operator.hostile_kubeconfigs import jwt

_BODY = jwt({"sub": "system:serviceaccount:a:b", "kubernetes.io": {}}).partition(".")[2]
_HEADER = base64.urlsafe_b64encode(json.dumps({"kid": "key"}).encode()).decode()
TOKEN = Access("https://other.example", "", token=f"{_HEADER}.{_BODY}")
CERTIFICATE = Access("https://other.example", "", client_cert_pem="certificate")


def version(cluster_id):
    return [{"spec": {"clusterID": cluster_id}}], ""


async def compare(monkeypatch, of_dpus, response):
    async def respond(*_, **__):
        if isinstance(response, Exception):
            raise response
        return response

    def client(access, **_):
        assert access is of_dpus is not TOKEN
        return contextlib.nullcontext(SimpleNamespace(list=respond))

    monkeypatch.setattr(dpu_cluster, "Cluster", client)
    return await dpu_cluster.compare(of_dpus, (SimpleNamespace(signing_keys=respond), "tenant"))


@pytest.mark.parametrize(
    ("of_dpus", "response", "differs"),
    [
        (TOKEN, {"newer", "key"}, False),
        (TOKEN, {"another"}, True),
        (TOKEN, ApiError(403, "Forbidden", ""), False),
        (CERTIFICATE, version("tenant"), False),
        (CERTIFICATE, version("other"), True),
        (CERTIFICATE, Unreachable("only the DPUs reach it"), False),
    ],
)
async def test_only_evidence_rejects_a_kubeconfig(monkeypatch, of_dpus, response, differs):
    found = await compare(monkeypatch, of_dpus, response)
    assert (found.done, bool(found.difference)) == (True, differs)


async def test_comparison_waits_for_an_unreachable_tenant(monkeypatch):
    with pytest.raises(Unreachable):
        await compare(monkeypatch, TOKEN, Unreachable("no response"))
