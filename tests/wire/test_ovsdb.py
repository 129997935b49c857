"""Tests for reading and changing the Open vSwitch database, against a real ovsdb-server and ovs-vswitchd."""

import threading

import pytest

from dpu_agent.dpu.ovsdb.database import OvsDatabase
from dpu_agent.machine import MachineError
from dpu_agent.model.observation import OFFLOAD_MARK, OWNER, Interface, OvnSettings, Ovs, OvsPort
from dpu_agent.model.port_number import HOST_OFPORT, HOST_OFPORT_KEY
from tests.wire.ovs_relay import relay
from tools.programs.ovs_server import TIMEOUT, OvsServer, ovs_server
from tools.programs.waiting import eventually

ADDED = OvsPort("pf0hpf", (Interface("pf0hpf", ofport_request=HOST_OFPORT),), owner=OWNER, transient=True)


@pytest.fixture
def server(tmp_path):
    """An ovsdb-server with br-ex, br-int and the uplink. Without ovs-vswitchd, only the test changes anything."""
    with ovs_server(tmp_path) as made:
        made.vsctl("add-br", "br-ex", "--", "add-port", "br-ex", "p0", "--", "add-br", "br-int")
        yield made


@pytest.fixture
def database(server):
    made = OvsDatabase(server.remote, timeout=TIMEOUT)
    yield made
    made.close()


@pytest.fixture
def between(server, tmp_path):
    with relay(tmp_path / "relay.sock", server.socket) as made:
        yield made


@pytest.fixture
def raced(between):
    """A client that connects through the relay, so that a test can act between its read and its write."""
    made = OvsDatabase(between.remote, timeout=TIMEOUT)
    yield made
    made.close()


@pytest.fixture(scope="module")
def switch(tmp_path_factory):
    """An ovsdb-server with a running ovs-vswitchd."""
    with ovs_server(tmp_path_factory.mktemp("switch"), vswitchd=True) as made:
        made.vsctl("add-br", "br-ex", "--", "add-br", "br-int", wait=True)
        yield made


@pytest.fixture
def switched(switch):
    made = OvsDatabase(switch.remote, timeout=TIMEOUT)
    yield made
    made.close()
    for bridge in ("br-ex", "br-int"):
        switch.vsctl("--if-exists", "del-port", bridge, "pf0hpf", wait=True)
    switch.vsctl("remove", "Bridge", "br-ex", "external_ids", HOST_OFPORT_KEY)


def ports(world, bridge="br-ex"):
    return {port.name: port for found in world.bridges if found.name == bridge for port in found.ports}


def test_ovs_database_reads_bridges(database):
    other = database
    assert other.read().bridges


def test_read_returns_bridges_and_ports_sorted_by_name(server, database):
    server.vsctl(
        "set", "Open_vSwitch", ".", "other_config:hw-offload=TRUE", "ovs_version=3.5.0", "next_cfg=7", "cur_cfg=6",
        f"external_ids:{OFFLOAD_MARK}=boot/1/2",
        "--", "set", "Bridge", "br-ex", "datapath_type=netdev",
        "--", "set", "Port", "p0", "external_ids:NM.connection.uuid=f1c2", "other_config:transient=true",
        "--", "set", "Interface", "p0", "type=system", "ofport=3",
        "--", "add-bond", "br-ex", "bond0", "b1", "b0",
        "--", "set", "Interface", "b0", "ofport=-1", 'error="could not open network device b0"',
    )  # fmt: skip
    world = database.read()
    assert [bridge.name for bridge in world.bridges] == ["br-ex", "br-int"]
    assert [bridge.datapath_type for bridge in world.bridges] == ["netdev", ""]
    assert (world.hw_offload, world.offload_set_under, world.version) == ("TRUE", "boot/1/2", "3.5.0")
    assert (world.pending, world.vswitchd) == (True, "")
    assert list(ports(world)) == ["bond0", "br-ex", "p0"]
    assert ports(world)["p0"] == OvsPort("p0", (Interface("p0", "system", 3),), transient=True, network_manager=True)
    failed = Interface("b0", "", -1, "could not open network device b0")
    assert ports(world)["bond0"].interfaces == (failed, Interface("b1"))


