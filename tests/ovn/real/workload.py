"""A pod's sandbox, connected by ovnkube's CNI server, with the pod's command or a TCP server."""

import base64
import contextlib
import json
import socket
import threading

from tests.ovn.probe_pods import Probe
from tests.ovn.real.network import disable_checksum_offload, in_namespace, link_names
from tools.programs.waiting import eventually

PORT = 8080
_REPLY_BYTES = 4000
"""More than the MTU, so that full-sized packets have to pass the tunnels."""
_PLUGIN = """
import http.client, socket, sys
connection = http.client.HTTPConnection("ovnkube")
connection.sock = socket.socket(socket.AF_UNIX)
connection.sock.connect("/run/ovn-kubernetes/cni/ovn-cni-server.sock")
connection.request("POST", "/", sys.argv[1])
response = connection.getresponse()
print(response.read().decode())
sys.exit(response.status != 200)
"""
"""What the CNI plugin does: it passes the container runtime's request to ovnkube."""


class Sandbox:
    """The network namespace of a pod. `devices` has the PCI addresses of its virtual functions, or none for a veth."""

    def __init__(self, machine, pod, devices):
        self._metadata = pod["metadata"]
        self._pod = pod
        self.devices = devices
        self._probe = None
        self._python = machine.image.python
        self._listener = None
        self.name = self._metadata["name"]
        self.address = ""
        self._process = machine.service(self.name, "unshare", "--net", "bash", "-c", "echo $$ && exec sleep infinity")
        self._pid_on_machine = eventually(self._process.output, f"the sandbox of {self.name}").strip()
        self.pid = self._process.pid

    def connect(self, ovnkube, name_server):
        result = json.loads(self._call_cni(ovnkube, "ADD"))["Result"]["ips"][0]
        for name in link_names(self) - {"lo"}:
            disable_checksum_offload(self.pid, name)
        if "command" in self._pod["spec"]["containers"][0]:
            self._probe = Probe(self._pod, self.pid, name_server)
        else:
            self._listener = in_namespace(self.pid, socket.create_server, ("", PORT))
            threading.Thread(target=self._serve, args=(self._listener,), daemon=True).start()
        self.address = result["address"].partition("/")[0]

    def status(self):
        ready = [{"type": "Ready", "status": "True"}]
        status = {"phase": "Running", "podIP": self.address, "podIPs": [{"ip": self.address}], "conditions": ready}
        return status | (self._probe.status() if self._probe else {})

    def disconnect(self, ovnkube):
        self._call_cni(ovnkube, "DEL")

    def stop(self):
        if self._probe:
            self._probe.stop()
        if self._listener:
            self._listener.shutdown(socket.SHUT_RDWR)
            self._listener.close()
        self._process.kill()

    def _serve(self, listener):
        with contextlib.suppress(OSError):
            while True:
                connection, _ = listener.accept()
                with connection, contextlib.suppress(OSError):
                    connection.sendall(self.name.encode().ljust(_REPLY_BYTES))

    def _call_cni(self, ovnkube, command):
        uid, namespace = self._metadata["uid"], self._metadata["namespace"]
        conf = {"cniVersion": "1.0.0", "name": "ovn-kubernetes", "type": "ovn-k8s-cni-overlay"}
        conf |= {"deviceID": self.devices[0]} if self.devices else {}
        request = {
            "env": {
                "CNI_COMMAND": command,
                "CNI_CONTAINERID": f"{self.pid:08x}{uid.replace('-', '')}",
                "CNI_NETNS": f"/proc/{self._pid_on_machine}/ns/net",
                "CNI_IFNAME": "eth0",
                "CNI_ARGS": f"K8S_POD_NAMESPACE={namespace};K8S_POD_NAME={self.name};K8S_POD_UID={uid}",
            },
            "config": base64.b64encode(json.dumps(conf).encode()).decode(),
        }
        return ovnkube.check_output(self._python, "-c", _PLUGIN, json.dumps(request))


def fetch_name(pid, address, port, source=""):
    """Connect from the network namespace of a process, and return the name of the pod that replies, or the error."""

    def fetch():
        try:
            with (
                socket.create_connection((address, port), 1, (source, 0)) as connection,
                connection.makefile("rb") as reply,
            ):
                return reply.read().decode().strip()
        except OSError as error:
            return str(error)

    return in_namespace(pid, fetch)
