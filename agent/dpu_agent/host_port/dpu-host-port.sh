#!/bin/bash
# Keeps the host's port connected on a DPU without the agent of the dpu-network-operator. A host has no port until its
# DPU sets up the eswitch, and no network until the representor is on the uplink's bridge. Neither survives a boot.
#
# This is a script because it has to work after the agent and its Python have been removed. It only repeats what the
# agent last did, and changes nothing while an agent runs.
set -u
folder=/etc/dpu-host-port
unit=dpu-host-port.service
agent_port=9917
offload_mark=dpu-agent-hw-offload-set-under
default_ofport=60000

read_settings() {
    # Sets BRIDGE, UPLINK, HOST_FUNCTION, FUNCTIONS and OFFLOAD.
    # shellcheck source=/dev/null
    . $folder/settings || exit
}

vsctl() {
    ovs-vsctl --timeout=10 "$@"
}

agent_runs() {
    (: </dev/tcp/127.0.0.1/$agent_port) 2>/dev/null
}

# NVIDIA's own system sets the mode at boot, after settings that need legacy mode.
vendor_sets_mode() {
    command -v mlnx_bf_configure >/dev/null
}

# Print the representor of the host's PF on a PCI function. Further controllers are the card's own satellite PFs.
representor() {
    grep -sHxE '(c[0-9]+)?pf[0-9]+' /sys/bus/pci/devices/"$1"/net/*/phys_port_name |
        sort -t/ -k9 | cut -d/ -f8 | grep -m1 .
}

set_up_eswitch() {
    local pause=1
    if vendor_sets_mode; then sleep 120; fi
    until representor "$1" >/dev/null; do
        if [ -d "/sys/bus/pci/devices/$1/net" ] && ! agent_runs; then
            # udev would confuse a new representor with an uplink that it has not renamed yet.
            udevadm settle --timeout=20
            echo "Putting the eswitch of $1 into switchdev mode."
            devlink dev eswitch set "pci/$1" mode switchdev && return
            pause=$((pause < 32 ? pause * 2 : 60)) # each attempt may interrupt the DPU's own link
        fi
        sleep $pause
    done
}

connect_host() {
    local port mtu ofport
    # A port that udev renames afterwards is lost to Open vSwitch.
    udevadm settle --timeout=20
    port=$(representor "$HOST_FUNCTION") || return
    vsctl br-exists "$BRIDGE" 2>/dev/null || return
    ip link set dev "$port" up
    mtu=$(cat "/sys/class/net/$UPLINK/mtu" 2>/dev/null)
    if ((${mtu:-0} > $(<"/sys/class/net/$port/mtu"))); then ip link set dev "$port" mtu "$mtu"; fi
    if vsctl iface-to-br "$port" &>/dev/null; then return; fi
    echo "Adding the host's port $port to $BRIDGE."
    # With the agent's tags and number, a later agent and flows that ovnkube has left accept the port as it is.
    ofport=$(vsctl br-get-external-id "$BRIDGE" dpu-host-ofport)
    vsctl add-port "$BRIDGE" "$port" external_ids:owner=dpu-agent other_config:transient=true \
        -- set Interface "$port" ofport_request="${ofport:-$default_ofport}" \
        -- br-set-external-id "$BRIDGE" bridge-uplink "$UPLINK"
}

run() {
    local function
    read_settings
    # The rules keep NetworkManager away from the representors.
    install -D -m 644 -t /run/udev/rules.d $folder/*.rules
    udevadm control --reload
    # In parallel, so that a function that hangs delays no other.
    for function in $FUNCTIONS; do set_up_eswitch "$function" & done
    # The bridge is rebuilt at each boot, and whenever NetworkManager restarts.
    while :; do
        read_settings
        agent_runs || connect_host
        sleep 5
    done
}

# The network's services wait for this, because the mode is best changed before they use the card.
prepare_network() {
    local function
    read_settings
    if agent_runs; then return; fi
    if [ "$OFFLOAD" = true ] && [ -z "$(vsctl --if-exists get Open_vSwitch . other_config:hw-offload)" ]; then
        vsctl --no-wait set Open_vSwitch . other_config:hw-offload=true external_ids:$offload_mark=$unit
    fi
    if vendor_sets_mode; then return; fi
    for function in $FUNCTIONS; do
        until representor "$function" >/dev/null || ((SECONDS >= 45)); do sleep 0.5; done
    done
}

remove() {
    if ((EUID)); then
        echo "error: dpu-host-port must run as root. Use: sudo dpu-host-port remove" >&2
        exit 1
    fi
    if agent_runs; then
        echo "error: dpu-agent runs here, and would install $unit again. Take this DPU out of its pool first." >&2
        exit 1
    fi
    if [ -n "$(vsctl --if-exists get Open_vSwitch . external_ids:$offload_mark)" ]; then
        vsctl --no-wait remove Open_vSwitch . other_config hw-offload -- remove Open_vSwitch . external_ids $offload_mark
    fi
    systemctl disable --quiet --now $unit
    rm -rf $folder /etc/systemd/system/$unit /usr/local/bin/dpu-host-port || exit
    systemctl daemon-reload
    echo "Removed $unit. From this DPU's next boot, its host has no port on the card, unless another program sets it up."
}

usage() {
    echo "usage: dpu-host-port remove"
    echo "Removes $unit, which connects this DPU's host to the network while no dpu-agent runs."
}

case "$*" in
run) run ;;
prepare-network) prepare_network ;;
remove) remove ;;
-h | --help) usage ;;
*)
    usage >&2
    exit 2
    ;;
esac
