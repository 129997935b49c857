"""Tests links, addresses and routes against the real kernel. Each scenario has its own network namespace."""

import errno
import functools
import json
import subprocess
import sys
from unittest.mock import Mock

import pytest

from dpu_agent.dpu.netlink.links import KernelLinks, NetworkLink, spread
from dpu_agent.machine import MachineError
from tools.programs import workstation

PROGRAM = """
import ctypes, json, queue, sys, traceback
from pyroute2 import IPRoute
from dpu_agent.dpu.netlink.links import KernelLinks
from dpu_agent.machine import MachineError

sys.modules[KernelLinks.__module__].SECONDS = 60  # a busy machine is not a hung kernel

def index(name):
    return kernel.link_lookup(ifname=name)[0]

def made(name, kind="bridge", **more):
    if kind == "veth":
        more["peer"] = {"ifname": name + "-peer"}
    kernel.link("add", ifname=name, kind=kind, **more)
    kernel.link("set", index=index(name), state="up")
    if kind == "veth":
        kernel.link("set", index=index(name + "-peer"), state="up")

def address(name, value, mask=24):
    kernel.addr("add", index=index(name), address=value, prefixlen=mask)

def state(name):
    link = kernel.get_links(index(name))[0]
    return "up" if link["flags"] & 1 else "down", link.get_attr("IFLA_MTU")

def attempt(call):
    try:
        return call()
    except MachineError as error:
        return error.message, error.code, "ip -d link show" in error.hint

links, results = KernelLinks(), {}
for name, (body, result) in json.load(sys.stdin).items():
    if ctypes.CDLL(None).unshare(0x40000000):  # CLONE_NEWNET
        sys.exit("no network namespace")
    with IPRoute() as kernel:
        try:
            exec(body)
            results[name] = eval(result)
        except Exception:
            results[name] = traceback.format_exc()
print(json.dumps(results, default=sorted))
"""

CARRYING = {
    "a machine without addresses has none": ("made('p0')", []),
    "that with a global address": ("made('a', 'veth'); made('b'); address('a', '192.0.2.1')", ["a", "a-peer"]),
    "that with a global address of IPv6": ("made('a'); address('a', '2001:db8::1', 64)", ["a"]),
    # Every link that is up has a link-local address, and the loopback address carries no network traffic.
    "not that with a link-local address": (
        """
made('a'); address('a', 'fe80::1', 64)
kernel.link('set', index=1, state='up')
assert len(list(kernel.get_addr())) >= 2, 'the addresses are there to be seen'
""",
        [],
    ),
    "that of a default route, whatever has the address": (
        """
made('a'); made('b'); address('a', '192.0.2.1')
kernel.route('add', dst='0.0.0.0/0', oif=index('b'))
""",
        ["a", "b"],
    ),
    "each way of a default route": (
        """
made('a'); made('b'); made('c')
kernel.route('add', dst='0.0.0.0/0', multipath=[{'oif': index('a')}, {'oif': index('b')}])
""",
        ["a", "b"],
    ),
    "that of a default route of IPv6, after many other routes": (
        """
made('a'); made('b')
for number in range(1500):
    kernel.route('add', dst=f'10.{number // 256}.{number % 256}.0/24', oif=index('a'))
kernel.route('add', dst='::/0', family=10, oif=index('b'))
""",
        ["b"],
    ),
    "not those of other routes and other tables": (
        """
made('a'); made('b')
kernel.route('add', dst='198.51.100.0/24', oif=index('a'))
kernel.route('add', dst='0.0.0.0/0', oif=index('b'), table=1000)
kernel.route('add', dst='0.0.0.0/0', type='unreachable', priority=4000)
""",
        [],
    ),
    # Breaking the uplink under a bridge or VLAN disconnects the machine just as breaking the bridge does.
    "what a carrying link rests on": (
        """
made('p0', 'veth'); made('p1', 'veth'); made('br')
kernel.link('set', index=index('p0'), master=index('br'))
address('br', '192.0.2.1')
""",
        ["br", "p0", "p0-peer"],
    ),
}
SETTING = {
    "up, with its MTU": (
        "kernel.link('add', ifname='a', kind='bridge'); before = state('a'); links.set_link('a', up=True, mtu=1400)",
        "before, state('a')",
        [["down", 1500], ["up", 1400]],
    ),
    "and nothing else": (
        """
made('a'); kernel.link('add', ifname='b', kind='bridge')
links.set_link('a', up=False, mtu=1300)
links.set_link('b', up=True, mtu=None)
""",
        "state('a'), state('b')",
        [["up", 1300], ["up", 1500]],
    ),
    "or rejected with the kernel's message": (
        "made('a')",
        "attempt(lambda: links.set_link('a', up=True, mtu=100000000))",
        ["a cannot be set to MTU 100000000: mtu greater than device maximum.", "EINVAL", True],
    ),
}
LENT = """
made('p0', 'veth'); made('p1', 'veth')
kernel.fdb('add', ifindex=index('p0'), lladdr='02:00:00:00:00:99', flags=2, state=0x80)  # NTF_SELF, NUD_PERMANENT
"""
BLOCKS = """
from pyroute2.netlink import nlmsg
from pyroute2.netlink.nlsocket import NetlinkSocket
from pyroute2.netlink.rtnl.tcmsg import tcmsg
class Qdisc(nlmsg):
    fields, nla_map = tcmsg.fields, ((1, 'KIND', 'asciiz'), (13, 'INGRESS_BLOCK', 'uint32'))
made('p0'); made('p1'); kernel.tc('add', 'ingress', index('p1'))
shared = Qdisc()
shared.update(index=index('p0'), handle=0xFFFF0000, parent=0xFFFFFFF1)
shared['attrs'] = [('KIND', 'ingress'), ('INGRESS_BLOCK', 7)]
with NetlinkSocket(family=0) as plain:
    list(plain.nlm_request(shared, 36, 0x405))  # RTM_NEWQDISC; request, acknowledge, create
"""
WITHOUT_QDISC = """
made('p2'); made('p3'); kernel.tc('add', 'clsact', index('p3'))
def ingress(name):
    return [each.get_attr('TCA_KIND') for each in kernel.get_qdiscs(index(name)) if each['parent'] == 0xFFFFFFF1]
def around(name):
    try:
        with links.without_ingress_qdisc(name) as removed:
            during = ingress(name)
            raise MachineError('The change failed.', 'Try again.')
    except MachineError:
        return removed, during, ingress(name), links.ingress_blocks().get(index(name))
"""
ADDRESSED = """
from dataclasses import astuple
made('a'); made('b'); made('c')
address('a', '192.0.2.7'); address('b', '198.51.100.7'); address('c', '2001:db8::7', 64)
kernel.route('add', dst='0.0.0.0/0', gateway='192.0.2.1', priority=1)
kernel.route('add', dst='0.0.0.0/0', multipath=[{'gateway': '192.0.2.2'}, {'gateway': '198.51.100.2'}], priority=2)
kernel.route('add', dst='0.0.0.0/0', oif=index('c'), priority=3)
kernel.route('add', dst='0.0.0.0/0', gateway='192.0.2.3', table=100)
"""
WATCHED = """
made('p0', 'veth'); woken = queue.Queue(); watch = links.watch(woken.put)
kernel.link('set', index=index('p0-peer'), state='down')
"""


