"""Runs the start scripts and probes with bash, as the rendered containers do. Recording stubs replace the programs."""

import os
import signal
import socketserver
import threading
import time
from http.server import BaseHTTPRequestHandler
from pathlib import Path

import pytest

from dpu_operator.plan.objects import scripts
from dpu_operator.plan.pods import symptoms
from tests.unit.exhaustive_cases import exhaustive_except
from tests.unit.operator.plan.ovnkube.script_box import (
    LINGER,
    RECORDER,
    RUN_FOREVER,
    Box,
    argv,
    central_box,
    option,
    stop,
)
from tests.unit.operator.plan.plan_inputs import (
    at_release,
    central_tenant,
    example_infra,
    example_tenant,
    planned,
    single_zone_tenant,
)
from tools.lab import termination
from tools.programs.waiting import eventually


@pytest.fixture
def interconnect(tmp_path):
    box = Box(tmp_path, planned())
    box.maps()
    return box


def test_scripts_match_what_the_containers_use():
    named = {"lib.sh", "chassis.sh", "take-back.sh", "switch.sh", "certificate.sh", "tenant-access.sh"}
    for plan in (planned(), planned(central_tenant(), example_infra(ovnKubeImage="image"))):
        for container in plan.pod["containers"] + plan.pod["initContainers"]:
            commands = [container["command"]]
            commands += [container[p]["exec"]["command"] for p in container if p.endswith("Probe")]
            commands += [hook["exec"]["command"] for hook in container.get("lifecycle", {}).values()]
            named |= {Path(command[1]).name for command in commands}
    assert named == {name for name in scripts() if name.endswith(".sh")}


def test_4_20_starts_in_dpu_mode_as_the_tenant_node(interconnect):
    found = argv(interconnect)
    assert option(found, "--init-node") == "dpu-host-0"
    assert option(found, "--init-ovnkube-controller") == "dpu-host-0"
    assert option(found, "--zone") == "dpu-host-0"
    assert option(found, "--ovnkube-node-mode") == "dpu"
    assert option(found, "--config-file") == "/run/ovnkube-config/ovnkube.conf"
    assert option(found, "--k8s-kubeconfig") == str(interconnect.kubeconfig)
    assert option(found, "--encap-ip") == "198.51.100.31"
    assert option(found, "--loglevel") == "4"
    assert "--enable-multicast" in found
    assert "dpu-0" not in found, "the DPU's own name never reaches the tenant"
    assert not [word for word in found if "mgmt-port" in word or "b-address" in word or "exgw" in word]


def test_4_13_gets_central_databases_and_a_mgmt_port(tmp_path):
    found = argv(central_box(tmp_path, central_tenant()))
    assert option(found, "--init-node") == "dpu-host-0"
    assert option(found, "--ovnkube-node-mgmt-port-netdev") == "c1pf0vf0"
    assert option(found, "--nb-address") == "ssl:192.0.2.11:9641,ssl:192.0.2.12:9641,ssl:192.0.2.13:9641"
    assert option(found, "--sb-address") == "ssl:192.0.2.11:9642,ssl:192.0.2.12:9642,ssl:192.0.2.13:9642"
    assert option(found, "--sb-client-cert") == "/ovn-cert/tls.crt"
    assert not [word for word in found if "zone" in word or "controller" in word or "multicast" in word]


def test_single_zone_uses_the_global_zone(tmp_path):
    found = argv(central_box(tmp_path, single_zone_tenant()))
    assert option(found, "--zone") == "global"
    assert option(found, "--nb-address")
    assert not [word for word in found if "mgmt-port" in word or "init-ovnkube-controller" in word]


def test_unsupported_flag_is_not_passed(interconnect):
    interconnect.refused = ("zone",)
    assert "--zone" not in argv(interconnect)


