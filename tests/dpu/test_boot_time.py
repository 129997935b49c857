"""The agent's cost at boot stays within its bounds, which are in guest instructions and so independent of load."""

import pytest

from tools.bench.figures import AGENT, verdicts
from tools.bench.parts.boot import boot

pytestmark = pytest.mark.long


@pytest.fixture(scope="module")
def results():
    figures, samples = boot(samples=1)
    print(figures, samples)
    return verdicts(figures, AGENT)


def test_faulty_unused_port_delays_the_host_only_briefly(results):
    assert results["unused_port_seconds"] == "met"


def test_early_stage_costs_little_more_than_its_imports(results):
    assert results["early_ratio"] == "met"
