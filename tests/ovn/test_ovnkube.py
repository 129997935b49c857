"""ovnkube's start script on a DPU, with real Open vSwitch, addresses, bridges and packet filters.

ovnkube itself is a fake that imitates the real binaries (ovnkube_standin.py). If DPU_OVNKUBE names a real binary, its
flags are checked too.
"""

import json
import os
import subprocess
from concurrent.futures import ThreadPoolExecutor

import pytest

from tests.ovn.dpu import KUBELET_IP, TENANT_NODE, map_dpu
from tests.ovn.image import put_ovnkube
from tests.ovn.ovnkube_options import FLAGS, RELEASES
from tests.ovn.zone import PROGRAMS
from tests.unit.operator.plan.plan_inputs import at_release, central_tenant, example_infra, example_tenant, planned
from tools.programs.waiting import eventually

PROVISIONED = "198.51.100.77"
GENEVE = 6081
OVNKUBE = {"4.20.3": "v1.1.0", "4.21.0": "v1.2.0", "4.22.0": "v1.3.0", "5.2.0-ec.1": "master"}
"""The ovnkube version in each OpenShift release."""


def plan(version):
    return planned(at_release(example_tenant(), version), example_infra(ovnKubeImage="image"))


class Start:
    """The ovnkube container, running with Open vSwitch but without the pod's other containers."""

    def __init__(self, dpu, rendered, release):
        self.dpu = dpu
        dpu.ovs.check_output("ip", "addr", "add", f"{KUBELET_IP}/32", "dev", "lo")
        self.use(rendered, release)

    def use(self, rendered, release):
        self.pod = self.dpu.pod(rendered, OVNKUBE_RELEASE=release)
        map_dpu(self.pod)
        self.pod.put("tenant-kubeconfig", "config", "users: []")
        names = self.pod.containers.keys() & {"ovnkube-controller", "ovnkube-node"}
        self.container = self.pod[names.pop()]

    def arguments(self):
        """Start the container and return ovnkube's flags. ovnkube then exits, because the databases are missing."""
        self.container.restart()
        eventually(lambda: "started with" in self.container.output(), on_timeout=self.container.output)
        line = next(line for line in self.container.output().splitlines() if line.startswith("started with"))
        return json.loads(line.removeprefix("started with "))


@pytest.fixture
def start(dpu, interconnect):
    return Start(dpu, interconnect, "v1.1.0")


def test_ovs_hostname_is_the_tenant_node(start):
    start.dpu.vsctl("--no-wait", "set", "Open_vSwitch", ".", "external_ids:hostname=dpu-0")
    start.arguments()
    assert start.dpu.external_id("hostname") == TENANT_NODE


@pytest.mark.parametrize(
    ("override", "provisioned", "here", "expected"),
    [
        ("", "", False, KUBELET_IP),
        ("", PROVISIONED, True, PROVISIONED),
        ("", PROVISIONED, False, KUBELET_IP),
        ("198.51.100.88", PROVISIONED, True, "198.51.100.88"),
    ],
)
def test_encap_ip_precedence(start, override, provisioned, *, here, expected):
    if provisioned:
        start.dpu.vsctl("--no-wait", "set", "Open_vSwitch", ".", f"external_ids:ovn-encap-ip={provisioned}")
    if here:
        start.dpu.ovs.check_output("ip", "addr", "add", f"{provisioned}/24", "dev", "lo")
    if override:
        map_dpu(start.pod, NODE_IP=override)
    assert start.arguments()["encap-ip"] == expected


def test_removed_encap_override_is_not_reused(start):
    """ovnkube has written the override to OVS, where it looks like a provisioned address."""
    start.dpu.ovs.check_output("ip", "addr", "add", "198.51.100.88/24", "dev", "lo")
    map_dpu(start.pod, NODE_IP="198.51.100.88")
    assert start.arguments()["encap-ip"] == "198.51.100.88"
    start.dpu.vsctl("--no-wait", "set", "Open_vSwitch", ".", "external_ids:ovn-encap-ip=198.51.100.88")
    map_dpu(start.pod)
    assert start.arguments()["encap-ip"] == KUBELET_IP


def test_second_bridge_is_passed_once_it_exists(start):
    assert "exgw-interface" not in start.arguments()
    start.dpu.ovs.check_output("ip", "link", "add", "br-ex1", "type", "bridge")
    assert start.arguments()["exgw-interface"] == "br-ex1"


def legacy_rules(dpu, tool):
    return [line for line in dpu.ovs.check_output(f"{tool}-save", "-t", "raw").splitlines() if line.startswith("-A")]


def wanted(port):
    return [f"-A {chain} -p udp -m udp --dport {port} -j NOTRACK" for chain in ("PREROUTING", "OUTPUT")]


def untracked(dpu):
    """Send one tunnel packet, and return 1 if it bypassed connection tracking or 0 if it did not."""
    script = f"""
        nft 'add table inet witness; add chain inet witness out {{ type filter hook output priority 100; }}
             add counter inet witness passed; add counter inet witness tracked
             add rule inet witness out udp dport {GENEVE} ct state untracked counter name passed
             add rule inet witness out udp dport {GENEVE} ct state new counter name tracked'
        echo tunnel >/dev/udp/127.0.0.1/{GENEVE}
        nft -j list counters table inet witness
        nft delete table inet witness
    """
    parsed = json.loads(dpu.ovs.check_output("/bin/bash", "-c", script))
    counters = {each["counter"]["name"]: each["counter"]["packets"] for each in parsed["nftables"] if "counter" in each}
    assert sum(counters.values()) == 1
    return int(counters["passed"])


