# Written by UPDATE_SNAPSHOTS=1 pytest tests/unit/operator/plan/ovnkube/test_releases.py
container: ovnkube-node
args:
- --nb-address=ssl:192.0.2.11:9641,ssl:192.0.2.12:9641,ssl:192.0.2.13:9641
- --nb-client-privkey=/ovn-cert/tls.key
- --nb-client-cert=/ovn-cert/tls.crt
- --nb-client-cacert=/ovn-ca/ca-bundle.crt
- --nb-cert-common-name=ovn
- --sb-address=ssl:192.0.2.11:9642,ssl:192.0.2.12:9642,ssl:192.0.2.13:9642
- --sb-client-privkey=/ovn-cert/tls.key
- --sb-client-cert=/ovn-cert/tls.crt
- --sb-client-cacert=/ovn-ca/ca-bundle.crt
- --sb-cert-common-name=ovn
env:
  K8S_NODE: spec.nodeName
  POD_NAME: metadata.name
  NODE_IP: status.hostIP
  OVN_TOPOLOGY: central
  OVN_KUBE_LOG_LEVEL: '4'
  K8S_TOKEN: unused
  K8S_CACERT: /tenant-ca/ca.crt
  ENCAP_PORT: '6081'
  NOTRACK_TOOL: iptables
  HEALTHZ_PORT: '29256'
notes: []
ovnkube.conf:
  default:
    cluster-subnets: 10.128.0.0/14/23
    enable-lflow-cache: 'true'
    enable-udp-aggregation: 'true'
    encap-port: '6081'
    inactivity-probe: '180000'
    lflow-cache-limit-kb: '1048576'
    mtu: '1400'
  gateway:
    disable-snat-multiple-gws: 'true'
    interface: br-ex
    mode: shared
    nodeport: 'true'
  kubernetes:
    apiserver: https://api-int.tenant-1.example.com:6443
    healthz-bind-address: 0.0.0.0:10256
    host-network-namespace: openshift-host-network
    ovn-config-namespace: openshift-ovn-kubernetes
    platform-type: BareMetal
    service-cidrs: 172.30.0.0/16
  metrics:
    bind-address: 127.0.0.1:29103
    enable-config-duration: 'true'
    enable-pprof: 'true'
    export-ovs-metrics: 'true'
    ovn-metrics-bind-address: 127.0.0.1:29105
  ovnkubenode:
    mode: dpu
  ovnkubernetesfeature:
    enable-egress-firewall: 'true'
    enable-egress-ip: 'true'
    enable-egress-qos: 'true'
