"""From a MachineConfig to a configured DPU and back, with real boots, a real registry and the real agent image."""

from contextlib import contextmanager

import pytest

from dpu_shared import node_report
from dpu_shared.host_config import PATH, HostConfig, Mode
from dpu_shared.node_report import State
from tests.cluster import health
from tests.cluster.host_drains import GATES, HOSTS, SHOP, cordoned, held, pods_on, run_pod
from tests.cluster.spaces import is_observed
from tools.images.archives import agent_archive
from tools.images.registry_server import digest_of, plain_registry, renamed
from tools.lab.cluster.client import name_of
from tools.lab.kubelets import faults
from tools.lab.kubelets.runner import start_kubelets
from tools.lab.lab import DPUS, POOL, Lab
from tools.lab.stage import Stage, config
from tools.programs.waiting import eventually, slowness
from tools.virtual_dpu import dpu
from tools.virtual_dpu.member import AT_BOOT, Member
from tools.virtual_dpu.qemu.vm import BRIDGE_ADDRESS, FUNCTIONS, KNOBS

pytestmark = pytest.mark.long

LONG = 150.0
"""Timeout in seconds, long enough for an emulated CPU to pull and unpack the image."""
TREES = "/var/lib/dpu-network-operator/trees"
ROOM = 40 * 2**20
"""Free disk space in bytes: enough to pull an image whose layers are `KEPT`, but not to unpack the agent."""
IMAGES = "/var/lib/containers/storage"
KEPT = "localhost/kept"
"""An extra tag that keeps the agent image's layers on the machine.

Pulling them takes an emulated CPU half a minute, so only one test and `make demo DPU=vm` do it.
"""
NO_TIMEOUT = "/usr/lib/systemd/system/dpu-agent-boot.service.d/emulated.conf"
"""On a busy machine, an emulated CPU spends 50 s of the unit's 85 s on loading the agent."""


@pytest.fixture(scope="module")
def member(shared_dpu_vm, tmp_path_factory):
    """A DPU without any MachineConfig yet."""
    with plain_registry(tmp_path_factory.mktemp("registry")) as registry:
        made = Member(shared_dpu_vm, registry)
        made.furnish()
        made.vm.write(NO_TIMEOUT, "[Service]\nTimeoutStartSec=infinity\n")
        yield made


@contextmanager
def emptied_image_store(vm):
    """Empty the image store during the block, as crio-wipe or the kubelet may."""
    vm.sh(f"mv {IMAGES} {IMAGES}.kept")
    yield
    vm.sh(f"rm -rf {IMAGES} && mv {IMAGES}.kept {IMAGES}")


def shown(vm, unit, name):
    """Return a property of a systemd unit."""
    return vm.sh(f"systemctl show --value --property={name} {unit}").strip()


def test_machine_config_alone_installs_the_agent(member):
    vm = member.vm
    member.registry.stop()
    member.configure(digest_of(agent_archive()))
    member.boot()
    # The boot has finished without a registry, and the pull is being retried.
    assert shown(vm, "dpu-agent-boot", "ConditionResult") == "no"
    dpu.wait_for_log(vm, "dpu-agent-image", "can't be pulled")
    assert "The agent is not on this machine yet." in vm.run("/usr/local/bin/dpu-agent status").stderr
    assert not dpu.host_reaches_wire(vm, seconds=2)
    member.registry.start()
    member.registry.archive("dpu-agent", agent_archive())
    name = member.image(digest_of(agent_archive()))
    # Nothing polls during the pull, because that would take most of the emulated CPU.
    vm.sh(f"systemd-run --path-property=PathExists={TREES}/new --remain-after-exit podman tag {name} {KEPT}")
    dpu.wait_for_log(vm, "dpu-agent-image", "is in place", timeout=LONG)
    # The host has had no port in this boot, so nothing waits for the next one.
    dpu.ready(vm)
    assert dpu.sets(vm) == [1, 1]
    dpu.pings(vm)


