"""Pods on a host, as its kubelet and both ovnkubes leave them."""

import datetime as dt

from tests.unit.operator.example_world import NOW
from tools.lab.hosts.pod_functions import CONNECTED, STATUS, build_request

HOST = "dpu-host-0"


def waiting(name, *, host=HOST, kind="ReplicaSet", since=NOW - dt.timedelta(hours=1), sandbox="a", annotations=()):
    """Return a pod that waits for its DPU. Its controller has its name without the suffix. None drops an annotation."""
    notes = build_request(4, sandbox) | dict(annotations)
    owner = {"kind": kind, "name": name.rpartition("-")[0], "controller": True}
    scheduled = {"type": "PodScheduled", "status": "True", "lastTransitionTime": f"{since:%FT%TZ}"}
    return {
        "apiVersion": "v1",
        "kind": "Pod",
        "metadata": {
            "name": name,
            "namespace": "shop",
            "uid": f"uid-{name}",
            "labels": {},
            "annotations": {key: value for key, value in notes.items() if value is not None},
            "ownerReferences": [owner] if kind else [],
        },
        "spec": {"nodeName": host, "containers": [{"resources": {"requests": {"openshift.io/podvf": "1"}}}]},
        "status": {"phase": "Pending", "conditions": [scheduled]},
    }


def rejected(name, *, host=HOST, kind="ReplicaSet", annotations=(), **status):
    """Return a pod that was connected when its host lost power."""
    pod = waiting(name, host=host, kind=kind, annotations={STATUS: CONNECTED} | dict(annotations))
    return pod | {"status": {"phase": "Failed", "reason": "UnexpectedAdmissionError"} | status}
