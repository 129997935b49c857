"""Which values of an ovnkube.conf end ovnkube at its start: a wrong key is only warned about, a wrong value is fatal."""

from collections.abc import Sequence

from dpu_operator.plan.tenant import ovnkube_conf
from dpu_shared.errors import UserError

DIGIT_LIMIT = 18
"""Digits of a number in the tenant's settings. That fits ovnkube's 64 bits; Python's `int()` fails at 4,300."""

_ELECTION = {"election-lease-duration", "election-renew-deadline", "election-retry-period"}
_NUMBERS = {
    "clustermgrha": _ELECTION,
    "default": {
        "mtu",
        "routable-mtu",
        "conntrack-zone",
        "inactivity-probe",
        "openflow-probe",
        "ofctrl-wait-before-clear",
        "db-txn-timeout",
    },
    "kubernetes": {"cert-duration"},
    "logging": {"loglevel", "logfile-maxsize", "logfile-maxbackups", "logfile-maxage", "acl-logging-rate-limit"},
    "masterha": _ELECTION,
    "ovnkubenode": {"dpu-node-lease-renew-interval", "dpu-node-lease-duration", "routing-table-id-start"},
    "ovnkubernetesfeature": {"egressip-node-healthcheck-port", "egressip-reachability-total-timeout"}
    | {"udn-deletion-grace-period"},
}
"""Times among them: in this file they are nanoseconds, and `30s` is an error."""
_WITHOUT_SIGN = {
    "bgp-managed": {"as-number"},
    "default": {"encap-port", "lflow-cache-limit", "lflow-cache-limit-kb"},
    "gateway": {"vlan-id"},
    "hybridoverlay": {"hybrid-overlay-vxlan-port"},
    "ipfix": {"sampling", "cache-max-flows", "cache-active-timeout"},
    "ovnnorth": {"election-timer"},
    "ovnsouth": {"election-timer"},
}
_SWITCHES = {
    "default": {"enable-lflow-cache", "enable-udp-aggregation", "monitor-all"},
    "gateway": {"nodeport", "disable-snat-multiple-gws", "disable-forwarding", "disable-pkt-mtu-check", "single-node"}
    | {"allow-no-uplink"},
    "hybridoverlay": {"enabled"},
    "kubernetes": {"ovn-empty-lb-events", "disable-requestedchassis", "metrics-enable-pprof"},
    "metrics": {"export-ovs-metrics", "enable-pprof", "enable-config-duration", "enable-scale-metrics"}
    | {"enable-eip-scale-metrics"},
    "ovnkubenode": {"simulate-dpu", "disable-ovn-iface-id-ver"},
    "ovnkubernetesfeature": {"allow-icmp-network-policy"},
}
_WORDS = ("true", "yes", "on", "1", "false", "no", "off", "0")
"""How gcfg spells a boolean."""


def is_number(text: str) -> bool:
    """Return whether the string is an unsigned decimal number of at most DIGIT_LIMIT digits."""
    return len(text) <= DIGIT_LIMIT and text.isascii() and text.isdecimal()


def fits(section: str, key: str, value: str) -> bool:
    """Whether ovnkube can read this value; a key that it does not know may have any."""
    if key in _NUMBERS.get(section, ()):
        return is_number(value[1:] if value.startswith(("+", "-")) else value)
    if key in _WITHOUT_SIGN.get(section, ()):
        return is_number(value)
    if key in _SWITCHES.get(section, ()) or (section == "ovnkubernetesfeature" and key.startswith("enable-")):
        return value.lower() in _WORDS
    if (section, key) == ("gateway", "mode"):
        return value in ("shared", "local", "")
    return True


_REQUIRED = (("default", "cluster-subnets"), ("kubernetes", "service-cidrs"))
"""Without these, newer releases end; older ones take defaults that are not the tenant's."""


def check(lines: Sequence[ovnkube_conf.ConfLine]) -> None:
    """Refuse what would end ovnkube at its start: the pods that run would give way to pods that can't."""
    given = ovnkube_conf.values(lines)
    for section, key in _REQUIRED:
        if not given.get((section, key)):
            raise UserError(
                f"The tenant's ovnkube.conf has no {key} in [{section}].",
                "Look at ConfigMap ovnkube-config in the tenant, which its cluster-network-operator writes.",
            )
    for line in lines:
        if line.key and not fits(line.section, line.key, line.value):
            raise UserError(
                f"The tenant's ovnkube.conf has a value that ovnkube can't read: [{line.section[:40]}] "
                f"{line.key[:60]} is {line.value[:40]!r}.",
                "Look at ConfigMap ovnkube-config in the tenant, which its cluster-network-operator writes.",
            )