@functools.cache
def results():
    """Return each scenario's result by name. One process runs all: importing pyroute2 takes longer than a scenario."""
    scenes = {name: (body, "links.carrying()") for name, (body, _) in CARRYING.items()}
    scenes |= {name: (body, result) for name, (body, result, _) in SETTING.items()}
    scenes["lent"] = (LENT, "[links.lent(name) for name in ('p0', 'p1', 'p7')]")
    scenes["blocks"] = (BLOCKS, "[links.ingress_blocks().get(index(name)) for name in ('p0', 'p1')]")
    scenes["without"] = (BLOCKS + WITHOUT_QDISC, "[around(name) for name in ('p0', 'p1', 'p2', 'p3')]")
    scenes["addressed"] = (ADDRESSED, "astuple(links.ip_network())[:2]")
    scenes["watched"] = (WATCHED, "woken.get(timeout=30), watch.close()")
    done = subprocess.run(
        [*workstation.unshare("--net"), sys.executable, "-c", PROGRAM],
        input=json.dumps(scenes),
        capture_output=True,
        text=True,
        timeout=60,
        check=False,
    )
    assert done.returncode == 0, done.stderr
    return json.loads(done.stdout)


def test_socket_failure_is_reported_by_the_query(monkeypatch):
    """The constructor must not fail, or the agent could not start and report the problem."""
    monkeypatch.setattr("dpu_agent.dpu.netlink.links.IPRoute", Mock(side_effect=OSError(errno.EMFILE, "Too many")))
    links = KernelLinks()
    with pytest.raises(MachineError, match="The network interfaces cannot be listed"):
        links.carrying()


@pytest.mark.parametrize("name", CARRYING)
def test_links_carrying_own_traffic_are_found(name):
    assert results()[name] == CARRYING[name][1]


@pytest.mark.parametrize("name", SETTING)
def test_set_link_changes_state_and_mtu(name):
    assert results()[name] == SETTING[name][2]


def test_link_with_a_foreign_mac_filter_is_lent():
    """This detects the parent of a pod's macvlan, whose network namespace is not visible from here."""
    assert results()["lent"] == [True, False, False]


def test_ipv4_addresses_and_default_gateways_are_found():
    assert results()["addressed"] == [
        [["a", "192.0.2.7"], ["b", "198.51.100.7"]],
        [["a", "192.0.2.1"], ["a", "192.0.2.2"], ["b", "198.51.100.2"]],
    ]


def test_shared_ingress_block_is_found():
    assert results()["blocks"] == [7, None]


def test_ingress_qdisc_returns_with_its_block():
    assert results()["without"] == [
        [True, [], ["ingress"], 7],
        [True, [], ["ingress"], None],
        [False, [], [], None],
        [False, ["clsact"], ["clsact"], None],
    ]


def test_link_change_wakes_the_watch():
    assert results()["watched"] == ["links", None]


def test_spread_follows_parents_and_stops_at_cycles():
    links = {
        1: NetworkLink("p0"),
        2: NetworkLink("vlan", below=1),
        3: NetworkLink("a", below=4),
        4: NetworkLink("b", below=3),
        5: NetworkLink("idle"),
    }
    assert spread([2], links) == {1, 2}
    assert spread([3], links) == {3, 4}
    assert spread([5, 99], links) == {5, 99}


def test_missing_link_is_reported():
    with pytest.raises(MachineError, match="there is no such network interface"):
        KernelLinks().set_link("nosuchlink0", up=True, mtu=None)
