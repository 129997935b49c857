"""A tenant for every supported release, with that release's ovnkube.conf and start script.

The files are minimal rewrites, not copies. The scripts keep only what decides ovnkube's arguments.
"""

from dpu_operator.model.clusters import TenantKey
from tests.unit.operator.plan.plan_inputs import (
    at_release,
    central_tenant,
    changed,
    example_tenant,
    single_zone_tenant,
    with_object,
)

DEFAULTS = """[default]
mtu="1400"
cluster-subnets="10.128.0.0/14/23"
encap-port="6081"
enable-lflow-cache=true
lflow-cache-limit-kb=1048576
enable-udp-aggregation=true
{default}
[kubernetes]
service-cidrs="172.30.0.0/16"
ovn-config-namespace="openshift-ovn-kubernetes"
apiserver="https://api-int.tenant-1.example.com:6443"
host-network-namespace="openshift-host-network"
platform-type="BareMetal"
{kubernetes}
[ovnkubernetesfeature]
{features}
[gateway]
mode=shared
nodeport=true
{rest}"""
HEALTHZ = 'healthz-bind-address="0.0.0.0:10256"\n'
DNS = HEALTHZ + 'dns-service-namespace="openshift-dns"\ndns-service-name="dns-default"\n'
UDN = 'udn-allowed-default-services="default/kubernetes,openshift-dns/dns-default"\n'
PORT = "egressip-node-healthcheck-port=9107\n"
EGRESS = "enable-egress-ip=true\nenable-egress-firewall=true\n"
LOGGING = "\n[logging]\nlibovsdblogfile=/var/log/ovnkube/libovsdb.log\nlogfile-maxsize=100\nlogfile-maxbackups=5\n"
ALL_FEATURES = (
    EGRESS
    + "enable-egress-qos=true\nenable-egress-service=true\n"
    + PORT
    + "enable-multi-network=true\nenable-network-segmentation=true\nenable-preconfigured-udn-addresses=true\n"
    + "enable-admin-network-policy=true\nenable-multi-external-gateway=true\n"
)


def _conf(*, default="", kubernetes=HEALTHZ, features, rest=""):
    return DEFAULTS.format(default=default, kubernetes=kubernetes, features=features, rest=rest)


_MODERN = {"default": UDN, "kubernetes": DNS, "rest": LOGGING}
CONFS = {
    "4.10": _conf(kubernetes="", features=EGRESS),
    "4.11": _conf(features=EGRESS + "enable-egress-qos=true\n"),
    "4.12": _conf(features=EGRESS + "enable-egress-qos=true\n" + PORT),
    "4.13": _conf(features=EGRESS + "enable-egress-qos=true\n" + PORT + "enable-multi-network=true\n"),
    "4.14": _conf(
        kubernetes=DNS,
        features=EGRESS + "enable-egress-qos=true\nenable-egress-service=true\n" + PORT + "enable-multi-network=true\n",
        rest=LOGGING + "\n[clustermanager]\n",
    ),
    "4.20": _conf(features=PORT + "enable-network-segmentation=true\n", **_MODERN),
    "4.21": _conf(
        features=PORT + "enable-network-segmentation=true\nenable-preconfigured-udn-addresses=true\n", **_MODERN
    ),
    "4.22": _conf(features=ALL_FEATURES, **_MODERN),
    "4.23": _conf(features=ALL_FEATURES, **{**_MODERN, "default": UDN + 'transport="geneve"\n'}),
    "5.0": _conf(features=ALL_FEATURES, **_MODERN),
    "5.2": _conf(features=ALL_FEATURES, **_MODERN),
}
RELEASES = tuple(CONFS)

_CENTRAL = """
set -xe
if [ "shared" == "shared" ]; then
  gateway_mode_flags="--gateway-mode shared --gateway-interface br-ex"
elif [ "shared" == "local" ]; then
  gateway_mode_flags="--gateway-mode local --gateway-interface br-ex"
else
  exit 1
fi
multi_network_enabled_flag=
if [[ "{multi_network}" == "true" ]]; then
  multi_network_enabled_flag="--enable-multi-network"
fi
exec /usr/bin/ovnkube --init-node "${{K8S_NODE}}" \\
  {zone}--nb-address "ssl:192.0.2.11:9641" --sb-address "ssl:192.0.2.11:9642" \\
  --nb-client-privkey /ovn-cert/tls.key --nb-client-cert /ovn-cert/tls.crt \\
  --nb-client-cacert /ovn-ca/ca-bundle.crt --nb-cert-common-name "ovn" \\
  --sb-client-privkey /ovn-cert/tls.key --sb-client-cert /ovn-cert/tls.crt \\
  --sb-client-cacert /ovn-ca/ca-bundle.crt --sb-cert-common-name "ovn" \\
  --config-file=/run/ovnkube-config/ovnkube.conf --loglevel "${{OVN_KUBE_LOG_LEVEL}}" \\
  --inactivity-probe="${{OVN_CONTROLLER_INACTIVITY_PROBE}}" ${{gateway_mode_flags}} \\
  --metrics-bind-address "127.0.0.1:29103" --ovn-metrics-bind-address "127.0.0.1:29105" \\
  --metrics-enable-pprof --export-ovs-metrics --disable-snat-multiple-gws \\
  ${{multi_network_enabled_flag}}{more}
"""

