"""docs/one-card.md on a card in NVIDIA's layout: the commands are useful, and change nothing."""

import pytest

from tests.unit.docpages import blocks, page, section
from tools.virtual_dpu import dpu, stock
from tools.virtual_dpu.qemu.vm import WIRE_ADDRESS

NOT_COMPARED = (
    # The database file also has the counters that ovs-vswitchd writes. Its configuration is compared row by row.
    "/etc/openvswitch",
    "/var/lib/openvswitch",
    "/var/lib/systemd",
    # Open vSwitch's Python client calls `uuid.uuid1`, for which libuuid stores its clock here.
    "/var/lib/libuuid",
)


@pytest.fixture(scope="module")
def card(shared_dpu_vm):
    stock.set_up(shared_dpu_vm)
    assert dpu.host_reaches_wire(shared_dpu_vm)
    return shared_dpu_vm


@pytest.fixture(autouse=True)
def _nothing_changes(card):
    before = state(card)
    yield
    assert state(card) ^ before == set()
    assert dpu.host_reaches_wire(card)


def state(vm):
    """Return lines for Open vSwitch's configuration and process, the card's modes, the links, and the files."""
    busy = " -o ".join(f"-path {path}" for path in NOT_COMPARED)
    system = vm.sh(f"""pidof ovs-vswitchd; ip -details link; ip -4 address; ip -4 route; devlink port
        find /etc /usr/local /var/lib /run/udev/rules.d /run/systemd/system \\( {busy} \\) -prune \\
            -o -printf '%p %s %T@\\n' 2>&1 | sort""")
    return {*dpu.database(vm).splitlines(), *system.splitlines(), f"{dpu.modes(vm)} after {dpu.sets(vm)} changes"}


def test_dry_run_and_its_replay_assume_the_defaults(card, tmp_path):
    here = dpu.dry_run(card)
    assert (here.rc, here.reasons, here.held) == (2, ["ConfigMissing"], [])
    assert here.document["defaultsAssumed"]
    assert "NameUplink ovsbr1 p0" in here.steps
    assert {step["disruption"] for step in here.document["steps"]} == {"None"}
    assert dpu.elsewhere(dpu.command(card, "observe -o json").stdout, tmp_path) == here


def test_status_shows_the_card(card):
    result = dpu.run_json(card, "status")
    status = result.document
    assert (result.rc, status["state"], status["reason"]) == (1, "Blocked", "ConfigMissing")
    assert "the defaults are assumed: bridge ovsbr1" in status["message"]
    assert status["card"]["uplink"]["name"] == "p0"
    assert status["hardwareOffload"] is not None


def test_apply_refuses(card):
    result = dpu.apply(card)
    assert (result.rc, result.reasons, result.done) == (1, ["ConfigMissing"], [])
    assert not result.document["defaultsAssumed"]


@pytest.mark.long
def test_commands_print_what_the_page_shows(card):
    for heading in ("## 2. See the card", "## 3. See what the agent would change"):
        (_, command), (_, shown) = blocks(section(page("one-card.md"), heading))
        # Idle flows expire within seconds, so the host pings meanwhile, as on the page.
        script = f"""ip netns exec host ping -q {WIRE_ADDRESS} >/dev/null &
            {command.replace("sudo ", "")}
            kill $!"""
        printed = card.run(script, timeout=300)
        for part in shown.split("…"):
            assert " ".join(part.split()) in " ".join(printed.stdout.split())
    ((_, command),) = blocks(section(page("one-card.md"), "## 4. Send us the result"))
    assert '"ovsbr1"' in card.sh(f"cd /run; {command.strip().replace('sudo ', '')}; cat dpu.json; rm dpu.json")
