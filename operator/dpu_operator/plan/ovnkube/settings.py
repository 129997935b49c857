"""Derives the DPUs' ovnkube.conf from the tenant's settings.

Those are spread over the tenant's ovnkube.conf, its Network object and the arguments in its start scripts, differently
in each release. Here they all become keys of one file, because ovnkube only warns about an unknown key but exits on an
unknown argument. A key can therefore be written for releases that do not support it yet.
"""

import ipaddress
import re
from collections.abc import Mapping
from dataclasses import dataclass, field

from dpu_operator.model.fields import dig, map_at, text_at
from dpu_operator.model.kinds import Obj
from dpu_operator.model.prose import listed
from dpu_operator.plan.ovnkube.flags import followed, unknown
from dpu_operator.plan.tenant import ovnkube_conf
from dpu_operator.plan.tenant.ovnkube_conf import check, fits, is_number
from dpu_operator.plan.tenant.start_script import Flags
from dpu_operator.plan.tenant.topology import Topology, minor_of
from dpu_shared.errors import UserError

MASQUERADE_ANNOTATION = "networkoperator.openshift.io/default-masquerade-network-cidrs"
"""On the tenant's DaemonSets from 4.17: the default of the cluster, kept there even when an override is set."""
DEFAULT_BRIDGE = "br-ex"
DEFAULT_ENCAP_PORT = "6081"

POD_VALUE_LIMIT = 255
_POD_VALUE = re.compile(rf"(?!-)[A-Za-z0-9._:/@%+=\[\]-]{{1,{POD_VALUE_LIMIT}}}")

Sections = dict[str, dict[str, str]]

_OMITTED = {
    # CNO writes it into every ovnkube.conf. It listens on the management IP, which lives on the host's VF.
    ("ovnkubernetesfeature", "egressip-node-healthcheck-port"): (
        "egressip-node-healthcheck-port: it listens on the management address, which only the host has"
    ),
    # v1.3.0 and later reject the value that CNO's newest releases write for the default.
    ("default", "transport"): "transport=geneve: ovnkube accepts this default only as an empty value",
    ("gateway", "allow-no-uplink"): (
        "allow-no-uplink: a DPU whose bridge has lost its uplink would be ready without any connectivity"
    ),
    ("ovnkubenode", "mgmt-port-netdev"): "mgmt-port-netdev: it applies to the host, and is rejected in DPU mode",
    ("ovnkubenode", "mgmt-port-dp-resource-name"): (
        "mgmt-port-dp-resource-name: it applies to the host, and is rejected in DPU mode"
    ),
    # These keys would override the environment with paths that exist only on the tenant's node.
    **{
        ("kubernetes", key): f"{key}: it is a credential of the tenant's node"
        for key in ("kubeconfig", "bootstrap-kubeconfig", "cert-dir", "token", "tokenfile", "cacert")
    },
}


@dataclass(frozen=True, slots=True)
class DpuSettings:
    """The settings for the pods, which are the same on all DPUs.

    `flags` are arguments that have no key. `env` are variables for the start scripts. `omitted` lists the tenant
    settings that do not apply to a DPU, and why. `unknown` are arguments in the tenant's start script that the operator
    does not recognize, and does not pass on.
    """

    conf: str
    flags: tuple[str, ...] = ()
    env: Mapping[str, str] = field(default_factory=dict)
    omitted: tuple[str, ...] = ()
    unknown: tuple[str, ...] = ()

    @property
    def notes(self) -> tuple[str, ...]:
        """Return informational messages about omitted and unknown settings."""
        left_out = [f"{what} ({why})" for what, _, why in (entry.partition(": ") for entry in self.omitted)]
        found = [f"The DPUs omit {'; '.join(left_out)}."] if left_out else []
        if self.unknown:
            names = listed([f"--{name}" for name in self.unknown], 10)
            found.append(
                f"The tenant's start script passes {names}, which this operator does not recognize or pass on "
                "to the DPUs. Please report it to the operator's maintainers."
            )
        return tuple(found)


def is_pod_value(value: str) -> bool:
    """Return whether a value from the tenant may go into a container's environment or arguments.

    The kubelet expands `$(VAR)` in both, and the start scripts pass them on to programs that run as root.
    """
    return _POD_VALUE.fullmatch(value) is not None


def _checked(env: dict[str, str]) -> dict[str, str]:
    for name, value in env.items():
        if not is_pod_value(value):
            raise UserError(
                f"The tenant's {_ENV_SOURCES.get(name, name)} cannot be passed to the DPUs ({value[:60]!r}).",
                f"Correct it in the tenant's Network.operator.openshift.io/cluster: use up to {POD_VALUE_LIMIT} "
                "letters, digits and characters of ._:/@%+=[]-, and do not start with a hyphen.",
            )
    return env


