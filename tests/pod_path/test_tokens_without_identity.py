"""Without node identity, ovnkube sends its token with every request, so it has to pick up the renewed one."""

import pytest

from tests.cluster import tokens
from tests.pod_path.lab import traffic
from tests.pod_path.lab.renewal import renew_under_traffic
from tests.pod_path.lab.tenant_config import WEBHOOKS
from tools.lab.stage import PODS_SECRET

TENANT_OPTIONS = ("--dpu-credential=token",)


@pytest.fixture
def old_tokens(site, served):
    """Turn off node identity for the rest of the module, and return tokens that expire in ten minutes."""
    site.lab.credentials.install(node_identity=False)
    old = tokens.give_ten_minute_tokens(site)
    site.tenant.delete(*WEBHOOKS)
    site.wait(lambda: "tenant-bootstrap" not in str(site.pods("ovnkube-node")), "the DPU's pod to be replaced")
    traffic.check(site, "without node identity")
    return old


@pytest.mark.long
@pytest.mark.timeout(3 * tokens.TEN_MINUTES)
def test_traffic_survives_expiry_of_the_old_token(site, old_tokens):
    def has_expired():
        return not tokens.is_accepted(site, old_tokens[PODS_SECRET])

    renew_under_traffic(site, old_tokens, has_expired, "without node identity")
