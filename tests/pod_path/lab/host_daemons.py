"""Stand-ins for the daemons of two operators on the host. Like those, they act only while the host has a network."""

import json
import socket

from tests.pod_path.lab import manifests
from tools.lab.cluster import mco, mco_rules
from tools.lab.cluster.client import annotations_of, name_of
from tools.lab.hosts import neighbours, sriov_operator
from tools.lab.hosts.workers import SRIOV

_KUBELET_PORT = 10250
_PLUGIN_LABEL = "sriovnetwork.openshift.io/device-plugin"


class HostDaemons:
    def __init__(self, tenant, host, card, device_plugin):
        self._tenant = tenant
        self._host = host
        self._card = card
        self._image = device_plugin.reference
        self._resources = None
        self._booted_config = ""

    def sync(self):
        node = self._tenant.get("v1/Node", self._host.name)
        if self._is_online(node):
            self._configure_functions(node)
            self._update_machine(node)

    def _is_online(self, node):
        try:
            socket.create_connection((self._host.address, _KUBELET_PORT), timeout=1).close()
            boot_id = self._host.path("/run/boot_id").read_text().strip()
        except OSError:
            return False
        return node["status"]["nodeInfo"]["bootID"] == boot_id

    def _update_machine(self, node):
        """Finish an update of a drained host, as the machine-config-daemon does."""
        notes = annotations_of(node)
        if notes.get(mco_rules.STATE) != "Working" or notes[mco_rules.DRAINED] != notes[mco_rules.DRAIN]:
            return
        desired = notes[mco_rules.DESIRED]
        if self._booted_config != desired:
            self._host.reboot(open_vswitch=neighbours.has_switch(self._tenant, node, mco_rules.DESIRED))
            self._booted_config = desired
            return
        done = {"metadata": {"annotations": mco.done(desired)}, "spec": {"unschedulable": None}}
        self._tenant.patch("v1/Node", self._host.name, done)

    def _configure_functions(self, node):
        """Create missing functions, and then restart the device plugin, which looks for them only at its start.

        See `apply` and `restartDevicePluginPod` in sriov-network-operator's pkg/daemon/daemon.go.
        """
        labels = node["metadata"]["labels"]
        policies = [each["spec"] for each in self._tenant.list(sriov_operator.POLICY)]
        resources = [_resource(each) for each in policies if each["nodeSelector"].items() <= labels.items()]
        lacks_functions = resources and not self._card.has_functions
        if resources == self._resources and not lacks_functions:
            return
        if lacks_functions:
            self._card.create_functions()
        config = json.dumps({"resourceList": resources})
        for item in manifests.render("device-plugin", device_plugin=self._image, config=config):
            self._tenant.apply(item)
        for pod in self._tenant.list("v1/Pod", SRIOV):
            self._tenant.delete("v1/Pod", name_of(pod), SRIOV)
        label = {_PLUGIN_LABEL: "Enabled" if resources else "Disabled"}
        self._tenant.patch("v1/Node", self._host.name, {"metadata": {"labels": label}})
        self._resources = resources


def _resource(policy):
    """Return the device plugin's entry for a policy."""
    selector = policy["nicSelector"]
    selectors = {"vendors": [selector["vendor"]], "pfNames": selector["pfNames"]}
    return {"resourceName": policy["resourceName"], "selectors": selectors}
