"""Tests for a cluster's registry settings (logins, mirrors and CAs), and for the proxy variables."""

import base64
import json
import ssl

import pytest
from hypothesis import given
from hypothesis import strategies as st

from dpu_operator.kube.proxies import is_loopback, read_proxies
from dpu_operator.model import image_references
from dpu_operator.registry.access.logins import RegistryLogin, parse_logins
from dpu_operator.registry.access.mirrors import build_mirrors
from dpu_operator.registry.access.sources import build_sources
from dpu_shared.tls import system_context
from tools.lab.cluster.pki import Authority

DIGEST = "sha256:" + "0a" * 32


def reference(text):
    found = image_references.parse(text)
    assert found is not None
    return found


def secret(auths):
    content = auths if isinstance(auths, bytes) else json.dumps({"auths": auths}).encode()
    return {"data": {".dockerconfigjson": base64.b64encode(content).decode()}}


def packed(user, password):
    return {"auth": base64.b64encode(f"{user}:{password}".encode()).decode()}


AUTHS = {
    "quay.io": packed("all", "1"),
    "quay.io/ours": packed("ours", "2"),
    "quay.io/ours/one": {"username": "one", "password": "3"},
    "https://index.docker.io/v1/": packed("hub", "4"),
    "Registry.example:5000": packed("port", "5:6"),
    "helper.example": {},
    "broken.example": {"auth": "%%%"},
    "nameless.example": packed("", "x"),
    "padded.example": packed("docker", "x\0\0"),
}


@pytest.mark.parametrize(
    ("image", "user", "password"),
    [
        ("quay.io/a/b:c", "all", "1"),
        ("quay.io/ours/two:c", "ours", "2"),
        ("quay.io/ours/one:c", "one", "3"),
        ("quay.io/ours/one/more:c", "one", "3"),
        ("quay.io/ourselves:c", "all", "1"),
        ("ovnkube:1", "hub", "4"),
        ("registry.example:5000/a:b", "port", "5:6"),
        ("padded.example/a:b", "docker", "x"),
    ],
)
def test_longest_matching_entry_is_the_login(image, user, password):
    assert parse_logins(secret(AUTHS)).of(reference(image)) == RegistryLogin(user, password)


@pytest.mark.parametrize(
    "image",
    [
        "registry.example/a:b",
        "quay.example/a:b",
        "helper.example/a:b",
        "broken.example/a:b",
        "nameless.example/a:b",
        "xquay.io/a:b",
    ],
)
def test_no_login_without_a_matching_entry(image):
    assert parse_logins(secret(AUTHS)).of(reference(image)) is None


def test_only_a_broken_pull_secret_is_a_problem():
    assert parse_logins(None).problem == ""
    assert "has no .dockerconfigjson" in parse_logins({"data": {}}).problem
    assert "has no .dockerconfigjson" in parse_logins({"data": None}).problem
    for content in (b"", b"{", b"[]", b"1", b'{"auths": 1}', b"{}", b"[" * 100_000, b'{"auths": [1]}'):
        assert "can't be read" in parse_logins(secret(content)).problem
    assert "can't be read" in parse_logins({"data": {".dockerconfigjson": "%%%"}}).problem


@pytest.mark.exhaustive
@given(
    st.recursive(
        st.none() | st.integers() | st.text(max_size=9), lambda x: st.lists(x) | st.dictionaries(st.text(max_size=9), x)
    )
)
def test_any_pull_secret_is_handled(auths):
    found = parse_logins(secret(auths))
    assert found.of(reference("quay.io/a:b")) is None


def test_no_login_shows_in_a_repr():
    sources = build_sources(secret(AUTHS))
    shown = repr(sources) + repr(sources.logins.of(reference("quay.io/ours/two:c")))
    assert "ours" not in shown
    assert base64.b64encode(b"ours:2").decode() not in shown
    assert "pass" not in repr(read_proxies({"HTTPS_PROXY": "http://me:pass@proxy:1"}))


def digests(source, *mirrors, name="m", **more):
    entry = {"source": source, "mirrors": list(mirrors), **more}
    return {"metadata": {"name": name}, "spec": {"imageDigestMirrors": [entry]}}


def tags(source, *mirrors, **more):
    return {
        "metadata": {"name": "t"},
        "spec": {"imageTagMirrors": [{"source": source, "mirrors": list(mirrors), **more}]},
    }


