"""Pytest fixtures for the virtual DPU. Import them in a conftest.py with `from tests.dpu.dpu_fixtures import …`.

`dpu_vm` gives each test a clean DPU. `shared_dpu_vm` is shared by a module's tests, and `running_dpu_vm` also has a
card and a running agent. These two are reused across modules, because a newly restored machine is slow until QEMU has
translated its code. If the machine does not start, the fixtures fail; they never skip.
"""

from contextlib import contextmanager
from dataclasses import dataclass

import pytest

from tools.programs.errors import LabError
from tools.virtual_dpu.dpu import as_new, get, going, quick_start, ready
from tools.virtual_dpu.qemu.vm import DpuVm


@dataclass
class Place:
    """The session's virtual DPU, and the module that is currently using it."""

    vm: DpuVm
    config: pytest.Config
    module: str | None = None
    reliable: bool = False
    """Whether the machine is running and can be reset without restoring the snapshot."""
    configured: bool = False
    """Whether the machine is in the state that `running_dpu_vm` provides."""

    def start(self):
        """Start a clean machine. Output capture is disabled so that progress of a long build or wait is visible."""
        self.reliable = self.configured = False
        capture = self.config.pluginmanager.getplugin("capturemanager")
        if capture is None:
            self.vm.cold()
        else:
            with capture.global_and_fixture_disabled():
                self.vm.cold()

    @contextmanager
    def lent(self, request, *, running):
        """Lend the machine to one module, either clean or with a running agent."""
        self.module = request.node.nodeid.partition("::")[0]
        if not (running and self.configured and _well(self.vm)):
            if self.reliable and not self.configured:
                as_new(self.vm)
                # The guest's Open vSwitch 3.1.0 remembers the tc rules of a card that was removed under traffic, and
                # may then be unable to delete the next card's. 3.1.1 fixes that (lib/netdev-offload-tc.c,
                # `del_filter_and_ufid_mapping`).
                self.vm.sh("systemctl restart ovs-vswitchd", timeout=120)
            else:
                self.start()
            if running:
                going(self.vm)
        self.reliable = self.configured = False
        failed = request.session.testsfailed
        yield self.vm
        self.reliable = request.session.testsfailed == failed and not self.vm.rebooted
        self.configured = running and self.reliable
        self.module = None


_shared = []


@pytest.fixture(scope="session")
def dpu_place(pytestconfig):
    """The session's `Place`. The machine is not started yet."""
    if _shared:
        # Another conftest.py has also imported this fixture and owns the machine.
        yield _shared[0]
        return
    place = Place(DpuVm(), pytestconfig)
    _shared.append(place)
    try:
        yield place
    finally:
        _shared.remove(place)
        place.vm.remove()


@pytest.fixture
def dpu_vm(dpu_place, request):
    """A DPU for this test only: booted, with OVS running and no card."""
    if dpu_place.module == request.node.nodeid.partition("::")[0]:
        pytest.fail(
            "This module shares one DPU by shared_dpu_vm, which dpu_vm would take away. Use one of them in a module."
        )
    dpu_place.start()
    yield dpu_place.vm
    dpu_place.vm.stop()


@pytest.fixture(scope="module")
def shared_dpu_vm(dpu_place, request):
    """A DPU shared by a module's tests: booted, with OVS running and no card."""
    with dpu_place.lent(request, running=False) as vm:
        yield vm


@pytest.fixture(scope="module")
def running_dpu_vm(dpu_place, request):
    """A configured DPU with a running agent, host side and wire side. It is reused if it is still healthy.

    Modules must repair what they break. br-ex may have extra ports, and Open vSwitch extra bridges.
    """
    with dpu_place.lent(request, running=True) as vm:
        yield vm


def _well(vm):
    try:
        if not get(vm, "/livez").code:
            quick_start(vm)
        return bool(ready(vm)["ready"])
    except LabError:
        return False


def describe(vm):
    """Return report sections with the guest's logs, for a failed test."""
    if not vm.running:
        return [("the virtual DPU's console", vm.console_tail())]
    journal = vm.run("journalctl --boot --no-pager --lines=60 --output=short-monotonic; dmesg | tail -n 25", timeout=20)
    return [("the virtual DPU's journal and kernel log", journal.stdout), ("its console", vm.console_tail())]
