"""The rendered containers' probes, against real OVN in each of its states."""

import contextlib
from concurrent.futures import ThreadPoolExecutor

import pytest

from tests.ovn.dpu import KUBELET_IP, NODE, VARIABLES, map_dpu
from tests.ovn.zone import DATABASES, PROGRAMS
from tools.programs.waiting import eventually

NOT_THERE = "unix:/var/run/ovn/nothing.sock"


def probe(zone, *names):
    """Run the probes in parallel, because probing a hung program takes the full timeout."""
    names = names or tuple(PROGRAMS)
    with ThreadPoolExecutor(len(names)) as pool:
        return dict(zip(names, pool.map(lambda name: zone[name].probe(), names), strict=True))


def test_database_is_not_ready_until_mapped(zone):
    zone.pod.folder(VARIABLES).joinpath(NODE).unlink()
    for name in DATABASES:
        zone[name].start()
    zone.waits()
    assert not any(outcome.ok for outcome in probe(zone, *DATABASES).values())
    map_dpu(zone.pod)
    for name in DATABASES:
        assert zone[name].wait_for_exit() == 0
    zone.start(*DATABASES)


def test_clients_are_not_ready_without_databases(zone):
    for name in ("northd", "ovn-controller"):
        zone[name].start()
        zone[name].program(PROGRAMS[name])
    before = probe(zone, "northd", "ovn-controller")
    assert not any(outcome.ok for outcome in before.values()), before
    zone.start("nbdb", "sbdb")
    zone.ready("northd")
    zone.ready("ovn-controller")


def test_hung_program_is_not_ready(zone):
    zone.start()
    with contextlib.ExitStack() as stack:
        for name, program in PROGRAMS.items():
            stack.enter_context(zone[name].hung(program))
        hung = probe(zone)
    assert {name: outcome.ok for name, outcome in hung.items()} == dict.fromkeys(PROGRAMS, False), hung
    for name in PROGRAMS:
        zone.ready(name)


def test_stale_files_do_not_pass_the_probe(zone):
    """PID files and sockets survive in the DPU's directories until the next container replaces them."""
    zone.start()
    for name in PROGRAMS:
        zone[name].kill()
        zone[name].command = ["/bin/sleep", "60"]
        zone[name].start()
    left = {path.name for path in zone.dpu.machine.path("/var/run/ovn-ic").iterdir()}
    assert {"ovnnb_db.sock", "ovnsb_db.ctl", "ovn-northd.pid", "ovn-controller.pid"} <= left
    dead = probe(zone)
    assert not any(outcome.ok for outcome in dead.values()), dead


@pytest.mark.parametrize("name", DATABASES)
def test_backup_database_is_not_ready(zone, name):
    zone.start(name)
    control = ("ovn-appctl", "-t", f"/var/run/ovn/ovn{name[:2]}_db.ctl")
    zone[name].check_output(*control, "ovsdb-server/set-active-ovsdb-server", "tcp:127.0.0.1:1")
    zone[name].check_output(*control, "ovsdb-server/connect-active-ovsdb-server")
    assert not zone[name].probe().ok
    zone[name].check_output(*control, "ovsdb-server/disconnect-active-ovsdb-server")
    zone.ready(name)


def northd(zone, command):
    number = zone["northd"].check_output("cat", "/var/run/ovn/ovn-northd.pid")
    return zone["northd"].run("ovn-appctl", "-t", f"/var/run/ovn/ovn-northd.{number}.ctl", command).output.strip()


@contextlib.contextmanager
def paused(zone):
    northd(zone, "pause")
    yield "Status: paused"


@contextlib.contextmanager
def standby(zone):
    """Let another client take northd's lock while northd is stopped."""
    zone["northd"].kill()
    lock = ("ovsdb-client", "lock", "unix:/var/run/ovn/ovnsb_db.sock", "ovn_northd")
    with zone["sbdb"].in_background(*lock) as other:
        assert other.stdout is not None
        assert "true" in other.stdout.readline()
        zone["northd"].start()
        zone["northd"].program("ovn-northd")
        yield "Status: standby"


@pytest.mark.parametrize("how", [paused, standby])
def test_inactive_northd_is_not_ready(zone, how):
    zone.start("nbdb", "sbdb", "northd")
    with how(zone) as status:
        eventually(lambda: northd(zone, "status") == status)
        assert not zone["northd"].probe().ok


def test_ovn_controller_needs_southbound_database(zone):
    zone.start("nbdb", "sbdb", "ovn-controller")
    zone.dpu.set_controller_config(NOT_THERE)
    eventually(lambda: not zone["ovn-controller"].probe().ok)
    zone.dpu.set_controller_config("unix:/var/run/ovn/ovnsb_db.sock")
    zone.ready("ovn-controller")


def test_unknown_probe_fails(zone):
    zone["nbdb"].start()
    command = zone["nbdb"].spec["readinessProbe"]["exec"]["command"]
    assert zone["nbdb"].run(*command[:-1], "southdb").code == 2


def start_ovnkube(zone, *, ready):
    zone.dpu.ovs.check_output("ip", "addr", "add", f"{KUBELET_IP}/32", "dev", "lo")
    zone.pod.put("tenant-kubeconfig", "config", "users: []")
    zone.start("nbdb", "sbdb", "ovn-controller")
    ovnkube = zone["ovnkube-controller"]
    ovnkube.start()
    eventually(lambda: ovnkube.probe().ok if ready else ovnkube.has_logged("healthz on"), on_timeout=ovnkube.output)
    return ovnkube


def other_listener(zone, port):
    """Start a program on the DPU that responds with 200 at /healthz, as kube-proxy does."""
    script = (
        f"mkdir /tmp/www && cd /tmp/www && touch healthz && exec {zone.dpu.machine.image.python} -um http.server {port}"
    )
    other = zone.dpu.machine.service("other", "/bin/bash", "-c", script)
    eventually(lambda: other.has_logged("Serving HTTP"), on_timeout=other.output)
    return other


def test_probes_follow_ovnkube_beside_kube_proxy(zone):
    kube_proxy = other_listener(zone, 10256)
    ovnkube = start_ovnkube(zone, ready=True)
    assert not kube_proxy.has_logged("GET")
    assert ovnkube.stop() == 0


def test_probes_fail_while_another_program_has_the_port(zone):
    other = other_listener(zone, zone["ovnkube-controller"].env["HEALTHZ_PORT"])
    ovnkube = start_ovnkube(zone, ready=False)
    assert not ovnkube.probe().ok
    for kind in ("startupProbe", "livenessProbe"):
        outcome = ovnkube.probe(kind)
        assert not outcome.ok
        assert "another program has that port" in outcome.output
    other.kill()
    eventually(lambda: ovnkube.probe().ok, on_timeout=ovnkube.output)
