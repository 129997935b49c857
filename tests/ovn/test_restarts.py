"""Container restarts with real OVN: what triggers them, which state survives, and which state is discarded."""

import time

import pytest

from dpu_operator.plan.pods import symptoms
from tests.ovn.dpu import NODE, TENANT_NODE, VARIABLES, map_dpu
from tests.ovn.zone import DATABASES, PROGRAMS
from tools.programs.waiting import eventually


def database(zone, side):
    """Return the path of a database file on the DPU."""
    return zone.dpu.machine.path("/var/lib/ovn-ic/etc") / f"ovn{side}_db.db"


def start_databases(zone):
    zone.start("nbdb", "sbdb")


@pytest.mark.parametrize("how", ["stop", "kill"])
def test_restart_keeps_the_databases(zone, how):
    start_databases(zone)
    zone.nbctl("ls-add", "tenant-switch")
    zone.sbctl("chassis-add", "peer", "geneve", "198.51.100.99")
    for name in DATABASES:
        getattr(zone[name], how)()
    start_databases(zone)
    assert zone.nbctl("--bare", "--columns=name", "list", "Logical_Switch") == "tenant-switch"
    assert "peer" in zone.sbctl("--bare", "--columns=name", "list", "Chassis")
    assert "starting with an empty one" not in zone["nbdb"].output()


@pytest.mark.parametrize("what", ["node", "owner", "unmarked"])
def test_database_of_another_owner_is_discarded(zone, what):
    start_databases(zone)
    zone.nbctl("ls-add", "of-the-other")
    zone.sbctl("chassis-add", "of-the-other", "geneve", "198.51.100.99")
    for name in DATABASES:
        zone[name].stop()
    match what:
        case "node":
            map_dpu(zone.pod, "dpu-host-7")
        case "owner":
            for name in DATABASES:
                zone[name].env["DPU_OWNER"] = "tenant-2/cluster"
        case "unmarked":
            for side in ("nb", "sb"):
                database(zone, side).with_name(f"ovn{side}_db.db.owner").unlink()
    start_databases(zone)
    assert zone.nbctl("list", "Logical_Switch") == ""
    assert zone.sbctl("list", "Chassis") == ""
    assert zone.name() == ("dpu-host-7" if what == "node" else TENANT_NODE)
    assert all("starting with an empty one" in zone[name].output() for name in DATABASES)


@pytest.mark.parametrize("left", [b"", b"\0" * 4096])
def test_emptied_database_is_recreated(zone, left):
    start_databases(zone)
    for name in DATABASES:
        zone[name].kill()
    for side in ("nb", "sb"):
        database(zone, side).write_bytes(left)
    start_databases(zone)
    assert zone.name() == TENANT_NODE
    assert all("can't be read: starting with an empty one" in zone[name].output() for name in DATABASES)


def test_truncated_database_keeps_earlier_records(zone):
    start_databases(zone)
    zone.nbctl("ls-add", "first")
    zone.nbctl("ls-add", "second")
    zone["nbdb"].kill()
    intact = database(zone, "nb").read_bytes()
    database(zone, "nb").write_bytes(intact[:-20])
    zone["nbdb"].start()
    zone.ready("nbdb")
    assert zone.nbctl("--bare", "--columns=name", "list", "Logical_Switch") == "first"


def test_stale_pid_file_does_not_block_start(zone):
    """With hostPID, the old PID may now belong to the DPU's own ovsdb-server."""
    start_databases(zone)
    for name in DATABASES:
        zone[name].kill()
    number = zone.dpu.ovs.check_output("pidof", "ovsdb-server")
    for side in ("nb", "sb"):
        (zone.dpu.machine.path("/var/run/ovn-ic") / f"ovn{side}_db.pid").write_text(f"{number}\n")
    start_databases(zone)
    assert zone.name() == TENANT_NODE


