"""Select the guest's kernel, and unpack its image and headers into the cache."""

import json
from dataclasses import dataclass
from pathlib import Path

from tools.programs import artifacts, debs
from tools.programs.errors import LabError
from tools.virtual_dpu import paths

SUITE = "bookworm-backports"
"""Debian 12's 6.1 kernel lacks devlink features that the card's module needs, and the cloud kernel lacks switchdev."""


@dataclass(frozen=True)
class Kernel:
    """A kernel release and the directories where its packages are unpacked."""

    release: str
    image: Path
    headers: Path

    @property
    def vmlinuz(self) -> Path:
        """The compressed kernel as Debian ships it."""
        return self.image / "boot" / f"vmlinuz-{self.release}"

    @property
    def modules(self) -> Path:
        """The directory of the kernel's modules."""
        return self.image / "lib" / "modules" / self.release

    @property
    def build(self) -> Path:
        """The directory to pass to `make -C` to build a module."""
        return self.headers / "usr" / "src" / f"linux-headers-{self.release}"

    def named(self) -> str:
        """Return the names and versions of the kernel's packages, for use in cache keys."""
        return " ".join([*debs.names(self.image), *debs.names(self.headers)])


def kernel() -> Kernel:
    """Return the suite's newest kernel as of the first build. The choice is kept until the cache is cleared."""
    chosen = artifacts.build_once(paths.host() / "kernel.json", "choosing the guest's kernel", _choose)
    choice = json.loads(chosen.read_text())
    image = debs.unpacked([choice["image"]], suite=SUITE)
    headers = debs.unpacked(choice["headers"], suite=SUITE)
    found = Kernel(choice["release"], image, headers)
    _relocate(found)
    return found


def _choose(target: Path) -> None:
    view = debs.View(SUITE)
    image = next((name for name in view.depends("linux-image-amd64") if name.startswith("linux-image-")), None)
    if image is None:
        raise LabError(f"{SUITE} has no kernel for amd64.", "See that apt's mirror carries this suite.")
    release = image.removeprefix("linux-image-")
    headers = f"linux-headers-{release}"
    wanted = [name for name in view.depends(headers) if name.startswith(("linux-headers-", "linux-kbuild-"))]
    target.write_text(json.dumps({"release": release, "image": image, "headers": [headers, *wanted]}))


def _relocate(found: Kernel) -> None:
    """Point the headers' Makefiles at the unpacked directory instead of /usr/src."""
    here = str(found.headers / "usr" / "src")
    for makefile in found.headers.glob("usr/src/linux-headers-*/Makefile"):
        text = makefile.read_text()
        if " /usr/src/" in text:
            makefile.write_text(text.replace(" /usr/src/", f" {here}/"))
    kbuild = found.headers / "usr" / "lib" / f"linux-kbuild-{_numbers(found.release)}"
    for name in ("scripts", "tools"):
        link = found.headers / "usr" / "src" / f"linux-headers-{_numbers(found.release)}-common" / name
        if link.is_symlink() and not link.exists():
            link.unlink()
            link.symlink_to(kbuild / name)


def _numbers(release: str) -> str:
    return release.removesuffix("-amd64")
