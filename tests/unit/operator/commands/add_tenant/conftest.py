"""Fixtures for the tests that run `add-tenant`."""

import pytest

from tests.unit.operator.commands.add_tenant.add_tenant_rig import Site


@pytest.fixture
def site(monkeypatch, tmp_path, capsys):
    return Site(monkeypatch, tmp_path, capsys)
