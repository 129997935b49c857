"""The flags and ovnkube.conf keys of each ovnkube release, and their value types.

They come from go-controller/pkg/config/config.go in ovn-kubernetes. The flags that the start scripts pass were also
checked against the binaries with `ovnkube --FLAG=VALUE --version`, which only parses the flags. It exits with 0 for a
known flag, and with 1 and "flag provided but not defined" otherwise. `--help` does not list all flags.
"""

from typing import NamedTuple

RELEASES = ("2022-12", "v1.1.0", "v1.2.0", "v1.3.0", "master")
"""The ovn-kubernetes versions.

They are c66b7c38f, which predates OpenShift 4.13; those of about 4.20, 4.21 and 4.22; and 8871cd9ce of August 2026, for
5.x.
"""


class Option(NamedTuple):
    """An option's value type (`int`, `uint`, `bool`, `time`, or '' for a string), and the releases that have it."""

    takes: str
    releases: frozenset[str]


def _read(table):
    """Parse a table that maps release marks to lists of `name:type`."""
    found = {}
    for marks, names in table.items():
        releases = frozenset(release for release, mark in zip(RELEASES, marks.split(), strict=True) if mark == "yes")
        for word in names.split():
            name, _, takes = word.partition(":")
            found[name] = Option(takes, releases)
    return found


FLAGS = _read(
    {
        "yes yes yes yes yes": """
            acl-logging-rate-limit:int cleanup-node cluster-subnet cluster-subnets cni-conf-dir cni-plugin cnilogfile
            config-file conntrack-zone:int disable-pkt-mtu-check:bool disable-snat-multiple-gws:bool
            egressip-node-healthcheck-port:int egressip-reachability-total-timeout:int enable-egress-firewall:bool
            enable-egress-ip:bool enable-egress-qos:bool enable-hybrid-overlay:bool enable-lflow-cache:bool
            enable-multicast:bool encap-ip encap-port:uint encap-type exgw-interface export-ovs-metrics:bool
            gateway-interface gateway-local:bool gateway-mode gateway-nexthop gateway-router-subnet
            gateway-v4-join-subnet gateway-v6-join-subnet gateway-vlanid:uint host-network-namespace
            hybrid-overlay-cluster-subnets hybrid-overlay-vxlan-port:uint inactivity-probe:int init-gateways:bool
            init-node ipfix-cache-active-timeout:uint ipfix-cache-max-flows:uint ipfix-sampling:uint ipfix-targets
            k8s-apiserver k8s-cacert k8s-kubeconfig k8s-service-cidr k8s-service-cidrs k8s-token k8s-token-file
            lflow-cache-limit:uint lflow-cache-limit-kb:uint logfile logfile-maxage:int logfile-maxbackups:int
            logfile-maxsize:int loglevel:int metrics-bind-address metrics-enable-config-duration:bool
            metrics-enable-pprof:bool monitor-all:bool mtu:int nb-cert-common-name nb-client-cacert nb-client-cert
            nb-client-privkey netflow-targets no-hostsubnet-nodes node-server-cert node-server-privkey nodeport:bool
            ofctrl-wait-before-clear:int openflow-probe:int ovn-config-namespace ovn-empty-lb-events:bool
            ovn-metrics-bind-address ovnkube-node-mgmt-port-netdev ovnkube-node-mode pidfile platform-type pod-ip
            routable-mtu:int service-cluster-ip-range sflow-targets unprivileged-mode:bool
        """,
        "- yes yes yes yes": """
            allow-no-uplink:bool bootstrap-kubeconfig cert-dir cert-duration:time
            cluster-manager-ha-election-lease-duration:int cluster-manager-ha-election-renew-deadline:int
            cluster-manager-ha-election-retry-period:int db-txn-timeout:time disable-forwarding:bool
            disable-requestedchassis:bool dns-service-name dns-service-namespace enable-admin-network-policy:bool
            enable-dns-name-resolver:bool enable-egress-service:bool enable-multi-external-gateway:bool
            enable-multi-network:bool enable-multi-networkpolicy:bool enable-network-qos:bool
            enable-network-segmentation:bool enable-observability:bool enable-persistent-ips:bool
            enable-preconfigured-udn-addresses:bool enable-route-advertisements:bool enable-stateless-netpol:bool
            enable-svc-template-support:bool ephemeral-port-range gateway-accelerated-interface
            gateway-v4-masquerade-subnet gateway-v6-masquerade-subnet healthz-bind-address init-cluster-manager
            init-ovnkube-controller libovsdblogfile metrics-enable-scale:bool ovnkube-node-mgmt-port-dp-resource-name
            single-node:bool udn-allowed-default-services
        """,
        "yes yes yes yes -": """
            ha-election-lease-duration:int ha-election-renew-deadline:int ha-election-retry-period:int init-master
            nb-address nb-raft-election-timer:uint sb-address sb-cert-common-name sb-client-cacert sb-client-cert
            sb-client-privkey sb-raft-election-timer:uint
        """,
        "- - yes yes yes": """
            advertised-udn-isolation-mode cluster-manager-v4-transit-subnet cluster-manager-v6-transit-subnet
            enable-network-connect:bool nb-db-location nb-run-dir ovs-run-dir sb-db-location sb-run-dir
        """,
        "- yes yes yes -": """
            enable-interconnect:bool zone
        """,
        "- - - yes yes": """
            allow-icmp-network-policy:bool dpu-node-lease-duration:int dpu-node-lease-renew-interval:int
            enable-dynamic-udn-allocation:bool enable-evpn:bool k8s-cacert-data transport udn-deletion-grace-period:time
        """,
        "yes yes - - -": """
            disable-ovn-iface-id-ver:bool
        """,
        "- - - - yes": """
            cluster-default-nad dpu-host-gateway-representor-interface enable-uplink:bool
            ovnkube-node-routing-table-id-start:int simulate-dpu:bool tls-cipher-suites tls-min-version
        """,
        "- yes - - -": """
            cluster-manager-v4-transit-switch-subnet cluster-manager-v6-transit-switch-subnet
        """,
        "yes - - - -": """
            metrics-enable-eip-scale:bool
        """,
    }
)