def dpu_conf(
    conf_text: str,
    *,
    topology: Topology,
    version: str,
    operator_network: Obj | None,
    daemonset_annotations: Mapping[str, str],
    bridge: str = DEFAULT_BRIDGE,
    node_env: Mapping[str, str] | None = None,
    script: Flags | None = None,
) -> DpuSettings:
    """Derive the DPUs' settings.

    Args:
        conf_text: the tenant's ovnkube.conf.
        topology: the tenant's topology.
        version: the release of the tenant's OVN-Kubernetes, such as 4.20.3.
        operator_network: the tenant's Network.operator.openshift.io/cluster.
        daemonset_annotations: the annotations of the tenant's ovnkube-node.
        bridge: the DPU's external bridge.
        node_env: the plain environment of ovnkube's container in the tenant's `ovnkube-node-dpu-host`.
        script: the arguments in the start script of the tenant's ordinary nodes, if it can be read. They override
            the defaults derived here, which may be wrong for a future release, but not explicit settings in the
            cluster's own objects, from which the script was rendered.

    Raises:
        UserError: a setting of the tenant can't be read; ovnkube could not read it either.

    """
    lines = ovnkube_conf.parse(conf_text)
    tenant = ovnkube_conf.values(lines)
    minor = minor_of(version) or (0, 0)
    options = map_at(operator_network, "spec", "defaultNetwork", "ovnKubernetesConfig")
    env = node_env or {}
    kept = [line for line in lines if not _is_omitted(line)]
    dropped = {(line.section, line.key) for line in lines if _is_omitted(line)}
    omitted = [why for key, why in _OMITTED.items() if key in dropped]
    if any(line.section == "hybridoverlay" for line in lines):
        omitted.append("[hybridoverlay]: ovnkube rejects it in DPU mode")
    check(kept)
    probe = env.get("OVN_CONTROLLER_INACTIVITY_PROBE", "")
    added: Sections = {
        "default": {"inactivity-probe": probe if is_number(probe) else "180000"},
        "kubernetes": {},
        "ovnkubernetesfeature": _features(topology, minor, operator_network, tenant),
        "gateway": _mode(options, tenant)
        | _gateway(topology, minor, options, daemonset_annotations)
        | {"interface": bridge},
        "clustermanager": _transit(topology, options),
        "logging": {},
        "metrics": dict(_METRICS),
        "monitoring": _exporters(env),
        "ipfix": _ipfix(env),
        "ovnkubenode": {"mode": "dpu"} | _lease(minor, env),
    }
    if topology is Topology.INTERCONNECT:
        # In the script library of CNO as constants (bindata/network/ovn-kubernetes/common/008-script-lib.yaml).
        added["kubernetes"]["ovn-empty-lb-events"] = "true"
        added["logging"]["acl-logging-rate-limit"] = _number(options, "policyAuditConfig", "rateLimit", default=20)
    explicit = _explicit_keys(topology, minor, options, tenant)
    for (section, key), value in followed(script or {}).items():
        if (section, key) in explicit or not fits(section, key, value):
            continue
        # Add only values that differ, so the pods do not roll just because the script has become readable.
        if value != added[section].get(key, tenant.get((section, key))):
            added[section][key] = value
    return DpuSettings(
        conf=ovnkube_conf.render(kept, added),
        # Multicast is the one cluster-wide setting of CNO's script that ovnkube has no key for.
        flags=("--enable-multicast",) if topology is Topology.INTERCONNECT else (),
        env=_checked(_script_env(minor, options, tenant)),
        omitted=tuple(omitted),
        unknown=unknown(script or {}),
    )


_ENV_SOURCES = {
    "ACL_LOG_DESTINATION": "policyAuditConfig.destination",
    "ACL_LOG_FACILITY": "policyAuditConfig.syslogFacility",
    "ACL_LOG_MAX_MB": "policyAuditConfig.maxFileSize",
    "ACL_LOG_MAX_FILES": "policyAuditConfig.maxLogFiles",
}
_METRICS = {
    "bind-address": "127.0.0.1:29103",
    "ovn-metrics-bind-address": "127.0.0.1:29105",
    "export-ovs-metrics": "true",
    "enable-pprof": "true",
    "enable-config-duration": "true",
}


def _is_omitted(line: ovnkube_conf.ConfLine) -> bool:
    if line.section == "hybridoverlay":
        return True
    if (line.section, line.key) == ("default", "transport"):
        return line.value.lower() == "geneve"
    return (line.section, line.key) in _OMITTED


