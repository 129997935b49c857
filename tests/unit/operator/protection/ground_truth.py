"""The ground truth about a host and its DPU, and what their kubelets, agent and ovnkubes report of it.

Nothing here uses the operator's judgement. Each host reaches its API server through another port, so it stays Ready
without its DPU.
"""

import datetime as dt

from dpu_operator.model.fields import annotations_of, condition, creation_time, labels_of
from dpu_operator.model.kinds import CONFIG_MAP, LEASE, MACHINE_CONFIG, NODE, POD
from dpu_shared.node_report import REACHED, NodeReport, State
from tests.unit.operator.example_world import NOW, TENANT_NAMESPACE
from tests.unit.operator.hosts.hand_over_world import CONFIG_HASH, SHOP, mac_of, pod
from tests.unit.operator.hosts.unprepared_clusters import obj
from tests.unit.operator.waiting_pods import waiting
from tools.lab.cluster import mco, mco_rules
from tools.lab.hosts import neighbours, workers
from tools.lab.hosts.pod_functions import DETAILS

BOOT = 120
OVNKUBE_START = 20
FIRST_START = 150
"""Seconds that ovnkube needs after a DPU's boot."""
NODE_GRACE = 40
LEASE_DURATION = 40
LONG_AGO = -7200
UNSERVED = "dpu.openshift.io/unserved"

REAL_FAULTS = ("uplink", "power", "crash", "hang")
"""The DPU stops serving the host's pods. A hanging ovnkube stays ready, but renews no Lease."""
STUCK = "stuck"
"""ovnkube connects no new pod, but is ready and renews its Lease. Running pods keep their traffic."""
CNI_TIMEOUT = 120
SANDBOX_RETRY = 130
FALSE_ALARMS = ("lost infra", "clock behind", "clock ahead", "agent's DNS", "agent stopped")
"""The evidence is wrong or missing, and the pods keep their traffic."""


def stamp(seconds):
    return f"{NOW + dt.timedelta(seconds=seconds):%FT%TZ}"


def effects(node):
    return {taint["effect"] for taint in node["spec"].get("taints") or () if taint["key"] == UNSERVED}


def is_cordoned(node):
    return bool(node["spec"].get("unschedulable"))


def is_terminating(item):
    return "deletionTimestamp" in item["metadata"]


