"""The `dpu-lab` command, with and without a running lab."""

import json
import os
import re
import shlex
import subprocess
import sys
from dataclasses import dataclass
from pathlib import Path

import pytest

from tests.unit.docpages import blocks, page
from tools.lab import cli
from tools.lab.cluster.client import ApiError, Client
from tools.lab.cluster.kubeconfig import Access
from tools.lab.lab import DPUS
from tools.programs import binaries, directories, processes
from tools.programs.waiting import eventually

VERBS = ("build", "up", "status", "kubectl", "break", "repair", "logs", "down")


# -- without a lab --------------------------------------------------------------------------------------------------


@pytest.fixture
def no_lab(tmp_path, monkeypatch):
    """Point the command at a directory that has no lab."""
    monkeypatch.setenv("DPU_LAB_DIR", str(tmp_path / "lab"))
    monkeypatch.setenv("COLUMNS", "120")
    return tmp_path / "lab"


def test_help_describes_each_subcommand(no_lab, capsys):
    with pytest.raises(SystemExit, match=r"^0$"):
        cli.main(["--help"])
    text = capsys.readouterr().out
    for verb in VERBS:
        assert re.search(rf"^    {verb}( \(\w+\))?\s+\w+ \w+", text, re.MULTILINE), verb
        with pytest.raises(SystemExit, match=r"^0$"):
            cli.main([verb, "--help"])
        assert capsys.readouterr().out.startswith(f"usage: dpu-lab {verb}")
    assert "getting started:" in text
    assert "exit codes:" in text


def test_break_help_lists_each_fault(no_lab, capsys):
    with pytest.raises(SystemExit, match=r"^0$"):
        cli.main(["break", "--help"])
    text = capsys.readouterr().out
    for what, ways in cli.WAYS.items():
        assert f"{what}: {' | '.join(ways)}" in text


@pytest.mark.parametrize(
    "line",
    [
        "status",
        "status -o json",
        "kubectl infra get nodes",
        "break tenant-api cut",
        "break pool stall",
        "repair",
        "mend",
        "down",
    ],
)
def test_missing_lab_is_reported_with_a_hint(line, no_lab, capsys):
    assert cli.main(line.split()) == 1
    captured = capsys.readouterr()
    assert captured.out == ""
    assert re.fullmatch(rf"dpu-lab: No lab is running in {re.escape(str(no_lab))}\. [A-Z][^.]+\.\n", captured.err)


def test_other_errors_include_a_hint(no_lab, capsys):
    for line in ("logs infra/etcd", f"up --tenant {no_lab}/nowhere"):
        assert cli.main(line.split()) == 1
        assert re.fullmatch(r"dpu-lab: [A-Z/].*\. [A-Z].*\.\n", capsys.readouterr().err), line
    assert cli.main(["logs"]) == 0, "a missing log is not an error"


@pytest.mark.parametrize(
    "line",
    ["", "explode", "kubectl", "kubectl moon get nodes", "break", "break moon cut", "repair moon", "status -o yaml"],
)
def test_usage_error_exits_with_2(line, no_lab, capsys):
    with pytest.raises(SystemExit, match=r"^2$"):
        cli.main(line.split())
    assert "usage: dpu-lab" in capsys.readouterr().err


def test_unknown_fault_lists_valid_choices(no_lab, capsys):
    for what, ways in cli.WAYS.items():
        assert cli.main(["break", what, "explode"]) == 2
        assert capsys.readouterr().err.endswith(f"Choose one of: {', '.join(ways)}.\n")


def test_script_runs_from_any_directory(tmp_path):
    assert (directories.REPOSITORY / ".venv/bin/python").exists(), "There is no .venv. Run `make setup`."
    (tmp_path / "tests").mkdir()
    (tmp_path / "tests/__init__.py").write_text("raise SystemExit('a folder that is called tests as well')")
    link = tmp_path / "dpu-lab"
    link.symlink_to(directories.REPOSITORY / "tools/lab/dpu-lab")
    ran = subprocess.run([link, "--help"], cwd=tmp_path, capture_output=True, text=True, check=False)
    assert (ran.returncode, ran.stderr) == (0, "")
    assert ran.stdout.startswith("usage: dpu-lab")


# -- with a lab -----------------------------------------------------------------------------------------------------


