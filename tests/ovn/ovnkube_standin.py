"""A fake ovnkube in DPU mode, with the real flags, startup errors, waits and health endpoint, but no networking.

Its errors and the order of its waits were observed on the real binaries. It runs as a program, and OVNKUBE_RELEASE
selects the release to imitate. It needs the real OVN databases and Open vSwitch.
"""

import configparser
import json
import os
import signal
import socketserver
import subprocess
import sys
import threading
import time
from pathlib import Path

# At run time, both files are in the same directory.
from ovnkube_options import FLAGS

RUN = Path("/var/run")
PODS = Path("/etc/ovn/pods")
"""A file for each pod that has connection details. It contains the name of the representor."""
STARTED = threading.Event()


def refuse(message, code=1):
    print(message, flush=True)
    sys.exit(code)


def parsed(args, release):
    """Parse the flags as urfave/cli does: one or two dashes, and the value after `=` or in the next argument."""
    found = {}
    rest = list(args)
    while rest:
        word = rest.pop(0)
        name, equals, value = word.lstrip("-").partition("=")
        if name == "version":
            found[name] = "true"
            continue
        takes, releases = FLAGS.get(name, ("", frozenset()))
        if not word.startswith("-") or release not in releases:
            refuse(f"Incorrect Usage: flag provided but not defined: -{name}")
        if not equals:
            if takes != "bool" and not rest:
                refuse(f"Incorrect Usage: flag needs an argument: -{name}")
            value = "true" if takes == "bool" else rest.pop(0)
        if takes in ("int", "uint") and not value.lstrip("-").isdigit():
            refuse(f'Incorrect Usage: invalid value "{value}" for flag -{name}: parse error')
        found[name] = value
    return found


def configured(path):
    """Parse ovnkube.conf. Repeated sections are merged, and the last value wins."""
    parser = configparser.RawConfigParser(strict=False, delimiters=("=",), inline_comment_prefixes=None)
    if path and not parser.read(path, encoding="utf-8"):
        refuse(f"failed to open config file {path}")
    return {section: {key: value.strip('"') for key, value in parser.items(section)} for section in parser.sections()}


def vet(flags, conf, release):
    """Exit on the settings that the real ovnkube rejects at startup."""
    node = flags.get("init-node", "")
    if not node:
        refuse("need to specify a mode for ovnkube")
    if flags.get("init-ovnkube-controller", node) != node:
        refuse("provided no identity or different identities for different modes")
    if flags.get("ovnkube-node-mode") != "dpu":
        refuse("this stand-in plays the DPU's part only")
    if conf.get("hybridoverlay", {}).get("enabled") == "true":
        refuse("hybrid overlay is not supported with ovnkube-node mode dpu")
    if release in ("v1.3.0", "master") and conf.get("default", {}).get("transport") == "geneve":
        refuse('invalid transport "geneve": must be empty (default OVN overlay) or "no-overlay"')
    if (release == "2022-12") != ("ovnkube-node-mgmt-port-netdev" in flags):
        refuse("ovnkube-node-mgmt-port-netdev must be provided up to 4.13 and must not be provided later")
    kubeconfig = flags.get("k8s-kubeconfig", "")
    token = kubeconfig and "token:" in Path(kubeconfig).read_text(encoding="utf-8")
    if not (token or flags.get("k8s-token") or os.environ.get("K8S_TOKEN")):
        refuse("cannot initialize node without service account 'token'. Please provide one with --k8s-token argument")
    if flags.get("bootstrap-kubeconfig") and not os.environ.get("K8S_NODE_DPU"):
        refuse("failed to start the node certificate manager: the provided node name cannot be empty")


def command_output(*command):
    return subprocess.run(command, capture_output=True, text=True, check=False).stdout.strip().strip('"')


def wait(what, come):
    print(f"waiting for {what}", flush=True)
    while not come():
        time.sleep(0.05)


def start(flags, conf):
    """Go through ovnkube's startup checks and waits in order."""
    for number in range(40):  # the real one logs more before any error than the kubelet keeps
        print(f"I0101 00:00:00.000000       1 reflector.go:430] Caches populated for resource {number}", flush=True)
    node = flags["init-node"]
    local = "init-ovnkube-controller" in flags
    sockets = ["openvswitch/db.sock", *(["ovn/ovnnb_db.sock", "ovn/ovnsb_db.sock"] if local else [])]
    for socket in sockets:
        if not (RUN / socket).exists():
            refuse(f"failed to connect to {socket}")
    if local:
        wait(
            "the zone of the northbound database",
            lambda: command_output("ovn-nbctl", "get", "NB_Global", ".", "name") == node,
        )
    if not os.environ.get("POD_NAME"):
        refuse("could not create node proxy healthz server: found empty env variable POD_NAME")
    encap = flags.get("encap-ip", "")
    if not command_output("ip", "-o", "addr", "show", "to", encap):
        refuse(f"invalid encap IP {encap}: does not exist")
    bridge = flags.get("exgw-interface")
    if bridge and not Path("/sys/class/net", bridge).exists():
        refuse(f"bridge for interface failed for {bridge}: Link not found")
    features = conf.get("ovnkubernetesfeature", {})
    if features.get("enable-egress-ip") == "true" and features.get("egressip-node-healthcheck-port", "0") != "0":
        refuse("Health checking listen failed: bind: cannot assign requested address", 255)
    remote = "unix:/var/run/ovn/ovnsb_db.sock" if local else flags.get("sb-address", "")
    ids = {"ovn-encap-type": "geneve", "ovn-encap-ip": encap, "ovn-remote": remote}
    command_output(
        "ovs-vsctl", "--no-wait", "set", "Open_vSwitch", ".", *(f'external_ids:{k}="{v}"' for k, v in ids.items())
    )
    wait("ovn-controller", (RUN / "ovn" / "ovn-controller.pid").exists)


