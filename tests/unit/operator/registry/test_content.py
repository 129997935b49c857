"""Tests for parsing manifests, releases, layers and authentication challenges from untrusted registries."""

import gzip
import io
import json
import tarfile

import pytest
from hypothesis import given
from hypothesis import strategies as st

from dpu_operator.registry import challenge, manifests, release
from dpu_operator.registry.challenge import Challenge
from dpu_operator.registry.errors import RegistryError
from dpu_operator.registry.manifests import Index, Manifest
from dpu_operator.registry.transport import RETRY_AFTER_LIMIT, retry_after

DIGEST = "sha256:" + "0a" * 32
OTHER = "sha256:" + "0b" * 32
PATH = "release-manifests/image-references"
FORMS = st.sampled_from([tarfile.USTAR_FORMAT, tarfile.GNU_FORMAT, tarfile.PAX_FORMAT])


def platform(arch, digest=DIGEST, os="linux"):
    return {"digest": digest, "size": 1, "platform": {"architecture": arch, "os": os}}


def test_index_keeps_first_linux_image_per_architecture():
    entries = [
        platform("unknown", OTHER, "unknown"),
        platform("amd64", OTHER, "windows"),
        platform("amd64"),
        platform("amd64", OTHER),
        platform("arm64", OTHER),
        platform("../x"),
    ]
    assert manifests.parse(json.dumps({"manifests": entries}).encode()) == Index({"amd64": DIGEST, "arm64": OTHER})


def test_layers_are_listed_lowest_first():
    layers = [{"digest": DIGEST, "size": 1}, {"digest": OTHER, "size": 2, "mediaType": "x"}]
    found = manifests.parse(json.dumps({"config": {"digest": DIGEST, "size": 3}, "layers": layers}).encode())
    assert isinstance(found, Manifest)
    assert [(layer.digest, layer.size) for layer in found.layers] == [(DIGEST, 1), (OTHER, 2)]


@pytest.mark.parametrize("size", [-1, 1.5, True, "1", None])
def test_invalid_size_is_rejected(size):
    content = json.dumps({"config": {"digest": DIGEST, "size": size}, "layers": []}).encode()
    with pytest.raises(RegistryError, match="without a valid digest or size"):
        manifests.parse(content)


@pytest.mark.parametrize(
    ("labels", "expected"),
    [
        ({"name": "openshift/ose-ovn-kubernetes-rhel9", "version": "v4.20.0"}, "4.20"),
        ({"name": "openshift/ose-ovn-kubernetes", "version": "4.9.0"}, "4.9"),
        ({"name": "fedora", "version": "41.0.1"}, ""),
        ({"name": "openshift/ose-ovn-kubernetes", "version": "latest"}, ""),
        ({"version": "v4.20.0"}, ""),
        ({}, ""),
        (None, ""),
        ([], ""),
    ],
)
def test_release_is_read_only_from_ovn_kubernetes_labels(labels, expected):
    assert manifests.minor_release(json.dumps({"config": {"Labels": labels}}).encode()) == expected


@given(
    st.recursive(
        st.none() | st.integers() | st.text(max_size=9),
        lambda x: (
            st.lists(x)
            | st.dictionaries(
                st.sampled_from(
                    [
                        "manifests",
                        "layers",
                        "config",
                        "digest",
                        "size",
                        "platform",
                        "architecture",
                        "metadata",
                        "spec",
                        "tags",
                        "name",
                        "kind",
                    ]
                ),
                x,
            )
        ),
    )
)
def test_any_response_is_parsed_or_rejected(tree):
    content = json.dumps(tree).encode()
    for read in (manifests.parse, manifests.architecture, manifests.minor_release, release.parse):
        try:
            read(content)
        except RegistryError as error:
            assert error.message  # noqa: PT017 - either way is right, and nothing else is


def stream(tags, name="4.20.3", kind="ImageStream"):
    return json.dumps({"kind": kind, "metadata": {"name": name}, "spec": {"tags": tags}}).encode()


def test_release_lists_its_images():
    tags = [
        {"name": "ovn-kubernetes", "from": {"kind": "DockerImage", "name": f"quay.io/a/b@{DIGEST}"}},
        {"name": "odd", "from": {"kind": "DockerImage", "name": "https://no reference"}},
        {"name": "stream", "from": {"kind": "ImageStreamTag", "name": "x:y"}},
    ]
    found = release.parse(stream(tags))
    assert (found.version, found.components) == ("4.20.3", {"ovn-kubernetes": f"quay.io/a/b@{DIGEST}"})
    for broken in (stream([]), stream([{}]), stream(1), stream(tags, 1), stream(tags, kind="Pod"), b"", b"[]"):
        with pytest.raises(RegistryError, match="image-references can't be read"):
            release.parse(broken)


def archive(entries, form):
    buffer = io.BytesIO()
    with tarfile.open(fileobj=buffer, mode="w", format=form) as tar:
        folder = tarfile.TarInfo("release-manifests/")
        folder.type = tarfile.DIRTYPE
        tar.addfile(folder)
        link = tarfile.TarInfo("link")
        link.type, link.linkname = tarfile.SYMTYPE, "t" * 90
        tar.addfile(link)
        for name, content in entries:
            entry = tarfile.TarInfo(name)
            entry.size = len(content)
            tar.addfile(entry, io.BytesIO(content))
    return buffer.getvalue()


