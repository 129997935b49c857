"""The switch watcher in the rendered pod. `tests/dpu/test_traffic.py` checks that the packets then pass."""

import pytest

from dpu_operator.model.reasons import Reason
from dpu_operator.plan.pods import symptoms
from tests.ovn.dpu import KUBELET_IP
from tools.programs.waiting import eventually

PORT_NAMES = {"p0": "p0", "pf0hpf": "c1pf0", "pf0vf1": "c1pf0vf1", "other": "c1pf0vf1"}
HOST_MAC = "02:00:00:00:01:31"
PLUG = "ovs-vsctl add-port br-int pf0vf1 -- set Interface pf0vf1 external_ids:iface-id=web external_ids:sandbox=web"
CHANGES = {
    "ovs-vsctl set Interface pf0hpf ofport_request=9": "number of the host's port has changed from 60000 to 9.",
    "ovs-vsctl set Port pf0hpf tag=7": "The VLAN tag of the host's port has changed from none to 7.",
    "ovs-vsctl set Bridge br-ex external_ids:dpu-host-mac=new": f"address has changed from {HOST_MAC} to new.",
    "ovs-vsctl remove Open_vSwitch . external_ids ovn-bridge-mappings": "from physnet:br-ex to none.",
    "ovs-vsctl del-port pf0vf1": "pf0vf1 has been removed from br-int.",
    "ip link set pf0vf1 mtu 1280": "pf0vf1 is down, has a smaller MTU than 1400",
    "ip link set pf0vf1 down name other": "pf0vf1 now has the name other.",
    "ip link add pf0vf0 type veth; ovs-vsctl add-port br-int ovn-k8s-mp0 -- set Interface ovn-k8s-mp0 "
    "external_ids:iface-id=k8s external_ids:ovn-orig-mgmt-port-rep-name=pf0vf0": "ovn-k8s-mp0 now has the name pf0vf0.",
    "ip link del pf0vf1; ip link add pf0vf1 type veth": "The driver has recreated pf0vf1.",
}
ADD_HOST = "ovs-vsctl add-port br-ex pf0hpf -- set Interface pf0hpf ofport_request=60000"


class Switch:
    """A DPU whose card is a folder in place of /sys/class/net, and its ovnkube container."""

    def __init__(self, zone):
        self.ovnkube = zone["ovnkube-controller"]
        self._dpu = zone.dpu
        self.net = zone.dpu.machine.path("/var/lib/ovn-ic/etc/net")
        for name in PORT_NAMES:
            self.add_netdev(name)
        self.ovnkube.env["SYS_NET"] = "/etc/ovn/net"
        zone.pod.put("tenant-kubeconfig", "config", "users: []")
        zone.start("nbdb", "sbdb", "ovn-controller")
        zone.nbctl("ls-add", "pods", "--", "lsp-add", "pods", "k8s-dpu-host-0", "--", "lsp-add", "pods", "web")
        self.sh(f"""ip addr add {KUBELET_IP}/32 dev lo; ip link add pf0vf1 up mtu 1400 type veth; {ADD_HOST}; {PLUG}
            ovs-vsctl set Bridge br-ex external_ids:dpu-host-mac={HOST_MAC}
            ovs-vsctl set Open_vSwitch . external_ids:ovn-bridge-mappings=physnet:br-ex""")

    def add_netdev(self, name):
        (self.net / name).mkdir(parents=True, exist_ok=True)
        (self.net / name / "phys_port_name").write_text(f"{PORT_NAMES[name]}\n")

    def annotate_pod(self, name):
        """Give a pod the connection details of pf0vf1."""
        folder = self.net.with_name("pods")
        folder.mkdir(exist_ok=True)
        draft = folder.with_name("draft")
        draft.write_text("pf0vf1")
        draft.rename(folder / name)

    def wait_for_log(self, text):
        eventually(lambda: self.ovnkube.has_logged(text), f"the log line {text!r}", on_timeout=self.ovnkube.output)

    def sh(self, script):
        return self._dpu.ovs.check_output("bash", "-ec", script)

    def wait_for_probe(self, text=""):
        """Wait until the readiness probe succeeds or, with a text, fails with that message."""

        def matches():
            outcome = self.ovnkube.probe()
            return outcome.ok != bool(text) and text in outcome.output

        eventually(matches, f"the probe's result {text!r}", on_timeout=self.ovnkube.output)

    def interrupt_host_port(self):
        """Remove the host's port for a while. The pod is ready again only after a check that found no change."""
        self.sh("ovs-vsctl del-port pf0hpf")
        self.wait_for_probe("Waiting for the host's port")
        self.sh(ADD_HOST)
        self.wait_for_probe()


@pytest.fixture
def switch(zone):
    made = Switch(zone)
    made.ovnkube.start()
    made.wait_for_probe()
    made.interrupt_host_port()  # a port is known after two passes
    return made


