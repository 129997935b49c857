"""The committed bundle and catalog match the chart and pass operator-sdk's and opm's validation."""

import json
import subprocess

import pytest
import yaml

from tests.install.olm_bundles import properties
from tools import bundle
from tools.bundle import OLM, SERVICE, Release, image
from tools.programs import binaries
from tools.programs.errors import LabError

NEEDS_OLM_BUILT = pytest.mark.long
"""No package has OLM's tools, and building them takes minutes."""


def run(name, *args):
    return subprocess.run([binaries.path(name), *args], capture_output=True, text=True, check=False)


def committed(*parts):
    found = [path for part in parts for path in sorted((OLM / part).rglob("*")) if path.is_file()]
    return {path.relative_to(OLM).as_posix(): path.read_text() for path in found}


def test_committed_files_are_up_to_date():
    """If this fails, run `make bundle` and `make catalog`. The test accepts any image references."""
    csv = yaml.safe_load((OLM / SERVICE).read_text())
    operator, agent = (each["image"] for each in csv["spec"]["relatedImages"])
    (offered,) = (each["image"] for each in catalog() if each["schema"] == "olm.bundle")
    assert committed("bundle") == bundle.bundle(Release(operator, agent))
    assert committed("catalog") == bundle.catalog(csv, offered)


def catalog():
    (text,) = committed("catalog").values()
    return list(yaml.safe_load_all(text))


@NEEDS_OLM_BUILT
def test_bundle_passes_operator_sdk_validation():
    assert run("bundle-validate", str(OLM / "bundle")).stdout == ""


@NEEDS_OLM_BUILT
def test_validation_catches_an_invalid_bundle(tmp_path):
    files = committed("bundle")
    files[SERVICE] = files[SERVICE].replace("Seamless Upgrades", "Upgrades Itself")
    bundle.write(files, tmp_path)
    result = run("bundle-validate", str(tmp_path / "bundle"))
    assert result.returncode == 1
    assert "not a valid capabilities level" in result.stdout


@NEEDS_OLM_BUILT
def test_catalog_is_valid_and_matches_opm_render(tmp_path):
    """The image address is filled in as if opm had read the bundle from a registry."""
    assert run("opm", "validate", str(OLM / "catalog")).returncode == 0
    (ours,) = [each for each in catalog() if each["schema"] == "olm.bundle"]
    rendered = json.loads(run("opm", "render", str(OLM / "bundle"), "-o", "json").stdout)
    (tmp_path / "whole.json").write_text(json.dumps(rendered | {"image": ours["image"]}))
    level = "--migrate-level=bundle-object-to-csv-metadata"
    theirs = json.loads(run("opm", "render", str(tmp_path), level, "-o", "json").stdout)
    assert properties(theirs) == properties(ours)
    assert {each["image"] for each in theirs["relatedImages"]} <= {each["image"] for each in ours["relatedImages"]}


def test_image_without_digest_is_rejected(monkeypatch):
    monkeypatch.setenv("AGENT_IMAGE", "registry.example.com/dpu-agent:v1")
    with pytest.raises(LabError, match=r"AGENT_IMAGE is .* which has no digest"):
        image("AGENT_IMAGE", "dpu-agent")
