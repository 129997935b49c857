"""Writes administrators' kubeconfigs for the test server, in an environment without proxies."""

import os
import time

import pytest
import yaml

from tests.unit.operator.hostile_kubeconfigs import jwt

EXEC_VERSION = "client.authentication.k8s.io/v1beta1"
ID_TOKEN = jwt({"exp": int(time.time()) + 86400})


def oidc(**config):
    return {"auth-provider": {"name": "oidc", "config": {"client-id": "c", "idp-issuer-url": "https://x"} | config}}


@pytest.fixture(autouse=True)
def environment(monkeypatch, tmp_path):
    for name in [name for name in os.environ if name.upper().endswith("_PROXY") or name.startswith("KUBE")]:
        monkeypatch.delenv(name)
    monkeypatch.setenv("HOME", str(tmp_path))


@pytest.fixture
def write(tmp_path, server, certificates):
    """Write a kubeconfig for the test server, with a CA file and a token file beside it."""
    (tmp_path / "ca.crt").write_text(certificates.authority.cert)
    (tmp_path / "token").write_text("from-file\n")

    def write(user, cluster=None, name="config"):
        defaults = {"server": f"https://127.0.0.1:{server.port}", "certificate-authority": "ca.crt"}
        config = {
            "current-context": name,
            "contexts": [{"name": name, "context": {"cluster": name, "user": name}}],
            "clusters": [{"name": name, "cluster": defaults | (cluster or {})}],
            "users": [{"name": name, "user": user}],
        }
        (tmp_path / name).write_text(yaml.safe_dump(config))
        return str(tmp_path / name)

    return write