@pytest.mark.parametrize("change", CHANGES)
def test_change_restarts_ovnkube(switch, change):
    switch.sh(change)
    assert switch.ovnkube.wait_for_exit() == 0
    assert CHANGES[change] in switch.ovnkube.output()


def test_third_restart_is_reported_as_a_crash(switch):
    codes = []
    for number in (7, 8, 9):
        if codes:
            switch.ovnkube.start()
            switch.wait_for_probe()
        switch.sh(f"ovs-vsctl set Interface pf0hpf ofport_request={number}")
        codes.append(switch.ovnkube.wait_for_exit())
    assert codes == [0, 0, 1]
    crash = symptoms.read((switch.ovnkube.folder / "termination-log").read_text())
    assert crash.symptom.reason == Reason.OVN_KUBE_FAILING
    assert crash.words.endswith("has changed from 8 to 9")


def test_finished_pod_gives_up_its_function(zone, switch):
    zone.start("northd")
    zone.nbctl("lsp-add", "pods", "early", "--", "lsp-add", "pods", "next")
    switch.annotate_pod("early")
    switch.wait_for_log("pf0vf1 was added for iface-id (web)")

    zone.nbctl("lsp-del", "web")
    eventually(lambda: "pf0vf1" not in switch.sh("ovs-vsctl list-ports br-int"), on_timeout=switch.ovnkube.output)
    switch.annotate_pod("next")
    switch.wait_for_log("connected next")
    assert switch.ovnkube.probe().ok


def test_hanging_start_is_not_ready_until_it_is_repaired(zone):
    switch = Switch(zone)
    switch.ovnkube.env["RETRY_SECONDS"] = "0.5"  # ovnkube polls for the release
    switch.annotate_pod("web")
    switch.ovnkube.start()  # without northd, the pod gets no flows
    switch.wait_for_log("waiting for the flows of web")
    eventually(lambda: switch.ovnkube.probe("livenessProbe").ok)
    switch.wait_for_probe("has not finished starting")

    zone.nbctl("lsp-del", "web")
    switch.wait_for_probe()
    assert "pf0vf1" not in switch.sh("ovs-vsctl list-ports br-int")


def test_host_mac_stays_pinned_to_its_port(switch):
    def static_entries():
        rows = (line.split() for line in switch.sh("ovs-appctl fdb/show br-ex").splitlines())
        return {mac: port for port, _, mac, age in rows if age == "static"}

    own, host = switch.sh("ovs-vsctl get Interface br-ex mac_in_use").strip('"'), HOST_MAC
    switch.sh(f"for mac in {own} {host}; do ovs-appctl fdb/add br-ex br-ex 0 $mac; done")
    eventually(lambda: static_entries() == {own: "LOCAL", host: "60000"}, on_timeout=static_entries)
    switch.interrupt_host_port()
    assert static_entries() == {own: "LOCAL", host: "60000"}


def test_restart_waits_while_the_host_is_down(switch):
    for name in ("pf0vf1", "other"):
        (switch.net / name / "phys_port_name").unlink()
    switch.sh("ovs-vsctl set Interface pf0hpf ofport_request=9")
    switch.wait_for_probe("has changed from 60000 to 9")
    assert switch.ovnkube.probe("livenessProbe").ok
    switch.add_netdev("pf0vf1")
    assert switch.ovnkube.wait_for_exit() == 0


def test_start_waits_for_the_host_port_and_removes_stale_tags(zone):
    switch = Switch(zone)
    switch.sh("ovs-vsctl del-port pf0hpf")
    localnet = ("Logical_Switch_Port", "br-ex_dpu-host-0")
    zone.nbctl("ls-add", "external", "--", "lsp-add", "external", localnet[1], "--", "set", *localnet, "tag=7")
    switch.ovnkube.start()
    switch.wait_for_log("Waiting for the host's port on br-ex")
    assert not switch.ovnkube.has_logged("Starting ovnkube")
    switch.sh(f"{ADD_HOST} -- set Port pf0hpf tag=7")
    switch.wait_for_probe()
    assert switch.sh("ovs-vsctl get Port pf0hpf tag") == zone.nbctl("get", *localnet, "tag") == "[]"


def test_long_wait_for_virtual_functions_passes_the_startup_probe(zone):
    switch = Switch(zone)
    for name in ("pf0vf1", "other"):
        (switch.net / name / "phys_port_name").unlink()
    switch.ovnkube.env["LONG_WAIT_SECONDS"] = "0"
    switch.ovnkube.start()
    switch.wait_for_probe("Waiting for the host to create its virtual functions")
    eventually(lambda: switch.ovnkube.probe("startupProbe").ok)
    switch.add_netdev("pf0vf1")
    assert switch.ovnkube.wait_for_exit() == 0
    assert not switch.ovnkube.has_logged("Starting ovnkube")
