"""Runs a container's rendered scripts with real bash, and with recorders in place of the programs that they call."""

import os
import signal
import subprocess
import sys
from contextlib import suppress
from pathlib import Path

from dpu_operator.plan.objects import scripts
from dpu_operator.plan.ovnkube.bootstrap_kubeconfig import BOOTSTRAP
from tests.unit.operator.plan.plan_inputs import example_infra, planned
from tests.unit.operator.plan.tenant.identities import decoded, infra_with, with_identity

RECORDER = r"""#!/bin/bash
# Writes one line for each call; behaves as its RULES file says, and ends at once otherwise.
name=${0##*/}
for flag in $REFUSED; do [[ "$name $*" == "ovnkube --$flag"*" --version" ]] && exit 1; done
[[ "$name $*" == "ovnkube "*" --version" ]] && exit 0
printf '%s' "$name" >>"$CALLS"
printf ' %s' "$@" >>"$CALLS"
printf '\n' >>"$CALLS"
[[ "$name" == nft ]] && cat >>"$CALLS"
[[ -r "$STUBS/$name.out" ]] && cat "$STUBS/$name.out"
[[ -x "$STUBS/$name.run" ]] && exec "$STUBS/$name.run" "$@"
[[ -r "$STUBS/$name.rc" ]] && exit "$(<"$STUBS/$name.rc")"
exit 0
"""
PROGRAMS = (
    "ovnkube ovs-vsctl ovsdb-tool iptables ip6tables nft ip "
    "ovn-controller ovn-northd ovn-ctl ovn-nbctl ovn-sbctl ovn-appctl"
)


class Box:
    """One container of a plan, with temporary folders in place of the DPU's."""

    def __init__(self, folder, plan=None, container="ovnkube-controller"):
        self.folder = folder
        self.stubs = folder / "bin"
        self.calls_file = folder / "calls"
        self.env_dir = folder / "env"
        self.run_ovn = folder / "run-ovn"
        self.etc_ovn = folder / "etc-ovn"
        self.scripts = folder / "scripts"
        for path in (
            self.stubs,
            self.env_dir,
            self.run_ovn,
            self.etc_ovn,
            self.scripts,
            folder / "net",
            folder / "log",
        ):
            path.mkdir()
        for name, text in scripts().items():
            (self.scripts / name).write_text(text, encoding="utf-8")
        for name in PROGRAMS.split():
            (self.stubs / name).write_text(RECORDER, encoding="utf-8")
            (self.stubs / name).chmod(0o755)
        (self.stubs / "python3").symlink_to(Path(sys.executable).resolve())
        self.kubeconfig = folder / "kubeconfig"
        self.kubeconfig.write_text("one", encoding="utf-8")
        self.command, self.env = self._command_and_env(plan, container) if plan else ([], {})
        self.refused = ()

    def _command_and_env(self, plan, container):
        spec = plan.container(container)
        fields = {"spec.nodeName": "dpu-0", "metadata.name": "ovnkube-node-abcde", "status.hostIP": "198.51.100.31"}
        env = {
            e["name"]: e["value"] if "value" in e else fields[e["valueFrom"]["fieldRef"]["fieldPath"]]
            for e in spec["env"]
        }
        args = [*spec["command"], *spec.get("args", [])]
        assert args[1].startswith("/dpu-scripts/")
        return [args[0], str(self.scripts / Path(args[1]).name), *args[2:]], env

    def fake(self, program, out=None, *, rc=None, run=None):
        if out is not None:
            (self.stubs / f"{program}.out").write_text(out, encoding="utf-8")
        if rc is not None:
            (self.stubs / f"{program}.rc").write_text(str(rc), encoding="utf-8")
        if run is not None:
            path = self.stubs / f"{program}.run"
            path.write_text(f"#!/bin/bash\n{run}\n", encoding="utf-8")
            path.chmod(0o755)

    def maps(self, tenant_node="dpu-host-0", **more):
        lines = {"TENANT_K8S_NODE": tenant_node, **more}
        fresh = self.env_dir / ".new"
        fresh.write_text("".join(f"{k}={v}\n" for k, v in sorted(lines.items())), encoding="utf-8")
        fresh.rename(self.env_dir / "dpu-0")  # atomically, as the kubelet does

    def supervises(self, pid):
        """Record a process as the container's program."""
        (self.folder / "program.pid").write_text(f"{pid}\n", encoding="utf-8")

    def environment(self):
        return {
            "K8S_NODE": "dpu-0",
            "STOP_SECONDS": "0.3",
            "METRICS_PORT": "1",
            **self.env,
            "PATH": f"{self.stubs}:{os.environ['PATH']}",
            "STUBS": str(self.stubs),
            "CALLS": str(self.calls_file),
            "REFUSED": " ".join(self.refused),
            "ENV_DIR": str(self.env_dir),
            "RUN_OVN": str(self.run_ovn),
            "ETC_OVN": str(self.etc_ovn),
            "SYS_NET": str(self.folder / "net"),
            "LOG_DIR": str(self.folder / "log"),
            "WAITING": str(self.folder / "waiting"),
            "TERMINATION_LOG": str(self.folder / "termination-log"),
            "KUBECONFIG_FILE": str(self.kubeconfig),
            "OVN_CTL": str(self.stubs / "ovn-ctl"),
            "POLL_SECONDS": "0.1",
        }

    def start(self, *command):
        return subprocess.Popen(
            list(command) or self.command,
            env=self.environment(),
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
            start_new_session=True,
        )

    def run(self, *command):
        process = self.start(*command)
        try:
            out, _ = process.communicate(timeout=60)
        finally:
            stop(process)
        return process.returncode, out

    def calls(self, program):
        text = self.calls_file.read_text(encoding="utf-8") if self.calls_file.exists() else ""
        return [line.split(" ")[1:] for line in text.splitlines() if line.split(" ")[0] == program]

    def script(self, name, *arguments):
        return ["/bin/bash", str(self.scripts / name), *arguments]


