"""A local TLS server in place of the tenant's API server, and a proxy to it."""

import select
import socket
import ssl
import threading
from contextlib import contextmanager
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

from tests.unit.operator.hostile_kubeconfigs import CA, b64, good, written


class TenantApi(ThreadingHTTPServer):
    """Responds with `status` to the `accepted` tokens and user names, and with 401 to all others."""

    def __init__(self, folder):
        super().__init__(("127.0.0.1", 0), _Api)
        self._folder = folder
        self.accepted = {"node", "token"}
        self.status = 200
        self.connections = 0
        self.present(CA.server())

    def present(self, pair):
        file = self._folder / "server.pem"
        file.write_text(pair.cert + pair.key)
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        context.load_cert_chain(file)
        context.load_verify_locations(cadata=CA.cert)
        context.verify_mode = ssl.CERT_OPTIONAL
        self._context = context

    def get_request(self):
        connection, address = super().get_request()
        self.connections += 1
        return self._context.wrap_socket(connection, server_side=True), address

    def kubeconfig(self, *authorities, user=None, options=None):
        config = good()
        config["clusters"][0]["cluster"] = {
            "server": f"https://127.0.0.1:{self.server_port}",
            "certificate-authority-data": b64("".join(each.cert for each in authorities)),
            **(options or {}),
        }
        config["users"][0]["user"] = user or {"token": "token"}
        return written(config)


class _Api(BaseHTTPRequestHandler):
    server: TenantApi

    def do_GET(self):
        certificate = self.connection.getpeercert()
        token = self.headers.get("Authorization", "").removeprefix("Bearer ")
        user = certificate["subject"][-1][0][1] if certificate else token
        self.send_response_only(self.server.status if user in self.server.accepted else 401)
        self.end_headers()


class Proxy(BaseHTTPRequestHandler):
    """Connects the user `dpu` with the password `p@ss` to a local port."""

    def do_CONNECT(self):
        is_known = self.headers["Proxy-Authorization"] == f"Basic {b64('dpu:p@ss')}"
        self.send_response_only(200 if is_known else 407)
        self.end_headers()
        if not is_known:
            return
        with socket.create_connection(("127.0.0.1", int(self.path.rpartition(":")[2]))) as target:
            peers = {target: self.connection, self.connection: target}
            while True:
                source = select.select(list(peers), [], [])[0][0]
                data = source.recv(65536)
                if not data:
                    return
                peers[source].sendall(data)


@contextmanager
def serving(server):
    threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
    with server:
        try:
            yield server
        finally:
            server.shutdown()