def test_read_returns_the_settings_for_ovnkube(server, database):
    keys = ("ovn-encap-ip", "dpu-encap-override", "ovn-gw-interface", "ovn-gw-nexthop", "ovn-gw-router-subnet")
    server.vsctl("set", "Open_vSwitch", ".", *(f"external_ids:{key}={key}" for key in keys))
    assert database.read().ovn == OvnSettings(*keys)


def test_read_sees_every_earlier_commit(server, database):
    for number in range(8):
        server.vsctl("set", "Open_vSwitch", ".", f"other_config:hw-offload={number}")
        assert database.read().hw_offload == str(number)


def test_uninitialized_database_is_empty_and_untouched(tmp_path):
    bare = OvsServer(tmp_path)
    bare.create()
    bare.start()
    database = OvsDatabase(bare.remote, timeout=TIMEOUT)
    try:
        assert database.read() == Ovs()
        with pytest.raises(MachineError, match="is not initialized yet"):
            database.set_offload(enabled=True, under="")
        with pytest.raises(MachineError, match="has no bridge br-ex"):
            database.add_port("br-ex", "pf0hpf")
    finally:
        database.close()
        bare.stop()


def test_added_port_is_marked_ours_and_transient(server, database):
    database.add_port("br-ex", "pf0hpf")
    assert ports(database.read())["pf0hpf"] == ADDED
    assert server.ports("br-ex") == ["p0", "pf0hpf"]


def test_no_op_change_is_not_committed(server, database):
    database.add_port("br-ex", "pf0hpf")
    database.set_offload(enabled=True, under="boot/1/2")
    before = server.commits()
    for _ in range(3):
        database.add_port("br-ex", "pf0hpf")
        database.set_offload(enabled=True, under="boot/1/2")
        database.move_port("br-int", "br-ex", "pf0hpf")
        database.recreate_port("br-ex", "pf0hpf")
        database.remove_port("br-ex", "pf1hpf")
        database.remove_port("br-int", "pf0hpf")
    assert server.commits() == before


def test_no_op_change_is_not_sent(between, raced):
    """The server drops a no-op change without logging it, so this test inspects the requests instead."""
    requests = []

    def on_request(data):
        requests.append(data)
        return data

    between.on_request = on_request
    raced.add_port("br-ex", "pf0hpf")
    raced.set_offload(enabled=True, under="boot/1/2")
    assert b'"mutate"' in b"".join(requests)
    requests.clear()
    raced.add_port("br-ex", "pf0hpf")
    raced.set_offload(enabled=True, under="boot/1/2")
    raced.move_port("br-int", "br-ex", "pf0hpf")
    raced.recreate_port("br-ex", "pf0hpf")
    raced.remove_port("br-int", "pf0hpf")
    assert requests
    assert all(b'"select"' in data for data in requests)
    assert not any(word in b"".join(requests) for word in (b"mutate", b"insert", b"update", b"delete"))


def test_offload_and_its_mark_are_one_transaction(server, database):
    server.vsctl("set", "Open_vSwitch", ".", "other_config:max-idle=20000", "external_ids:hostname=dpu-0")
    before = server.commits()
    database.set_offload(enabled=True, under="boot/1/2")
    assert server.commits() == before + 1
    world = database.read()
    assert (world.hw_offload, world.offload_set_under) == ("true", "boot/1/2")
    database.set_offload(enabled=False, under="boot/3/4")
    world = database.read()
    assert (world.hw_offload, world.offload_set_under) == ("false", "boot/3/4")
    database.set_offload(enabled=False, under="")
    assert server.commits() == before + 3
    assert server.column("Open_vSwitch", ".", "external_ids") == ["map", [["hostname", "dpu-0"]]]
    assert server.column("Open_vSwitch", ".", "other_config") == [
        "map",
        [["hw-offload", "false"], ["max-idle", "20000"]],
    ]


def test_port_added_by_another_client_is_accepted(server, database):
    server.vsctl("add-port", "br-ex", "pf0hpf")
    before = server.commits()
    database.add_port("br-ex", "pf0hpf")
    assert server.commits() == before
    assert ports(database.read())["pf0hpf"].owner == ""


