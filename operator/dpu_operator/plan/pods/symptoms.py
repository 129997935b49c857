"""What the last words of ovnkube and of its start scripts mean, whose turn it is then, and what helps.

The texts are those of ovnkube v1.1.0 to v1.3.0, of its master of 2026, and of 2022 (central OVN), seen by running them in
DPU mode against what they refuse, and of ovn-kubernetes' go-controller where that was not to be run (pkg/node, pkg/util,
pkg/ovnwebhook).
"""

import re
from collections.abc import Sequence
from dataclasses import dataclass

from dpu_operator.reasons import Reason

MGMT_PORT = "k8s.ovn.org/node-mgmt-port"
DPU_HOST_ADDR = "k8s.ovn.org/primary-dpu-host-addr"
SUBNETS = "k8s.ovn.org/node-subnets"
CHASSIS_ID = "k8s.ovn.org/node-chassis-id"

OUTPUT_LIMIT = 4096
"""Characters at the end of a container's output that are searched. A kubelet reports no more than that."""
_LONGEST = 200
"""Characters of a program's words that a message shows: enough for a cause, which is the last part of the line."""
_PREFIX = re.compile(
    r"^(?:[IWEF][0-9]{4} [0-9:.]+ +[0-9]+ [\w.-]+:[0-9]+\] |[0-9]{4}-[0-9]{2}-[0-9]{2}T[0-9:.]+Z[| ]*)+"
)
_TELLING = re.compile(r"^F[0-9]{4} |\berr(or)?\b|\berr=|fatal|panic|failed|refused|denied", re.IGNORECASE)


@dataclass(frozen=True, slots=True)
class Symptom:
    """A text, and what it means.

    `what` and `remedy` are a sentence each, without full stop; `{node}` is the tenant node. `annotation` is what the
    tenant node lacks then: once it is there, the next start gets further. `leftover` is one that causes the
    error: once it is gone, the next start gets further too.
    """

    pattern: re.Pattern[str]
    reason: Reason
    what: str
    remedy: str
    annotation: str = ""
    waited: bool = False
    """Whether ovnkube has waited in vain then, so that an earlier line may have the cause."""
    leftover: str = ""
    variable: str = ""
    """The variable of env-overrides that the remedy corrects; where it is not set for the DPU, `unset` is the remedy."""
    unset: str = ""
    agent_tries: bool = False
    """Whether the DPU's agent tries the same, and so knows whether it still fails."""


def _host(pattern: str, what: str, remedy: str, annotation: str = "") -> Symptom:
    return Symptom(re.compile(pattern), reason=Reason.WAITING_FOR_HOST, what=what, remedy=remedy, annotation=annotation)


def _manager(pattern: str, what: str, remedy: str, annotation: str = "") -> Symptom:
    return Symptom(
        re.compile(pattern), reason=Reason.WAITING_FOR_CLUSTER_MANAGER, what=what, remedy=remedy, annotation=annotation
    )


def _broken(pattern: str, what: str, remedy: str, *, waited: bool = False, leftover: str = "") -> Symptom:
    return Symptom(
        re.compile(pattern), reason=Reason.OVN_KUBE_FAILING, what=what, remedy=remedy, waited=waited, leftover=leftover
    )


def _misset(pattern: str, what: str, variable: str, remedy: str, unset: str) -> Symptom:
    return Symptom(
        re.compile(pattern), reason=Reason.OVN_KUBE_FAILING, what=what, remedy=remedy, variable=variable, unset=unset
    )


def _way(pattern: str, what: str, remedy: str) -> Symptom:
    return Symptom(re.compile(pattern), reason=Reason.OVN_KUBE_FAILING, what=what, remedy=remedy, agent_tries=True)


