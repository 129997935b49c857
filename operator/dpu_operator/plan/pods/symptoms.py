"""Known error messages of ovnkube and its start scripts, with their causes and remedies.

The patterns match ovnkube v1.1.0 to v1.3.0, its master branch of 2026, and that of 2022 (central OVN). They were
collected by running those versions in DPU mode with invalid input. Errors that could not be reproduced are taken from
ovn-kubernetes' go-controller (pkg/node, pkg/util, pkg/ovnwebhook).
"""

import re
from collections.abc import Sequence
from dataclasses import dataclass
from itertools import chain

from dpu_operator.model.reasons import Reason
from dpu_operator.plan.nodes.mac_addresses import HOST_ADDRESS_ANNOTATION

MGMT_PORT = "k8s.ovn.org/node-mgmt-port"
DPU_HOST_ADDR = HOST_ADDRESS_ANNOTATION
SUBNETS = "k8s.ovn.org/node-subnets"
CHASSIS_ID = "k8s.ovn.org/node-chassis-id"

OUTPUT_LIMIT = 4096
"""Characters at the end of a container's output that are searched. A kubelet reports no more than that."""
_LINE_LIMIT = 200
"""Characters of a log line that a message shows. The end is kept, because the cause comes last."""
_PREFIX = re.compile(
    r"^(?:[IWEF][0-9]{4} [0-9:.]+ +[0-9]+ [\w.-]+:[0-9]+\] |[0-9]{4}-[0-9]{2}-[0-9]{2}T[0-9:.]+Z[| ]*)+"
)
_FATAL_LINE = re.compile(r"^(?:F[0-9]{4} |panic: |fatal error: )|\|EMER\|")
_ERROR_LINE = re.compile(r"^F[0-9]{4} |\berr(or)?\b|\berr=|fatal|panic|failed|refused|denied", re.IGNORECASE)


@dataclass(frozen=True, slots=True)
class Symptom:
    """A log pattern and its meaning.

    `what` and `remedy` have no final period, and `{node}` in them stands for the tenant node. The error resolves at the
    next start once the tenant node has gained `annotation`, or has lost the annotation `leftover`.
    """

    pattern: re.Pattern[str]
    reason: Reason
    what: str
    remedy: str
    annotation: str = ""
    waited: bool = False
    """Whether this is a timeout, whose cause may be in an earlier line."""
    leftover: str = ""
    variable: str = ""
    """The env-overrides variable that `remedy` corrects. If it is not set for the DPU, the remedy is `unset`."""
    unset: str = ""
    agent_tries: bool = False
    """Whether the DPU's agent makes the same connection, and so knows if it still fails."""


def _host(pattern: str, what: str, remedy: str, annotation: str = "") -> Symptom:
    return Symptom(re.compile(pattern), Reason.WAITING_FOR_HOST, what, remedy, annotation=annotation)


def _manager(pattern: str, what: str, remedy: str, annotation: str = "") -> Symptom:
    return Symptom(re.compile(pattern), Reason.WAITING_FOR_CLUSTER_MANAGER, what, remedy, annotation=annotation)


def _failure(pattern: str, what: str, remedy: str, *, waited: bool = False, leftover: str = "") -> Symptom:
    return Symptom(re.compile(pattern), Reason.OVN_KUBE_FAILING, what, remedy, waited=waited, leftover=leftover)


def _bad_variable(pattern: str, what: str, variable: str, remedy: str, unset: str) -> Symptom:
    return Symptom(re.compile(pattern), Reason.OVN_KUBE_FAILING, what, remedy, variable=variable, unset=unset)


def _connection_error(pattern: str, what: str, remedy: str) -> Symptom:
    return Symptom(re.compile(pattern), Reason.OVN_KUBE_FAILING, what, remedy, agent_tries=True)


_HOST_POD = "See the pod of ovnkube-node-dpu-host on {node} in the tenant"
_AGENT = "See `dpu-agent status` on that DPU"
_CONF = "Have the tenant's network operator rewrite its ovnkube-config"
_IMAGE = "Compare the image's release with the tenant's, and correct spec.ovnKubeImage where it is set"