def test_gateway_comes_from_the_dpus_variables(interconnect):
    interconnect.maps(
        GATEWAY_NEXTHOP="198.51.100.1", GATEWAY_VLANID="7", GATEWAY_ROUTER_SUBNET="192.0.2.0/24", OVN_KUBE_LOG_LEVEL="5"
    )
    found = argv(interconnect)
    assert option(found, "--gateway-nexthop") == "198.51.100.1"
    assert option(found, "--gateway-vlanid") == "7"
    assert option(found, "--gateway-router-subnet") == "192.0.2.0/24"
    assert option(found, "--loglevel") == "5"


def test_management_port_of_4_13_is_configurable(tmp_path):
    box = central_box(tmp_path, central_tenant())
    box.maps(MGMT_IFNAME="pf0vf3")
    assert option(argv(box), "--ovnkube-node-mgmt-port-netdev") == "pf0vf3"


def test_second_external_bridge_is_used_if_present(interconnect):
    (interconnect.folder / "net" / "br-ex1").mkdir()
    assert option(argv(interconnect), "--exgw-interface") == "br-ex1"


def test_ovs_hostname_is_the_tenant_node(interconnect):
    argv(interconnect)
    assert [c for c in interconnect.calls("ovs-vsctl") if "external_ids:hostname=dpu-host-0" in c]


def test_existing_notrack_rules_are_not_duplicated(interconnect):
    argv(interconnect)
    assert [c[2] for c in interconnect.calls("iptables")] == ["-C", "-C"], "existing rules are not added again"
    assert all("6081" in c for c in interconnect.calls("iptables"))


def test_missing_rules_are_added_for_both_families(tmp_path):
    box = Box(tmp_path, planned())
    box.maps()
    for tool in ("iptables", "ip6tables"):
        text = RECORDER.rstrip().removesuffix("exit 0") + '[[ "$3" == -C ]] && exit 1\nexit 0\n'
        (box.stubs / tool).write_text(text, encoding="utf-8")
    argv(box)
    for tool in ("iptables", "ip6tables"):
        added = [c for c in box.calls(tool) if c[2] == "-A"]
        assert [c[3] for c in added] == ["PREROUTING", "OUTPUT"]
        assert all(c[-5:] == ["udp", "--dport", "6081", "-j", "NOTRACK"] for c in added)


def test_newer_releases_use_nftables_for_notrack(tmp_path):
    box = central_box(tmp_path, at_release(example_tenant(), "5.2.0-ec.1"), "ovnkube-controller")
    argv(box)
    assert box.calls("nft")
    assert not box.calls("iptables")
    assert "udp dport 6081 notrack" in box.calls_file.read_text(encoding="utf-8")


def break_tools(box, *tools):
    for tool in tools:
        (box.stubs / tool).write_text("#!/bin/sh\nexit 3\n", encoding="utf-8")


@pytest.mark.parametrize("broken", [(), ("iptables", "ip6tables"), ("ip6tables",)])
def test_nftables_is_used_only_if_iptables_fails(interconnect, broken):
    break_tools(interconnect, *broken)
    argv(interconnect)
    assert ("udp dport 6081 notrack" in interconnect.calls_file.read_text(encoding="utf-8")) is bool(broken)


def test_without_either_tool_it_logs_why_and_exits(interconnect):
    break_tools(interconnect, "iptables", "ip6tables", "nft")
    code, out = interconnect.run()
    assert (code, "has nf_tables" in out) == (1, True)


def test_ovnkube_does_not_start_without_the_watcher(interconnect):
    (interconnect.scripts / "plan.py").unlink()
    code, out = interconnect.run()
    assert code == 1
    assert "No module named" in out
    assert not interconnect.calls("ovnkube")


def test_crash_of_the_watcher_is_reported(interconnect):
    (interconnect.scripts / "__main__.py").write_text("print('wait')\nprint('start')\nraise MemoryError")
    interconnect.fake("ovnkube", run=LINGER)
    assert interconnect.run()[0] == 1
    assert "watcher has failed" in (interconnect.folder / "termination-log").read_text()


