"""One control plane: etcd and kube-apiserver, plus kube-controller-manager and kube-scheduler for the infra cluster.

These components connect to the API server directly. Kubeconfigs that the lab hands out go through its proxy, so that a
client's network can be broken without breaking the cluster.
"""

import json
import os
import sys
import urllib.request
from collections.abc import Callable
from dataclasses import asdict, dataclass
from pathlib import Path

from tools.lab.cluster import pki
from tools.lab.cluster.client import Client
from tools.lab.cluster.kubeconfig import Access
from tools.lab.cluster.proxy import Proxy, ProxyRemote, ProxyThread
from tools.programs import binaries, directories, processes
from tools.programs.errors import LabError
from tools.programs.ports import free_port
from tools.programs.waiting import eventually

_SERVICES = "10.96.0.0/16"
_API_SERVICE = "10.96.0.1"
"""The address of the Service `kubernetes`."""
ADMISSION_PLUGINS = (
    "NodeRestriction",
    "OwnerReferencesPermissionEnforcement",
    "PodNodeSelector",
    "PodTolerationRestriction",
)
"""The plugins of Kubernetes that OpenShift runs in addition to the default ones, of which it disables none.

See `enable-admission-plugins` in cluster-kube-apiserver-operator, bindata/assets/config/defaultconfig.yaml. The lab
lacks OpenShift's own plugins, and PersistentVolumeLabel, which older releases list and Kubernetes has removed.

PodSecurity runs, but keeps the default level `privileged`. OpenShift's `restricted` relies on two things that the lab
lacks: SCC admission fills in a pod's security context, and a controller labels each namespace.
"""
AUDIT_POLICY = {
    "apiVersion": "audit.k8s.io/v1",
    "kind": "Policy",
    "omitStages": ["RequestReceived"],
    "rules": [
        {"level": "None", "nonResourceURLs": ["/healthz*", "/readyz*", "/livez*", "/metrics"]},
        {"level": "Metadata"},
    ],
}


@dataclass(frozen=True)
class Ports:
    """The loopback ports of a cluster."""

    proxy: int
    api: int
    etcd: int
    etcd_peer: int
    controllers: int
    scheduler: int
    kubelets: int

    @classmethod
    def choose(cls) -> "Ports":
        """Allocate a free port for each component."""
        return cls(*(free_port() for _ in range(7)))


def _etcd_feature_gates() -> list[str]:
    """Return the API server's options for an etcd that cannot report its progress on request.

    The API server detects such an etcd, and then reads consistent lists from it instead of from its cache. But it still
    accepts streamed lists, only to fail them: see `Watch` in k8s.io/apiserver, pkg/storage/cacher/cacher.go.
    """
    if binaries.version("etcd", binaries.path("etcd")) >= binaries.ETCD_WITH_PROGRESS_REQUESTS:
        return []
    return ["--feature-gates=WatchList=false"]