NO_MGMT_PORT = _host(
    rf"{MGMT_PORT} annotation not found|failed to .*management port.*annotation",
    f"the tenant's ovnkube-node-dpu-host has not yet written the management port of {{node}} ({MGMT_PORT})",
    _HOST_POD,
    MGMT_PORT,
)
NO_HOST_ADDR = _host(
    rf"{DPU_HOST_ADDR} annotation not found",
    f"the tenant's ovnkube-node-dpu-host has not yet written the address of {{node}} ({DPU_HOST_ADDR})",
    _HOST_POD,
    DPU_HOST_ADDR,
)
NO_SUBNET = _manager(
    r"timed out waiting for node's: \S+ logical switch|no annotation found on node for subnet",
    f"the tenant's control plane has not yet given {{node}} a subnet ({SUBNETS})",
    "See the pods of ovnkube-control-plane (up to 4.13: ovnkube-master) in the tenant",
    SUBNETS,
)

SYMPTOMS = (
    _failure(
        r"Changes to the switch have restarted ovnkube",
        "ovnkube has to restart again and again",
        "Unless {node} has rebooted that often, find and stop the program that makes this change on the DPU",
    ),
    _failure(
        r"image has no python3",
        "the pod's scripts can't run in this image",
        "Set spec.ovnKubeImage to an image with Python 3.6 or later, or remove that field",
    ),
    # Before NO_MGMT_PORT, whose pattern matches this line too.
    _failure(
        r"management port resource not allocated for network",
        "the tenant has a primary user-defined network, for which {node} has no management function",
        "Delete that network in the tenant, or take the hosts back. From 4.23 and 5.0 on, you can then prepare them "
        "for it with the option --primary-networks of `dpu-operator hosts prepare`",
    ),
    NO_MGMT_PORT,
    NO_HOST_ADDR,
    NO_SUBNET,
    _host(
        r"failed to get VF representor|\bvf representor\b.*not found|representor not found|nor original representor",
        "the VF that {node} uses for its management port has no representor on the DPU",
        "Create the VFs on the host (its SR-IOV operator does so after a boot), then see `dpu-agent status` on that "
        "DPU",
    ),
    _host(
        r"failed to check existing management port.*Link not found",
        "ovnkube has found the management port of an earlier boot of {node}",
        "Wait for its next start, because it has removed that port",
    ),
    _failure(
        rf"{CHASSIS_ID} cannot be changed once set",
        f"ovnkube started with a chassis ID other than that of {{node}} ({CHASSIS_ID}), which the tenant rejects",
        "The DPU adopts the Node's ID within about a minute. If this persists, compare CHASSIS_ID in that DPU's key of "
        "ConfigMap ovnkube-node-env with the annotation, and delete the DPU's pod",
        leftover=CHASSIS_ID,
    ),
    _failure(
        r"is not allowed to set|admission webhook .* denied the request",
        "the tenant's node identity webhook does not let the DPU annotate {node}",
        "Give the pods a kubeconfig that may act as the tenant's node: see `dpu-operator tenant-rbac`",
    ),
    _failure(
        r"cannot initialize node without service account 'token'",
        "ovnkube needs a token, and the pods' kubeconfig has none",
        "Report this as a bug: the start script should set one",
    ),
    _failure(
        r"hybrid overlay is not supported",
        "the tenant has hybrid overlay enabled, which ovnkube does not support on a DPU",
        "Turn it off in the tenant, or use another tenant",
    ),
    _failure(
        r"error in syncing cache for",
        "the tenant lacks the kind that ovnkube names, or its role for ovnkube-node may not read it",
        "Compare the CustomResourceDefinitions and ClusterRoles of the tenant's OVN-Kubernetes with those of its "
        "release",
        waited=True,
    ),
    _failure(
        r"cannot be enabled without also enabling",
        "the tenant has enabled a feature without another one that it requires",
        "Turn both on in the tenant, or neither",
    ),
    _failure(r"failed to parse config file", "ovnkube can't read a setting of its ovnkube.conf", _CONF),
    _failure(r"must not be provided", "the image has a newer ovnkube than the tenant's release needs", _IMAGE),
    _failure(
        r"flag provided but not defined", "the image has an older ovnkube than the tenant's release needs", _IMAGE
    ),
    _failure(
        r"invalid transport",
        "the tenant's ovnkube.conf names a transport that this ovnkube does not know",
        "Remove the transport setting in the tenant, or use a newer release there",
    ),
    _failure(r"need to specify a mode for ovnkube|provided no identity", "ovnkube gets no node name", _CONF),
    _bad_variable(
        r"invalid encap IP",
        "the address for its tunnels is not one of the DPU's own",
        "NODE_IP",
        "Correct NODE_IP of that DPU in ConfigMap env-overrides",
        "Correct external_ids:ovn-encap-ip in its OVS, or set NODE_IP of that DPU in ConfigMap env-overrides",
    ),
    _failure(
        r"IPv6 mode is not supported on a DPU",
        "the tenant uses IPv6, which ovnkube does not support on a DPU",
        "Use a tenant with IPv4 cluster and service networks only",
    ),
    _failure(
        r"overlaps (?:cluster|service|\w+) subnet|subnet .* overlaps",
        "two of the tenant's subnets overlap as ovnkube sees them",
        "Compare the join, transit and masquerade subnets in the tenant's Network.operator.openshift.io",
    ),
    _bad_variable(
        r"gateway VLAN ID option",
        "a VLAN for the gateway works in shared gateway mode only",
        "GATEWAY_VLANID",
        "Remove GATEWAY_VLANID of that DPU from ConfigMap env-overrides",
        "Remove external_ids:ovn-gw-vlanid from its OVS",
    ),
    _failure(
        r"invalid dpu-node-lease-duration",
        "the lease must last longer than its renewal takes",
        "Correct dpu-node-lease-duration in the tenant's ConfigMap hardware-offload-config",
    ),
    _bad_variable(
        r"could not find subnet on DPU matching node IP",
        "no address on the DPU's bridge is in the subnet of {node}",
        "GATEWAY_ROUTER_SUBNET",
        "Correct GATEWAY_ROUTER_SUBNET of that DPU in ConfigMap env-overrides",
        "Set GATEWAY_ROUTER_SUBNET of that DPU in ConfigMap env-overrides",
    ),
    _failure(
        r"dpu host interface was not found for bridge",
        "the bridge of the DPU lacks the port of its host (the host PF's representor)",
        _AGENT,
    ),
    _failure(
        # Its last resort is the bridge's name without "br", so it looks for a port "-ex".
        r"failed to get ofport of -|failed to get .*uplink(?!.*Link not found)|no uplink|[Uu]nable to find uplink"
        r"|failed to find uplink",
        "ovnkube cannot determine which port of the DPU's bridge is the uplink",
        "Set external_ids:bridge-uplink on the bridge, as dpu-agent does: see `dpu-agent status` on that DPU",
    ),
    _failure(
        r"bridge for interface failed|Link not found",
        "ovnkube cannot find its gateway bridge, or that bridge's interface, on the DPU",
        _AGENT,
    ),
    _failure(
        r"failed to start the node certificate manager: the provided node name",
        "ovnkube does not know for which node to request a certificate",
        "Report this as a bug: the start script should set the name",
    ),
    _failure(
        r"failed to start the node certificate manager",
        "the tenant has not signed the DPU's certificate",
        "See the CertificateSigningRequests of {node} in the tenant: `oc get csr`",
        waited=True,
    ),
    _failure(
        r"found empty env variable POD_NAME|failed to connect to systemd",
        "the pod lacks what ovnkube needs from the DaemonSet",
        "Report this as a bug: the DaemonSet should provide it",
    ),
    _failure(
        r"Health checking listen failed",
        "ovnkube wants to listen on an address that only {node} has",
        "Report this as a bug: the DPU's ovnkube.conf should omit egressip-node-healthcheck-port",
    ),
    _failure(
        r"timed out waiting for the node zone|mismatch with the (?:North|South)bound zone",
        "the DPU's own OVN database is not that of {node}'s zone",
        "Delete the pod to recreate its databases, and see the logs of nbdb and sbdb",
    ),
    _failure(
        r"failed to get ovn-controller pid|isOVNControllerReady",
        "ovn-controller does not run on the DPU",
        "See the log of its container ovn-controller",
    ),
    _failure(
        r"failed to connect to (?:unix|ssl):|database connection failed|error while connecting to (?:nb|sb|ovs)",
        "ovnkube does not reach OVS or the OVN databases",
        "See the logs of its other containers, and that ovs-vswitchd and ovsdb-server run on the DPU",
    ),
)