def test_without_a_tenant_node_it_waits_and_logs_why(interconnect):
    (interconnect.env_dir / "dpu-0").unlink()
    process = interconnect.start()
    try:
        eventually((interconnect.folder / "waiting").exists)
        assert not interconnect.calls("ovnkube")
        interconnect.maps()
        # The script exits, so that ovnkube gets a full startup probe period after the restart.
        out, _ = process.communicate(timeout=60)
    finally:
        stop(process)
    assert process.returncode == 0
    assert "no tenant node" in out
    assert "NodesMapped" in out
    assert not interconnect.calls("ovnkube")
    assert not (interconnect.folder / "waiting").exists()
    assert option(argv(interconnect), "--init-node") == "dpu-host-0"


IGNORE_SIGTERM = 'trap "" TERM\n' + RUN_FOREVER


@pytest.mark.parametrize("change", exhaustive_except(["node", "ip", "gone"], "node"))
def test_changed_input_restarts_ovnkube(interconnect, change):
    interconnect.env["STOP_SECONDS"] = "600"  # SIGKILL must not overtake the program's handler
    interconnect.fake("ovnkube", run=LINGER)
    process = interconnect.start()
    try:
        eventually(lambda: interconnect.calls("lingers") == [[]])
        time.sleep(0.5)
        assert process.poll() is None, "it exited without a reason"
        match change:
            case "node":
                interconnect.maps("dpu-host-2")
            case "ip":
                interconnect.maps(NODE_IP="198.51.100.99")
            case "gone":
                (interconnect.env_dir / "dpu-0").unlink()
        process.wait(60)
    finally:
        out = stop(process)
    assert "has changed" in out
    assert "stopped" in interconnect.calls_file.read_text(encoding="utf-8"), "ovnkube was not signalled to stop"


def test_change_during_startup_is_not_missed(interconnect):
    # Delay the first poll, which would stop a slow ovnkube before it has recorded its arguments.
    sleep = interconnect.stubs / "sleep"
    sleep.write_text('#!/bin/bash\nuntil grep -q lingers "$CALLS"; do /bin/sleep 0.02; done\nexec /bin/sleep "$@"\n')
    sleep.chmod(0o755)
    interconnect.fake("ovs-vsctl", run='printf "TENANT_K8S_NODE=dpu-host-9\\n" >"$ENV_DIR/dpu-0"')
    interconnect.fake("ovnkube", run=LINGER)
    process = interconnect.start()
    try:
        out, _ = process.communicate(timeout=60)
    finally:
        stop(process)
    assert "has changed" in out
    assert option(interconnect.calls("ovnkube")[0], "--init-node") == "dpu-host-0"


@pytest.mark.exhaustive
def test_unrelated_variable_change_restarts_nothing(interconnect):
    interconnect.fake("ovnkube", run=LINGER)
    process = interconnect.start()
    try:
        eventually(lambda: interconnect.calls("lingers") == [[]])
        (interconnect.env_dir / "dpu-1").write_text("TENANT_K8S_NODE=dpu-host-1\n", encoding="utf-8")
        interconnect.maps(OVN_LOG_LEVEL="dbg")
        time.sleep(0.6)
        assert process.poll() is None
        process.send_signal(signal.SIGTERM)
        process.communicate(timeout=60)
    finally:
        stop(process)
    assert "stopped" in interconnect.calls_file.read_text(encoding="utf-8")


def test_a_program_that_does_not_stop_is_killed(interconnect):
    interconnect.fake("ovnkube", run=IGNORE_SIGTERM)
    process = interconnect.start()
    try:
        eventually(lambda: interconnect.calls("lingers") == [[]])
        interconnect.maps("dpu-host-2")
        process.communicate(timeout=60)
    finally:
        stop(process)
    assert process.returncode == 0, "the restart was requested"


