"""A network namespace for controllers that listen on all addresses and on fixed ports.

Its only ways out are proxies to the infra API server, and to other ports of the lab that a test names.
"""

import contextlib
import socket
from concurrent.futures import ThreadPoolExecutor

from pyroute2 import netns

from tools.lab.cluster.proxy import ProxyThread
from tools.programs import processes
from tools.programs.waiting import eventually


class IsolatedPrograms:
    """Starts programs in the namespace, as infra's administrator. Their logs are in `folder`."""

    def __init__(self, infra, folder, network):
        self.folder = folder
        self._environment = {"KUBECONFIG": str(infra.direct_kubeconfig), "HOME": str(folder), "TMPDIR": str(folder)}
        self._network = network
        self._running = {}

    def start(self, name, *argv):
        enter = ["nsenter", f"--net={self._network}", "--"]
        self._running[name] = processes.start(name, [*enter, *argv], self.folder, env=self._environment)

    def stop(self, *names):
        """Stop these programs, or all."""
        for name in names or list(self._running):
            if name in self._running:
                self._running.pop(name).stop()


@contextlib.contextmanager
def isolated_programs(infra, folder, *ports):
    with contextlib.ExitStack() as stack:
        command = ["unshare", "--net", "sh", "-c", "ip link set lo up && echo up && exec sleep infinity"]
        holder = processes.start("network", command, folder)
        stack.callback(holder.stop)
        eventually(lambda: "up" in holder.log_tail(), "a separate network namespace")
        network = f"/proc/{holder.pid}/ns/net"
        for port in (infra.ports.api, *ports):
            stack.callback(ProxyThread(port, port, _listener(network, port)).close)
        programs = IsolatedPrograms(infra, folder, network)
        stack.callback(programs.stop)
        yield programs


def _listener(network, port):
    """Return a listening socket in the namespace. Only the thread that creates it has to enter there."""

    def there():
        netns.setns(network)
        return socket.create_server(("127.0.0.1", port))

    with ThreadPoolExecutor(1) as thread:
        return thread.submit(there).result()