def stop(process):
    """Kill the process and all of its children, and return the output that has not been read."""
    if process.stdout is None or process.stdout.closed:
        return ""
    with suppress(ProcessLookupError):
        os.killpg(process.pid, signal.SIGKILL)
    return process.communicate()[0]


def central_box(tmp_path, tenant, container="ovnkube-node"):
    box = Box(tmp_path, planned(tenant, example_infra(ovnKubeImage="image")), container)
    box.maps()
    return box


def argv(box):
    code, out = box.run()
    assert code == 0, out
    (found,) = box.calls("ovnkube")
    return found


def option(args, name):
    """Return a flag's value, given as `--flag value` or `--flag=value`."""
    for word, following in zip(args, [*args[1:], ""], strict=True):
        if word == name:
            return following
        if word.startswith(f"{name}="):
            return word.partition("=")[2]
    return ""


RUN_FOREVER = 'echo lingers >>"$CALLS"\nfor ((;;)); do sleep 0.05; done'
LINGER = 'trap "echo stopped >>\\"$CALLS\\"; exit 0" TERM\n' + RUN_FOREVER


class IdentityBox(Box):
    """The ovnkube container with the bootstrap Secret, whose files a test may change."""

    def __init__(self, folder, tenant, text=None):
        folder.mkdir(exist_ok=True)
        plan = planned(with_identity(tenant), infra_with(text, ovnKubeImage="image"))
        (name,) = {c["name"] for c in plan.pod["containers"]} & {"ovnkube-controller", "ovnkube-node"}
        super().__init__(folder, plan, name)
        self.bootstrap = folder / "bootstrap"
        self.bootstrap.mkdir()
        self.certs = self.etc_ovn / "ovnkube-node-certs"
        self.written = folder / "bootstrap.kubeconfig"
        self.mount_secret(text)

    def mount_secret(self, text=None):
        """Mount the Secret that is derived from this kubeconfig, as the kubelet would."""
        secret = planned(with_identity(), infra_with(text, ovnKubeImage="image")).one("Secret", BOOTSTRAP)
        self.mount(decoded(secret))

    def mount(self, files):
        for obsolete in (each for each in self.bootstrap.iterdir() if each.name not in files):
            obsolete.unlink()
        for key, value in files.items():
            fresh = self.folder / f"{key}.new"
            fresh.write_text(value, encoding="utf-8")
            fresh.rename(self.bootstrap / key)  # atomically, as the kubelet does

    def environment(self):
        return super().environment() | {
            "BOOTSTRAP_DIR": str(self.bootstrap),
            "BOOTSTRAP_FILE": str(self.written),
            "CERT_DIR": str(self.certs),
            "ACCESS_TEST_SECONDS": "0",
            "KUBECONFIG_FILE": str(self.bootstrap / "config"),
            "RETRY_SECONDS": "0.1",
        }
