"""A tenant's kubeconfig is untrusted: unsafe ones are rejected with a reason, and their content is never shown."""

import copy
import datetime as dt
import json
import logging
import ssl
import traceback

import pytest
from cryptography import x509
from hypothesis import HealthCheck, given, settings
from hypothesis import strategies as st

from dpu_operator.kube.kubeconfig import vetting
from dpu_operator.kube.kubeconfig.own_cluster import pod_access
from dpu_operator.kube.kubeconfig.vetting import vet
from dpu_shared.errors import InternalError, UserError, outline
from tests.clocks import cpu_seconds
from tests.unit.operator.hostile_kubeconfigs import (
    BOMB,
    CA,
    CLIENT,
    EXPIRED,
    MARK,
    OTHER_CA,
    OTHER_CLIENT,
    REFUSED,
    SERVER,
    WEAK,
    b64,
    beside_token,
    good,
    jwt,
    with_cluster,
    with_pair,
    with_server,
    with_token,
    without,
    written,
)
from tools.programs.waiting import slowness


def secrets_in(text):
    """Return the parts of a kubeconfig that leaked into a string: a marked name, part of a key, or an address."""
    keys = [line for pair in (CA, CLIENT, OTHER_CLIENT) for line in pair.key.splitlines() if "-----" not in line]
    stretches = [line[i : i + 16] for line in keys for i in range(0, len(line) - 15, 8)]
    encoded = [b64(line)[:20] for line in keys]
    return [word for word in (MARK, "169.254", "a9fe", *stretches, *encoded) if word.lower() in text.lower()]


def rejection(text):
    with pytest.raises(UserError) as caught:
        vet(text)
    assert not isinstance(caught.value, InternalError)
    return caught.value


@pytest.mark.parametrize(("text", "expected"), [pytest.param(*row[1:], id=row[0]) for row in REFUSED])
def test_rejection_has_a_hint_and_leaks_nothing(text, expected, caplog, capfd):
    caplog.set_level(logging.DEBUG)
    error = rejection(text)
    assert expected in error.message
    for part in (error.message, error.hint):
        assert part.endswith(".")
        assert part[0].isupper()
        assert "\n" not in part
        assert ". " not in part
    assert error.__cause__ is None
    assert error.__context__ is None
    assert error.__traceback__ is not None
    below = error.__traceback__.tb_next  # skip this test's own frames, which do contain the text
    trace = "".join(traceback.TracebackException(UserError, error, below, capture_locals=True).format())
    shown = [str(error), repr(error), trace, *outline(error), caplog.text, *capfd.readouterr()]
    assert [secrets_in(text) for text in shown] == [[]] * len(shown)


def test_case_names_are_unique():
    names = [row[0] for row in REFUSED]
    assert len(set(names)) == len(names) >= 30


def plain_json(config):
    return json.dumps(config)


def with_other_entries(config):
    """A typical personal kubeconfig, whose unused contexts have features that are not allowed."""
    config["contexts"].append({"name": "other", "context": {"cluster": "other", "user": "other"}})
    config["clusters"].append({"name": "other", "cluster": {"server": "http://x", "insecure-skip-tls-verify": True}})
    config["users"].append({"name": "other", "user": {"exec": {"command": "aws"}}})
    return written(config)


def with_extensions(config):
    extension = [{"name": "x", "extension": {"provider": "minikube", "version": 1.2, "when": dt.date(2026, 1, 1)}}]
    config["extensions"] = extension
    config["clusters"][0]["cluster"]["extensions"] = copy.deepcopy(extension)  # not an alias
    return written(config)


ACCEPTED = [
    ("YAML as kubectl writes it", lambda: written(good())),
    ("bytes", lambda: written(good()).encode()),
    ("a byte order mark", lambda: b"\xef\xbb\xbf" + written(good()).encode()),
    ("JSON", lambda: plain_json(good())),
    ("a start marker", lambda: "---\n" + written(good())),
    ("neither kind nor version", lambda: written({k: v for k, v in good().items() if k not in ("kind", "apiVersion")})),
    ("other contexts that are not used", lambda: with_other_entries(good())),
    ("extensions", lambda: with_extensions(good())),
    ("fields that are null", lambda: beside_token(exec=None, tokenFile=None, as_groups=None, username=None)),
    ("an explicit check of the certificate", lambda: with_cluster(insecure_skip_tls_verify=False)),
    ("base64 in several lines",
     lambda: with_cluster(certificate_authority_data=b64(CA.cert)[:90] + "\n" + b64(CA.cert)[90:])),
    ("a bundle of CAs with remarks",
     lambda: with_cluster(certificate_authority_data=b64(f"# a\n{OTHER_CA.cert}\n# b\n{CA.cert}"))),
    ("a CA beside the server's own certificate",
     lambda: with_cluster(certificate_authority_data=b64(SERVER.cert + CA.cert))),
]  # fmt: skip