_HOST_POD = "See the pod of ovnkube-node-dpu-host on {node} in the tenant"
_AGENT = "See `dpu-agent status` on that DPU"
_CONF = "Let the tenant's network operator write its ovnkube-config anew"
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
    NO_MGMT_PORT,
    NO_HOST_ADDR,
    NO_SUBNET,
    _host(
        r"failed to get VF representor|\bvf representor\b.*not found|representor not found|nor original representor",
        "the VF that {node} uses for its management port has no representor on the DPU",
        "Let the host make its VFs (its SR-IOV operator does so after a boot), then see `dpu-agent status` on that DPU",
    ),
    _broken(
        rf"{CHASSIS_ID} cannot be changed once set",
        f"ovnkube started with a chassis ID other than that of {{node}} ({CHASSIS_ID}), which the tenant rejects",
        "The DPU adopts the Node's ID within about a minute. If this persists, compare CHASSIS_ID in that DPU's key of "
        "ConfigMap ovnkube-node-env with the annotation, and delete the DPU's pod",
        leftover=CHASSIS_ID,
    ),
    _broken(
        r"is not allowed to set|admission webhook .* denied the request",
        "the tenant's node identity webhook does not let the DPU annotate {node}",
        "Give the pods a kubeconfig that may act as the tenant's node: see `dpu-operator tenant-rbac`",
    ),
    _broken(
        r"cannot initialize node without service account 'token'",
        "ovnkube misses a token, which the kubeconfig of the pods lacks",
        "Report it: the start script sets one",
    ),
    _broken(
        r"hybrid overlay is not supported",
        "the tenant has hybrid overlay on, which ovnkube refuses on a DPU",
        "Turn it off in the tenant, or use another tenant",
    ),
    _broken(
        r"error in syncing cache for",
        "the tenant lacks the kind that ovnkube names, or its role for ovnkube-node may not read it",
        "Compare the CustomResourceDefinitions and ClusterRoles of the tenant's OVN-Kubernetes with those of its release",
        waited=True,
    ),
    _broken(
        r"cannot be enabled without also enabling",
        "the tenant has a feature on without another that it needs",
        "Turn both on in the tenant, or neither",
    ),
    _broken(r"failed to parse config file", "ovnkube can't read a setting of its ovnkube.conf", _CONF),
    _broken(r"must not be provided", "the image has a newer ovnkube than the tenant's release needs", _IMAGE),
    _broken(r"flag provided but not defined", "the image has an older ovnkube than the tenant's release needs", _IMAGE),
    _broken(
        r"invalid transport",
        "the tenant's ovnkube.conf names a transport that this ovnkube does not know",
        "Remove the transport setting in the tenant, or use a newer release there",
    ),
    _broken(r"need to specify a mode for ovnkube|provided no identity", "ovnkube gets no node name", _CONF),
    _misset(
        r"invalid encap IP",
        "the address for its tunnels is not one of the DPU's own",
        "NODE_IP",
        "Correct NODE_IP of that DPU in ConfigMap env-overrides",
        "Correct external_ids:ovn-encap-ip in its OVS, or set NODE_IP of that DPU in ConfigMap env-overrides",
    ),
    _broken(
        r"IPv6 mode is not supported on a DPU",
        "the tenant uses IPv6, which ovnkube does not support on a DPU",
        "Use a tenant with IPv4 cluster and service networks only",
    ),
    _broken(
        r"overlaps (?:cluster|service|\w+) subnet|subnet .* overlaps",
        "two of the tenant's subnets overlap as ovnkube sees them",
        "Compare the join, transit and masquerade subnets in the tenant's Network.operator.openshift.io",
    ),
    _misset(
        r"gateway VLAN ID option",
        "a VLAN for the gateway works in shared gateway mode only",
        "GATEWAY_VLANID",
        "Remove GATEWAY_VLANID of that DPU from ConfigMap env-overrides",
        "Remove external_ids:ovn-gw-vlanid from its OVS",
    ),
    _broken(
        r"invalid dpu-node-lease-duration",
        "the lease must last longer than its renewal takes",
        "Correct dpu-node-lease-duration in the tenant's ConfigMap hardware-offload-config",
    ),
    _misset(
        r"could not find subnet on DPU matching node IP",
        "no address on the DPU's bridge is in the subnet of {node}",
        "GATEWAY_ROUTER_SUBNET",
        "Correct GATEWAY_ROUTER_SUBNET of that DPU in ConfigMap env-overrides",
        "Set GATEWAY_ROUTER_SUBNET of that DPU in ConfigMap env-overrides",
    ),
    _broken(
        r"dpu host interface was not found for bridge",
        "the bridge of the DPU lacks the port of its host (the host PF's representor)",
        _AGENT,
    ),
    _broken(
        # Its last resort is the bridge's name without "br", so it looks for a port "-ex".
        r"failed to get ofport of -|failed to get .*uplink(?!.*Link not found)|no uplink|[Uu]nable to find uplink|failed to find uplink",
        "ovnkube can't tell which port of the DPU's bridge is the uplink",
        "Mark it by external_ids:bridge-uplink of the bridge, as dpu-agent does: see `dpu-agent status` on that DPU",
    ),
    _broken(
        r"bridge for interface failed|Link not found", "the DPU lacks the bridge or interface of its gateway", _AGENT
    ),
    _broken(
        r"failed to start the node certificate manager: the provided node name",
        "ovnkube does not know for which node it asks a certificate",
        "Report it: the start script says so",
    ),
    _broken(
        r"failed to start the node certificate manager",
        "the tenant has not signed the DPU's certificate",
        "See the CertificateSigningRequests of {node} in the tenant: `oc get csr`",
        waited=True,
    ),
    _broken(
        r"found empty env variable POD_NAME|failed to connect to systemd",
        "the pod lacks what ovnkube needs from the DaemonSet",
        "Report it: the DaemonSet gives it",
    ),
    _broken(
        r"Health checking listen failed",
        "ovnkube wants to listen on an address that only {node} has",
        "Report it: the DPU's ovnkube.conf leaves egressip-node-healthcheck-port out",
    ),
    _broken(
        r"timed out waiting for the node zone|mismatch with the (?:North|South)bound zone",
        "the DPU's own OVN database is not that of {node}'s zone",
        "Delete the pod, so that its databases start anew, and see the logs of nbdb and sbdb",
    ),
    _broken(
        r"failed to get ovn-controller pid|isOVNControllerReady",
        "ovn-controller does not run on the DPU",
        "See the log of its container ovn-controller",
    ),
    _broken(
        r"failed to connect to (?:unix|ssl):|database connection failed|error while connecting to (?:nb|sb|ovs)",
        "ovnkube does not reach OVS or the OVN databases",
        "See the logs of its other containers, and that ovs-vswitchd and ovsdb-server run on the DPU",
    ),
)

