"""The stand-in for ovnkube, with networking: it reads once and checks later exactly what OVN-Kubernetes 1.3 does.

The paths in the docstrings are below go-controller/pkg. TENANT has what the real one reads from the tenant's API.
"""

import ipaddress
import json
import subprocess
import threading
import time
from pathlib import Path

# At run time, these files are in the same directory.
import ovnkube_standin as standin
from gateway_flows import gateway_flows

TENANT = Path("/etc/ovn/tenant.json")
MANAGEMENT_PORT, MTU = "ovn-k8s-mp0", 1400


def run(command, text=None, *, check=True):
    done = subprocess.run(command.split(), input=text, capture_output=True, text=True, check=False)
    if done.returncode and check:
        raise OSError(f"{command}: {done.stderr}")
    return done.stdout.strip().replace('"', "")


def vsctl(arguments):
    return run(f"ovs-vsctl --timeout=15 {arguments}")


def ofport(name):
    return vsctl(f"--if-exists get Interface {name} ofport")


def netdevs_by_port_name():
    found = {}
    for folder in Path("/sys/class/net").iterdir():
        if (folder / "device/driver").resolve().name == "mlx5_core":
            found[(folder / "phys_port_name").read_text().strip()] = folder.name
    return found


def representor(function):
    if not (name := netdevs_by_port_name().get(f"c1pf0vf{function}")):
        raise OSError(f"vf representor for pfID:0, vfIndex:{function} not found")
    return name


def mac_of(address):
    """util/net.go, IPAddrToHWAddr."""
    return "0a:58:" + ipaddress.ip_address(address).packed.hex(":")