@dataclass
class Command:
    """Runs `dpu-lab` on a separate lab."""

    folder: Path

    def __call__(self, line, code=0):
        """Run the command and return its standard output, or its standard error if it is expected to fail."""
        argv = [sys.executable, "-P", "-m", "tools.lab", *shlex.split(line)]
        env = {**os.environ, "DPU_LAB_DIR": str(self.folder), "PYTHONPATH": str(directories.REPOSITORY)}
        ran = subprocess.run(argv, cwd=self.folder.parent, env=env, capture_output=True, text=True, check=False)
        assert ran.returncode == code, f"{line}: {ran.stdout}{ran.stderr}"
        return ran.stderr if code else ran.stdout

    def status(self):
        return json.loads(self("status -o json"))

    def mode(self, cluster):
        return str(self.status()["clusters"][cluster]["proxy"]["mode"])

    def client(self, kubeconfig):
        return Client(Access.read(json.loads(kubeconfig.read_text())), timeout=1)

    def remaining_processes(self):
        """Return the command lines of the lab's remaining processes, identified by DPU_LAB_DIR in their environment."""
        found = []
        for entry in Path("/proc").glob("[0-9]*"):
            try:
                if f"DPU_LAB_DIR={self.folder}".encode() in (entry / "environ").read_bytes().split(b"\0"):
                    found.append((entry / "cmdline").read_bytes().replace(b"\0", b" ").decode())
            except OSError:  # it has exited, or belongs to another user
                continue
        return found


@pytest.fixture
def lab(tmp_path):
    """A lab that is not started yet. No process may remain after the test, however it ends."""
    binaries.find()
    command = Command(tmp_path / "lab")
    yield command
    for folder in ("tenant", "infra", "."):
        for process in processes.from_pid_files(command.folder / folder):
            process.kill()
    assert command.remaining_processes() == []


@pytest.mark.long
def test_full_session_from_up_to_down(lab):
    assert "The lab is up" in lab("up")
    assert len(lab.remaining_processes()) == 13, (
        "two of etcd, API server, proxy, controllers and scheduler; kubelets, mco and hosts"
    )
    assert "A lab is already running" in lab("up", code=1)
    check_status(lab.status())
    assert [f"node/{name}" for name in DPUS] == lab("kubectl infra get nodes -o name").split()
    assert "node/dpu-host-0" in lab("kubectl tenant get nodes -o name").split()
    assert "NotFound" in lab("kubectl tenant get node moon", code=1)
    check_cables(lab)
    check_credential(lab)
    check_authority(lab)
    check_pool(lab)
    assert "infra/kube-apiserver" in lab("logs").split()
    assert len(lab("logs infra/kube-apiserver -n 3").splitlines()) == 3
    assert "The lab has stopped." in lab("down")
    assert lab.remaining_processes() == []
    assert "No lab is running" in lab("status", code=1)


@pytest.mark.long
def test_commands_of_hosts_page_work(lab):
    assert f"  cd {lab.folder}\n" in lab("up --operator")
    environment = os.environ | {"KUBECONFIG": str(lab.folder / "infra/admin.kubeconfig")}
    commands = [text for _, text in blocks(page("hosts.md")) if "hosts prepare" in text or "--timeout" in text]
    commands = [text for text in commands if "--all" not in text]  # it needs pods that send real traffic
    assert len(commands) == 3
    for text in commands:
        argv = [sys.executable, "-m", "dpu_operator.cli", *shlex.split(text)[1:], "--yes"]
        done = subprocess.run(
            argv, cwd=lab.folder, env=environment, input="", capture_output=True, text=True, check=False
        )
        assert done.returncode == 0, done.stdout + done.stderr
    assert done.stdout.endswith("dpu-host-0 has its own network.\n")
    lab("down")
    assert lab.remaining_processes() == []


@pytest.mark.long
def test_lab_has_the_requested_number_of_hosts(lab):
    lab("up --operator --hosts 5")
    tenant, infra = (f"--{name}-kubeconfig={lab.folder / name / 'admin.kubeconfig'}" for name in ("tenant", "infra"))
    argv = [sys.executable, "-m", "dpu_operator.cli", "hosts"]
    for words in (["prepare", "--yes"], ["hand-over", "dpu-host-4", "--yes", "--timeout=2m"], ["list"]):
        done = subprocess.run([*argv, *words, tenant, infra], capture_output=True, text=True, check=False)
        assert done.returncode == 0, done.stdout + done.stderr
    assert done.stderr == "5 hosts: 4 Prepared, 1 Served.\n"
    lab("down")


