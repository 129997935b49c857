"""Tests for reading the kubelet's kubeconfig: what is accepted, the errors for the rest, and that nothing leaks."""

import base64
import contextlib
import json
import os
import re
import ssl
import traceback
from pathlib import Path

import pytest
from hypothesis import given
from hypothesis import strategies as st

from dpu_agent.report import kubelet
from dpu_agent.report.kubelet import KubeletError, common_name
from tools.lab.cluster.kubeconfig import Access
from tools.lab.cluster.pki import Authority, Pair
from tools.lab.kubelet import CURRENT, KubeletFiles

AUTHORITY = Authority.make("cluster")
NODE = AUTHORITY.node("dpu-1")
SERVER = "https://api-int.infra.example.com:6443"
TOKEN = "t0ken-that-must-stay-secret"


def encoded(text):
    return base64.b64encode(text.encode()).decode()


CLUSTER = {"server": SERVER, "certificate-authority-data": encoded(AUTHORITY.cert)}
EMBEDDED = {"client-certificate-data": encoded(NODE.cert), "client-key-data": encoded(NODE.key)}


@pytest.fixture
def files(tmp_path):
    """A DPU whose kubelet has joined."""
    made = KubeletFiles(tmp_path / "dpu")
    made.join(Access(SERVER, AUTHORITY.cert, NODE))
    return made


def test_reads_kubelet_kubeconfig(files):
    found = kubelet.read(files.root)
    server = found.server
    assert (found.node, server.host, server.port, server.path) == ("dpu-1", "api-int.infra.example.com", 6443, "")
    assert server.server_name == server.host
    assert found.token == ""


def test_finds_kubeadm_kubeconfig(files):
    place = files.root / "etc/kubernetes/kubelet.conf"
    place.parent.mkdir(parents=True)
    files.kubeconfig.rename(place)
    assert kubelet.read(files.root).node == "dpu-1"


def join_like_k3s(root, folder):
    """Write the files as k3s and RKE2 do (k3s, pkg/daemons/control/deps/deps.go, `KubeConfig`).

    The user's name is not the Node's, the certificate is followed by its CA, and the server is a local load balancer.
    """
    place = root / folder.lstrip("/")
    place.mkdir(parents=True)
    (place / "server-ca.crt").write_text(AUTHORITY.cert)
    (place / "client-kubelet.crt").write_text(NODE.cert + AUTHORITY.cert)
    (place / "client-kubelet.key").write_text(NODE.key)
    cluster = {"server": "https://127.0.0.1:6444", "certificate-authority": f"{folder}/server-ca.crt"}
    user = {"client-certificate": f"{folder}/client-kubelet.crt", "client-key": f"{folder}/client-kubelet.key"}
    document = {
        "current-context": "Default",
        "contexts": [{"name": "Default", "context": {"cluster": "local", "user": "user"}}],
        "clusters": [{"name": "local", "cluster": cluster}],
        "users": [{"name": "user", "user": user}],
    }
    (place / "kubelet.kubeconfig").write_text(json.dumps(document))


@pytest.mark.parametrize("distribution", ["k3s", "rke2"])
def test_finds_kubeconfig_of_k3s_and_rke2(tmp_path, distribution):
    join_like_k3s(tmp_path, f"/var/lib/rancher/{distribution}/agent")
    found = kubelet.read(tmp_path)
    assert (found.node, found.server.host, found.server.port) == ("dpu-1", "127.0.0.1", 6444)


def test_kubeconfig_elsewhere_must_be_named(tmp_path):
    join_like_k3s(tmp_path, "/data/k3s/agent")
    with pytest.raises(KubeletError, match="does not exist yet") as raised:
        kubelet.read(tmp_path)
    assert "spec.kubeletKubeConfig" in raised.value.hint
    assert kubelet.read(tmp_path, "/data/k3s/agent/kubelet.kubeconfig").node == "dpu-1"