WAY_SYMPTOMS = (
    _connection_error(
        r"\blookup \S.*(?:no such host|server misbehaving|i/o timeout)",
        "the DPU can't resolve the name of the tenant's API server",
        "Add that name to the DPU's DNS server",
    ),
    _connection_error(
        r"certificate has expired or is not yet valid",
        "by the DPU's clock, the certificate of the tenant's API server is not valid",
        "Correct the DPU's clock (`chronyc sources` there lists its time servers), or renew that certificate",
    ),
    _connection_error(
        r"x509: ",
        "the DPU does not trust the certificate of the tenant's API server",
        "Correct the CA or the server's name in the kubeconfig for the DPUs",
    ),
    _connection_error(
        r"\bdial tcp\b|TLS handshake timeout",
        "the DPU can't reach the tenant's API server",
        "Check the routes and firewalls between the two",
    ),
    _failure(
        r"\bUnauthorized\b|must be logged in to the server",
        "the tenant rejects ovnkube's credential",
        # With node identity, ovnkube uses a certificate even if the DPUs also have the token.
        "If the condition TenantCredentialsValid is False, follow its message. Otherwise, in a tenant with node "
        "identity, discard the DPU's certificate as docs/dpu-credentials.md describes",
    ),
)
"""Errors in connecting to the tenant's API server. ovnkube retries these, so they count only once it has given up."""
_WEBHOOK = "failed calling webhook"
"""Marks an error from the API server itself: the unreachable party is then a webhook."""


