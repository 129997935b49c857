"""When the switch to switchdev mode fails, the agent reports the driver's message and does not retry excessively."""

import errno
import os

import pytest

from dpu_agent.config import UPLINK
from dpu_agent.dpu import early
from dpu_shared.host_config import Offload
from tools.programs.waiting import eventually
from tools.virtual_dpu import dpu
from tools.virtual_dpu.qemu.vm import FUNCTIONS, KNOBS

SWITCHDEV = [f"SetSwitchdev {function}" for function in FUNCTIONS]
EARLY = "--stage early --retry-for 0"
BUSY = "mlx5_core: Can't change mode, E-Switch is busy."
RESET = "mlx5_core: Can't change eswitch mode during firmware reset"
OFFLOADS = "mlx5_core: Failed setting eswitch to offloads"
TRAPS = "mlx5_core: Can't change mode while devlink traps are active"
NEVER = [
    pytest.param(
        errno.EINVAL,
        "mlx5_core: Can't change E-Switch mode to switchdev when netdev net namespace has diverged from the devlink's.",
        "back into the network namespace of the DPU",
        id="another namespace",
    ),
    pytest.param(
        errno.EOPNOTSUPP,
        "mlx5_core: Can't change eswitch mode when IPsec SA and/or policies are configured",
        "ip xfrm state flush",
        id="IPsec",
    ),
    pytest.param(
        errno.EINVAL,
        "mlx5_core: Can't set offloads mode, SRIOV legacy not enabled",
        "the ARM side of the card",
        id="not a DPU's function",
    ),
    pytest.param(errno.EOPNOTSUPP, "", "the card's firmware does not support this", id="no word of why"),
    pytest.param(errno.EINVAL, "", "firmware's syndrome", id="firmware"),
]
"""Permanent errors. With `TRAPS`, `RESET`, `OFFLOADS` and `BUSY`, they cover every way that mlx5 rejects the change."""
DEVLINK_EVENTS = 'dpu_agent_events_total{source="devlink"}'


@pytest.fixture(scope="module")
def card(shared_dpu_vm):
    shared_dpu_vm.insert_card()
    dpu.configure(shared_dpu_vm, offload=Offload.DISABLED)
    return shared_dpu_vm


@pytest.fixture
def vm(card):
    """A reset card, a configuration with offload disabled, no bridge and no running agent."""
    card.sh("rm -rf /etc/dpu-host-port")
    yield card
    undo = "".join(
        f"cd {KNOBS}/{function}; echo legacy >mode; echo 1 >host_pf; echo '0 1' >fail_sets; "
        "echo '0 1' >fail_gets; echo 0 >ignore_sets; echo 0 >set_ms; echo 0 >host_pf_late_ms;"
        for function in FUNCTIONS
    )
    card.sh(f"{dpu.STOP}; ovs-vsctl --if-exists del-br br-ex; rm -f {UPLINK} /run/{early.FILE}; {undo} udevadm settle")


def mode_changes(vm, before):
    """Return the number of mode change requests per function since `before`."""
    return [now - then for now, then in zip(dpu.sets(vm), before, strict=True)]


@pytest.mark.long
def test_busy_eswitch_is_reported_and_retried(vm):
    before = dpu.sets(vm)
    vm.knob(0, "fail_sets", (10, errno.EBUSY, BUSY))
    dpu.quick_start(vm)
    document = dpu.status(vm, lambda s: bool(s["failures"]), "the failure")
    assert document["failures"][0]["terminal"] is False
    assert BUSY in document["message"]
    dpu.status(vm, lambda s: s["reason"] == "BridgeAbsent", "the mode to be set")
    assert mode_changes(vm, before) == [11, 1]
    assert dpu.modes(vm) == ["switchdev", "switchdev"]
    assert dpu.metric(vm, 'dpu_agent_steps_failed_total{step="SetSwitchdev"}') == 10