def test_the_server_is_always_verified(files):
    tls = kubelet.read(files.root).server.tls
    assert tls.verify_mode is ssl.CERT_REQUIRED
    assert tls.check_hostname
    assert tls.minimum_version >= ssl.TLSVersion.TLSv1_2
    assert tls.cert_store_stats()["x509"] == 1  # the cluster's own CA, and none of the system's


def test_paths_and_symlinks_are_paths_on_the_dpu(files):
    """The DPU's files are mounted under a folder. The kubelet's absolute symlink must not resolve in the container."""
    assert str((files.root / CURRENT[1:]).readlink()).startswith("/var/lib/kubelet/")
    assert kubelet.read(files.root).node == "dpu-1"


def test_a_relative_path_starts_at_the_kubeconfig(files):
    (files.kubeconfig.parent / "ca.crt").write_text(AUTHORITY.cert)
    files.write(
        {"server": SERVER, "certificate-authority": "ca.crt"},
        {"client-certificate": "pki/kubelet-client-current.pem", "client-key": "pki/../pki/kubelet-client-current.pem"},
    )
    assert kubelet.read(files.root).node == "dpu-1"


def test_rotated_certificate_is_picked_up(files):
    assert kubelet.read(files.root).node == "dpu-1"
    files.renew(AUTHORITY.node("dpu-2"))
    assert kubelet.read(files.root).node == "dpu-2"


@pytest.mark.parametrize(
    ("user", "name", "node"),
    [
        (EMBEDDED, "default-auth", "dpu-1"),
        (EMBEDDED, "system:node:dpu-9", "dpu-1"),
        ({"token": TOKEN}, "system:node:dpu-9", "dpu-9"),
        ({"token": TOKEN, "exec": None, "auth-provider": None}, "system:node:dpu-9", "dpu-9"),
        ({"tokenFile": "/run/token"}, "system:node:dpu-9.example.com", "dpu-9.example.com"),
    ],
    ids=["by the certificate", "the certificate counts", "a token", "empty fields", "a token's file"],
)
def test_the_node_is_named_by_the_certificate_or_else_by_the_user(files, user, name, node):
    (files.root / "run").mkdir()
    (files.root / "run/token").write_text(TOKEN + "\n")
    files.write(CLUSTER, user, name)
    found = kubelet.read(files.root)
    assert found.node == node
    assert found.token == ("" if "client-key-data" in user else TOKEN)


def test_unusual_server_urls_are_accepted(files):
    files.write(CLUSTER | {"server": "https://[2001:db8::1]/k8s/", "tls-server-name": "api.example.com"}, EMBEDDED)
    found = kubelet.read(files.root).server
    assert (found.host, found.port, found.path, found.server_name) == ("2001:db8::1", 443, "/k8s", "api.example.com")


BROKEN_CLUSTERS = {
    "no https": ({"server": "http://api.example.com"}, "not of the form https://"),
    "no host": ({"server": "https://"}, "not of the form https://"),
    "a port that is none": ({"server": "https://api.example.com:99999"}, "not of the form https://"),
    "a line break": ({"server": "https://api.example.com/\r\nX: y"}, "not of the form https://"),
    "a password": ({"server": "https://u:p@api.example.com"}, "not of the form https://"),
    "no CA": ({"certificate-authority-data": ""}, "names no CA"),
    "a CA that is none": ({"certificate-authority-data": encoded("nothing")}, "is not a valid certificate"),
    "a CA that is no base64": ({"certificate-authority-data": "%%%"}, "not base64-encoded PEM"),
    "unverified": ({"insecure-skip-tls-verify": True}, "disables verification of the server's certificate"),
    "unverified, as text": ({"insecure-skip-tls-verify": "Yes"}, "disables verification of the server's certificate"),
    "a proxy": ({"proxy-url": "http://user:pass@proxy:3128"}, "uses a proxy"),
    "a list for a text": ({"server": ["https://api.example.com"]}, "server is not a string"),
}


