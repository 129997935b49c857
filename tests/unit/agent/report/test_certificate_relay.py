"""When the agent publishes ovnkube's certificate request, and what it gives the pod."""

import os

import pytest

from dpu_agent.report import certificate_relay
from dpu_agent.report.certificate_relay import FOLDERS, CertificateRelay
from dpu_operator.plan.objects import manifest
from dpu_shared.node_certificate import ERROR, ISSUED, REQUEST

EMPTY = {REQUEST: "", ISSUED: "", ERROR: ""}


@pytest.fixture
def requested(tmp_path):
    file = tmp_path / FOLDERS[0].lstrip("/") / "request.csr"
    file.parent.mkdir(parents=True)
    file.write_text("request")
    return file


def test_folders_are_those_of_the_pods():
    pods = (manifest(f"ovnkube-node-{each}")["spec"]["template"]["spec"] for each in ("interconnect", "central"))
    paths = (each["hostPath"]["path"] for pod in pods for each in pod["volumes"] if each["name"] == "etc-openvswitch")
    assert tuple(f"{path}/ovnkube-node-certs" for path in paths) == FOLDERS


def test_request_is_relayed_and_then_withdrawn(tmp_path, requested):
    relay = CertificateRelay(tmp_path)
    assert (relay.is_due(), relay.annotations()) == (True, {REQUEST: "request"})
    relay.receive({REQUEST: "request", ISSUED: "certificate"})
    assert requested.with_name("issued.crt").read_text() == "certificate"
    requested.unlink()
    assert (relay.is_due(), relay.annotations()) == (True, EMPTY)
    relay.receive(EMPTY)
    assert not relay.is_due()


def test_polling_stops_without_a_response(tmp_path, requested, monkeypatch):
    relay = CertificateRelay(tmp_path)
    relay.receive(relay.annotations())
    assert relay.is_due()
    monkeypatch.setattr(certificate_relay, "POLL_FOR", 0)
    assert (relay.is_due(), relay.annotations()) == (False, {REQUEST: "request"})


def test_request_of_a_killed_pod_is_ignored(tmp_path, requested):
    os.utime(requested, (0, 0))
    assert CertificateRelay(tmp_path).annotations() == EMPTY


def test_failed_write_is_only_logged(tmp_path, requested, caplog):
    requested.with_name("issued.new").mkdir()
    CertificateRelay(tmp_path).receive({REQUEST: "request", ISSUED: "certificate"})
    assert "could not be stored" in caplog.text