def test_new_tenant_node_gets_a_fresh_zone(zone):
    zone.start()
    zone.nbctl("ls-add", "of-dpu-host-0")
    eventually(lambda: zone.compiled("of-dpu-host-0"))
    map_dpu(zone.pod, "dpu-host-7")
    for name in DATABASES:
        assert zone[name].wait_for_exit() == 0
        assert "has changed" in zone[name].output()
    # The chassis ID depends on the tenant node. northd keeps running and compiles the new zone.
    zone["ovn-controller"].wait_for_exit()
    zone.start("nbdb", "sbdb", "ovn-controller")
    assert zone.name() == "dpu-host-7"
    zone.nbctl("ls-add", "of-dpu-host-7")
    eventually(lambda: zone.compiled("of-dpu-host-7"))
    assert not zone.compiled("of-dpu-host-0")
    for name in ("northd", "ovn-controller"):
        zone.ready(name)
    eventually(lambda: zone.chassis() != "")


def test_log_level_change_restarts_each_program(zone):
    zone.start()
    map_dpu(zone.pod, OVN_LOG_LEVEL="dbg")
    for name in PROGRAMS:
        zone[name].wait_for_exit()
        assert "has changed" in zone[name].output(), name
    zone.start()
    for name in PROGRAMS:
        status = zone.pod.status(name)
        assert status["restartCount"] >= 1
        assert status["lastState"] == {"terminated": {"exitCode": 0, "reason": "Completed", "message": ""}}, name
    assert all("|DBG|" in zone[name].output() for name in PROGRAMS)


def test_unrelated_change_restarts_nothing(zone):
    zone.start()
    before = {name: zone[name].program(program) for name, program in PROGRAMS.items()}
    map_dpu(zone.pod, "dpu-host-1", "dpu-1")
    map_dpu(zone.pod, NODE_IP="198.51.100.99", OVN_KUBE_LOG_LEVEL="5")
    # Confirm that each container sees the change, then wait several of their 0.1 s polling intervals.
    for name in PROGRAMS:
        zone[name].check_output("grep", "NODE_IP", f"/env/{NODE}")
    time.sleep(0.6)
    assert {name: zone[name].program(program) for name, program in PROGRAMS.items()} == before
    assert not any("has changed" in zone[name].output() for name in PROGRAMS)


def test_waiting_database_can_be_stopped(zone):
    zone.pod.folder(VARIABLES).joinpath(NODE).unlink()
    zone["nbdb"].start()
    eventually(lambda: "has no tenant node" in zone["nbdb"].output())
    zone["nbdb"].stop()


def tunnel(zone):
    return zone.dpu.vsctl("--bare", "--columns=_uuid", "find", "Port", "external_ids:ovn-chassis-id!=''")


@pytest.mark.parametrize("how", ["stop", "kill"])
def test_data_path_outlives_the_pod(zone, how):
    """Flows, tunnels and the chassis must stay. Without the chassis, other nodes would remove their tunnels to it."""
    zone.start()
    zone.add_remote_chassis("peer", "198.51.100.99")
    zone.nbctl("ls-add", "tenant-switch", "--", "lsp-add", "tenant-switch", "port-0")
    zone.nbctl("lsp-set-addresses", "port-0", "02:00:00:00:00:01 10.0.0.1")
    zone.dpu.vsctl("add-port", "br-int", "vf0", "--", "set", "Interface", "vf0", "external_ids:iface-id=port-0")
    zone.nbctl("--wait=hv", "sync")
    zone.nbctl("wait-until", "Logical_Switch_Port", "port-0", "up=true")
    chassis, ends, flows = zone.chassis(), tunnel(zone), zone.dpu.flows()
    assert len(flows) > 20
    assert ends
    for name in reversed(PROGRAMS):
        getattr(zone[name], how)()
    assert zone.dpu.flows() == flows
    assert tunnel(zone) == ends
    start_databases(zone)
    assert zone.chassis() == chassis
    zone.start("northd", "ovn-controller")
    zone.nbctl("--wait=hv", "sync")
    assert zone.chassis() == chassis
    assert tunnel(zone) == ends
    assert zone.dpu.flows() == flows


def test_fatal_line_survives_the_kubelets_limits(zone):
    zone.pod.put("tenant-kubeconfig", "config", "users: []")
    map_dpu(zone.pod, NODE_IP="198.51.100.99")
    start_databases(zone)
    ovnkube = zone["ovnkube-controller"]
    ovnkube.start()
    assert ovnkube.wait_for_exit() == 1
    assert len(ovnkube.output()) > 2048
    message = zone.pod.status(ovnkube.name)["state"]["terminated"]["message"]
    assert symptoms.read(message).words == "invalid encap IP 198.51.100.99: does not exist"
