# Written by UPDATE_SNAPSHOTS=1 pytest tests/unit/operator/plan/ovnkube/test_releases.py
container: ovnkube-controller
args:
- --enable-multicast
env:
  K8S_NODE: spec.nodeName
  POD_NAME: metadata.name
  NODE_IP: status.hostIP
  OVN_TOPOLOGY: interconnect
  OVN_KUBE_LOG_LEVEL: '4'
  K8S_TOKEN: unused
  K8S_CACERT: /tenant-ca/ca.crt
  ENCAP_PORT: '6081'
  NOTRACK_TOOL: nft
  HEALTHZ_PORT: '29256'
notes:
- The DPUs omit egressip-node-healthcheck-port (it listens on the management address, which only the host has).
ovnkube.conf:
  default:
    cluster-subnets: 10.128.0.0/14/23
    enable-lflow-cache: 'true'
    enable-udp-aggregation: 'true'
    encap-port: '6081'
    inactivity-probe: '180000'
    lflow-cache-limit-kb: '1048576'
    mtu: '1400'
    udn-allowed-default-services: default/kubernetes,openshift-dns/dns-default
  gateway:
    disable-forwarding: 'true'
    disable-snat-multiple-gws: 'true'
    interface: br-ex
    mode: shared
    nodeport: 'true'
    v4-masquerade-subnet: 169.254.0.0/17
    v6-masquerade-subnet: fd69::/112
  kubernetes:
    apiserver: https://api-int.tenant-1.example.com:6443
    dns-service-name: dns-default
    dns-service-namespace: openshift-dns
    healthz-bind-address: 0.0.0.0:10256
    host-network-namespace: openshift-host-network
    ovn-config-namespace: openshift-ovn-kubernetes
    ovn-empty-lb-events: 'true'
    platform-type: BareMetal
    service-cidrs: 172.30.0.0/16
  logging:
    acl-logging-rate-limit: '20'
    libovsdblogfile: /var/log/ovnkube/libovsdb.log
    logfile-maxbackups: '5'
    logfile-maxsize: '100'
  metrics:
    bind-address: 127.0.0.1:29103
    enable-config-duration: 'true'
    enable-pprof: 'true'
    export-ovs-metrics: 'true'
    ovn-metrics-bind-address: 127.0.0.1:29105
  ovnkubenode:
    dpu-node-lease-duration: '40'
    dpu-node-lease-renew-interval: '10'
    mode: dpu
  ovnkubernetesfeature:
    enable-admin-network-policy: 'true'
    enable-egress-firewall: 'true'
    enable-egress-ip: 'true'
    enable-egress-qos: 'true'
    enable-egress-service: 'true'
    enable-interconnect: 'true'
    enable-multi-external-gateway: 'true'
    enable-multi-network: 'true'
    enable-network-segmentation: 'true'
    enable-preconfigured-udn-addresses: 'true'