def _features(
    topology: Topology, minor: tuple[int, int], network: Obj | None, tenant: dict[ovnkube_conf.Key, str]
) -> dict[str, str]:
    """Return the features that the release enables with arguments instead of in its ovnkube.conf."""
    on: list[str] = []
    options = map_at(network, "spec", "defaultNetwork", "ovnKubernetesConfig")
    segmented = tenant.get(("ovnkubernetesfeature", "enable-network-segmentation")) == "true"
    if topology is not Topology.CENTRAL:
        on.append("enable-interconnect")
        if segmented or dig(network, "spec", "disableMultiNetwork") is not True:
            on.append("enable-multi-network")
        on.append("enable-multi-external-gateway")
        if dig(network, "spec", "useMultiNetworkPolicy") is True:
            on.append("enable-multi-networkpolicy")
    if minor in ((4, 20), (4, 21)):
        # Moved from the conf to the script by CNO's c17dba59f, and back in 4.22 by dfa126204 and 35ff34816.
        on += ["enable-admin-network-policy", "enable-egress-ip", "enable-egress-firewall"]
        on += ["enable-egress-qos", "enable-egress-service"]
    if minor == (4, 21):
        on.append("enable-preconfigured-udn-addresses")
    if text_at(options, "routeAdvertisements") == "Enabled":
        on.append("enable-route-advertisements")
    features = {key: "true" for key in on if tenant.get(("ovnkubernetesfeature", key)) is None}
    timeout = dig(options, "egressIPConfig", "reachabilityTotalTimeoutSeconds")
    if isinstance(timeout, int) and minor >= (4, 23):  # earlier releases have it in ovnkube.conf
        features["egressip-reachability-total-timeout"] = str(timeout)
    return features


def _explicit_keys(
    topology: Topology, minor: tuple[int, int], options: Obj, tenant: Mapping[ovnkube_conf.Key, str]
) -> set[ovnkube_conf.Key]:
    """Return the keys that the tenant's Network object and ovnkube.conf set explicitly."""
    subnets = {("gateway", key) for key in _gateway(topology, minor, options, {}) if key.endswith("-subnet")}
    named = {
        ("gateway", "mode"): tenant.get(("gateway", "mode")),
        ("gateway", "disable-forwarding"): dig(options, "gatewayConfig", "ipForwarding"),
        ("logging", "acl-logging-rate-limit"): dig(options, "policyAuditConfig", "rateLimit"),
        ("ovnkubernetesfeature", "enable-route-advertisements"): dig(options, "routeAdvertisements"),
    }
    transit = {("clustermanager", key) for key in _transit(topology, options)}
    return subnets | transit | {key for key, value in named.items() if value not in (None, "")}


def _mode(options: Obj, tenant: Mapping[ovnkube_conf.Key, str]) -> dict[str, str]:
    """Set the gateway mode if ovnkube.conf has none. ovnkube exits if it gets an interface without a mode."""
    if tenant.get(("gateway", "mode")):
        return {}
    return {"mode": "local" if dig(options, "gatewayConfig", "routingViaHost") is True else "shared"}


def _gateway(
    topology: Topology, minor: tuple[int, int], options: Obj, annotations: Mapping[str, str]
) -> dict[str, str]:
    gateway = {"disable-snat-multiple-gws": "true"}
    if topology is Topology.INTERCONNECT and text_at(options, "gatewayConfig", "ipForwarding") != "Global":
        # From 4.16 on, CNO also sets net.ipv4.ip_forward=0. The operator does not, because on a DPU that would stop all
        # other forwarding.
        gateway["disable-forwarding"] = "true"
    defaults = _masquerade_defaults(annotations) if minor >= (4, 17) else {}
    for family in (4, 6):
        # internalJoinSubnet is the newer name and takes precedence. Up to 4.13, ovnkube.conf already has both.
        join = _subnet(options, family, f"ipv{family}", "internalJoinSubnet") or _subnet(
            options, family, f"v{family}InternalSubnet"
        )
        masquerade = _subnet(options, family, "gatewayConfig", f"ipv{family}", "internalMasqueradeSubnet")
        masquerade = masquerade or defaults.get(family, "")
        gateway |= {f"v{family}-join-subnet": join} if join else {}
        gateway |= {f"v{family}-masquerade-subnet": masquerade} if masquerade and minor >= (4, 17) else {}
    return gateway


def _transit(topology: Topology, options: Obj) -> dict[str, str]:
    """Return the transit subnets under both names, because the key was renamed in 4.21."""
    if topology is Topology.CENTRAL:
        return {}
    found: dict[str, str] = {}
    for family in (4, 6):
        subnet = _subnet(options, family, f"ipv{family}", "internalTransitSwitchSubnet")
        if subnet:
            found |= {f"v{family}-transit-switch-subnet": subnet, f"v{family}-transit-subnet": subnet}
    return found