@pytest.mark.parametrize("bus", ["pci", "auxiliary"])
def test_boot_needs_no_registry_images_or_clock(member, bus):
    """`bus` is that of the uplink's devlink instance. The later tests keep the last one."""
    vm = member.vm
    member.registry.stop()
    vm.write("/etc/card-parameters", f"CARD=auxiliary={int(bus == 'auxiliary')}\n")
    vm.write(AT_BOOT, "date --set=@1000\n")
    with emptied_image_store(vm):
        member.boot()
        assert "1970-01-01" in shown(vm, "dpu-agent-boot", "ExecMainStartTimestamp"), "the time comes later, as by NTP"
        assert shown(vm, "dpu-agent-boot", "Result") == "success"
        assert dpu.sets(vm) == [1, 1], "once each, by the early stage"
        after, before = (
            int(shown(vm, unit, name))
            for unit, name in (
                ("dpu-agent-boot", "ExecMainExitTimestampMonotonic"),
                ("ovs-vswitchd", "ExecMainStartTimestampMonotonic"),
            )
        )
        assert after < before, "Open vSwitch starts when the mode has been changed"
        dpu.ready(vm)
    assert vm.sh("devlink port show p0").startswith(f"{bus}/")
    assert dpu.ports(vm) == ["c1pf0hpf", "p0"]
    dpu.pings(vm)


