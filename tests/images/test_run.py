"""The images run: the operator as an unprivileged pod, and the agent in a container and under chroot."""

import json
import subprocess
import time
from pathlib import Path

import yaml

from dpu_shared.host_config import HostConfig
from tests.images import containers
from tests.images.containers import AS_A_POD, AS_ON_A_DPU, DRY_RUN, outside, service
from tools.images.recipe import AGENT, OPERATOR

BOOT = """
for folder in proc sys dev run; do mount --rbind /$folder "$0/$folder"; done
mount --bind / "$0/host"
exec env -i PATH=/usr/bin:/bin "$(command -v chroot)" "$0" /opt/app/bin/dpu-agent "$@"
"""
"""What systemd does for a unit with `RootDirectory=` and bind mounts of the host's directories."""


def test_operator_renders_in_a_restricted_pod():
    inside = containers.run(OPERATOR, "render", options=AS_A_POD)
    assert inside.stderr == ""
    assert inside.returncode == 0
    assert inside.stdout == outside("dpu-operator", "render").stdout
    assert "kind: MachineConfig" in inside.stdout


def test_default_command_runs_the_operator():
    inside = containers.run(OPERATOR, options=AS_A_POD)
    assert inside.returncode == 1
    assert inside.stderr == outside("dpu-operator", "run").stderr
    assert "does not run in a pod" in inside.stderr


def test_operator_image_supports_must_gather():
    """`oc adm must-gather` needs tar, which the base image may lack."""
    gather = containers.podman("run", "--rm", *AS_A_POD, "--entrypoint=/usr/bin/gather", containers.name(OPERATOR))
    assert (gather.returncode, "does not run in a pod" in gather.stderr) == (1, True)
    tar = "--entrypoint=/usr/libexec/dpu-network-operator/tar"
    written = containers.podman("run", "--rm", *AS_A_POD, tar, containers.name(OPERATOR), "-C", "/licenses/", "-c", ".")
    assert "./LICENSE" in written.stdout


def test_agent_in_container_sees_the_host():
    inside = containers.run(AGENT, *DRY_RUN, options=AS_ON_A_DPU)
    assert inside.stderr == ""
    assert json.loads(inside.stdout) == json.loads(outside("dpu-agent", *DRY_RUN).stdout)


def test_agent_runs_under_chroot():
    with containers.root(AGENT) as root:
        command = ["unshare", "--mount", "--propagation=private", "sh", "-ec", BOOT, str(root), *DRY_RUN]
        inside = subprocess.run(command, capture_output=True, text=True, check=False)
    assert inside.stderr == ""
    assert json.loads(inside.stdout) == json.loads(outside("dpu-agent", *DRY_RUN).stdout)


def test_agent_service_responds_and_exits_cleanly():
    with service("run", options=("--network=none", "--read-only")) as container:
        deadline = time.monotonic() + 60
        while "Reported by the running agent" not in (
            status := containers.podman("exec", container, "dpu-agent", "status").stdout
        ):
            assert time.monotonic() < deadline, status
        containers.podman("stop", container)
        assert containers.podman("inspect", "--format={{.State.ExitCode}}", container).stdout == "0\n"


def test_agent_works_in_the_daemon_set_pod():
    """The agent sees this machine, has its configuration, and serves the endpoints of the probes."""
    rendered = yaml.safe_load_all(outside("dpu-operator", "render", "--host-configuration", "DaemonSet").stdout)
    (pod,) = [each["spec"]["template"]["spec"] for each in rendered if each["metadata"]["name"] == "dpu-agent"]
    (spec,) = pod["containers"]
    with service(*spec["args"], options=tuple(containers.pod_options(pod))) as container:
        for probe in ("startupProbe", "readinessProbe", "livenessProbe"):
            http_get = spec[probe]["httpGet"]
            url = f"http://{http_get['host']}:{http_get['port']}"
            deadline = time.monotonic() + 60
            while (result := get_from_container(container, url + http_get["path"])).returncode:
                assert time.monotonic() < deadline, result.stderr
        status = json.loads(get_from_container(container, f"{url}/status").stdout)
    assert (status["reason"], status["configHash"]) == ("NotADpu", HostConfig().config_hash())
    assert status["bootId"] == Path("/proc/sys/kernel/random/boot_id").read_text().strip()


def get_from_container(container, url):
    """GET a URL from inside the container, using Python because the image has no other HTTP client."""
    program = "import sys, urllib.request; print(urllib.request.urlopen(sys.argv[1]).read().decode())"
    return containers.podman("exec", container, "python", "-c", program, url)
