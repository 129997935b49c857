"""Builds an image into the machine's container storage, as the environment's variables configure it."""

import os
import subprocess
import tempfile
from collections.abc import Iterator
from pathlib import Path

from dpu_shared import __version__
from tools.images import contents, recipe
from tools.images.recipe import Recipe
from tools.programs import artifacts, directories, packages

_SHOWN = 6
_MB = 1_000_000


def build(image: Recipe, name: str, platform: str, *, sbom_name: str) -> contents.Image:
    """Build an image, and return its contents.

    Args:
        image: what to build.
        name: its name in the storage.
        platform: such as `linux/arm64`. If empty, it is this machine's.
        sbom_name: the name of its software bill of materials, without a suffix. It is written only if SBOM is set.
    """
    variables = os.environ
    options = [*recipe.for_platform(platform), *_time()]
    arguments = {
        key: variables[key] for key in ("BASE_IMAGE", "BUILDER_IMAGE", "VERSION", "RELEASE") if key in variables
    }
    artifacts.step(f"building {name}", recipe.build(image, name, arguments | dict(_origin()), *options))
    with tempfile.TemporaryDirectory() as folder:
        archive = Path(folder) / "image.tar"
        artifacts.step("inspecting the image", [recipe.tool(), "push", name, f"oci-archive:{archive}"])
        if sboms := variables.get("SBOM"):
            _write_sbom(archive, image.program, Path(sboms) / f"{sbom_name}.spdx.json")
        return contents.read(archive)


def _write_sbom(archive: Path, program: str, target: Path) -> None:
    scan = ("scan", f"oci-archive:{archive}", f"--source-name={program}", f"--source-version={_version()}")
    offline = {"SYFT_CHECK_FOR_APP_UPDATE": "false"}
    artifacts.step(
        f"writing {target}", [packages.packaged_or_own("syft"), *scan, f"--output=spdx-json={target}"], env=offline
    )


def _version() -> str:
    return os.environ.get("VERSION", __version__)


def describe(image: contents.Image) -> str:
    """Return the image's size and its breakdown."""
    base, packages, ours = image.parts()
    shown = packages.most_common(_SHOWN)
    named = ", ".join(f"{name} {size / _MB:.1f}" for name, size in shown)
    rest = sum(packages.values()) - sum(size for _, size in shown)
    lines = [
        (image.size(), f"{image.config['os']}/{image.config['architecture']}, {image.pulled / _MB:.0f} MB to pull"),
        (base, "base image"),
        (sum(packages.values()), f"Python packages: {named}, others {rest / _MB:.1f}"),
        (ours, "this project"),
    ]
    return "\n".join(f"{size / _MB:8.1f} MB  {what}" for size, what in lines)


def _time() -> Iterator[str]:
    """Date all files by the lock files' last commit, so that a code-only change keeps the package layer identical."""
    time = os.environ.get("SOURCE_DATE_EPOCH") or _git("log", "-1", "--format=%ct", "--", "requirements")
    if time:
        yield f"--timestamp={time}"


def _origin() -> Iterator[tuple[str, str]]:
    """Yield the build arguments for the commit and, if its URL is public, the source repository."""
    if commit := _git("rev-parse", "HEAD"):
        changed = "-dirty" if _git("status", "--porcelain") else ""
        yield "REVISION", commit + changed
    address = os.environ.get("SOURCE") or _git("remote", "get-url", "origin")
    if address.startswith("https://") and "@" not in address:
        yield "SOURCE", address


def _git(*args: str) -> str:
    try:
        return subprocess.run(
            ["git", *args], cwd=directories.REPOSITORY, capture_output=True, text=True, check=False
        ).stdout.strip()
    except FileNotFoundError:
        return ""
