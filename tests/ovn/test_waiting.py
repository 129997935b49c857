"""The init containers: what a DPU's pod waits for before it starts, and what it logs meanwhile."""

import functools

from tests.ovn.dpu import NODE, VARIABLES, map_dpu
from tools.programs.waiting import eventually

AGENT = r"""
import http.server, pathlib

class Ready(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        why = pathlib.Path("/run/why").read_text()
        self.send_response(503 if why else 200)
        self.end_headers()
        self.wfile.write(why.encode())

http.server.ThreadingHTTPServer(("127.0.0.1", 9917), Ready).serve_forever()
"""
BLOCKED = "The eswitch of 0000:03:00.0 is in legacy mode. Reboot this DPU."


def test_pod_waits_until_dpu_is_mapped(zone):
    zone.pod.folder(VARIABLES).joinpath(NODE).unlink()
    container = zone["wait-for-mapping"]
    container.start()
    eventually(lambda: "has no tenant node. See the condition NodesMapped" in container.output())
    assert container.running()
    map_dpu(zone.pod, "dpu-host-7")
    assert container.wait_for_exit() == 0
    assert "serves the tenant's node dpu-host-7" in container.output()


def test_pod_waits_for_agent_and_logs_why(zone):
    """The agent listens on the DPU's loopback, which the container shares."""
    container = zone["wait-for-agent"]
    container.start()
    eventually(lambda: "dpu-agent does not respond on 127.0.0.1:9917" in container.output())
    (zone.dpu.machine.path("/run/why")).write_text(BLOCKED)
    zone.dpu.machine.service("agent", zone.dpu.machine.image.python, "-c", AGENT)
    eventually(lambda: BLOCKED in container.output())
    assert container.running()
    (zone.dpu.machine.path("/run/why")).write_text("")
    assert container.wait_for_exit() == 0
    assert container.output().count(BLOCKED) == 1


def test_waiting_pod_stops_promptly(zone):
    zone.pod.folder(VARIABLES).joinpath(NODE).unlink()
    for name in ("wait-for-mapping", "wait-for-agent"):
        container = zone[name]
        container.start()
        eventually(functools.partial(container.has_logged, "waits"))
        container.grace = 5
        container.stop()
