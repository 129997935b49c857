"""The inputs of the two images and the command that builds them."""

import os
import platform
import shutil
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from pathlib import Path

from dpu_shared import __version__
from tools.programs import directories, workstation
from tools.programs.errors import LabError
from tools.virtual_dpu.image.keys import tree

_AUTHORITIES = ("/etc/ssl/certs/ca-certificates.crt", "/etc/pki/tls/certs/ca-bundle.crt")
_PLATFORMS = {"x86_64": "linux/amd64", "aarch64": "linux/arm64"}
_BUNDLE = "/run/ca.crt"
_INDEXES = ("PIP_INDEX_URL", "UV_DEFAULT_INDEX", "UV_INDEX_URL")


@dataclass(frozen=True)
class Recipe:
    """The definition of one image.

    Args:
        program: the name of the image and of the program in it.
        member: the program's directory, which also names its Containerfile and lock file.
        folders: the repository directories that the image includes.
    """

    program: str
    member: str
    folders: tuple[str, ...]

    @property
    def containerfile(self) -> Path:
        return directories.REPOSITORY / f"Containerfile.{self.member}"

    def packages(self) -> list[Path]:
        """Return the lock files of the dependencies and of the installer."""
        locks = directories.REPOSITORY / "requirements"
        return [locks / f"{self.member}.txt", locks / "uv.txt"]

    def sources(self) -> list[Path]:
        """Return every input file of the image, except the base image."""
        code = [file for folder in self.folders for file in tree(directories.REPOSITORY / folder)]
        others = [directories.REPOSITORY / name for name in ("LICENSE", ".containerignore")]
        return [self.containerfile, *self.packages(), *code, *others]


AGENT = Recipe("dpu-agent", "agent", ("shared", "agent"))
OPERATOR = Recipe("dpu-operator", "operator", ("shared", "operator", "systemd", "charts/dpu-network-operator/crd"))


def tool() -> str:
    """Return `buildah` or `podman`, which take the same arguments.

    Raises:
        UnavailableError: neither is installed.
    """
    found = next((name for name in ("buildah", "podman") if shutil.which(name)), None)
    if found:
        return found
    workstation.require({"buildah": "buildah"})
    return "buildah"


def build(recipe: Recipe, tag: str, arguments: Mapping[str, str], *options: str) -> list[str]:
    """Return the command that builds an image. `arguments` are the Containerfile's build arguments."""
    given = [f"--build-arg={name}={value}" for name, value in {"VERSION": __version__, **arguments}.items()]
    # chroot isolation needs neither cgroups nor a container runtime. The host network provides any proxies.
    return [
        tool(),
        "build",
        "--isolation=chroot",
        "--network=host",
        "--layers",
        "--force-rm",
        *_machine(),
        *given,
        *options,
        f"--file={recipe.containerfile}",
        f"--tag={tag}",
        str(directories.REPOSITORY),
    ]


def for_platform(wanted: str) -> Iterator[str]:
    """Yield the options for the target and build platforms.

    Debian 12's buildah does not set BUILDPLATFORM for `FROM`.
    """
    if wanted and wanted not in _PLATFORMS.values():
        raise LabError(f"PLATFORM is {wanted!r}.", f"Use {' or '.join(_PLATFORMS.values())}.")
    if wanted:
        yield f"--platform={wanted}"
        yield f"--build-arg=BUILDPLATFORM={_PLATFORMS[platform.machine()]}"


def _machine() -> Iterator[str]:
    """Yield options that pass this machine's package indexes and CA bundle to the build, but not into the image."""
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