def test_port_on_another_bridge_is_rejected(server, database):
    server.vsctl("add-port", "br-int", "pf0hpf")
    before = server.commits()
    with pytest.raises(MachineError, match="pf0hpf is on the bridge br-int, not on br-ex"):
        database.add_port("br-ex", "pf0hpf")
    with pytest.raises(MachineError, match="pf0hpf is on the bridge br-int, not on br-ex"):
        database.recreate_port("br-ex", "pf0hpf")
    assert server.commits() == before


def test_bond_member_stays_in_its_bond(server, database):
    server.vsctl("add-bond", "br-ex", "bond0", "pf0hpf", "pf1hpf")
    writes = (
        lambda: database.add_port("br-ex", "pf0hpf"),
        lambda: database.recreate_port("br-ex", "pf0hpf"),
        lambda: database.move_port("br-ex", "br-int", "pf0hpf"),
    )
    for write in writes:
        with pytest.raises(MachineError, match=r"several interfaces of the port bond0 on br-ex|is on the bridge br-ex"):
            write()
    assert server.ports("br-ex") == ["bond0", "p0"]


def test_missing_bridge_is_an_error(server, database):
    before = server.commits()
    writes = (
        lambda: database.add_port("br-x", "pf0hpf"),
        lambda: database.move_port("br-ex", "br-x", "p0"),
        lambda: database.recreate_port("br-x", "p0"),
    )
    for write in writes:
        with pytest.raises(MachineError, match="Open vSwitch has no bridge br-x"):
            write()
    assert server.commits() == before


def test_port_moves_atomically_and_becomes_ours(server, database):
    server.vsctl("add-port", "br-int", "pf0hpf", "--", "set", "Port", "pf0hpf", "tag=7")
    before = server.commits()
    database.move_port("br-int", "br-ex", "pf0hpf")
    assert server.commits() == before + 1
    assert (server.ports("br-int"), server.ports("br-ex")) == ([], ["p0", "pf0hpf"])
    assert ports(database.read())["pf0hpf"].owner == OWNER
    assert server.column("Port", "pf0hpf", "tag") == ["set", []]


def test_port_not_on_the_source_bridge_is_not_moved(server, database):
    with pytest.raises(MachineError, match="pf0hpf cannot be moved from br-int: it is not on any bridge"):
        database.move_port("br-int", "br-ex", "pf0hpf")
    server.vsctl("add-br", "br-x", "--", "add-port", "br-x", "pf0hpf")
    with pytest.raises(MachineError, match="pf0hpf is on the bridge br-x, not on br-ex"):
        database.move_port("br-int", "br-ex", "pf0hpf")
    assert server.ports("br-x") == ["pf0hpf"]


def test_only_our_failed_port_is_recreated_atomically(server, database):
    database.add_port("br-ex", "pf0hpf")
    server.vsctl("set", "Interface", "pf0hpf", "ofport=-1", "--", "set", "Interface", "p0", "error=gone")
    before = server.commits()
    old = server.column("Port", "pf0hpf", "_uuid")
    database.recreate_port("br-ex", "pf0hpf")
    assert server.commits() == before + 1
    assert server.column("Port", "pf0hpf", "_uuid") != old
    assert ports(database.read())["pf0hpf"] == ADDED
    with pytest.raises(MachineError, match="The port p0 on br-ex was not added by the agent"):
        database.recreate_port("br-ex", "p0")
    database.recreate_port("br-ex", "pf1hpf")
    assert server.ports("br-ex") == ["p0", "pf0hpf", "pf1hpf"]


def test_only_our_port_is_removed(server, database):
    database.add_port("br-ex", "pf0hpf")
    with pytest.raises(MachineError, match="The port p0 on br-ex was not added by the agent"):
        database.remove_port("br-ex", "p0")
    database.remove_port("br-ex", "pf0hpf")
    assert server.ports("br-ex") == ["p0"]


