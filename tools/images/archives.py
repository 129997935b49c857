"""Build both images on a minimal Debian base and cache them by a hash of their inputs.

Tests use `agent_archive()`, which returns a file that `skopeo copy`, `podman load` and `podman pull` can read.
"""

import os
from contextlib import AbstractContextManager, suppress
from dataclasses import dataclass
from functools import cache
from pathlib import Path

from tools.images import debian, recipe
from tools.images.recipe import AGENT, OPERATOR, Recipe
from tools.programs import artifacts, directories
from tools.programs.errors import LabError
from tools.virtual_dpu.image.keys import digest, of_files

_STORAGE = """\
[storage]
driver = "overlay"
graphroot = "{folder}/graph"
runroot = "{run}/dpu-{folder.name}"
"""
_CONTAINERS = """\
[containers]
default_ulimits = ["nofile=16384:16384", "nproc=16384:16384"]
"""
BASES = {"BASE_IMAGE": "localhost/base", "BUILDER_IMAGE": "localhost/builder"}
"""The build arguments that select the minimal Debian base."""
_KEPT = 3
"""The number of older images to keep, so that switching branches does not force a rebuild."""


def agent_archive() -> Path:
    """Return the agent image as an OCI archive tagged `localhost/dpu-agent` (about 30 MB, 90 MB unpacked).

    It is built if missing, which takes a minute from scratch and seconds after a code change. Push it with `skopeo copy
    oci-archive:FILE docker://…`. The same sources always give the same digest.

    Raises:
        LabError: the build failed.
    """
    return archive(AGENT)


def operator_archive() -> Path:
    """Like `agent_archive`, for the operator image."""
    return archive(OPERATOR)


def archive(which: Recipe) -> Path:
    """Return the image's OCI archive, building it if missing."""
    target = store().folder / f"{which.program}-{key(which)}.tar"
    return artifacts.build_once(target, f"building the image {which.program}", lambda file: _build(which, file))


def second_archive(which: Recipe) -> Path:
    """Return the archive from a second build that reuses no layers of the first."""
    first = archive(which)
    target = first.with_name(f"second-{first.name}")
    return artifacts.build_once(target, f"rebuilding {which.program}", lambda file: _build_again(which, file))


def bases_for_a_dpu() -> dict[str, str]:
    """Like `BASES`, but with an arm64 base image and the same builder. Call only inside `Store.building`."""
    name = "localhost/dpu-base"
    _take(name, debian.context_for_a_dpu(), "--platform=linux/arm64")
    return BASES | {"BASE_IMAGE": name}


def unpack_agent_for_a_dpu(folder: Path) -> None:
    """Build the agent image for arm64 and unpack it into a directory, as a DPU does."""
    place = store()
    image = "localhost/dpu-agent-unpacked"
    agent_archive()  # also creates the builder image
    options = (*recipe.for_platform("linux/arm64"), f"--output=type=local,dest={folder}", *_OPTIONS)
    with place.building():
        place.run("building dpu-agent for a DPU", *recipe.build(AGENT, image, bases_for_a_dpu(), *options))
        place.run("removing the temporary image", recipe.tool(), "rmi", image)


def key(which: Recipe) -> str:
    """Return the hash of the image's sources and build code, which is its tag in the store."""
    return digest(of_files([*which.sources(), Path(__file__), Path(recipe.__file__)], directories.REPOSITORY))


@dataclass(frozen=True)
class Store:
    """Private buildah and podman storage for one base image and set of lock files. The machine's own is not touched.

    When the base or a lock file changes, the whole store is replaced, which also discards unused layers.
    """

    folder: Path

    def environment(self) -> dict[str, str]:
        """Return the environment variables that point a command at this store."""
        return {
            "CONTAINERS_STORAGE_CONF": str(self.folder / "storage.conf"),
            "CONTAINERS_CONF": str(self.folder / "containers.conf"),
            "TMPDIR": str(self.folder),  # keeps a build's downloads for the next build
        }

    def building(self) -> AbstractContextManager[None]:
        """Lock the store for a build. Layers of an unfinished image are untagged, so `clean` would remove them."""
        return artifacts.locked(self.folder / "building", "building an image")

    def clean(self) -> None:
        """Remove unreferenced layers. Call only inside `building`."""
        tool = recipe.tool()
        if tool == "buildah":
            self.run("cleaning up after an interrupted build", tool, "rm", "--all")
        args = ("rmi", "--prune") if tool == "buildah" else ("image", "prune", "--force", "--external")
        self.run("removing unused layers", tool, *args)

    def run(self, what: str, *args: str | Path) -> str:
        """Run a command on this store and return its output."""
        return artifacts.step(what, args, env=self.environment())


