"""Runs the probe of `dpu-operator verify` in a network namespace, as its pod would, with a name server for it."""

import contextlib
import os
import socket
import subprocess
import tempfile
import threading
from pathlib import Path

from tests.ovn.namespaces import in_namespace

_RESULT_FILE = "/dev/termination-log"
_START = 'mount --bind "$0" /etc/resolv.conf && exec setpriv --reuid=65534 --regid=65534 --clear-groups "$@"'


class Probe:
    """The container of a rendered pod, as an unprivileged process in the network namespace of process `pid`."""

    def __init__(self, pod, pid, name_server):
        self._folder = tempfile.TemporaryDirectory()
        folder = Path(self._folder.name)
        folder.chmod(0o755)
        self._result = folder / "result"
        self._result.touch()
        self._result.chmod(0o666)
        resolver = folder / "resolv.conf"
        resolver.write_text(f"nameserver {name_server}\nsearch cluster.local\noptions ndots:5 timeout:1 attempts:1\n")
        resolver.chmod(0o644)
        (container,) = pod["spec"]["containers"]
        command = [str(self._result) if word == _RESULT_FILE else word for word in container["command"]]
        enter = ["nsenter", f"--target={pid}", "--net", "unshare", "--mount", "--propagation=private"]
        self.process = subprocess.Popen(
            [*enter, "bash", "-c", _START, resolver, *command], env={"PATH": os.defpath}, cwd=container["workingDir"]
        )

    def status(self):
        """Return the pod's phase and container status, as the kubelet would report them."""
        code = self.process.poll()
        if code is None:
            return {"phase": "Running"}
        state = {"terminated": {"exitCode": code, "message": self._result.read_text()}}
        container = {"name": "probe", "image": "", "imageID": "", "ready": False, "restartCount": 0, "state": state}
        return {"phase": "Failed" if code else "Succeeded", "containerStatuses": [container]}

    def stop(self):
        self.process.kill()
        self.process.wait()
        self._folder.cleanup()


@contextlib.contextmanager
def name_server(network, resolve):
    """Serve A records in a network namespace. `resolve` returns the address of a name, or None."""

    def bind():
        udp = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
        udp.bind(("", 53))
        return udp

    def serve():
        with contextlib.suppress(OSError):
            while (received := udp.recvfrom(512))[0]:
                udp.sendto(_response(received[0], resolve), received[1])

    with in_namespace(network, bind) as udp:
        thread = threading.Thread(target=serve, daemon=True)
        thread.start()
        try:
            yield
        finally:
            with contextlib.suppress(OSError):  # it wakes the thread, although the socket is not connected
                udp.shutdown(socket.SHUT_RDWR)
            thread.join()


def _response(query, resolve):
    """Return the response to a query with one question (RFC 1035, section 4.1)."""
    labels, end = [], 12
    while length := query[end]:
        labels.append(query[end + 1 : end + 1 + length].decode())
        end += 1 + length
    question, address = query[12 : end + 5], resolve(".".join(labels))
    if address is None:
        return query[:2] + bytes.fromhex("8183 0001 0000 0000 0000") + question
    record = bytes.fromhex("c00c 0001 0001 00000005 0004") + socket.inet_aton(address)
    return query[:2] + bytes.fromhex("8180 0001 0001 0000 0000") + question + record