def test_no_write_waits_for_ovs_vswitchd(server, database):
    """No ovs-vswitchd runs here. Waiting for next_cfg, as ovs-vsctl does, would block forever."""
    before = server.column("Open_vSwitch", ".", "next_cfg")
    database.add_port("br-ex", "pf0hpf")
    database.set_offload(enabled=True, under="")
    assert server.column("Open_vSwitch", ".", "next_cfg") == before
    assert ports(database.read())["pf0hpf"].interfaces[0].ofport is None


def test_ovs_vswitchd_applies_our_writes(switch, switched):
    def interface(bridge):
        return ports(switched.read(), bridge)["pf0hpf"].interfaces[0]

    switched.add_port("br-ex", "pf0hpf")
    eventually(lambda: (interface("br-ex").ofport or 0) > 0)
    switched.move_port("br-ex", "br-int", "pf0hpf")
    eventually(lambda: (interface("br-int").ofport or 0) > 0)
    switched.remove_port("br-int", "pf0hpf")
    eventually(lambda: "pf0hpf" not in switch.run("ovs-appctl", "-t", f"{switch.folder}/vswitchd.ctl", "dpif/show"))


def test_rejected_port_shows_error_and_is_recreated(switch, switched):
    def interface():
        return ports(switched.read())["pf0hpf"].interfaces[0]

    switched.add_port("br-ex", "pf0hpf")
    switch.vsctl("set", "Interface", "pf0hpf", "type=unheard-of")
    eventually(lambda: bool(interface().error))
    assert interface().ofport == -1
    switched.recreate_port("br-ex", "pf0hpf")
    eventually(lambda: (interface().ofport or 0) > 0)
    assert interface().error == ""


def test_two_writers_add_exactly_one_port(server, database):
    other = OvsDatabase(server.remote, timeout=TIMEOUT)
    failures = []
    start = threading.Barrier(2, timeout=TIMEOUT)

    def add(writer):
        for number in range(30):
            start.wait()
            try:
                writer.add_port("br-ex", f"r{number}")
            except MachineError as error:
                failures.append(error)

    before = server.commits()
    threads = [threading.Thread(target=add, args=(writer,)) for writer in (database, other)]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    other.close()
    assert failures == []
    assert server.commits() == before + 30
    assert server.ports("br-ex") == sorted(["p0", *(f"r{number}" for number in range(30))])


def test_concurrent_add_of_the_same_port_is_accepted(server, between, raced):
    between.before(b'"insert"', lambda: server.vsctl("add-port", "br-ex", "pf0hpf"))
    raced.add_port("br-ex", "pf0hpf")
    assert ports(raced.read())["pf0hpf"].owner == ""
    assert server.ports("br-ex") == ["p0", "pf0hpf"]


def test_concurrent_add_to_another_bridge_is_an_error(server, between, raced):
    between.before(b'"insert"', lambda: server.vsctl("add-port", "br-int", "pf0hpf"))
    with pytest.raises(MachineError, match="pf0hpf is on the bridge br-int"):
        raced.add_port("br-ex", "pf0hpf")
    assert server.ports("br-int") == ["pf0hpf"]


def test_concurrently_added_port_is_not_lost(server, between, raced):
    between.before(b'"insert"', lambda: server.vsctl("add-port", "br-ex", "theirs"))
    raced.add_port("br-ex", "pf0hpf")
    assert server.ports("br-ex") == ["p0", "pf0hpf", "theirs"]


def test_concurrently_deleted_bridge_is_an_error(server, between, raced):
    between.before(b'"insert"', lambda: server.vsctl("del-br", "br-ex"))
    with pytest.raises(MachineError, match="Open vSwitch has no bridge br-ex"):
        raced.add_port("br-ex", "pf0hpf")


def test_concurrently_recreated_bridge_gets_the_port(server, between, raced):
    def rebuild():
        server.vsctl("del-br", "br-ex")
        server.vsctl("add-br", "br-ex")

    between.before(b'"insert"', rebuild)
    raced.add_port("br-ex", "pf0hpf")
    assert server.ports("br-ex") == ["pf0hpf"]


def test_concurrently_taken_over_port_is_not_removed(server, between, raced):
    raced.add_port("br-ex", "pf0hpf")
    between.before(b'"delete"', lambda: server.vsctl("set", "Port", "pf0hpf", "external_ids:owner=them"))
    with pytest.raises(MachineError, match="The port pf0hpf on br-ex was not added by the agent"):
        raced.remove_port("br-ex", "pf0hpf")
    assert server.ports("br-ex") == ["p0", "pf0hpf"]


