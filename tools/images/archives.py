"""The two images of this checkout, built on a small Debian and kept in the cache under what they are made of.

For other tests: `agent_archive()` is a file that `skopeo copy`, `podman load` and `podman pull` read.
"""

import os
from contextlib import AbstractContextManager
from dataclasses import dataclass
from functools import cache
from pathlib import Path

from tools.images import debian, recipe
from tools.images.recipe import AGENT, OPERATOR, Recipe
from tools.programs import making, places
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
"""The arguments that put an image on the small Debian."""
_KEPT = 3
"""So many images of older code, since branches change back and forth."""


def agent_archive() -> Path:
    """The agent's image as an OCI archive, tagged `localhost/dpu-agent`: some 30 MB, and 90 MB unpacked.

    It is built where it is missing, which takes a minute from nothing and seconds after a change of the agent. Push it with
    `skopeo copy oci-archive:FILE docker://…`; each archive of the same sources has the same digest.

    Raises:
        LabError: it can't be built.

    """
    return archive(AGENT)


def operator_archive() -> Path:
    """The same of the operator."""
    return archive(OPERATOR)


def archive(which: Recipe) -> Path:
    """The image's OCI archive, built where it is missing."""
    target = store().folder / f"{which.program}-{key(which)}.tar"
    return making.made(target, f"building the image {which.program}", lambda file: _build(which, file))


def second_archive(which: Recipe) -> Path:
    """The same from another build, which took no layer from the first."""
    first = archive(which)
    target = first.with_name(f"second-{first.name}")
    return making.made(target, f"building {which.program} again", lambda file: _build_again(which, file))


def bases_for_a_dpu() -> dict[str, str]:
    """Like `BASES`, for images that run on a DPU's processor; the builder is the same. Only while `Store.building`."""
    name = "localhost/dpu-base"
    _take(name, debian.context_for_a_dpu(), "--platform=linux/arm64")
    return BASES | {"BASE_IMAGE": name}


def unpack_agent_for_a_dpu(folder: Path) -> None:
    """Build the agent's image for a DPU's processor, and put its files into a folder, as a DPU does."""
    place, image = store(), "localhost/dpu-agent-unpacked"
    agent_archive()  # which brings the builder
    options = (*recipe.for_platform("linux/arm64"), f"--output=type=local,dest={folder}", *_OPTIONS)
    with place.building():
        place.run("building dpu-agent for a DPU", *recipe.build(AGENT, image, bases_for_a_dpu(), *options))
        place.run("forgetting it", recipe.tool(), "rmi", image)


def key(which: Recipe) -> str:
    """What names the image of these sources, built this way; its tag in the store."""
    return digest(of_files([*which.sources(), Path(__file__), Path(recipe.__file__)], places.REPOSITORY))


@dataclass(frozen=True)
class Store:
    """Where buildah and podman keep the images on one base and one lock: nothing of the machine's own is touched.

    It is left behind as a whole when a base or a lock changes, and with it all layers that nothing uses any more.
    """

    folder: Path

    def environment(self) -> dict[str, str]:
        """For every command on it."""
        return {
            "CONTAINERS_STORAGE_CONF": str(self.folder / "storage.conf"),
            "CONTAINERS_CONF": str(self.folder / "containers.conf"),
            "TMPDIR": str(self.folder),  # with what a build has downloaded, for the next one
        }

    def building(self) -> AbstractContextManager[None]:
        """Around whatever builds in it: the layers of an unfinished image have no name, and `clean` removes such."""
        return making.locked(self.folder / "building", "building an image")

    def clean(self) -> None:
        """Remove the layers that no image has; only while `building`."""
        tool = recipe.tool()
        if tool == "buildah":
            self.run("removing what a killed build has left", tool, "rm", "--all")
        words = ("rmi", "--prune") if tool == "buildah" else ("image", "prune", "--force")
        self.run("removing unused layers", tool, *words)

    def run(self, what: str, *words: str | Path) -> str:
        """Run one command on it to its end; what it said."""
        return making.step(what, words, env=self.environment())


@cache
def store() -> Store:
    """The store for the present base and locks."""
    locks = {file for which in (AGENT, OPERATOR) for file in which.packages()}
    folder = places.cache() / "images"  # in the name, since podman remembers where its storage is
    name = digest(str(folder), debian.context().name, of_files(locks, places.REPOSITORY), _STORAGE, _CONTAINERS)
    target = folder / f"store-{name}"
    making.made(target, "making room for images", lambda folder: _settings(folder, target))
    for mount in _left_mounted(target):
        making.step("unmounting what a killed build has left", ["umount", "--lazy", mount])
    making.forget_old(target, "store-*", keep=1)
    return Store(target)


def _left_mounted(current: Path) -> list[str]:
    """Mounts in the stores that will be forgotten, the inner ones first."""
    others = sorted(current.parent.glob("store-*"), key=lambda store: store.stat().st_mtime)
    old = tuple(f"{store}/" for store in others if store != current)[:-1]
    mounts = [line.split()[1] for line in Path("/proc/self/mounts").read_text().splitlines()]
    return [mount for mount in reversed(mounts) if mount.startswith(old)]


def _settings(folder: Path, final: Path) -> None:
    folder.mkdir()
    # In the cache its path would be too long for podman, which takes 50 characters and says so only to its log.
    run = os.environ.get("XDG_RUNTIME_DIR", "/run")
    (folder / "storage.conf").write_text(_STORAGE.format(folder=final, run=run))
    (folder / "containers.conf").write_text(_CONTAINERS)


_OPTIONS = ("--timestamp=0", "--pull-never")


def _build(which: Recipe, target: Path) -> None:
    """Build the image, write it to the target, and forget what only older code had."""
    place, tool = store(), recipe.tool()
    name = f"localhost/{which.program}"
    image = f"{name}:{key(which)}"
    with place.building():
        for stage in debian.STAGES:
            _take(f"localhost/{stage}", debian.context(), f"--target={stage}")
        # The packages get a name of their own, and so outlive the cleaning below.
        packages = recipe.build(which, f"{name}-packages", BASES, "--target=packages", *_OPTIONS)
        place.run(f"installing the packages of {which.program}", *packages)
        place.run(f"building the image {which.program}", *recipe.build(which, image, BASES, *_OPTIONS))
        _write(place, image, target)
        old = sorted(place.folder.glob(f"{which.program}-*.tar"), key=lambda file: file.stat().st_mtime)[:-_KEPT]
        for file in old:
            place.run("forgetting an old image", tool, "rmi", f"{name}:{file.stem.removeprefix(f'{which.program}-')}")
            file.with_name(f"second-{file.name}").unlink(missing_ok=True)
            file.unlink()
        place.clean()


def _take(name: str, context: Path, option: str) -> None:
    words = ("build", "--quiet", "--layers", "--timestamp=0", option, f"--tag={name}")
    store().run(f"taking Debian as {name}", recipe.tool(), *words, context)


def _build_again(which: Recipe, target: Path) -> None:
    place, image = store(), f"localhost/{which.program}-again"
    with place.building():
        place.run(f"building {which.program} again", *recipe.build(which, image, BASES, "--no-cache", *_OPTIONS))
        _write(place, image, target)
        place.run("forgetting it", recipe.tool(), "rmi", image)
        place.clean()


def _write(place: Store, image: str, target: Path) -> None:
    tag = f"{image.rpartition(':')[0] or image}:latest"
    place.run("writing the image to a file", recipe.tool(), "push", image, f"oci-archive:{target}:{tag}")