@dataclass(frozen=True, slots=True)
class LastOutput:
    """The most relevant line of a container's log, shortened, and its meaning if that is known."""

    words: str
    symptom: Symptom | None = None


def read(text: str) -> LastOutput:
    """Find the cause of a crash at the end of a container's log.

    The newest line with a known symptom wins. If that is a timeout, a connection error is preferred as its cause.
    Without a known symptom, the newest fatal line is used, or else one that looks like an error, or the last line.
    """
    lines = [line.strip() for line in reversed(text[-OUTPUT_LIMIT:].splitlines()) if line.strip()]
    found = _newest(lines, SYMPTOMS)
    if found is None:
        line = next(chain(filter(_FATAL_LINE.search, lines), filter(_ERROR_LINE.search, lines), lines), "")
        return _find_connection_error([line]) or LastOutput(shortened(line))
    return (_find_connection_error(lines) if found.symptom and found.symptom.waited else None) or found


def _find_connection_error(lines: Sequence[str]) -> LastOutput | None:
    return _newest([line for line in lines if _WEBHOOK not in line], WAY_SYMPTOMS)


def _newest(lines: Sequence[str], symptoms: Sequence[Symptom]) -> LastOutput | None:
    """Return the first of the lines that matches a symptom."""
    found = ((line, symptom) for line in lines for symptom in symptoms if symptom.pattern.search(line))
    return next((LastOutput(shortened(line), symptom) for line, symptom in found), None)


def shortened(line: str) -> str:
    """Prepare a log line for a message: drop its prefix and control characters, and keep only the end if it is long."""
    bare = "".join(char if char.isprintable() else " " for char in _PREFIX.sub("", line)).strip().rstrip(". ")
    return bare if len(bare) <= _LINE_LIMIT else "…" + bare[-_LINE_LIMIT:].lstrip()