@pytest.mark.parametrize(("stopped", "code"), [("pod", 0), ("program", 143)])
def test_sigterm_is_a_crash_unless_the_pod_is_stopped(interconnect, stopped, code):
    interconnect.fake("ovnkube", run=RUN_FOREVER)
    process, recorded = interconnect.start(), interconnect.folder / "program.pid"
    try:
        eventually(lambda: interconnect.calls("lingers") and recorded.exists() and recorded.read_bytes())
        os.kill(process.pid if stopped == "pod" else int(recorded.read_bytes()), signal.SIGTERM)
        process.communicate(timeout=60)
    finally:
        stop(process)
    assert process.returncode == code


CHATTER = "I0520 12:00:00.000000    7 reflector.go:430] Caches populated\n" * 100
STACKS = "goroutine 1 [running]:\nmain.failed({0x1, 0x2})\n\t/go/src/error.go:12 +0x1d\n\n" * 100
FATAL = "F0520 12:00:01.000000    7 ovnkube.go:137] no such thing\n"


@pytest.mark.parametrize(
    ("log", "words"),
    exhaustive_except(
        [
            (CHATTER + FATAL, "no such thing"),
            (CHATTER + FATAL + STACKS, "no such thing"),
            (CHATTER + FATAL + "E0520 12:00:02.000000    7 watch.go:1] watch failed\n", "no such thing"),
            (STACKS + CHATTER + FATAL, "no such thing"),
            (CHATTER + "panic: nil map\n\n" + STACKS, "panic: nil map"),
        ],
        (CHATTER + FATAL + STACKS, "no such thing"),
    ),
    ids=["last", "before stacks", "before an error", "after a recovered panic", "panic"],
)
def test_crash_is_explained_by_its_fatal_line(interconnect, log, words):
    interconnect.fake("ovnkube", run='cat "$STUBS/log" >&2; exit 2')
    (interconnect.stubs / "log").write_text(log, encoding="utf-8")
    code, out = interconnect.run()
    assert code == 2
    assert out.endswith(log)
    pod, written = planned().pod, (interconnect.folder / "termination-log").read_text(encoding="utf-8")
    message = termination.message(containers=len(pod["initContainers"] + pod["containers"]), written=written, log=out)
    assert message == written
    assert symptoms.read(message).words == words


@pytest.mark.exhaustive
def test_child_that_keeps_the_log_open_does_not_block_the_exit(interconnect):
    interconnect.fake("ovnkube", run="sleep 3600 & exit 3")
    process = interconnect.start()
    try:
        assert process.wait(60) == 3
    finally:
        stop(process)


def test_pod_termination_stops_the_program(interconnect):
    interconnect.fake("ovnkube", run=LINGER)
    process = interconnect.start()
    try:
        eventually(lambda: interconnect.calls("lingers") == [[]])
        process.send_signal(signal.SIGTERM)
        process.communicate(timeout=60)
    finally:
        stop(process)
    assert "stopped" in interconnect.calls_file.read_text(encoding="utf-8")


def test_termination_right_after_start_stops_the_program(interconnect):
    interconnect.fake("ovnkube", run=LINGER)
    # Bash runs this trap before each command, so the signal arrives between the program's start and the next line.
    now = 'until grep -q lingers "$CALLS"; do sleep 0.02; done 2>/dev/null; kill -TERM $$'
    early = f"set -o functrace; trap '[[ $BASH_COMMAND != program=* ]] || {{ {now}; }}' DEBUG"
    library = interconnect.scripts / "lib.sh"
    code, _ = interconnect.run("/bin/bash", "-c", f"{early}; . {library}; load_variables; supervise ovnkube")
    assert code == 0
    assert "stopped" in interconnect.calls_file.read_text(encoding="utf-8")


def test_container_exits_with_the_programs_code(interconnect):
    interconnect.fake("ovnkube", run="exit 7")
    code, _ = interconnect.run()
    assert code == 7