@pytest.mark.long
@pytest.mark.timeout(1500)
def test_manual_can_be_rehearsed(lab):
    def operator(line):
        argv = [sys.executable, "-m", "dpu_operator.cli", *shlex.split(line)]
        environment = os.environ | {"KUBECONFIG": str(lab.folder / "infra/admin.kubeconfig")}
        done = subprocess.run(argv, cwd=lab.folder, env=environment, capture_output=True, text=True, check=False)
        return done.stdout

    def wait_for_reason(reason):
        def has_reason():
            cause = json.loads(operator("explain dpu-0 -o json") or "{}").get("cause") or {}
            return cause.get("reason", "") == reason

        eventually(
            has_reason, f"the reason {reason!r}", timeout=400, every=3, on_timeout=lambda: operator("explain dpu-0")
        )

    lab("up --operator")
    resource = lab.folder / "tenant-1.yaml"
    lab(f"kubectl infra delete -f {resource} --timeout=3m")
    resource.write_text(resource.read_text() + "  hosts: {names: [dpu-host-0]}\n")
    consent = lab.folder / "hosts.yaml"
    consent.write_text(operator("hosts manifests -f tenant-1.yaml"))
    lab(f"kubectl tenant apply --server-side -f {consent}")
    lab(f"kubectl infra apply -f {resource}")
    lab("kubectl infra wait okc/cluster -n tenant-1 --for=condition=HostsRolledOut --timeout=5m")
    wait_for_reason("")

    for fault, reason in {"cable": "Degraded", "ovnkube": "OvnKubeFailing", "power": "DpuAway"}.items():
        lab(f"break dpu {fault}")
        wait_for_reason(reason)
        lab("repair dpu")
        wait_for_reason("")
    assert "There is no DPU moon" in lab("break dpu cable --node moon", code=2)

    lab("kubectl tenant create deployment web --image=web")
    lab("kubectl tenant rollout status deployment web --timeout=2m")
    lab("kubectl tenant delete deployment web")
    eventually(lambda: not lab("kubectl tenant get pods -l app=web -o name"), "the pod to be collected")

    lab("break dpu agent")
    wait_for_reason("AgentSilent")
    lab("repair")
    wait_for_reason("")
    lab("down")


def check_status(facts):
    assert facts["pool"]["Updated"] == "True"
    for name, cluster in facts["clusters"].items():
        assert cluster["ready"], name
        assert (cluster["proxy"]["mode"], cluster["serving"]) == ("pass", "server")
        assert Path(cluster["kubeconfig"]).exists()
        for program in cluster["programs"].values():
            assert processes.start_time(program["pid"]) is not None


def check_cables(lab):
    """Cut one API server and freeze the other. The lab's own kubectl bypasses both faults."""
    infra = lab.client(lab.folder / "infra/admin.kubeconfig")
    tenant = lab.client(lab.folder / "tenant/admin.kubeconfig")
    assert "still works" in lab("break infra-api cut")
    assert "no data is forwarded" in lab("break tenant-api freeze")
    assert (lab.mode("infra"), lab.mode("tenant")) == ("cut", "freeze")
    with pytest.raises(ConnectionRefusedError):
        infra.get("v1/Node", "dpu-0")
    with pytest.raises(TimeoutError):
        tenant.get("v1/Node", "dpu-host-0")
    assert lab("kubectl infra get node dpu-0 -o name") == "node/dpu-0\n"
    lab("repair infra-api")
    lab("mend tenant-api")  # the older name of `repair`
    infra.get("v1/Node", "dpu-0")
    tenant.get("v1/Node", "dpu-host-0")
    infra.close()
    tenant.close()


def check_credential(lab):
    """The kubeconfig from `up` is rejected after `revoke`, and has a new token after `repair`."""
    file = lab.folder / "tenant/operator.kubeconfig"
    revoked = lab.client(file)
    lab("break credential revoke")
    with pytest.raises(ApiError, match="401"):
        revoked.list("v1/Node")
    revoked.close()
    lab("repair credential")
    good = lab.client(file)
    good.list("v1/Node")
    good.close()


def check_authority(lab):
    client = lab.client(lab.folder / "tenant/operator.kubeconfig")
    lab("break ca swap")
    assert lab.status()["clusters"]["tenant"]["serving"] == "other-server"
    with pytest.raises(OSError, match="certificate verify failed"):
        client.list("v1/Node")
    lab("repair ca")
    client.list("v1/Node")
    client.close()


def check_pool(lab):
    assert "dpu-1 reports that it is Degraded: on fire" in lab('break pool degrade --node dpu-1 --message "on fire"')
    eventually(lambda: lab.status()["pool"]["NodeDegraded"] == "True", "the pool to be degraded", every=0.5)
    assert "Everything is repaired." in lab("repair")
    eventually(lambda: lab.status()["pool"]["Updated"] == "True", "the pool to recover", every=0.5)