class Machine:
    """A host and the DPU in it."""

    def __init__(self, site, number, namespace):
        self.site = site
        self.number = number
        self.namespace = namespace
        self.host = f"dpu-host-{number}"
        self.dpu = f"dpu-{number}"
        self.faults = set()
        self.changed_at = LONG_AGO
        """When a fault last began or ended."""
        self.booted_at = LONG_AGO
        self.host_booted_at = LONG_AGO
        self.has_agent = True
        self.has_flows = True
        self.ovnkube_runs = True
        self.ovnkube_ready_at = LONG_AGO
        self.pod_name = ""
        self.host_needs_lease = site.has_leases
        self.stuck_since = None
        """When the pods arrived that now wait for the DPU."""
        self._heartbeat = 0
        self._report = None
        self._reported_at = LONG_AGO

    @property
    def node(self):
        return self.site.tenant.find(NODE, self.host)

    @property
    def dpu_node(self):
        return self.site.infra.find(NODE, self.dpu)

    @property
    def pod(self):
        return self.site.infra.find(POD, self.pod_name, self.namespace)

    @property
    def lease(self):
        return self.site.tenant.find(LEASE, f"ovn-dpu-{self.host}", TENANT_NAMESPACE)

    # The truth

    @property
    def dpu_is_up(self):
        return "power" not in self.faults and self.site.time >= self.booted_at

    @property
    def host_is_up(self):
        return "host's power" not in self.faults and self.site.time >= self.host_booted_at

    @property
    def reaches_infra(self):
        return self.dpu_is_up and "lost infra" not in self.faults and self.dpu_node is not None

    @property
    def uses_dpu(self):
        return workers.NETWORK_LABEL in labels_of(self.node)

    @property
    def has_switch(self):
        return annotations_of(self.node)[mco_rules.CURRENT].startswith("rendered-worker")

    @property
    def has_traffic(self):
        """Whether running pods are served. ovnkube's flows outlast a restart of its pod."""
        if not self.uses_dpu:
            return self.has_switch
        return self.has_flows and self.faults.isdisjoint(REAL_FAULTS)

    @property
    def starts_pods(self):
        if not (self.host_is_up and self.has_traffic):
            return False
        return not self.uses_dpu or (self.ovnkube_runs and STUCK not in self.faults and not self._rejects_pods())

    def _rejects_pods(self):
        """Follow `CheckStatus` in ovn-kubernetes' pkg/node/dpulease/manager.go."""
        return self.host_needs_lease and self.lease["spec"]["renewTime"] < stamp(self.site.time - LEASE_DURATION)

    # Changes

    def fail(self, fault):
        self.faults.add(fault)
        self.changed_at = self.site.time

    def repair(self):
        if "power" in self.faults:
            self.reboot_dpu()
        if "host's power" in self.faults:
            self.host_booted_at = self.site.time + BOOT
        self.faults.clear()
        self.changed_at = self.site.time

    def reboot_dpu(self):
        self.booted_at = self.site.time + BOOT
        self.ovnkube_ready_at = self.booted_at + FIRST_START

    def boot_into(self, configuration):
        self.reboot_dpu()
        self.has_agent = "dpu-agent" in str(self.site.infra.find(MACHINE_CONFIG, configuration))

    def start_host_ovnkube(self):
        """Create or renew the Lease once, as `EnsureLease` does."""
        if self.host_needs_lease and self.uses_dpu:
            self._renew(self.site.time)

    def tick(self):
        self._run_dpu()
        if self.dpu_node is not None:
            self._report_dpu()
        self._run_host()

    # The DPU

    @property
    def _clock_offset(self):
        return 200 * (("clock ahead" in self.faults) - ("clock behind" in self.faults))

    def _run_dpu(self):
        variables = self.site.infra.find(CONFIG_MAP, "ovnkube-node-env", self.namespace) or {}
        is_mapped = f"={self.host}\n" in variables.get("data", {}).get(self.dpu, "")
        can_run = self.dpu_is_up and self.has_agent and is_mapped and self.pod is not None
        self.ovnkube_runs = can_run and "crash" not in self.faults and self.site.time >= self.ovnkube_ready_at
        self.has_flows = self.dpu_is_up and self.uses_dpu and (self.has_flows or self.ovnkube_runs)
        renews = self.ovnkube_runs and "hang" not in self.faults and self.site.renews_leases(self.pod)
        if renews and self.site.time >= self.site.reconnected_at:
            self._renew(self.site.time + self._clock_offset)

    def _renew(self, time):
        acquired = self.lease["spec"]["acquireTime"] if self.lease else stamp(time)
        spec = {"acquireTime": acquired, "renewTime": stamp(time), "leaseDurationSeconds": LEASE_DURATION}
        self.site.tenant.put(obj(LEASE, f"ovn-dpu-{self.host}", TENANT_NAMESPACE, spec=spec))

    def _report_dpu(self):
        infra = self.site.infra
        if not self.reaches_infra:
            if self.site.time >= self._heartbeat + NODE_GRACE:
                self._set_ready(infra, self.dpu_node, "Unknown")
                self._set_ready(infra, self.pod, "False")
            return
        self._heartbeat = self.site.time
        infra.change(self.dpu_node, status={"nodeInfo": {"bootID": f"boot{self.booted_at}"}})
        self._set_ready(infra, self.dpu_node, "True")
        has_changed = self._set_ready(infra, self.pod, str(self.ovnkube_runs))
        if has_changed and ("crash" in self.faults or creation_time(self.pod) < stamp(self.booted_at)):
            infra.change(self.pod, status={"containerStatuses": [{"name": "ovnkube-controller", "restartCount": 1}]})
        if self.has_agent and "agent stopped" not in self.faults:
            self._run_agent()

    def _run_agent(self):
        fields = {
            "state": State.DEGRADED if "uplink" in self.faults else State.READY,
            "cuts_host_off": "uplink" in self.faults,
            "boot_id": f"boot{self.booted_at}",
            "tenant_api": "The name can't be resolved." if "agent's DNS" in self.faults else REACHED,
            "clock_offset": self._clock_offset,
        }
        if fields == self._report and self.site.time < self._reported_at + 60:
            return
        self._report = fields
        self._reported_at = self.site.time
        time = NOW + dt.timedelta(seconds=self.site.time + self._clock_offset)
        report = NodeReport(config_hash=CONFIG_HASH, time=time, host_pf_macs=(mac_of(self.number),), **fields)
        self.site.infra.change(self.dpu_node, metadata={"annotations": report.to_annotations()})

    # The host

    def _run_host(self):
        tenant = self.site.tenant
        if not self.host_is_up:
            self._set_ready(tenant, self.node, "Unknown")
            return
        self._run_daemon()
        has_plugin = self.uses_dpu != self.has_switch
        self._set_ready(tenant, self.node, str(has_plugin))
        app = neighbours.ON_HOST if self.uses_dpu else neighbours.FULL
        own = tenant.find(POD, f"{app}-{self.host}", TENANT_NAMESPACE)
        if own is None:
            own = neighbours.ovnkube_pod(self.site.tenant_api, self.node)
            self.start_host_ovnkube()
        self._set_ready(tenant, own, str(has_plugin))
        self._run_workload()
        self._run_new_pods()

    def _run_daemon(self):
        """Reboot into the configuration that a hand-over or take-back has assigned."""
        notes = annotations_of(self.node)
        if notes[mco_rules.STATE] == "Working":
            done = mco.done(notes[mco_rules.DESIRED])
            self.site.tenant.change(self.node, metadata={"annotations": done}, spec={"unschedulable": None})
        elif notes[mco_rules.CURRENT] != notes[mco_rules.DESIRED]:
            self.site.tenant.change(self.node, metadata={"annotations": {mco_rules.STATE: "Working"}})
            self.host_booted_at = self.site.time + BOOT

    def _run_workload(self):
        workload = self.site.tenant.find(POD, f"web-{self.number}", SHOP)
        is_moved = annotations_of(self.node).get("dpu.openshift.io/host-state") in ("HandingOver", "TakingBack")
        if workload is None:
            if self.starts_pods and not (is_cordoned(self.node) or effects(self.node) or is_moved):
                self.site.tenant.put(pod(f"web-{self.number}", node=self.host))
        elif is_terminating(workload) or "NoExecute" in effects(self.node):
            self.site.tenant.discard(workload)

    def _run_new_pods(self):
        """Let two workloads wait for a stuck DPU. A closed host gets no further pods."""
        tenant = self.site.tenant
        names = [f"{workload}-{self.number}" for workload in ("cart", "search")]
        is_stuck = STUCK in self.faults and self.uses_dpu
        if self.stuck_since is None:
            if not is_stuck or is_cordoned(self.node) or effects(self.node):
                return
            self.stuck_since = self.site.time
        pods = [each for name in names if (each := tenant.find(POD, name, SHOP))]
        if not is_stuck or any(map(is_terminating, pods)):
            for each in pods:
                tenant.discard(each)
            self.stuck_since = None
            return
        attempt, waited = divmod(self.site.time - self.stuck_since, SANDBOX_RETRY)
        notes = {DETAILS: None} if waited >= CNI_TIMEOUT else {}
        since = NOW + dt.timedelta(seconds=self.stuck_since)
        for name in names:
            tenant.put(waiting(name, host=self.host, since=since, sandbox=str(attempt), annotations=notes))

    def _set_ready(self, server, item, status):
        """Return whether the Ready condition of a Node or pod has changed."""
        if item is None or (condition(item, "Ready") or {}).get("status") == status:
            return False
        ready = {"type": "Ready", "status": status, "lastTransitionTime": stamp(self.site.event_time)}
        server.change(item, status={"conditions": [ready]})
        return True