KEYS = _read(
    {
        "yes yes yes yes yes": """
            cni.conf-dir cni.plugin default.cluster-subnets default.conntrack-zone:int default.enable-lflow-cache:bool
            default.enable-udp-aggregation:bool default.encap-ip default.encap-port:uint default.encap-type
            default.inactivity-probe:int default.lflow-cache-limit:uint default.lflow-cache-limit-kb:uint
            default.monitor-all:bool default.mtu:int default.ofctrl-wait-before-clear:int default.openflow-probe:int
            default.routable-mtu:int gateway.disable-pkt-mtu-check:bool gateway.disable-snat-multiple-gws:bool
            gateway.egw-interface gateway.interface gateway.mode gateway.next-hop gateway.nodeport:bool
            gateway.router-subnet gateway.v4-join-subnet gateway.v6-join-subnet gateway.vlan-id:uint
            hybridoverlay.cluster-subnets hybridoverlay.enabled:bool hybridoverlay.hybrid-overlay-vxlan-port:uint
            ipfix.cache-active-timeout:uint ipfix.cache-max-flows:uint ipfix.sampling:uint kubernetes.apiserver
            kubernetes.cacert kubernetes.host-network-namespace kubernetes.kubeconfig kubernetes.metrics-bind-address
            kubernetes.metrics-enable-pprof:bool kubernetes.no-hostsubnet-nodes kubernetes.ovn-config-namespace
            kubernetes.ovn-empty-lb-events:bool kubernetes.ovn-metrics-bind-address kubernetes.platform-type
            kubernetes.service-cidr kubernetes.service-cidrs kubernetes.token kubernetes.tokenfile
            logging.acl-logging-rate-limit:int logging.cnilogfile logging.logfile logging.logfile-maxage:int
            logging.logfile-maxbackups:int logging.logfile-maxsize:int logging.loglevel:int metrics.bind-address
            metrics.enable-config-duration:bool metrics.enable-pprof:bool metrics.export-ovs-metrics:bool
            metrics.node-server-cert metrics.node-server-privkey metrics.ovn-metrics-bind-address
            monitoring.ipfix-targets monitoring.netflow-targets monitoring.sflow-targets ovnkubenode.mgmt-port-netdev
            ovnkubenode.mode ovnkubernetesfeature.egressip-node-healthcheck-port:int
            ovnkubernetesfeature.egressip-reachability-total-timeout:int
            ovnkubernetesfeature.enable-egress-firewall:bool ovnkubernetesfeature.enable-egress-ip:bool
            ovnkubernetesfeature.enable-egress-qos:bool
        """,
        "- yes yes yes yes": """
            clustermgrha.election-lease-duration:int clustermgrha.election-renew-deadline:int
            clustermgrha.election-retry-period:int default.db-txn-timeout:time default.udn-allowed-default-services
            gateway.allow-no-uplink:bool gateway.disable-forwarding:bool gateway.gateway-accelerated-interface
            gateway.single-node:bool gateway.v4-masquerade-subnet gateway.v6-masquerade-subnet
            kubernetes.bootstrap-kubeconfig kubernetes.cert-dir kubernetes.cert-duration:time
            kubernetes.disable-requestedchassis:bool kubernetes.dns-service-name kubernetes.dns-service-namespace
            kubernetes.healthz-bind-address logging.libovsdblogfile metrics.enable-scale-metrics:bool
            ovnkubenode.mgmt-port-dp-resource-name ovnkubernetesfeature.enable-admin-network-policy:bool
            ovnkubernetesfeature.enable-dns-name-resolver:bool ovnkubernetesfeature.enable-egress-service:bool
            ovnkubernetesfeature.enable-multi-external-gateway:bool ovnkubernetesfeature.enable-multi-network:bool
            ovnkubernetesfeature.enable-multi-networkpolicy:bool ovnkubernetesfeature.enable-network-qos:bool
            ovnkubernetesfeature.enable-network-segmentation:bool ovnkubernetesfeature.enable-observability:bool
            ovnkubernetesfeature.enable-persistent-ips:bool ovnkubernetesfeature.enable-preconfigured-udn-addresses:bool
            ovnkubernetesfeature.enable-route-advertisements:bool ovnkubernetesfeature.enable-stateless-netpol:bool
            ovnkubernetesfeature.enable-svc-template-support:bool
        """,
        "yes yes yes yes -": """
            masterha.election-lease-duration:int masterha.election-renew-deadline:int masterha.election-retry-period:int
            ovnnorth.address ovnnorth.cert-common-name ovnnorth.client-cacert ovnnorth.client-cert
            ovnnorth.client-privkey ovnnorth.election-timer:uint ovnsouth.address ovnsouth.cert-common-name
            ovnsouth.client-cacert ovnsouth.client-cert ovnsouth.client-privkey ovnsouth.election-timer:uint
        """,
        "- - yes yes yes": """
            clustermanager.v4-transit-subnet clustermanager.v6-transit-subnet gateway.ephemeral-port-range
            ovnkubernetesfeature.advertised-udn-isolation-mode ovnkubernetesfeature.enable-network-connect:bool
            ovnsouth.db-location ovnsouth.run-dir ovspaths.run-dir
        """,
        "- yes yes yes -": """
            default.zone ovnkubernetesfeature.enable-interconnect:bool
        """,
        "- - - yes yes": """
            bgp-managed.as-number:uint bgp-managed.frr-namespace bgp-managed.topology default.transport
            kubernetes.cacert-data no-overlay.outbound-snat no-overlay.routing ovnkubenode.dpu-node-lease-duration:int
            ovnkubenode.dpu-node-lease-renew-interval:int ovnkubernetesfeature.allow-icmp-network-policy:bool
            ovnkubernetesfeature.enable-dynamic-udn-allocation:bool ovnkubernetesfeature.enable-evpn:bool
            ovnkubernetesfeature.udn-deletion-grace-period:time
        """,
        "- - yes yes -": """
            ovnnorth.db-location ovnnorth.run-dir
        """,
        "yes yes - - -": """
            kubernetes.pod-ip
        """,
        "- - - - yes": """
            default.cluster-default-nad egressip-healthcheck-tls.cert-common-name egressip-healthcheck-tls.client-cacert
            egressip-healthcheck-tls.client-cert egressip-healthcheck-tls.client-privkey
            gateway.dpu-host-gateway-representor-interface ovnkubenode.routing-table-id-start:int
            ovnkubenode.simulate-dpu:bool ovnkubernetesfeature.enable-uplink:bool tls.tls-cipher-suites
            tls.tls-min-version
        """,
        "- yes - - -": """
            clustermanager.v4-transit-switch-subnet clustermanager.v6-transit-switch-subnet
        """,
        "yes - - - -": """
            metrics.enable-eip-scale-metrics:bool ovnkubenode.disable-ovn-iface-id-ver:bool
        """,
    }
)
"""The keys of ovnkube.conf, as `section.key` in lower case."""
