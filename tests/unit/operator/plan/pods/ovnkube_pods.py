"""A DPU's ovnkube pod of a given age and revision."""

import datetime as dt

from tests.unit.operator.example_world import NOW


def pod(dpu, *, age, ready=False, revision=""):
    since = (NOW - dt.timedelta(seconds=age)).isoformat().replace("+00:00", "Z")
    labels = {"pod-template-generation": revision} if revision else {}
    return {
        "metadata": {"name": f"pod-{dpu}", "creationTimestamp": since, "labels": labels},
        "spec": {"nodeName": dpu},
        "status": {
            "conditions": [{"type": "Ready", "status": str(ready), "lastTransitionTime": since}],
            "containerStatuses": [{"name": "ovnkube-controller", "ready": ready, "state": {"running": {}}}],
        },
    }
