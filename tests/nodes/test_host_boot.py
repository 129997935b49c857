"""Boots a worker's units with real systemd and Open vSwitch, with and without the hosts' MachineConfig.

The units are the stand-ins of tools/lab/hosts/worker-config.yaml, which names the upstream file of each.
"""

import shlex

import pytest

from dpu_operator.hosts.plan.tenant_objects import no_open_vswitch
from tests.unit.operator.hosts.released_objects import machine_config_of_0_2_0
from tests.wire.host_machine_config import rendered
from tools.lab.cluster.daemon_rules import units_by_name
from tools.lab.nodes import network, system
from tools.lab.nodes.node import Node
from tools.programs import workstation
from tools.programs.waiting import eventually

UNITS = "/etc/systemd/system"
NEED_OPEN_VSWITCH = {
    "mtu-migration", "nmstate-configuration", "openvswitch", "openvswitch-ipsec", "ovs-configuration", "ovs-vswitchd",
    "ovsdb-server", "wait-for-br-ex-up", "wait-for-ipsec-connect",
}  # fmt: skip
ALWAYS = {"kubelet", "ipsec", "node-valid-hostname"}


def service(requires, command="true"):
    return (
        f"[Unit]\nRequires={requires}\nAfter={requires}\n"
        f"[Service]\nType=oneshot\nRemainAfterExit=yes\nExecStart={command}\n[Install]\nWantedBy=multi-user.target\n"
    )


OPERATING_SYSTEM = {
    "/usr/lib/systemd/system/openvswitch.service": service("ovsdb-server.service ovs-vswitchd.service"),
    "/usr/lib/systemd/system/openvswitch-ipsec.service": service("openvswitch.service", "ovs-vsctl show"),
    "/usr/lib/systemd/system/ipsec.service": service("basic.target"),
    f"{UNITS}/multi-user.target.d/ipsec.conf": "[Unit]\nWants=ipsec.service\n",
    f"{UNITS}/kubelet.service": service("kubelet-dependencies.target"),
    # An empty file masks a unit.
    **{
        f"{UNITS}/{name}.service": ""
        for name in ("containerd", "kube-proxy", "openvswitch-switch", "ovs-record-hostname")
    },
}


@pytest.fixture
def node(tmp_path):
    workstation.require({"ip": "iproute2"})
    system.system()
    with network.isolated():
        made = Node(tmp_path / "host", 2, OPERATING_SYSTEM)
        try:
            made.boot()
            reboot_into(made, units_by_name(rendered()))
            wait_for_boot(made)
            yield made
        finally:
            made.cut_power()


def reboot_into(node, units):
    """Write the units as `writeUnits` and `deleteStaleData` in MCO's pkg/daemon/update.go do, and reboot."""
    script = ["set -e", f"cd {UNITS}", "touch /written", "xargs rm -f /written </written"]
    for name, unit in units.items():
        files = {f"{name}.d/{each['name']}": each["contents"] for each in unit.get("dropins", ())}
        files |= {name: unit["contents"]} if "contents" in unit else {}
        script.append(f"mkdir -p {name}.d")
        script += [f"printf %s {shlex.quote(text)} >{path}; echo {path} >>/written" for path, text in files.items()]
    for verb, enabled in (("enable", True), ("disable", False)):
        script += [f"systemctl --root=/ {verb} {name}" for name in units if units[name].get("enabled") is enabled]
    node.sh("\n".join(script))
    node.cut_power()
    node.boot()


def wait_for_boot(node):
    eventually(
        lambda: node.sh("systemctl is-system-running || true").strip() in ("running", "degraded"),
        "the boot to finish",
        on_timeout=lambda: node.sh("systemctl list-jobs"),
    )


def started(node):
    """Return the state of each unit that is not inactive."""
    names = sorted(NEED_OPEN_VSWITCH | ALWAYS)
    states = node.sh(f"systemctl is-active {' '.join(names)} || true").split()
    return {name: state for name, state in zip(names, states, strict=True) if state != "inactive"}


def assert_boots_with(node, names):
    wait_for_boot(node)
    assert started(node) == dict.fromkeys(names, "active"), node.journal()


def test_open_vswitch_is_off_until_the_take_back(node):
    reboot_into(node, units_by_name(rendered(no_open_vswitch())))
    assert_boots_with(node, ALWAYS)

    # An administrator's own unit may require any of them.
    node.sh(f"timeout 60 systemctl start {' '.join(NEED_OPEN_VSWITCH)}")
    assert started(node).keys() == ALWAYS

    reboot_into(node, units_by_name(rendered()))
    assert_boots_with(node, ALWAYS | NEED_OPEN_VSWITCH)


def test_host_boots_after_the_migration_has_ended(node):
    migration = "mtu-migration.service"
    only_the_dropin = {migration: units_by_name(no_open_vswitch())[migration]}
    reboot_into(node, units_by_name(rendered(no_open_vswitch())) | only_the_dropin)
    assert_boots_with(node, ALWAYS)


def test_host_of_0_2_0_is_stuck_and_recovers_as_documented(node):
    reboot_into(node, units_by_name(rendered(machine_config_of_0_2_0())))
    eventually(lambda: "retrying" in node.sh("ls /run"), "ovs-configuration to fail", on_timeout=node.journal)
    assert "kubelet" not in started(node)

    node.sh("systemctl stop ovs-configuration.service")
    wait_for_boot(node)
    assert started(node)["kubelet"] == "active"

    reboot_into(node, units_by_name(rendered(no_open_vswitch())))
    assert_boots_with(node, ALWAYS)
