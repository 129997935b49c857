"""Fixtures and helpers for a tenant that `add-tenant` adds to the running operator."""

import contextlib
import functools

import pytest
import yaml

from dpu_operator import cli
from dpu_operator.plan.tenant.dpu_role import SHUT_OUT, WITHDRAWN
from tools.lab.cluster.client import ApiError, Client
from tools.lab.kubelets import simulated_nodes
from tools.lab.lab import DPUS
from tools.lab.stage import CONFIG, config
from tools.lab.tenant.credentials import HOSTS

SPACE = "tenant-added"
ROLE = ("rbac.authorization.k8s.io/v1/ClusterRole", "dpu-ovnkube")


@pytest.fixture
def bare(idle):
    """A running operator, and a tenant without accounts."""
    idle.lab.credentials.remove()
    idle.process.start()
    yield idle
    idle.lab.infra.admin.delete(CONFIG, "cluster", SPACE)
    idle.wait(lambda: idle.lab.infra.admin.find(CONFIG, "cluster", SPACE) is None, "the resource to be deleted")
    idle.lab.infra.admin.delete("v1/Namespace", SPACE)
    idle.lab.credentials.install()
    idle.lab.tenant.admin.patch(*ROLE, {"metadata": {"annotations": {SHUT_OUT: None, WITHDRAWN: None}}})
    idle.kubeconfigs()


@pytest.fixture
def add_tenant(bare, tmp_path, capsys):
    """Return a function that runs the command, and returns its exit code, standard output and standard error."""

    def run(*options, kubeconfig=bare.lab.tenant.admin_kubeconfig, **spec):
        file = tmp_path / "config.yaml"
        file.write_text(yaml.safe_dump(config(SPACE, **spec)))
        kubeconfigs = ("--kubeconfig", str(kubeconfig), "--infra", str(bare.lab.infra.admin_kubeconfig))
        code = cli.main(["add-tenant", "-f", str(file), *kubeconfigs, "--yes", *options])
        out, err = capsys.readouterr()
        assert "eyJ" not in out + err, "a token was printed"
        return code, out, err

    return run


@pytest.fixture
def added(bare, add_tenant, request):
    """The stage, with the tenant added and ovnkube-node on every DPU. A parameter has the command's options."""
    bare.wait(lambda: add_tenant(*getattr(request, "param", ()))[0] == 0, "the operator to be active")
    bare.wait_condition("NodesMapped", "True", namespace=SPACE)
    pods = functools.partial(bare.lab.infra.admin.list, "v1/Pod", SPACE)
    bare.wait(lambda: {pod["spec"].get("nodeName") for pod in pods()} == set(DPUS), "the DPUs' pods")
    return bare


def status_of(access, path):
    """Return the HTTP status of a GET request."""
    with contextlib.closing(Client(access)) as client:
        try:
            client.request("GET", path)
        except ApiError as error:
            return error.status
    return 200


def map_dpu(stage, dpu, host):
    stage.lab.infra.admin.patch("v1/Node", dpu, {"metadata": {"annotations": {"dpu.openshift.io/tenant-node": host}}})


def rejoin(stage, node):
    """Let a new card with the name and address of the third DPU join."""
    admin, addresses = stage.lab.infra.admin, {each["type"]: each["address"] for each in node["status"]["addresses"]}
    simulated_nodes.add_nodes(admin, [simulated_nodes.dpu_node(DPUS[2], addresses["InternalIP"])])
    simulated_nodes.wait_nodes_ready(admin, DPUS)
    map_dpu(stage, DPUS[2], HOSTS[2])