@pytest.mark.parametrize(("change", "message"), BROKEN_CLUSTERS.values(), ids=BROKEN_CLUSTERS)
def test_unsafe_server_is_rejected(files, change, message):
    files.write(CLUSTER | change, EMBEDDED)
    with pytest.raises(KubeletError, match=re.escape(message)):
        kubelet.read(files.root)


OTHER = AUTHORITY.node("dpu-2")
BROKEN_USERS = {
    "a program": ({"exec": {"command": "/bin/sh"}}, "uses exec,"),
    "a program beside a certificate": (EMBEDDED | {"exec": {"command": "/bin/sh"}}, "uses exec,"),
    "an auth-provider": ({"auth-provider": {"name": "oidc"}}, "uses auth-provider,"),
    "a password": ({"username": "u", "password": "p"}, "uses username,"),
    "impersonation": (EMBEDDED | {"as": "system:admin"}, "uses as,"),
    "nothing": ({}, "neither a client certificate nor a token"),
    "a token of two words": ({"token": "a\r\nb"}, "contains whitespace"),
    "no key": ({"client-certificate-data": encoded(NODE.cert)}, "cannot be used, or do not match"),
    "another's key": (EMBEDDED | {"client-key-data": encoded(OTHER.key)}, "cannot be used, or do not match"),
    "a certificate that is none": (EMBEDDED | {"client-certificate-data": encoded("no")}, "cannot be used"),
    "a user that is not a node": (
        {"client-certificate-data": encoded((stranger := AUTHORITY.client("alice")).cert),
         "client-key-data": encoded(stranger.key)}, "do not identify a Node"),
    "a token without an identity": ({"token": TOKEN}, "do not identify a Node"),
    "a file that is not there": ({"client-certificate": "/nowhere", "client-key": "/nowhere"},
        "client-certificate does not exist yet (/nowhere)"),
}  # fmt: skip


@pytest.mark.parametrize(("user", "message"), BROKEN_USERS.values(), ids=BROKEN_USERS)
def test_unusable_user_is_rejected(files, user, message):
    files.write(CLUSTER, user)
    with pytest.raises(KubeletError, match=re.escape(message)):
        kubelet.read(files.root)


def test_encrypted_key_is_rejected_without_prompting(files, capfd):
    from cryptography.hazmat.primitives import serialization

    key = serialization.load_pem_private_key(NODE.key.encode(), None)
    locked = key.private_bytes(
        serialization.Encoding.PEM,
        serialization.PrivateFormat.PKCS8,
        serialization.BestAvailableEncryption(b"secret"),
    ).decode()
    files.renew(Pair(NODE.cert, locked))
    with pytest.raises(KubeletError, match="cannot be used"):
        kubelet.read(files.root)
    assert capfd.readouterr() == ("", "")


def as_fifo(path):
    os.mkfifo(path)


def as_loop(path):
    path.symlink_to(path.name)


BROKEN_FILES = {
    "not yet there": (lambda path: None, "does not exist yet"),
    "empty": (lambda path: path.touch(), "is not a regular file of 1 byte"),
    "a folder": (lambda path: path.mkdir(), "cannot be read (/var/lib/kubelet/kubeconfig): Is a directory"),
    "a FIFO": (as_fifo, "is not a regular file of 1 byte"),
    "a symlink to itself": (as_loop, "Too many levels of symbolic links"),
    "too large": (lambda path: path.write_bytes(b"#" * (kubelet.SIZE_LIMIT + 1)), "is not a regular file of 1 byte"),
    "half written": (lambda path: path.write_text('{"clusters": [{"na'), "not valid YAML"),
    "not UTF-8 text": (lambda path: path.write_bytes(b"\xff\xfe\0"), "is not UTF-8 text"),
    "with a NUL": (lambda path: path.write_bytes(b"a: \0"), "is not UTF-8 text"),
    "a list": (lambda path: path.write_text("- a"), "not a YAML mapping"),
    "an object of Python's": (lambda path: path.write_text("a: !!python/object/apply:os.abort []"), "uses YAML tags"),
    "deep": (lambda path: path.write_text("[" * 500_000), "nested too deeply"),
    "a bomb of aliases": (lambda path: path.write_text("a: &a [x]\nb: &b [" + "*a," * 20_000 + "]"),
        "uses YAML anchors"),
    "an alias of itself": (lambda path: path.write_text("a: &a [*a]"), "uses YAML anchors"),
    "keys that are lists": (lambda path: path.write_text("[a]: b"), "a key that is not a string"),
    "nothing in it": (lambda path: path.write_text("a: b"), "no list of contexts"),
}  # fmt: skip


