"""A model of what five builds of ovnkube accept in DPU mode and what makes them exit, based on running them.

2022-12 uses central OVN; OCP 4.20, 4.21 and 4.22 began with v1.1.0, v1.2.0 and v1.3.0; master is from August 2026.
openshift/ovn-kubernetes has since merged its main branch into 4.22 (pull requests 3232, 3394) and 4.21 (3374, 3393).
"""

import ipaddress
import itertools
import re
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field

from dpu_operator.plan.tenant.ovnkube_conf import Key, parse, values
from tests.ovn import ovnkube_options

BUILDS = ovnkube_options.RELEASES
BUILDS_BY_RELEASE = {
    "4.10": ("2022-12",),
    "4.11": ("2022-12",),
    "4.12": ("2022-12",),
    "4.13": ("2022-12",),
    "4.14": ("v1.1.0",),
    "4.20": ("v1.1.0",),
    "4.21": ("v1.2.0", "v1.3.0", "master"),
    "4.22": ("v1.3.0", "master"),
    "4.23": ("v1.3.0", "master"),
    "5.0": ("v1.3.0", "master"),
    "5.2": ("v1.3.0", "master"),
}
"""The builds that each release's ovnkube may resemble. None matches 4.14; v1.1.0 is the oldest with zones."""

FLAGS = {
    build: frozenset(name for name, flag in ovnkube_options.FLAGS.items() if build in flag.releases) for build in BUILDS
}