class ControlPlane:
    """Starts and stops a cluster's processes. All of its state is in one directory."""

    def __init__(self, name: str, folder: Path, *, controllers: bool, detach: bool = False) -> None:
        self.name = name
        self.folder = folder
        self.controllers = controllers
        self.detach = detach
        self.memory = "800MiB"
        """The soft memory limit (GOMEMLIMIT) of each process.

        One that needs more spends its time collecting garbage.
        """
        self.node_network_address: str | None = None
        """The API server's address for real nodes. Set it only in an isolated network: it then listens everywhere."""
        self.ports = self._ports()
        self.authority = self._authority("ca")
        self.other_authority = self._authority("other-ca")
        self.url = f"https://127.0.0.1:{self.ports.proxy}"
        self.direct_url = f"https://127.0.0.1:{self.ports.api}"
        self.admin = Client(self.access("dpu-lab-admin", ("system:masters",), direct=True))
        self.proxy: Proxy | None = None

    # -- identities ---------------------------------------------------------------------------------------------

    def access(self, user: str, groups: tuple[str, ...] = (), *, direct: bool = False) -> Access:
        """Return client certificate credentials for any user. They go through the proxy unless `direct` is set."""
        server = self.direct_url if direct else self.url
        return Access(server, self.trust(), self.authority.client(user, groups))

    def node_access(self, name: str) -> Access:
        """Return a kubelet's credentials, bypassing the proxy."""
        return Access(self.direct_url, self.trust(), self.authority.node(name))

    def network_access(self, user: str, *groups: str) -> Access:
        """Return credentials that work on real nodes and in their pods."""
        server = f"https://{self.node_network_address}:{self.ports.api}"
        return Access(server, self.authority.cert, self.authority.client(user, groups))

    def trust(self) -> str:
        """Return the CA bundle for the lab's own clients. It includes the second CA, so they work after a CA swap."""
        return self.authority.cert + self.other_authority.cert

    @property
    def serving(self) -> str:
        """The name of the API server's serving certificate: "server", or "other-server" after a CA swap."""
        noted = self.folder / "serving"
        return noted.read_text() if noted.exists() else "server"

    @property
    def audit_log(self) -> Path:
        """The API server's audit log. Each line is a JSON object, written by the time the response is sent."""
        return self.folder / "audit.log"

    @property
    def admin_kubeconfig(self) -> Path:
        """A cluster-admin kubeconfig that goes through the proxy."""
        return self.folder / "admin.kubeconfig"

    @property
    def direct_kubeconfig(self) -> Path:
        """A cluster-admin kubeconfig that bypasses the proxy, for inspecting the cluster during a network fault."""
        return self.folder / "direct.kubeconfig"

    # -- lifecycle ----------------------------------------------------------------------------------------------

    def start_etcd(self) -> None:
        """Start etcd; do not wait."""
        self._write_files()
        url = f"http://127.0.0.1:{self.ports.etcd}"
        peer = f"http://127.0.0.1:{self.ports.etcd_peer}"
        program = binaries.path("etcd")
        experimental = "experimental-" if binaries.version("etcd", program) < (3, 6) else ""
        # Disable fsync: the data is disposable, and the disk would be the bottleneck.
        self._start("etcd", [
            program, "--name=lab", f"--data-dir={self.folder / 'etcd'}", "--unsafe-no-fsync",
            f"--listen-client-urls={url}", f"--advertise-client-urls={url}", f"--listen-peer-urls={peer}",
            f"--initial-advertise-peer-urls={peer}", f"--initial-cluster=lab={peer}", "--log-level=warn",
            # As in kubeadm. Without it, an idle API server sends no watch bookmarks.
            f"--{experimental}watch-progress-notify-interval=5s",
        ])  # fmt: skip

    def wait_etcd(self) -> None:
        """Wait until etcd reports healthy."""
        url = f"http://127.0.0.1:{self.ports.etcd}/health"
        opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))

        def healthy() -> bool:
            with opener.open(url, timeout=2) as response:
                return bool(response.status == 200)

        self._until("etcd", healthy, "healthy")

    def start_api(self, serving: str | None = None) -> None:
        """Start kube-apiserver with the named serving certificate (by default the last one used); do not wait."""
        made = self.folder / "pki"
        serving = serving or self.serving
        (self.folder / "serving").write_text(serving)
        self._start("kube-apiserver", [
            binaries.path("kube-apiserver"), f"--etcd-servers=http://127.0.0.1:{self.ports.etcd}",
            *self._reach(), f"--secure-port={self.ports.api}", f"--service-cluster-ip-range={_SERVICES}",
            "--allow-privileged=true",
            f"--tls-cert-file={made / serving}.crt", f"--tls-private-key-file={made / serving}.key",
            f"--cert-dir={made}", f"--client-ca-file={made / 'ca.crt'}", "--authorization-mode=Node,RBAC",
            f"--enable-admission-plugins={','.join(ADMISSION_PLUGINS)}",
            "--service-account-issuer=https://kubernetes.default.svc",
            f"--service-account-key-file={made / 'accounts.key'}",
            f"--service-account-signing-key-file={made / 'accounts.key'}",
            f"--audit-policy-file={self.folder / 'audit-policy.json'}", f"--audit-log-path={self.audit_log}",
            # Blocking mode lets a test find a request in the log right after making it.
            "--audit-log-mode=blocking",
            # In MB. Avoid rotation, after which incremental readers would miss all entries.
            "--audit-log-maxsize=100000",
            # Close watches on shutdown; otherwise a restart waits for them.
            "--shutdown-watch-termination-grace-period=300ms", "--profiling=false",
            *_etcd_feature_gates(),
        ])  # fmt: skip

    def _reach(self) -> list[str]:
        """Return the API server's options for how it and the nodes reach each other."""
        client = self.authority.client("kube-apiserver-kubelet-client", ("system:masters",))
        cert, key = client.write(self.folder / "pki", "kubelet-client")
        identity = (f"--kubelet-client-certificate={cert}", f"--kubelet-client-key={key}")
        if self.node_network_address is None:
            return [
                "--bind-address=127.0.0.1", "--advertise-address=127.0.0.1", "--endpoint-reconciler-type=none",
                # Only simulated nodes have an ExternalIP, on loopback, so the server contacts no other machine.
                "--kubelet-preferred-address-types=ExternalIP", *identity,
            ]  # fmt: skip
        return [
            "--bind-address=0.0.0.0", f"--advertise-address={self.node_network_address}",
            "--kubelet-preferred-address-types=InternalIP", *identity,
        ]  # fmt: skip

    def wait_api(self, timeout: float = 60) -> None:
        """Wait until /readyz reports ok."""
        self._until("kube-apiserver", self.admin.ready, "ready", timeout)

    def start_controllers(self) -> None:
        """Start the controller manager and the scheduler, if this cluster has them."""
        if not self.controllers:
            return
        self.start_controller_manager()
        self.start_scheduler()

    def start_scheduler(self) -> None:
        made = self.folder / "pki"
        self._start("kube-scheduler", [
            binaries.path("kube-scheduler"), *self._as_controllers(), f"--secure-port={self.ports.scheduler}",
            f"--cert-dir={made}",
        ])  # fmt: skip

    def start_controller_manager(self, controllers: str = "*") -> None:
        """Start the given controllers. A cluster whose nodes have no kubelet must not run the node controllers."""
        made = self.folder / "pki"
        self._start(
            "kube-controller-manager",
            [
                binaries.path("kube-controller-manager"),
                *self._as_controllers(),
                f"--secure-port={self.ports.controllers}",
                f"--cert-dir={made}",
                "--use-service-account-credentials=true",
                f"--controllers={controllers}",
                f"--flex-volume-plugin-dir={self.folder / 'volume-plugins'}",  # it creates this, by default in /usr
                # Simulated kubelets send no heartbeats.
                *([] if self.node_network_address else ["--node-monitor-grace-period=8760h"]),
                f"--service-account-private-key-file={made / 'accounts.key'}",
                f"--root-ca-file={made / 'ca.crt'}",
                f"--cluster-signing-cert-file={made / 'ca.crt'}",
                f"--cluster-signing-key-file={made / 'ca.key'}",
            ],
        )

    def _as_controllers(self) -> list[str]:
        config = self.folder / "controllers.kubeconfig"
        return [
            f"--kubeconfig={config}", f"--authentication-kubeconfig={config}", f"--authorization-kubeconfig={config}",
            "--bind-address=127.0.0.1", "--leader-elect=false", "--kube-api-qps=300", "--kube-api-burst=600",
            "--profiling=false",
        ]  # fmt: skip

    def start_proxy(self) -> None:
        """Start the proxy in a thread or, if the lab is detached, as a separate process."""
        if not self.detach:
            self.proxy = ProxyThread(self.ports.proxy, self.ports.api)
            return
        control = self.folder / "proxy.sock"
        self._start("proxy", [
            sys.executable, "-m", "tools.lab.cluster.proxy", "--listen", str(self.ports.proxy),
            "--target", str(self.ports.api), "--control", str(control),
        ], cwd=directories.REPOSITORY)  # fmt: skip
        self.proxy = ProxyRemote(self.ports.proxy, control)
        self._until("proxy", control.exists, "there")

    def attach(self) -> None:
        """Use the proxy process that an earlier `dpu-lab up` started."""
        self.proxy = ProxyRemote(self.ports.proxy, self.folder / "proxy.sock")

    def restart_api(self, serving: str | None = None) -> None:
        """Restart kube-apiserver with its existing data and wait until it is ready."""
        self.stop_program("kube-apiserver")
        self.start_api(serving)
        self.wait_api()

    def stop_program(self, name: str) -> None:
        """Stop one of this cluster's processes."""
        for process in processes.from_pid_files(self.folder):
            if process.name == name:
                process.stop()

    def stop(self) -> None:
        """Stop all processes: clients first, then the API server, then etcd."""
        if self.proxy is not None:
            self.proxy.close()
        self.admin.close()
        last = {"kube-apiserver": 1, "etcd": 2}
        for process in sorted(processes.from_pid_files(self.folder), key=lambda each: last.get(each.name, 0)):
            process.stop()

    def program(self, name: str) -> processes.Process:
        """Return a running process by name. Raises LabError if it is not running."""
        for process in processes.from_pid_files(self.folder):
            if process.name == name and process.alive():
                return process
        raise LabError(f"{name} of the {self.name} cluster is not running.", self._why(name))

    def network(self) -> Proxy:
        """Return the proxy. Raises LabError if it has not been started."""
        if self.proxy is None:
            raise LabError(f"The {self.name} cluster has no proxy yet.", "Start the lab first: `dpu-lab up`.")
        return self.proxy

    # -- files --------------------------------------------------------------------------------------------------

    def _start(self, name: str, argv: list[str], cwd: Path | None = None) -> None:
        # Less frequent garbage collection costs about 200 MB per process and saves a fifth of its CPU time. Without the
        # memory limit, an API server grows to 1.6 GB in a long test while using only a fifth of that.
        env = {"GOGC": os.environ.get("GOGC", "400"), "GOMEMLIMIT": os.environ.get("GOMEMLIMIT", self.memory)}
        processes.start(name, argv, self.folder, env=env, detach=self.detach, cwd=cwd)

    def _until(self, name: str, probe: Callable[[], bool], state: str, timeout: float = 60) -> None:
        """Wait for `probe` to succeed, but fail early if the process exits."""

        def probe_the_living() -> bool:
            self.program(name)
            return probe()

        what = f"{name} of the {self.name} cluster to be {state}"
        eventually(
            probe_the_living, what, timeout=timeout, every=0.03, retry=(OSError,), on_timeout=lambda: self._why(name)
        )

    def _why(self, name: str) -> str:
        log = self.folder / f"{name}.log"
        text = log.read_text(errors="replace") if log.exists() else ""
        return f"The end of {log}:\n" + "\n".join(text.splitlines()[-8:])

    def _ports(self) -> Ports:
        file = self.folder / "ports.json"
        if file.exists():
            return Ports(**json.loads(file.read_text()))
        self.folder.mkdir(parents=True, exist_ok=True)
        ports = Ports.choose()
        file.write_text(json.dumps(asdict(ports)))
        return ports

    def _authority(self, name: str) -> pki.Authority:
        made = self.folder / "pki"
        if not (made / f"{name}.crt").exists():
            pki.Authority.make(f"dpu-lab {self.name} {name}").write(made, name)
        pair = pki.Authority.read(made, name)
        return pki.Authority(pair.cert, pair.key)

    def _write_files(self) -> None:
        made = self.folder / "pki"
        if (made / "accounts.key").exists():
            return
        self.folder.chmod(0o700)
        for_nodes = (self.node_network_address, _API_SERVICE) if self.node_network_address else ()
        self.authority.server(addresses=(*pki.LOOPBACK, *for_nodes)).write(made, "server")
        self.other_authority.server().write(made, "other-server")
        (made / "accounts.key").write_text(pki.signing_key())
        (self.folder / "audit-policy.json").write_text(json.dumps(AUDIT_POLICY))
        masters = ("system:masters",)
        for file, access in (
            (self.admin_kubeconfig, self.access("dpu-lab-admin", masters)),
            (self.direct_kubeconfig, self.access("dpu-lab-admin", masters, direct=True)),
            (self.folder / "controllers.kubeconfig", self.access("dpu-lab-controllers", masters, direct=True)),
            (self.folder / "kubelets.kubeconfig", self.access("dpu-lab-kubelets", masters, direct=True)),
            (self.folder / "mco.kubeconfig", self.access("dpu-lab-mco", masters, direct=True)),
        ):
            file.touch(mode=0o600)
            file.write_text(access.kubeconfig())
