"""Tests for ovnkube.sh with node identity: its arguments, the kubeconfig it writes, and the certificates it uses."""

import json
import stat
import subprocess
from pathlib import Path

import pytest

from dpu_operator.plan.ovnkube.bootstrap_kubeconfig import MOUNT
from tests.unit.exhaustive_cases import exhaustive_except
from tests.unit.operator.hostile_kubeconfigs import CA, OTHER_CA, with_user
from tests.unit.operator.plan.ovnkube.script_box import LINGER, Box, IdentityBox, argv, option, stop
from tests.unit.operator.plan.ovnkube.tenant_api import TenantApi, serving
from tests.unit.operator.plan.plan_inputs import at_release, example_tenant, planned, single_zone_tenant
from tests.unit.operator.plan.tenant.identities import CERTIFICATE, infra_with
from tools.programs.waiting import eventually

TOPOLOGIES = {
    "interconnect 4.20": example_tenant(),
    "interconnect 5.2": at_release(example_tenant(), "5.2.0-ec.1"),
    "single-zone 4.14": single_zone_tenant(),
}
SHOWS_NAMES = 'printf "%s %s %s\\n" names "$K8S_NODE" "$K8S_NODE_DPU" >>"$CALLS"'


@pytest.fixture
def box(tmp_path):
    made = IdentityBox(tmp_path / "box", example_tenant())
    made.maps()
    return made


@pytest.mark.parametrize("topology", TOPOLOGIES)
def test_ovnkube_gets_only_a_bootstrap_kubeconfig(tmp_path, topology):
    box = IdentityBox(tmp_path / "box", TOPOLOGIES[topology])
    box.maps("dpu-host-1")
    found = argv(box)
    assert option(found, "--bootstrap-kubeconfig") == str(box.written)
    assert option(found, "--cert-dir") == str(box.certs)
    assert option(found, "--cert-duration") == "24h"
    assert option(found, "--k8s-apiserver") == (box.bootstrap / "server").read_text()
    assert option(found, "--k8s-cacert") == str(box.bootstrap / "ca.crt")
    assert not [word for word in found if "k8s-kubeconfig" in word], "it would take precedence over the certificate"
    assert option(found, "--init-node") == "dpu-host-1"
    assert box.environment()["K8S_TOKEN"], "ovnkube requires a token, with any value"


@pytest.mark.parametrize("topology", TOPOLOGIES)
def test_without_node_identity_the_kubeconfig_is_used(tmp_path, topology):
    plan = planned(TOPOLOGIES[topology], infra_with(ovnKubeImage="image"))
    (name,) = {c["name"] for c in plan.pod["containers"]} & {"ovnkube-controller", "ovnkube-node"}
    box = Box(tmp_path, plan, name)
    box.maps()
    found = argv(box)
    assert option(found, "--k8s-kubeconfig") == str(box.kubeconfig)
    assert not [word for word in found if "bootstrap" in word or "cert-d" in word or "k8s-apiserver" in word]
    assert not (box.etc_ovn / "ovnkube-node-certs").exists()


@pytest.mark.parametrize("text", [None, with_user(**CERTIFICATE)], ids=["token", "client certificate"])
def test_written_kubeconfig_is_private_and_impersonates(tmp_path, text):
    box = IdentityBox(tmp_path / "box", example_tenant(), text)
    box.maps("dpu-host-1.example.com")
    box.written.write_text("what another one left", encoding="utf-8")
    box.written.chmod(0o644)
    argv(box)
    config = json.loads(box.written.read_text(encoding="utf-8"))
    (user,) = config["users"]
    assert user["user"]["as"] == "system:node:dpu-host-1.example.com"
    assert stat.S_IMODE(box.written.stat().st_mode) == 0o600
    files = (
        {v for v in user["user"].values() if str(v).startswith(f"{MOUNT}/")} if text else {user["user"]["tokenFile"]}
    )
    assert {Path(file).name for file in files} <= {path.name for path in box.bootstrap.iterdir()}


def test_credential_is_not_in_logs_or_arguments(tmp_path):
    box = IdentityBox(tmp_path / "box", example_tenant(), with_user(token="s3cr3t-word"))
    box.maps()
    code, out = box.run()
    assert code == 0
    assert (box.bootstrap / "token").read_text() == "s3cr3t-word"
    assert "s3cr3t-word" not in out + box.calls_file.read_text() + box.written.read_text()


def test_only_ovnkube_sees_the_tenant_node_as_k8s_node(box):
    """Before 4.18 the certificate's name came from K8S_NODE. Our scripts need that variable to name the DPU."""
    box.fake("ovnkube", run=SHOWS_NAMES)
    box.fake("ovs-vsctl", run=SHOWS_NAMES)
    assert box.run()[0] == 0
    names = box.calls("names")
    assert names[-1] == ["dpu-host-0", "dpu-host-0"]
    assert {name for name, _ in names[:-1]} == {"dpu-0"}


