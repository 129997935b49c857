"""Tests for the address and the CA that `add-tenant` puts into the Secrets."""

import dataclasses

import pytest

from dpu_operator.commands.add_tenant.endpoint import CA, EndpointSources, candidates, changed_parts, warnings
from dpu_operator.commands.add_tenant.kubeconfigs import encode
from dpu_operator.kube.access import Access
from dpu_shared.errors import UserError

ADMIN = Access("https://api.tenant.example.com:443", "admin")
STORED = {"server": "https://api.tenant.example.com/", CA: encode("stored"), "proxy-url": "http://proxy.example.com:1"}


def admin(**changes):
    return dataclasses.replace(ADMIN, **changes)


def authorities(sources, stored):
    return [entry.get(CA) for entry in candidates(sources, stored)]


def test_stored_entry_is_tried_first_and_unchanged():
    first, *others = candidates(EndpointSources(ADMIN, cluster_ca="cluster"), STORED)
    assert first == STORED
    assert others == [STORED | {CA: encode("admin")}, STORED | {CA: encode("cluster")}]
    assert (changed_parts(first, STORED), changed_parts(others[0], STORED)) == ([], ["CA"])


def test_given_ca_is_the_only_one():
    assert authorities(EndpointSources(ADMIN, given_ca="given"), STORED) == [encode("given")]


@pytest.mark.parametrize("node_identity", [True, False])
def test_stored_ca_is_never_dropped(node_identity):
    assert authorities(EndpointSources(admin(ca_pem=""), node_identity=node_identity), STORED) == [STORED[CA]]


@pytest.mark.parametrize(("node_identity", "tried"), [(True, []), (False, [None])])
def test_node_identity_needs_a_ca(node_identity, tried):
    assert authorities(EndpointSources(admin(ca_pem=""), node_identity=node_identity), None) == tried


@pytest.mark.parametrize("node_identity", [True, False])
def test_node_identity_gets_no_tls_server_name(node_identity):
    entry = candidates(EndpointSources(admin(tls_server_name="api"), node_identity=node_identity), None)[0]
    assert ("tls-server-name" in entry) != node_identity


def test_another_address_needs_the_server_option():
    stored = STORED | {"server": "https://api-int.tenant.example.com:6443"}
    with pytest.raises(UserError, match="points to https://api-int"):
        candidates(EndpointSources(ADMIN), stored)
    assert candidates(EndpointSources(ADMIN, stored["server"]), stored)[0] == stored
    assert candidates(EndpointSources(ADMIN, ADMIN.server), stored) == [{"server": ADMIN.server, CA: encode("admin")}]


@pytest.mark.parametrize("changes", [{"insecure": True}, {"server": "http://localhost:8001"}])
def test_unverified_server_is_rejected(changes):
    with pytest.raises(UserError, match="does not verify"):
        candidates(EndpointSources(admin(**changes)), None)


@pytest.mark.parametrize(
    ("changes", "warning"),
    [
        ({"server": "https://localhost:6443"}, "is on this machine"),
        ({"proxy_url": "http://localhost:3128"}, "through a proxy"),
        ({"ca_pem": ""}, "trust store"),
    ],
)
def test_what_only_this_machine_has_is_reported_once(changes, warning):
    entry = candidates(EndpointSources(admin(**changes), node_identity=False), None)[0]
    (found,) = warnings(entry, None, admin(**changes))
    assert warning in found
    assert not list(warnings(entry, entry, admin(**changes)))


def test_ordinary_address_has_no_warning():
    assert not list(warnings(candidates(EndpointSources(ADMIN), None)[0], None, ADMIN))
