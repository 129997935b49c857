"""Every command connects to the infra cluster that the user selected, and to no other."""

import os
import socket
import threading

import pytest

from dpu_operator.controller import app
from tests.unit.operator.cli_runner import is_error_with_hint, run
from tests.unit.operator.example_world import EXAMPLES
from tests.unit.operator.hostile_kubeconfigs import good, written

Capture = pytest.CaptureFixture[str]
CONFIG = str(EXAMPLES / "ovnkubeconfig.yaml")
COMMANDS = {
    "status": (),
    "explain": ("dpu-0",),
    "gather": ("--dest", "gathered"),
    "delete-all": (),
    "init": ("dpu-0=dpu-host-0",),
    "check": ("-f", CONFIG),
    "tenant-rbac": ("-f", CONFIG),
    "hosts": ("prepare", "-f", CONFIG, "--tenant-kubeconfig", "first"),
}
OTHER_NAMES = {
    ("check", "--kubeconfig"): "--infra",
    ("hosts", "--kubeconfig"): "--infra-kubeconfig",
    ("hosts", "--context"): "--infra-context",
}


class Listener:
    """A server that counts connections and closes them immediately."""

    def __init__(self):
        self.socket = socket.create_server(("127.0.0.1", 0))
        self.callers = 0
        threading.Thread(target=self._serve, daemon=True).start()

    @property
    def address(self):
        return f"127.0.0.1:{self.socket.getsockname()[1]}"

    def _serve(self):
        while True:
            try:
                caller, _ = self.socket.accept()
            except OSError:
                return
            self.callers += 1
            caller.close()


@pytest.fixture
def servers(tmp_path, monkeypatch):
    """Two clusters, each with its own context and file. KUBECONFIG lists both; the current context is `first`."""
    found = {name: Listener() for name in ("first", "other")}
    for name, listener in found.items():
        config = good()
        config["clusters"][0] = {
            "name": name,
            "cluster": config["clusters"][0]["cluster"] | {"server": f"https://{listener.address}"},
        }
        config["contexts"] = [{"name": name, "context": {"cluster": name, "user": config["users"][0]["name"]}}]
        (tmp_path / name).write_text(written(config | {"current-context": name}))
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("KUBECONFIG", os.pathsep.join(["first", "other"]))
    yield found
    for listener in found.values():
        listener.socket.shutdown(socket.SHUT_RDWR)
        listener.socket.close()


@pytest.mark.parametrize("command", COMMANDS)
def test_selected_context_is_used_and_named_in_errors(command, capsys, servers):
    option = OTHER_NAMES.get((command, "--context"), "--context")
    code, _, err = run(capsys, command, *COMMANDS[command], option, "other")
    assert code == 1
    error = err[err.index("error: ") :]
    assert is_error_with_hint(error)
    assert f"The infra cluster at {servers['other'].address} is unreachable" in error
    assert servers["other"].callers
    assert not servers["first"].callers


@pytest.mark.parametrize("command", [*COMMANDS, "run"])
@pytest.mark.parametrize("option", ["--context", "--kubeconfig"])
def test_empty_value_is_rejected_before_any_request(command, option, capsys, servers):
    option = OTHER_NAMES.get((command, option), option)
    code, _, err = run(capsys, command, *COMMANDS.get(command, ()), option, "")
    assert (code, f"{option}: is empty" in err) == (2, True)
    assert not any(server.callers for server in servers.values())


@pytest.mark.parametrize("command", ["status", "gather"])
def test_empty_tenant_is_rejected(command, capsys, servers):
    code, _, err = run(capsys, command, "--tenant", "")
    assert (code, "argument -n/--namespace/--tenant: is empty" in err) == (2, True)


def test_run_uses_the_selected_context(capsys, servers, monkeypatch):
    requested = []
    monkeypatch.setattr("dpu_operator.report.logs.configure", lambda **_: None)
    monkeypatch.setattr(app, "run", lambda access, **_: requested.append(access.host) or 0)
    assert run(capsys, "run", "--context", "other")[0] == 0
    assert run(capsys, "run")[0] == 0
    assert requested == [servers["other"].address, servers["first"].address]
