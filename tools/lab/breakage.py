"""Fault injection for `dpu-lab break` and `dpu-lab repair`, with one function per kind of fault."""

import uuid
from dataclasses import dataclass

from tools.lab import operator_run
from tools.lab.cluster.client import annotations_of, name_of
from tools.lab.kubelets import faults
from tools.lab.lab import DPUS, POOL, Lab
from tools.programs.errors import LabError

TENANT_SPACE = "tenant-1"
TENANT_SECRET = "tenant-kubeconfig"
_DPU_FAULTS = {
    "cable": (faults.CABLE_PULLED, "The uplink of {node} has no link, so its host is cut off."),
    "power": (faults.NOT_READY, "{node} has no power, so its host is cut off. A repair boots it."),
    "agent": (faults.AGENT_STOPPED, "The agent on {node} has stopped. The operator reports that within five minutes."),
    "ovnkube": (faults.OVNKUBE_CRASHES, "ovnkube on {node} crashes at each start, so its host can't start pods."),
}
"""The annotation of each fault, and the message about it."""


@dataclass(frozen=True)
class Options:
    """Parameters of the faults."""

    milliseconds: int = 500
    seconds: float = 20
    node: str = DPUS[0]
    message: str = "broken by dpu-lab"


def break_api(lab: Lab, cluster: str, how: str, options: Options) -> str:
    """Cut, freeze or slow the connections to an API server, or restart it."""
    target = lab.infra if cluster == "infra" else lab.tenant
    if how == "restart":
        target.restart_api()
        return f"The {cluster} API server has restarted with its existing data and is ready."
    target.network().set(how, options.milliseconds)
    return {
        "cut": f"Connections to the {cluster} API are closed, and new ones are refused.",
        "freeze": f"Connections to the {cluster} API are accepted and stay open, but no data is forwarded.",
        "slow": f"Every chunk of data to and from the {cluster} API is delayed by {options.milliseconds} ms.",
    }[how] + " `dpu-lab kubectl` bypasses the fault and still works."


def break_credential(lab: Lab, how: str, options: Options) -> str:
    """Revoke the operator's tenant account, or give it a certificate that expires soon."""
    if how == "revoke":
        lab.credentials.revoke()
        return "The tenant's ServiceAccount is deleted; its tokens will be rejected within 10 s."
    publish_kubeconfig(lab, lab.credentials.certificate_kubeconfig(seconds=options.seconds))
    return f"The operator's kubeconfig now has a client certificate that expires in {options.seconds:g} s."


def break_ca(lab: Lab) -> str:
    """Serve the tenant API with a certificate from an untrusted CA."""
    lab.credentials.swap_ca()
    return "The tenant API now serves a certificate from an authority that no kubeconfig trusts."


def break_pool(lab: Lab, how: str, options: Options) -> str:
    """Make the simulated machine-config-operator stall, degrade a node, fail to render, or pause the pool."""
    match how:
        case "stall":
            lab.mco.stall(POOL)
            return f"The next update of the pool {POOL} starts on a node and never finishes."
        case "degrade":
            lab.mco.degrade(options.node, options.message)
            return f"The node {options.node} reports that it is Degraded: {options.message}."
        case "render-fail":
            lab.mco.render_fail(POOL, options.message)
            return f"The pool {POOL} can't be rendered: {options.message}."
        case _:
            lab.mco.pause(POOL)
            return f"The pool {POOL} is paused."


def break_dpu(lab: Lab, how: str, options: Options) -> str:
    """Pull a DPU's cable, cut its power, stop its agent, or make its ovnkube crash."""
    annotation, message = _DPU_FAULTS[how]
    lab.infra.admin.patch("v1/Node", options.node, {"metadata": {"annotations": {annotation: options.message}}})
    return message.format(node=options.node)


def _repair_dpus(lab: Lab) -> None:
    admin = lab.infra.admin
    cleared = {annotation: None for annotation, _ in _DPU_FAULTS.values()}
    for node in admin.list("v1/Node"):
        if faults.NOT_READY in annotations_of(node):
            boot = {"status": {"nodeInfo": {"bootID": str(uuid.uuid4())}}}
            admin.patch("v1/Node", name_of(node), boot, subresource="status")
        if cleared.keys() & annotations_of(node).keys():
            admin.patch("v1/Node", name_of(node), {"metadata": {"annotations": cleared}})


def publish_kubeconfig(lab: Lab, kubeconfig: str) -> None:
    """Write the operator's tenant kubeconfig to its file and, if it exists, to its Secret."""
    file = lab.tenant.folder / "operator.kubeconfig"
    file.touch(mode=0o600)
    file.write_text(kubeconfig)
    if lab.infra.admin.find("v1/Secret", TENANT_SECRET, TENANT_SPACE) is not None:
        operator_run.kubeconfig_secret(lab.infra.admin, TENANT_SPACE, kubeconfig, TENANT_SECRET)


def repair(lab: Lab, what: str) -> str:
    """Undo one kind of fault, or all faults."""

    def infra_api() -> None:
        lab.infra.network().set("pass")

    def tenant_api() -> None:
        lab.tenant.network().set("pass")

    def credential() -> None:
        publish_kubeconfig(lab, lab.credentials.restore())

    def authority() -> None:
        if lab.tenant.serving != "server":
            lab.credentials.swap_ca_back()

    def pool() -> None:
        lab.mco.resume()
        lab.mco.pause(POOL, paused=False)

    def dpu() -> None:
        _repair_dpus(lab)

    steps = {"infra-api": infra_api, "pool": pool, "dpu": dpu}
    if len(lab.clusters) > 1:
        steps |= {"tenant-api": tenant_api, "ca": authority, "credential": credential}
    if what != "all" and what not in steps:
        raise LabError(f"There is no {what} to repair in this lab.", f"Choose one of: {', '.join(steps)}, all.")
    for step in steps.values() if what == "all" else [steps[what]]:
        step()
    return "Everything is repaired." if what == "all" else f"{what} is repaired."
