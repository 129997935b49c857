"""The command that an error suggests, run with the real kubectl, makes the kubeconfig acceptable."""

import re
import shlex
import subprocess

import pytest

from dpu_operator.kube.kubeconfig.vetting import vet
from dpu_shared.errors import UserError
from tests.unit.operator.hostile_kubeconfigs import CA, MARK, b64, good, with_cluster, with_top, written
from tools.programs import binaries


def lost(kind):
    config = good()
    config["contexts"][0]["context"][kind] = "gone"
    return written(config)


def after_command(remedy, folder, text):
    """Return the kubeconfig after running the suggested command. `instead` replaces its placeholder."""
    file = folder / "config"
    file.write_text(text)
    (command,) = re.findall(r"`([^`]+)`", remedy)
    kind = re.search(r"--(cluster|user)=<name>", command)
    command = command.replace("<name>", f"{kind[1]}-{MARK}") if kind else command
    program, *args = shlex.split(command)
    assert program == "kubectl"
    args.insert(0, binaries.path(program))
    if args[2] == "use-context":
        args.append(f"context-{MARK}")
    done = subprocess.run([*args, "--kubeconfig", str(file)], capture_output=True, text=True, timeout=60, check=True)
    return done.stdout if args[2] == "view" else file.read_text()


@pytest.mark.parametrize(
    "text",
    [
        with_cluster(certificate_authority_data=b64(CA.cert).encode()),
        with_top(current_context="gone"),
        with_top(current_context=""),
        lost("cluster"),
        lost("user"),
    ],
    ids=["binary form", "a context that is gone", "no context", "a cluster that is gone", "a user that is gone"],
)
def test_suggested_command_fixes_the_kubeconfig(tmp_path, text):
    with pytest.raises(UserError) as refused:
        vet(text)
    assert vet(after_command(refused.value.hint, tmp_path, text)).server == f"https://api.{MARK}.example:6443"