def places(text, *sets):
    return [str(place) for place in build_mirrors(sets).places(reference(text))]


def test_mirrors_are_in_order_and_the_source_is_last():
    found = places(f"quay.io/ocp/ovn@{DIGEST}", digests("quay.io/ocp", "one.example/m", "two.example:5000/n/o"))
    assert found == [f"one.example/m/ovn@{DIGEST}", f"two.example:5000/n/o/ovn@{DIGEST}", f"quay.io/ocp/ovn@{DIGEST}"]


def test_digest_and_tag_mirrors_are_separate():
    sets = digests("quay.io/ocp", "d.example/m"), tags("quay.io/ocp", "t.example/m")
    assert places("quay.io/ocp/ovn:1", *sets) == ["t.example/m/ovn:1", "quay.io/ocp/ovn:1"]
    assert places(f"quay.io/ocp/ovn@{DIGEST}", *sets) == [f"d.example/m/ovn@{DIGEST}", f"quay.io/ocp/ovn@{DIGEST}"]
    older = {
        "metadata": {"name": "i"},
        "spec": {"repositoryDigestMirrors": [{"source": "a.io", "mirrors": ["m.io/a"]}]},
    }
    assert places(f"a.io/b@{DIGEST}", older) == [f"m.io/a/b@{DIGEST}", f"a.io/b@{DIGEST}"]


def test_only_the_longest_source_applies():
    sets = (
        digests("quay.io", "short.example"),
        digests("quay.io/ocp/ovn", "long.example/o"),
        tags("quay.io/ocp", "t.example"),
    )
    assert places(f"quay.io/ocp/ovn@{DIGEST}", *sets) == [f"long.example/o@{DIGEST}", f"quay.io/ocp/ovn@{DIGEST}"]
    assert places(f"quay.io/else@{DIGEST}", *sets)[0] == f"short.example/else@{DIGEST}"
    assert places(f"quay.io/ocp/x@{DIGEST}", *sets) == [f"quay.io/ocp/x@{DIGEST}"], "its mirrors apply only to tags"


def test_source_matches_whole_path_segments():
    assert places(f"quay.io/ocp-x/ovn@{DIGEST}", digests("quay.io/ocp", "m.example")) == [f"quay.io/ocp-x/ovn@{DIGEST}"]
    assert places(f"quay.io.evil/a@{DIGEST}", digests("quay.io", "m.example")) == [f"quay.io.evil/a@{DIGEST}"]


def test_wildcard_matches_any_subdomain():
    sets = digests("*.apps.example", "m.example/all")
    assert places(f"a.apps.example/b@{DIGEST}", sets)[0] == f"m.example/all/b@{DIGEST}"
    assert places(f"a.b.apps.example:5000/b@{DIGEST}", sets)[0] == f"m.example/all/b@{DIGEST}"
    assert len(places(f"apps.example/b@{DIGEST}", sets)) == 1


def test_a_source_that_must_not_be_contacted_is_left_out():
    never = digests("quay.io", "m.example", mirrorSourcePolicy="NeverContactSource")
    assert places(f"quay.io/a@{DIGEST}", never) == [f"m.example/a@{DIGEST}"]
    assert places("quay.io/a:1", never) == [], "CRI-O blocks the source for tags too"


def test_sets_for_one_source_are_merged():
    sets = digests("q.io", "b.example", "c.example", name="2"), digests("q.io/", "a.example", "b.example", name="1")
    assert places(f"q.io/x@{DIGEST}", *sets) == [
        f"{host}/x@{DIGEST}" for host in ("a.example", "b.example", "c.example", "q.io")
    ]


@pytest.mark.parametrize(
    "spec",
    [
        None,
        1,
        {},
        {"imageDigestMirrors": 1},
        {"imageDigestMirrors": [1, {}, {"source": "quay.io", "mirrors": [1, "A B"]}]},
    ],
)
def test_a_broken_set_changes_nothing(spec):
    assert places(f"quay.io/a@{DIGEST}", {"spec": spec}, {})[-1] == f"quay.io/a@{DIGEST}"