@pytest.mark.parametrize(("number", "text", "remedy"), NEVER)
def test_permanent_error_is_reported_without_retry(vm, number, text, remedy):
    before = dpu.sets(vm)
    vm.knob(0, "fail_sets", (-1, number, text) if text else (-1, number))
    result = dpu.command(vm, "apply --stage early --retry-for 30")
    assert result.rc == 1
    assert (text or os.strerror(number)) in result.stdout
    assert remedy in result.stdout
    assert mode_changes(vm, before) == [1, 1], "the other function does not wait for it"


@pytest.mark.parametrize(("number", "text"), [(errno.EINVAL, OFFLOADS), (errno.EBUSY, RESET)])
def test_transient_error_is_retried(vm, number, text):
    before = dpu.sets(vm)
    vm.knob(0, "fail_sets", (1, number, text))
    result = dpu.apply(vm, "--stage early --retry-for 30")
    assert result.rc == 0
    assert text in result.stderr
    assert mode_changes(vm, before) == [2, 1]


def test_events_do_not_retry_a_permanent_error(vm):
    before = dpu.sets(vm)
    for function in (0, 1):
        vm.knob(function, "fail_sets", (-1, errno.EOPNOTSUPP, TRAPS))
    dpu.quick_start(vm)
    document = dpu.status(vm, lambda s: len(s["failures"]) == 2, "both failures")
    assert (document["state"], document["reason"]) == ("Degraded", "StepFailed")
    assert document["failures"][0]["terminal"] is True
    for output in (document["message"], dpu.get(vm, "/readyz").body, dpu.command(vm, "status").stdout):
        assert TRAPS in output
    assert dpu.get(vm, "/readyz").code == 503
    turns = dpu.metric(vm, "dpu_agent_turns_total")
    vm.sh("for i in $(seq 8); do udevadm trigger --action=change --settle /sys/class/net/p0; done")
    eventually(
        lambda: dpu.metric(vm, "dpu_agent_turns_total") >= turns + 3, "the agent to observe again", timeout=dpu.SOON
    )
    assert mode_changes(vm, before) == [1, 1]
    assert dpu.get(vm, "/livez").code == 200


def test_failing_second_function_does_not_block_the_port(vm):
    vm.knob(1, "fail_sets", (-1, errno.EOPNOTSUPP, TRAPS))
    assert dpu.apply(vm, EARLY).rc == 1
    vm.bridge()
    dpu.quick_start(vm)
    document = dpu.status(vm, lambda s: s["failures"] and len(s["steps"]) == 1, "only the failed step to remain")
    assert [dpu.short(step) for step in document["steps"]] == SWITCHDEV[1:]
    assert dpu.ports(vm) == ["c1pf0hpf", "p0"]
    dpu.status(vm, lambda s: (s["state"], s["reason"]) == ("Ready", "StepFailed"), "a warning")
    assert dpu.get(vm, "/readyz").code == 200


@pytest.mark.parametrize(
    ("knob", "value", "exit_code"),
    [
        pytest.param("fail_sets", (-1, errno.EINVAL, OFFLOADS), 1, marks=pytest.mark.long),
        ("set_ms", 600_000, 2),
        pytest.param("hold_ms", 600_000, 2, marks=pytest.mark.long),
    ],
    ids=["fails", "hangs in its mode change", "is silent"],
)
def test_early_stage_does_not_wait_for_a_known_unused_function(vm, knob, value, exit_code):
    """It would otherwise retry for an hour. `test_boot_time.py` measures the delay."""
    assert dpu.apply(vm, EARLY).rc == 0
    vm.bridge()
    dpu.configured(vm)
    vm.sh(f"ovs-vsctl del-br br-ex; ip link set p0 down; for mode in {KNOBS}/*/mode; do echo legacy >$mode; done")
    vm.knob(1, knob, value)
    try:
        result = vm.run("dpu-agent apply --stage early --retry-for 3600", timeout=120)
        assert (result.rc, vm.mode(0)) == (exit_code, "switchdev"), result.stdout
        vm.bridge()
        dpu.quick_start(vm)
        assert FUNCTIONS[1] in dpu.status(vm, lambda s: s["state"] == "Ready", "a warning")["message"]
        assert dpu.ports(vm) == ["c1pf0hpf", "p0"]
    finally:
        vm.knob(1, knob, (0, 1) if knob == "fail_sets" else 0)
    dpu.ready(vm)
    assert dpu.modes(vm) == ["switchdev", "switchdev"]


