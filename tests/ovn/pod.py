"""Run a pod of the rendered DaemonSet without a kubelet. Requires root.

Each container gets only what its spec declares: its volumes on a private root, its environment and, unless it is
privileged, CRI-O's default capabilities plus those it requests. The pod uses hostNetwork and hostPID, so its containers
share one network and one PID namespace. Both are private to the test and are destroyed with it.
"""

import contextlib
import os
import shlex
import signal
import subprocess
from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from tools.lab import termination
from tools.programs import processes, workstation
from tools.programs.waiting import eventually

TIMEOUT = 60.0
"""Timeout for commands, in seconds."""
PATH = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin"
CRIO_CAPABILITIES = (
    "chown", "dac_override", "fsetid", "fowner", "setgid", "setuid", "setpcap", "net_bind_service", "kill",
)  # fmt: skip
"""CRI-O's default capabilities (crio.conf, default_capabilities)."""
DEVICES = ("null", "zero", "full", "random", "urandom")

Spec = Mapping[str, Any]


@dataclass(frozen=True)
class Outcome:
    """The exit code and output of a command in a container."""

    code: int
    output: str

    @property
    def ok(self):
        return self.code == 0


class Machine:
    """A DPU as its pods see it, with its own files, network and processes.

    Args:
        folder: an empty directory for its files.
        image: the contents of /usr.
    """

    def __init__(self, folder, image):
        workstation.require_root("Mounting file systems")
        self.folder = folder
        self.image = image
        self.files = folder / "host"
        self.containers = []
        for path in ("run/openvswitch", "run/netns", "run/systemd/private", "etc/systemd/system", "dev"):
            (self.files / path).mkdir(parents=True)
        (self.files / "dev" / "log").touch()
        (self.files / "var").mkdir()
        (self.files / "var" / "run").symlink_to("../run")
        # This script is PID 1 of the namespace and reaps orphans.
        script = "ip link set lo up && echo up && while :; do sleep 1000 & wait; done"
        self._first = processes.start(
            "machine",
            [
                "unshare", "--net", "--pid", "--fork", "--kill-child", "--mount-proc", "bash", "-c", script,
            ],
            folder,
        )  # fmt: skip
        eventually(lambda: "up" in self._first.log_tail(), on_timeout=self._first.log_tail)
        self.pid = child(self._first.pid)

    def path(self, host_path):
        """Translate a path on the DPU to its path on this machine."""
        return self.files / host_path.removeprefix("/").replace("var/run/", "run/", 1)

    def enter(self):
        return ["nsenter", f"--target={self.pid}", "--net", "--pid", "--"]

    def service(self, name, *command):
        """Start one of the DPU's own services, such as Open vSwitch, with access to the DPU's files."""
        mounts = [(self.files / path, f"/{path}") for path in ("run", "etc", "var/lib", "var/log")]
        for source, _ in mounts:
            source.mkdir(parents=True, exist_ok=True)
        made = Container(self, name, command, {}, mounts, capabilities=None)
        made.start()
        return made

    def stop(self):
        for container in self.containers:
            container.kill()
        self._first.kill()