WAY_SYMPTOMS = (
    _way(
        r"\blookup \S.*(?:no such host|server misbehaving|i/o timeout)",
        "the DPU can't resolve the name of the tenant's API server",
        "Let the DPU's DNS server know that name",
    ),
    _way(
        r"certificate has expired or is not yet valid",
        "by the DPU's clock, the certificate of the tenant's API server is not valid",
        "Set the DPU's clock right (`chronyc sources` there tells whom it asks), or renew that certificate",
    ),
    _way(
        r"x509: ",
        "the DPU does not trust the certificate of the tenant's API server",
        "Correct the CA or the server's name in the kubeconfig for the DPUs",
    ),
    _way(
        r"\bdial tcp\b|TLS handshake timeout",
        "the DPU can't reach the tenant's API server",
        "See the routes and firewalls between the two",
    ),
    _broken(
        r"\bUnauthorized\b|must be logged in to the server",
        "the tenant refuses the kubeconfig for the DPUs",
        "See the condition TenantCredentialsValid, and put a new one into its Secret",
    ),
)
"""Why the tenant's API server can't be used. ovnkube tries again then, so they count only where it has given up."""
_WEBHOOK = "failed calling webhook"
"""The API server says this itself: who can't be reached then is somebody else."""


@dataclass(frozen=True, slots=True)
class LastOutput:
    """What a program said last: its words, shortened, and what they mean, where that is known."""

    words: str
    symptom: Symptom | None = None


def read(text: str) -> LastOutput:
    """Understand the end of a container's log.

    The newest line that means something counts, and before one that tells of a vain wait, the newest that says why the
    tenant's API server can't be used. Where none does, the newest that sounds like an error, else the last.
    """
    lines = [line.strip() for line in reversed(text[-OUTPUT_LIMIT:].splitlines()) if line.strip()]
    found = _newest(lines, SYMPTOMS)
    if found is None:
        line = next(filter(_TELLING.search, lines), lines[0] if lines else "")
        return _of_way([line]) or LastOutput(shortened(line))
    return (_of_way(lines) if found.symptom and found.symptom.waited else None) or found


def _of_way(lines: Sequence[str]) -> LastOutput | None:
    return _newest([line for line in lines if _WEBHOOK not in line], WAY_SYMPTOMS)


def _newest(lines: Sequence[str], symptoms: Sequence[Symptom]) -> LastOutput | None:
    """The first of the lines that means something."""
    found = ((line, symptom) for line in lines for symptom in symptoms if symptom.pattern.search(line))
    return next((LastOutput(shortened(line), symptom) for line, symptom in found), None)


def shortened(line: str) -> str:
    """A log line for a message: without time and place, no control characters, and only its end where it is long."""
    bare = "".join(char if char.isprintable() else " " for char in _PREFIX.sub("", line)).strip().rstrip(". ")
    return bare if len(bare) <= _LONGEST else "…" + bare[-_LONGEST:].lstrip()
