"""The documented commands to build, push and mirror the images and the catalog, against real registries.

They run in a copy of the repository, because they write files. Unlike in the documentation, the images are built on
the tests' own base image, which the registry serves for both architectures.
"""

import json
import os
import platform
import re
import shutil
import subprocess
from dataclasses import dataclass, field
from pathlib import Path

import pytest
import yaml

from dpu_shared import __version__
from tests.boot.script_sandbox import mirrored
from tests.install.olm_bundles import properties
from tests.unit.docpages import blocks, page, section
from tools.images import archives, contents, recipe
from tools.images.registry_server import Registry, plain_registry
from tools.programs import binaries, directories, packages, workstation

pytestmark = pytest.mark.long

IMAGES = ("dpu-operator", "dpu-agent", "bundle", "catalog")
PLAIN = '[[registry]]\nlocation = "{}"\ninsecure = true\n'
HERE = {"x86_64": "linux/amd64", "aarch64": "linux/arm64"}[platform.machine()]


@dataclass
class Publisher:
    """A shell for publishing the images, in a separate copy of the repository."""

    clone: Path
    registry: Registry
    variables: dict[str, str] = field(default_factory=dict)

    def run(self, commands):
        """Run a code block from the documentation and return its output. Every command must succeed."""
        # Drop the MAKE* variables of an outer `make test`, which would make the inner make print more.
        person = {name: value for name, value in os.environ.items() if not name.startswith("MAKE")}
        done = subprocess.run(
            ["bash", "-euo", "pipefail", "-c", commands],
            cwd=self.clone, env=person | self.variables, capture_output=True, text=True, check=False,
        )  # fmt: skip
        assert done.returncode == 0, done.stdout + done.stderr
        return done.stdout

    def registries(self, text):
        """Write registries.conf."""
        self.conf.parent.mkdir(parents=True, exist_ok=True)
        self.conf.write_text(text)

    @property
    def conf(self):
        """The path where skopeo looks for registries.conf. buildah gets it from a variable."""
        return self.clone / ".config/containers/registries.conf"

    def digest(self, image):
        """Return the digest that a push has recorded."""
        return (self.clone / f"{image}.digest").read_text()


@pytest.fixture(scope="module")
def publisher(tmp_path_factory):
    """A publisher that has built and pushed all four images."""
    workstation.require({"buildah": "buildah", "skopeo": "skopeo"})
    folder = tmp_path_factory.mktemp("published")
    left = shutil.ignore_patterns(".git", ".venv", "__pycache__", ".*_cache")
    clone = shutil.copytree(directories.REPOSITORY, folder / "clone", ignore=left)
    # The copy shares the real .venv. Bring it up to date first, or the copy's make would set it up for itself.
    subprocess.run(["make", "--silent", "setup"], cwd=directories.REPOSITORY, check=True)
    (clone / ".venv").symlink_to(directories.REPOSITORY / ".venv")
    with plain_registry(folder, on_disk=True) as registry:
        made = Publisher(clone, registry)
        made.variables = {
            **archives.store().environment(),
            **archives.BASES,
            "BASE_IMAGE": f"{registry.host}/base:v1",
            "SOURCE_DATE_EPOCH": "0",
            "CONTAINERS_REGISTRIES_CONF": str(made.conf),
            "REGISTRY": f"{registry.host}/dpu",
        }
        made.registries(PLAIN.format(registry.host))
        images, offer = (first(heading) for heading in ("## The images", "### By OLM"))
        try:
            with archives.store().building():
                publish_base(made)
                made.run(f"{images.strip()} SBOM=dist")
                made.run(offer)
            yield made
        finally:
            with archives.store().building():
                stored = made.run(f"{recipe.tool()} images --format '{{{{.Name}}}}:{{{{.Tag}}}}'").split()
                names = [name for name in stored if name.startswith(f"{registry.host}/")]
                subprocess.run([recipe.tool(), "rmi", *names], env=os.environ | made.variables, check=False)
            shutil.rmtree(folder)


