"""Simulate a tenant's upgrade, rollback or MTU migration by changing its objects as its network operator would.

See shouldUpdateOVNKonUpgrade in pkg/network/ovn_kubernetes.go of openshift/cluster-network-operator. An upgrade updates
the nodes first and the control plane last; a rollback updates the control plane first. ovnkube-node-dpu-host is never
held back.
"""

import re
from dataclasses import dataclass

from tools.lab.cluster.client import Client, Object
from tools.lab.tenant.tenant import NAMESPACE

RELEASE = "release.openshift.io/version"
DAEMON_SET = "apps/v1/DaemonSet"
DEPLOYMENT = "apps/v1/Deployment"
CLUSTER_VERSION = "config.openshift.io/v1/ClusterVersion"
NETWORK = "operator.openshift.io/v1/Network"


@dataclass(frozen=True)
class NetworkOperator:
    """Simulates the tenant's network operator."""

    admin: Client

    def aim(self, release: str) -> None:
        """Set the cluster's desired release."""
        self.admin.patch(
            CLUSTER_VERSION, "version", {"status": {"desired": {"version": release}}}, subresource="status"
        )

    def hosts(self, release: str) -> None:
        """Move the DaemonSet of the DPU hosts to the release."""
        self._annotate(DAEMON_SET, "ovnkube-node-dpu-host", release)

    def nodes(self, release: str, *, done: bool = True) -> None:
        """Move the DaemonSet of the other nodes to the release. Unless `done`, its rollout is incomplete."""
        written = self._annotate(DAEMON_SET, "ovnkube-node", release)
        wanted = written["status"]["desiredNumberScheduled"]
        self._status(DAEMON_SET, "ovnkube-node", {"updatedNumberScheduled": wanted if done else 1}, written)

    def control_plane(self, release: str, *, done: bool = True) -> None:
        """Move ovnkube-control-plane to the release. Unless `done`, its rollout is incomplete."""
        written = self._annotate(DEPLOYMENT, "ovnkube-control-plane", release)
        self._status(DEPLOYMENT, "ovnkube-control-plane", {"updatedReplicas": 2 if done else 1}, written)

    def render_mtu(self) -> None:
        """Write the Network's MTU to ovnkube.conf. In a migration, routes keep the smaller of its two values.

        See renderOVNKubernetes in the same upstream file.
        """
        spec = self.admin.get(NETWORK, "cluster")["spec"]
        if migration := spec.get("migration", {}).get("mtu", {}).get("network"):
            lines = f'mtu="{max(migration.values())}"\nroutable-mtu="{min(migration.values())}"'
        else:
            lines = f'mtu="{spec["defaultNetwork"]["ovnKubernetesConfig"]["mtu"]}"'
        text = self.admin.get("v1/ConfigMap", "ovnkube-config", NAMESPACE)["data"]["ovnkube.conf"]
        data = {"ovnkube.conf": re.sub(r"(?m)^mtu=.*(\nroutable-mtu=.*)?", lines, text)}
        self.admin.patch("v1/ConfigMap", "ovnkube-config", {"data": data}, NAMESPACE)

    def _annotate(self, kind: str, name: str, release: str) -> Object:
        return self.admin.patch(kind, name, {"metadata": {"annotations": {RELEASE: release}}}, NAMESPACE)

    def _status(self, kind: str, name: str, status: Object, written: Object) -> None:
        seen = {"observedGeneration": written["metadata"]["generation"]}
        self.admin.patch(kind, name, {"status": status | seen}, NAMESPACE, "status")