def _masquerade_defaults(annotations: Mapping[str, str]) -> dict[int, str]:
    value = annotations.get(MASQUERADE_ANNOTATION)
    found: dict[int, str] = {}
    for part in value.split(",") if isinstance(value, str) else ():
        subnet = part.strip()
        if subnet:
            found[_family(subnet, MASQUERADE_ANNOTATION)] = subnet
    return found


def _family(subnet: str, where: str) -> int:
    try:
        return ipaddress.ip_network(subnet, strict=False).version
    except ValueError:
        raise UserError(
            f"The tenant's {where} is not a subnet ({subnet[:60]!r}).",
            "Correct the tenant's Network.operator.openshift.io/cluster.",
        ) from None


def _subnet(options: Obj, family: int, *path: str) -> str:
    value = dig(options, *path)
    if value is None or value == "":
        return ""
    where = ".".join(path)
    if _family(str(value), where) != family:
        raise UserError(
            f"The tenant's {where} is not an IPv{family} subnet ({value}).",
            "Correct the tenant's Network.operator.openshift.io/cluster.",
        )
    return str(value)


def _number(options: Obj, *path: str, default: int) -> str:
    value = dig(options, *path)
    return str(value) if isinstance(value, int) and not isinstance(value, bool) and value >= 0 else str(default)


def _exporters(env: Mapping[str, str]) -> dict[str, str]:
    """Return the flow exporters, which CNO passes to ovnkube's container as NETFLOW_COLLECTORS and so on."""
    return {
        f"{kind}-targets": env[f"{kind.upper()}_COLLECTORS"]
        for kind in ("netflow", "sflow", "ipfix")
        if env.get(f"{kind.upper()}_COLLECTORS")
    }


def _ipfix(env: Mapping[str, str]) -> dict[str, str]:
    names = {
        "IPFIX_CACHE_MAX_FLOWS": "cache-max-flows",
        "IPFIX_CACHE_ACTIVE_TIMEOUT": "cache-active-timeout",
        "IPFIX_SAMPLING": "sampling",
    }
    return {key: env[name] for name, key in names.items() if is_number(env.get(name, ""))}


def _lease(minor: tuple[int, int], env: Mapping[str, str]) -> dict[str, str]:
    """Return the renewal interval and duration of the DPU's health Lease, which must match the host's (from 4.23)."""
    names = {
        "OVNKUBE_NODE_LEASE_RENEW_INTERVAL": "dpu-node-lease-renew-interval",
        "OVNKUBE_NODE_LEASE_DURATION": "dpu-node-lease-duration",
    }
    if minor < (4, 23):
        return {}
    found = {key: env[name] for name, key in names.items() if is_number(env.get(name, ""))}
    interval = int(found.get("dpu-node-lease-renew-interval", "10"))
    duration = int(found.get("dpu-node-lease-duration", "40"))
    if not interval:  # the lease is disabled, but ovnkube still rejects a duration of 0
        return {"dpu-node-lease-renew-interval": "0"}
    if duration <= interval:
        raise UserError(
            f"The tenant's health lease for DPUs is renewed every {interval} s and lasts {duration} s, which ovnkube "
            "rejects.",
            "Correct dpu-node-lease-duration in its ConfigMap openshift-network-operator/hardware-offload-config.",
        )
    return found


def _script_env(minor: tuple[int, int], options: Obj, tenant: dict[ovnkube_conf.Key, str]) -> dict[str, str]:
    port = tenant.get(("default", "encap-port"), DEFAULT_ENCAP_PORT)
    if not (is_number(port) and 0 < int(port) < 65536):
        raise UserError(
            f"The tenant's encap-port is not a port ({port[:20]!r}).",
            "Correct genevePort in the tenant's Network.operator.openshift.io/cluster.",
        )
    audit = map_at(options, "policyAuditConfig")
    advertised = text_at(options, "routeAdvertisements") == "Enabled"
    mode = tenant.get(("gateway", "mode")) or _mode(options, tenant)["mode"]
    return {
        "ENCAP_PORT": port,
        # CNO keeps geneve out of connection tracking by iptables up to 4.22, by nftables from then on.
        "NOTRACK_TOOL": "nft" if minor >= (4, 23) else "iptables",
        "ACL_LOG_DESTINATION": text_at(audit, "destination") or "null",
        "ACL_LOG_FACILITY": text_at(audit, "syslogFacility") or "local0",
        "ACL_LOG_MAX_MB": _number(audit, "maxFileSize", default=50),
        "ACL_LOG_MAX_FILES": _number(audit, "maxLogFiles", default=5),
        # With advertised pod routes and local gateways, replies may take a different path than requests, and connection
        # tracking marks them invalid. CNO's nbdb-post-start sets the same option.
        "DROP_INVALID": str(not (advertised and mode == "local")).lower(),
    }