@cache
def store() -> Store:
    """Return the store for the current base image and lock files."""
    locks = {file for which in (AGENT, OPERATOR) for file in which.packages()}
    folder = directories.cache() / "images"  # part of the hash, because podman records its storage path
    name = digest(str(folder), debian.context().name, of_files(locks, directories.REPOSITORY), _STORAGE, _CONTAINERS)
    target = folder / f"store-{name}"
    artifacts.build_once(target, "freeing disk space for images", lambda folder: _settings(folder, target))
    for mount in _left_mounted(target):
        artifacts.step("unmounting the leftovers of an interrupted build", ["umount", "--lazy", mount])
    artifacts.forget_old(target, "store-*", keep=1)
    return Store(target)


def _left_mounted(current: Path) -> list[str]:
    """Return the mounts inside stores that are about to be deleted, innermost first."""
    others = sorted(current.parent.glob("store-*"), key=lambda store: store.stat().st_mtime)
    old = tuple(f"{store}/" for store in others if store != current)[:-1]
    mounts = [line.split()[1] for line in Path("/proc/self/mounts").read_text().splitlines()]
    return [mount for mount in reversed(mounts) if mount.startswith(old)]


def _settings(folder: Path, final: Path) -> None:
    folder.mkdir()
    # podman limits this path to 50 characters, and only logs the error, so it cannot be in the cache.
    run = os.environ.get("XDG_RUNTIME_DIR", "/run")
    (folder / "storage.conf").write_text(_STORAGE.format(folder=final, run=run))
    (folder / "containers.conf").write_text(_CONTAINERS)


_OPTIONS = ("--timestamp=0", "--pull-never")


def _build(which: Recipe, target: Path) -> None:
    """Build the image, write it to `target`, and remove old images and layers."""
    place = store()
    tool = recipe.tool()
    name = f"localhost/{which.program}"
    image = f"{name}:{key(which)}"
    with place.building():
        for stage in debian.STAGES:
            _take(f"localhost/{stage}", debian.context(), f"--target={stage}")
        # Tag the package stage so that it survives the cleanup below.
        packages = recipe.build(which, f"{name}-packages", BASES, "--target=packages", *_OPTIONS)
        place.run(f"installing the packages of {which.program}", *packages)
        place.run(f"building the image {which.program}", *recipe.build(which, image, BASES, *_OPTIONS))
        _write(place, image, target)
        old = sorted(place.folder.glob(f"{which.program}-*.tar"), key=lambda file: file.stat().st_mtime)[:-_KEPT]
        for file in old:
            with suppress(LabError):  # it may be gone already, which must not block every later build
                place.run("removing an old image", tool, "rmi", f"{name}:{file.stem.removeprefix(f'{which.program}-')}")
            file.with_name(f"second-{file.name}").unlink(missing_ok=True)
            file.unlink()
        place.clean()


def _take(name: str, context: Path, option: str) -> None:
    args = ("build", "--quiet", "--layers", "--timestamp=0", option, f"--tag={name}")
    store().run(f"importing Debian as {name}", recipe.tool(), *args, context)


def _build_again(which: Recipe, target: Path) -> None:
    place = store()
    image = f"localhost/{which.program}-again"
    with place.building():
        place.run(f"rebuilding {which.program}", *recipe.build(which, image, BASES, "--no-cache", *_OPTIONS))
        _write(place, image, target)
        place.run("removing the temporary image", recipe.tool(), "rmi", image)
        place.clean()


def _write(place: Store, image: str, target: Path) -> None:
    tag = f"{image.rpartition(':')[0] or image}:latest"
    place.run("writing the image to a file", recipe.tool(), "push", image, f"oci-archive:{target}:{tag}")
