"""Run containers from the images in the store, as a cluster or a DPU would."""

import os
import subprocess
from contextlib import contextmanager
from pathlib import Path

from tests.images import containers
from tools.images.archives import key, store
from tools.images.recipe import AGENT
from tools.programs import directories, workstation

PROGRAMS = directories.REPOSITORY / ".venv" / "bin"
DRY_RUN = ("apply", "--dry-run", "-o", "json")

AS_A_POD = (
    "--network=none", "--read-only", "--read-only-tmpfs=false", "--cap-drop=all", "--security-opt=no-new-privileges",
    "--user=1000650000:0",
)  # fmt: skip
"""The restrictions of OpenShift's `restricted-v2` SCC, including a user ID that the image does not know."""

AS_ON_A_DPU = (
    "--network=host",
    "--read-only",
    "--privileged",
    "--pid=host",
    "--user=0",
    "--volume=/:/host:rslave",
    "--volume=/run:/run",
    "--volume=/dev:/dev",
    "--volume=/sys:/sys",
)
"""The container equivalent of the chroot in dpu-agent.service: access to the host's files, devices and network."""

_PROGRAMS = {"podman": "podman", "crun": "crun"}
_WITHOUT_HYBRID = 'mountpoint -q /sys/fs/cgroup/unified && umount /sys/fs/cgroup/unified; exec "$@"'
"""crun supports cgroups v1 or v2 but not the hybrid layout, so the v2 mount is hidden from it."""


def run(image, *arguments, options):
    """Run the image's program with these arguments and `podman run` options, and wait for it to exit."""
    return podman("run", "--rm", *options, name(image), *arguments)


def name(image):
    """Return the name of this checkout's image in the store."""
    return f"localhost/{image.program}:{key(image)}"


def podman(*args, apart=False):
    """Run podman on the store. With `apart`, it runs in a new network namespace, so that all ports are free."""
    workstation.require(_PROGRAMS)
    return subprocess.run(
        [*([] if args[0] == "image" else _alone(apart=apart)), "podman", *args],
        env=os.environ | store().environment(), capture_output=True, text=True, check=False, timeout=120,
    )  # fmt: skip


def pod_options(pod):
    """Yield the `podman run` options that reproduce this single-container pod."""
    (container,) = pod["containers"]
    security, places = container["securityContext"], {each["name"]: each for each in pod["volumes"]}
    for wanted, option in (
        (pod.get("hostNetwork"), "--network=host"),
        (pod.get("hostPID"), "--pid=host"),
        (security.get("privileged"), "--privileged"),
        (security.get("readOnlyRootFilesystem"), "--read-only"),
    ):
        if wanted:
            yield option
    yield "--read-only-tmpfs=false"
    for variable in container["env"]:
        yield f"--env={variable['name']}={variable['value']}"
    for mount in container["volumeMounts"]:
        volume, slave = places[mount["name"]], mount.get("mountPropagation") == "HostToContainer"
        if "hostPath" in volume:
            yield f"--volume={volume['hostPath']['path']}:{mount['mountPath']}:{'rslave' if slave else 'rprivate'}"
        else:
            assert volume["emptyDir"]["medium"] == "Memory"
            yield f"--mount=type=tmpfs,destination={mount['mountPath']}"


def _alone(*, apart):
    if os.geteuid() != 0:
        return []
    network, loopback = (["--net"], "ip link set lo up; ") if apart else ([], "")
    return ["unshare", "--mount", *network, "--propagation=private", "sh", "-c", loopback + _WITHOUT_HYBRID, "sh"]


@contextmanager
def root(image):
    """Mount the image read-only and yield its root directory."""
    mounted = podman("image", "mount", name(image))
    assert mounted.returncode == 0, mounted.stderr
    try:
        yield Path(mounted.stdout.strip())
    finally:
        podman("image", "unmount", name(image))


def outside(program, *arguments):
    return subprocess.run([PROGRAMS / program, *arguments], capture_output=True, text=True, check=False)


@contextmanager
def service(*arguments, options, image=""):
    """Run the agent's container for the duration of the block."""
    started = containers.podman("run", "--detach", *options, image or containers.name(AGENT), *arguments, apart=True)
    assert started.returncode == 0, started.stderr
    container = started.stdout.strip()
    try:
        yield container
    finally:
        containers.podman("rm", "--force", container)