def test_concurrent_change_of_another_key_is_kept(server, between, raced):
    between.before(b'"hw-offload"', lambda: server.vsctl("set", "Open_vSwitch", ".", "other_config:max-idle=9"))
    raced.set_offload(enabled=True, under="")
    assert server.column("Open_vSwitch", ".", "other_config") == ["map", [["hw-offload", "true"], ["max-idle", "9"]]]


def test_repeated_conflicts_end_in_an_error(server, between, raced):
    turns = iter(range(1000))
    between.before(
        b'"hw-offload"',
        lambda: server.vsctl("set", "Open_vSwitch", ".", f"other_config:max-idle={next(turns)}"),
        times=1000,
    )
    with pytest.raises(MachineError, match="conflicted with another client"):
        raced.set_offload(enabled=True, under="")
    assert raced.read().hw_offload == ""


def test_set_uplink_keeps_other_external_ids(server, database):
    server.vsctl("br-set-external-id", "br-ex", "ovn-thing", "1")
    assert {bridge.name: bridge.uplink for bridge in database.read().bridges}["br-ex"] == ""
    database.set_uplink("br-ex", "p0")
    assert {bridge.name: bridge.uplink for bridge in database.read().bridges}["br-ex"] == "p0"
    assert server.vsctl("br-get-external-id", "br-ex", "ovn-thing").strip() == "1"


def number(switch):
    switch.vsctl("wait-until", "Interface", "pf0hpf", "ofport>0", wait=True)
    return int(switch.vsctl("get", "Interface", "pf0hpf", "ofport"))


def numbers_after_repairs(switch, database):
    switch.vsctl("del-port", "br-ex", "pf0hpf", wait=True)
    database.add_port("br-ex", "pf0hpf")
    added = number(switch)
    switch.vsctl("set", "Interface", "pf0hpf", "type=unheard-of", wait=True)
    database.recreate_port("br-ex", "pf0hpf")
    return added, number(switch)


def test_port_keeps_its_number_through_repairs(switch, switched):
    switched.add_port("br-ex", "pf0hpf")
    assert (number(switch), *numbers_after_repairs(switch, switched)) == (HOST_OFPORT,) * 3


@pytest.mark.parametrize("owner", [OWNER, "another"])
def test_live_number_is_kept(switch, switched, owner):
    switch.vsctl("add-port", "br-ex", "pf0hpf", f"external_ids:owner={owner}")
    live = number(switch)
    switched.keep_port_number("br-ex", "pf0hpf", live)
    (interface,) = ports(switched.read())["pf0hpf"].interfaces
    assert (number(switch), interface.ofport_request) == (live, live if owner == OWNER else None)
    assert numbers_after_repairs(switch, switched) == (live, live)


def test_outdated_number_is_not_requested(server, database):
    server.vsctl(
        "add-port", "br-ex", "pf0hpf", f"external_ids:owner={OWNER}", "--", "set", "Interface", "pf0hpf", "ofport=4"
    )
    before = database.read()
    with pytest.raises(MachineError, match="no longer has the OpenFlow number 3"):
        database.keep_port_number("br-ex", "pf0hpf", 3)
    assert database.read() == before


@pytest.mark.parametrize("text", ["0", "-1", "65280", "two", "9" * 5000], ids=lambda text: text[:8])
def test_invalid_recorded_number_is_ignored(server, database, text):
    server.vsctl("set", "Bridge", "br-ex", f"external_ids:{HOST_OFPORT_KEY}={text}")
    database.add_port("br-ex", "pf0hpf")
    assert ports(database.read())["pf0hpf"] == ADDED


def test_host_mac_is_recorded_beside_other_keys(database):
    database.set_uplink("br-ex", "p0")
    database.record_host_mac("br-ex", "0c:42:a1:5b:20:00")
    bridge = database.read().bridges[0]
    assert (bridge.uplink, bridge.host_mac) == ("p0", "0c:42:a1:5b:20:00")
