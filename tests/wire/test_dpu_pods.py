"""`status` parses only part of each DPU's pod."""

import pytest

from dpu_operator.commands.status import dpu_pods
from dpu_operator.kube.errors import Unreachable
from dpu_operator.observe.scope import operand_pod
from tests.wire.scripted_server import responding

RUNNING = {
    "metadata": {"name": "a", "uid": "1", "labels": {"app": "ovnkube-node"}, "managedFields": [{"manager": "kubelet"}]},
    "spec": {"nodeName": "dpu-0", "containers": [{"name": "ovnkube"}]},
    "status": {"phase": "Running", "message": "ü", "containerStatuses": [{"name": "ovnkube", "restartCount": 2}]},
}
UNSCHEDULED = {"metadata": {"name": "b", "deletionTimestamp": "2026-05-20T11:00:00Z"}, "spec": {}}


def page(items, token=""):
    return responding(200, {"kind": "PodList", "metadata": {"continue": token}, "items": items})


async def test_pods_of_all_pages_equal_the_operators(server, cluster):
    server.on_list.extend([page([RUNNING], "second"), page(None, "third"), page([UNSCHEDULED])])
    found = await dpu_pods.read(cluster, "tenant-1")
    assert list(found.objects) == [operand_pod(RUNNING), operand_pod(UNSCHEDULED)]


@pytest.mark.parametrize("response", [page(["a"]), page([{}]), responding(200, b'{"kind": "PodL'), responding(200, {})])
async def test_malformed_page_is_not_an_empty_list(server, cluster, response):
    server.on_list.append(response)
    with pytest.raises(Unreachable):
        await dpu_pods.read(cluster, "tenant-1")
