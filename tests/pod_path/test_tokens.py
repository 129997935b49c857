"""A DPU with a token keeps serving its host while that token is renewed."""

import pytest

from tests.cluster import tokens
from tests.pod_path.lab.renewal import renew_under_traffic
from tools.lab.stage import PODS_SECRET

TENANT_OPTIONS = ("--dpu-credential=token",)

pytestmark = pytest.mark.usefixtures("served")


@pytest.mark.long
@pytest.mark.timeout(3 * tokens.TEN_MINUTES)
def test_traffic_survives_token_renewal(site):
    def has_new_token():
        return tokens.token(site, PODS_SECRET) in site.in_dpu_pod("sh", "-c", "cat /tenant-bootstrap/*")

    renew_under_traffic(site, tokens.give_aged_tokens(site), has_new_token, "with node identity")