class Container:
    """A process with its own root file system."""

    def __init__(self, machine, name, command, env, mounts, *, capabilities, spec=None, grace=5):
        self.machine = machine
        self.name = name
        self.command = list(command)
        self.env = dict(env)
        self.mounts = list(mounts)
        self.capabilities = capabilities
        self.spec = spec or {}
        self.grace = grace
        self.folder = machine.folder / name
        self.process = None
        self.pid = 0
        self.restarts = -1
        self._last_state = None
        self._log_offset = 0
        machine.containers.append(self)

    def start(self):
        """Start the container, and wait until its program has started or exited."""
        root = self.folder / "root"
        root.mkdir(parents=True, exist_ok=True)
        self._last_state = self._terminated()
        self.restarts += 1
        # Each run gets an empty file (kubernetes pkg/kubelet/kuberuntime/kuberuntime_container.go, makeMounts).
        (self.folder / "termination-log").write_bytes(b"")
        started = self.folder / "started"
        started.unlink(missing_ok=True)
        script = self.folder / "mounts.sh"
        script.write_text(self._script(root, started), encoding="utf-8")
        self._log_offset = len(self.log())
        self.process = processes.start(
            "log",
            [*self.machine.enter(), "unshare", "--mount", "--propagation", "private", "bash", str(script)],
            self.folder,
            env={"PATH": PATH},
        )
        eventually(lambda: started.exists() or not self.running(), on_timeout=self.output)
        self.pid = child(self.process.pid) if self.running() else 0
        eventually(lambda: self._has_changed_root() or not self.running(), on_timeout=self.output)

    def _has_changed_root(self):
        """Return whether the process has changed its root. Entering it earlier would expose this machine's root."""
        with contextlib.suppress(OSError):
            return str(Path(f"/proc/{self.pid}/root").readlink()) != "/"
        return False

    def _script(self, root, started):
        """Return a shell script that assembles the root and execs the program."""
        layers = ":".join(str(layer) for layer in self.machine.image.layers)
        lines = [
            "set -e",
            f"mount -t tmpfs tmpfs {root}",
            f"cd {root}",
            "mkdir -m 1777 tmp",
            "mkdir -p usr proc sys dev etc run var/log var/lib root",
            "ln -s ../run var/run",
            "for name in bin sbin lib lib64; do ln -s usr/$name $name; done",
            f"mount -t overlay -o ro,lowerdir={layers} overlay usr",
            "mount -t proc proc proc",
            "mount -t sysfs -o ro sysfs sys",
            "cp /etc/passwd /etc/group /etc/hosts /etc/resolv.conf etc/ && cp -a /etc/alternatives etc/",
        ]
        lines += [f"touch dev/{device} && mount --bind /dev/{device} dev/{device}" for device in DEVICES]
        lines.append("ln -s /proc/self/fd dev/fd")
        for path in self.machine.image.visible:
            lines += [f"mkdir -p {root}{path}", f"mount --rbind {path} {root}{path}"]
        own = (self.folder / "termination-log", "/dev/termination-log")
        for source, target in (*self.mounts, own):
            inside = f"{root}{target}"
            lines.append(
                f"if [ -d {source} ]; then mkdir -p {inside}; else mkdir -p $(dirname {inside}); touch {inside}; fi"
            )
            lines.append(f"mount --rbind {source} {inside}")
        lines.append(f"touch {started}")
        lines.append(f"exec chroot {root} {shlex.join([*self._command_prefix(), *self.command])}")
        return "\n".join(lines) + "\n"

    def _command_prefix(self):
        """Return the command prefix that applies the container's capabilities and environment."""
        argv = [
            "/usr/bin/env",
            "-i",
            "--chdir=/",
            f"PATH={PATH}",
            *(f"{name}={value}" for name, value in self.env.items()),
        ]
        if self.capabilities is not None:
            bounds = ",".join(["-all", *(f"+{name}" for name in self.capabilities)])
            argv = ["/usr/bin/setpriv", f"--bounding-set={bounds}", "--inh-caps=-all", *argv]
        return argv

    def _enter(self):
        return [
            "nsenter", f"--target={self.pid}", "--mount", "--net", "--pid", f"--root=/proc/{self.pid}/root", "--",
            *self._command_prefix(),
        ]  # fmt: skip

    def run(self, *command, timeout=TIMEOUT):
        """Run a command in the container, as the kubelet does. A timeout counts as a failure."""
        assert self.running(), f"{self.name} is not running: {self.output()}"
        try:
            done = subprocess.run(
                [*self._enter(), *command],
                stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=timeout, check=False,
            )  # fmt: skip
        except subprocess.TimeoutExpired:
            return Outcome(124, f"{shlex.join(command)} took more than {timeout:g} s")
        return Outcome(done.returncode, done.stdout + done.stderr)

    @contextlib.contextmanager
    def in_background(self, *command):
        """Run a command in the container in the background, and kill it when the block exits."""
        with subprocess.Popen(
            [*self._enter(), *command],
            stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True,
        ) as process:  # fmt: skip
            try:
                yield process
            finally:
                if process.poll() is None:
                    os.kill(child(process.pid), signal.SIGKILL)

    def check_output(self, *command):
        """Run a command, assert that it succeeds, and return its output."""
        done = self.run(*command)
        assert done.ok, f"{shlex.join(command)}: {done.output}"
        return done.output.strip()

    def probe(self, kind="readinessProbe"):
        """Run a probe once, exactly as the DaemonSet defines it."""
        probe = self.spec[kind]
        return self.run(*probe["exec"]["command"], timeout=probe.get("timeoutSeconds", 1))

    def post_start(self):
        """Run the postStart hook."""
        return self.run(*self.hook(), timeout=60)

    def hook(self):
        """Return the postStart hook's command."""
        return self.spec["lifecycle"]["postStart"]["exec"]["command"]

    def running(self):
        return self.process is not None and self.process.alive()

    def exit_code(self):
        """Return the exit code as the kubelet reports it: 128 plus the signal number if it was killed."""
        code = self.process.exit_code() if self.process is not None else None
        return 128 - code if code is not None and code < 0 else code

    def status(self, containers):
        """Return the status as in a pod with this many containers (kubernetes pkg/kubelet/kubelet_pods.go)."""

        def state(ended):
            if not ended:
                return {}
            code, written, log = ended
            message = termination.message(containers=containers, written=written, log=log if code else "")
            return {"terminated": {"exitCode": code, "reason": "Error" if code else "Completed", "message": message}}

        now = {"running": {}} if self.running() else state(self._terminated()) or {"waiting": {}}
        restarts = max(self.restarts, 0)
        return {"name": self.name, "restartCount": restarts, "state": now, "lastState": state(self._last_state)}

    def _terminated(self):
        """Return the exit code, termination log and output of a run that has ended, or None."""
        if (code := self.exit_code()) is None:
            return None
        return code, (self.folder / "termination-log").read_text(encoding="utf-8", errors="replace"), self.output()

    def output(self):
        """Return the output since the last start."""
        return self.log()[self._log_offset :]

    def has_logged(self, text):
        return text in self.output()

    def log(self):
        """Return the output of all runs."""
        log = self.folder / "log.log"
        return log.read_text(encoding="utf-8", errors="replace") if log.exists() else ""

    def members(self):
        """Return the PID and name of each process in the container's mount namespace."""
        return dict(self._members(_namespace(self.pid, "mnt"))) if self.pid else {}

    def program(self, name):
        """Wait until exactly one process runs this program, and return its PID on this machine."""
        found = []

        def one():
            found[:] = [pid for pid, program in self.members().items() if program == name]
            return len(found) == 1

        eventually(one, f"{name} in {self.name}", on_timeout=self._shown)
        return found[0]

    def has_capability(self, program, capability):
        """Return whether a program has a capability, given by its number in linux/capability.h."""
        status = Path(f"/proc/{self.program(program)}/status").read_text()
        effective = next(line.split()[1] for line in status.splitlines() if line.startswith("CapEff:"))
        return bool(int(effective, 16) >> capability & 1)

    @contextlib.contextmanager
    def hung(self, program):
        """Suspend a program with SIGSTOP for the duration of the block."""
        pid = self.program(program)
        os.kill(pid, signal.SIGSTOP)
        try:
            yield
        finally:
            os.kill(pid, signal.SIGCONT)

    def wait_for_exit(self, seconds=30):
        """Wait for the container to exit by itself, and return its exit code."""
        eventually(lambda: not self.running(), f"{self.name} to exit", timeout=seconds, on_timeout=self._shown)
        code = self.exit_code()
        assert code is not None
        return code

    def _shown(self):
        return f"Its processes are {self.members()}, and its output is: {self.output()}"

    def stop(self):
        """Send SIGTERM, as the kubelet does. Fail if the container does not exit within the pod's grace period."""
        os.kill(self.pid, signal.SIGTERM)
        code = self.wait_for_exit(self.grace)
        self.kill()
        return code

    def kill(self):
        """Send SIGKILL to all of the container's processes, as the runtime does on teardown."""
        if self.process is None:
            return
        mounts = _namespace(self.pid, "mnt") if self.pid else ""
        if self.running():
            for pid in self.members():
                with contextlib.suppress(ProcessLookupError):
                    os.kill(pid, signal.SIGKILL)
            self.process.wait(TIMEOUT)
        for pid, _ in self._members(mounts):
            with contextlib.suppress(ProcessLookupError):
                os.kill(pid, signal.SIGKILL)
        self.process.kill()

    def restart(self):
        """Restart the container with the same volumes, as the kubelet does."""
        if self.running():
            self.kill()
        self.start()

    def _members(self, mounts):
        """Yield the processes in a mount namespace. Check the PID namespace too, because namespace IDs are reused."""
        pid_namespace = _namespace(self.machine.pid, "pid")
        for path in Path("/proc").iterdir():
            if not path.name.isdigit() or not mounts or not pid_namespace:
                continue
            with contextlib.suppress(OSError):
                pid = int(path.name)
                if (_namespace(pid, "pid"), _namespace(pid, "mnt")) == (pid_namespace, mounts):
                    yield pid, (path / "comm").read_text().strip()


