"""The table of how each argument in a tenant's start script is passed on to ovnkube on the DPUs.

It covers every release from 4.10 on (cluster-network-operator, bindata/network/ovn-kubernetes). If a setting has a key,
it goes into the DPUs' ovnkube.conf: ovnkube only warns about an unknown key, but exits on an unknown argument.
"""

import enum
import re
from dataclasses import dataclass

from dpu_operator.plan.tenant import ovnkube_conf
from dpu_operator.plan.tenant.start_script import Flags


class Handling(enum.Enum):
    """How an argument of the tenant's ovnkube is passed to the DPUs' ovnkube."""

    KEY = "key"
    """As a key of ovnkube.conf, with the value that the script gives."""
    OURS = "own key"
    """As a key of ovnkube.conf, with a DPU-specific value."""
    ARGUMENT = "argument"
    """As an argument: there is no key, or it differs between DPUs."""
    OMITTED = "left out"


@dataclass(frozen=True, slots=True)
class FlagRule:
    """How one argument reaches the DPUs, under which keys of ovnkube.conf, and why."""

    how: Handling
    keys: tuple[ovnkube_conf.Key, ...] = ()
    why: str = ""


def _key(section: str, *names: str) -> FlagRule:
    return FlagRule(Handling.KEY, tuple((section, name) for name in names))


def _ours(section: str, name: str, why: str) -> FlagRule:
    return FlagRule(Handling.OURS, ((section, name),), why)


_TRANSIT_4 = _key("clustermanager", "v4-transit-switch-subnet", "v4-transit-subnet")
_TRANSIT_6 = _key("clustermanager", "v6-transit-switch-subnet", "v6-transit-subnet")
_OWN_NAME = FlagRule(Handling.ARGUMENT, (), "the tenant node's name, which differs between DPUs")
_IDENTITY = FlagRule(
    Handling.OMITTED, (), "it refers to the kubelet's credential, and a DPU's kubelet belongs to infra"
)
_DATABASES = FlagRule(Handling.ARGUMENT, (), "central OVN only: the masters' addresses")
_HYBRID = FlagRule(
    Handling.OMITTED, (), "ovnkube does not support hybrid overlay in DPU mode, so such a tenant is rejected"
)
_FEATURES = (
    "enable-admin-network-policy", "enable-dns-name-resolver", "enable-dynamic-udn-allocation",
    "enable-egress-firewall", "enable-egress-ip", "enable-egress-qos", "enable-egress-service", "enable-evpn",
    "enable-interconnect", "enable-multi-external-gateway", "enable-multi-network", "enable-multi-networkpolicy",
    "enable-network-connect", "enable-network-qos", "enable-network-segmentation", "enable-observability",
    "enable-persistent-ips", "enable-preconfigured-udn-addresses", "enable-route-advertisements",
    "enable-stateless-netpol", "enable-svc-template-support", "enable-uplink", "egressip-reachability-total-timeout",
    "advertised-udn-isolation-mode", "allow-icmp-network-policy",
)  # fmt: skip

