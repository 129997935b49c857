"""`dpu-operator verify` beside a real ovnkube: it passes after a hand-over, and names each silent failure."""

import json
import subprocess
from concurrent.futures import ThreadPoolExecutor

import pytest
import yaml

from dpu_operator.hosts.verify import offload, probe_objects
from tests.nodes.node_site import HOST, SPACE
from tests.ovn.probe_pods import name_server
from tests.pod_path.lab import traffic
from tests.pod_path.lab.machines import NAME_SERVER
from tests.pod_path.lab.pod_path_site import opened
from tests.pod_path.lab.traffic import ON_HOST, ON_WORKER
from tests.pod_path.lab.workloads import SHOP
from tools.lab.hosts import sriov_operator
from tools.lab.stage import CONFIG
from tools.programs import workstation
from tools.programs.waiting import eventually

pytestmark = pytest.mark.timeout(1800)


@pytest.fixture
def site(tmp_path):
    """A new site, in which the worker's pod also is the name server."""
    workstation.require({"nft": "nftables"})
    with opened(tmp_path) as running:
        traffic.check(running, "before the hand-over")
        spec = {"clusterIP": NAME_SERVER, "selector": {"app": ON_WORKER}, "ports": [{"port": 53, "protocol": "UDP"}]}
        metadata = {"name": "dns", "namespace": SHOP}
        running.tenant.create({"apiVersion": "v1", "kind": "Service", "metadata": metadata, "spec": spec})
        resolver = traffic.pod_network(running, traffic.server(running, ON_WORKER))
        with name_server(resolver, lambda name: cluster_ip(running, name)):
            yield running


def failed_checks(site):
    """Run the command, wait until its namespace is gone, and return the message of each failed check."""
    done = site.run("verify", HOST, "--timeout=90s", "-o", "json")
    (host,) = json.loads(done.stdout)["hosts"]
    failed = {each["check"]: each["message"] for each in host["checks"] if each["outcome"] == "failed"}
    assert "pods" not in failed, site.describe()
    assert "can't be read" not in done.stdout, "the command must reach the DPU's flows"
    assert done.returncode == (3 if failed else 0)
    wait_for_cleanup(site)
    return failed


def wait_for_cleanup(site):
    site.wait(lambda: not site.tenant.list("v1/Namespace", labels=probe_objects.LABEL), "the namespace to be deleted")


def cluster_ip(site, name):
    service, namespace, *domain = name.split(".")
    found = domain == ["svc", "cluster", "local"] and site.tenant.find("v1/Service", service, namespace)
    return found["spec"]["clusterIP"] if found else None


def test_silent_failures_are_found(site):
    site.hosts("prepare")
    assert "with real traffic" in site.move_host("hand-over", "--verify")
    wait_for_cleanup(site)
    flows_are_counted(site)
    default_deny(site)
    small_mtu(site)
    stale_chassis(site)
    # The operator would repair this: the new annotation changes the DPU's variables, which restarts its ovnkube.
    with site.operator_stopped():
        dead_node_ports(site)


def flows_are_counted(site):
    traffic.check(site, "for the flows")
    mac = offload.mac_address(traffic.server(site, ON_HOST))
    total, offloaded = site.in_dpu_pod("bash", "-c", offload.SCRIPT, "bash", mac).split()
    assert (int(total) > 0, int(offloaded)) == (True, 0)


def default_deny(site):
    """Deny all traffic in the new namespace, as a policy engine would."""
    tenant = site.tenant

    def generate():
        (space,) = eventually(lambda: tenant.list("v1/Namespace", labels=probe_objects.LABEL), "the namespace")
        metadata = {"name": "default-deny", "namespace": space["metadata"]["name"]}
        spec = {"podSelector": {}, "policyTypes": ["Ingress", "Egress"]}
        tenant.create(
            {"apiVersion": "networking.k8s.io/v1", "kind": "NetworkPolicy", "metadata": metadata, "spec": spec}
        )

    with ThreadPoolExecutor() as threads:
        generated = threads.submit(generate)
        assert failed_checks(site) == {}
        generated.result()


def small_mtu(site):
    """Drop only the tunnels' large packets. A small MTU on the link would also cut off the host's kubelet."""
    chain = "type filter hook forward priority 0; udp dport 6081 ip length > 1400 drop;"
    subprocess.run(["nft", f"table ip small_mtu {{ chain forward {{ {chain} }}; }}"], check=True)
    failed = failed_checks(site)
    assert failed.keys() == {"MTU"}
    assert "but the pods' MTU is 1400" in failed["MTU"]
    subprocess.run(["nft", "delete table ip small_mtu"], check=True)


def stale_chassis(site):
    """Give the worker the chassis of before the hand-over, whose tunnel leads to the host instead of its DPU."""
    encap = site.sbctl("--bare", "--columns=_uuid", "find", "Encap", f"chassis_name={site.host.system_id()}")
    current = site.sbctl("get", "Encap", encap, "ip")
    site.sbctl("set", "Encap", encap, f'ip="{site.host.address}"')
    assert f"may still have an old chassis for {HOST}" in failed_checks(site)["worker"]
    site.sbctl("set", "Encap", encap, f"ip={current}")
    traffic.check(site, "with the right chassis")


def dead_node_ports(site):
    """Start the DPU's ovnkube while the Node has a gateway configuration, but no chassis ID."""
    with site.dpu_pod_stopped():
        site.tenant.patch("v1/Node", HOST, {"metadata": {"annotations": {"k8s.ovn.org/node-chassis-id": None}}})
    site.wait_dpu_pod()
    site.wait(lambda: any("NodePort" in path for path in traffic.broken_paths(site)), "the NodePorts to be dead")
    failed = failed_checks(site)
    assert "existing" in failed
    assert failed.keys() <= {"existing", "NodePort"}
    assert "Delete the ovnkube-node pod" in failed["existing"]
    site.delete_dpu_pod()
    site.wait_dpu_pod()
    assert failed_checks(site) == {}


def test_operator_hands_over_verifies_and_takes_back(site):
    def roll_out(**hosts):
        hosts["allowStranded"] = [traffic.HOSTS_WORKLOAD]
        generation = site.infra.patch(CONFIG, "cluster", {"spec": {"hosts": hosts}}, SPACE)["metadata"]["generation"]
        site.wait(lambda: site.status()["observedGeneration"] == generation, "the operator")
        site.wait_condition("HostsRolledOut", "True", timeout=600)

    site.tenant.apply(sriov_operator.settings())
    file = site.shell.folder / "tenant-1.yaml"
    resource = yaml.safe_load(file.read_text())
    resource["spec"]["hosts"] = {"names": [HOST], "allowStranded": [traffic.HOSTS_WORKLOAD]}
    file.write_text(yaml.safe_dump(resource))
    assert site.run("add-tenant", "--grant-consent", "--yes").returncode == 0
    roll_out(names=[HOST])
    wait_for_cleanup(site)
    traffic.check(site, "after the operator's hand-over")
    roll_out(takeBack=[HOST])
    traffic.check(site, "after the operator's take-back")
