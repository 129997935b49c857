"""A DPU with a token keeps serving its host while that token is renewed."""

import pytest

from tests.cluster import tokens
from tests.pod_path.lab import traffic
from tests.pod_path.lab.tenant_config import WEBHOOKS
from tools.lab.stage import PODS_SECRET

TENANT_OPTIONS = ("--dpu-credential=token",)

pytestmark = pytest.mark.usefixtures("served")


def renew_under_traffic(site, old, until, when):
    container = site.dpu_container_id()
    with traffic.uninterrupted(site):
        tokens.wait_renewed(site, old, timeout=tokens.TEN_MINUTES)
        site.wait(until, f"the renewal {when}", timeout=2 * tokens.TEN_MINUTES)
    traffic.check_new_pod(site, f"after the renewal {when}")
    assert site.dpu_container_id() == container


@pytest.mark.long
@pytest.mark.timeout(3 * tokens.TEN_MINUTES)
def test_traffic_survives_token_renewals(site):
    def has_new_token():
        return tokens.token(site, PODS_SECRET) in site.in_dpu_pod("sh", "-c", "cat /tenant-bootstrap/*")

    renew_under_traffic(site, tokens.give_aged_tokens(site), has_new_token, "with node identity")

    # Without node identity, ovnkube sends the token with every request.
    site.lab.credentials.install(node_identity=False)
    old = tokens.give_ten_minute_tokens(site)
    site.tenant.delete(*WEBHOOKS)
    site.wait(lambda: "tenant-bootstrap" not in str(site.pods("ovnkube-node")), "the DPU's pod to be replaced")
    traffic.check(site, "without node identity")
    renew_under_traffic(site, old, lambda: not tokens.is_accepted(site, old[PODS_SECRET]), "without node identity")