def test_hung_uplink_is_not_called_legacy(vm):
    assert dpu.apply(vm, EARLY).rc == 0
    vm.bridge()
    macs = dpu.configured(vm).document["hostPfMacs"]
    vm.sh("ovs-vsctl del-port br-ex c1pf0hpf")
    vm.knob(0, "hold_ms", 600_000)
    try:
        dpu.quick_start(vm)
        vm.sh("ovs-vsctl wait-until interface c1pf0hpf 'ofport>=1'")
        document = dpu.status(vm, lambda s: not s["steps"] and len(s["problems"]) == 1, "only the hang to remain")
        assert (document["reason"], document["hostPfMacs"]) == ("EswitchUnseen", macs)
        assert "switchdev" not in dpu.get(vm, "/readyz").body
    finally:
        vm.knob(0, "hold_ms", 0)
    dpu.ready(vm)


def test_ignored_mode_change_is_retried(vm):
    before = dpu.sets(vm)
    vm.knob(0, "ignore_sets", 1)
    result = dpu.apply(vm, "--stage early --retry-for 30")
    assert result.rc == 0
    assert (
        f"The request to put the eswitch of {FUNCTIONS[0]} into switchdev mode was accepted, but had no effect"
        in result.stderr
    )
    assert mode_changes(vm, before) == [2, 1]


@pytest.mark.long
def test_reverting_mode_is_reported_after_3_resets(vm):
    before = dpu.sets(vm)
    dpu.quick_start(vm)
    for times in (1, 2, 3):
        # Wait until the agent has seen the new mode, or it would treat the change as ignored instead of reverted.
        dpu.grows(vm, 'dpu_agent_steps_done_total{step="SetSwitchdev"}', times)
        vm.knob(1, "revert_ms", 0)
    document = dpu.status(vm, lambda s: bool(s["failures"]), "the report")
    assert (
        f"The agent had to put the eswitch of {FUNCTIONS[1]} into switchdev mode 3 times within 10 min"
        in document["message"]
    )
    assert mode_changes(vm, before) == [1, 3]
    assert dpu.modes(vm) == ["switchdev", "legacy"]


@pytest.mark.long
def test_revert_is_held_only_while_the_host_may_have_traffic(vm):
    assert dpu.apply(vm, EARLY).rc == 0
    vm.bridge()
    dpu.quick_start(vm)
    dpu.ready(vm)
    before = dpu.sets(vm)
    vm.sh("ip link set c1pf1hpf up")
    vm.knob(0, "revert_ms", 0)
    document = dpu.status(vm, lambda s: s["state"] == "RebootRequired", "the reverted mode to be reported")
    assert [dpu.short(step) for step in document["held"]] == SWITCHDEV[:1]
    assert f"put the eswitch of {FUNCTIONS[0]} into switchdev mode" in dpu.get(vm, "/readyz").body
    assert mode_changes(vm, before) == [0, 0]
    vm.sh("ip link set c1pf1hpf down")
    dpu.ready(vm)
    assert "c1pf0hpf" in dpu.ports(vm)


def test_mode_change_waits_for_udev_queue(vm):
    """Otherwise udev would process an older event with the new representor's attributes under the old name."""
    before = dpu.sets(vm)
    vm.sh("udevadm control --stop-exec-queue; udevadm trigger --action=change /sys/class/net/p0")
    eventually(lambda: vm.run("test -e /run/udev/queue").ok, "the event to wait", timeout=dpu.SOON)
    dpu.begin(vm, f"apply {EARLY}", log="/run/waits.log")
    begun = f"put the eswitch of {FUNCTIONS[0]} into switchdev mode …"
    eventually(lambda: begun in vm.run("cat /run/waits.log").stdout, "the step to begin", timeout=dpu.SOON)
    assert mode_changes(vm, before) == [0, 0]
    vm.sh("udevadm control --start-exec-queue")
    eventually(lambda: mode_changes(vm, before) == [1, 1], "both modes to be set", timeout=dpu.SOON)
    eventually(lambda: dpu.EARLY_DONE in vm.run("cat /run/waits.log").stdout, "its end", timeout=dpu.SOON)


