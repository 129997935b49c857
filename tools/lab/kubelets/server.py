"""The simulated kubelets' HTTPS server, to which the API server forwards `kubectl logs` and `kubectl exec`.

Commands run on this machine, so the server accepts only client certificates of the cluster's own CA.
"""

import json
import os
import ssl
import struct
import subprocess
import threading
import urllib.parse
import zlib
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

LOG = "pods.log"
"""The file in the cluster's directory that is served as every container's log."""
SHELL = "pods.env"
"""The file in the cluster's directory that bash reads before it runs a command."""

# From SPDY 3.1, in which the API server talks to a kubelet.
_CONTROL = 0x8003
_SYN_STREAM = 1
_SYN_REPLY = 2
_FIN = 1


def start(folder: Path, port: int) -> None:
    """Serve on loopback, in a thread."""
    pki = folder / "pki"
    tls = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH, cafile=pki / "ca.crt")
    tls.verify_mode = ssl.CERT_REQUIRED
    tls.load_cert_chain(pki / "server.crt", pki / "server.key")
    server = _Server(("127.0.0.1", port), _Handler)
    server.folder = folder
    server.socket = tls.wrap_socket(server.socket, server_side=True, do_handshake_on_connect=False)
    threading.Thread(target=server.serve_forever, daemon=True).start()


class _Server(ThreadingHTTPServer):
    request_queue_size = 128
    folder: Path


class _Handler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    server: _Server

    def do_GET(self) -> None:
        if self.path.startswith("/exec/"):
            self._exec(urllib.parse.parse_qs(urllib.parse.urlsplit(self.path).query, keep_blank_values=True))
        elif self.path.startswith("/containerLogs/"):
            file = self.server.folder / LOG
            log = file.read_bytes() if file.exists() else b""
            self.send_response(200)
            self.send_header("Content-Length", str(len(log)))
            self.end_headers()
            self.wfile.write(log)
        else:
            self.send_error(404)

    do_POST = do_GET  # noqa: N815 - the name that http.server calls

    def _exec(self, query: dict[str, list[str]]) -> None:
        """Run a command without input, and send its output and its exit status when it has finished."""
        self.send_response(101)
        self.send_header("Connection", "Upgrade")
        self.send_header("Upgrade", "SPDY/3.1")
        self.send_header("X-Stream-Protocol-Version", "v4.channel.k8s.io")
        self.end_headers()
        # The client opens its streams in this order (client-go tools/remotecommand/v2.go, createStreams).
        names = ["status", *(name for name in ("input", "output", "error") if name in query)]
        streams = dict(zip(names, self._accept_streams(len(names)), strict=True))
        folder = self.server.folder
        done = subprocess.run(
            query["command"], cwd=folder, env=os.environ | {"BASH_ENV": str(folder / SHELL)},
            stdin=subprocess.DEVNULL, capture_output=True, check=False,
        )  # fmt: skip
        contents = {"output": done.stdout, "error": done.stderr, "status": _exit_status(done.returncode)}
        for name, stream in streams.items():
            data = contents.get(name, b"")
            self.wfile.write(struct.pack("!II", stream, _FIN << 24 | len(data)) + data)
        self.rfile.read()  # closing first, with frames unread, would reset the connection and lose the output
        self.close_connection = True

    def _accept_streams(self, count: int) -> list[int]:
        streams: list[int] = []
        compressor = zlib.compressobj()
        while len(streams) < count:
            version, kind, length = struct.unpack("!HHI", self.rfile.read(8))
            body = self.rfile.read(length & 0xFFFFFF)
            if (version, kind) == (_CONTROL, _SYN_STREAM):
                reply = body[:4] + compressor.compress(bytes(4)) + compressor.flush(zlib.Z_SYNC_FLUSH)  # no headers
                self.wfile.write(struct.pack("!HHI", _CONTROL, _SYN_REPLY, len(reply)) + reply)
                streams.append(int.from_bytes(body[:4]))
        return streams


def _exit_status(code: int) -> bytes:
    """Return the Status of a command, as in k8s.io/kubelet pkg/cri/streaming/remotecommand/exec.go."""
    failure = {
        "status": "Failure",
        "reason": "NonZeroExitCode",
        "message": f"command terminated with non-zero exit code: {code}",
        "details": {"causes": [{"reason": "ExitCode", "message": str(code)}]},
    }
    return json.dumps(failure if code else {"status": "Success"}).encode()
