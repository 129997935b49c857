"""`dpu-operator verify` beside a real ovnkube: it passes after a hand-over, and names each silent failure.

DPU_OVNKUBE names usr/bin/ovnkube in an unpacked image; see docs/testing.md.
"""

import json
from concurrent.futures import ThreadPoolExecutor

import pytest

from dpu_operator.hosts.verify import offload, probe_objects
from tests.cluster.test_spec_hosts import follow_comments
from tests.ovn.probe_pods import name_server
from tests.ovn.real.cluster import DPU, HOST
from tests.ovn.real.network import ip
from tests.ovn.real.site import ON_HOST, ON_WORKER
from tests.ovn.test_path import site
from tools.lab.hosts import sriov_operator
from tools.lab.stage import CONFIG
from tools.programs import directories
from tools.programs.waiting import eventually

__all__ = ["site"]


def failed_checks(site):
    """Run the command, wait until its namespace is gone, and return the message of each failed check."""
    done = site.cluster.run("verify", HOST, "--timeout=45s", "-o", "json")
    (host,) = json.loads(done.stdout)["hosts"]
    failed = {each["check"]: each["message"] for each in host["checks"] if each["outcome"] == "failed"}
    assert "pods" not in failed, site.host.describe()
    assert done.returncode == (3 if failed else 0)
    wait_for_cleanup(site)
    return failed


def wait_for_cleanup(site):
    site.wait(
        lambda: not site.cluster.tenant.list("v1/Namespace", labels=probe_objects.LABEL), "the namespace to be deleted"
    )


def cluster_ip(site, name):
    service, namespace, *domain = name.split(".")
    found = domain == ["svc", "cluster", "local"] and site.cluster.tenant.find("v1/Service", service, namespace)
    return found["spec"]["clusterIP"] if found else None


def test_silent_failures_are_found(site):
    site.check_traffic("before the hand-over")
    resolver = site.worker.sandbox(ON_WORKER)
    site.host.name_server = site.worker.name_server = resolver.address
    with name_server(resolver.pid, lambda name: cluster_ip(site, name)):
        site.cluster.hosts("prepare")
        assert "with real traffic" in site.cluster.hosts("hand-over", HOST, "--verify", "--timeout=5m")
        wait_for_cleanup(site)
        flows_are_counted(site)
        default_deny(site)
        small_mtu(site)
        stale_chassis(site)
        dead_node_ports(site)


def flows_are_counted(site):
    """The lab can't exec into the DPU's pod through the API server, so run the command's script there directly."""
    site.check_traffic("for the flows")
    mac = offload.mac_address(site.cluster.tenant.get("v1/Pod", ON_HOST, "default"))
    total, offloaded = site.dpu.pod[offload.CONTAINER].check_output("bash", "-c", offload.SCRIPT, "bash", mac).split()
    assert (int(total) > 0, int(offloaded)) == (True, 0)


def default_deny(site):
    """Deny all traffic in the new namespace, as a policy engine would."""
    tenant = site.cluster.tenant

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
    ip(site.router, f"link set {DPU} mtu 1400")
    failed = failed_checks(site)
    assert failed.keys() == {"MTU"}
    assert "but the pods' MTU is 1400" in failed["MTU"]
    ip(site.router, f"link set {DPU} mtu 1500")


def stale_chassis(site):
    """Give the worker the chassis of before the hand-over, whose tunnel leads to the host instead of its DPU."""
    encap = site.worker.sbctl("--bare", "--columns=_uuid", "find", "Encap", f"chassis_name={site.host.system_id}")
    current = site.worker.sbctl("get", "Encap", encap, "ip")
    site.worker.sbctl("set", "Encap", encap, f'ip="{site.host.address}"')
    assert f"may still have an old chassis for {HOST}" in failed_checks(site)["worker"]
    site.worker.sbctl("set", "Encap", encap, f"ip={current}")
    site.check_traffic("with the right chassis")


def dead_node_ports(site):
    """Start the DPU's ovnkube while the Node has a gateway configuration, but no chassis ID."""
    # The operator would repair this: the new annotation changes the DPU's variables, which restarts its ovnkube.
    site.cluster.stage.process.terminate()
    with site.dpu.pod_stopped():
        site.cluster.tenant.patch("v1/Node", HOST, {"metadata": {"annotations": {"k8s.ovn.org/node-chassis-id": None}}})
    site.wait(lambda: site.dpu.ready, "the DPU's new pod")
    site.wait(lambda: any("NodePort" in path for path in site.broken_paths()), "the NodePorts to be dead")
    failed = failed_checks(site)
    assert "existing" in failed
    assert failed.keys() <= {"existing", "NodePort"}
    assert "Delete the ovnkube-node pod" in failed["existing"]
    with site.dpu.pod_stopped():
        pass
    site.wait(lambda: site.dpu.ready, "the restarted ovnkube")
    assert failed_checks(site) == {}


@pytest.mark.timeout(900)
def test_operator_hands_over_verifies_and_takes_back(site):
    cluster = site.cluster

    def roll_out(**hosts):
        generation = cluster.infra.patch(CONFIG, "cluster", {"spec": {"hosts": hosts}}, "tenant-1")["metadata"][
            "generation"
        ]
        site.wait(lambda: cluster.stage.resource()["status"]["observedGeneration"] == generation, "the operator")
        cluster.stage.wait_condition("HostsRolledOut", "True", timeout=300)

    site.check_traffic("before the hand-over")
    resolver = site.worker.sandbox(ON_WORKER)
    site.host.name_server = site.worker.name_server = resolver.address
    cluster.lab.credentials.install(nodes=())
    cluster.tenant.apply(sriov_operator.settings())
    follow_comments(cluster.lab.tenant, directories.REPOSITORY / "examples/gitops/tenant/hosts.yaml")
    with name_server(resolver.pid, lambda name: cluster_ip(site, name)):
        roll_out(names=[HOST])
    wait_for_cleanup(site)
    site.check_traffic("after the operator's hand-over")
    roll_out(takeBack=[HOST])
    site.check_traffic("after the operator's take-back")