def test_ovn_controller_gets_keys_only_for_central(tmp_path):
    (tmp_path / "a").mkdir()
    (tmp_path / "b").mkdir()
    box = Box(tmp_path / "a", planned(), "ovn-controller")
    assert box.run()[0] == 0
    (found,) = box.calls("ovn-controller")
    assert found[0] == "unix:/var/run/openvswitch/db.sock"
    assert "-vconsole:info" in found
    assert "--syslog-method=null" in found
    assert "-p" not in found
    box = central_box(tmp_path / "b", central_tenant(), "ovn-controller")
    box.maps(OVN_LOG_LEVEL="dbg")
    assert box.run()[0] == 0
    (found,) = box.calls("ovn-controller")
    assert found[found.index("-p") : found.index("-p") + 6] == [
        "-p", "/ovn-cert/tls.key", "-c", "/ovn-cert/tls.crt", "-C", "/ovn-ca/ca-bundle.crt",
    ]  # fmt: skip
    assert "-vconsole:dbg" in found


def test_northd_runs_in_the_foreground(tmp_path):
    box = Box(tmp_path, planned(), "northd")
    assert box.run()[0] == 0
    (found,) = box.calls("ovn-northd")
    assert "--no-chdir" in found
    assert f"--pidfile={box.run_ovn}/ovn-northd.pid" in found


@pytest.mark.parametrize("which", ["nb", "sb"])
def test_database_starts_despite_a_stale_pid_file(tmp_path, which):
    box = Box(tmp_path, planned(), f"{which}db")
    box.maps()
    stale = box.run_ovn / f"ovn{which}_db.pid"
    stale.write_text("1", encoding="utf-8")
    assert box.run()[0] == 0
    (found,) = box.calls("ovn-ctl")
    assert found[-1] == f"run_{which}_ovsdb"
    assert f"--db-{which}-sock={box.run_ovn}/ovn{which}_db.sock" in found
    assert f"--db-{which}-file={box.etc_ovn}/ovn{which}_db.db" in found
    assert not stale.exists()


@pytest.mark.parametrize("which", exhaustive_except(["nb", "sb"], "nb"))
def test_database_of_another_tenant_node_is_not_reused(tmp_path, which):
    box = Box(tmp_path, planned(), f"{which}db")
    file = box.etc_ovn / f"ovn{which}_db.db"
    file.write_text("zone of dpu-host-0", encoding="utf-8")
    box.maps("dpu-host-0")
    assert box.run()[0] == 0
    assert not file.exists(), "its previous owner is unknown"
    file.write_text("zone of dpu-host-0", encoding="utf-8")
    assert box.run()[0] == 0
    assert file.exists(), "its own database is kept"
    box.maps("dpu-host-1")
    code, out = box.run()
    assert code == 0
    assert not file.exists()
    assert "tenant-1/cluster dpu-host-0" in out


def test_the_zone_is_named_after_the_tenant_node(tmp_path):
    box = Box(tmp_path, planned(), "nbdb")
    box.maps("dpu-host-1")
    hook = planned().container("nbdb")["lifecycle"]["postStart"]["exec"]["command"]
    assert box.run(*box.script(Path(hook[1]).name))[0] == 0
    connection, settings = box.calls("ovn-nbctl")
    assert connection[-2:] == ["set-connection", f"punix:{box.run_ovn}/ovnnb_db.sock"]
    assert 'name="dpu-host-1"' in settings
    assert 'options:name="dpu-host-1"' in settings
    assert "options:northd-backoff-interval-ms=300" in settings
    assert "options:use_ct_inv_match=true" in settings


def test_the_southbound_database_gets_its_probe_interval(tmp_path):
    box = Box(tmp_path, planned(), "sbdb")
    box.maps()
    assert box.run(*box.script("sbdb-post-start.sh"))[0] == 0
    assert "--inactivity-probe=180000" in box.calls("ovn-sbctl")[0]