@pytest.mark.parametrize(
    ("no_proxy", "host", "port", "direct"),
    [
        ("", "quay.io", None, False),
        ("quay.io", "quay.io", None, True),
        ("quay.io", "cdn.quay.io", None, True),
        (".quay.io", "quay.io", None, False),
        (".quay.io", "cdn.quay.io", None, True),
        ("*.quay.io", "cdn.quay.io", None, True),
        ("uay.io", "quay.io", None, False),
        ("*", "quay.io", None, True),
        ("quay.io:443", "quay.io", None, True),
        ("quay.io:8443", "quay.io", None, False),
        ("quay.io:8443", "quay.io", 8443, True),
        ("10.0.0.0/8", "10.1.2.3", None, True),
        ("10.0.0.0/8", "11.1.2.3", None, False),
        ("10.0.0.0/8,x", "quay.io", None, False),
        ("10.1.2.3", "10.1.2.3", None, True),
        ("fd00::/8", "[fd00::1]", None, True),
        ("fd00::1", "[fd00::1]", None, True),
        ("[fd00::1]:5000", "[fd00::1]", 5000, True),
        ("[fd00::1]:5000", "[fd00::1]", 5001, False),
        ("not/a/network, ,Quay.IO ", "quay.io", None, True),
        ("", "localhost", None, True),
        ("", "127.0.0.1", None, True),
        ("", "[::1]", None, True),
    ],
)
def test_no_proxy_is_parsed_as_in_go(no_proxy, host, port, *, direct):
    proxies = read_proxies({"HTTPS_PROXY": "http://proxy:3128", "NO_PROXY": no_proxy})
    assert proxies.proxy_for("https", host, port) == ("" if direct else "http://proxy:3128")


def test_each_scheme_has_its_own_proxy():
    proxies = read_proxies(
        {"https_proxy": "small:1", "HTTPS_PROXY": "large:2\r", "HTTP_PROXY": " ", "http_proxy": "https://plain:3"}
    )
    assert proxies.proxy_for("https", "quay.io") == "http://large:2"
    assert proxies.proxy_for("http", "quay.io") == "https://plain:3"
    assert read_proxies({}).proxy_for("https", "quay.io") == ""


def test_loopback_hosts_are_recognized():
    assert all(is_loopback(host) for host in ("localhost", "LOCALHOST.", "127.9.9.9", "::1", "[::1]"))
    assert not any(is_loopback(host) for host in ("localhost.example", "128.0.0.1", "fd00::1", "127.0.0.1.example", ""))


def test_cas_are_per_host_and_a_broken_one_is_ignored():
    authority = Authority.make("x")
    sources = build_sources(authorities={"data": {"r.example..5000": authority.cert, "broken": "no PEM", "odd": 1}})
    assert sources.authorities == {"r.example:5000": authority.cert, "broken": "no PEM"}
    trusted = system_context(authority.cert).get_ca_certs()
    assert len(trusted) == len(ssl.create_default_context().get_ca_certs()) + 1
    assert system_context("no PEM").verify_mode is ssl.CERT_REQUIRED
    assert build_sources(authorities={"data": None}).authorities == {}


@pytest.mark.parametrize(
    ("auth", "basic"),
    [
        ("YTpiYg==", "YTpiYg=="),
        ("YTpiYg", "YTpiYg=="),
        (" YTpiYg \n", "YTpiYg=="),
        ("YTr//g==", "YTr//g=="),  # a password that is not valid UTF-8
    ],
)
def test_login_is_accepted_in_any_form_a_node_accepts(auth, basic):
    found = parse_logins(secret({"quay.io": {"auth": auth}}))
    login = found.of(reference("quay.io/a:b"))
    assert (login.basic if login else "", found.problem) == (f"Basic {basic}", "")


def test_unreadable_login_is_reported_with_its_registry():
    """An empty entry belongs to a credential helper, and is not an error."""
    broken = {
        "a.example": {"auth": "%%%"},
        "b.example": {"auth": base64.b64encode(b"no colon").decode()},
        "c.example": {"username": "x"},
    }
    complete = {"d.example": {}, "e.example": {"auth": "", "email": "x"}, "quay.io": packed("me", "x")}
    assert parse_logins(secret(broken | complete)).problem == (
        "the pull secret's entry for a.example, b.example and c.example can't be read"
    )
    assert parse_logins(secret(broken | complete | {"f.example": 5})).problem.endswith(
        "c.example and 1 more can't be read"
    )
    assert parse_logins(secret(complete)).problem == ""