def connect_pod(pod, representor):
    """Add a pod's port, and wait for its flows without a deadline. The files are in ovn-kubernetes' pkg.

    node/base_node_network_controller_dpu.go, addRepPort, does that for finished pods too.
    """

    def external_id(key):
        return command_output("ovs-vsctl", "--if-exists", "get", "Interface", representor, f"external_ids:{key}")

    # cni/helper_linux.go, ConfigureOVS. It does not try again.
    if (holder := external_id("iface-id")) not in ("", pod):
        print(f"OVS port {representor} was added for iface-id ({holder}), now readding it for ({pod})", flush=True)
        return
    ids = (f"external_ids:{key}={pod}" for key in ("iface-id", "sandbox"))
    command_output(
        "ovs-vsctl", "--may-exist", "add-port", "br-int", representor, "--", "set", "Interface", representor, *ids
    )
    # cni/ovs.go, waitForPodInterface. A port that has been deleted does not end the wait.
    wait(f"the flows of {pod}", lambda: external_id("ovn-installed") or external_id("iface-id") not in ("", pod))
    if external_id("iface-id") == pod:
        print(f"connected {pod}", flush=True)
    else:
        command_output("ovs-vsctl", "--if-exists", "del-port", representor)


def serve(flags, conf):
    """The ports open before the existing pods are connected (pkg/node/default_node_network_controller.go, Start)."""
    addresses = {
        "healthz": flags.get("healthz-bind-address") or conf.get("kubernetes", {}).get("healthz-bind-address"),
        "metrics": conf.get("metrics", {}).get("bind-address"),
    }
    for name, address in addresses.items():
        if address:
            threading.Thread(target=listen, args=(name, address), daemon=True).start()
    seen = set()
    while True:
        for pod in sorted(set(PODS.glob("*")) - seen):
            seen.add(pod)
            connect_pod(pod.name, pod.read_text())
        STARTED.set()
        time.sleep(0.5)


def listen(name, address):
    """Serve HTTP, and retry while the port is busy (ovn-kubernetes, pkg/node/healthcheck_node.go)."""
    if name == "healthz":
        print("Starting node proxy healthz server", flush=True)
    host, _, port = address.rpartition(":")
    while True:
        try:
            _Server((host, int(port)), _Handler).serve_forever()
        except OSError as error:
            print(f"serving {name} on {address} failed: {error}", flush=True)
            time.sleep(5)


class _Server(socketserver.ThreadingTCPServer):
    allow_reuse_address = True  # as Go's listeners do
    daemon_threads = True


class _Handler(socketserver.StreamRequestHandler):
    def handle(self):
        path = self.rfile.readline().decode().split()[1]
        while self.rfile.readline().strip():  # unread data would reset the connection
            pass
        now = time.strftime("%Y-%m-%d %H:%M:%S +0000 UTC", time.gmtime())
        body = {
            "/healthz": f'{{"lastUpdated": "{now}","currentTime": "{now}"}}',
            # cmd/ovnkube/ovnkube.go, runOvnKube.
            "/metrics": f"ovnkube_node_ready_duration_seconds {1.5 if STARTED.is_set() else 0}\n",
        }.get(path, "")
        self.wfile.write(f"HTTP/1.1 {'200 OK' if body else '404 Not Found'}\r\n\r\n{body}".encode())


def main(run=serve):
    """Start, and then call `run`, which does not return."""
    # The real one cancels its context, and exits without an error (ovn-kubernetes, cmd/ovnkube/ovnkube.go).
    signal.signal(signal.SIGTERM, lambda *_: os._exit(0))
    release = os.environ.get("OVNKUBE_RELEASE", "v1.1.0")
    flags = parsed(sys.argv[1:], release)
    if "version" in flags:
        refuse(f"ovnkube {release}", 0)
    print("started with " + json.dumps(flags), flush=True)
    conf = configured(flags.get("config-file", ""))
    vet(flags, conf, release)
    start(flags, conf)
    run(flags, conf)


if __name__ == "__main__":
    main()
