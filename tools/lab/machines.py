"""Adds simulated hosts and their DPUs to a lab."""

from tools.lab.cluster import mco
from tools.lab.cluster.client import Client, Object
from tools.lab.kubelets import simulated_nodes
from tools.lab.lab import DPUS, POOL, Lab
from tools.lab.tenant.credentials import HOSTS


def add(lab: Lab, size: int) -> list[str]:
    """Grow the lab to `size` hosts, each admitted and with a mapped DPU of the pool. Return all hosts."""
    infra = lab.infra.admin
    tenant = lab.tenant.admin
    if size == len(HOSTS):
        return list(HOSTS)
    done = mco.done(infra.get(mco.POOL, POOL)["spec"]["configuration"]["name"])
    template = tenant.get("v1/Node", HOSTS[0])
    hosts = list(HOSTS)
    for index in range(len(DPUS), size):
        hosts.append(f"dpu-host-{index}")
        add_host(tenant, template, hosts[-1], index)
        dpu = simulated_nodes.dpu_node(f"dpu-{index}", address(10, index))
        dpu["metadata"]["annotations"] |= {"dpu.openshift.io/tenant-node": hosts[-1]} | done
        infra.create(dpu)
    lab.credentials.install(nodes=hosts)
    simulated_nodes.wait_nodes_ready(infra, [f"dpu-{index}" for index in range(size)], 120)
    return hosts


def add_host(admin: Client, template: Object, name: str, index: int, labels: dict[str, str] | None = None) -> None:
    """Create a copy of a tenant's Node with another name and address."""
    meta = template["metadata"]
    own = address(20, index)
    before = template["status"]["addresses"][0]["address"]
    notes = {key: value.replace(before, own).replace(meta["name"], name) for key, value in meta["annotations"].items()}
    labels = meta["labels"] | {"kubernetes.io/hostname": name} | (labels or {})
    addresses = [{"type": "InternalIP", "address": own}, {"type": "Hostname", "address": name}]
    admin.create(
        {
            "apiVersion": "v1",
            "kind": "Node",
            "metadata": {"name": name, "labels": labels, "annotations": notes},
            "status": template["status"] | {"addresses": addresses},
        }
    )
    # Admission taints every new node, and no controller in this cluster would remove the taint.
    admin.patch("v1/Node", name, {"spec": {"taints": None}})


def address(second: int, index: int) -> str:
    """Return the address of a node in the network 10.`second`.0.0/16."""
    return f"10.{second}.{index // 250}.{index % 250 + 1}"
