"""`dpu-operator verify` against real API servers. No kubelet runs its pods here; tests/ovn sends the traffic."""

import contextlib
import signal
import subprocess
import sys

import pytest
import yaml

from dpu_operator.hosts.verify.probe_objects import LABEL
from tools.lab.stage import config
from tools.lab.tenant.credentials import HOSTS
from tools.programs.waiting import eventually


def active_namespaces(lab):
    found = lab.tenant.admin.list("v1/Namespace", labels=LABEL)
    return [each["metadata"]["name"] for each in found if "deletionTimestamp" not in each["metadata"]]


@contextlib.contextmanager
def verifying(lab, folder, *options):
    """Start the command, and wait until the API server has admitted its three servers as restricted pods."""
    file = folder / "config.yaml"
    file.write_text(yaml.safe_dump(config()))
    files = ("-f", file, "--kubeconfig", lab.tenant.admin_kubeconfig, "--infra", lab.infra.admin_kubeconfig)
    # A test run in the background may ignore SIGINT, and its children would inherit that.
    command = ["env", "--default-signal=INT", sys.executable, "-m", "dpu_operator.cli"]
    command += ["verify", HOSTS[0], *files, *options]
    with subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True) as process:
        try:
            (space,) = eventually(lambda: active_namespaces(lab), "the namespace")
            eventually(lambda: len(lab.tenant.admin.list("v1/Pod", space)) == 3, "the servers")
            yield process
        finally:
            process.kill()


@pytest.mark.parametrize("stop", [signal.SIGINT, signal.SIGTERM])
def test_interrupted_command_cleans_up(lab, tmp_path, stop):
    with verifying(lab, tmp_path) as process:
        process.send_signal(stop)
        output, _ = process.communicate(timeout=60)
    assert (process.returncode, output, active_namespaces(lab)) == (128 + stop, "", [])


def test_pod_that_never_starts_fails_the_host(lab, tmp_path):
    with verifying(lab, tmp_path, "--timeout=3s", "--label=team=network") as process:
        output, _ = process.communicate(timeout=60)
    assert len(lab.tenant.admin.list("v1/Pod", labels="team=network")) == 3
    assert output.startswith(f"failed   {HOSTS[0]}  pods        A pod on {HOSTS[0]} did not run")
    assert (process.returncode, active_namespaces(lab)) == (3, [])
