"""A faulty unused port does not hold up the boot. The time is in guest instructions, so load hardly matters."""

import pytest

from tools.bench.figures import AGENT, verdicts
from tools.bench.parts.boot import boot

pytestmark = pytest.mark.long


@pytest.mark.timeout(2400)  # six boots that count instructions
def test_faulty_unused_port_delays_the_host_only_briefly():
    figures, samples = boot(samples=1)
    print(figures, samples)
    assert verdicts(figures, AGENT)["unused_port_seconds"] == "met"
