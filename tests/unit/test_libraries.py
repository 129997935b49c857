"""Parts of libraries that these do not promise, and that the two programs use all the same.

Where one of them goes with a new version, this says so first. Each of these libraries has a ceiling in the pyproject.toml of its program.
"""

import inspect
import re
import subprocess
import sys
import tomllib

from ovs.db.idl import Idl
from uvicorn import Config, Server
from uvicorn.protocols.http.h11_impl import H11Protocol
from uvicorn.server import ServerState

from tests.unit.docpages import ROOT

LIBRARIES = {"agent": ("ovs", "pyroute2", "uvicorn"), "operator": ("aiohttp", "kopf", "kubernetes")}


def sets(where, name):
    return re.search(rf"self\.{name}\b.* = ", inspect.getsource(where)) is not None


def test_each_of_these_libraries_has_a_ceiling():
    for folder, names in LIBRARIES.items():
        project = tomllib.loads((ROOT / folder / "pyproject.toml").read_text())["project"]
        for name in names:
            (wanted,) = (each for each in project["dependencies"] if re.match(rf"{name}\b", each))
            assert ",<" in wanted, f"{name} in {folder}/pyproject.toml"


def test_the_client_of_ovsdb_keeps_its_session_where_a_lost_connection_shows():
    assert sets(Idl.__init__, "_session")


def test_uvicorn_can_be_started_without_its_signals_and_its_clock():
    assert sets(Config.load, "lifespan_class")
    assert "sockets" in inspect.signature(Server.startup).parameters
    assert sets(Server.startup, "servers")
    assert sets(ServerState.__init__, "connections")
    assert sets(ServerState.__init__, "default_headers")
    assert sets(H11Protocol.__init__, "connections")
    assert sets(H11Protocol.__init__, "loop")


def test_a_look_at_the_fleet_does_not_wait_for_the_kubernetes_client_to_be_imported():
    code = "import sys, dpu_operator.commands.status.status; print('kubernetes' in sys.modules)"
    told = subprocess.run([sys.executable, "-c", code], capture_output=True, text=True, check=True).stdout
    assert told == "False\n"


def test_the_messages_of_pyroute2_need_few_of_its_modules():
    code = "import sys, dpu_agent.dpu.netlink.channel as c; print(c.nlmsg.__module__, len(sys.modules))"
    told = subprocess.run([sys.executable, "-c", code], capture_output=True, text=True, check=True).stdout.split()
    assert told[0] == "pyroute2.netlink"
    assert int(told[1]) < 250
