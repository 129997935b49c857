"""The benchmark environment: the lab, the operator under its own ServiceAccount, the tenants and the floor.

All of them connect to the API servers directly. The lab's fault-injection proxy would add the same latency to both
sides and make every ratio look better than it is.
"""

import json
import os
import shutil
import sys
import tempfile
import time
from collections import Counter
from collections.abc import Callable
from contextlib import ExitStack
from pathlib import Path
from typing import Any, Self

from tools.bench import process
from tools.bench.sides import COPIES, Side
from tools.bench.trail import Trail, requests_in_window
from tools.lab.cluster import mco
from tools.lab.cluster.client import Object
from tools.lab.cluster.kubeconfig import Access
from tools.lab.kubelets import simulated_nodes
from tools.lab.lab import DPUS, POOL, Lab
from tools.lab.operator_run import namespace
from tools.lab.stage import CONFIG, Stage, config
from tools.lab.tenant.credentials import mint, printed
from tools.lab.tenant.tenant import NAMESPACE as OVN_NAMESPACE
from tools.programs.waiting import eventually

TENANT = "tenant-1"
"""The first tenant's namespace in the infra cluster."""
RESOURCE = "cluster"
"""The name of every OVNKubeConfig."""
FLOOR = "bench-floor"
"""The floor's namespace, in both clusters."""
WRITER = "bench-writer"
"""The namespace in which the floor repeats the writes of the operator's first reconcile."""
HOSTS = ("dpu-host-0", "dpu-host-1", "dpu-host-2")
TENANT_NODE = "dpu.openshift.io/tenant-node"


def say(text: str) -> None:
    """Print progress to standard error; standard output is reserved for the results."""
    print(f"bench: {time.strftime('%H:%M:%S')} {text}", file=sys.stderr, flush=True)


