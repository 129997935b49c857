"""What the two images are made of, and the command that makes one."""

import os
import platform
import shutil
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from pathlib import Path

from tools.programs import debs, places
from tools.programs.errors import LabError
from tools.virtual_dpu.image.keys import tree

_AUTHORITIES = ("/etc/ssl/certs/ca-certificates.crt", "/etc/pki/tls/certs/ca-bundle.crt")
_PLATFORMS = {"x86_64": "linux/amd64", "aarch64": "linux/arm64"}
_BUNDLE = "/run/ca.crt"
_INDEXES = ("PIP_INDEX_URL", "UV_DEFAULT_INDEX", "UV_INDEX_URL")


@dataclass(frozen=True)
class Recipe:
    """One image.

    Args:
        program: its name, and that of the program in it.
        member: the folder of the program, which also names its Containerfile and its lock.
        folders: all folders of the repository that the image has files of.

    """

    program: str
    member: str
    folders: tuple[str, ...]

    @property
    def containerfile(self) -> Path:
        return places.REPOSITORY / f"Containerfile.{self.member}"

    def packages(self) -> list[Path]:
        """The locks of what is installed, and of what installs it."""
        locks = places.REPOSITORY / "requirements"
        return [locks / f"{self.member}.txt", locks / "uv.txt"]

    def sources(self) -> list[Path]:
        """Every file that the image is built from, but its base."""
        code = [file for folder in self.folders for file in tree(places.REPOSITORY / folder)]
        others = [places.REPOSITORY / name for name in ("LICENSE", ".containerignore")]
        return [self.containerfile, *self.packages(), *code, *others]


AGENT = Recipe("dpu-agent", "agent", ("shared", "agent"))
OPERATOR = Recipe("dpu-operator", "operator", ("shared", "operator", "systemd"))


def tool() -> str:
    """The program that builds: buildah or podman, which take the same words; Debian's buildah is installed if there is none.

    Raises:
        LabError: there is none, and this is no Debian.

    """
    found = next((name for name in ("buildah", "podman") if shutil.which(name)), None)
    if found:
        return found
    if not shutil.which("apt-get"):
        raise LabError(
            "Neither buildah nor podman is here.", "Install one with this system's package manager, then try again."
        )
    debs.installed({"buildah": "buildah"})
    return "buildah"


def build(recipe: Recipe, tag: str, arguments: Mapping[str, str], *options: str) -> list[str]:
    """The command that builds an image; `arguments` are those of the Containerfile."""
    given = [f"--build-arg={name}={value}" for name, value in arguments.items()]
    # chroot: it needs neither cgroups nor a runtime. The network is that of the machine, with its proxies.
    return [
        tool(), "build", "--isolation=chroot", "--network=host", "--layers", "--force-rm", *_machine(), *given, *options,
        f"--file={recipe.containerfile}", f"--tag={tag}", str(places.REPOSITORY),
    ]  # fmt: skip


def for_platform(wanted: str) -> Iterator[str]:
    """Options of `build` that name it, and the one that builds: a `FROM` is not told the latter by Debian 12's buildah."""
    if wanted and wanted not in _PLATFORMS.values():
        raise LabError(f"PLATFORM is {wanted!r}.", f"Use {' or '.join(_PLATFORMS.values())}.")
    if wanted:
        yield f"--platform={wanted}"
        yield f"--build-arg=BUILDPLATFORM={_PLATFORMS[platform.machine()]}"


def _machine() -> Iterator[str]:
    """Where this machine takes packages from and whom it trusts, for the build alone: the image has nothing of it."""
    yield from (f"--build-arg={name}={os.environ[name]}" for name in _INDEXES if name in os.environ)
    config = Path(os.environ.get("XDG_CONFIG_HOME") or Path.home() / ".config")
    for target, candidates in {
        "/etc/pip.conf": [config / "pip/pip.conf", Path("/etc/pip.conf")],
        "/etc/uv/uv.toml": [config / "uv/uv.toml", Path("/etc/uv/uv.toml")],
        _BUNDLE: [Path(file) for file in (os.environ.get("SSL_CERT_FILE"), *_AUTHORITIES) if file],
    }.items():
        source = next((file for file in candidates if file.is_file()), None)
        if source:
            yield f"--volume={source}:{target}:ro"
            if target == _BUNDLE:
                yield f"--build-arg=SSL_CERT_FILE={_BUNDLE}"
