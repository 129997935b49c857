"""What the operator writes on a DPU's Node for each response of the tenant."""

import base64
from unittest.mock import AsyncMock

import pytest

from dpu_operator.apply import certificate_issuer
from dpu_operator.kube.access import Access
from dpu_operator.kube.errors import ApiError, Unreachable
from dpu_operator.model.planned import CertificateOrder
from dpu_shared.node_certificate import ERROR, ISSUED
from tests.unit.operator.certificates import issue, request
from tests.unit.operator.example_world import NOW
from tools.programs.waiting import until

ORDER = CertificateOrder("dpu-0", "dpu-host-0", request())
CERTIFICATE = issue(ORDER.request)


def signed(text):
    return {"status": {"certificate": base64.b64encode(text.encode()).decode()}}


FAILURES = {
    "has not signed": {},
    "(wrong groups)": {"status": {"conditions": [{"type": "Denied", "message": "wrong groups"}]}},
    "no valid certificate": signed(issue(request())),
    "no valid certificate for it": {"status": {"certificate": "é"}},
    "may not impersonate": ApiError(403, "Forbidden", "may not impersonate"),
    "timed out": Unreachable("It timed out."),
}


@pytest.mark.parametrize("message", FAILURES)
async def test_failure_is_reported_and_retried(message, monkeypatch):
    monkeypatch.setattr(certificate_issuer, "PAUSE", 0)
    monkeypatch.setattr(certificate_issuer, "POLLS", (0,))
    infra, tenant, written = AsyncMock(), AsyncMock(), []
    tenant.__aenter__.return_value = tenant
    tenant.create.side_effect = [{}, ApiError(409, "AlreadyExists", "")]
    tenant.get.side_effect = [FAILURES[message], signed(CERTIFICATE)]
    issuer = certificate_issuer.CertificateIssuer(infra, lambda _: tenant, lambda: NOW)

    def record(_node, patch):
        written.append(patch["metadata"]["annotations"])
        if written[-1][ISSUED]:
            issuer.offer([], None)

    infra.merge_patch.side_effect = record
    issuer.offer([ORDER], Access("https://127.0.0.1:1", ""))
    await until(lambda: len(written) == 2)
    await issuer.cancel()
    assert (written[0][ISSUED], message in written[0][ERROR]) == ("", True)
    assert written[1] == {ISSUED: CERTIFICATE, ERROR: ""}
