"""The virtual machine itself: clean restarts, guest commands, and errors when it fails to start."""

import dataclasses
import http.server
import threading

import pytest

from tools.programs.errors import LabError
from tools.virtual_dpu.image import build
from tools.virtual_dpu.qemu.vm import HOST, GuestCommandError

pytestmark = pytest.mark.long


def test_cold_start_discards_all_changes(dpu_vm):
    dpu_vm.insert_card()
    dpu_vm.write("/root/left-behind", "x")
    dpu_vm.bridge()
    dpu_vm.cold()
    assert dpu_vm.run("ls /root/left-behind").rc != 0
    assert dpu_vm.sh("devlink dev").strip() == ""
    assert dpu_vm.sh("ovs-vsctl list-br").strip() == ""


def test_guest_runs_commands_and_reaches_the_host(dpu_vm):
    result = dpu_vm.run("echo out; echo err >&2; exit 3")
    assert (result.rc, result.stdout, result.stderr) == (3, "out\n", "err\n")
    with pytest.raises(GuestCommandError, match="exited with 1"):
        dpu_vm.sh("false")
    with pytest.raises(LabError, match=r"did not end within 0\.5 s"):
        dpu_vm.run("sleep 30", timeout=0.5)
    dpu_vm.service("said", 'echo "$WORD"', environment={"WORD": "of all"})
    dpu_vm.sh("until journalctl -u said -o cat | grep -q 'of all'; do sleep 0.1; done", timeout=20)
    assert "of all" in dpu_vm.journal("said")

    class Quiet(http.server.SimpleHTTPRequestHandler):
        def log_message(self, *arguments):
            pass

    with http.server.HTTPServer(("127.0.0.1", 0), Quiet) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        request = (
            f"import urllib.request as u; print(u.urlopen('http://{HOST}:{server.server_port}/', timeout=10).status)"
        )
        assert dpu_vm.sh(f'python3 -c "{request}"').strip() == "200"
        server.shutdown()


def test_failed_start_is_reported_and_cleaned_up(dpu_vm, monkeypatch, tmp_path):
    dpu_vm.stop()
    broken = tmp_path / "root.qcow2"
    broken.write_text("this is no disk")
    real = build.Parts.restored
    monkeypatch.setattr(
        build.Parts, "restored", lambda parts, folder: dataclasses.replace(real(parts, folder), root=broken)
    )
    with pytest.raises(LabError, match=r"(?s)QEMU.*qcow2"):
        dpu_vm.start()
    assert not dpu_vm.running
