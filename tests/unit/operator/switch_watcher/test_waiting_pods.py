"""The requests that make ovnkube retry a pod. `tests/pod_path/test_recovery.py` has the real ovnkube."""

import json

import pytest

from dpu_operator.switch_watcher import waiting_pods
from dpu_operator.switch_watcher.programs import ProgramError

DETAILS = "k8s.ovn.org/dpu.connection-details"
WAITING = {"namespace": "shop", "name": "web", "resourceVersion": "7", "annotations": {DETAILS: '{"default":{}}'}}


@pytest.fixture
def retry(monkeypatch):
    """Retries pods on a server that responds to each patch with `status`, and returns the names of the patched ones."""
    monkeypatch.setenv("ACCESS_DIR", "/tenant-kubeconfig")
    monkeypatch.setenv("NODE_PAIR", "")

    def run(*pods, status):
        patched = []

        def request(_folder, _pair, path, patch):
            if not patch:
                return 200, json.dumps({"items": [{"metadata": each} for each in pods]})
            patched.append(path.split("/")[-2])
            return status, "{}"

        monkeypatch.setattr(waiting_pods, "request", request)
        waiting_pods.retry_waiting_pods("host-0")
        return patched

    return run


def test_patch_changes_the_text_but_not_its_meaning():
    once = waiting_pods.build_patch(WAITING)["metadata"]
    assert once == {"resourceVersion": "7", "annotations": {DETAILS: '{"default":{}} '}}
    assert waiting_pods.build_patch(once)["metadata"]["annotations"] == WAITING["annotations"]


@pytest.mark.parametrize("status", [200, 404, 409])
def test_each_pod_with_details_is_patched(retry, status):
    assert retry(WAITING, {"name": "plain"}, WAITING | {"name": "db"}, status=status) == ["web", "db"]


def test_denial_is_reported(retry):
    with pytest.raises(ProgramError, match="pods/web/status with status 403"):
        retry(WAITING, status=403)
