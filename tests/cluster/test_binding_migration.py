"""The bindings of DPUs through upgrades from the real operator of 0.4.0 and a rollback, under its admission policy."""

import contextlib
import dataclasses
import json

import pytest

from dpu_operator.plan.nodes.bindings import KEY
from tests.cluster.added_tenant import SPACE, add_tenant, added, bare, map_dpu
from tests.install.earlier_releases import Release
from tools.lab.lab import DPUS
from tools.lab.realnode import python_path
from tools.lab.tenant.credentials import HOSTS

__all__ = ["add_tenant", "added", "bare"]

VARIABLES = ("v1/ConfigMap", "ovnkube-node-env", SPACE)
ORIGINAL = dict(zip(DPUS, HOSTS, strict=True))
SWAPPED = ORIGINAL | {DPUS[1]: HOSTS[2], DPUS[2]: HOSTS[1]}


@pytest.fixture
def earlier(added, tmp_path):
    """The operator of 0.4.0. Its policy is in force, no operator runs, and no binding is stored."""
    release = Release.unpack("0.4.0", tmp_path / "release")
    added.process.terminate()
    added.account.install([release.folder / "charts/dpu-network-operator/policies/admission.yaml"])
    added.lab.infra.admin.delete(*VARIABLES)
    yield dataclasses.replace(added.process, env={**added.process.env, "PYTHONPATH": python_path(release.folder)})
    claim(added, ORIGINAL)
    added.install()
    added.process.start()


@contextlib.contextmanager
def running(process):
    process.start()
    try:
        yield
    finally:
        process.kill()


def claim(stage, hosts):
    for dpu, host in hosts.items():
        map_dpu(stage, dpu, host)


def data(stage):
    return (stage.lab.infra.admin.find(*VARIABLES) or {}).get("data", {})


def wait_until_served(stage, hosts):
    def served():
        texts = data(stage).items()
        return {dpu: host for dpu, text in texts for host in HOSTS if f"TENANT_K8S_NODE={host}\n" in text}

    stage.wait(lambda: served() == hosts, f"the DPUs to serve {hosts}", timeout=60)


def upgrade(stage):
    """Return the migrated bindings. The files that the pods read must stay the same."""
    before = data(stage)
    assert KEY not in before
    with running(stage.process):
        stage.wait(lambda: KEY in data(stage), "the migration", timeout=60)
    after = data(stage)
    migrated = json.loads(after.pop(KEY))
    assert after == before
    return migrated


@pytest.mark.timeout(300)
def test_bindings_survive_upgrade_rollback_and_second_upgrade(added, earlier):
    admin = added.lab.infra.admin
    only_first = {DPUS[0]: HOSTS[0]}

    # At each change of the release, two DPUs claim each other's host. Without their bindings, they would get it.
    with running(earlier):
        wait_until_served(added, ORIGINAL)
        claim(added, SWAPPED)
        wait_until_served(added, only_first)
    written_by_earlier = admin.get(*VARIABLES)
    assert upgrade(added) == ORIGINAL

    with running(earlier):
        stamp = written_by_earlier["metadata"]["annotations"]
        added.wait(lambda: admin.get(*VARIABLES)["metadata"]["annotations"] == stamp, "0.4.0 to write", timeout=60)
        assert data(added) == written_by_earlier["data"]

        confirmed = {dpu: f"TENANT_K8S_NODE={host}" for dpu, host in SWAPPED.items()}
        metadata = {"name": "env-overrides", "namespace": SPACE}
        admin.apply({"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata, "data": confirmed})
        wait_until_served(added, SWAPPED)
        admin.delete("v1/ConfigMap", "env-overrides", SPACE)
        claim(added, ORIGINAL)
        wait_until_served(added, only_first)
    assert upgrade(added) == SWAPPED

    # 0.4.0 prunes the key in a request of its own. This is what it leaves if it is killed right after that.
    admin.patch("v1/ConfigMap", "ovnkube-node-env", {"data": {KEY: None}}, SPACE)
    assert upgrade(added) == SWAPPED
