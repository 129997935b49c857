"""Relays the database to ovs-vswitchd, and presents each port of type `dpdk` as an ordinary interface.

ovnkube assumes that a bridge in user space uses DPDK, and gives representors that type (ovn-kubernetes, ConfigureOVS in
pkg/cni/helper_linux.go). Correcting the database instead would close each port briefly whenever ovnkube starts.
"""

import socket
import threading

DATABASE, RELAY = "/run/openvswitch/db.sock", "/run/without-dpdk.sock"


def forward(source, target):
    pending = b""
    while data := source.recv(65536):
        # Each message ends with a brace, and a split there never cuts through a type.
        complete, brace, pending = (pending + data).rpartition(b"}")
        target.sendall(complete.replace(b'"type":"dpdk"', b'"type":""') + brace)
    target.shutdown(socket.SHUT_RDWR)


def main():
    with socket.create_server(RELAY, family=socket.AF_UNIX) as listener:
        while True:
            switch, _ = listener.accept()
            database = socket.socket(socket.AF_UNIX)
            database.connect(DATABASE)
            for ends in ((switch, database), (database, switch)):
                threading.Thread(target=forward, args=ends).start()


if __name__ == "__main__":
    main()