class Node:
    def __init__(self, flags, conf):
        self.name, self.bridge = flags["init-node"], conf["gateway"]["interface"]
        self.vlan = int(flags.get("gateway-vlanid", 0))
        self.next_hop = flags.get("gateway-nexthop") or run(f"ip route show default dev {self.bridge}").split()[2]
        self.tenant = json.loads(TENANT.read_text())
        self.patch = f"patch-{self.bridge}_{self.name}-to-br-int"
        self.sandbox = None

    def start(self):
        """node/bridgeconfig/bridgeconfig.go, NewBridgeConfiguration and ConfigureBridgePorts."""
        self.uplink = vsctl(f"br-get-external-id {self.bridge} bridge-uplink")
        host = netdevs_by_port_name().get("c1pf0")
        if host not in vsctl(f"list-ifaces {self.bridge}").split():
            raise OSError(f'dpu host interface was not found for bridge "{self.bridge}"')
        self.mac = run(f"devlink port show {host}").partition("hw_addr ")[2].split()[0]
        # node/gateway.go, gatewayInitInternal. The port is wrong for a DPU.
        run(f"ovs-appctl fdb/add {self.bridge} {self.bridge} 0 {self.mac}")
        self.management_representor = representor(0)
        vsctl(f"set Open_vSwitch . external_ids:ovn-bridge-mappings=physnet:{self.bridge}")
        self.create_logical_network()
        standin.wait("the patch port", lambda: ofport(self.patch).isdecimal() or time.sleep(0.5))
        self.numbers = {name: ofport(name) for name in (self.uplink, self.patch)}
        self.host_number = ofport(host)
        if self.vlan:
            vsctl(f"set Port {host} tag={self.vlan}")
        self.create_management_port()
        self.sync_flows()

    def create_logical_network(self):
        """A switch for the pods, and a router that has the host's addresses (ovn/gateway.go, with one router less)."""
        subnet, pod = ipaddress.ip_network(self.tenant["subnet"]), self.tenant["pod"]
        gateway, management, host = str(subnet[1]), str(subnet[2]), self.tenant["host"]
        localnet, chassis = f"{self.bridge}_{self.name}", vsctl("get Open_vSwitch . external_ids:system-id")
        run(f"""ovn-nbctl --timeout=15 --may-exist ls-add pods -- --may-exist ls-add external
            -- --may-exist lr-add gateway -- set Logical_Router gateway options:chassis={chassis}
            -- --may-exist lrp-add gateway rtos {mac_of(gateway)} {gateway}/{subnet.prefixlen}
            -- --may-exist lsp-add pods stor -- lsp-set-type stor router -- lsp-set-addresses stor router
            -- lsp-set-options stor router-port=rtos
            -- --may-exist lsp-add external etor -- lsp-set-type etor router -- lsp-set-addresses etor router
            -- lsp-set-options etor router-port=rtoe
            -- --may-exist lsp-add external {localnet} -- lsp-set-type {localnet} localnet
            -- lsp-set-addresses {localnet} unknown -- lsp-set-options {localnet} network_name=physnet
            -- set Logical_Switch_Port {localnet} tag_request={self.vlan or "[]"}
            -- --may-exist lsp-add pods k8s-{self.name} -- lsp-set-addresses k8s-{self.name} {mac_of(management)}
            -- --may-exist lsp-add pods pod -- lsp-set-addresses pod {mac_of(pod)}
            -- --may-exist lr-nat-add gateway snat {host.partition("/")[0]} {subnet} -- lr-route-del gateway
            -- lr-route-add gateway 0.0.0.0/0 {self.next_hop}""")
        if run("ovn-nbctl --if-exists get Logical_Router_Port rtoe mac"):
            run(f'ovn-nbctl set Logical_Router_Port rtoe mac="{self.mac}"')
        else:
            run(f"ovn-nbctl lrp-add gateway rtoe {self.mac} {host}")

    def create_management_port(self):
        """node/managementport/port_dpu_linux.go, create."""
        name = self.management_representor
        self.bring_up_management_port(name)
        original = f"external_ids:ovn-orig-mgmt-port-rep-name={name}" if name != MANAGEMENT_PORT else ""
        vsctl(
            f"--may-exist add-port br-int {MANAGEMENT_PORT} "
            f"-- set Interface {MANAGEMENT_PORT} external_ids:iface-id=k8s-{self.name} {original}"
        )

    def bring_up_management_port(self, name):
        if name != MANAGEMENT_PORT:
            run(f"ip link set {name} down name {MANAGEMENT_PORT}")
        run(f"ip link set {MANAGEMENT_PORT} mtu {MTU} up")

    def check_management_port(self):
        """The same file, checkRepresentorPortHealth. It knows only the name that it found at its start."""
        if Path("/sys/class/net", MANAGEMENT_PORT).exists():
            run(f"ip link set {MANAGEMENT_PORT} up")
        else:
            self.bring_up_management_port(self.management_representor)

    def sync_flows(self):
        """node/openflow_manager.go, checkPorts and syncFlows. The host's port is not checked."""
        for name, number in self.numbers.items():
            if (now := ofport(name)) != number:
                standin.refuse(f"Fatal error: port {name} ofport changed from {number} to {now}")
        uplink, patch = self.numbers.values()
        flows = gateway_flows(uplink=uplink, host=self.host_number, mac=self.mac, patch=patch, vlan=self.vlan)
        run(f"ovs-ofctl -O OpenFlow13 --bundle replace-flows {self.bridge} -", flows)

    def sync_pod(self):
        """node/base_node_network_controller_dpu.go: it acts only at its start, and when the pod's sandbox changes."""
        sandbox = json.loads(TENANT.read_text())["sandbox"]
        if sandbox == self.sandbox:
            return
        name = representor(1)
        if self.sandbox:
            run(f"ip link set {name} down")
            vsctl(f"--if-exists del-port br-int {name}")
        if sandbox:
            # cni/helper_linux.go, ConfigureOVS.
            for other in set(vsctl("--bare --columns=name find Interface external_ids:iface-id=pod").split()) - {name}:
                vsctl(f"del-port br-int {other}")
            vsctl(
                f"--may-exist add-port br-int {name} other_config:transient=true "
                f"-- set Interface {name} external_ids:iface-id=pod external_ids:sandbox={sandbox}"
            )
            if ofport(name) == "-1":
                vsctl(f"del-port br-int {name}")  # and it does not try again
            else:
                run(f"ip link set {name} mtu {MTU} up")
        self.sandbox = sandbox

    def delete_failed_ports(self):
        """controllermanager/node_controller_manager.go, checkForStaleOVSInternalPorts. It includes the host's port."""
        for name in set(vsctl("--bare --columns=name find Interface ofport=-1").split()) - {MANAGEMENT_PORT}:
            vsctl(f"--if-exists --with-iface del-port {name}")

    def keep_running(self):
        periods = {self.sync_pod: 1, self.check_management_port: 5, self.sync_flows: 15, self.delete_failed_ports: 60}
        due = dict.fromkeys(periods, 0.0)
        while True:
            for task, period in periods.items():
                if time.monotonic() >= due[task]:
                    due[task] = time.monotonic() + period
                    try:
                        task()
                    except OSError as error:
                        print(error, flush=True)
            time.sleep(1)


def run_node(flags, conf):
    node = Node(flags, conf)
    try:
        node.start()
    except OSError as error:
        standin.refuse(f"failed to start node network controller: {error}")
    threading.Thread(target=standin.serve, args=(flags, conf), daemon=True).start()
    node.keep_running()


if __name__ == "__main__":
    standin.main(run_node)
