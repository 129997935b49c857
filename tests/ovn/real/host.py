"""A worker with a DPU. It reports to the tenant what `dpu-operator hosts` waits for, and really reboots."""

from tests.ovn.real.worker import DPU_HOST, Worker
from tools.lab.cluster import mco, mco_rules
from tools.lab.cluster.client import annotations_of
from tools.lab.hosts import neighbours, sriov_operator
from tools.lab.kubelets import kubelet


class Host(Worker):
    """A worker with a DPU, for which the lab simulates the machine-config-operator and the SR-IOV operator."""

    def __init__(self, folder, cluster, router, name, address, dpu):  # noqa: PLR0917 - Worker's arguments plus the DPU
        super().__init__(folder, cluster, router, name, address, card=dpu.card)
        self._dpu = dpu

    def sync(self):
        self._reboot_if_drained()
        try:
            super().sync()
        finally:
            self._report()

    def _reboot_if_drained(self):
        """Finish an update as the machine-config-daemon does."""
        tenant = self._cluster.tenant
        node = tenant.get("v1/Node", self.name)
        notes = annotations_of(node)
        if notes.get(mco_rules.STATE) == "Working" and notes[mco_rules.DRAINED] == notes[mco_rules.DRAIN]:
            self.boot(open_vswitch=neighbours.has_switch(tenant, node, mco_rules.DESIRED))
            self._report()
            done = {"metadata": {"annotations": mco.done(notes[mco_rules.DESIRED])}, "spec": {"unschedulable": None}}
            tenant.patch("v1/Node", self.name, done)

    def _report(self):
        tenant = self._cluster.tenant
        node = tenant.get("v1/Node", self.name)
        pod = neighbours.ovnkube_pod(tenant, node)
        on_dpu = pod["metadata"]["labels"]["app"] == neighbours.ON_HOST
        ready = bool(self.mode) and (self.mode == DPU_HOST) == on_dpu and self.is_ready(self.mode)
        gated = sriov_operator.render_device_plugin(tenant)
        reaches_services = self._dpu.ready if on_dpu else ready
        devices = sriov_operator.run_device_plugin(tenant, node, gated=gated, reaches_services=reaches_services)
        kubelet.report_pod(tenant, pod, None if ready else kubelet.Failure("ovnkube has not written its CNI file"))
        kubelet.report_node(tenant, node, "" if ready else neighbours.NO_NETWORK, devices)
