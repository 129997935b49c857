"""Runs the rendered pod in the virtual DPU. A real kubelet and container runtime would occupy its emulated CPU.

It follows the kubelet in what decides how soon a pod recovers: the probes' periods and thresholds (kubernetes
pkg/kubelet/prober/worker.go), and the delay before a restart (pkg/kubelet/kuberuntime/kuberuntime_manager.go,
doBackOff). All containers are privileged; `tests/ovn` covers their capabilities.

It needs a mount namespace of its own. The pod and its volumes are in FOLDER, where it also writes logs and states.
"""

import contextlib
import json
import os
import shutil
import signal
import subprocess
import threading
import time
from pathlib import Path

FOLDER, IMAGE = Path("/run/pod"), "/image"
PATH = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin"
RESTART_SECONDS = 2
"""The kubelet notices an exit within a second, and the runtime takes about as long to create a container."""
FIRST_DELAY, LONGEST_DELAY = 10, 300


def run(*command):
    subprocess.run([str(each) for each in command], check=True)


class Container:
    def __init__(self, spec, pod, fields):
        self.spec, self.name = spec, spec["name"]
        self.root = FOLDER / "roots" / self.name
        self.env = {"PATH": PATH}
        for each in spec.get("env", ()):
            self.env[each["name"]] = (
                each["value"] if "value" in each else fields[each["valueFrom"]["fieldRef"]["fieldPath"]]
            )
        self._grace = pod["terminationGracePeriodSeconds"]
        self._mount({volume["name"]: volume for volume in pod["volumes"]})

    def _mount(self, volumes):
        upper, work = (self.root.with_suffix(suffix) for suffix in (".upper", ".work"))
        for folder in (self.root, upper, work):
            folder.mkdir(parents=True)
        run("mount", "-t", "overlay", "-o", f"lowerdir={IMAGE},upperdir={upper},workdir={work}", "none", self.root)
        mounts = [(Path(path), path) for path in ("/proc", "/sys", "/dev")]
        for mount in self.spec["volumeMounts"]:
            volume = volumes[mount["name"]]
            name = volume.get("configMap", {}).get("name") or volume.get("secret", {}).get("secretName")
            source = FOLDER / "objects" / name if name else Path(volume["hostPath"]["path"], mount.get("subPath", ""))
            if not mount["mountPath"].startswith("/dev/"):
                mounts.append((source, mount["mountPath"]))
        for source, path in mounts:
            target = self.root / path.lstrip("/")
            if not source.exists():
                source.mkdir(parents=True)
            (target if source.is_dir() else target.parent).mkdir(parents=True, exist_ok=True)
            if not source.is_dir():
                target.touch()
            run("mount", "--rbind", source, target)

    def _spawn(self, command, output):
        return subprocess.Popen(
            ["/usr/sbin/chroot", self.root, *command],
            env=self.env, stdin=subprocess.DEVNULL, stdout=output, stderr=output, start_new_session=True,
        )  # fmt: skip

    def _succeeds(self, handler):
        process = self._spawn(handler["exec"]["command"], subprocess.DEVNULL)
        try:
            return process.wait(handler.get("timeoutSeconds")) == 0
        except subprocess.TimeoutExpired:
            _kill(process)
            return False

    def _set_ready(self, *, ready):
        (FOLDER / "ready" / self.name).write_text("yes" if ready else "")

    def run_once(self):
        """Run the container until it exits or fails a probe, and return its exit code."""
        for file in (self.root / "tmp").iterdir():
            if file.is_dir():
                shutil.rmtree(file)
            else:
                file.unlink()
        with (FOLDER / f"{self.name}.log").open("a") as log:
            process = self._spawn([*self.spec["command"], *self.spec.get("args", ())], log)
        with (FOLDER / "starts").open("a") as starts:
            starts.write(f"{self.name}\n")
        exited = threading.Event()
        prober = threading.Thread(target=self._probe, args=(process, exited))
        prober.start()
        code = process.wait()
        exited.set()
        _kill(process)
        if "readinessProbe" in self.spec:
            self._set_ready(ready=False)
        prober.join()
        return code

    def _probe(self, process, exited):
        def results(probe):
            """Yield whether the probe has succeeded, leaving out the failures below its threshold."""
            failures, pause = 0, probe.get("initialDelaySeconds", 0)
            while not exited.wait(pause):
                began = time.monotonic()
                failures = 0 if self._succeeds(probe) else failures + 1
                if not exited.is_set() and (not failures or failures >= probe.get("failureThreshold", 3)):
                    yield not failures
                pause = max(0, began + probe["periodSeconds"] - time.monotonic())

        def stop():
            process.terminate()
            if not exited.wait(self._grace):
                process.kill()

        def watch_liveness():
            if not all(results(self.spec["livenessProbe"])):
                stop()

        if "lifecycle" in self.spec and not self._succeeds(self.spec["lifecycle"]["postStart"]):
            stop()
        if "startupProbe" in self.spec and not next(results(self.spec["startupProbe"]), True):
            stop()
        if "livenessProbe" in self.spec:
            threading.Thread(target=watch_liveness, daemon=True).start()
        for ready in results(self.spec["readinessProbe"]) if "readinessProbe" in self.spec else ():
            self._set_ready(ready=ready)

    def keep_running(self):
        """Restart the container: at once the first time, then after a growing delay. Deleting a file resets that."""
        restarted, delay = FOLDER / "restarted" / self.name, 0
        while True:
            self.run_once()
            delay = min(max(2 * delay, FIRST_DELAY), LONGEST_DELAY) if restarted.exists() else 0
            restarted.touch()
            time.sleep(RESTART_SECONDS + delay)


def _kill(process):
    with contextlib.suppress(ProcessLookupError):
        os.killpg(process.pid, signal.SIGKILL)
    process.wait()


def main():
    given = json.loads((FOLDER / "pod.json").read_text())
    pod = given["spec"]
    for name in ("ready", "restarted"):
        (FOLDER / name).mkdir()
    for spec in pod["containers"]:
        if "readinessProbe" in spec:
            (FOLDER / "ready" / spec["name"]).touch()
    for spec in pod["initContainers"]:
        if code := Container(spec, pod, given["fields"]).run_once():
            raise SystemExit(f"{spec['name']} exited with {code}")
    for spec in pod["containers"]:
        threading.Thread(target=Container(spec, pod, given["fields"]).keep_running).start()


if __name__ == "__main__":
    main()