def test_audit_logs_are_rotated_and_pruned(tmp_path):
    box = Box(tmp_path, planned(), "ovn-acl-logging")
    box.env |= {"ACL_LOG_MAX_MB": "0", "ACL_LOG_MAX_FILES": "2"}
    log = box.folder / "log"
    (box.run_ovn / "ovn-controller.pid").write_text("42\n", encoding="utf-8")
    (log / "acl-audit-log.log").write_text("an entry\n", encoding="utf-8")
    for day in (1, 2, 3):
        (log / f"acl-audit-log.2026-01-0{day}T00-00-00.log").write_text("old\n", encoding="utf-8")
    process = box.start()
    try:
        eventually(lambda: len(list(log.glob("acl-audit-log.2*"))) == 1)
        eventually(lambda: bool(box.calls("ovn-appctl")))
    finally:
        stop(process)
    (left,) = log.glob("acl-audit-log.2*")
    assert left.read_text(encoding="utf-8") == "an entry\n"
    assert box.calls("ovn-appctl")[0][-1] == "vlog/reopen"


class FakeEndpoint(BaseHTTPRequestHandler):
    """A fake agent or ovnkube that responds with the status and body that the test sets."""

    status = 200
    body = ""
    requested: "list[str]" = []  # noqa: RUF012 - shared on purpose

    def do_GET(self):
        type(self).requested.append(self.path)
        self.send_response(self.status)
        self.end_headers()
        self.wfile.write(self.body.encode())

    def log_message(self, format, *args):  # noqa: A002 - the base class's name
        pass


@pytest.fixture
def server():
    class OwnEndpoint(FakeEndpoint):
        requested: "list[str]" = []  # noqa: RUF012

    with socketserver.ThreadingTCPServer(("127.0.0.1", 0), OwnEndpoint) as listening:
        thread = threading.Thread(target=listening.serve_forever, kwargs={"poll_interval": 0.01})
        thread.start()
        yield OwnEndpoint, listening.server_address[1]
        listening.shutdown()
        thread.join()


def test_wait_for_agent_logs_the_agents_message_once(tmp_path, server):
    endpoint, port = server
    endpoint.status, endpoint.body = 503, "The eswitch of pf0 is in legacy mode. Reboot this DPU."
    box = Box(tmp_path, planned(), "wait-for-agent")
    box.env["AGENT_PORT"] = str(port)
    process = box.start()
    try:
        eventually(lambda: len(endpoint.requested) > 2)
        assert process.poll() is None
        endpoint.status = 200
        out, _ = process.communicate(timeout=60)
    finally:
        stop(process)
    assert process.returncode == 0
    assert out.count("Reboot this DPU.") == 1, "once, not in every iteration"
    assert set(endpoint.requested) == {"/readyz"}


def test_unreachable_agent_is_waited_for(tmp_path):
    box = Box(tmp_path, planned(), "wait-for-agent")
    box.env["AGENT_PORT"] = "1"
    process = box.start()
    try:
        assert process.stdout
        line = process.stdout.readline()
        time.sleep(0.3)
        assert process.poll() is None
    finally:
        stop(process)
    assert "does not respond on 127.0.0.1:1." in line


def test_the_mapping_is_waited_for(tmp_path):
    box = Box(tmp_path, planned(), "wait-for-mapping")
    process = box.start()
    try:
        eventually((box.folder / "waiting").exists)
        time.sleep(0.3)  # three of the script's polls
        assert process.poll() is None
        box.maps()
        out, _ = process.communicate(timeout=60)
    finally:
        stop(process)
    assert process.returncode == 0
    assert "serves the tenant's node dpu-host-0" in out


@pytest.mark.parametrize(
    ("probe", "output", "passes"),
    [
        ("ovn-controller", "connected\n", True),
        ("ovn-controller", "not connected\n", False),
        ("northd", "Status: active\n", True),
        ("northd", "Status: standby\n", False),
        ("nbdb", "state: active\n", True),
        ("nbdb", "state: backup\n", False),
        ("sbdb", "state: active\n", True),
        ("sbdb", "", False),
    ],
)
def test_probe_queries_the_program_itself(tmp_path, probe, output, *, passes):
    box = Box(tmp_path)
    for name in ("ovn-controller", "ovn-northd"):
        (box.run_ovn / f"{name}.pid").write_text("42\n", encoding="utf-8")
    box.fake("ovn-appctl", output)
    code, _ = box.run(*box.script("probe.sh", probe))
    assert (code == 0) is passes
    (call,) = box.calls("ovn-appctl")
    assert call[2].startswith(str(box.run_ovn))


