"""`make push` without a build: its arguments and its files. tests/images/test_published.py runs all of it."""

import pytest
import yaml

from tools.images import push
from tools.images.recipe import AGENT, OPERATOR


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
