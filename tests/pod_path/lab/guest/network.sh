#!/bin/bash
# Sets up a booting node's network as OpenShift does, and returns when it works. The kubelet waits for that.
# Usage: network.sh ADDRESS GATEWAY PORT MAC [HOST_PORT]
set -euo pipefail
address=$1 gateway=$2 port=$3 mac=$4 host_port=${5:-}
HERE=$(dirname "$0")

await_link() {
  until [[ -e "/sys/class/net/$1" ]]; do sleep 0.2; done
}

start_switch() {
  local name
  install -D /dev/null /dev/net/tun
  mount --bind "${HERE}/tun" /dev/net/tun
  systemctl start ovsdb-server.service
  # As RHEL's ovs-delete-transient-ports.service does.
  for name in $(ovs-vsctl --bare --columns=name find Port other_config:transient=true); do
    ovs-vsctl --no-wait del-port "${name}"
  done
  ovs-vsctl --no-wait --if-exists del-br br-ex -- set Open_vSwitch . external_ids:ovn-bridge-datapath-type=netdev
  systemd-run --unit=without-dpdk python3 -IS "${HERE}/without_dpdk.py"
  systemctl start ovs-vswitchd.service
  ovs-vsctl add-br br-ex \
    -- set Bridge br-ex datapath_type=netdev "other_config:hwaddr=${mac}" "external_ids:bridge-uplink=${port}"
}

add_port() {
  # Otherwise the kernel would also respond to the packets that Open vSwitch reads from the port.
  sysctl --quiet "net.ipv4.conf.$1.rp_filter=1"
  ip link set "$1" up
  ovs-vsctl add-port br-ex "$1" -- set Interface "$1" "type=$2"
}

# The link that every node of the lab has becomes a second card, which is not in use.
ip address flush dev eth0
ip link set eth0 down
ip link set eth0 name eno1

await_link "${port}"
interface=${port}
if [[ ! -e "${HERE}/no-switch" ]]; then
  start_switch
  add_port "${port}" system
  interface=br-ex
fi
if [[ -n "${host_port}" ]]; then
  # The part of dpu-host-port.service, which the agent does not install on its simulated card.
  await_link "${host_port}"
  add_port "${host_port}" '""'
fi
ip address add "${address}/24" dev "${interface}"
ip link set "${interface}" up
ip route add default via "${gateway}"

python3 -IS "${HERE}/runtime_spec.py" >/run/runtime-spec.json
mkdir -p /run/netns

# Like the wait for a DHCP server. On a host it lasts until the DPU has booted.
until [[ -n "$(ip neighbour show "${gateway}" nud reachable)" ]]; do
  echo >"/dev/udp/${gateway}/9"
  sleep 0.5
done