@pytest.mark.parametrize("make", [pytest.param(make, id=name) for name, make in ACCEPTED])
def test_is_accepted(make):
    access = vet(make())
    assert access.server == f"https://api.{MARK}.example:6443"
    assert (access.what, access.token) == ("token", f"token-{MARK}")
    assert "BEGIN CERTIFICATE" in access.ca_pem
    assert "# a" not in access.ca_pem
    assert access.token_file == access.client_cert_pem == access.client_key_pem == access.proxy_url == ""
    assert not access.trusted


def test_system_cas_are_the_default(monkeypatch, tmp_path):
    (tmp_path / "system.pem").write_text(OTHER_CA.cert)
    monkeypatch.setenv("SSL_CERT_FILE", str(tmp_path / "system.pem"))
    monkeypatch.setenv("SSL_CERT_DIR", str(tmp_path))
    for text in (
        without("clusters", 0, "cluster", "certificate-authority-data"),
        with_cluster(certificate_authority_data=""),
    ):
        context = vet(text).tls_context()
        assert context.verify_mode is ssl.CERT_REQUIRED
        assert context.check_hostname
        assert len(context.get_ca_certs()) == 1
        assert context.get_ca_certs() != vet(written(good())).tls_context().get_ca_certs()


@pytest.mark.parametrize(
    ("url", "server", "host"),
    [
        ("https://api.example", "https://api.example:443", "api.example:443"),
        ("HTTPS://API.Example:6443/", "https://api.example:6443", "api.example:6443"),
        ("https://10.1.2.3:6443", "https://10.1.2.3:6443", "10.1.2.3:6443"),
        ("https://[2001:db8::1]:6443", "https://[2001:db8::1]:6443", "[2001:db8::1]:6443"),
        ("https://127.0.0.1:16443", "https://127.0.0.1:16443", "127.0.0.1:16443"),
        ("https://localhost:16443", "https://localhost:16443", "localhost:16443"),
        ("https://rancher.example/k8s/clusters/c-1/", "https://rancher.example:443/k8s/clusters/c-1",
         "rancher.example:443"),
        ("https://api_internal.example", "https://api_internal.example:443", "api_internal.example:443"),
    ],
)  # fmt: skip
def test_server_url_is_normalized(url, server, host):
    access = vet(with_server(url))
    assert (access.server, access.host) == (server, host)


@pytest.mark.parametrize(
    ("given_url", "proxy"),
    [
        ("http://proxy.example:3128", "http://proxy.example:3128"),
        ("https://proxy.example/", "https://proxy.example:443"),
        ("http://user:p%40ss@10.0.0.1:3128", "http://user:p%40ss@10.0.0.1:3128"),
    ],
)
def test_public_proxy_is_accepted(given_url, proxy):
    assert vet(with_cluster(proxy_url=given_url)).proxy_url == proxy


def test_certificate_expiry_is_read():
    access = vet(with_pair(CLIENT.cert, CLIENT.key))
    assert access.what == "client certificate"
    assert access.expires == x509.load_pem_x509_certificate(CLIENT.cert.encode()).not_valid_after_utc
    assert access.client_cert_pem.strip() == CLIENT.cert.strip()
    assert "PRIVATE KEY" in access.client_key_pem


def test_expired_certificate_is_accepted():
    access = vet(with_pair(EXPIRED.cert, EXPIRED.key))
    assert access.expires is not None
    assert access.expires < dt.datetime.now(dt.UTC)


def test_certificate_chain_is_kept():
    assert vet(with_pair(CLIENT.cert + CA.cert, CLIENT.key)).client_cert_pem.count("BEGIN CERTIFICATE") == 2