@pytest.mark.parametrize("probe", ["ovn-controller", "northd"])
def test_probe_fails_if_the_program_has_not_started(tmp_path, probe):
    box = Box(tmp_path)
    assert box.run(*box.script("probe.sh", probe))[0] != 0


@pytest.mark.parametrize(("status", "passes"), [(200, True), (503, False)])
@pytest.mark.parametrize("probe", ["ovnkube-alive", "ovnkube-ready"])
def test_ovnkube_probes_follow_healthz(tmp_path, server, probe, status, *, passes):
    endpoint, port = server
    endpoint.status = status
    box = Box(tmp_path)
    box.env["HEALTHZ_PORT"] = str(port)
    box.supervises(os.getpid())
    assert (box.run(*box.script("probe.sh", probe))[0] == 0) is passes
    assert endpoint.requested == ["/healthz"]


@pytest.mark.parametrize("started", [False, True])
@pytest.mark.parametrize("has_healthz", [False, True])
@pytest.mark.parametrize("probe", ["ovnkube-alive", "ovnkube-ready"])
def test_ovnkube_probes_reject_another_listener(tmp_path, server, probe, *, has_healthz, started):
    _, port = server
    box = Box(tmp_path)
    box.env |= {"HEALTHZ_PORT": str(port), "METRICS_PORT": str(port)}
    if not has_healthz:
        (box.folder / "ovnkube-has-no-healthz").touch()
    if started:
        box.supervises(os.getppid())
    code, out = box.run(*box.script("probe.sh", probe))
    assert code == 1
    assert f"ovnkube does not listen on 127.0.0.1:{port}." in out


def test_unmapped_ovnkube_is_alive_but_not_ready(tmp_path):
    box = Box(tmp_path)
    box.env["HEALTHZ_PORT"] = "1"
    assert box.run(*box.script("probe.sh", "ovnkube-alive"))[0] != 0
    (box.folder / "waiting").touch()
    assert box.run(*box.script("probe.sh", "ovnkube-alive"))[0] == 0
    assert box.run(*box.script("probe.sh", "ovnkube-ready"))[0] != 0


@pytest.mark.exhaustive
def test_probes_fall_back_without_a_health_port(tmp_path, server):
    """The first central releases have no health port. Probing it would restart them forever."""
    box = Box(tmp_path, planned(central_tenant("4.10.67"), example_infra(ovnKubeImage="image")), "ovnkube-node")
    box.refused = ("healthz-bind-address",)
    box.maps()
    assert box.run()[0] == 0
    endpoint, port = server
    endpoint.status = 404
    box.env |= {"HEALTHZ_PORT": "1", "METRICS_PORT": str(port)}
    box.supervises(os.getpid())
    assert box.run(*box.script("probe.sh", "ovnkube-alive"))[0] == 0
    assert box.run(*box.script("probe.sh", "ovnkube-ready")) == (1, "ovnkube has not finished starting.\n")
    (box.folder / "ovnkube-not-ready").unlink()
    assert box.run(*box.script("probe.sh", "ovnkube-ready"))[0] == 0
    box.env["METRICS_PORT"] = "1"
    assert box.run(*box.script("probe.sh", "ovnkube-alive"))[0] != 0
    box.refused = ()
    assert box.run()[0] == 0
    box.env |= {"METRICS_PORT": str(port)}
    box.supervises(os.getpid())
    assert box.run(*box.script("probe.sh", "ovnkube-alive"))[0] != 0


def test_unknown_probe_is_a_usage_error(tmp_path):
    box = Box(tmp_path)
    assert box.run(*box.script("probe.sh", "nonsense"))[0] == 2