_LIBRARY = """#!/bin/bash
# Of other functions there are many.
start-ovnkube-node()
{{
  local log_level=$1
  if [[ $# -ne 3 ]]; then
    echo "Expected three arguments but got $#"
    exit 1
  fi
  init_ovnkube_controller="--init-ovnkube-controller ${{K8S_NODE}}"
  gateway_interface=br-ex
  OVN_NODE_MODE=${{OVN_NODE_MODE:-full}}
  if [ "${{OVN_NODE_MODE}}" == "dpu-host" ]; then
    gateway_interface="derive-from-mgmt-port"
    init_ovnkube_controller=""
  fi
  gw_interface_flag=
  if [ -d /sys/class/net/br-ex1 ]; then
    gw_interface_flag="--exgw-interface=br-ex1"
  fi
  ip_forwarding_flag=
  if [ "{forwarding}" == "Global" ]; then
    sysctl -w net.ipv4.ip_forward=1
  else
    ip_forwarding_flag="--disable-forwarding"
  fi
  NETWORK_NODE_IDENTITY_ENABLE=
  if [[ "true" == "true" ]]; then
    NETWORK_NODE_IDENTITY_ENABLE="
      --bootstrap-kubeconfig=/var/lib/kubelet/kubeconfig
      --cert-dir=/etc/ovn/ovnkube-node-certs
      --cert-duration=24h
    "
  fi
  ovn_v4_transit_switch_subnet_opt=
  if [[ "{transit}" != "" ]]; then
    ovn_v4_transit_switch_subnet_opt="--{transit_flag} {transit}"
  fi
  exec /usr/bin/ovnkube \\
    ${{init_ovnkube_controller}} --init-node "${{K8S_NODE}}" \\
    --config-file=/run/ovnkube-config/ovnkube.conf --ovn-empty-lb-events --loglevel "${{log_level}}" \\
    --inactivity-probe="${{OVN_CONTROLLER_INACTIVITY_PROBE}}" \\
    --gateway-mode shared --gateway-interface ${{gateway_interface}} \\
    --metrics-bind-address "127.0.0.1:${{metrics_port}}" --ovn-metrics-bind-address "127.0.0.1:${{ovn_metrics_port}}" \\
    --metrics-enable-pprof --metrics-enable-config-duration --export-ovs-metrics --disable-snat-multiple-gws \\
    --zone ${{K8S_NODE}} --enable-interconnect --acl-logging-rate-limit "20" ${{gw_interface_flag}} \\
    ${{ip_forwarding_flag}} ${{NETWORK_NODE_IDENTITY_ENABLE}} ${{ovn_v4_transit_switch_subnet_opt}} \\
    --enable-multicast --gateway-v4-masquerade-subnet 169.254.0.0/17 --gateway-v6-masquerade-subnet fd69::/112{more}
}}
"""
_EGRESS_FLAGS = (
    " --enable-multi-network --enable-network-segmentation --enable-admin-network-policy --enable-egress-ip=true"
    " --enable-egress-firewall=true --enable-egress-qos=true --enable-egress-service=true"
    " --enable-multi-external-gateway=true"
)
_MORE = {"4.20": _EGRESS_FLAGS, "4.21": _EGRESS_FLAGS + " --enable-preconfigured-udn-addresses"}


def library(minor, *, more="", forwarding="", transit=""):
    """Return the script library of an interconnect release."""
    flag = "cluster-manager-v4-transit-switch-subnet" if minor == "4.20" else "cluster-manager-v4-transit-subnet"
    return _LIBRARY.format(forwarding=forwarding, transit=transit, transit_flag=flag, more=_MORE.get(minor, "") + more)


def script(minor):
    """Return the ovnkube container's script for a release with central databases."""
    single = minor == "4.14"
    return _CENTRAL.format(
        multi_network=str(minor in ("4.13", "4.14")).lower(),
        zone="--enable-interconnect --zone global " if single else "",
        more=" --enable-multi-external-gateway=true" if single else "",
    )


def _central(minor):
    return at_release(single_zone_tenant(), "4.14.9") if minor == "4.14" else central_tenant(f"{minor}.42")


def tenant_at_release(minor, *, with_script=True):
    """A tenant of a release such as `4.20`."""
    interconnect = (int(minor[0]), int(minor[2:])) >= (4, 15)
    tenant = at_release(example_tenant(), f"{minor}.3") if interconnect else _central(minor)
    tenant, config = changed(tenant, TenantKey.OVNKUBE_CONFIG)
    config["data"]["ovnkube.conf"] = CONFS[minor]
    if not interconnect:
        tenant, node = changed(tenant, TenantKey.NODE_DAEMON_SET)
        container = node["spec"]["template"]["spec"]["containers"][1]
        container["command"] = ["/bin/bash", "-c", script(minor)]
        container["env"] = [{"name": "OVN_CONTROLLER_INACTIVITY_PROBE", "value": "180000"}]
    elif with_script:
        tenant = with_object(
            tenant,
            TenantKey.SCRIPT_LIB,
            {
                "apiVersion": "v1",
                "kind": "ConfigMap",
                "metadata": {"name": "ovnkube-script-lib", "namespace": "openshift-ovn-kubernetes"},
                "data": {"ovnkube-lib.sh": library(minor)},
            },
        )
    if minor in ("4.23", "5.0", "5.2"):
        tenant, host = changed(tenant, TenantKey.DPU_HOST_DAEMON_SET)
        host["spec"]["template"]["spec"]["containers"][-1].setdefault("env", []).extend(
            [
                {"name": "OVNKUBE_NODE_LEASE_RENEW_INTERVAL", "value": "10"},
                {"name": "OVNKUBE_NODE_LEASE_DURATION", "value": "40"},
            ]
        )
    return tenant
