"""A long churn of short Jobs without a fault. DPU_CHURN_MINUTES sets its duration."""

import os
import time

import pytest

from tests.nodes.node_site import containers
from tests.pod_path.lab import traffic, workloads
from tools.lab.cluster.client import name_of

SECONDS = 60 * float(os.environ.get("DPU_CHURN_MINUTES", "60"))
JOB_SECONDS = 10


def restart_counts(site):
    pods = [*site.infra.list("v1/Pod"), *site.tenant.list("v1/Pod", labels="app!=job")]
    return {(name_of(pod), name): each["restartCount"] for pod in pods for name, each in containers(pod).items()}


@pytest.mark.long
@pytest.mark.timeout(SECONDS + 900)
@pytest.mark.usefixtures("served")
def test_churn_restarts_nothing(site):
    site.wait_ready()
    before = restart_counts(site)
    end = time.monotonic() + SECONDS
    with workloads.churn(site, traffic.ON_WORKER, seconds=JOB_SECONDS):
        while time.monotonic() < end:
            time.sleep(JOB_SECONDS)
            assert restart_counts(site) == before, site.describe()
    site.wait(lambda: not workloads.unfinished_jobs(site), "the last Jobs")

    succeeded = len(workloads.job_pods(site, "status.phase=Succeeded"))
    print(f"{succeeded} Jobs had traffic in {SECONDS / 60:.0f} minutes, and nothing restarted")
    assert [name_of(pod) for pod in workloads.job_pods(site, "status.phase=Failed")] == []
    assert succeeded > SECONDS / JOB_SECONDS / 3
    traffic.check(site, "after the churn")
    site.wait_ready()