def test_notrack_rules_are_added_once(start):
    assert untracked(start.dpu) == 0
    for _ in range(2):
        start.arguments()
        for tool in ("iptables", "ip6tables"):
            assert legacy_rules(start.dpu, tool) == wanted(GENEVE)
    assert untracked(start.dpu) == 1


def test_upgrade_to_nftables_adds_rules_once(start):
    start.arguments()
    start.container.kill()
    start.use(plan("5.2.0-ec.1"), "master")
    for _ in range(2):
        start.arguments()
        rules = start.dpu.ovs.check_output("nft", "list", "table", "inet", "ovn_notrack")
        assert rules.count(f"udp dport {GENEVE} notrack") == 2
    assert untracked(start.dpu) == 1


@pytest.mark.parametrize("version", OVNKUBE)
def test_each_release_gets_only_known_flags(dpu, version):
    arguments = Start(dpu, plan(version), OVNKUBE[version]).arguments()
    assert arguments["init-node"] == arguments["init-ovnkube-controller"] == TENANT_NODE
    assert arguments["ovnkube-node-mode"] == "dpu"
    assert arguments.get("zone") == (None if OVNKUBE[version] == "master" else TENANT_NODE)


@pytest.mark.parametrize("tenant", [central_tenant()], ids=["4.13"])
def test_central_gets_databases_and_management_port(dpu, tenant):
    arguments = Start(dpu, planned(tenant, example_infra(ovnKubeImage="image")), "2022-12").arguments()
    assert arguments["nb-address"].startswith("ssl:192.0.2.11:9641,")
    assert arguments["ovnkube-node-mgmt-port-netdev"] == "c1pf0vf0"
    assert "zone" not in arguments


VALUES = {"int": "1", "uint": "1", "time": "1h", "bool": "true", "": "x"}
TABLE = {release: {name for name, flag in FLAGS.items() if release in flag.releases} for release in RELEASES}


def supported_flags(program):
    """Return the flags that an ovnkube binary accepts, probed in the same way as in the start script."""

    def knows(name):
        command = [program, f"--{name}={VALUES[FLAGS[name].takes]}", "--version"]
        done = subprocess.run(command, capture_output=True, text=True, timeout=60, check=False)
        unknown = f"flag provided but not defined: -{name}" in done.stdout + done.stderr
        assert done.returncode == int(unknown), (name, done)
        return not unknown

    with ThreadPoolExecutor(4) as pool:
        return {name for name, known in zip(FLAGS, pool.map(knows, FLAGS), strict=True) if known}


def test_version_flag_detects_unknown_flags(tmp_path):
    """The start script relies on this."""
    assert supported_flags(str(put_ovnkube(tmp_path))) in TABLE.values()


@pytest.mark.skipif("DPU_OVNKUBE" not in os.environ, reason="DPU_OVNKUBE is not set to a real ovnkube")
def test_real_ovnkube_accepts_our_flags(dpu):
    known = supported_flags(os.environ["DPU_OVNKUBE"])
    release = min(RELEASES, key=lambda each: len(TABLE[each] ^ known))
    version = next((version for version, ovnkube in OVNKUBE.items() if ovnkube == release), "")
    rendered = plan(version) if version else planned(central_tenant(), example_infra(ovnKubeImage="image"))
    arguments = Start(dpu, rendered, release).arguments()
    assert arguments.keys() - known == set(), (
        f"detected as {release}, from which it differs by {TABLE[release] ^ known}"
    )


def test_whole_pod_becomes_ready(zone):
    """Start all containers of the rendered pod at once, as the kubelet does."""
    zone.dpu.ovs.check_output("ip", "addr", "add", f"{KUBELET_IP}/32", "dev", "lo")
    zone.dpu.vsctl("--no-wait", "remove", "Open_vSwitch", ".", "external_ids", "ovn-remote")
    zone.pod.put("tenant-kubeconfig", "config", "users: []")
    ovnkube = zone["ovnkube-controller"]
    for name in (*PROGRAMS, "ovn-acl-logging", "ovnkube-controller"):
        zone[name].start()
    assert not ovnkube.probe("readinessProbe").ok
    assert not ovnkube.probe("startupProbe").ok

    def kubelet():
        # ovnkube exits if the sockets do not exist yet. For ovn-controller, see Zone.ready.
        for name in (*PROGRAMS, "ovnkube-controller"):
            if not zone[name].running():
                zone[name].start()
        return ovnkube.probe("readinessProbe").ok

    for name in ("nbdb", "sbdb"):
        assert zone[name].post_start().ok
    eventually(kubelet, on_timeout=ovnkube.output)
    for name in PROGRAMS:
        zone.ready(name)
    assert ovnkube.probe("startupProbe").ok
    assert ovnkube.probe("livenessProbe").ok
    assert zone.dpu.external_id("ovn-encap-ip") == KUBELET_IP
    with ovnkube.hung("ovnkube"), ThreadPoolExecutor() as pool:
        assert not any(outcome.ok for outcome in pool.map(ovnkube.probe, ("livenessProbe", "readinessProbe")))
    assert ovnkube.probe("livenessProbe").ok
    ovnkube.stop()
