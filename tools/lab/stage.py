"""Install and run the operator in a lab as a user would: account, RBAC, tenant namespace, process and resource."""

import dataclasses
import json
import sys
from collections.abc import Callable, Mapping, Sequence
from pathlib import Path

from tools import yamlfiles
from tools.lab import operator_run
from tools.lab.cluster.client import Object
from tools.lab.lab import POOL, Lab
from tools.lab.tenant.credentials import PODS
from tools.programs import directories
from tools.programs.waiting import eventually

CHARTS = directories.REPOSITORY / "charts" / "dpu-network-operator"
AGENT_IMAGE = "registry.example.com/dpu-network-operator/dpu-agent@sha256:" + "a9" * 32
INFRA_OVNKUBE = directories.REPOSITORY / "operator/dpu_operator/examples/infra/daemonset-ovnkube-node.yaml"
CONFIG = "dpu.openshift.io/v1/OVNKubeConfig"
TENANT_ROLE = "dpu-network-operator-tenant"

# The Secrets with a tenant's two kubeconfigs: the operator's and the DPUs'.
SECRET = "tenant-kubeconfig"
PODS_SECRET = "tenant-kubeconfig-dpus"


def manifests(chart: Path = CHARTS) -> list[Path]:
    """Return the CRD and RBAC files that the chart and the bundle also use."""
    return sorted([*(chart / "crd").glob("*.yaml"), *(chart / "rbac").glob("*.yaml")])


def policies() -> list[Path]:
    """Return the admission policy and NetworkPolicy files, which the bundle cannot contain."""
    return sorted((CHARTS / "policies").glob("*.yaml"))


def argv(kubeconfig: Path, *options: str) -> list[str]:
    """Return the operator's command line."""
    return [sys.executable, "-m", "dpu_operator.cli", "run", "--kubeconfig", str(kubeconfig), *options]


def config(namespace: str = "tenant-1", name: str = "cluster", **spec: object) -> Object:
    """Return an OVNKubeConfig."""
    return {
        "apiVersion": "dpu.openshift.io/v1",
        "kind": "OVNKubeConfig",
        "metadata": {"name": name, "namespace": namespace},
        "spec": {"kubeConfigFile": SECRET, "nodeKubeConfigFile": PODS_SECRET, "poolName": POOL, **spec},
    }


@dataclasses.dataclass
class Stage:
    """A lab with an operator that can be started, killed and inspected."""

    lab: Lab
    folder: Path
    detach: bool = False
    options: Sequence[str] = ()
    env: Mapping[str, str] = dataclasses.field(default_factory=dict)

    def __post_init__(self) -> None:
        self.account = operator_run.Account(self.lab.infra)
        self.kubeconfig = self.folder / "operator.kubeconfig"
        self.process = operator_run.OperatorProcess(
            argv(self.kubeconfig, *self.options),
            self.folder,
            {"RELATED_IMAGE_AGENT": AGENT_IMAGE, **operator_run.operator_environment(), **self.env},
            detach=self.detach,
        )

    def install(self) -> None:
        """Install the CRD, RBAC and policies, and write the operator's kubeconfig.

        Also create the infra cluster's own ovnkube-node, which its network operator would create on a real cluster.
        """
        admin = self.lab.infra.admin
        for name in ("openshift-ovn-kubernetes", "openshift-config"):
            operator_run.namespace(admin, name)
        admin.apply(yamlfiles.everything(INFRA_OVNKUBE)[0])
        self.account.install([*manifests(), *policies()])
        self.account.write_kubeconfig(self.kubeconfig)

    def tenant_namespace(self, name: str = "tenant-1", kubeconfig: str | None = None) -> None:
        """Create a tenant's namespace with its labels, the operator's RoleBinding and both kubeconfigs."""
        admin = self.lab.infra.admin
        operator_run.namespace(admin, name)
        admin.apply(
            {
                "apiVersion": "rbac.authorization.k8s.io/v1",
                "kind": "RoleBinding",
                "metadata": {"name": TENANT_ROLE, "namespace": name},
                "roleRef": {"apiGroup": "rbac.authorization.k8s.io", "kind": "ClusterRole", "name": TENANT_ROLE},
                "subjects": [
                    {"kind": "ServiceAccount", "name": self.account.name, "namespace": self.account.namespace}
                ],
            }
        )
        self.kubeconfigs(name, kubeconfig)

    def kubeconfigs(self, namespace: str = "tenant-1", kubeconfig: str | None = None) -> None:
        """Write both kubeconfig Secrets. If `kubeconfig` is given, it replaces the operator's."""
        admin = self.lab.infra.admin
        credentials = self.lab.credentials
        operator_run.kubeconfig_secret(admin, namespace, kubeconfig or credentials.kept_kubeconfig(), SECRET)
        operator_run.kubeconfig_secret(admin, namespace, credentials.kept_kubeconfig(PODS), PODS_SECRET)

    def resource(self, namespace: str = "tenant-1", name: str = "cluster") -> Object:
        """Return the current OVNKubeConfig."""
        return self.lab.infra.admin.get(CONFIG, name, namespace)

    def conditions(self, namespace: str = "tenant-1", name: str = "cluster") -> dict[str, Object]:
        """Return the OVNKubeConfig's conditions by type."""
        status = self.resource(namespace, name).get("status") or {}
        return {each["type"]: each for each in status.get("conditions") or []}

    def wait_condition(
        self,
        kind: str,
        status: str,
        *,
        reason: str | None = None,
        contains: str = "",
        namespace: str = "tenant-1",
        name: str = "cluster",
        timeout: float = 30,
    ) -> Object:
        """Wait until a condition has this status and, if given, this reason and message text. Return the condition."""
        found: dict[str, Object] = {}

        def holds() -> bool:
            found.update(self.conditions(namespace, name))
            now = found.get(kind, {})
            matches = now.get("status") == status and (reason is None or now.get("reason") == reason)
            return matches and contains in now["message"]

        try:
            eventually(
                holds, f"{kind} to be {status} ({reason or 'for any reason'}) {contains}".rstrip(), timeout=timeout
            )
        except Exception as error:
            error.add_note(json.dumps(found.get(kind), indent=1))
            error.add_note(self.process.text()[-4000:])
            raise
        return found[kind]

    def wait(self, condition: Callable[[], object], what: str, timeout: float = 30) -> None:
        """Wait for any condition. On timeout, the error includes the end of the operator's log."""
        try:
            eventually(condition, what, timeout=timeout)
        except Exception as error:
            error.add_note(self.process.text()[-4000:])
            raise
