"""The tenant's workloads: servers that reply with their name, and short Jobs that connect to one."""

from tests.nodes.node_site import HOST
from tests.pod_path.lab.background import repeating
from tools.lab.cluster.client import is_ready
from tools.lab.hosts.workers import NETWORK_LABEL

SHOP = "default"
PORT = 8080
FUNCTION = "openshift.io/podvf"
DEPLOYMENT = "apps/v1/Deployment"
# The reply is larger than the MTU, so that full-sized packets have to pass the tunnels.
_SERVER = f"""
import contextlib, socket, sys
listener = socket.create_server(("", {PORT}))
while True:
    with contextlib.suppress(OSError), listener.accept()[0] as connection:
        connection.sendall(sys.argv[1].encode().ljust(4000))
"""
_ACTIVE_JOBS = 2


def pod_template(site, name, node, command):
    container = {"name": "main", "image": site.neighbours.ovnkube.reference, "command": command}
    spec = {
        "containers": [container],
        "nodeSelector": {"kubernetes.io/hostname": node},
        "automountServiceAccountToken": False,
        "terminationGracePeriodSeconds": 1,
    }
    return {"metadata": {"labels": {"app": name}}, "spec": spec}


def request_function(template):
    """Add the four things that docs/workloads.md lists."""
    template["metadata"]["annotations"] = {"v1.multus-cni.io/default-network": "default/dpu"}
    template["spec"]["containers"][0]["resources"] = {"requests": {FUNCTION: "1"}, "limits": {FUNCTION: "1"}}
    template["spec"]["tolerations"] = [{"key": "dpu.openshift.io/host", "operator": "Exists"}]
    template["spec"]["nodeSelector"][NETWORK_LABEL] = ""


def deploy(site, name, node, *, replicas=1, namespace=SHOP):
    """Create or update a Deployment of servers. In `SHOP` they request a function if their node is handed over."""
    template = pod_template(site, name, node, ["python3", "-ISc", _SERVER, name])
    if namespace == SHOP and node == HOST and site.is_handed_over():
        request_function(template)
    spec = {"replicas": replicas, "selector": {"matchLabels": {"app": name}}, "template": template}
    metadata = {"name": name, "namespace": namespace}
    site.tenant.apply({"apiVersion": "apps/v1", "kind": "Deployment", "metadata": metadata, "spec": spec})


def remove(site, name):
    site.tenant.delete(DEPLOYMENT, name, SHOP)
    site.wait(lambda: not site.tenant.list("v1/Pod", SHOP, labels=f"app={name}"), f"the removal of {name}")


def expose(site, name):
    """Return the spec of the servers' NodePort Service, and create it if it is missing."""
    spec = {"type": "NodePort", "selector": {"app": name}, "ports": [{"port": 80, "targetPort": PORT}]}
    service = {"apiVersion": "v1", "kind": "Service", "metadata": {"name": name, "namespace": SHOP}, "spec": spec}
    return (site.tenant.find("v1/Service", name, SHOP) or site.tenant.create(service))["spec"]


def running(site, name, namespace=SHOP):
    pods = site.tenant.list("v1/Pod", namespace, labels=f"app={name}", fields="status.phase=Running")
    return [pod for pod in pods if is_ready(pod) and "deletionTimestamp" not in pod["metadata"]]


def job_pods(site, fields):
    return site.tenant.list("v1/Pod", SHOP, labels="app=job", fields=fields)


def unfinished_jobs(site):
    return job_pods(site, "status.phase!=Succeeded,status.phase!=Failed")


def churn(site, server, *, seconds):
    """Return a context in which a Job starts on the host at this interval, and runs about as long.

    A Job succeeds if it gets a reply from the Service `server`. Its pod is never deleted.
    """
    address = expose(site, server)["clusterIP"]
    script = f"timeout 20 bash -c 'grep -q {server} </dev/tcp/{address}/80' && sleep {seconds}"
    template = pod_template(site, "job", HOST, ["bash", "-c", script])
    template["spec"]["restartPolicy"] = "Never"
    request_function(template)
    metadata = {"generateName": "job-", "namespace": SHOP}
    spec = {"backoffLimit": 0, "template": template}

    def start_job():
        if len(unfinished_jobs(site)) < _ACTIVE_JOBS:
            site.tenant.create({"apiVersion": "batch/v1", "kind": "Job", "metadata": metadata, "spec": spec})

    return repeating(start_job, seconds)
