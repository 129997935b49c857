"""`add-tenant` in a tenant that has a second OVNKubeConfig."""

import pytest

from tests.unit.operator.commands.add_tenant.sibling_resource import SERVER, add_sibling


@pytest.mark.parametrize(("tenant_id", "reported"), [(None, False), ("another", True)])
def test_siblings_host_is_not_reported_as_unused(site, tenant_id, reported):
    add_sibling(site, tenant_id=tenant_id)
    assert ("may act for dpu-host-2, but no DPU" in site.add_tenant()) == reported


@pytest.mark.parametrize(("server", "option"), [(SERVER, ""), ("https://b.example:1", " --server https://b.example:1")])
def test_revocation_prints_the_siblings_command(site, server, option):
    add_sibling(site, server=server)
    assert "tenant-2" not in site.add_tenant()
    assert (
        "kubectl get ovnkubeconfig cluster -n tenant-2 --context 'my infra' -o yaml | "
        f"dpu-operator add-tenant -f - --infra-context 'my infra' --tenant-kubeconfig admin{option} --yes\n"
    ) in site.add_tenant("--revoke", "--infra-context=my infra")


@pytest.mark.parametrize("other", [{"tenant_id": "another"}, {"account": "its-own"}], ids=str)
def test_resource_that_keeps_its_tokens_is_not_named(site, other):
    add_sibling(site, **other)
    assert "tenant-2" not in site.add_tenant("--revoke")