NAMES = st.sampled_from(["a", "./b/c", "release-manifests/other", "x/" + "y" * 95, "z/" * 60 + "end", "é" * 80 + "/x"])


@given(
    before=st.lists(st.tuples(NAMES, st.binary(max_size=1500)), max_size=4),
    content=st.binary(max_size=3000),
    name=st.sampled_from([PATH, f"./{PATH}"]),
    form=FORMS,
    packed=st.booleans(),
)
def test_file_is_found_in_every_archive_format(before, content, name, form, *, packed):
    made = archive([*_writable(before, form), (name, content)], form)
    assert release.extract(gzip.compress(made) if packed else made) == content
    assert release.extract(archive(_writable(before, form), form)) is None


def _writable(entries, form):
    """Drop the names that are too long for the oldest tar format, which allows 100 bytes after a slash."""
    return [(n, c) for n, c in entries if form != tarfile.USTAR_FORMAT or len(n.encode()) <= 100]


@given(st.binary(max_size=3000), st.integers(0, 3000))
def test_damaged_archive_is_rejected_or_read(noise, position):
    made = archive([("z/" * 60 + "end", b"x")], tarfile.PAX_FORMAT)
    try:
        assert release.extract(made[:position] + noise) is None
    except RegistryError as error:
        assert error.message.startswith("a layer")  # noqa: PT017 - either way is right


def test_link_is_not_followed():
    link = tarfile.TarInfo(PATH)
    link.type, link.linkname = tarfile.SYMTYPE, "/etc/passwd"
    assert release.extract(link.tobuf() + bytes(1024)) is None


@pytest.mark.parametrize("limit", ["LIMIT", "UNPACKED_LIMIT"])
def test_layer_is_read_up_to_each_limit(monkeypatch, limit):
    made = archive([(PATH, b"x" * 100)], tarfile.PAX_FORMAT)
    size = 100 if limit == "LIMIT" else len(made)
    monkeypatch.setattr(release, limit, size)
    assert release.extract(gzip.compress(made)) == b"x" * 100
    monkeypatch.setattr(release, limit, size - 1)
    with pytest.raises(RegistryError, match=r"longer than|too large"):
        release.extract(gzip.compress(made))


@pytest.mark.parametrize(
    ("header", "found"),
    [
        ('Bearer realm="https://a/t",service="s"', [Challenge("bearer", {"realm": "https://a/t", "service": "s"})]),
        ("Basic realm=plain", [Challenge("basic", {"realm": "plain"})]),
        ('BASIC realm="a, b=\\"c\\""', [Challenge("basic", {"realm": 'a, b="c"'})]),
        (
            'Bearer realm="x", Basic realm="y"',
            [Challenge("bearer", {"realm": "x"}), Challenge("basic", {"realm": "y"})],
        ),
        ("Negotiate", [Challenge("negotiate")]),
        ("", []),
        ('"', []),
    ],
)
def test_a_challenge_is_read(header, found):
    assert list(challenge.parse([header])) == found


def test_bearer_is_preferred_and_unknown_scheme_ignored():
    offered = challenge.parse(['Basic realm="y"', 'Bearer realm="x"'])
    assert challenge.choose(offered) == Challenge("bearer", {"realm": "x"})
    assert challenge.choose(challenge.parse(["Basic realm=y"])) == Challenge("basic", {"realm": "y"})
    assert challenge.choose(challenge.parse(["Negotiate", "Digest a=b"])) is None


@given(st.text(max_size=60))
def test_any_challenge_is_handled(header):
    assert all(entry.scheme.isalpha() for entry in challenge.parse([header]))


def test_only_known_node_architectures_are_kept():
    entries = [platform(name) for name in (*manifests.ARCHITECTURES, *(f"cpu{number}" for number in range(1000)))]
    assert tuple(manifests.parse(json.dumps({"manifests": entries}).encode()).digests) == manifests.ARCHITECTURES


def test_architecture_is_read_up_to_the_limit():
    name = "a" * manifests.ARCHITECTURE_LIMIT
    assert manifests.architecture(json.dumps({"architecture": name}).encode()) == name
    with pytest.raises(RegistryError):
        manifests.architecture(json.dumps({"architecture": name + "a"}).encode())


@pytest.mark.parametrize(
    ("limit", "names"),
    [
        (release.COMPONENT_LIMIT, lambda count: map(str, range(count))),
        (release.NAME_LIMIT, lambda count: ["n" * count]),
    ],
)
def test_release_is_read_up_to_each_limit(limit, names):
    def parsed(count):
        tags = [{"name": name, "from": {"kind": "DockerImage", "name": "a.example/b:c"}} for name in names(count)]
        return release.parse(
            json.dumps({"kind": "ImageStream", "metadata": {"name": "4"}, "spec": {"tags": tags}}).encode()
        )

    assert parsed(limit).components
    with pytest.raises(RegistryError, match=f" {limit} "):
        parsed(limit + 1)


@pytest.mark.parametrize(
    ("header", "seconds"),
    [
        ("600", 600),
        ("Thu, 01 Jan 1970 00:02:00 GMT", 60),
        ("Thu, 01 Jan 1970 00:00:00 GMT", 0),
        ("901", RETRY_AFTER_LIMIT),
        pytest.param("9" * 5000, RETRY_AFTER_LIMIT, id="huge"),
        *((invalid, 0) for invalid in ("", "-1", "nan", "soon")),
    ],
)
def test_retry_after_is_read_up_to_the_limit(header, seconds):
    assert retry_after(header, now=60) == seconds