@pytest.mark.parametrize("flag", ["bootstrap-kubeconfig", "cert-dir", "cert-duration", "k8s-apiserver", "k8s-cacert"])
def test_ovnkube_without_identity_flags_is_not_started(box, flag):
    box.refused = (flag,)
    code, out = box.run()
    assert code == 1
    assert f"--{flag}" in out
    assert "TenantObjectsSynced" in out
    assert not box.calls("ovnkube")


def cert(box):
    return box.certs / "ovnkube-client-current.pem"


def test_certificate_survives_restarts_and_new_tokens(box):
    argv(box)
    assert stat.S_IMODE(box.certs.stat().st_mode) == 0o700
    cert(box).write_text("key and certificate", encoding="utf-8")
    box.calls_file.unlink()
    box.mount_secret(with_user(token="renewed"))
    code, out = box.run()
    assert code == 0
    assert cert(box).exists()
    assert "removed" not in out


@pytest.mark.parametrize("change", exhaustive_except(["node", "resource", "tenant", "unknown"], "tenant"))
def test_foreign_certificate_is_removed_before_start(box, change):
    argv(box)
    cert(box).write_text("key and certificate", encoding="utf-8")
    match change:
        case "node":
            box.maps("dpu-host-1")
        case "resource":
            box.env["DPU_OWNER"] = "tenant-2/cluster"
        case "tenant":
            (box.bootstrap / "tenant-id").write_text("rebuilt")
        case "unknown":
            (box.certs / ".owner").unlink()
    box.fake("ovnkube", run=f'[[ -e "{cert(box)}" ]] && echo late >>"$CALLS"; exit 0')
    code, out = box.run()
    assert code == 0
    assert "Deleting them" in out
    assert not cert(box).exists()
    assert not box.calls("late"), "it was still there when ovnkube started"


@pytest.fixture
def api(box, tmp_path):
    """The tenant of a DPU whose certificate dates from 0.4.0."""
    with serving(TenantApi(tmp_path)) as server:
        box.mount_secret(server.kubeconfig(CA))
        box.certs.mkdir()
        node = CA.client("node")
        cert(box).write_text(node.cert + node.key)
        (box.certs / ".owner").write_text(owner_of_0_4_0(box))
        yield server


def owner_of_0_4_0(box):
    checksum = subprocess.check_output(["bash", "-c", "cat server ca.crt | cksum"], cwd=box.bootstrap, text=True)
    return f"tenant-1/cluster dpu-host-0 {checksum}"


@pytest.mark.parametrize("authorities", [[CA], [CA, OTHER_CA]], ids=["same CA", "second CA"])
def test_certificate_survives_upgrade_and_rollback(box, api, authorities):
    box.mount_secret(api.kubeconfig(*authorities))
    argv(box)
    assert cert(box).exists()
    assert (box.certs / ".tenant").read_text().strip() == (box.bootstrap / "tenant-id").read_text()
    assert (box.certs / ".owner").read_text() == owner_of_0_4_0(box)
    assert api.connections == len(authorities) - 1


def test_certificate_survives_an_unknown_tenant_id(box, api):
    (box.certs / ".tenant").write_text("known\n")
    (box.bootstrap / "tenant-id").unlink()
    argv(box)
    assert cert(box).exists()


def test_certificate_stays_until_the_tenant_rejects_it(box, api):
    box.mount_secret(api.kubeconfig(CA, OTHER_CA))
    api.status = 503
    assert box.run()[0] == 0
    assert cert(box).exists()
    api.accepted.clear()
    assert "no longer accepted" in box.run()[1]
    assert not cert(box).exists()


@pytest.mark.parametrize("identity", ["bootstrap", "kubeconfig"])
def test_second_ca_restarts_only_once_the_first_fails(box, api, identity):
    box.env["OVN_IDENTITY"] = identity
    box.fake("ovnkube", run=LINGER)
    process = box.start()
    try:
        eventually(lambda: box.calls("lingers") == [[]])
        box.mount_secret(api.kubeconfig(CA, OTHER_CA))
        eventually(lambda: api.connections > 3, "more requests than one test makes")
        assert process.poll() is None
        api.present(OTHER_CA.server())
        assert process.wait(60) == 0
    finally:
        out = stop(process)
    assert "no longer works" in out
    assert cert(box).exists()


def test_new_token_restarts_nothing(box, api):
    box.env["OVN_IDENTITY"] = "kubeconfig"
    box.fake("ovnkube", run=LINGER)
    remembered = box.folder / "started-with/token"
    process = box.start()
    try:
        for token in ("first", "second", "third"):
            box.mount_secret(api.kubeconfig(CA, user={"token": token}))
            eventually(lambda token=token: remembered.exists() and remembered.read_text() == token)
        assert (process.poll(), api.connections) == (None, 0)
    finally:
        stop(process)


def test_pod_termination_stops_ovnkube(box):
    """ovnkube is started through a shell function, but the process that gets the signal must be ovnkube itself."""
    box.fake("ovnkube", run=LINGER)
    process = box.start()
    try:
        eventually(lambda: box.calls("lingers") == [[]])
        process.terminate()
        process.communicate(timeout=60)
    finally:
        stop(process)
    assert "stopped" in box.calls_file.read_text(encoding="utf-8")