@pytest.mark.parametrize(("make", "message"), BROKEN_FILES.values(), ids=BROKEN_FILES)
def test_broken_file_raises_error_with_hint(files, make, message):
    files.kubeconfig.unlink()
    make(files.kubeconfig)
    with pytest.raises(KubeletError) as caught:
        kubelet.read(files.root)
    assert message in caught.value.message
    assert caught.value.message.endswith(".")
    assert caught.value.hint.endswith(".")


@pytest.mark.parametrize(
    "user",
    [
        {"token": TOKEN + " \x00"},
        {"token": TOKEN},
        {"client-certificate-data": encoded(NODE.cert), "client-key-data": NODE.key},
        {"client-certificate-data": encoded(NODE.cert), "client-key-data": encoded(NODE.key.replace("A", "B"))},
        EMBEDDED | {"client-certificate-data": encoded("x" + NODE.key)},
    ],
    ids=["an odd token", "a token without an identity", "a key in clear", "a damaged key", "a key for a certificate"],
)
def test_errors_contain_no_key_or_token(files, user):
    files.write(CLUSTER, user)
    with pytest.raises(KubeletError) as caught:
        kubelet.read(files.root)
    printed = "".join(traceback.format_exception(caught.value))
    secrets = [TOKEN, *re.findall(r"[A-Za-z0-9+/=]{24,}", NODE.key + encoded(NODE.key))]
    assert not [secret for secret in secrets if secret in printed]


def test_repr_contains_no_token(files):
    files.write(CLUSTER, {"token": TOKEN}, "system:node:dpu-1")
    assert TOKEN not in repr(kubelet.read(files.root))


def test_no_descriptor_is_leaked(files):
    before = sorted(Path("/proc/self/fd").iterdir())
    for _ in range(20):
        kubelet.read(files.root)
    assert sorted(Path("/proc/self/fd").iterdir()) == before


@pytest.mark.parametrize("name", ["system:node:dpu-1", "system:node:dpü", "x"])
def test_a_certificates_common_name_is_read(name):
    assert common_name(AUTHORITY.client(name, ("system:nodes", "more")).cert) == name


def test_common_name_is_read_whatever_the_length_of_the_subject():
    """These subjects have 94 to 157 bytes. A length of 128 is encoded as 81 80, and is not the indefinite length."""
    for length in range(1, 65):
        assert common_name(AUTHORITY.client("n" * length, ("a" * 30, "b" * 30)).cert) == "n" * length


DER = ssl.PEM_cert_to_DER_cert(NODE.cert)


def armoured(der):
    return ssl.DER_cert_to_PEM_cert(der)


@given(st.integers(0, len(DER) - 1), st.integers(0, 255))
def test_damaged_certificate_raises_value_error(at, byte):
    with contextlib.suppress(ValueError):
        assert isinstance(common_name(armoured(DER[:at] + bytes([byte]) + DER[at + 1 :])), str)


def test_truncated_certificate_is_rejected():
    for length in range(len(DER)):
        with pytest.raises(ValueError):
            common_name(armoured(DER[:length]))


@given(st.binary(max_size=200))
def test_non_certificate_raises_value_error(der):
    try:
        common_name(armoured(der))
    except ValueError:
        return
    raise AssertionError(der)
