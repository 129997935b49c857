"""Every command that a message, an alert or a document suggests is accepted by its program."""

import pytest

from tests.unit.exhaustive_cases import exhaustive_except
from tests.unit.typed_commands import (
    ON_A_DPU,
    TRIALS,
    commands,
    filled,
    refused_by_journalctl,
    refused_by_kernel,
)

UNTRIED = {
    # the card's firmware and a DPU's clock need real hardware
    "mstconfig -d 03:00.0 set LAG_RESOURCE_ALLOCATION=1",
    "mstconfig -d {address} query",
    "mstconfig -d {function.address} query",
    "mstconfig -d {address} set INTERNAL_CPU_MODEL=1",
    "mstconfig -d {address} set INTERNAL_CPU_OFFLOAD_ENGINE=0",
    "mstconfig -d {address} set LAG_RESOURCE_ALLOCATION=1",
    "mstconfig -d {found[0].address} set LINK_TYPE_P1=ETH",
    "lspci -d 15b3:",
    "lspci -k -d 15b3:",
    "cat /sys/kernel/debug/mlx5/0000:03:00.0/lag/type",
    "cat /sys/kernel/debug/mlx5/0000:03:00.0/pages/fw_pages_host_pf",
    "echo 0000:03:00.0 >/sys/bus/pci/drivers/mlx5_core/bind",
    "echo 1 >/sys/bus/pci/devices/0000:03:00.0/sriov_numvfs",
    "chronyc sources",
    "chronyc tracking",
    # they are for the reader's own registry
    "buildah login",
    "export REGISTRY=images.example.com/dpu",
    # the parts of OpenShift's client that kubectl does not have
    "oc adm inspect",
    "oc adm must-gather --image=$REGISTRY/dpu-operator:v1",
    "oc adm release mirror",
    "oc adm upgrade",
    "oc debug deployment/web --keep-annotations",
    "omc use DIR/infra",
    # the DPUs' own start script runs it in tests/ovn
    "ovn-sbctl --if-exists chassis-del {quoted(chassis_id)}",
    "ovn-sbctl show",
    # tests/dpu/test_boot.py runs it
    "dpu-host-port remove",
    # typed by tests of the installation
    "cosign generate-key-pair",
    "helm show values charts/dpu-network-operator",
    "helm uninstall",
    "helm uninstall dpu-network-operator -n dpu-network-operator --no-hooks",
    "helm upgrade",
    "podman run --rm -i $REGISTRY/dpu-operator:v1 check --tenant-kubeconfig - < tenant.kubeconfig",
    'pip install "dpu-network-operator[agent] @ git+URL"',
    "pip install git+URL",
    "pipx ensurepath",
    "pipx install git+URL",
    "uv tool install git+URL",
    "uv tool update-shell",
}
"""Commands that no program here can validate. Check the program's manual before you add one."""


@pytest.mark.parametrize("program", exhaustive_except(TRIALS, *(set(TRIALS) - {"kubectl", "oc"})))
def test_suggested_commands_are_accepted_by_their_program(tmp_path_factory, program):
    """One case for each program, because finding the commands is too slow for collection."""
    rejected = {
        f"{file}: {command}": message
        for command, file in commands().items()
        if command.split()[0] == program and command not in UNTRIED and "COMMAND" not in command
        if (message := TRIALS[program](filled(command), tmp_path_factory.mktemp("typed")))
    }
    assert rejected == {}


def test_every_command_has_a_validator():
    others = {"make", "dpu-lab", "base64"}  # the docs tests cover the first two
    left = {
        one
        for one in commands()
        if one.split()[0] not in {*TRIALS, *ON_A_DPU, *others} or one.startswith(("oc adm ", "oc debug deployment/"))
    }
    assert left == UNTRIED


@pytest.mark.parametrize(
    ("trial", "command"),
    [
        (refused_by_journalctl, "journalctl -k -g -i lag"),
        (refused_by_kernel, "tc qdisc del dev NETDEV clsact"),
        (TRIALS["systemctl"], "systemctl statis ovs-vswitchd"),
        (TRIALS["kubectl"], "kubectl drain --ignore-deamonsets"),
        (TRIALS["dpu-agent"], "dpu-agent aply"),
    ],
)
def test_invalid_command_is_detected(tmp_path, trial, command):
    assert trial(filled(command), tmp_path) != ""
