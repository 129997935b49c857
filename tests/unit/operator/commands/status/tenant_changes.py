"""Changes to the first tenant of `status_rig.Clusters`, as its operator would report them."""

from dpu_operator.model.kinds import NODE, OVN_KUBE_CONFIG
from dpu_operator.model.objects import Ref
from dpu_operator.plan.nodes.host_label import DPU_HOST_LABEL
from tests.unit.operator.commands.status.status_rig import Clusters, patch_host

SPACE = "tenant-1"
CONFIG = Ref(OVN_KUBE_CONFIG, SPACE, "cluster")
HOST = "dpu-host-1"


class Site(Clusters):
    """The operator has reported on the current generation."""

    def __init__(self, monkeypatch):
        super().__init__(monkeypatch)
        self.acknowledge()

    @property
    def config(self):
        return self.infra.objects[CONFIG]

    def acknowledge(self):
        self.config["status"]["observedGeneration"] = self.config["metadata"]["generation"]

    def condition(self, kind, status, reason, message="The cause."):
        others = [each for each in self.config["status"]["conditions"] if each["type"] != kind]
        added = {"type": kind, "status": status, "reason": reason, "message": message}
        self.config["status"]["conditions"] = [*others, added | {"lastTransitionTime": "2026-05-20T11:00:00Z"}]

    def rollout(self, reason, *pending, names=(HOST,)):
        """Report `spec.hosts`. Each pending host is a name, a reason and a message."""
        self.config["spec"]["hosts"] = {"names": list(names)}
        entries = [dict(zip(("name", "reason", "message"), each, strict=True), action="HandOver") for each in pending]
        self.config["status"]["hosts"] = {"total": len(names), "done": len(names) - len(pending), "pending": entries}
        self.condition("HostsRolledOut", "True" if reason == "HostsMoved" else "False", reason)

    def own_network(self, **spec):
        patch_host(self, SPACE, {"metadata": {"labels": {DPU_HOST_LABEL: None}}, "spec": spec})
        self.condition("NodesMapped", "False", "TenantNodeNotLabelled")

    def mistype(self):
        self.own_network()
        self.rollout("HostAwaitsDpu", ("dpu-host1", "HostNotFound", "The tenant has no node."), names=["dpu-host1"])

    def lack_host(self):
        """Both the mapping and `spec.hosts` name a host that has not joined."""
        del self.tenant(SPACE).objects[Ref(NODE, None, HOST)]
        self.condition("NodesMapped", "False", "TenantNodeUnknown")
        self.condition("Degraded", "True", "TenantNodeUnknown")
        self.rollout("HostAwaitsDpu", (HOST, "HostNotFound", "The tenant has no node."))

    def cordon(self):
        self.own_network(unschedulable=True)
        self.rollout("HostCordoned", (HOST, "HostCordoned", f"{HOST} is cordoned."))

    def agent(self, state, message):
        report = {"dpu.openshift.io/agent-state": state, "dpu.openshift.io/agent-message": message}
        self.edit(Ref(NODE, None, f"{SPACE}-dpu-1"), lambda node: node["metadata"]["annotations"].update(report))