def publish_base(publisher):
    """Push the tests' base images as one manifest list, like the default base."""
    members = (archives.BASES["BASE_IMAGE"], archives.bases_for_a_dpu()["BASE_IMAGE"])
    publisher.run(f"""buildah manifest create bases
        trap 'buildah manifest rm bases' EXIT
        for member in {" ".join(members)}; do buildah manifest add bases containers-storage:$member; done
        buildah manifest push --all --tls-verify=false bases docker://$BASE_IMAGE""")


def first(heading):
    """Return the first code block under a heading of install.md."""
    return next(text for _, text in blocks(section(page("install.md"), heading)))


def opm(place):
    """Return the objects that `opm render` finds in a catalog or bundle, given as an image or a directory."""
    level = "--migrate-level=bundle-object-to-csv-metadata"
    command = [binaries.path("opm"), "render", "--use-http", str(place), level, "-o", "json"]
    done = subprocess.run(command, capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stderr
    found, decoder, text = [], json.JSONDecoder(), done.stdout
    while text := text.strip():
        item, end = decoder.raw_decode(text)
        found.append(item)
        text = text[end:]
    return found


def offered(catalog):
    """Return the bundle in a catalog."""
    (found,) = (each for each in opm(catalog) if each["schema"] == "olm.bundle")
    return found


def served(publisher):
    """Unpack the mirror's catalog image and check that `opm` can serve it, as OLM's pod does. Return its directory."""
    folder = publisher.clone / "site"
    publisher.run("skopeo copy docker://$MIRROR/catalog:v1 dir:site/catalog")
    (layer,) = json.loads((folder / "catalog/manifest.json").read_text())["layers"]
    publisher.run(f"tar -xf site/catalog/{layer['digest'].removeprefix('sha256:')} -C site")
    quiet = "--pprof-addr= --termination-log=/dev/null"
    publisher.run(f"{binaries.path('opm')} serve site/configs --cache-dir=site/cache --cache-only {quiet}")
    return folder / "configs"


def test_make_images_prints_size_breakdown(publisher):
    shown = {"dpu-operator": "kubernetes", "dpu-agent": "pyroute2"}
    commands = first("### Images for one architecture").replace("linux/arm64", HERE)
    # Use other names and digest files than `make push`, whose results the other tests read.
    commands = commands.replace("v1", "single").replace(".digest", ".single")
    with archives.store().building():
        built = publisher.run(commands)
    for description, (program, package) in zip(built.strip().split("\n\n"), shown.items(), strict=True):
        name, total, base, packages, ours = description.splitlines()
        assert name == f"{publisher.variables['REGISTRY']}/{program}:single"
        assert re.search(rf"{HERE}, \d+ MB to pull", total)
        assert package in packages
        assert [line.split()[1] for line in (total, base, packages, ours)] == ["MB"] * 4


@pytest.mark.parametrize("member", ["operator", "agent"])
@pytest.mark.parametrize(("architecture", "machine"), [("amd64", "x86_64"), ("arm64", "aarch64")])
def test_values_name_an_image_for_each_architecture(publisher, tmp_path, member, architecture, machine):
    image = yaml.safe_load((publisher.clone / "dist/values.yaml").read_text())["images"][member]
    assert image == f"{publisher.variables['REGISTRY']}/dpu-{member}@{publisher.digest(f'dpu-{member}')}"
    archive = tmp_path / "image.tar"
    publisher.run(
        f"skopeo copy --src-tls-verify=false --override-arch={architecture} docker://{image} oci-archive:{archive}"
    )
    pulled = contents.read(archive)
    assert pulled.config["architecture"] == architecture
    assert pulled.machines() == {machine}


def test_base_for_one_architecture_is_rejected(publisher):
    values = (publisher.clone / "dist/values.yaml").read_text()
    base = f"{publisher.registry.host}/single-base:v1"
    with archives.store().building():
        publisher.run(f"buildah push {archives.BASES['BASE_IMAGE']} docker://{base}")
        with pytest.raises(AssertionError, match="Set BASE_IMAGE to a manifest list"):
            publisher.run(f"make push TAG=v2 BASE_IMAGE={base}")
    assert (publisher.clone / "dist/values.yaml").read_text() == values


def test_documented_commands_push_bundle_and_catalog(publisher):
    place = publisher.variables["REGISTRY"]
    ours = offered(f"{place}/catalog:v1")
    (bundle,) = opm(ours["image"])
    assert properties(bundle) == properties(ours)
    programs = {f"{place}/{name}@{publisher.digest(name)}" for name in ("dpu-operator", "dpu-agent")}
    assert {each["image"] for each in ours["relatedImages"]} == {ours["image"], *programs}
    assert programs <= {each["image"] for each in bundle["relatedImages"]}


@pytest.mark.parametrize(("program", "lock"), [("dpu-operator", "operator.txt"), ("dpu-agent", "agent.txt")])
@pytest.mark.parametrize("architecture", ["amd64", "arm64"])
def test_sbom_lists_the_installed_packages(publisher, program, lock, architecture):
    sbom = json.loads((publisher.clone / "dist" / f"{program}.{architecture}.spdx.json").read_text())
    listed = {(each["name"].lower().replace("_", "-"), each.get("versionInfo")) for each in sbom["packages"]}
    locked = re.findall(r"^(\S+)==(\S+) \\$", (publisher.clone / "requirements" / lock).read_text(), re.MULTILINE)
    assert len(locked) > 10
    assert {*locked, (program, __version__)} - listed == set()


def test_only_the_signing_key_verifies_the_images(publisher):
    sign, verify = (text for _, text in blocks(page("sign-images.md")))
    # cosign must not reach Sigstore's servers, whatever its defaults are. The registry on loopback needs no proxy.
    offline = "export COSIGN_PASSWORD= HTTPS_PROXY=127.0.0.1:1 HTTP_PROXY=127.0.0.1:1 NO_PROXY= no_proxy= HOME=$PWD"
    prelude = f"{offline} PATH={packages.packaged_or_own('cosign').parent}:$PATH"
    new_key = "rm -f cosign.key cosign.pub; cosign generate-key-pair"
    assert "spdx.dev/Document" in publisher.run(f"{prelude}\n{new_key}\n{sign}\n{verify}")
    with pytest.raises(AssertionError, match="no matching"):
        publisher.run(f"{prelude}\n{new_key}\n{verify}")


def test_mirror_has_every_image_in_the_catalog(publisher):
    """Keep this test last, because it stops the first registry. skopeo resolves mirrors as the nodes do."""
    carry, push, configure = (text for _, text in blocks(section(page("disconnected.md"), "## Mirror the operator")))
    publisher.variables["HOME"] = str(publisher.clone)
    publisher.run(carry)
    publisher.registry.stop()
    (folder := publisher.clone / "site").mkdir()
    with plain_registry(folder, on_disk=True) as site:
        publisher.variables["MIRROR"] = f"{site.host}/copies"
        publisher.registries(PLAIN.format(site.host))
        publisher.run(push)

        (rule,) = yaml.safe_load(publisher.run(f"kubectl() {{ cat; }}\n{configure}"))["spec"]["imageDigestMirrors"]
        publisher.registries(PLAIN.format(site.host) + mirrored(rule["source"], *rule["mirrors"]))
        wanted = {each["image"] for each in offered(served(publisher))["relatedImages"]}
        assert len(wanted) == len(IMAGES) - 1
        for number, image in enumerate(wanted):
            assert image.startswith(f"{publisher.registry.host}/dpu/")
            publisher.run(f"skopeo copy docker://{image} dir:site/{number}")
