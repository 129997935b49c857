"""The running operator's /metrics endpoint, as the cluster's Prometheus scrapes it."""

import http.client
import socket
import ssl

import pytest

from tests.unit.operator.report.test_metrics import scraped
from tools.lab import operator_run
from tools.lab.stage import PODS_SECRET, SECRET
from tools.programs.promtool import promtool
from tools.programs.waiting import eventually

SPACE, READER = "openshift-monitoring", "prometheus-k8s"
RBAC = "rbac.authorization.k8s.io"
NAME = "tenant-1/cluster"


def get(stage, token):
    address = stage.options[stage.options.index("--metrics") + 1]
    tls = ssl.create_default_context(cadata=stage.lab.infra.authority.cert)
    connection = http.client.HTTPSConnection(address, timeout=20, context=tls)
    try:
        connection.request("GET", "/metrics", headers={"Authorization": f"Bearer {token}"})
        response = connection.getresponse()
        return response.status, response.read()
    finally:
        connection.close()


def role(name):
    """Return the RBAC objects that let OpenShift's Prometheus read /metrics."""
    meta = {"name": name}
    subject = {"kind": "ServiceAccount", "name": READER, "namespace": SPACE}
    return [
        {
            "apiVersion": f"{RBAC}/v1", "kind": "ClusterRole", "metadata": meta,
            "rules": [{"nonResourceURLs": ["/metrics"], "verbs": ["get"]}],
        },
        {
            "apiVersion": f"{RBAC}/v1", "kind": "ClusterRoleBinding", "metadata": meta, "subjects": [subject],
            "roleRef": {"apiGroup": RBAC, "kind": "ClusterRole", "name": name},
        },
    ]  # fmt: skip


@pytest.fixture
def prometheus(stage):
    admin = stage.lab.infra.admin
    operator_run.namespace(admin, SPACE)
    admin.apply({"apiVersion": "v1", "kind": "ServiceAccount", "metadata": {"name": READER, "namespace": SPACE}})
    for item in role(READER):
        admin.apply(item)
    return operator_run.Account(stage.lab.infra, SPACE, READER)


def test_only_prometheus_can_read_condition_metrics(stage, prometheus):
    assert get(stage, "made-up")[0] == 401
    assert get(stage, stage.account.token())[0] == 403
    status, text = get(stage, prometheus.token())
    assert status == 200, text
    found, shown = scraped(text), stage.conditions()
    assert found["condition"] == {(NAME, kind, c["status"], c["reason"]): 1 for kind, c in shown.items()}
    assert found["dpus"] == {(NAME, "NotReported"): 3}
    assert (found["dpus_mapped"], found["dpus_serving"]) == ({(NAME,): 3}, {(NAME,): 3})
    assert found["credential_expiry_timestamp_seconds"].keys() == {(NAME, SECRET), (NAME, PODS_SECRET)}
    result = promtool("check", "metrics", given=text)
    assert (result.returncode, result.stdout) == (0, "")


def test_metrics_follow_tls_security_profile(stage):
    assert accepts_tls_version(stage, ssl.TLSVersion.TLSv1_2)
    profile = {"type": "Modern", "modern": {}}
    item = {"apiVersion": "config.openshift.io/v1", "kind": "APIServer", "metadata": {"name": "cluster"}}
    stage.lab.infra.admin.apply(item | {"spec": {"tlsSecurityProfile": profile}})
    old, new = ssl.TLSVersion.TLSv1_2, ssl.TLSVersion.TLSv1_3
    stage.wait(lambda: not accepts_tls_version(stage, old) and accepts_tls_version(stage, new), "TLS 1.2 to be refused")
    assert not accepts_tls_version(stage, old), (
        "the failure was not just the listener restart, which drops both versions"
    )
    stage.lab.infra.admin.delete("config.openshift.io/v1/APIServer", "cluster")


def accepts_tls_version(stage, version):
    """Return whether the endpoint accepts a client that offers only this TLS version."""
    tls = ssl.create_default_context(cadata=stage.lab.infra.authority.cert)
    tls.minimum_version = tls.maximum_version = version
    host, _, port = stage.options[stage.options.index("--metrics") + 1].rpartition(":")
    # The port is briefly closed while the listener is replaced.
    with eventually(
        lambda: socket.create_connection((host, int(port)), timeout=20), "a listener", retry=(ConnectionRefusedError,)
    ) as link:
        try:
            tls.wrap_socket(link, server_hostname=host).close()
        except (ssl.SSLError, ConnectionResetError):  # asyncio may close before it sends the alert
            return False
    return True
