"""The running operator's /metrics endpoint, as the cluster's Prometheus scrapes it."""

import datetime as dt
import http.client
import socket
import ssl

import pytest

from dpu_shared.node_report import NodeReport, State
from tests.cluster import monitoring
from tests.unit.card_telemetry import FUNCTION, RUNNING, UPDATE, card
from tests.unit.operator.report.scraped_metrics import scraped
from tools.lab.lab import DPUS
from tools.lab.stage import PODS_SECRET, SECRET
from tools.programs.promtool import promtool
from tools.programs.waiting import eventually

NAME = "tenant-1/cluster"


def get(stage, token):
    tls = ssl.create_default_context(cadata=stage.lab.infra.authority.cert)
    connection = http.client.HTTPSConnection(monitoring.address(stage), timeout=20, context=tls)
    try:
        connection.request("GET", "/metrics", headers={"Authorization": f"Bearer {token}"})
        response = connection.getresponse()
        return response.status, response.read()
    finally:
        connection.close()


@pytest.fixture
def prometheus(stage):
    return monitoring.reader(stage)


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


def test_card_on_the_node_reaches_prometheus(stage, tmp_path):
    admin, dpu = stage.lab.infra.admin, DPUS[0]
    boot = admin.get("v1/Node", dpu)["status"]["nodeInfo"]["bootID"]

    def annotate(annotations):
        admin.patch("v1/Node", dpu, {"metadata": {"annotations": annotations}})

    def report(of):
        return NodeReport(State.READY, boot_id=boot, time=dt.datetime.now(dt.UTC), card=of).to_annotations()

    try:
        annotate(report(card(link="no carrier", fatal=True, stored=UPDATE, flows=(40, 0))))
        with monitoring.monitored(stage, tmp_path) as server:
            monitoring.wait_for_card_alerts(server, dpu, *monitoring.CARD_ALERTS.split("|"))
            monitoring.wait_for_series(
                server, "dpu_operator_dpu_firmware_info", {(RUNNING, UPDATE)}, "running", "stored"
            )
            monitoring.wait_for_series(
                server, "dpu_operator_dpu_health_reporter_error", {(FUNCTION, "fw_fatal")}, "function", "reporter"
            )
            annotate(report(card()))
            monitoring.wait_for_card_alerts(server, dpu)
            monitoring.wait_for_series(server, "dpu_operator_dpu_flows_offloaded == 36", {(dpu,)}, "dpu")
    finally:
        annotate(dict.fromkeys(report(None)))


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
    host, _, port = monitoring.address(stage).rpartition(":")
    # The port is briefly closed while the listener is replaced.
    with eventually(
        lambda: socket.create_connection((host, int(port)), timeout=20), "a listener", retry=(ConnectionRefusedError,)
    ) as link:
        try:
            tls.wrap_socket(link, server_hostname=host).close()
        except (ssl.SSLError, ConnectionResetError):  # asyncio may close before it sends the alert
            return False
    return True