class Environment:
    """Context manager that starts and stops the lab with a running operator.

    With `many_nodes`, the control planes may use more memory.
    """

    def __init__(self, *, many_nodes: bool = False) -> None:
        self.folder = Path(tempfile.mkdtemp(prefix="dpu-bench-"))
        self.lab = Lab(self.folder / "lab")
        self.infra = self.lab.infra
        self.tenant = self.lab.tenant
        if many_nodes:
            self.infra.memory = self.tenant.memory = "6GiB"
        self.admin = self.infra.admin
        self.stage = Stage(self.lab, self.folder, env=_more_environment())
        self._end = ExitStack()

    def __enter__(self) -> Self:
        with ExitStack() as stack:
            stack.callback(shutil.rmtree, self.folder, ignore_errors=True)
            stack.enter_context(self.lab)
            stack.callback(self._stop_operator)
            say(f"both clusters are up ({max(self.lab.timings.steps.values()):.0f} s)")
            self.stage.install()
            account = self.stage.account
            account.write_kubeconfig(self.stage.kubeconfig, account.access(self.infra.direct_url))
            self.prepare_namespace(TENANT)
            for dpu, host in zip(DPUS, HOSTS, strict=True):
                self._map(dpu, host)
            self.stage.process.start()
            self._end = stack.pop_all()
        return self

    def __exit__(self, *_: object) -> None:
        self._end.close()

    @property
    def pid(self) -> int:
        """The operator's process ID. Raises RuntimeError if the operator has exited."""
        running = self.stage.process.process
        if running is None or not running.alive():
            raise RuntimeError(f"The operator has exited. {self.log_tail()}")
        return running.pid

    def keep_logs(self) -> None:
        """Copy the logs out of the environment's temporary directory, so that they survive a failure."""
        kept = Path(tempfile.gettempdir()) / "dpu-bench-logs"
        shutil.rmtree(kept, ignore_errors=True)
        for log in self.folder.rglob("*.log"):
            if log.name != "audit.log":
                place = kept / log.relative_to(self.folder)
                place.parent.mkdir(parents=True, exist_ok=True)
                shutil.copyfile(log, place)
        say(f"the logs are kept in {kept}")

    def log_tail(self) -> str:
        """Return the end of the operator's log, for error messages."""
        return f"The end of the operator's log:\n{self.stage.process.text()[-3000:]}"

    def close_idle_connections(self) -> None:
        """Close idle connections after a long wait. The API servers drop them after 90 s."""
        self.admin.close()
        self.tenant.admin.close()

    # -- tenants ------------------------------------------------------------------------------------------------

    def prepare_namespace(self, space: str) -> None:
        """Prepare a tenant's namespace in the infra cluster with everything except the OVNKubeConfig."""
        self.stage.tenant_namespace(space, self.lab.credentials.kubeconfig(server=self.tenant.direct_url))

    def add_tenant(self, number: int, **spec: object) -> str:
        """Add a namespace, a pool, a DPU and an OVNKubeConfig with this spec, all for the same tenant cluster."""
        space = f"tenant-{number}"
        label = {f"bench.invalid/{space}": ""}
        self.prepare_namespace(space)
        dpu = f"{space}-dpu"
        address = f"198.51.100.{100 + number}"
        simulated_nodes.add_nodes(self.admin, [simulated_nodes.dpu_node(dpu, address, label)])
        self._map(dpu, HOSTS[number % len(HOSTS)])
        self.admin.apply(mco.pool(space, {"matchLabels": label}, ["worker", space]))
        self.create(space, pool=space, **spec)
        return space

    def create(self, space: str = TENANT, *, pool: str = POOL, **spec: object) -> Object:
        """Create a tenant's OVNKubeConfig."""
        return self.admin.create(config(space, RESOURCE, poolName=pool, **spec))

    def resource(self, space: str = TENANT) -> Object | None:
        """Return a tenant's current OVNKubeConfig, or None."""
        return self.admin.find(CONFIG, RESOURCE, space)

    def ensure_tenant(self) -> None:
        """Create the first tenant's OVNKubeConfig if needed, and wait until it is serving."""
        if self.resource() is None:
            self.create()
        self.wait_served(TENANT)

    def wait_served(self, space: str, *, timeout: float = 90) -> None:
        """Wait until a tenant's objects are synced and its DPUs run them."""
        self.wait_true(space, ("TenantObjectsSynced", "OvnKubeReady", "MachineConfigApplied"), timeout=timeout)

    def wait_synced(self, space: str, *, timeout: float = 90) -> None:
        """Wait until a tenant's objects are synced."""
        self.wait_true(space, ("TenantObjectsSynced",), timeout=timeout)

    def wait_true(self, space: str, wanted: tuple[str, ...], *, timeout: float) -> None:
        """Wait until these conditions of a tenant are True."""

        def served() -> bool:
            _ = self.pid
            found = self.stage.conditions(space, RESOURCE)
            return all(found.get(each, {}).get("status") == "True" for each in wanted)

        def why() -> str:
            return f"Its conditions are {json.dumps(self.stage.conditions(space, RESOURCE))}. {self.log_tail()}"

        eventually(served, f"{', '.join(wanted)} of {space}", timeout=timeout, on_timeout=why)

    def _map(self, dpu: str, host: str) -> None:
        self.admin.patch("v1/Node", dpu, {"metadata": {"annotations": {TENANT_NODE: host}}})

    # -- the two sides ------------------------------------------------------------------------------------------

    def floor(self) -> process.Floor:
        """Start the copying floor, with the same source content as the operator, and wait for its first copies."""
        for cluster, verbs in ((self.tenant, ["get", "list", "watch"]), (self.infra, ["get", "create", "patch"])):
            namespace(cluster.admin, FLOOR)
            for item in _account(FLOOR, verbs):
                cluster.admin.apply(item)
        for name in COPIES:
            source = self.tenant.admin.get("v1/ConfigMap", name, OVN_NAMESPACE)
            metadata = {"name": name, "namespace": FLOOR}
            self.tenant.admin.apply({**source, "metadata": metadata})
        base = f"/api/v1/namespaces/{FLOOR}/configmaps"
        started = process.Floor(
            {
                "mode": "copy",
                "tenant": self._token(self.tenant.direct_url, self.tenant.authority.cert, tenant=True),
                "infra": self._token(self.infra.direct_url, self.infra.authority.cert, tenant=False),
                "watch": f"{base}?watch=true&timeoutSeconds=36000",
                "copies": {name: f"{base}/{copy}?fieldManager=bench&force=true" for name, copy in COPIES.items()},
            }
        )
        for copy in COPIES.values():
            eventually(lambda copy=copy: self.admin.find("v1/ConfigMap", copy, FLOOR), f"the floor's {copy}")  # type: ignore[misc]
        return started

    def writer(self) -> process.Floor:
        """Start the floor in `apply` mode, as a cluster administrator."""
        namespace(self.admin, WRITER)
        who = {"name": WRITER, "namespace": WRITER}
        self.admin.apply({"apiVersion": "v1", "kind": "ServiceAccount", "metadata": who})
        self.admin.apply(
            {
                "apiVersion": "rbac.authorization.k8s.io/v1",
                "kind": "ClusterRoleBinding",
                "metadata": {"name": WRITER},
                "roleRef": {"apiGroup": "rbac.authorization.k8s.io", "kind": "ClusterRole", "name": "cluster-admin"},
                "subjects": [{"kind": "ServiceAccount", **who}],
            }
        )
        token = mint(self.admin, WRITER, WRITER)
        access = Access(self.infra.direct_url, self.infra.authority.cert, token=token)
        return process.Floor({"mode": "apply", "infra": json.loads(access.kubeconfig())})

    def side(self, name: str) -> Side:
        """Return the measuring client for `operator` or `floor`."""
        user = ("dpu-bench", ("system:masters",))
        return Side(
            name,
            tenant=self.tenant.access(*user, direct=True),
            infra=self.infra.access(*user, direct=True),
            source_namespace=FLOOR if name == "floor" else OVN_NAMESPACE,
            copy_namespace=FLOOR if name == "floor" else TENANT,
        )

    def other_tenants_side(self) -> Side:
        """Add a resource whose OVN namespace is a copy of the tenant's, and return the client for its copies.

        Changes there restart no pod of the first resource. It has no host, so it takes no part in a hand-over.
        """
        space = "tenant-other"
        source = "other-ovn-kubernetes"
        admin = self.tenant.admin
        namespace(admin, source)
        for kind in ("v1/ConfigMap", "apps/v1/DaemonSet", "apps/v1/Deployment"):
            for item in admin.list(kind, OVN_NAMESPACE):
                annotations = item["metadata"].get("annotations", {})
                copy = item | {
                    "metadata": {"name": item["metadata"]["name"], "namespace": source, "annotations": annotations}
                }
                admin.apply(copy)
        for item in printed("", (), source):
            if item["metadata"].get("namespace") == source:
                admin.apply(item)
        self.prepare_namespace(space)
        self.admin.apply(mco.pool(space, {"matchLabels": {f"bench.invalid/{space}": ""}}, ["worker", space]))
        self.create(space, pool=space, tenantNamespace=source)
        self.wait_synced(space)
        tenant, infra = (
            each.access("dpu-bench", ("system:masters",), direct=True) for each in (self.tenant, self.infra)
        )
        return Side("operator", tenant=tenant, infra=infra, source_namespace=source, copy_namespace=space)

    # -- observation --------------------------------------------------------------------------------------------

    def trails(self) -> dict[str, tuple[Trail, str]]:
        """Return, for each cluster, an audit log reader that starts now and the operator's user name."""
        return {
            "infra": (Trail(self.infra.audit_log), self.stage.account.user),
            "tenant": (Trail(self.tenant.audit_log), self.lab.credentials.operator_user),
        }

    def request_counter(self) -> Callable[[], dict[str, int]]:
        """Return a function that counts the operator's requests to the infra cluster since its last call."""
        trail = Trail(self.infra.audit_log)
        user = self.stage.account.user

        def count() -> dict[str, int]:
            entries = requests_in_window(trail.read(), user, 0, time.time())
            return dict(Counter(f"{each.verb} {each.resource}" for each in entries).most_common())

        return count

    def owned(self, space: str) -> list[Object]:
        """Return the objects that the operator has created in a namespace."""
        kinds = ("v1/ConfigMap", "v1/Secret", "v1/ServiceAccount", "apps/v1/DaemonSet")
        found = [item for kind in kinds for item in self.admin.list(kind, space)]
        found += self.admin.list("rbac.authorization.k8s.io/v1/RoleBinding", space)
        return [item for item in found if "ownerReferences" in item["metadata"]]

    def _token(self, server: str, ca: str, *, tenant: bool) -> Any:
        admin = self.tenant.admin if tenant else self.admin
        return json.loads(Access(server, ca, token=mint(admin, FLOOR, FLOOR)).kubeconfig())

    def _stop_operator(self) -> None:
        if self.stage.process.alive():
            self.stage.process.terminate()


def _account(name: str, verbs: list[str]) -> list[Object]:
    """Return a ServiceAccount and RBAC that allow only these verbs on the ConfigMaps of its namespace."""
    meta = {"name": name, "namespace": name}
    group = "rbac.authorization.k8s.io"
    return [
        {"apiVersion": "v1", "kind": "ServiceAccount", "metadata": meta},
        {
            "apiVersion": f"{group}/v1",
            "kind": "Role",
            "metadata": meta,
            "rules": [{"apiGroups": [""], "resources": ["configmaps"], "verbs": verbs}],
        },
        {
            "apiVersion": f"{group}/v1",
            "kind": "RoleBinding",
            "metadata": meta,
            "roleRef": {"apiGroup": group, "kind": "Role", "name": name},
            "subjects": [{"kind": "ServiceAccount", "name": name, "namespace": name}],
        },
    ]


def _more_environment() -> dict[str, str]:
    """Return extra environment for the operator from `BENCH_OPERATOR_ENV` (`A=1,B=2`), for example to profile it."""
    pairs = os.environ.get("BENCH_OPERATOR_ENV", "")
    return dict(pair.split("=", 1) for pair in pairs.split(",") if "=" in pair)
