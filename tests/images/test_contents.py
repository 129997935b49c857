"""The contents of the images."""

import re
import subprocess
import tarfile
from functools import cache

import pytest
from packaging.requirements import Requirement
from packaging.utils import canonicalize_name

import dpu_operator
from tools.images import archives, contents, debian, recipe
from tools.images.local import describe
from tools.images.recipe import AGENT, OPERATOR
from tools.programs import directories, workstation

BOTH = pytest.mark.parametrize("which", [AGENT, OPERATOR], ids=lambda which: which.program)
OURS = {
    "dpu-agent": ("opt/app/", "licenses/", "host"),
    "dpu-operator": ("opt/app/", "licenses/", "usr/bin/gather", "usr/libexec/dpu-network-operator/tar"),
}
_COMPILED = re.compile(r"(.*/)__pycache__/([^/]+)\.cpython-\d+\.pyc")


@cache
def image(which):
    return contents.read(archives.archive(which))


@cache
def base():
    with tarfile.open(debian.context() / "base.tar") as archive:
        return {name.removeprefix("./").rstrip("/") for name in archive.getnames()}


@BOTH
def test_image_has_required_labels_and_license(which):
    """OpenShift certification requires the first seven labels and a file in /licenses."""
    labels = image(which).labels
    for label in ("name", "vendor", "maintainer", "version", "release", "summary", "description"):
        assert labels[label], label
    assert labels["name"] == labels["org.opencontainers.image.title"] == which.program
    assert labels["version"] == labels["org.opencontainers.image.version"] == dpu_operator.__version__
    assert labels["org.opencontainers.image.licenses"] == "Apache-2.0"
    assert image(which).files["licenses/LICENSE"].size == (directories.REPOSITORY / "LICENSE").stat().st_size


@BOTH
def test_image_contains_no_build_tools(which):
    added = {path for path, file in image(which).files.items() if path not in base() and not file.isdir()}
    assert {path for path in added if not path.startswith(OURS[which.program])} == set()
    tools = re.compile(r"/(pip|uv|setuptools|wheel|gcc|cc)(-[^/]*)?(/|$)")
    assert {path for path in added if tools.search(path)} == set()


@BOTH
def test_only_root_can_modify_files(which):
    files = image(which).files.items()
    kept_apart = 0o1000  # the sticky bit, as on /tmp
    writable = {
        path
        for path, file in files
        if file.mode & 0o002 and (file.isreg() or (file.isdir() and not file.mode & kept_apart))
    }
    assert writable == set()
    assert {path for path, file in files if path.startswith("opt/app") and (file.uid or file.gid)} == set()


@BOTH
def test_only_locked_packages_are_installed(which):
    lock = (directories.REPOSITORY / "requirements" / f"{which.member}.txt").read_text().replace("\\\n", " ")
    wanted = [Requirement(line.partition("--hash")[0]) for line in lock.splitlines()]
    locked = {
        f"{canonicalize_name(one.name)}{one.specifier}" for one in wanted if one.marker is None or one.marker.evaluate()
    }
    ours = {f"dpu-{member}=={dpu_operator.__version__}" for member in ("shared", which.member)}
    found = {re.search(r"/([^/]+)-([^-/]+)\.dist-info/METADATA$", path) for path in image(which).files}
    assert {f"{canonicalize_name(match[1])}=={match[2]}" for match in found if match} == locked | ours


@BOTH
@pytest.mark.parametrize("processor", ["aarch64", "x86_64"])
def test_dependencies_install_without_a_compiler(which, processor, tmp_path):
    """The target is Red Hat's UBI 9, with glibc 2.34. ovs has no wheel, but works without its C extension."""
    uv = subprocess.run(
        [directories.REPOSITORY / "requirements" / "uv.sh"], capture_output=True, text=True, check=True
    ).stdout
    lock = directories.REPOSITORY / "requirements" / f"{which.member}.txt"
    done = subprocess.run(
        [
            uv.strip(),
            "pip",
            "install",
            "--dry-run",
            f"--target={tmp_path}",
            "--python-version=3.12",
            f"--python-platform={processor}-manylinux_2_34",
            "--only-binary=:all:",
            "--no-binary=ovs",
            "--no-deps",
            f"--requirements={lock}",
        ],
        capture_output=True,
        text=True,
        check=False,
    )
    assert done.returncode == 0, done.stderr


@BOTH
def test_all_modules_are_precompiled(which):
    files = image(which).files
    modules = {path for path in files if path.startswith("opt/app/") and path.endswith(".py")}
    compiled = {f"{match[1]}{match[2]}.py" for path in files if (match := _COMPILED.fullmatch(path))}
    assert modules
    assert modules - compiled == set()


@pytest.mark.parametrize("folder", ["host", "proc", "sys", "dev", "run", "tmp"])
def test_agent_image_has_mount_points(folder):
    files = image(AGENT).files
    assert files[folder].isdir()
    assert folder != "host" or not any(path.startswith("host/") for path in files)


@pytest.mark.long
def test_build_is_reproducible():
    first, second = archives.archive(AGENT), archives.second_archive(AGENT)
    assert contents.read(first).config == contents.read(second).config


@pytest.mark.parametrize("tool", ["buildah", "podman"])
def test_clean_removes_leftovers_of_killed_build(tool, monkeypatch):
    """Both tools build in buildah's working containers, which a killed build leaves behind."""
    workstation.require({"buildah": "buildah", tool: tool})
    monkeypatch.setattr(recipe, "tool", lambda: tool)
    store = archives.store()
    with store.building():
        first = store.run("beginning a build", "buildah", "from", "scratch").strip()
        layer = store.run("making a layer", "buildah", "commit", "--quiet", first).strip()
        store.run("beginning its next step", "buildah", "from", "--pull-never", layer)
        assert layer in store.run("listing images", "buildah", "images", "--all", "--quiet", "--no-trunc")
        store.clean()
        assert layer not in store.run("listing images", "buildah", "images", "--all", "--quiet", "--no-trunc")


@BOTH
def test_size_breakdown_adds_up(which):
    description = describe(image(which)).splitlines()
    sizes = [float(line.split()[0]) for line in description]
    assert sizes[0] == pytest.approx(sum(sizes[1:]), abs=0.2)
    assert "base image" in description[1]
