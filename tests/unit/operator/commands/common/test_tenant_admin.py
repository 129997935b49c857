"""Tests for what commands show before they use the kubeconfig of a tenant's administrator."""

import pytest
import yaml

from dpu_operator.commands.common.access import tenant_access
from dpu_operator.commands.common.options import TenantOptions
from dpu_shared.errors import UserError


def tenant_admin_access(path):
    return tenant_access(TenantOptions(tenant_kubeconfig=path))


def kubeconfig(folder, user):
    document = {
        "current-context": "t",
        "contexts": [{"name": "t", "context": {"cluster": "t", "user": "t"}}],
        "clusters": [{"name": "t", "cluster": {"server": "https://127.0.0.1:1"}}],
        "users": [{"name": "t", "user": user}],
    }
    (folder / "config").write_text(yaml.safe_dump(document))
    return str(folder / "config")


def test_program_is_shown_first_without_its_secrets(tmp_path, capsys):
    arguments = ["--oidc-client-secret=hidden", "--token=$(id)", "a b"]
    plugin = {"command": "not-installed", "args": arguments, "env": [{"name": "KEY", "value": "hidden"}]}
    with pytest.raises(UserError, match="not installed"):
        tenant_admin_access(kubeconfig(tmp_path, {"exec": plugin}))
    shown = "runs KEY=… not-installed '--oidc-client-secret=…' '--token=$(id)' 'a b'"
    assert capsys.readouterr().err == f"The tenant's kubeconfig {shown}\n"


def test_token_file_is_shown(tmp_path, capsys):
    (tmp_path / "token").write_text("abc")
    tenant_admin_access(kubeconfig(tmp_path, {"tokenFile": "token"}))
    assert f"sends the content of {tmp_path / 'token'}" in capsys.readouterr().err


def test_unused_plugin_is_not_shown(tmp_path, capsys):
    tenant_admin_access(kubeconfig(tmp_path, {"token": "abc", "exec": {"command": "unused"}}))
    assert capsys.readouterr().err == ""
