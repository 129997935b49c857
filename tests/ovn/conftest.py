"""Fixtures: a DPU with real Open vSwitch, running pods of the rendered DaemonSets with real OVN."""

import pytest

from tests.ovn import image
from tests.ovn.dpu import Dpu
from tests.ovn.zone import Zone
from tests.unit.operator.plan.plan_inputs import planned


@pytest.fixture(scope="session")
def usr(tmp_path_factory):
    return image.make(tmp_path_factory.mktemp("image"))


@pytest.fixture
def dpu(usr, tmp_path):
    """A DPU with the Open vSwitch database running and no pod."""
    made = Dpu(tmp_path, usr)
    yield made
    made.stop()


@pytest.fixture(scope="session")
def interconnect():
    return planned()


@pytest.fixture
def zone(dpu, interconnect):
    """An interconnect tenant's pod on a mapped DPU. No container is running yet."""
    dpu.start_switch()
    dpu.set_controller_config("unix:/var/run/ovn/ovnsb_db.sock")
    return Zone(dpu, interconnect)