FLAG_RULES: dict[str, FlagRule] = {
    "acl-logging-rate-limit": _key("logging", "acl-logging-rate-limit"),
    "allow-no-uplink": FlagRule(
        Handling.OMITTED, (), "a DPU whose bridge has lost its uplink would be ready without any connectivity"
    ),
    "bootstrap-kubeconfig": _IDENTITY,
    "cert-dir": _IDENTITY,
    "cert-duration": _IDENTITY,
    "cluster-default-nad": _key("default", "cluster-default-nad"),
    "cluster-manager-v4-transit-subnet": _TRANSIT_4,
    "cluster-manager-v4-transit-switch-subnet": _TRANSIT_4,
    "cluster-manager-v6-transit-subnet": _TRANSIT_6,
    "cluster-manager-v6-transit-switch-subnet": _TRANSIT_6,
    "config-file": FlagRule(Handling.ARGUMENT, (), "the DPUs' own ovnkube.conf"),
    "disable-forwarding": _key("gateway", "disable-forwarding"),
    "disable-requestedchassis": _key("kubernetes", "disable-requestedchassis"),
    "disable-snat-multiple-gws": _key("gateway", "disable-snat-multiple-gws"),
    "dpu-node-lease-duration": _key("ovnkubenode", "dpu-node-lease-duration"),
    "dpu-node-lease-renew-interval": _key("ovnkubenode", "dpu-node-lease-renew-interval"),
    "egressip-node-healthcheck-port": FlagRule(
        Handling.OMITTED, (), "it listens on the management address, which only the host has"
    ),
    "enable-hybrid-overlay": _HYBRID,
    "enable-multicast": FlagRule(Handling.ARGUMENT, (), "ovnkube has no key for it"),
    "encap-ip": FlagRule(Handling.ARGUMENT, (), "the DPU's own address"),
    "ephemeral-port-range": _key("gateway", "ephemeral-port-range"),
    "exgw-interface": FlagRule(Handling.ARGUMENT, (), "only if the DPU has a bridge br-ex1"),
    "export-ovs-metrics": _key("metrics", "export-ovs-metrics"),
    "gateway-interface": _ours("gateway", "interface", "the DPU's bridge, of spec.hostConfig.bridge"),
    "gateway-mode": _key("gateway", "mode"),
    "gateway-v4-join-subnet": _key("gateway", "v4-join-subnet"),
    "gateway-v4-masquerade-subnet": _key("gateway", "v4-masquerade-subnet"),
    "gateway-v6-join-subnet": _key("gateway", "v6-join-subnet"),
    "gateway-v6-masquerade-subnet": _key("gateway", "v6-masquerade-subnet"),
    "hybrid-overlay-cluster-subnets": _HYBRID,
    "hybrid-overlay-vxlan-port": _HYBRID,
    "inactivity-probe": _key("default", "inactivity-probe"),
    "init-node": _OWN_NAME,
    "init-ovnkube-controller": _OWN_NAME,
    "ipfix-cache-active-timeout": _key("ipfix", "cache-active-timeout"),
    "ipfix-cache-max-flows": _key("ipfix", "cache-max-flows"),
    "ipfix-sampling": _key("ipfix", "sampling"),
    "ipfix-targets": _key("monitoring", "ipfix-targets"),
    "k8s-cacert": FlagRule(Handling.OMITTED, (), "the DPUs' kubeconfig has it"),
    "loglevel": FlagRule(Handling.ARGUMENT, (), "OVN_KUBE_LOG_LEVEL of the DPU's variables"),
    "metrics-bind-address": _ours(
        "metrics", "bind-address", "loopback only, so it cannot be scraped from outside the DPU"
    ),
    "metrics-enable-config-duration": _key("metrics", "enable-config-duration"),
    "metrics-enable-pprof": _key("metrics", "enable-pprof"),
    "netflow-targets": _key("monitoring", "netflow-targets"),
    "openflow-probe": _key("default", "openflow-probe"),
    "ovn-empty-lb-events": _key("kubernetes", "ovn-empty-lb-events"),
    "ovn-metrics-bind-address": _ours("metrics", "ovn-metrics-bind-address", "loopback only, as above"),
    "ovnkube-node-mgmt-port-dp-resource-name": FlagRule(Handling.OMITTED, (), "host only; rejected in DPU mode"),
    "ovnkube-node-mgmt-port-netdev": FlagRule(
        Handling.ARGUMENT, (), "central OVN only: MGMT_IFNAME of the DPU's variables"
    ),
    "ovnkube-node-mode": _ours("ovnkubenode", "mode", "always dpu; as an argument too"),
    "sflow-targets": _key("monitoring", "sflow-targets"),
    "udn-allowed-default-services": _key("default", "udn-allowed-default-services"),
    "zone": FlagRule(Handling.ARGUMENT, (), "the tenant node's name, or global; only if ovnkube still supports it"),
    **{
        f"{database}-{name}": _DATABASES
        for database in ("nb", "sb")
        for name in ("address", "client-privkey", "client-cert", "client-cacert", "cert-common-name")
    },
    **{name: _key("ovnkubernetesfeature", name) for name in _FEATURES},
}


def followed(flags: Flags) -> dict[ovnkube_conf.Key, str]:
    """Return the ovnkube.conf settings for the arguments that the tenant's script is certain to pass."""
    return {
        key: passed.value
        for name, passed in flags.items()
        if passed.certain and passed.value is not None and _VALUE.fullmatch(passed.value)
        if (row := FLAG_RULES.get(name)) is not None and row.how is Handling.KEY
        for key in row.keys
    }


_VALUE = re.compile(r"[A-Za-z0-9_./:,@%+\[\]-]{1,1000}")
"""Any other value was either misparsed or is invalid for ovnkube."""


def unknown(flags: Flags) -> tuple[str, ...]:
    """Return the arguments that are not in the table. The DPUs do not get them, so they are reported."""
    return tuple(sorted(name for name in flags if name not in FLAG_RULES))