@pytest.mark.parametrize(
    ("token", "expires"),
    [
        (jwt({"exp": 1_900_000_000}), dt.datetime(2030, 3, 17, 17, 46, 40, tzinfo=dt.UTC)),
        (jwt({"sub": MARK}), None),
        (jwt({"exp": "soon"}), None),
        (jwt({"exp": 1e300}), None),
        (jwt({"exp": float("nan")}), None),
        (jwt([]), None),
        ("a.b.c", None),
        ("sha256~opaque", None),
    ],
    ids=["a date", "no expiry", "a word", "a far-future expiry", "not a number", "a list", "not a JWT", "opaque"],
)
def test_jwt_expiry_is_read(token, expires):
    assert vet(with_token(token)).expires == expires


def test_repr_contains_no_secret():
    for text in (with_token(f"token-{MARK}"), with_pair(CLIENT.cert, CLIENT.key)):
        access = vet(text.replace(f"api.{MARK}.example", "api.example"))
        assert "api.example:6443" in repr(access)
        assert secrets_in(f"{access!r} {access!s} {[access]}") == []


def test_fingerprint_follows_the_content():
    text = written(good())
    assert vet(text).fingerprint == vet(text.encode()).fingerprint
    assert vet(text).fingerprint != vet(text + "\n").fingerprint


def test_unexpected_parser_error_is_not_quoted(monkeypatch):
    def surprise(raw):
        raise RuntimeError(raw.decode())

    monkeypatch.setattr(vetting, "access_of", surprise)
    with pytest.raises(
        InternalError, match=r"^Internal error while checking the kubeconfig \(RuntimeError\)"
    ) as caught:
        vet(written(good()))
    assert caught.value.__context__ is None


def test_no_local_file_is_opened(tmp_path):
    (tmp_path / "ca.crt").write_text(CA.cert)
    error = rejection(with_cluster(certificate_authority=str(tmp_path / "ca.crt")))
    assert "not allowed for a tenant" in error.message


@pytest.mark.exhaustive
@pytest.mark.parametrize("text", ["x: 1" + ":1" * 400_000, "x: [" + "[]," * 300_000 + "]", "{" * 500_000, BOMB])
def test_hostile_input_is_processed_quickly(text):
    assert cpu_seconds(lambda: rejection(text)) < 2 * slowness()


@given(st.one_of(st.binary(max_size=300), st.text(max_size=300)))
@settings(suppress_health_check=[HealthCheck.too_slow])
def test_garbage_raises_only_user_error(text):
    assert rejection(text).hint.endswith(".")


JSONISH = st.recursive(
    st.one_of(st.none(), st.booleans(), st.integers(), st.text(max_size=20)),
    lambda inner: st.one_of(st.lists(inner, max_size=3), st.dictionaries(st.text(max_size=8), inner, max_size=3)),
    max_leaves=6,
)
FIELDS = [
    *(("clusters", 0, "cluster", field)
     for field in ("server", "certificate-authority-data", "proxy-url", "tls-server-name")),
    *(("users", 0, "user", field) for field in ("token", "exec", "as", "client-key-data", "client-certificate-data")),
    *((top,) for top in ("clusters", "users", "contexts", "current-context", "kind")),
]  # fmt: skip


@given(st.sampled_from(FIELDS), JSONISH)
def test_any_field_value_is_accepted_or_rejected_cleanly(path, value):
    config = good()
    place = config
    for part in path[:-1]:
        place = place[part]
    place[path[-1]] = value
    try:
        access = vet(json.dumps(config))
    except UserError as error:
        assert error.__context__ is None  # noqa: PT017 - both outcomes are valid, and each is checked
        assert not isinstance(error, InternalError)  # noqa: PT017
    else:
        assert access.server.startswith("https://")


def test_in_a_cluster_the_service_account_is_used(tmp_path, monkeypatch):
    (tmp_path / "ca.crt").write_text(CA.cert)
    monkeypatch.setenv("KUBERNETES_SERVICE_HOST", "fd02::1")
    monkeypatch.setenv("KUBERNETES_SERVICE_PORT", "443")
    access = pod_access(folder=tmp_path)
    assert access.server == "https://[fd02::1]:443"
    assert access.token_file == str(tmp_path / "token")


def test_missing_kubeconfig_outside_a_pod_has_a_hint(monkeypatch):
    monkeypatch.delenv("KUBERNETES_SERVICE_HOST", raising=False)
    with pytest.raises(UserError, match="There is no kubeconfig"):
        pod_access()


def test_weak_key_is_rejected_even_with_a_cached_ca():
    vet(with_pair(CLIENT.cert, CLIENT.key))
    with pytest.raises(UserError, match="TLS library rejects"):
        vet(with_pair(WEAK.cert, WEAK.key))