def test_early_stage_waits_for_udev_before_it_observes(vm):
    """Its unit does not, so that the imports run while udev is busy."""
    gets = vm.knob_value(0, "gets")
    vm.sh("udevadm control --stop-exec-queue; udevadm trigger --action=change /sys/class/net/p0")
    vm.sh("until [ -e /run/udev/queue ]; do sleep 0.05; done")
    try:
        pid = dpu.begin(vm, "apply --stage early", log="/run/settles.log")
        vm.sh(f"until grep -qs nanosleep /proc/{pid}/stack; do sleep 0.05; done")
        assert vm.knob_value(0, "gets") == gets
    finally:
        vm.sh("udevadm control --start-exec-queue")
    eventually(lambda: dpu.EARLY_DONE in vm.run("cat /run/settles.log").stdout, "its end", timeout=dpu.SOON)


def test_eswitch_without_a_mode_is_configured(vm):
    for function in (0, 1):
        vm.knob(function, "mode", "none")
    result = dpu.dry_run(vm, "--stage early")
    assert result.steps[-2:] == SWITCHDEV
    assert result.document["steps"][-1]["why"].startswith("It has no mode yet")
    assert dpu.apply(vm, EARLY).rc == 0
    assert dpu.modes(vm) == ["switchdev", "switchdev"]


def test_unreadable_function_does_not_block_the_other(vm):
    before = dpu.sets(vm)
    vm.knob(0, "fail_gets", (-1, errno.ENODEV))
    result = dpu.apply(vm, EARLY)
    assert (result.rc, [step for step in result.done if step in SWITCHDEV]) == (1, SWITCHDEV[1:])
    assert f"The eswitch of {FUNCTIONS[0]} cannot be read: No such device (ENODEV)." in result.document["message"]
    for function in (0, 1):
        vm.knob(function, "fail_gets", (-1, errno.EOPNOTSUPP))
    result = dpu.apply(vm, EARLY)
    assert result.rc == 1
    assert set(result.reasons) == {"NotEswitchManager"}
    assert result.document["state"] == "Blocked"
    assert "INTERNAL_CPU_MODEL" in result.document["message"]
    assert mode_changes(vm, before) == [0, 1]
    vm.knob(0, "fail_gets", (2, errno.ENODEV))
    vm.knob(1, "fail_gets", (0, 1))
    assert dpu.apply(vm, "--stage early --retry-for 30").rc == 0, "a device that is only coming is waited for"


def test_late_representors_cause_no_repeated_steps(vm):
    before = dpu.sets(vm)
    for function in (0, 1):
        vm.knob(function, "host_pf_late_ms", 5000)
    dpu.launch(vm)
    eventually(lambda: dpu.modes(vm) == ["switchdev", "switchdev"], "both modes to be set", timeout=dpu.SOON)
    vm.bridge()
    dpu.ready(vm)
    assert "c1pf0hpf" in dpu.ports(vm)
    assert mode_changes(vm, before) == [1, 1]
    assert "dpu_agent_steps_failed_total{" not in dpu.get(vm, "/metrics").body


def test_new_representor_wakes_the_agent(vm):
    for function in (0, 1):
        vm.knob(function, "host_pf", 0)
    dpu.launch(vm)
    document = dpu.status(
        vm,
        lambda s: "HostPfAbsent" in [problem["reason"] for problem in s["problems"]],
        "the agent to miss the host's PFs",
    )
    assert document["state"] == "Progressing"
    assert "show no port for the host's PF, despite being in switchdev mode." in document["message"]
    before = dpu.metric(vm, DEVLINK_EVENTS)
    vm.bridge()
    for function in (0, 1):
        vm.knob(function, "host_pf", 1)
    dpu.ready(vm)
    assert dpu.metric(vm, DEVLINK_EVENTS) > before, "devlink's own event woke it"
    assert "c1pf0hpf" in dpu.ports(vm)