def test_unreadable_settings_are_noted():
    assert build_sources({"data": {}}, remarks=["the operator may not read X"]).remarks == (
        "the operator may not read X",
        "the pull secret has no .dockerconfigjson",
    )


def test_login_may_have_base64_line_breaks():
    wrapped = base64.encodebytes(b"robot:" + b"x" * 90).decode()
    assert "\n" in wrapped.strip()
    assert parse_logins(secret({"quay.io": {"auth": wrapped}})).of(reference("quay.io/a:b")) == RegistryLogin(
        "robot", "x" * 90
    )


@pytest.mark.parametrize(
    ("image", "user"),
    [
        ("one.azurecr.io/a:b", "any"),
        ("two.azurecr.io/a:b", "two"),
        ("a.one.azurecr.io/a:b", ""),
        ("azurecr.io/a:b", ""),
        ("x.quay.example:5000/ours/a:b", "path"),
        ("x.quay.example:5000/other/a:b", ""),
        ("x.quay.example/ours/a:b", ""),
    ],
)
def test_login_wildcard_matches_one_label_like_kubelet(image, user):
    auths = {
        "*.azurecr.io": {"username": "any", "password": "p"},
        "two.azurecr.io": {"username": "two", "password": "p"},
        "*.quay.example:5000/ours": {"username": "path", "password": "p"},
    }
    found = parse_logins(secret(auths)).of(reference(image))
    assert (found.user if found else "") == user


def test_policy_without_a_mirror_is_ignored():
    for mirrors in ((), ("quay.io/x",)):
        never = digests("quay.io/x", *mirrors, mirrorSourcePolicy="NeverContactSource")
        assert places(f"quay.io/x/y@{DIGEST}", never) == [f"quay.io/x/y@{DIGEST}"]


def test_longer_wildcard_wins():
    sets = digests("*.example.com", "m1.local/all"), digests("*.dmz.example.com", "m2.local/dmz")
    assert places(f"r.dmz.example.com/x@{DIGEST}", *sets)[0] == f"m2.local/dmz/x@{DIGEST}"


def test_contradictory_mirror_orders_list_each_once():
    sets = digests("q.io", "a.example", "b.example"), digests("q.io", "b.example", "a.example")
    assert places(f"q.io/x@{DIGEST}", *sets) == [f"{host}/x@{DIGEST}" for host in ("a.example", "b.example", "q.io")]


def test_blocked_source_is_skipped_but_not_its_mirrors():
    mirrors = build_mirrors([digests("quay.io/ocp", "m.example/o")], blocked=["quay.io"])
    assert [str(place) for place in mirrors.places(reference(f"quay.io/ocp/x@{DIGEST}"))] == [f"m.example/o/x@{DIGEST}"]
    assert mirrors.places(reference("quay.io/else:1")) == ()
    assert len(mirrors.places(reference("other.io/else:1"))) == 1
    assert mirrors.refusal(reference("quay.io/else:1")).startswith("quay.io is in the blockedReg")


@pytest.mark.parametrize(
    ("image", "allowed"),
    [
        ("quay.io/ocp/x:1", True),
        ("other.example/x:1", False),
        ("r.site.example/x:1", True),
        ("site.example/x:1", False),
        ("one.example/a/b:1", True),
        ("one.example/a/c:1", False),
        ("one.example/a/c:2", True),
    ],
)
def test_only_allowed_registries_are_queried(image, allowed):
    """As on a node, an image from a mirror is checked by its original name."""
    listed = {"allowedRegistries": ["quay.io", "*.site.example", "one.example/a/b", "one.example/a/c:2"]}
    sets = digests("quay.io/ocp", "m.example/o"), digests("other.example", "quay.io/o")
    mirrors = build_sources(None, sets, registries=listed).mirrors
    assert bool(mirrors.places(reference(image))) is allowed
    if not allowed:
        host = image.partition("/")[0]
        assert mirrors.refusal(reference(image)).startswith(f"Nodes cannot pull from {host}: it is not in the allowed")
    assert str(mirrors.places(reference(f"quay.io/ocp/x@{DIGEST}"))[0]) == f"m.example/o/x@{DIGEST}"
