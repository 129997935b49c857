"""ovnkube.sh on a DPU without a token, with the real openssl."""

import contextlib
import datetime as dt
import shutil
import stat

import pytest

from dpu_agent.report.certificate_relay import FOLDERS
from dpu_operator.model.planned import CertificateOrder
from dpu_operator.plan.ovnkube.node_certificates import signing_request
from tests.unit.docpages import ROOT
from tests.unit.operator.certificates import DAY, issue, request, world_with
from tests.unit.operator.example_world import NOW, secret
from tests.unit.operator.plan.ovnkube.script_box import IdentityBox, stop
from tests.unit.operator.plan.plan_inputs import example_tenant
from tests.unit.operator.plan.tenant.identities import decoded
from tools.programs.waiting import eventually

pytestmark = pytest.mark.exhaustive
TOMORROW = dt.datetime.now(dt.UTC) + DAY


@pytest.fixture
def box(tmp_path):
    made = IdentityBox(tmp_path / "box", example_tenant())
    made.mount(decoded(world_with("certificate").live(secret("ovnkube-node-bootstrap"))))
    made.maps()
    return made


@contextlib.contextmanager
def waiting(box):
    """Start the container, and yield its request. It must exit without an error after the block."""
    process = box.start()
    try:
        eventually((box.certs / "request.csr").exists, "the request")
        yield (box.certs / "request.csr").read_text()
        assert process.wait(timeout=60) == 0
    finally:
        stop(process)


def deliver(box, requested):
    """Write the certificate atomically, because the script may read it at any moment."""
    fresh = box.folder / "issued.new"
    fresh.write_text(issue(requested, TOMORROW))
    fresh.rename(box.certs / "issued.crt")


def obtain(box):
    with waiting(box) as requested:
        deliver(box, requested)
    return requested


@pytest.mark.parametrize("host", ["dpu-host-0", "worker." * 30 + "com"], ids=["short name", "long name"])
def test_certificate_is_requested_once(box, host):
    box.maps(host)
    assert signing_request(CertificateOrder("dpu-0", host, obtain(box)), NOW)
    current = box.certs / "ovnkube-client-current.pem"
    assert (current.is_symlink(), stat.S_IMODE(current.stat().st_mode)) == (True, 0o600)
    assert (box.run()[0], len(box.calls("ovnkube")), list(box.certs.glob("request.*"))) == (0, 2, [])
    assert "token" not in box.written.read_text()


@pytest.mark.parametrize("damage", ["expired a week ago", "empty", "another key"])
def test_unusable_certificate_is_replaced(box, damage):
    first, current = obtain(box), box.certs / "ovnkube-client-current.pem"
    key = current.read_text().partition("END CERTIFICATE-----\n")[2]
    pairs = {
        "expired a week ago": issue(first, TOMORROW - 8 * DAY) + key,
        "another key": issue(request(), TOMORROW) + key,
    }
    current.write_text(pairs.get(damage, ""))
    (box.certs / "issued.crt").write_text(issue(first, TOMORROW))  # as a kill before the cleanup leaves it
    assert obtain(box) != first


def test_discarded_certificate_is_replaced(box):
    assert f"sudo rm -rf {' '.join(FOLDERS)}\n" in (ROOT / "docs/dpu-credentials.md").read_text()
    first = obtain(box)
    shutil.rmtree(box.certs)
    assert obtain(box) != first
    assert len(box.calls("ovnkube")) == 2


@pytest.mark.parametrize(
    "change", [lambda box: box.maps("dpu-host-1"), IdentityBox.mount_secret], ids=["host", "token"]
)
def test_change_during_the_wait_restarts_the_container(box, change):
    with waiting(box):
        change(box)
    assert box.calls("ovnkube") == []


def test_long_wait_passes_the_probe_and_ends_with_a_restart(box):
    box.env["LONG_WAIT_SECONDS"] = "0"
    with waiting(box) as requested:
        eventually(lambda: box.run(*box.script("probe.sh", "ovnkube-alive"))[0] == 0, "the probe to pass")
        deliver(box, requested)
    assert box.calls("ovnkube") == []
    del box.env["LONG_WAIT_SECONDS"]  # the switch watcher's start would count as another long wait
    assert (box.run()[0], len(box.calls("ovnkube"))) == (0, 1)
