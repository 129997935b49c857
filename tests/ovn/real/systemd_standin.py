"""Serves systemd's private D-Bus socket, and sends an empty reply to every method call.

With network segmentation, ovnkube does not start unless it can subscribe to the restarts of the kubelet there
(ovn-kubernetes, pkg/node/udn_isolation.go).
"""

import os
import socketserver
import struct
import threading


class _Handler(socketserver.StreamRequestHandler):
    def handle(self):
        while (line := self.rfile.readline().strip(b"\0\r\n")) not in (b"BEGIN", b""):
            if line.startswith(b"AUTH EXTERNAL"):
                self.wfile.write(b"OK " + b"0" * 32 + b"\r\n")
            else:
                self.wfile.write(b"REJECTED EXTERNAL\r\n" if line == b"AUTH" else b"AGREE_UNIX_FD\r\n")
        while len(header := self.rfile.read(16)) == 16:
            body, serial, fields = struct.unpack("<4xIII", header)
            self.rfile.read(fields + -fields % 8 + body)
            # METHOD_RETURN, whose only header field is REPLY_SERIAL (D-Bus specification, "Message Format").
            self.wfile.write(b"l\2\1\1" + struct.pack("<III", 0, serial, 8) + b"\5\1u\0" + struct.pack("<I", serial))


class Systemd(socketserver.ThreadingUnixStreamServer):
    """The socket of one machine."""

    daemon_threads = True

    def __init__(self, machine):
        path = machine.path("/run/systemd/private")
        path.rmdir()
        # The path of a socket is limited to 107 bytes, which a test's folder may exceed.
        folder = os.open(path.parent, os.O_PATH)
        try:
            super().__init__(f"/proc/self/fd/{folder}/{path.name}", _Handler)
        finally:
            os.close(folder)
        threading.Thread(target=self.serve_forever, daemon=True).start()

    def stop(self):
        self.shutdown()
        self.server_close()