@dataclass
class Start:
    """One start of ovnkube."""

    build: str
    arguments: Sequence[str]
    conf: str
    env: Mapping[str, str]
    mounts: Iterable[str] = ()
    flags: dict[str, str] = field(default_factory=dict)
    settings: dict[Key, str] = field(default_factory=dict)

    def __post_init__(self):
        args = list(self.arguments)
        while args:
            name, given, value = args.pop(0).removeprefix("--").partition("=")
            if not given and args and not args[0].startswith("--"):
                value = args.pop(0)
            self.flags[name] = value or "true"
        self.settings = values(parse(self.conf))

    def get(self, section, key, default=""):
        return self.settings.get((section, key), default)

    def on(self, key):
        return self.get("ovnkubernetesfeature", key).lower() in ("true", "yes", "on", "1")

    def problems(self):
        """Return why ovnkube would exit or silently misbehave. The list is empty if it starts correctly."""
        return [
            *(f"flag provided but not defined: -{name}" for name in self.flags if name not in FLAGS[self.build]),
            *self._values(),
            *self._identity(),
            *self._mode(),
            *self._gateway(),
            *self._subnets(),
            *(self._zone() if "nb-address" not in self.flags or "zone" in self.flags else ()),
            *(self._databases() if "nb-address" in self.flags else ()),
        ]

    def _values(self):
        for (section, key), value in self.settings.items():
            option = ovnkube_options.KEYS.get(f"{section}.{key}")
            if option is None or self.build not in option.releases:
                continue  # ovnkube only logs a warning
            if option.takes == "bool" and value.lower() not in ("true", "yes", "on", "1", "false", "no", "off", "0"):
                yield f"failed to parse bool {section} {key}"
            if option.takes in ("int", "uint") and not re.fullmatch(
                r"-?\d+" if option.takes == "int" else r"\d+", value
            ):
                yield f"failed to parse int {section} {key}"

    def _identity(self):
        if not (self.env.get("K8S_TOKEN") or self.flags.get("k8s-token")):
            yield "cannot initialize node without service account 'token'"
        if not self.env.get("POD_NAME"):
            yield "found empty env variable POD_NAME"
        if not ("k8s-kubeconfig" in self.flags or {"bootstrap-kubeconfig", "cert-dir"} <= set(self.flags)):
            yield "no way to the API server"
        if "bootstrap-kubeconfig" in self.flags and not self.env.get("K8S_NODE_DPU"):
            yield "the provided node name cannot be empty"
        names = {self.flags[name] for name in ("init-node", "init-ovnkube-controller") if name in self.flags}
        if len(names) != 1 or "true" in names:
            yield "provided no identity or different identities for different modes"

    def _mode(self):
        if self.flags.get("ovnkube-node-mode") != "dpu" or self.get("ovnkubenode", "mode") != "dpu":
            yield "not in DPU mode"
        if self.get("hybridoverlay", "enabled") == "true":
            yield "hybrid overlay is not supported with ovnkube-node mode dpu"
        given = "ovnkube-node-mgmt-port-netdev" in self.flags or self.get("ovnkubenode", "mgmt-port-netdev")
        if bool(given) is not (self.build == "2022-12"):
            yield "ovnkube-node-mgmt-port-netdev is required up to 4.13 and must not be provided later"
        if self.build in ("v1.3.0", "master") and self.get("default", "transport") not in ("", "no-overlay"):
            yield "invalid transport"
        if (
            self.on("enable-egress-ip")
            and self.get("ovnkubernetesfeature", "egressip-node-healthcheck-port", "0") != "0"
        ):
            yield "Health checking listen failed: cannot assign requested address"
        if self.on("enable-network-segmentation") and not self.on("enable-multi-network"):
            yield "network segmentation without multi-network"
        needs_systemd = self.build == "v1.1.0" and self.on("enable-network-segmentation")
        if needs_systemd and "/run/systemd/private" not in self.mounts:
            yield "failed to connect to systemd"
        if "gateway-vlanid" in self.flags and self.get("gateway", "mode") == "local":
            yield "gateway VLAN ID option is supported only in shared gateway mode"
        if self.get("gateway", "mode") not in ("shared", "local") or not self.get("gateway", "interface"):
            yield "no gateway"
        interval = int(self.get("ovnkubenode", "dpu-node-lease-renew-interval", "10"))
        if interval and int(self.get("ovnkubenode", "dpu-node-lease-duration", "40")) <= interval:
            yield "invalid dpu-node-lease-duration"
        if (
            self.build != "2022-12"
            and self.flags.get("healthz-bind-address") != f"127.0.0.1:{self.env['HEALTHZ_PORT']}"
        ):
            yield "the probes' port is never opened"

    def _gateway(self):
        """The DPUs in these tests (198.51.100.0/24) are in a different subnet from their hosts (192.0.2.0/24)."""
        if self.build == "2022-12" and "gateway-router-subnet" not in self.flags:
            yield "could not find subnet on DPU matching node IP"
        if "gateway-nexthop" not in self.flags:
            yield "the host's pods are led to the DPU's own gateway"

    def _subnets(self):
        given = {
            "cluster": [s.rpartition("/")[0] for s in self.get("default", "cluster-subnets").split(",")],
            "service": self.get("kubernetes", "service-cidrs").split(","),
            "join": [self.get("gateway", "v4-join-subnet", "100.64.0.0/16")],
            "masquerade": [self.get("gateway", "v4-masquerade-subnet", "169.254.169.0/29")],
        }
        if self.on("enable-interconnect"):
            key = "v4-transit-switch-subnet" if self.build == "v1.1.0" else "v4-transit-subnet"
            given["transit"] = [self.get("clustermanager", key, "100.88.0.0/16")]
        networks = [(name, ipaddress.ip_network(text)) for name, texts in given.items() for text in texts if text]
        for name, network in networks:
            if network.version == 6 and name in ("cluster", "service"):
                yield "IPv6 mode is not supported on a DPU enabled node"
        for (one, first), (other, second) in itertools.combinations(networks, 2):
            if first.version == second.version and first.overlaps(second):
                yield f"built-in {one} subnet overlaps {other} subnet"

    def _zone(self):
        """ovnkube does not report this as an error: it starts anyway, without interconnect."""
        if self.build == "master":
            return
        if not self.on("enable-interconnect") or "zone" not in self.flags:
            yield "silent loss of interconnect"

    def _databases(self):
        for database, port in (("nb", 9641), ("sb", 9642)):
            for address in self.flags.get(f"{database}-address", "").split(","):
                if not re.fullmatch(rf"ssl:\d+\.\d+\.\d+\.\d+:{port}", address):
                    yield f"bad {database} address {address!r}"
            if {self.flags.get(f"{database}-{name}", "") for name in ("client-privkey", "client-cert")} != {
                "/ovn-cert/tls.key",
                "/ovn-cert/tls.crt",
            }:
                yield f"no certificate for {database}"
