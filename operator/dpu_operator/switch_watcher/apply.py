"""Carries out the steps of a plan."""

import json
import logging

from .model import RELEASED, ClearHostTag, DeleteReleasedPort, PinHostMac, ReleasePort, RetryWaitingPods, SwitchStep
from .programs import run
from .waiting_pods import retry_waiting_pods

logger = logging.getLogger(__name__)


def apply_step(step: SwitchStep) -> None:
    if isinstance(step, ReleasePort):
        logger.info("Releasing %s, because the pod %s has finished.", step.name, step.port.iface_id)
        change = ("set", "Interface", step.name, f"external_ids:iface-id={RELEASED}")
        _change_if(step.name, "sandbox", step.port.sandbox, *change)
    elif isinstance(step, DeleteReleasedPort):
        _change_if(step.name, "iface-id", RELEASED, "del-port", step.name)
    elif isinstance(step, RetryWaitingPods):
        retry_waiting_pods(step.tenant_node)
    elif isinstance(step, PinHostMac):
        logger.info("Pinning the host's MAC address %s to %s.", step.entry.mac, step.host_port)
        run("ovs-appctl", "fdb/add", step.bridge, step.host_port, step.entry.vlan, step.entry.mac)
    elif isinstance(step, ClearHostTag):
        run("ovs-vsctl", "--no-wait", "clear", "Port", step.host_port, "tag")
    else:
        run("ovn-nbctl", "--if-exists", "clear", "Logical_Switch_Port", step.logical_port, "tag", "tag_request")


def _change_if(interface: str, key: str, value: str, *change: str) -> None:
    """Make the change only if the interface still has that external ID. ovnkube may have given it to the next pod."""
    condition = ("wait-until", "Interface", interface, f"external_ids:{key}={json.dumps(value)}")
    # `get` makes the server verify the column within the transaction.
    verification = ("get", "Interface", interface, "external_ids")
    run("ovs-vsctl", "--timeout=2", "--no-wait", *condition, "--", *verification, "--", *change)
