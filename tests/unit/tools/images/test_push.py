"""`make push` without a build: its arguments and its files. tests/images/test_published.py runs all of it."""

import tarfile

import pytest
import yaml

from tools.images import contents, push
from tools.images.recipe import AGENT, OPERATOR
from tools.programs.errors import LabError


@pytest.mark.parametrize(
    ("registry", "tag", "message"),
    [
        ("", "v1", "REGISTRY is not set."),
        ("https://example.com/dpu", "v1", "which is not a lowercase HOST[:PORT][/PATH]."),
        ("example.com/DPU", "v1", "which is not a lowercase HOST[:PORT][/PATH]."),
        ("example.com:5000/dpu/", "v1:2", "TAG is 'v1:2', which is not a valid tag."),
    ],
)
def test_bad_name_is_rejected_before_the_build(monkeypatch, capsys, registry, tag, message):
    monkeypatch.setenv("REGISTRY", registry)
    monkeypatch.setenv("TAG", tag)
    assert push.main() == 1
    assert message in capsys.readouterr().err


def test_values_name_both_images_by_digest(tmp_path):
    push.write_files(tmp_path, "example.com:5000/dpu", {OPERATOR: "sha256:aa", AGENT: "sha256:bb"})
    assert yaml.safe_load((tmp_path / "dist/values.yaml").read_text()) == {
        "images": {
            "operator": "example.com:5000/dpu/dpu-operator@sha256:aa",
            "agent": "example.com:5000/dpu/dpu-agent@sha256:bb",
        }
    }
    assert (tmp_path / "dpu-agent.digest").read_text() == "sha256:bb"


def image_with(base, packages):
    paths = (
        f"usr/lib64/python3.12/lib-dynload/_ssl.cpython-312-{base}-linux-gnu.so",
        f"opt/app/lib/python3.12/site-packages/yaml/_yaml.cpython-312-{packages}-linux-gnu.so",
    )
    return contents.Image({"architecture": "arm64"}, {path: tarfile.TarInfo(path) for path in paths}, 0)


def test_base_of_another_architecture_is_rejected():
    push.check_architecture(image_with("aarch64", "aarch64"), "arm64")
    with pytest.raises(LabError, match="The image for arm64 has code for x86_64"):
        push.check_architecture(image_with("x86_64", "aarch64"), "arm64")
