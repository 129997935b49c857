"""Tests for parsing container image references."""

import pytest
from hypothesis import given
from hypothesis import strategies as st

from dpu_operator.model.image_references import Reference, is_digest, is_tag, parse

DIGEST = "sha256:" + "0a" * 32


@pytest.mark.parametrize(
    ("text", "host", "repository", "tag", "digest"),
    [
        ("quay.io/a/b:c", "quay.io", "a/b", "c", ""),
        ("quay.io/a/b", "quay.io", "a/b", "", ""),
        (f"quay.io/a/b@{DIGEST}", "quay.io", "a/b", "", DIGEST),
        (f"quay.io/a/b:c@{DIGEST}", "quay.io", "a/b", "", DIGEST),
        ("localhost/x:1", "localhost", "x", "1", ""),
        ("127.0.0.1:5000/x/y:1", "127.0.0.1:5000", "x/y", "1", ""),
        ("[fd00::1]:5000/x:1", "[fd00::1]:5000", "x", "1", ""),
        ("registry:5000/x", "registry:5000", "x", "", ""),
        ("ovn/kube:1", "docker.io", "ovn/kube", "1", ""),
        ("ovnkube", "docker.io", "library/ovnkube", "", ""),
        ("Registry.Example/x__y/z-1.0:T", "registry.example", "x__y/z-1.0", "T", ""),
    ],
)
def test_reference_is_split_into_its_parts(text, host, repository, tag, digest):
    found = parse(text)
    assert found is not None
    assert (found.host, found.repository, found.tag, found.digest) == (host, repository, tag, digest)


@pytest.mark.parametrize(
    "text",
    [
        "", ":", "@", "a b", "https://quay.io/a/b:c", "quay.io/A/b:c", "quay.io/a/b:", "quay.io/a/b@sha256:0a",
        "quay.io//b", "quay.io/a/../b", "user@quay.io/a", f"quay.io/a@md5:{'0' * 32}", "quay.io/a/b:c\nd", "-x.io/a:b",
        "quay.io/a?b=c", "q.io/" + "a" * 260,
    ],
)  # fmt: skip
def test_invalid_reference_parses_to_none(text):
    assert parse(text) is None


@given(st.text(max_size=40))
def test_any_text_is_handled(text):
    found = parse(text)
    assert found is None or parse(str(found)) == found


@given(
    st.from_regex(r"[a-z][a-z0-9]{0,8}(\.[a-z]{2,5}){1,2}(:[1-9][0-9]{0,3})?", fullmatch=True),
    st.from_regex(r"[a-z0-9]{1,8}(/[a-z0-9]{1,8}){0,3}", fullmatch=True),
    st.from_regex(r"[A-Za-z0-9_][A-Za-z0-9_.-]{0,20}", fullmatch=True),
)
def test_pinning_keeps_the_name(host, repository, tag):
    found = parse(f"{host}/{repository}:{tag}")
    assert found == Reference(f"{host}/{repository}", host, repository, tag)
    pinned = parse(found.pinned(DIGEST))
    assert pinned is not None
    assert (pinned.name, pinned.tag, pinned.digest) == (found.name, "", DIGEST)


def test_digests_and_tags_are_recognized():
    assert is_digest(DIGEST)
    assert is_digest("sha512:" + "0" * 128)
    assert not is_digest(DIGEST.upper())
    assert is_tag("4.20.3-aarch64")
    assert not is_tag("4.20.3+x")
    assert not is_tag("")
