"""A stand-in for the client pods of a verification. Simulated pods send no packets, so one that starts also passes."""

import json
from collections.abc import Mapping

from dpu_operator.hosts.verify.probe_objects import CONTAINER, HOST_CLIENT, LABEL, WORKER_CLIENT
from tools.lab.cluster.client import Client, Object, name_of, namespace_of


def step(tenant: Client, errors: Mapping[str, str] | None = None) -> None:
    """Complete each client pod that runs. `errors` has the message of each check that is to fail."""
    for pod in tenant.list("v1/Pod", labels=LABEL):
        is_client = pod["metadata"]["labels"][LABEL] in (HOST_CLIENT, WORKER_CLIENT)
        if is_client and pod["status"]["phase"] == "Running":
            patch = {"status": _final_status(pod, errors or {})}
            tenant.patch("v1/Pod", name_of(pod), patch, namespace_of(pod), "status")


def _final_status(pod: Object, errors: Mapping[str, str]) -> Object:
    command = pod["spec"]["containers"][0]["command"]
    checks = json.loads(command[command.index("check") + 1])
    results = {name: {"error": errors[name]} if errors.get(name) else {} for name in checks}
    state = {"terminated": {"exitCode": 0, "message": json.dumps(results)}}
    container = {"name": CONTAINER, "state": state, "ready": False, "restartCount": 0, "image": "i", "imageID": ""}
    return {"phase": "Succeeded", "containerStatuses": [container]}
