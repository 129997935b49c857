"""The ACL audit log: the real ovn-controller writes it, and it is rotated within the tenant's limits."""

import functools

import pytest

from tools.programs.waiting import eventually

PORT, PEER = "02:00:00:00:00:01", "02:00:00:00:00:02"


def packet(zone, number):
    """Inject a packet from port-0 that the tenant's ACL drops and logs."""
    fields = {"inport": '"port-0"', "eth.src": PORT, "eth.dst": PEER, "ip.ttl": 64, "ip4.src": "10.0.0.1"}
    fields |= {"ip4.dst": "10.0.0.2", "udp.src": 1000, "udp.dst": number}
    flow = " && ".join(f"{name}=={value}" for name, value in fields.items())
    pid = zone["ovn-controller"].check_output("cat", "/var/run/ovn/ovn-controller.pid")
    zone["ovn-controller"].check_output(
        "ovn-appctl", "-t", f"/var/run/ovn/ovn-controller.{pid}.ctl", "inject-pkt", flow
    )  # fmt: skip


@pytest.fixture
def logging(zone):
    """Start a zone with a logging ACL, and return its ovn-acl-logging container."""
    zone.start()
    zone.nbctl("ls-add", "s", "--", "lsp-add", "s", "port-0", "--", "lsp-add", "s", "port-1")
    zone.nbctl(
        "lsp-set-addresses", "port-0", f"{PORT} 10.0.0.1", "--", "lsp-set-addresses", "port-1", f"{PEER} 10.0.0.2"
    )
    zone.nbctl("--log", "--severity=info", "--name=no-udp", "acl-add", "s", "from-lport", "100", "udp", "drop")
    zone.dpu.vsctl("add-port", "br-int", "vf0", "--", "set", "Interface", "vf0", "external_ids:iface-id=port-0")
    zone.nbctl("wait-until", "Logical_Switch_Port", "port-0", "up=true")
    zone.nbctl("--wait=hv", "sync")
    return zone["ovn-acl-logging"]


def logs(zone):
    return sorted(zone.dpu.machine.path("/var/log/ovn").glob("acl-audit-log*"))


def in_rotated_log(zone, text):
    """Return whether a rotated log file contains the text."""
    return any(text in path.read_text() for path in logs(zone) if path.name != "acl-audit-log.log")


def test_only_logging_container_prints_verdicts(zone, logging):
    logging.start()
    packet(zone, 7001)
    eventually(lambda: 'name="no-udp", verdict=drop' in logging.output() and "tp_dst=7001" in logging.output())
    assert "verdict=drop" not in zone["ovn-controller"].output()


def test_full_log_is_rotated(zone, logging):
    logging.env |= {"ACL_LOG_MAX_MB": "0", "ACL_LOG_MAX_FILES": "3"}
    logging.start()
    for number in (7001, 7002):
        packet(zone, number)
        eventually(functools.partial(in_rotated_log, zone, f"tp_dst={number}"))
    assert in_rotated_log(zone, "tp_dst=7001"), "the first is still there"
    eventually(lambda: "tp_dst=7002" in logging.output())


def test_old_logs_are_pruned_to_the_limit(zone, logging):
    logging.env |= {"ACL_LOG_MAX_MB": "1", "ACL_LOG_MAX_FILES": "2"}
    folder = zone.dpu.machine.path("/var/log/ovn")
    for day in (1, 2, 3):
        (folder / f"acl-audit-log.2026-01-0{day}T00-00-00.log").write_text("old\n")
    logging.start()
    eventually(lambda: len(logs(zone)) == 2)
    assert [path.name for path in logs(zone)] == ["acl-audit-log.2026-01-03T00-00-00.log", "acl-audit-log.log"]


def test_logging_survives_ovn_controller_restart(zone, logging):
    logging.start()
    zone["ovn-controller"].stop()
    zone.start("ovn-controller")
    zone.nbctl("--wait=hv", "sync")
    (zone.dpu.machine.path("/var/log/ovn") / "acl-audit-log.log").unlink()
    eventually((zone.dpu.machine.path("/var/log/ovn") / "acl-audit-log.log").exists)
    packet(zone, 7003)
    eventually(lambda: "tp_dst=7003" in logging.output())


def test_container_stops_promptly(zone):
    """It checks the log every 30 s, which would use up the kubelet's whole grace period."""
    logging = zone["ovn-acl-logging"]
    del logging.env["ROTATE_SECONDS"]
    zone.dpu.machine.path("/var/run/ovn-ic/ovn-controller.pid").write_text("1\n")
    logging.start()
    logging.program("tail")
    logging.grace = 5
    assert logging.stop() == 0
    assert logging.members() == {}