class Pod:
    """The containers of one rendered pod on one DPU.

    Args:
        machine: the DPU.
        pod: `spec.template.spec` of the DaemonSet.
        objects: the data of its ConfigMaps and Secrets by name. Missing ones become empty directories.
        fields: the values for the downward API.
        env: additional variables, such as a shorter POLL_SECONDS.
    """

    def __init__(self, machine, pod, objects, *, fields, env):
        self.machine = machine
        self.spec = pod
        self.fields = fields
        self.env = env
        assert pod["hostNetwork"]
        assert pod["hostPID"]
        self._volumes = {volume["name"]: volume for volume in pod["volumes"]}
        for name, data in objects.items():
            for key, text in data.items():
                self.put(name, key, text)
        entries = [*pod["initContainers"], *pod["containers"]]
        self.containers = {entry["name"]: self._container(entry) for entry in entries}

    def __getitem__(self, name):
        return self.containers[name]

    def status(self, name):
        """Return a container's status as the kubelet reports it."""
        return self[name].status(len(self.containers))

    def folder(self, name):
        """Return the directory with the files of a ConfigMap or Secret."""
        made = self.machine.folder / "objects" / name
        made.mkdir(parents=True, exist_ok=True)
        return made

    def put(self, name, key, text):
        """Atomically update one key of a ConfigMap or Secret, as the kubelet does."""
        fresh = self.folder(name) / f"..{key}"
        fresh.write_text(text, encoding="utf-8")
        fresh.chmod(0o555)
        fresh.rename(self.folder(name) / key)

    def _container(self, entry):
        env = {
            each["name"]: each["value"] if "value" in each else self.fields[each["valueFrom"]["fieldRef"]["fieldPath"]]
            for each in entry.get("env", [])
        }
        security = entry.get("securityContext", {})
        wanted = security.get("capabilities", {})
        given = {name.lower() for name in wanted.get("add", [])}
        if "ALL" not in wanted.get("drop", []):
            given |= set(CRIO_CAPABILITIES) - {name.lower() for name in wanted.get("drop", [])}
        return Container(
            self.machine,
            entry["name"],
            [*entry["command"], *entry.get("args", [])],
            {**env, **self.env},
            [self._mount(mount) for mount in entry["volumeMounts"]],
            capabilities=None if security.get("privileged") else sorted(given),
            spec=entry,
            grace=self.spec["terminationGracePeriodSeconds"],
        )

    def _mount(self, mount):
        volume = self._volumes[mount["name"]]
        target = mount["mountPath"].rstrip("/")
        if "hostPath" not in volume:
            source = volume.get("configMap", {}).get("name") or volume.get("secret", {}).get("secretName")
            return self.folder(source or mount["name"]), target
        source = self.machine.path(volume["hostPath"]["path"])
        if volume["hostPath"].get("type") == "DirectoryOrCreate":
            source.mkdir(parents=True, exist_ok=True)
        if source != self.machine.files and not source.exists():
            # Create host paths that these programs do not use, such as the directory of systemd units.
            source.mkdir(parents=True)
        if mount.get("subPath"):
            source = source / mount["subPath"]
        return source, target


def child(pid):
    """Wait until a process has exactly one child, and return the child's PID."""
    found = []

    def one():
        with contextlib.suppress(OSError):
            found[:] = Path(f"/proc/{pid}/task/{pid}/children").read_text().split()
        return len(found) == 1

    eventually(one, f"one child of process {pid}", on_timeout=lambda: f"It has {found}.")
    return int(found[0])


def _namespace(pid, kind):
    """Return the ID of a process's namespace, or '' if the process does not exist."""
    with contextlib.suppress(OSError):
        return str(Path(f"/proc/{pid}/ns/{kind}").readlink())
    return ""
