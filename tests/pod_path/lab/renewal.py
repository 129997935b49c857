"""Checks that the renewal of a DPU's token neither interrupts traffic nor restarts ovnkube."""

from tests.cluster import tokens
from tests.pod_path.lab import traffic


def renew_under_traffic(site, old, until, when):
    container = site.dpu_container_id()
    with traffic.uninterrupted(site):
        tokens.wait_renewed(site, old, timeout=tokens.TEN_MINUTES)
        site.wait(until, f"the renewal {when}", timeout=2 * tokens.TEN_MINUTES)
    traffic.check_new_pod(site, f"after the renewal {when}")
    assert site.dpu_container_id() == container
