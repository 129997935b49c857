"""Follow gitops.md, verify.md and features.md in the lab of `test_releases.py`, with this checkout's release."""

from types import SimpleNamespace

import pytest
import yaml

from tests.cluster.test_spec_hosts import simulated_probes
from tests.install.reader import Reader
from tests.install.test_docs import ADD_TENANT, reader
from tests.install.test_releases import ADMIN, agents, site, stage
from tools.lab.cluster import mco

__all__ = ["agents", "reader", "site", "stage"]

pytestmark = pytest.mark.long


def test_commands_of_the_topic_pages_work(site, stage, reader, agents):
    stage.lab.start_hosts()
    shell, tenant = reader.shell, stage.lab.tenant.admin
    tenant.delete("v1/ConfigMap", "hardware-offload-config", "openshift-network-operator")  # the lab's has its own name
    for step in ("helm install dpu-network-operator", "cat > tenant-1", "node dpu-$i"):
        reader.run_block(step)
    reader.run_block(ADD_TENANT)
    stage.wait_condition("HostsConfigured", "True", timeout=120)
    topics = Reader(shell, pages=("gitops.md", "verify.md", "features.md"))

    with simulated_probes(SimpleNamespace(tenant=tenant), [""]):
        hand_over_from_a_file(topics)
        assert topics.run_block("dpu-operator verify").startswith("ok ")

    assert "features" in topics.run_block("--upgrade-to 4.22.1", **{"4.22.1": "4.20.3"})
    set_the_ports_mtu(stage, topics)
    topics.skip_block("--primary-networks", "tests/ovn/test_primary_network.py needs a real ovnkube for that")
    topics.skip_block("kind: UserDefinedNetwork", "the lab has no controller for it")
    assert topics.left == []


def hand_over_from_a_file(topics):
    shell, file = topics.shell, topics.shell.folder / "tenant-1.yaml"
    resource = yaml.safe_load(file.read_text())
    resource["spec"] |= yaml.safe_load(topics.skip_block("maxUnavailable: 2", "it is a part of a file"))["spec"]
    file.write_text(yaml.safe_dump(resource))
    assert "dpu-host-1" in topics.run_block("hosts preview")
    topics.run_block("hosts manifests")
    shell.run(f"kubectl --kubeconfig {ADMIN} apply --server-side -f hosts.yaml\nkubectl apply -f tenant-1.yaml")
    wait, watch = topics.skip_block("hosts list", "its second command does not end").splitlines()
    shell.run(wait.replace("12h", "8m"))
    assert shell.watch(watch, until="2 Served").count("  Served") == 2


def set_the_ports_mtu(stage, topics):
    config, tenant = topics.skip_block("kind: MachineConfig\n", "it is for the tenant"), stage.lab.tenant.admin
    topics.shell.run(f"kubectl --kubeconfig {ADMIN} apply -f -", stdin=config)

    def applied():
        sources = tenant.get(mco.POOL, "dpu-host")["spec"]["configuration"]["source"]
        return "99-worker-dpu-port-mtu" in [each["name"] for each in sources]

    stage.wait(applied, "the hosts to inherit the MachineConfig")
