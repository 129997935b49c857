"""`make push`: build both images for both architectures, push them as manifest lists, and write Helm's values.

One reference then works on every node: the operator usually runs on x86, and the agent on ARM.
"""

import os
import re
import sys
import tempfile
from collections.abc import Mapping
from pathlib import Path

from tools.images import contents, local, recipe
from tools.images.recipe import AGENT, OPERATOR, Recipe
from tools.programs import artifacts
from tools.programs.errors import LabError

ARCHITECTURES = {"amd64": "x86_64", "arm64": "aarch64"}
"""Each architecture's name in images, and in Linux."""
VALUES = Path("dist/values.yaml")
_REGISTRY = re.compile(r"[a-z0-9][a-z0-9.-]*(:\d+)?(/[a-z0-9][a-z0-9._-]*)*")
_TAG = re.compile(r"\w[\w.-]{0,100}", re.ASCII)


def main() -> int:
    """Push the images that REGISTRY and TAG name. Return 1 on failure."""
    try:
        registry = _registry()
        tag = _tag()
        digests = {image: _publish(image, f"{registry}/{image.program}:{tag}") for image in (OPERATOR, AGENT)}
    except LabError as error:
        print(f"error: {error}", file=sys.stderr)
        return 1
    except KeyboardInterrupt:
        return 130
    # Written last, so that a failure can't leave a new operator beside an old agent.
    write_files(Path(), registry, digests)
    print(f"Wrote {VALUES}. Pass it to `helm install` with -f.")
    return 0


def write_files(folder: Path, registry: str, digests: Mapping[Recipe, str]) -> None:
    """Write Helm's values, and each image's digest for OLM and for signing."""
    lines = ["# Written by `make push`.", "images:"]
    for image, digest in digests.items():
        lines.append(f"  {image.member}: {registry}/{image.program}@{digest}")
        (folder / f"{image.program}.digest").write_text(digest)
    values = folder / VALUES
    values.parent.mkdir(exist_ok=True)
    values.write_text("\n".join(lines) + "\n")


def _registry() -> str:
    registry = os.environ.get("REGISTRY", "").rstrip("/")
    remedy = "Name a path in a registry that you can push to, as in `make push REGISTRY=example.com/dpu`."
    if not registry:
        raise LabError("REGISTRY is not set.", remedy)
    if not _REGISTRY.fullmatch(registry):
        raise LabError(f"REGISTRY is {registry!r}, which is not a lowercase HOST[:PORT][/PATH].", remedy)
    return registry


def _tag() -> str:
    tag = os.environ.get("TAG") or "latest"
    if not _TAG.fullmatch(tag):
        raise LabError(f"TAG is {tag!r}, which is not a valid tag.", "Use letters, digits, `_`, `.` and `-`.")
    return tag


def _publish(image: Recipe, name: str) -> str:
    """Build and push one image for all architectures, and return the digest of its manifest list."""
    members = [_build(image, name, architecture) for architecture in ARCHITECTURES]
    digest = _push_list(name, members)
    print(f"Pushed {name} for {' and '.join(ARCHITECTURES)}.", flush=True)
    return digest


def _build(image: Recipe, name: str, architecture: str) -> str:
    member = f"{name}-{architecture}"
    built = local.build(image, member, f"linux/{architecture}", sbom_name=f"{image.program}.{architecture}")
    check_architecture(built, architecture)
    return member


def check_architecture(built: contents.Image, architecture: str) -> None:
    """Reject an image that could not run on this architecture.

    If the base image lacks a platform, buildah uses the one that it has, and still labels the result as requested.
    """
    if foreign := built.machines() - {ARCHITECTURES[architecture]}:
        raise LabError(
            f"The image for {architecture} has code for {', '.join(sorted(foreign))}.",
            f"Set BASE_IMAGE to a manifest list that has {' and '.join(ARCHITECTURES)}.",
        )


def _push_list(name: str, members: list[str]) -> str:
    # Unlike its other commands, `manifest push` of Debian 12's buildah ignores this variable.
    settings = os.environ.get("CONTAINERS_REGISTRIES_CONF")
    options = [f"--registries-conf={settings}"] if settings else []
    manifest = (recipe.tool(), *options, "manifest")
    # A list of its own for each run: an existing one would keep the images of earlier builds.
    temporary = f"localhost/dpu-push-{os.urandom(6).hex()}"
    artifacts.step("creating the manifest list", [*manifest, "create", temporary])
    try:
        for member in members:
            artifacts.step(f"adding {member}", [*manifest, "add", temporary, f"containers-storage:{member}"])
        with tempfile.TemporaryDirectory() as folder:
            digest = Path(folder) / "digest"
            push = [*manifest, "push", "--all", f"--digestfile={digest}", temporary, f"docker://{name}"]
            artifacts.step(f"pushing {name}", push)
            return digest.read_text().strip()
    finally:
        artifacts.step("removing the manifest list", [*manifest, "rm", temporary])


if __name__ == "__main__":
    sys.exit(main())
