"""Counts the flows of a pod in the datapath of its host's DPU."""

import json
import re

from dpu_operator.hosts.verify.diagnosis import Flows
from dpu_operator.kube import output
from dpu_operator.kube.client import Cluster, ClusterError
from dpu_operator.model.fields import dig, name_of, text_at
from dpu_operator.model.kinds import POD, Obj
from dpu_operator.model.objects import Ref
from dpu_operator.observe.scope import OPERAND_SELECTOR

CONTAINER = "ovn-controller"
SCRIPT = """\
set -e
target=/var/run/openvswitch/ovs-vswitchd.$(cat /var/run/openvswitch/ovs-vswitchd.pid).ctl
for type in all offloaded; do
  flows=$(ovs-appctl --timeout=20 --target="$target" dpctl/dump-flows "type=$type")
  grep -cF "$1" <<<"$flows" || true
done
"""
"""Prints two numbers. A DPU can have hundreds of thousands of flows, so they are filtered there."""
_MAC = re.compile(r"[0-9a-f]{2}(:[0-9a-f]{2}){5}")


async def count(infra: Cluster, namespace: str, dpu: str, pod: Obj) -> Flows:
    """Count the flows that match the MAC address of a tenant's pod. A failure is part of the result."""
    mac = mac_address(pod)
    if not mac:
        return Flows(problem="The pod's annotation k8s.ovn.org/pod-networks has no MAC address.")
    try:
        running, _ = await infra.list(POD, namespace, label_selector=OPERAND_SELECTOR, on_node=dpu)
        if not running:
            return Flows(problem=f"{dpu} has no ovnkube-node pod.")
        ref = Ref(POD, namespace, name_of(running[0]))
        command = ("bash", "-c", SCRIPT, "bash", mac)
        printed = await output.run(infra, ref, CONTAINER, command, output.OutputLimits(limit=100, timeout=60))
    except ClusterError as error:
        # The message can quote the request's URL, which contains the whole script.
        return Flows(problem=f"The flows on {dpu} can't be read: {str(error).partition('?')[0]}.")
    counts = re.fullmatch(rb"(\d+)\n(\d+)\n", printed)
    if counts is None:
        return Flows(problem=f"Open vSwitch on {dpu} did not list its flows.")
    return Flows(total=max(int(counts[1]), int(counts[2])), offloaded=int(counts[2]))


def mac_address(pod: Obj) -> str:
    """Return the MAC address that ovnkube has given a pod, or an empty string."""
    try:
        networks = json.loads(text_at(pod, "metadata", "annotations", "k8s.ovn.org/pod-networks"))
    except ValueError:
        return ""
    mac = str(dig(networks, "default", "mac_address")).lower()
    return mac if _MAC.fullmatch(mac) else ""