def test_missing_host_pf_lists_causes_and_fixes(vm):
    for function in (0, 1):
        vm.knob(function, "host_pf", 0)
    assert dpu.apply(vm, EARLY).rc == 0
    vm.bridge()
    result = dpu.apply(vm)
    assert result.rc == 1
    assert result.reasons == ["HostPfAbsent"]
    for part in ("no functions", "separated-host mode", "EMBEDDED_CPU(1)"):
        assert part in result.document["message"]
    for function in (0, 1):
        vm.knob(function, "host_pf", 1)
    vm.sh("udevadm settle")
    assert "AddPort br-ex c1pf0hpf" in dpu.apply(vm).done


def test_renamed_representor_keeps_its_name(vm):
    assert dpu.apply(vm, EARLY).rc == 0
    vm.sh("ip link set c1pf0hpf name renamed; udevadm settle")
    vm.bridge()
    assert dpu.configured(vm).done == [
        "NameUplink br-ex p0",
        "SetLink renamed True",
        "AddPort br-ex renamed",
        dpu.RECORD_MAC,
        dpu.INSTALL_SERVICE,
    ]
    assert dpu.ports(vm) == ["p0", "renamed"]


def test_rename_on_bridge_is_repaired_without_a_restart(vm):
    """The kernel datapath keeps the port under its old name, and rejects it when ovs-vswitchd adds the new name."""
    assert dpu.apply(vm, EARLY).rc == 0
    vm.bridge()
    dpu.configured(vm)
    before = vm.sh("pidof ovs-vswitchd; ovs-vsctl get interface c1pf0hpf ofport")
    vm.sh("ip link set c1pf0hpf name inuse; udevadm settle")
    assert dpu.configured(vm).done == ["ReleaseNetdev inuse", "RemovePort br-ex c1pf0hpf", "AddPort br-ex inuse"]
    assert dpu.ports(vm) == ["inuse", "p0"]
    assert vm.sh("pidof ovs-vswitchd; ovs-vsctl get interface inuse ofport") == before


def test_hung_function_stops_neither_repairs_nor_the_console(vm):
    assert dpu.apply(vm, EARLY).rc == 0
    vm.bridge()
    dpu.quick_start(vm)
    macs = dpu.ready(vm)["hostPfMacs"]
    before = dpu.sets(vm)
    silent = f"Function {FUNCTIONS[1]} has not responded since "
    vm.knob(1, "set_ms", 600_000)
    try:
        # Watch the process, because reading a knob would wait for the same lock.
        vm.sh(f"""devlink dev eswitch set pci/{FUNCTIONS[1]} mode switchdev >/dev/null 2>&1 &
            until grep -qs mode_set /proc/$!/stack; do sleep 0.1; done""")
        vm.sh("ovs-vsctl del-port br-ex c1pf0hpf; ovs-vsctl wait-until interface c1pf0hpf 'ofport>=1'")
        document = dpu.status(vm, lambda s: silent in s["message"] and not s["steps"], "the hang to be reported")
        assert document["hostPfMacs"] == macs
        dpu.status(
            vm, lambda s: [each["silent"] for each in s["card"]["functions"]] == [False, True], "a silent function"
        )
        assert dpu.get(vm, "/livez").code == 200
        assert silent in vm.run("dpu-agent apply --dry-run | cat").stdout
        interrupted = vm.run("""set -m; rm -f /run/hung.log; dpu-agent apply --retry-for 3600 >/run/hung.log &
            until grep -qs waiting /run/hung.log; do sleep 0.2; done; kill -INT $!; wait $!""")
        assert interrupted.rc == 130
    finally:
        vm.knob(1, "set_ms", 0)
    dpu.ready(vm)
    assert mode_changes(vm, before) == [0, 1]