@pytest.fixture
def stage(member, tmp_path):
    """The DPU is in a pool of three, with host draining enabled.

    The pool is paused before our MachineConfig rolls out.
    """
    with Lab(tmp_path) as lab:
        stage = Stage(lab, tmp_path, env={"RELATED_IMAGE_AGENT": member.image(digest_of(agent_archive()))})
        stage.install()
        stage.tenant_namespace()
        start_kubelets(lab.tenant, all_nodes=True)
        lab.tenant.admin.apply({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": SHOP}})
        lab.credentials.install(maintenance=True)
        for node, host in zip(DPUS, HOSTS, strict=True):
            notes = {"dpu.openshift.io/tenant-node": host}
            lab.infra.admin.patch("v1/Node", node, {"metadata": {"annotations": notes}})
        lab.mco.pause(POOL)
        member.join(lab.infra, DPUS[0])
        lab.infra.admin.create(config(maintenance={"drainHosts": "Enabled"}))
        stage.process.start()
        try:
            stage.wait_condition(GATES, "True", timeout=LONG)
            yield stage
        finally:
            member.leave()
            stage.process.terminate()
            member.vm.sh("rm /var/lib/kubelet/kubeconfig")


def test_host_is_drained_during_dpu_reboot(member, stage):
    admin, node, host, boot = stage.lab.infra.admin, DPUS[0], HOSTS[0], member.vm.boot_id()
    before = []

    def ovnkube_starts(hold):
        """Hold or release the simulated ovnkube pod, which would otherwise stay ready during the reboot."""
        (pod,) = admin.list("v1/Pod", "tenant-1", labels="app=ovnkube-node", fields=f"spec.nodeName={node}")
        admin.patch("v1/Pod", name_of(pod), {"metadata": {"annotations": {faults.HOLD: hold}}}, "tenant-1")

    def reboots(_):
        """Record the state just before the reboot."""
        before.append((member.vm.boot_id(), cordoned(stage, host), pods_on(stage, host)))
        ovnkube_starts("true")

    def configured():
        """Return whether the DPU is back and Ready in its new boot. Until then, assert that the host stays cordoned."""
        assert not before or (held(stage, host) and cordoned(stage, host))
        item = admin.get("v1/Node", node)
        report, now = node_report.parse(item["metadata"]["annotations"]), item["status"]["nodeInfo"]["bootID"]
        back = now != boot and not item["spec"].get("unschedulable")
        return back and report is not None and (report.state, report.boot_id) == (State.READY, now)

    run_pod(stage, host)
    member.follow(stage.lab.infra, node, reboots)
    stage.lab.mco.pause(POOL, paused=False)
    eventually(configured, "the DPU to be configured after its reboot", timeout=LONG, every=0.5)
    assert before == [(boot, True, [])]
    health.new_generation(stage, stage.resource())
    stage.wait(lambda: is_observed(stage.resource()), "the operator to reconcile")
    assert held(stage, host), "its ovnkube-node is not ready"
    ovnkube_starts(None)
    stage.wait(lambda: not held(stage, host), "the host to be given back")
    assert not cordoned(stage, host)


def test_saved_observation_is_found_by_relative_path(member):
    saved = member.vm.run("cd /root; PATH=/usr/local/bin:$PATH; dpu-agent observe -o json >a; dpu-agent plan --from a")
    assert (saved.rc, saved.stderr) == (0, ""), saved.stdout


def test_network_manager_ignores_representors(member):
    vm = member.vm

    def managed():
        lines = vm.sh("nmcli --terse --fields DEVICE,STATE device").splitlines()
        return {name for name, state in (line.rsplit(":", 1) for line in lines) if state != "unmanaged"}

    for _ in range(2):
        vm.sh("systemctl restart NetworkManager")
        eventually(lambda: "p1" in managed(), "it to manage what it may", timeout=dpu.SOON)
        assert not [name for name in managed() if name.startswith("c1pf")]
        dpu.pings(vm)
    vm.sh("systemctl stop NetworkManager")


def test_update_and_rollback_need_no_reboot(member):
    vm, first = member.vm, digest_of(agent_archive())
    boot, place = vm.boot_id(), tree(vm)
    member.registry.start()
    report_only = HostConfig(mode=Mode.REPORT_ONLY)
    member.change(f"sha256:{'0' * 64}", report_only)
    dpu.wait_for_log(vm, "dpu-agent-image", "can't be pulled")
    dpu.resync(vm)
    report = dpu.ready(vm)
    assert (report["configHash"], tree(vm)) == (report_only.config_hash(), place), "the agent that is there goes on"
    member.registry.archive("dpu-agent", agent_archive())
    member.change(member.registry.manifest("dpu-agent", "", renamed(agent_archive(), "a newer one")))
    dpu.wait_for_log(vm, "dpu-agent-image", "is in place", timeout=LONG)
    assert tree(vm) != place
    dpu.status(
        vm, lambda report: report["ready"] and report["configHash"] == HostConfig().config_hash(), "it to be Ready"
    )
    member.registry.stop()
    member.change(first)
    eventually(lambda: tree(vm) == place, "the agent before", timeout=dpu.SOON)
    eventually(lambda: dpu.ready(vm), "it to be Ready", timeout=dpu.SOON)
    assert (vm.boot_id(), dpu.sets(vm)) == (boot, [1, 1])
    dpu.pings(vm)


def test_manual_edits_are_not_reverted(member):
    """Reporting such drift is the machine-config-daemon's job. An empty image store does not matter either."""
    vm, unit = member.vm, "/etc/systemd/system/dpu-agent.service"
    by_hand = dpu.configure(vm, mode=Mode.REPORT_ONLY)
    vm.sh(f"echo '# by hand' >>{unit}; systemctl daemon-reload")
    with emptied_image_store(vm):
        vm.sh("systemctl restart dpu-agent dpu-agent-image")
        dpu.status(vm, lambda report: report["ready"] and report["configHash"] == by_hand.config_hash(), "it to follow")
    assert vm.sh(f"cat {PATH}") == by_hand.to_json()
    assert vm.sh(f"tail -n 1 {unit}") == "# by hand\n"


def test_units_skip_ignition_first_boot(member):
    """The machine-config-operator's files are still incomplete then, and it reboots the machine anyway."""
    vm, units = member.vm, ("dpu-agent-boot", "dpu-agent-image")
    vm.sh("touch /etc/ignition-machine-config-encapsulated.json")
    vm.sh(f"systemctl restart {' '.join(units)}")
    assert [shown(vm, unit, "ConditionResult") for unit in units] == ["no", "no"]
    vm.sh("rm /etc/ignition-machine-config-encapsulated.json")


def test_update_survives_full_disk_and_power_loss(member):
    vm, place = member.vm, tree(member.vm)
    member.registry.start()
    member.registry.archive("dpu-agent", agent_archive())
    # Leave enough space to pull the image, but not to unpack it.
    vm.sh(f"fallocate -l $(($(df --output=avail -B1 /var/lib | tail -n 1) - {ROOM})) /var/lib/filler")
    member.change(member.registry.manifest("dpu-agent", "", renamed(agent_archive(), "the newest one")))
    dpu.wait_for_log(vm, "dpu-agent-image", "can't be unpacked", timeout=LONG)
    assert tree(vm) == place
    vm.sh("rm /var/lib/filler")
    vm.sh(f"until [ -e {TREES}/new/opt ]; do sleep 0.05; done", timeout=LONG)
    member.power_loss()
    assert dpu.ready(vm)["configHash"] == HostConfig().config_hash()
    dpu.wait_for_log(vm, "dpu-agent-image", "is in place", timeout=LONG)
    assert tree(vm) != place
    eventually(lambda: dpu.ready(vm), "it to be Ready", timeout=dpu.SOON)
    member.registry.stop()


def tree(vm):
    """Return the directory of the agent that will run at the next start."""
    return vm.sh("readlink /var/lib/dpu-network-operator/agent").strip()


def test_boot_on_a_bond_is_ready_and_offloads(member):
    vm = member.vm
    vm.write("/etc/br-ex-uplink", "bond0\n")
    member.boot()
    dpu.ready(vm)
    assert dpu.ports(vm) == ["bond0", "c1pf0hpf"]
    assert dpu.sets(vm) == [1, 1], "once each, by the early stage, before there was a bond"
    assert vm.sh("cat /sys/kernel/debug/mlx5/*/lag/type").split() == ["switchdev", "switchdev"]
    dpu.pings(vm)
    assert "offloaded:yes" in vm.sh("ovs-appctl dpctl/dump-flows -m type=offloaded")
    vm.sh("rm /etc/br-ex-uplink")


def test_hung_eswitch_delays_boot_only_to_timeout(member, request):
    """The kernel completes the uninterruptible request, and the late stage does the rest."""
    vm = member.vm
    limit = "/etc/systemd/system/dpu-agent-boot.service.d/limit.conf"
    request.addfinalizer(lambda: vm.sh(f"rm -r $(dirname {limit}) && : >{AT_BOOT}"))
    # The unit must not time out before the agent makes its request, even if the machine gets busy later.
    seconds = round(60 * max(1.0, slowness() / 3))
    # Delay the start, as a slow udev would. Until then, no lock shows the late stage that the early one is pending.
    start = "ExecStart=\nExecStart=/usr/local/bin/dpu-agent apply --stage early --retry-for 3600"
    vm.write(limit, f"[Service]\nExecStartPre=/bin/sleep 10\n{start}\nTimeoutStartSec={seconds}\n")
    hangs = f"echo {(seconds + 10) * 1000} >{KNOBS}/{FUNCTIONS[0]}/set_ms"
    vm.write(AT_BOOT, f"mount -t debugfs debugfs /sys/kernel/debug || :\n{hangs}\n")
    member.boot(failing="dpu-agent-boot.service")
    assert shown(vm, "dpu-agent-boot", "Result") == "timeout"
    dpu.ready(vm, timeout=LONG)
    given_up = int(shown(vm, "dpu-agent-boot", "InactiveEnterTimestampMonotonic"))
    first_verdict = dpu.since_power_on(dpu.wait_for_log(vm, "dpu-agent", f" ({'|'.join(State)}): "))
    assert first_verdict > given_up, "the late stage had loaded long before, and waited for the early stage"
    assert dpu.sets(vm) == [1, 1]


def test_dpu_that_leaves_its_pool_keeps_the_host_connected(member):
    vm = member.vm
    vm.sh(f"podman rmi --ignore {KEPT}", timeout=LONG)
    member.daemon.write(None)
    member.boot()
    assert vm.sh("find /etc /usr/local /var -name '*dpu-agent*' -o -name dpu-network-operator") == ""
    assert dpu.host_reaches_wire(vm)
    assert vm.sh("ovs-vsctl get open_vswitch . other_config:hw-offload") == '"true"\n'


def test_removing_the_host_port_service_leaves_nothing(member):
    vm = member.vm
    vm.sh("/usr/local/bin/dpu-host-port remove")
    member.boot()
    assert vm.sh("find /etc /usr/local /var -name '*dpu-host-port*' -o -name '*dpu-network-operator*'") == ""
    assert not dpu.host_reaches_wire(vm, seconds=2)
    assert "hw-offload" not in vm.sh("ovs-vsctl get open_vswitch . other_config")
    assert dpu.ports(vm) == ["p0"]
    # Open vSwitch has just started, and may have missed the first frames.
    ping = f"ip netns exec wire ping -q -c 1 -W 2 {BRIDGE_ADDRESS}"
    eventually(lambda: vm.run(ping).ok, "a frame from the wire to reach br-ex", timeout=dpu.SOON)
